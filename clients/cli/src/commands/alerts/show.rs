//! `bursar alert show`

use bursar_wire::{
    alerts::{Alert, AlertRemedy, CheckedStepStatus},
    device_protection::{ProtectionSummary, StateCount},
};
use serde::Serialize;

use crate::{failure::Failure, object::ApiObject, options::VersionOptions, output, session::Session};

/// The JSON output.
#[derive(Serialize)]
struct CheckedAlert<'a> {
    #[serde(flatten)]
    alert: &'a Alert,
    #[serde(flatten)]
    remedy: &'a AlertRemedy,
    #[serde(skip_serializing_if = "Option::is_none")]
    affected_devices: Option<ProtectionSummary>,
}

pub(super) async fn run(session: &mut Session<'_>, version: &VersionOptions, reference: &str) -> Result<(), Failure> {
    let alert: Alert = session.find_in(version, reference).await?;
    let answer = session.client.get(&format!("{}/remedy", alert.api_path()), &version.query()).await;
    match answer.and_then(|answer| answer.json::<AlertRemedy>()) {
        Ok(remedy) => {
            let devices = session.client.get(&format!("{}/devices", alert.api_path()), &version.query()).await;
            // A node of an older version does not know them.
            let devices = devices.and_then(|answer| answer.json::<ProtectionSummary>()).ok();
            let checked = CheckedAlert { alert: &alert, remedy: &remedy, affected_devices: devices.filter(|it| it.total() > 0) };
            session.show(&checked, || display(&checked))?;
            session.show_version(version)
        }
        // A node of an older version has no checks.
        Err(error) => {
            session.show_one(&alert)?;
            session.show_version(version)?;
            session.console.eprintln(&format!("notice: cannot check the steps of the remedy: {error}"))
        }
    }
}

fn display(CheckedAlert { alert, remedy, affected_devices }: &CheckedAlert<'_>) -> String {
    let mut details = alert.details();
    // The checked steps replace it.
    details.retain(|(name, _)| *name != "remedy");
    details.push(("effects", remedy.effects.clone()));
    if let Some(devices) = affected_devices {
        details.push(("devices", StateCount::joined(&devices.states)));
        details.extend(devices.worst.iter().map(|device| ("", format!("{}: {}", device.name, device.protection.state))));
    }
    let mut lines = vec![output::details(details), "\nRemedy".to_owned()];
    for step in &remedy.steps {
        // The check has failed, not the step.
        let status = if step.status == CheckedStepStatus::Failed { "to do" } else { step.status.as_str() };
        lines.push(format!("  {status:<8} {}", step.text));
        lines.extend(step.finding.iter().map(|finding| format!("           {finding}")));
        if step.status != CheckedStepStatus::Passed {
            lines.extend(step.command.iter().map(|command| format!("           run: {command}")));
        }
    }
    lines.join("\n")
}
