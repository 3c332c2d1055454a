//! The report on the last week, and its mail.

use bursar_domain::{
    ChannelId, Command, State, Wording,
    alert::{Alert, Condition},
    channel::{self, Channel},
    device_protection,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    csv,
    device_protection::{ProtectionState, ProtectionSummary, StateCount},
    times::rfc3339,
};

/// The last seven days of the sites and devices that the caller may see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Report {
    /// Start of the period, RFC 3339 in UTC.
    pub since: String,
    /// End of the period, RFC 3339 in UTC.
    pub until: String,
    /// The devices at its end, with the first 100.
    pub summary: ProtectionSummary,
    /// The sites that have storage, by ID.
    pub sites: Vec<SiteReport>,
    /// Up to 100 alerts that have fired in the period and are not suppressed. The critical ones come first, then the latest.
    pub incidents: Vec<Incident>,
    /// Number of incidents that are not listed.
    pub unlisted_incidents: u64,
}

/// The devices and the space of a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SiteReport {
    /// ID of the site.
    pub id: u64,
    /// Name of the site.
    pub name: String,
    /// The devices whose archives are there, the worst first.
    pub states: Vec<StateCount>,
    /// Size of the archives and mirrors.
    pub stored_bytes: u64,
    /// The same at the start of the period, to within a day.
    pub stored_bytes_before: u64,
    /// Free space of the file systems that are online.
    pub free_bytes: u64,
    /// Size of those file systems.
    pub total_bytes: u64,
}

/// An alert in a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Incident {
    /// ID of the alert.
    pub alert: u64,
    /// `critical` or `warning`.
    pub severity: String,
    /// Description of the problem.
    pub text: String,
    /// Start of its last occurrence, RFC 3339 in UTC.
    pub since: String,
    /// End of that occurrence, RFC 3339 in UTC; null while it is firing.
    pub until: Option<String>,
}

impl Report {
    pub fn of(state: &State, report: &device_protection::Report<'_>, wording: Wording<'_>) -> Self {
        let sites = report.sites.iter().map(|(id, site)| SiteReport {
            id: id.0,
            name: state.name_of((*id).into()).unwrap_or_default(),
            states: StateCount::all(site.devices),
            stored_bytes: site.space.stored_bytes,
            stored_bytes_before: site.space.stored_bytes_before,
            free_bytes: site.space.free_bytes,
            total_bytes: site.space.total_bytes,
        });
        let incidents: Vec<_> = report.incidents.listed().iter().map(|alert| Incident::of(alert)).collect();
        Self {
            since: rfc3339(report.since),
            until: rfc3339(report.until),
            summary: ProtectionSummary::of(&report.devices, wording),
            sites: sites.collect(),
            unlisted_incidents: report.incidents.total() - incidents.len() as u64,
            incidents,
        }
    }
}

impl Incident {
    fn of(alert: &Alert) -> Self {
        Self {
            alert: alert.id.0,
            severity: alert.severity.to_string(),
            text: alert.text.clone(),
            since: rfc3339(alert.condition.since()),
            until: if let Condition::Resolved { at, .. } = alert.condition { Some(rfc3339(at)) } else { None },
        }
    }
}

/// The last week of one device. All values are plain, for a spreadsheet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReportedDevice {
    /// ID of the device.
    pub id: u64,
    /// Name of the device.
    pub name: String,
    /// Name of the site of its archive; null if it has none, or if the caller may not see it.
    pub site: Option<String>,
    /// Name of the destination of that archive; null likewise.
    pub destination: Option<String>,
    /// How well it is protected.
    pub state: ProtectionState,
    /// Why it is not protected; null if it is, or if it is deactivated.
    pub cause: Option<String>,
    /// When its last backup arrived, RFC 3339 in UTC; null if there is none, or if that is unknown.
    pub last_backup_at: Option<String>,
    /// On how many of the last seven days a backup has arrived, in UTC and with today; null if that is unknown.
    pub backup_days: Option<u64>,
    /// Size of its archives, without mirrors.
    pub stored_bytes: u64,
}

impl ReportedDevice {
    pub const CSV_HEADER: &str = "id,name,site,destination,state,cause,last_backup_at,backup_days,stored_bytes\r\n";

    pub fn csv_line(&self) -> String {
        let text = |value: Option<&str>| value.map(csv::cell).unwrap_or_default();
        let cells = [
            self.id.to_string(),
            csv::cell(&self.name),
            text(self.site.as_deref()),
            text(self.destination.as_deref()),
            self.state.as_str().to_owned(),
            text(self.cause.as_deref()),
            self.last_backup_at.clone().unwrap_or_default(),
            self.backup_days.map(|days| days.to_string()).unwrap_or_default(),
            self.stored_bytes.to_string(),
        ];
        cells.join(",") + "\r\n"
    }
}

/// Whether a mail channel sends the report each week.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WeeklyReport {
    /// Whether it is sent, on Mondays at 06:00 UTC.
    pub enabled: bool,
    /// When the last one was sent, RFC 3339 in UTC; null if none was.
    pub sent_at: Option<String>,
    /// Why the last attempt has failed; null if it has not.
    pub error: Option<String>,
}

impl WeeklyReport {
    pub fn of(channel: &Channel) -> Self {
        let Some(report) = &channel.weekly_report else { return Self::default() };
        Self {
            enabled: true,
            sent_at: report.sent_at.map(rfc3339),
            error: report.failure.as_ref().map(|failure| failure.answer.as_str().to_owned()),
        }
    }
}

/// A request to turn the weekly report of a channel on or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetWeeklyReport {
    /// Whether it is sent. The first one is sent at once.
    pub enabled: bool,
}

impl SetWeeklyReport {
    pub fn command(self, channel: ChannelId) -> Command {
        channel::Command::SetWeeklyReport { channel, enabled: self.enabled }.into()
    }
}
