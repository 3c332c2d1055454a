//! `bursar destination archive-policy`

use bursar_wire::{
    archives::{ArchivePolicy, SetArchivePolicy},
    client::Change,
    destinations::Destination,
    durations,
    numbers::parse_whole_number,
    wording::counted,
};
use clap::Args;

use crate::{failure::Failure, object::ApiObject, options::EditOptions, output, session::Session};

const PART: &str = "archive-policy";

/// `bursar destination archive-policy`
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Without an option, the policy is shown. A change applies to periods that start afterwards; a shorter cleanup delay applies at once."
)]
pub struct ArchivePolicyCommand {
    /// ID or name of the destination
    destination: String,
    /// Days for which the archive of a deactivated device is cold
    #[arg(long, value_name = "DAYS", value_parser = parse_days)]
    cold_days: Option<u32>,
    /// Days for which it is expired after that, before it is deleted
    #[arg(long, value_name = "DAYS", value_parser = parse_days)]
    expired_days: Option<u32>,
    /// Time for which the leftover copy is kept after a move, for instance 1h; a number without a unit means seconds
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    cleanup_delay: Option<u32>,
    /// Time for which a move waits for an offline server or store point, for instance 15m; a number without a unit means seconds
    #[arg(long, value_name = "SPAN", value_parser = parse_seconds)]
    move_timeout: Option<u32>,
    #[command(flatten)]
    options: EditOptions,
}

fn parse_days(text: &str) -> Result<u32, &'static str> {
    parse_whole_number(text).map_err(|_| "must be a number of days, without a unit")
}

fn parse_seconds(text: &str) -> Result<u32, String> {
    // The authority refuses a long period, and names the limit.
    Ok(u32::try_from(durations::parse(text)?).unwrap_or(u32::MAX))
}

impl ArchivePolicyCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (destination, before): (Destination, ArchivePolicy) = session.read_part(&self.destination, PART).await?;
        if [self.cold_days, self.expired_days, self.cleanup_delay, self.move_timeout].iter().all(Option::is_none) {
            return show(session, &before);
        }
        let request = SetArchivePolicy {
            cold_days: self.cold_days.unwrap_or(before.cold_days),
            expired_days: self.expired_days.unwrap_or(before.expired_days),
            cleanup_delay_seconds: self.cleanup_delay.unwrap_or(before.cleanup_delay_seconds),
            move_timeout_seconds: self.move_timeout.unwrap_or(before.move_timeout_seconds),
        };
        // The request repeats the other periods, so it must not undo a concurrent change.
        let change = Change { if_match: self.options.if_match.or(Some(before.etag)), ..self.options.change.change() };
        let answer = session.client.put(&format!("{}/{PART}", destination.api_path()), &request, change).await?;
        if self.options.change.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}

fn show(session: &mut Session<'_>, policy: &ArchivePolicy) -> Result<(), Failure> {
    session.show(policy, || {
        output::details([
            ("cold", counted(policy.cold_days.into(), "day")),
            ("expired", counted(policy.expired_days.into(), "day")),
            ("cleanup delay", durations::display(policy.cleanup_delay_seconds.into())),
            ("move timeout", durations::display(policy.move_timeout_seconds.into())),
            ("etag", policy.etag.clone()),
        ])
    })
}
