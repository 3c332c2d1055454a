//! `bursar destination restic`

use std::path::{Path, PathBuf};

use bursar_net::{DiskFiles, Files, shell::quoted_path};
use bursar_wire::{
    client::Change,
    destinations::Destination,
    durations,
    repositories::{ResticSettings, SetResticSettings},
};
use clap::Args;

use crate::{
    commands::parse_span,
    failure::Failure,
    object::ApiObject,
    options::EditOptions,
    output::{self, or_dash},
    session::Session,
};

const PART: &str = "restic";
const NONE: &str = "none";
const CERTIFICATE_BYTES_MAX: usize = 256 << 10;

/// `bursar destination restic`
#[derive(Args, Clone, Debug)]
#[command(after_help = "Without an option, the settings are shown. The address and the certificate apply to new credentials; \
                        a former address keeps working.")]
pub struct ResticCommand {
    /// ID or name of the destination
    destination: String,
    /// Address under which devices reach any server of the destination, or `none`
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    /// Certificate authority that devices must trust if the servers present your own certificate, or `none`
    #[arg(long, value_name = "FILE")]
    device_ca_file: Option<PathBuf>,
    /// Time for which deleted objects stay in the trash, for instance 30d; it applies to later deletions
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    trash: Option<u32>,
    #[command(flatten)]
    options: EditOptions,
}

impl ResticCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (destination, before): (Destination, ResticSettings) = session.read_part(&self.destination, PART).await?;
        if self.address.is_none() && self.device_ca_file.is_none() && self.trash.is_none() {
            return show(session, &before);
        }
        let request = SetResticSettings {
            address: self.address.or(before.address).filter(|address| !address.eq_ignore_ascii_case(NONE)),
            ca_certificate: self.device_ca_file.as_deref().map_or(Ok(before.ca_certificate), read_certificate)?,
            trash_seconds: self.trash.unwrap_or(before.trash_seconds),
        };
        // The request repeats the other settings, so it must not undo a concurrent change.
        let change = Change { if_match: self.options.if_match.or(Some(before.etag)), ..self.options.change.change() };
        let path = format!("{}/{PART}", destination.api_path());
        if self.device_ca_file.is_some() && !change.dry_run {
            let preview = session.client.put(&path, &request, Change { dry_run: true, ..change.clone() }).await?;
            session.warn_of_lockouts(&preview)?;
        }
        let answer = session.client.put(&path, &request, change).await?;
        if self.options.change.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}

fn read_certificate(path: &Path) -> Result<Option<String>, Failure> {
    if path == NONE {
        return Ok(None);
    }
    let text = DiskFiles.read_text(path, CERTIFICATE_BYTES_MAX);
    text.map(Some).map_err(|error| Failure::usage(error.to_string(), format!("ls -l {}", quoted_path(path))))
}

fn show(session: &mut Session<'_>, settings: &ResticSettings) -> Result<(), Failure> {
    session.show(settings, || {
        output::details([
            ("address", or_dash(settings.address.as_ref())),
            (
                "devices trust",
                if settings.ca_certificate.is_some() { "your own CA, and the cluster's" } else { "the cluster's CA" }.into(),
            ),
            ("trash", durations::display(settings.trash_seconds.into())),
            ("etag", settings.etag.clone()),
        ])
    })
}
