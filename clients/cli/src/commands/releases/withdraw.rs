//! `bursar release withdraw`

use bursar_net::shell::quoted;
use bursar_wire::{Client, releases::WithdrawRelease};
use clap::Args;

use super::lookup::find;
use crate::{
    commands::parse_reason,
    failure::Failure,
    object::ApiObject,
    options::{ConfirmedOptions, VersionOptions},
    session::{Confirmation, Session},
};

/// `bursar release withdraw`
#[derive(Args, Clone, Debug)]
pub struct Withdraw {
    /// Version or ID of the release
    #[arg(value_name = "VERSION")]
    release: String,
    /// Reason, which is shown with the release
    #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
    reason: String,
    #[command(flatten)]
    options: ConfirmedOptions,
}

impl Withdraw {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let Self { release, reason, options } = self;
        let found = find(session, &VersionOptions::default(), &release).await;
        let before = found.map_err(|failure| failure.for_lookup(&format!("look up release “{release}”")))?;
        let retry_command = format!("bursar release withdraw {} --reason {}", before.version, quoted(&reason));
        let question = Confirmation::permanent(format!("Permanently withdraw {}", before.described()), retry_command);
        let (path, request) = (format!("{}/withdraw", before.api_path()), WithdrawRelease { reason });
        let withdraw = async |client: &Client, change| Ok(client.post(&path, &request, change).await?);
        let answer = session.confirmed(question, &options, withdraw).await?;
        session.show_edited(&before, &answer, options.dry_run())
    }
}
