//! `bursar channel weekly-report`

use bursar_wire::{
    channels::Channel,
    report::{SetWeeklyReport, WeeklyReport},
};
use clap::Args;

use crate::{
    commands::{on_or_off, switch_parser},
    failure::Failure,
    object::ApiObject,
    options::{EditOptions, VersionOptions},
    output::{self, or_dash},
    session::Session,
};

const PART: &str = "weekly-report";

/// `bursar channel weekly-report`
#[derive(Args, Clone, Debug)]
#[command(after_help = "The first report is sent at once, to the recipients that get the alerts of the whole fleet.")]
pub struct WeeklyReportCommand {
    /// ID or name of the channel
    channel: String,
    /// New setting
    #[arg(value_name = "on|off", value_parser = switch_parser())]
    enabled: Option<bool>,
    #[command(flatten)]
    options: EditOptions,
}

impl WeeklyReportCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (channel, before): (Channel, WeeklyReport) = session.read_part(&self.channel, PART).await?;
        let Some(enabled) = self.enabled else { return show(session, &before) };
        let path = format!("{}/{PART}", channel.api_path());
        let answer = session.client.put(&path, &SetWeeklyReport { enabled }, self.options.change()).await?;
        if self.options.change.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}

pub(super) async fn warn_if_failing(
    session: &mut Session<'_>,
    version: &VersionOptions,
    channel: &Channel,
) -> Result<(), Failure> {
    if channel.mail.is_none() {
        return Ok(());
    }
    let answer = session.client.get(&format!("{}/{PART}", channel.api_path()), &version.query()).await;
    // A node of an older release has no weekly reports.
    match answer.and_then(|answer| answer.json()) {
        Ok(WeeklyReport { error: Some(error), .. }) => {
            session.console.eprintln(&format!("warning: the weekly report fails: {error}"))
        }
        _ => Ok(()),
    }
}

fn show(session: &mut Session<'_>, report: &WeeklyReport) -> Result<(), Failure> {
    session.show(report, || {
        output::details([
            ("weekly report", on_or_off(report.enabled).to_owned()),
            ("last sent", or_dash(report.sent_at.as_ref())),
            ("last error", or_dash(report.error.as_ref())),
        ])
    })
}
