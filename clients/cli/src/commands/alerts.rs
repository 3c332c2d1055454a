//! `bursar alert`

mod export;
mod kinds;
pub(super) mod settings;
mod show;

use bursar_wire::{
    alerts::{AcknowledgeAlerts, Acknowledged, Acknowledgement, Alert, AlertCondition, AlertExtent},
    numbers::parse_whole_number,
    sizes,
};
use clap::Subcommand;

use super::{stamped, suppressing_object};
use crate::{
    failure::Failure,
    fields::{Fields, filter_help, list_help},
    object::ApiObject,
    options::{EditOptions, ListOptions, VersionOptions},
    output::or_dash,
    session::Session,
};

/// The kinds of objects that alerts are about.
pub(crate) const SUBJECTS: [&str; 7] =
    ["server", "store_point", "destination", "upgrade", "device_group", "authority_node", "channel"];

/// Commands for alerts.
#[derive(Subcommand, Clone, Debug)]
pub enum AlertCommand {
    /// List open alerts: those that are firing or not acknowledged
    #[command(
        after_help = format!(
            "Without --filter, only open alerts are listed. UNTIL is the time when an alert was resolved.\n\n{}",
            list_help(Alert::FIELDS)
        )
    )]
    List(ListOptions),
    /// Show an alert, and check the steps of its remedy
    Show {
        /// ID of the alert
        alert: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Acknowledge alerts; resolved alerts are then no longer listed
    #[command(after_help = format!(
        "{}\n\nExample: bursar alert acknowledge --filter condition=resolved",
        filter_help(Alert::FIELDS)
    ))]
    Acknowledge {
        /// IDs of the alerts
        #[arg(required_unless_present = "filter", conflicts_with = "filter", value_name = "ALERT", value_parser = parse_whole_number::<u64>)]
        alerts: Vec<u64>,
        /// Filter that selects all matching open, unacknowledged alerts instead of IDs; open=true selects all of them
        #[arg(long, value_name = "CONDITION", value_parser = parse_condition)]
        filter: Option<String>,
        /// Note to save with the acknowledgement; an existing note is kept
        #[arg(long, default_value = "")]
        note: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// List the kinds of alerts, or show the cause, effects and remedy of one
    Kinds(kinds::Kinds),
    /// Export alerts as CSV; without --filter, the same ones as in the list
    #[command(after_help = list_help(Alert::FIELDS))]
    Export(export::Export),
    #[command(flatten)]
    Settings(settings::SettingsCommand),
}

impl AlertCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Alert>(&options).await.map(drop),
            Self::Show { alert, version } => show::run(session, &version, &alert).await,
            Self::Kinds(kinds) => kinds.run(session).await,
            Self::Export(export) => export.run(session).await,
            Self::Settings(command) => command.run(session).await,
            Self::Acknowledge { alerts, filter, note, options } => {
                let filter = session.condition::<Alert>(&VersionOptions::default(), filter).await?;
                let ids = filter.is_none().then_some(alerts);
                let request = AcknowledgeAlerts { ids, filter, note };
                let answer = session.client.post("alerts/acknowledge", &request, options.change()).await?;
                if options.change.dry_run {
                    return session.show_dry_run(&answer);
                }
                let result: Acknowledged = answer.json()?;
                for line in display(&result) {
                    session.console.eprintln(&line)?;
                }
                session.show_table(&result.alerts, Alert::HEADING, result.alerts.iter().map(Alert::row), Alert::OPTIONAL_COLUMNS)
            }
        }
    }
}

/// Parses a filter condition. An empty one is rejected, because it is probably an unset variable of a script and not meant to
/// select all alerts.
fn parse_condition(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("must not be empty; use open=true to select all open alerts"),
        _ => Ok(text.to_owned()),
    }
}

/// Describes the result of an acknowledgement, one line for each kind of outcome.
fn display(result: &Acknowledged) -> Vec<String> {
    if result.alerts.is_empty() {
        return vec!["nothing to do: no open, unacknowledged alert matches the filter".to_owned()];
    }
    let (before, now): (Vec<&Alert>, Vec<&Alert>) =
        result.alerts.iter().partition(|alert| result.acknowledged_before.contains(&alert.id));
    let ids: Vec<_> = now.iter().map(|alert| alert.id.to_string()).collect();
    let note =
        now.iter().find_map(|alert| alert.acknowledgement.as_ref()).filter(|acknowledgement| !acknowledgement.note.is_empty());
    let note_text = note.map(|acknowledgement| format!(", with the note “{}”", acknowledgement.note)).unwrap_or_default();
    let now = (!ids.is_empty()).then(|| format!("acknowledged alert {}{note_text}", ids.join(", ")));
    let before = before.into_iter().map(|alert| match &alert.acknowledgement {
        Some(Acknowledgement { by, at, .. }) => format!("alert {} was already acknowledged at {at} by {by}", alert.id),
        None => format!("alert {} was already acknowledged, but has fired again since", alert.id),
    });
    now.into_iter().chain(before).collect()
}

