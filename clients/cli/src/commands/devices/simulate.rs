//! `bursar device simulate`

use std::{collections::BTreeMap, time::Duration};

use bursar_device::{Fleet, Simulated, SimulatedEnd};
use bursar_domain::{device::DEVICES_MAX, device_group::Change};
use bursar_net::SystemEntropy;
use bursar_wire::{
    device_groups::{CreateDeviceGroup, EditUpgradeRules},
    durations,
};
use clap::Args;
use serde::Serialize;

use crate::{
    Console,
    commands::{device_groups::UpgradeRuleOptions, parse_in_range},
    failure::{Failure, Next},
    options::Format,
    output,
};

/// `bursar device simulate`
#[derive(Args, Clone, Debug)]
pub struct Simulate {
    /// Number of devices
    #[arg(long, default_value_t = 10_000, value_parser = parse_count)]
    count: u32,
    /// Percentage of the devices on which the installation fails
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = parse_percentage)]
    failing: u8,
    /// Longest time that a device needs for download and installation
    #[arg(long, value_name = "DURATION", default_value = "20m", value_parser = durations::parse)]
    installation: u64,
    /// Time for which the authority is unreachable at the beginning, at most a day [default: none]
    #[arg(long, value_name = "DURATION", value_parser = parse_outage)]
    outage: Option<u64>,
    #[command(flatten)]
    rules: UpgradeRuleOptions,
}

/// The interval that authority nodes request.
const CHECK_IN: Duration = Duration::from_secs(60 * 60);

fn parse_outage(text: &str) -> Result<u64, String> {
    let seconds = durations::parse(text).map_err(|error| error.to_string())?;
    if seconds <= 24 * 60 * 60 { Ok(seconds) } else { Err("must be at most 1d".to_owned()) }
}

fn parse_count(text: &str) -> Result<u32, String> {
    parse_in_range(1, DEVICES_MAX, text)
}

fn parse_percentage(text: &str) -> Result<u8, String> {
    parse_in_range(0, 100, text)
}

/// The result of `bursar device simulate`.
#[derive(Serialize)]
struct Report {
    devices: u32,
    upgraded: u32,
    failed: u32,
    result: SimulatedEnd,
    reconnects_by_minutes: BTreeMap<u64, u64>,
    peak_parallel: usize,
    duration_seconds: u64,
    waves: Vec<WaveReport>,
}

#[derive(Serialize)]
struct WaveReport {
    started_after_seconds: u64,
    upgraded_before: u32,
}

impl Simulate {
    pub(super) fn run(self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let fleet = Fleet {
            devices: self.count,
            settings: settings(self.rules.request())?,
            failing_percent: self.failing,
            check_in: CHECK_IN,
            installation_max: Duration::from_secs(self.installation),
            outage: Duration::from_secs(self.outage.unwrap_or(0)),
        };
        let simulated = fleet.simulate(&SystemEntropy::new());
        let simulated = simulated.map_err(|rejection| Failure::usage(format!("Invalid rules: {rejection}."), Next::Help))?;
        let report = report(self.count, simulated);
        match format {
            Format::Json => console.line(&output::json(&report)),
            Format::Table => console.text(&output::details(details(&report))),
        }
    }
}

/// The rules as the cluster would read them from a request.
fn settings(rules: EditUpgradeRules) -> Result<Change, Failure> {
    let request = CreateDeviceGroup { name: String::new(), upgrade_rules: rules };
    request.settings().map_err(|error| Failure::usage(format!("Invalid rules: {error}."), Next::Help))
}

fn report(devices: u32, simulated: Simulated) -> Report {
    Report {
        devices,
        upgraded: simulated.upgraded,
        failed: simulated.failed,
        result: simulated.end,
        reconnects_by_minutes: simulated.reconnects,
        peak_parallel: simulated.parallel,
        duration_seconds: simulated.duration.as_secs(),
        waves: simulated
            .waves
            .iter()
            .map(|wave| WaveReport { started_after_seconds: wave.started_after.as_secs(), upgraded_before: wave.upgraded_before })
            .collect(),
    }
}

fn details(report: &Report) -> Vec<(String, String)> {
    let result = match report.result {
        SimulatedEnd::Complete => "complete",
        SimulatedEnd::Paused => "paused after too many failures",
        SimulatedEnd::Unfinished => "unfinished after a year",
    };
    let mut details = vec![
        ("result".to_owned(), result.to_owned()),
        ("devices".to_owned(), format!("{} upgraded, {} failed, of {}", report.upgraded, report.failed, report.devices)),
        ("duration".to_owned(), durations::estimate(report.duration_seconds)),
        ("peak parallel upgrades".to_owned(), report.peak_parallel.to_string()),
    ];
    let reconnects = &report.reconnects_by_minutes;
    if let Some((shortest, longest)) = reconnects.keys().next().zip(reconnects.keys().next_back()) {
        let count: u64 = reconnects.values().sum();
        details.push(("reconnects".to_owned(), format!("{count}, after {shortest} to {} minutes", longest + 1)));
    }
    details.extend(report.waves.iter().enumerate().map(|(number, wave)| {
        let start = durations::estimate(wave.started_after_seconds);
        (format!("wave {number}"), format!("started after {start}, upgraded before: {}", wave.upgraded_before))
    }));
    details
}
