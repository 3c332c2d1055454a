//! `bursar status` and `bursar health`

#[cfg(test)]
mod fixture;
pub(crate) mod quorum;
mod report;
mod screen;

use std::time::Duration;

use bursar_wire::status::{Counts, Grade};
use clap::Args;
use tokio::time::MissedTickBehavior;

use crate::{
    console::OutputTarget,
    failure::{Exit, Failure},
    options::{Format, Options},
    output,
    session::Session,
};
use report::StatusReport;

/// `bursar status`
#[derive(Args, Clone, Debug)]
pub struct StatusCommand {
    /// Refresh every N seconds until interrupted [default: 2]
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "2", value_parser = interval)]
    pub(crate) watch: Option<Duration>,
    #[command(flatten)]
    pub(crate) options: Options,
}

fn interval(text: &str) -> Result<Duration, String> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| (0.1..=3_600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or_else(|| "must be a number of seconds from 0.1 to 3600, without a unit".to_owned())
}

/// Repeats the status at an interval. A terminal is cleared each time; other output is appended, with one JSON document per line.
/// Continues if no node is reachable for a while.
pub(crate) async fn watch(session: &mut Session<'_>, interval: Duration) -> Result<(), Failure> {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut is_first = true;
    loop {
        ticks.tick().await;
        let text = match StatusReport::take_in_full(session).await {
            Ok(report) => match session.format {
                Format::Json => output::json_line(&report),
                Format::Table => screen::render(&report, session.console, session.width),
            },
            Err(failure) if !is_first && matches!(failure.exit, Exit::Unreachable | Exit::NoQuorum) => {
                session.console.eprintln(&format!("{failure} Retrying."))?;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        match (session.format, &session.console.output_target) {
            (Format::Table, OutputTarget::Terminal) => session.replace_screen(&text, is_first)?,
            (Format::Table, _) if !is_first => session.console.line(&format!("\n{text}"))?,
            _ => session.console.line(&text)?,
        }
        is_first = false;
    }
}

/// Shows the status.
pub(crate) async fn status(session: &mut Session<'_>) -> Result<(), Failure> {
    let report = StatusReport::take_in_full(session).await?;
    let screen = screen::render(&report, session.console, session.width);
    session.show_styled(&report, &screen)?;
    save_member_urls(session, &report)
}

/// Shows the health with its reasons. Fails if the cluster is unhealthy or an unacknowledged critical alert is firing.
pub(crate) async fn health(session: &mut Session<'_>) -> Result<(), Failure> {
    let report = StatusReport::take(session).await?;
    save_member_urls(session, &report)?;
    let status = &report.status;
    match session.format {
        Format::Json => {
            let Counts { alerts_critical, alerts_warning, alerts_acknowledged, alerts_covered, alerts_expected, .. } =
                status.counts;
            let document = serde_json::json!({
                "health": status.health, "checks": status.checks, "stale": status.stale,
                "alerts": {
                    "critical": alerts_critical, "warning": alerts_warning, "acknowledged": alerts_acknowledged,
                    "covered": alerts_covered, "expected": alerts_expected,
                },
            });
            session.console.line(&output::json(&document))?;
        }
        Format::Table => {
            let text = screen::health(status, session.console);
            session.console.write(text.as_bytes())?;
        }
    }
    let alerts = match status.counts.alerts_critical {
        0 => None,
        1 => Some("1 unacknowledged critical alert is firing".to_owned()),
        critical => Some(format!("{critical} unacknowledged critical alerts are firing")),
    };
    let (message, next) = match (status.health, alerts) {
        (Grade::Ok, None) => return Ok(()),
        (Grade::Ok, Some(alerts)) => (format!("{alerts}."), "bursar alert list"),
        (grade, None) => (format!("The cluster's health is {}.", grade.as_str()), "bursar status"),
        (grade, Some(alerts)) => (format!("The cluster's health is {}, and {alerts}.", grade.as_str()), "bursar status"),
    };
    Err(Failure::new(Exit::Unhealthy, message, next))
}

fn save_member_urls(session: &mut Session<'_>, report: &StatusReport) -> Result<(), Failure> {
    session.save_member_urls(report.status.members.iter().map(|member| member.api_address.as_str()))
}
