//! The remedy of an alert, with the results of its checks.

use bursar_wire::alerts::{AlertRemedy, CheckedStep, CheckedStepStatus};

use crate::{
    pages::alert_settings::command,
    routes::Action,
    view::{Button, Cell, Section, Tone},
};

/// The beginnings of the commands that a dialog can carry out, with the name of its action and the label of its button. A word
/// in braces is an ID, and becomes the parameter with that name.
const BUTTONS: &[(&str, &str, &str)] = &[
    ("alert acknowledge {id}", "acknowledge-alerts", "Acknowledge"),
    ("archive accept-deletions {id}", "accept-deletions", "Accept deletions"),
    ("archive accept-loss {id}", "accept-loss", "Accept loss"),
    ("archive empty-trash {id}", "empty-trash", "Empty trash"),
    ("archive quota {id}", "set-archive-quota", "Set quota"),
    ("archive rollback {id}", "roll-back-archive", "Roll back"),
    ("channel test {id}", "test-channel", "Send test message"),
    ("cluster backup configure", "configure-backups", "Configure backups"),
    ("cluster certificates renew --server {machine}", "renew-certificates", "Renew certificate"),
    ("cluster certificates rotate-ca", "rotate-ca", "Rotate CA"),
    ("cluster certificates rotate-key", "rotate-key", "Rotate key"),
    ("cluster invite", "invite-member", "Create join token"),
    ("cluster remove {id}", "remove-member", "Remove node"),
    ("destination edit {id} --free-space-warning", "edit-destination", "Edit destination"),
    ("destination edit {id} --mirror-rate", "edit-mirror", "Edit mirror"),
    ("destination edit {id} --mirror-window", "edit-mirror", "Edit mirror"),
    ("device deactivate {id}", "deactivate-device", "Deactivate device"),
    ("device-group resume {id}", "resume-device-upgrade", "Resume upgrade"),
    ("server replace {id}", "replace-server", "Replace server"),
    ("store-point add --server {server}", "add-store-point", "Add store point"),
    ("store-point add", "add-store-point", "Add store point"),
    ("store-point attach --server {server}", "attach-store-point", "Attach directory"),
    ("store-point attach", "attach-store-point", "Attach directory"),
    ("store-point drain {id}", "drain-store-point", "Drain store point"),
    ("store-point edit {id}", "edit-store-point", "Edit store point"),
    ("upgrade abort {id}", "abort-upgrade", "Abort upgrade"),
    ("upgrade finalize {id}", "finalize-upgrade", "Finalize upgrade"),
    ("upgrade resume {id}", "resume-upgrade", "Resume upgrade"),
];

pub(super) fn section(remedy: &AlertRemedy) -> Section {
    let has_failed = remedy.steps.iter().any(|step| step.status == CheckedStepStatus::Failed);
    let steps = remedy.steps.iter().map(|step| (status(step.status), instructions(step, has_failed))).collect();
    Section::new("remedy", "Remedy").text(Cell::prose(&remedy.effects)).steps(steps)
}

fn status(status: CheckedStepStatus) -> Cell {
    match status {
        CheckedStepStatus::Passed => Cell::status(Tone::Good, "Passed"),
        // The check has failed, not the step.
        CheckedStepStatus::Failed => Cell::status(Tone::Warning, "To do"),
        CheckedStepStatus::Unknown => Cell::status(Tone::Neutral, "Unknown"),
        CheckedStepStatus::Manual => Cell::status(Tone::Neutral, "Manual"),
    }
}

/// A command is shown only if it is the next thing to do. A failed step comes before those that it hides.
fn instructions(step: &CheckedStep, has_failed: bool) -> Cell {
    let is_needed = match step.status {
        CheckedStepStatus::Failed | CheckedStepStatus::Manual => true,
        CheckedStepStatus::Unknown => !has_failed,
        CheckedStepStatus::Passed => false,
    };
    let needed = step.command.as_deref().filter(|_| is_needed);
    Cell::prose(&step.text)
        .line(step.finding.as_ref().map(Cell::muted))
        .line(needed.map(|text| Cell::from(button(text)).and(command(text))))
}

/// `None` also if the command has a placeholder where the dialog needs an object.
fn button(command: &str) -> Option<Button> {
    let id = |word: &str| word.trim_start_matches("id:").parse::<u64>().ok();
    BUTTONS.iter().find_map(|(pattern, action, label)| {
        let mut words = command.strip_prefix("bursar ")?.split(' ');
        pattern.split(' ').try_fold(Action::named(action)?.button().labelled(label), |button, expected| {
            let word = words.next()?;
            match expected.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
                Some("machine") => Some(button.with("machine", format!("server-{}", id(word)?))),
                Some(name) => Some(button.with(name, id(word)?)),
                None => (word == expected).then_some(button),
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_button_opens_the_dialog_of_its_command() {
        for (pattern, action, _) in BUTTONS {
            assert!(Action::named(action).is_some_and(|action| pattern.starts_with(action.command())), "{pattern}");
        }
    }

    #[test]
    fn button_needs_the_id_of_its_object() {
        let address = |command| button(command).map(|button| button.url.to_string());
        assert_eq!(address("bursar store-point edit id:7 --accepting-data on").unwrap(), "/actions/edit-store-point?id=7");
        assert_eq!(
            address("bursar store-point add --server id:2 --path PATH NAME").unwrap(),
            "/actions/add-store-point?server=2"
        );
        assert_eq!(address("bursar store-point add --server SERVER --path PATH NAME").unwrap(), "/actions/add-store-point");
        assert_eq!(["bursar store-point drain STORE_POINT", "bursar store-point show 7"].map(address), [None, None]);
    }
}
