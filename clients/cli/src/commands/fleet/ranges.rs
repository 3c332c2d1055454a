//! Checks the policies of an object with the rules of the ledger. The API cannot do that before the object exists.

use bursar_domain::{
    DestinationId, Rejection, archive,
    repository::{BackupPolicy, DestinationSettings, RestorePolicy},
    store_point::Quota,
};
use bursar_wire::{FieldError, mirrors::SetMirror, repositories::SetResticSettings};
use serde_json::Value;

use super::schema::Part;

/// `given` has the fields that the file sets. The others are taken at their defaults.
pub(super) fn check(part: Part, given: &Value) -> Result<(), FieldError> {
    let number = |field: &str, default: u32| given[field].as_u64().and_then(|number| number.try_into().ok()).unwrap_or(default);
    let text = |field: &str| given[field].as_str().map(str::to_owned);
    let checked = match part {
        Part::Restic => {
            let trash_seconds = number("trash_seconds", 0);
            let settings = SetResticSettings { address: text("address"), ca_certificate: text("ca_certificate"), trash_seconds };
            settings.command(DestinationId(0))?;
            DestinationSettings { trash_seconds, ..DestinationSettings::default() }.check()
        }
        Part::RestorePoints => serde_json::from_value(given.clone()).map_or(Ok(()), RestorePolicy::check),
        Part::ArchivePolicy => archive::Policy {
            cold_days: number("cold_days", 0),
            expired_days: number("expired_days", 0),
            cleanup_delay_seconds: number("cleanup_delay_seconds", 0),
            move_timeout_seconds: number("move_timeout_seconds", 1),
        }
        .check(),
        Part::BackupPolicy => BackupPolicy {
            quota: given["quota_bytes"].as_u64().map_or(Quota::Unlimited, Quota::Bytes),
            warning_seconds: number("warning_seconds", BackupPolicy::default().warning_seconds),
            critical_seconds: number("critical_seconds", BackupPolicy::default().critical_seconds),
        }
        .check(),
        Part::Mirror => {
            let rate_bytes_per_second = given["rate_bytes_per_second"].as_u64();
            let lag_limit_seconds = Some(number("lag_limit_seconds", 1));
            SetMirror { target: 0, rate_bytes_per_second, window: None, lag_limit_seconds }.settings()?.check_ranges()
        }
        Part::Object | Part::TrashLock | Part::WeeklyReport => Ok(()),
    };
    match checked {
        Err(Rejection::InvalidField { field, fault }) => Err(FieldError::new(format!("/{field}"), fault.to_string())),
        _ => Ok(()),
    }
}
