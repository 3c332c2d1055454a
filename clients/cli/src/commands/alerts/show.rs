//! `bursar alert show`

use bursar_wire::alerts::{Alert, AlertRemedy, CheckedStepStatus};
use serde::Serialize;

use crate::{failure::Failure, object::ApiObject, options::VersionOptions, output, session::Session};

/// The JSON output.
#[derive(Serialize)]
struct CheckedAlert<'a> {
    #[serde(flatten)]
    alert: &'a Alert,
    #[serde(flatten)]
    remedy: &'a AlertRemedy,
}

pub(super) async fn run(session: &mut Session<'_>, version: &VersionOptions, reference: &str) -> Result<(), Failure> {
    let alert: Alert = session.find_in(version, reference).await?;
    let answer = session.client.get(&format!("{}/remedy", alert.api_path()), &version.query()).await;
    match answer.and_then(|answer| answer.json::<AlertRemedy>()) {
        Ok(remedy) => {
            session.show(&CheckedAlert { alert: &alert, remedy: &remedy }, || display(&alert, &remedy))?;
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

fn display(alert: &Alert, remedy: &AlertRemedy) -> String {
    let mut details = alert.details();
    // The checked steps replace it.
    details.retain(|(name, _)| *name != "remedy");
    details.push(("effects", remedy.effects.clone()));
    let mut lines = vec![output::details(details), "\nRemedy".to_owned()];
    for step in &remedy.steps {
        lines.push(format!("  {:<8} {}", step.status.as_str(), step.text));
        lines.extend(step.finding.iter().map(|finding| format!("           {finding}")));
        if step.status != CheckedStepStatus::Passed {
            lines.extend(step.command.iter().map(|command| format!("           run: {command}")));
        }
    }
    lines.join("\n")
}
