//! `bursar destination restic`

use std::path::{Path, PathBuf};

use bursar_net::{DiskFiles, Files, shell::quoted_path};
use bursar_wire::{
    client::Change,
    destinations::Destination,
    durations,
    page::DryRun,
    repositories::{DATA_LOST, ResticSettings, RestorePolicy, SetResticSettings, SetRestorePolicy, SetTrashLock, TrashLock},
};
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    commands::{parse_span, switch_parser},
    failure::Failure,
    object::ApiObject,
    options::{ConfirmedOptions, VersionOptions},
    output::{self, or_dash},
    session::{Confirmation, Session},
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
    /// Time for which deleted objects stay in the trash, for instance 30d; a shorter one applies only to later deletions
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    trash: Option<u32>,
    /// Weeks and months for which the first snapshot of each stays restorable, for instance 8w,6m, or `none`; an omitted period is 0
    #[arg(long, value_name = "PERIODS")]
    restore_points: Option<SetRestorePolicy>,
    /// Lock that keeps all users from ending the trash or restore points early; `off` takes the delay of the trash
    #[arg(long, value_name = "SWITCH", value_parser = switch_parser())]
    trash_lock: Option<bool>,
    #[command(flatten)]
    options: ConfirmedOptions,
}

/// The change of one group of settings. Each has its own route.
struct Request {
    path: String,
    body: Value,
    change: Change,
}

#[derive(Serialize)]
struct AllSettings {
    #[serde(flatten)]
    settings: ResticSettings,
    restore_points: RestorePolicy,
    trash_lock: TrashLock,
}

impl ResticCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (destination, mut settings): (Destination, ResticSettings) = session.read_part(&self.destination, PART).await?;
        let requests = self.requests(&destination, &settings)?;
        // If one of several requests would be refused, none is sent.
        if let Some(mut preview) = preview(session, &requests).await? {
            if let Some(seconds) = self.trash {
                // The dry run of the lock does not know the new delay.
                let of_lock = TrashLock::warning(seconds);
                preview.warnings.iter_mut().filter(|warning| warning.code == of_lock.code).for_each(|it| it.clone_from(&of_lock));
                preview.warnings.dedup();
            }
            if self.options.dry_run() {
                return session.show_dry_run_result(&preview);
            }
            self.confirm(session, &destination, &preview)?;
        }
        for Request { path, body, change } in &requests {
            session.client.put(path, body, change.clone()).await?;
        }
        if !requests.is_empty() {
            settings = session.read(&format!("{}/{PART}", destination.api_path())).await?;
        }
        show(session, &destination, settings).await
    }

    /// The lock comes last, so that one command can also shorten what it protects.
    fn requests(&self, destination: &Destination, before: &ResticSettings) -> Result<Vec<Request>, Failure> {
        let mut bodies = Vec::new();
        if self.address.is_some() || self.device_ca_file.is_some() || self.trash.is_some() {
            let before = before.clone();
            let settings = SetResticSettings {
                address: self.address.clone().or(before.address).filter(|address| !address.eq_ignore_ascii_case(NONE)),
                ca_certificate: self.device_ca_file.as_deref().map_or(Ok(before.ca_certificate), read_certificate)?,
                trash_seconds: self.trash.unwrap_or(before.trash_seconds),
            };
            bodies.push((PART, json!(settings)));
        }
        bodies.extend(self.restore_points.map(|policy| ("restore-points", json!(policy))));
        bodies.extend(self.trash_lock.map(|locked| ("trash-lock", json!(SetTrashLock { locked }))));
        let mut requests = Vec::new();
        for (part, body) in bodies {
            let mut change = self.options.change();
            if !requests.is_empty() {
                change.if_match = None;
                change.request_id = change.request_id.map(|key| format!("{key}.{part}"));
            } else if part == PART {
                // The request repeats the other settings, so it must not undo a concurrent change.
                change.if_match.get_or_insert_with(|| before.etag.clone());
            }
            requests.push(Request { path: format!("{}/{part}", destination.api_path()), body, change });
        }
        Ok(requests)
    }

    /// Asks only if restore points would end earlier.
    fn confirm(&self, session: &mut Session<'_>, destination: &Destination, preview: &DryRun) -> Result<(), Failure> {
        let ends_points = preview.warnings.iter().any(|warning| warning.code == DATA_LOST);
        let Some(SetRestorePolicy { weeks, months }) = self.restore_points.filter(|_| ends_points && !self.options.yes) else {
            return session.show_warnings(&preview.warnings);
        };
        let command = format!("bursar destination restic id:{} --restore-points {weeks}w,{months}m", destination.id);
        let question = Confirmation::permanent(format!("Shorten the restore points of {}", destination.described()), command);
        session.confirm(question, &preview.warnings)
    }
}

/// The dry runs of all requests as one. `None` if there are none.
async fn preview(session: &Session<'_>, requests: &[Request]) -> Result<Option<DryRun>, Failure> {
    let mut all: Option<DryRun> = None;
    for Request { path, body, change } in requests {
        let next: DryRun = session.client.put(path, body, Change { dry_run: true, ..change.clone() }).await?.json()?;
        match &mut all {
            Some(all) => {
                if all.events.is_empty() {
                    all.outcome = next.outcome;
                }
                all.events.extend(next.events);
                all.warnings.extend(next.warnings);
            }
            None => all = Some(next),
        }
    }
    Ok(all)
}

fn read_certificate(path: &Path) -> Result<Option<String>, Failure> {
    if path == NONE {
        return Ok(None);
    }
    let text = DiskFiles.read_text(path, CERTIFICATE_BYTES_MAX);
    text.map(Some).map_err(|error| Failure::usage(error.to_string(), format!("ls -l {}", quoted_path(path))))
}

async fn show(session: &mut Session<'_>, destination: &Destination, settings: ResticSettings) -> Result<(), Failure> {
    let path = destination.api_path();
    let latest = VersionOptions::default();
    let all = AllSettings {
        settings,
        restore_points: session.read_if_supported(&format!("{path}/restore-points"), &latest).await?,
        trash_lock: session.read_if_supported(&format!("{path}/trash-lock"), &latest).await?,
    };
    let AllSettings { settings, restore_points, trash_lock } = &all;
    let lock = match &trash_lock.ends_at {
        Some(time) => format!("on until {time}"),
        None => if trash_lock.locked { "on" } else { "off" }.to_owned(),
    };
    session.show(&all, || {
        output::details([
            ("address", or_dash(settings.address.as_ref())),
            (
                "devices trust",
                if settings.ca_certificate.is_some() { "your own CA, and the cluster's" } else { "the cluster's CA" }.into(),
            ),
            ("trash", durations::display(settings.trash_seconds.into())),
            ("restore points", restore_points.to_string()),
            ("trash lock", lock),
            ("etag", settings.etag.clone()),
        ])
    })?;
    if restore_points.keeps_none() {
        session.console.eprintln(&format!(
            "warning: without restore points, a hijacked device can destroy its backups unnoticed. From feature level 7 on, keep them \
             with `bursar destination restic id:{} --restore-points 8w,6m`",
            destination.id
        ))?;
    }
    Ok(())
}
