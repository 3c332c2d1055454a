//! `bursar cluster provider`

use bursar_wire::cluster::{Provider, SetProvider};
use clap::Args;

use crate::{failure::Failure, options::EditOptions, session::Session};

/// The path of the provider in the API.
const PATH: &str = "cluster/provider";

/// `bursar cluster provider`
#[derive(Args, Clone, Debug)]
pub struct ProviderCommand {
    /// Name of the provider, and how to contact it [default: show the current provider]
    #[arg(value_name = "TEXT", conflicts_with = "remove", value_parser = parse_provider)]
    provider: Option<String>,
    /// Remove the provider
    #[arg(long)]
    remove: bool,
    #[command(flatten)]
    options: EditOptions,
}

impl ProviderCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let Self { provider, remove, options } = self;
        if provider.is_none() && !remove {
            let provider: Provider = session.read(PATH).await?;
            return show(session, &provider);
        }
        let answer = session.client.put(PATH, &SetProvider { provider }, options.change()).await?;
        if options.change.dry_run {
            return session.show_dry_run(&answer);
        }
        let provider: Provider = answer.json()?;
        show(session, &provider)
    }
}

fn show(session: &mut Session<'_>, provider: &Provider) -> Result<(), Failure> {
    session.show(provider, || match &provider.provider {
        Some(name) => format!("{name} manages the environment"),
        None => "no provider manages the environment".to_owned(),
    })
}

/// Parses a provider. An empty one is rejected, because it is probably an unset variable of a script.
fn parse_provider(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("must not be empty; use --remove to remove the provider"),
        _ => Ok(text.to_owned()),
    }
}