/// When the alert started firing last, and when it was resolved.
fn firing_period(condition: &AlertCondition) -> (&str, Option<&str>) {
    match condition {
        AlertCondition::Firing { since } => (since, None),
        AlertCondition::Resolved { since, at } => (since, Some(at)),
    }
}

const fn impact(extent: AlertExtent) -> &'static str {
    match extent {
        AlertExtent::Partial => "partly affected",
        AlertExtent::Whole => "fully affected",
    }
}

/// The reason of the alert, with sizes if free space is low.
fn reason(alert: &Alert) -> String {
    match (alert.free_bytes, alert.total_bytes) {
        (Some(free), Some(total)) => format!("{}: {} of {}", alert.detail, sizes::display(free), sizes::display(total)),
        _ => alert.detail.clone(),
    }
}

impl ApiObject for Alert {
    const NOUN: &'static str = "alert";
    const PATH: &'static str = "alerts";
    const LIST: &'static str = "bursar alert list";
    const SHOW: Option<&'static str> = Some("bursar alert show");
    const HEADING: &'static [&'static str] =
        &["id", "severity", "condition", "since", "until", "alert", "server", "reason", "covered by", "acknowledged by"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::plain(&["kind"]).hint("see bursar alert kinds"),
        Fields::plain(&["reason"]).hint("as in the JSON output, for instance missing"),
        Fields::one_of(&["severity"], &["critical", "warning"]),
        Fields::one_of(&["condition"], AlertCondition::NAMES),
        Fields::switch(&["open", "acknowledged", "muted", "needs_attention"]),
        Fields::plain(&["subject"]).hint("for instance server:3 or server:store-1"),
        Fields::plain(&["text"]),
    ];
    const ARGUMENTS: &'static [&'static str] = &["alert", "alerts"];
    const OPTIONAL_COLUMNS: &'static [&'static str] =
        &["covered by", "acknowledged by", "until", "server", "reason", "condition", "since", "severity"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.text
    }

    fn row(&self) -> Vec<String> {
        let (since, until) = firing_period(&self.condition);
        vec![
            self.id.to_string(),
            self.severity.as_str().into(),
            format!("{}{}", self.condition.as_str(), if self.muted_until.is_some() { ", muted" } else { "" }),
            since.into(),
            or_dash(until),
            self.text.clone(),
            or_dash(self.server.as_ref().map(|server| server.name.clone().unwrap_or_else(|| server.id.to_string()))),
            reason(self),
            or_dash(self.inhibited_by.as_ref().map(|by| match by.kind.as_str() {
                "alert" => format!("alert {}", by.id),
                _ => suppressing_object(by),
            })),
            or_dash(self.acknowledgement.as_ref().map(|acknowledgement| &acknowledgement.by)),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let (since, until) = firing_period(&self.condition);
        let mut details = vec![
            ("id", self.id.to_string()),
            ("alert", self.text.clone()),
            ("kind", self.kind.replace('_', " ")),
            ("severity", self.severity.as_str().into()),
            ("subject", self.subject.to_string()),
            ("server", or_dash(self.server.as_ref())),
            ("path", or_dash(self.path.as_ref())),
            ("reason", reason(self)),
            ("impact", impact(self.extent).into()),
            ("condition", self.condition.as_str().into()),
            ("since", since.into()),
            ("until", or_dash(until)),
            ("occurrences", self.occurrences.to_string()),
            ("covered by", or_dash(self.inhibited_by.as_ref().map(suppressing_object))),
        ];
        match &self.acknowledgement {
            None => details.push(("acknowledged", "-".into())),
            Some(acknowledgement) => {
                details.push(("acknowledged", format!("{} by {}", acknowledgement.at, acknowledgement.by)));
                details.push(("note", acknowledgement.note.clone()));
            }
        }
        details.extend(self.muted_until.iter().map(|until| ("muted until", until.clone())));
        details.extend(self.remedy.iter().map(|remedy| ("remedy", remedy.clone())));
        details.push(("first fired", stamped(&self.created)));
        details.push(("changed", stamped(&self.changed)));
        details.push(("etag", self.etag.clone()));
        details
    }
}
