//! `bursar report`

use bursar_wire::{
    device_protection::StateCount,
    page::PAGE_ITEMS_MAX,
    query::ListQuery,
    report::{Incident, Report, ReportedDevice, SiteReport},
    sizes,
    wording::counted,
};
use clap::{
    ArgMatches, Args, FromArgMatches,
    builder::{PossibleValuesParser, TypedValueParser},
};
use serde::Serialize;

use crate::{
    failure::Failure,
    options::{Format, Options, VersionOptions},
    output::{self, or_dash},
    session::Session,
};

const OUTPUT: &str = "output";
const CSV: &str = "csv";
const REMEDIES_MAX: usize = 10;

/// `bursar report`. It is the only command whose `--output` can be CSV.
#[derive(Clone, Debug)]
pub struct ReportCommand {
    version: VersionOptions,
    pub(super) options: Options,
    is_csv: bool,
}

impl Args for ReportCommand {
    fn augment_args(command: clap::Command) -> clap::Command {
        let formats = PossibleValuesParser::new(["table", "json", CSV]);
        let format = formats.map(|name| if name == "json" { Format::Json } else { Format::Table });
        Options::augment_args(VersionOptions::augment_args(command))
            .mut_arg(OUTPUT, |output| output.value_parser(format))
            .long_about(None)
            .after_help("CSV has one line for each device. To mail the report each week: bursar channel weekly-report NAME on")
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ReportCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self {
            version: VersionOptions::from_arg_matches(matches)?,
            options: Options::from_arg_matches(matches)?,
            is_csv: matches.get_raw(OUTPUT).is_some_and(|mut values| values.any(|value| value == CSV)),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The JSON output.
#[derive(Serialize)]
struct FullReport {
    #[serde(flatten)]
    report: Report,
    devices: Vec<ReportedDevice>,
}

impl ReportCommand {
    pub(super) async fn run(&self, session: &mut Session<'_>) -> Result<(), Failure> {
        let devices = self.devices(session).await?;
        if self.is_csv {
            let lines: String = devices.iter().map(ReportedDevice::csv_line).collect();
            session.console.write([ReportedDevice::CSV_HEADER, &lines].concat().as_bytes())?;
        } else {
            let full = FullReport { report: session.client.get("report", &self.version.query()).await?.json()?, devices };
            session.show(&full, || text(&full))?;
        }
        session.show_version(&self.version)
    }

    /// By site, the worst first. They are read by ID, because a device whose state changes could move between two pages.
    async fn devices(&self, session: &Session<'_>) -> Result<Vec<ReportedDevice>, Failure> {
        let mut devices = Vec::new();
        let mut query = ListQuery { limit: Some(PAGE_ITEMS_MAX), ..self.version.list_query() };
        loop {
            let page = session.client.page::<ReportedDevice>("report/devices", &query).await?;
            devices.extend(page.items);
            query.page_token = page.next_page_token;
            if query.page_token.is_none() {
                break;
            }
        }
        devices.sort_by(|one, other| (&one.site, one.state, &one.name).cmp(&(&other.site, other.state, &other.name)));
        Ok(devices)
    }
}

fn text(FullReport { report, devices }: &FullReport) -> String {
    let mut sections = vec![output::details([
        ("period", format!("{} to {}", report.since, report.until)),
        ("devices", StateCount::joined(&report.summary.states)),
        ("incidents", (report.incidents.len() as u64 + report.unlisted_incidents).to_string()),
    ])];
    if !report.sites.is_empty() {
        sections.push(output::table(&["site", "stored", "a week ago", "free", "devices"], report.sites.iter().map(site)));
    }
    if !devices.is_empty() {
        let heading = ["site", "device", "state", "last backup", "days", "stored", "cause"];
        sections.push(output::table(&heading, devices.iter().map(device)));
    }
    let exposed = report.summary.exposed().take(REMEDIES_MAX);
    let remedies = output::problems(exposed.map(|device| (device.name.clone(), device.protection.remedy.clone())));
    if !remedies.is_empty() {
        sections.push(format!("Remedies for the worst devices{remedies}"));
    }
    if !report.incidents.is_empty() {
        sections.push(output::table(&["alert", "severity", "from", "until", "incident"], report.incidents.iter().map(incident)));
    }
    if report.unlisted_incidents > 0 {
        sections.push(format!("and {}: bursar alert export", counted(report.unlisted_incidents, "more incident")));
    }
    sections.join("\n\n")
}

fn site(site: &SiteReport) -> Vec<String> {
    vec![
        site.name.clone(),
        sizes::display(site.stored_bytes),
        sizes::display(site.stored_bytes_before),
        or_dash(
            (site.total_bytes > 0)
                .then(|| format!("{} of {}", sizes::display(site.free_bytes), sizes::display(site.total_bytes))),
        ),
        StateCount::joined(&site.states),
    ]
}

fn device(device: &ReportedDevice) -> Vec<String> {
    vec![
        or_dash(device.site.as_ref()),
        device.name.clone(),
        device.state.to_string(),
        or_dash(device.last_backup_at.as_ref()),
        or_dash(device.backup_days.map(|days| format!("{days} of 7"))),
        sizes::display(device.stored_bytes),
        or_dash(device.cause.as_ref()),
    ]
}

fn incident(incident: &Incident) -> Vec<String> {
    vec![
        incident.alert.to_string(),
        incident.severity.clone(),
        incident.since.clone(),
        incident.until.clone().unwrap_or_else(|| "still firing".to_owned()),
        incident.text.clone(),
    ]
}
