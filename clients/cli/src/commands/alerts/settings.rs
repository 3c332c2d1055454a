//! `bursar alert settings`, `configure`, `mute` and `unmute`

use bursar_wire::{
    alert_settings::{AlertSettings, AlertSettingsList, ConfigureAlerts, MuteAlerts, MutedAlerts, UnmuteAlerts},
    alerts::{Alert, AlertKinds, AlertSeverity},
    client::Answer,
    durations,
    numbers::parse_whole_number,
};
use clap::Subcommand;

use super::kinds::find_kind;
use crate::{
    commands::{on_or_off, switch_parser},
    failure::{Failure, Next},
    object::ApiObject,
    options::ChangeOptions,
    output::{self, or_dash},
    session::Session,
};

const PATH: &str = "alert-settings";
const HEADING: [&str; 9] = ["kind", "name", "overview", "e-mail", "webhook", "severity", "delay", "reminder", "threshold"];

#[derive(Subcommand, Clone, Debug)]
pub enum SettingsCommand {
    /// Show the settings of all kinds of alerts, or of one
    Settings {
        /// Kind of alert, as in store_point_offline
        #[arg(value_parser = parse_kind)]
        kind: Option<String>,
    },
    /// Change the settings of a kind of alert
    #[command(after_help = "Example: bursar alert configure store_point_offline --delay 5m --webhook off")]
    Configure {
        /// Kind of alert, as in store_point_offline
        #[arg(value_parser = parse_kind)]
        kind: String,
        /// Whether bursar alert list shows the kind without --filter
        #[arg(long, value_name = "on|off", value_parser = switch_parser())]
        overview: Option<bool>,
        /// Whether mail channels get the alerts
        #[arg(long, value_name = "on|off", value_parser = switch_parser())]
        email: Option<bool>,
        /// Whether webhooks get the alerts
        #[arg(long, value_name = "on|off", value_parser = switch_parser())]
        webhook: Option<bool>,
        /// Severity of new alerts
        #[arg(long, value_name = "warning|critical", value_parser = parse_severity)]
        severity: Option<AlertSeverity>,
        /// Delay between the start of an alert and its first notification, as in 60s
        #[arg(long, value_name = "SPAN", value_parser = parse_ms)]
        delay: Option<u64>,
        /// Time between reminders of an unacknowledged critical alert, as in 4h; 0 for never
        #[arg(long, value_name = "SPAN", value_parser = parse_ms)]
        reminder: Option<u64>,
        /// Threshold above which the alert fires, for kinds that have one, as in 30s
        #[arg(long, value_name = "SPAN", value_parser = parse_ms)]
        threshold: Option<u64>,
        /// Return the settings that are not given to their defaults
        #[arg(long)]
        reset: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Stop the notifications of alerts for a time, or until they get worse
    Mute {
        /// IDs of the alerts
        #[arg(required = true, value_name = "ALERT", value_parser = parse_whole_number::<u64>)]
        alerts: Vec<u64>,
        /// Duration of the mute, as in 2h; at most 30d
        #[arg(long = "for", value_name = "SPAN", value_parser = durations::parse_with_unit)]
        for_seconds: u64,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Unmute alerts
    Unmute {
        /// IDs of the alerts
        #[arg(required = true, value_name = "ALERT", value_parser = parse_whole_number::<u64>)]
        alerts: Vec<u64>,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

/// Returns the code of a kind. Like `bursar alert kinds`, it also accepts the name, and other spellings.
pub(crate) fn parse_kind(text: &str) -> Result<String, &'static str> {
    let kinds = AlertKinds::all().items;
    find_kind(&kinds, text).map(|kind| kind.kind.clone()).ok_or("must be a kind that `bursar alert kinds` lists")
}

fn parse_severity(text: &str) -> Result<AlertSeverity, &'static str> {
    let mut all = [AlertSeverity::Warning, AlertSeverity::Critical].into_iter();
    all.find(|severity| severity.as_str().eq_ignore_ascii_case(text)).ok_or("must be warning or critical")
}

fn parse_ms(text: &str) -> Result<u64, String> {
    durations::parse(text).map(|seconds| seconds.saturating_mul(1_000))
}

impl SettingsCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::Settings { kind: None } => {
                let AlertSettingsList { items } = session.read(PATH).await?;
                session.show_table(&items, &HEADING, items.iter().map(row), &["name", "reminder", "threshold"])
            }
            Self::Settings { kind: Some(kind) } => {
                let settings = session.read(&format!("{PATH}/{kind}")).await?;
                show(session, &settings)
            }
            Self::Configure { kind, overview, email, webhook, severity, delay, reminder, threshold, reset, options } => {
                let (delay_ms, reminder_ms, threshold_ms) = (delay, reminder, threshold);
                let request = ConfigureAlerts { reset, overview, email, webhook, severity, delay_ms, reminder_ms, threshold_ms };
                if request == ConfigureAlerts::default() {
                    return Err(Failure::usage("Nothing to change: set at least one option.", Next::Help));
                }
                let answer = session.client.put(&format!("{PATH}/{kind}"), &request, options.change()).await?;
                if options.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
            }
            Self::Mute { alerts, for_seconds, options } => {
                let answer =
                    session.client.post("alerts/mute", &MuteAlerts { ids: alerts, for_seconds }, options.change()).await?;
                show_mutes(session, &answer, &options)
            }
            Self::Unmute { alerts, options } => {
                let answer = session.client.post("alerts/unmute", &UnmuteAlerts { ids: alerts }, options.change()).await?;
                show_mutes(session, &answer, &options)
            }
        }
    }
}

fn row(settings: &AlertSettings) -> Vec<String> {
    let span = |ms: u64| if ms.is_multiple_of(1_000) { durations::display(ms / 1_000) } else { format!("{ms} ms") };
    vec![
        settings.kind.clone(),
        settings.name.clone(),
        on_or_off(settings.overview).into(),
        on_or_off(settings.email).into(),
        on_or_off(settings.webhook).into(),
        settings.severity.as_str().into(),
        span(settings.delay_ms),
        if settings.reminder_ms == 0 { "never".into() } else { span(settings.reminder_ms) },
        or_dash(settings.threshold_ms.map(span)),
    ]
}

fn show(session: &mut Session<'_>, settings: &AlertSettings) -> Result<(), Failure> {
    session.show(settings, || output::details(HEADING.into_iter().zip(row(settings))))
}

fn show_mutes(session: &mut Session<'_>, answer: &Answer, options: &ChangeOptions) -> Result<(), Failure> {
    if options.dry_run {
        return session.show_dry_run(answer);
    }
    let MutedAlerts { alerts } = answer.json()?;
    for alert in &alerts {
        let mute = alert.muted_until.as_ref().map_or_else(|| "not muted".to_owned(), |until| format!("muted until {until}"));
        session.console.eprintln(&format!("alert {} is {mute}", alert.id))?;
    }
    session.show_table(&alerts, Alert::HEADING, alerts.iter().map(Alert::row), Alert::OPTIONAL_COLUMNS)
}
