//! `bursar device-group backup-policy`

use bursar_wire::{
    client::Change,
    device_groups::DeviceGroup,
    durations,
    repositories::{BackupPolicy, SetBackupPolicy},
    sizes,
};
use clap::Args;

use crate::{
    commands::{archives::repositories::parse_limit, parse_span},
    failure::Failure,
    object::ApiObject,
    options::EditOptions,
    output,
    session::Session,
};

const PART: &str = "backup-policy";

/// clap takes a nested `Option` for an option whose value can be left out.
type Limit = Option<u64>;

/// `bursar device-group backup-policy`
#[derive(Args, Clone, Debug)]
#[command(after_help = "Without an option, the policy is shown.")]
pub struct BackupPolicyCommand {
    /// ID or name of the group
    device_group: String,
    /// Quota of each restic repository that has none of its own, for instance 500GB, or `unlimited`
    #[arg(long, value_name = "SIZE", value_parser = parse_limit)]
    quota: Option<Limit>,
    /// Age of the last backup at which the alert warns, for instance 3d; 0 turns the warning off
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    warn_after: Option<u32>,
    /// Age at which the alert is critical, for instance 7d; 0 turns that off
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    critical_after: Option<u32>,
    #[command(flatten)]
    options: EditOptions,
}

impl BackupPolicyCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (group, before): (DeviceGroup, BackupPolicy) = session.read_part(&self.device_group, PART).await?;
        if self.quota.is_none() && self.warn_after.is_none() && self.critical_after.is_none() {
            return show(session, &before);
        }
        let request = SetBackupPolicy {
            quota_bytes: self.quota.unwrap_or(before.quota_bytes),
            warning_seconds: self.warn_after.unwrap_or(before.warning_seconds),
            critical_seconds: self.critical_after.unwrap_or(before.critical_seconds),
        };
        // The request repeats the other values, so it must not undo a concurrent change.
        let change = Change { if_match: self.options.if_match.or(Some(before.etag)), ..self.options.change.change() };
        let answer = session.client.put(&format!("{}/{PART}", group.api_path()), &request, change).await?;
        if self.options.change.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}

fn show(session: &mut Session<'_>, policy: &BackupPolicy) -> Result<(), Failure> {
    let age = |seconds: u32| if seconds == 0 { "never".to_owned() } else { durations::display(seconds.into()) };
    session.show(policy, || {
        output::details([
            ("quota", sizes::display_limit(policy.quota_bytes)),
            ("warning after", age(policy.warning_seconds)),
            ("critical after", age(policy.critical_seconds)),
            ("etag", policy.etag.clone()),
        ])
    })
}
