//! Watches an upgrade until it ends or needs a decision.

use std::{collections::BTreeMap, pin::pin, time::Duration};

use bursar_domain::{
    plan::upgrade::{SWITCH_MS_MAX, WaitReason},
    text::escape_control_in_lines,
};
use bursar_wire::{
    Client, ClientError,
    client::EventReader,
    objects::NamedObject,
    query::{EventsQuery, ReadQuery},
    upgrades::{MachineStep, Upgrade, UpgradePhase, UpgradeWait},
};
use tokio::{select, time::Instant};

use super::{lookup::UpgradeReader, views};
use crate::{
    console::OutputTarget,
    failure::{Exit, Failure},
    object::ApiObject,
    options::Format,
    output,
    session::{
        Session,
        polling::{interrupted, is_temporary},
    },
};

/// How long no authority node may answer. A single node does not answer while it switches.
const OUTAGE_MAX: Duration = Duration::from_millis(SWITCH_MS_MAX);
/// How long an upgrade may wait for conditions that do not end by themselves before it needs a decision. A node that lags behind,
/// or a storage server that reconnects, needs less.
const BLOCKED_MAX: Duration = Duration::from_secs(120);
/// The codes of conditions that end by themselves.
const TEMPORARY: [&str; 5] = [
    WaitReason::Preparing.code(),
    WaitReason::Switching.code(),
    WaitReason::MembershipChange.code(),
    WaitReason::PauseBetweenServers.code(),
    WaitReason::Finalizing.code(),
];

/// The result of a command, or `None` while there is more to watch.
type WatchResult = Option<Result<(), Failure>>;

/// Shows an upgrade whenever it changes. Fails if it is aborted or needs a decision.
pub(super) async fn watch(session: &mut Session<'_>, upgrade: Upgrade) -> Result<(), Failure> {
    watch_until(session, upgrade, result).await
}

/// Like [`watch`], after a request to finalize the upgrade. Succeeds only if it is finalized.
pub(super) async fn watch_finalization(session: &mut Session<'_>, upgrade: Upgrade) -> Result<(), Failure> {
    watch_until(session, upgrade, finalization_result).await
}

async fn watch_until(
    session: &mut Session<'_>,
    mut upgrade: Upgrade,
    result: fn(&Upgrade, Duration) -> WatchResult,
) -> Result<(), Failure> {
    let mut interrupted = pin!(interrupted());
    let mut changes = Changes::of(&session.client, &upgrade);
    let mut shown: Option<Upgrade> = None;
    let (mut last_answer, mut blocked_since) = (Instant::now(), None);
    loop {
        if shown.as_ref() != Some(&upgrade) {
            show(session, shown.as_ref(), &upgrade)?;
            shown = Some(upgrade.clone());
        }
        blocked_since = is_blocked(&upgrade).then(|| blocked_since.unwrap_or(last_answer));
        let blocked_for = blocked_since.map_or(Duration::ZERO, |since| last_answer - since);
        if let Some(result) = result(&upgrade, blocked_for) {
            return result;
        }
        upgrade = loop {
            let next = select! {
                next = changes.next() => next,
                () = &mut interrupted => {
                    let message = format!("Upgrade {} continues.", upgrade.summary.id);
                    return Err(Failure::new(Exit::Interrupted, message, "bursar upgrade show --watch"));
                }
            };
            match next {
                Ok(next) => break next,
                Err(error) if is_temporary(&error) && last_answer.elapsed() < OUTAGE_MAX => {
                    session.console.eprintln(&format!("{} Retrying.", Failure::from(error)))?;
                }
                Err(error) => return Err(error.into()),
            }
        };
        last_answer = Instant::now();
    }
}

/// The changes of an upgrade.
struct Changes {
    client: Client,
    reader: UpgradeReader,
    subject: String,
    events: EventReader,
}

impl Changes {
    /// The changes after the newest answer.
    fn of(client: &Client, upgrade: &Upgrade) -> Self {
        let subject = format!("upgrade:{}", upgrade.summary.id);
        let (client, events) = (client.clone(), events(client, &subject));
        Self { client, reader: UpgradeReader::new(&upgrade.summary), subject, events }
    }

    /// Waits for an event, or for a few seconds, and reads the upgrade.
    async fn next(&mut self) -> Result<Upgrade, ClientError> {
        // Bookmarks arrive every few seconds. They are a reason to read the upgrade again, too, because it may wait for something
        // that has no event of the upgrade, such as a storage server.
        let item = self.events.next().await?;
        if item.is_none() {
            // The events were deleted before they were read.
            self.events = events(&self.client, &self.subject);
        }
        let min_revision = item.and_then(|item| item.cursor().map(str::to_owned));
        self.reader.read(&self.client, &ReadQuery { min_revision, ..ReadQuery::default() }).await
    }
}

fn events(client: &Client, subject: &str) -> EventReader {
    client.events(EventsQuery { since: client.newest_revision(), subject: Some(subject.to_owned()), ..EventsQuery::default() })
}

/// Whether the upgrade waits only for conditions that do not end by themselves.
fn is_blocked(upgrade: &Upgrade) -> bool {
    !upgrade.waiting_on.is_empty() && upgrade.waiting_on.iter().all(is_lasting)
}

/// Whether a condition does not end by itself.
fn is_lasting(wait: &UpgradeWait) -> bool {
    !TEMPORARY.contains(&wait.code.as_str())
}

fn waits_for(upgrade: &Upgrade, reason: WaitReason) -> bool {
    upgrade.waiting_on.iter().any(|wait| wait.code == reason.code())
}

fn finalization_result(upgrade: &Upgrade, blocked_for: Duration) -> WatchResult {
    if upgrade.summary.phase == UpgradePhase::Installed && !waits_for(upgrade, WaitReason::Finalizing) {
        return Some(Err(decision_needed(upgrade)));
    }
    result(upgrade, blocked_for)
}

/// An installed upgrade that finalizes itself is not at its end.
fn result(upgrade: &Upgrade, blocked_for: Duration) -> WatchResult {
    let summary = &upgrade.summary;
    match summary.phase {
        UpgradePhase::Finalized => Some(Ok(())),
        UpgradePhase::Installed if waits_for(upgrade, WaitReason::Finalizing) => None,
        UpgradePhase::Installed if summary.options.finalize_after_seconds.is_none() => Some(Ok(())),
        UpgradePhase::Installed => {
            // It does not finalize itself then.
            let needs_decision = summary.paused.is_some() || waits_for(upgrade, WaitReason::BackupMissing);
            needs_decision.then(|| Err(decision_needed(upgrade)))
        }
        UpgradePhase::Reverted => {
            let message = format!("Upgrade {} was aborted. All machines run version {}.", summary.id, summary.former_version);
            Some(Err(Failure::new(Exit::Failed, message, format!("bursar upgrade show {}", summary.id))))
        }
        UpgradePhase::Installing | UpgradePhase::Reverting => {
            let needs_decision = summary.paused.is_some() || blocked_for >= BLOCKED_MAX;
            needs_decision.then(|| Err(decision_needed(upgrade)))
        }
    }
}

fn decision_needed(upgrade: &Upgrade) -> Failure {
    let message = format!("Upgrade {} needs a decision.", upgrade.summary.id);
    let failure = Failure::new(Exit::Conflict, message, "bursar upgrade show");
    // The remedies of the others say that no action is needed.
    let lasting = upgrade.waiting_on.iter().filter(|wait| is_lasting(wait));
    let mut remedies: Vec<&str> = lasting.map(|wait| wait.remedy.as_str()).collect();
    remedies.dedup();
    let failure = upgrade.waiting_on.iter().fold(failure, |failure, wait| failure.with_detail(views::wait(wait)));
    if remedies.is_empty() { failure } else { failure.with_hint(remedies.join(" ")) }
}

/// Shows an upgrade. `before` is what was shown last.
fn show(session: &mut Session<'_>, before: Option<&Upgrade>, upgrade: &Upgrade) -> Result<(), Failure> {
    let is_terminal = matches!(session.console.output_target, OutputTarget::Terminal);
    match session.format {
        Format::Json => session.console.line(&output::json_line(upgrade)),
        Format::Table if is_terminal => {
            let text = views::screen(upgrade, session.width, session.screen_rows, &session.connection);
            session.replace_screen(&escape_control_in_lines(&text), before.is_none())
        }
        Format::Table => differences(before, upgrade).iter().try_for_each(|line| session.console.text(line)),
    }
}

/// What has changed, one line each.
fn differences(before: Option<&Upgrade>, now: &Upgrade) -> Vec<String> {
    let status = |upgrade: &Upgrade| {
        let summary = &upgrade.summary;
        let pause = summary.paused.as_ref().map_or_else(String::new, |pause| format!(", paused {}", views::pause(pause)));
        format!("{}: {}{pause}", summary.described(), summary.phase.as_str())
    };
    let mut lines = Vec::new();
    if before.map(status) != Some(status(now)) {
        lines.push(status(now));
    }
    if let Some(before) = before {
        let steps: BTreeMap<&NamedObject, &MachineStep> =
            before.machines.iter().map(|machine| (&machine.machine, &machine.step)).collect();
        let changed = now.machines.iter().filter(|machine| steps.get(&machine.machine) != Some(&&machine.step));
        lines.extend(changed.map(|machine| {
            let detail = views::step_detail(&machine.step).map_or_else(String::new, |detail| format!(": {detail}"));
            format!("{} {}{detail}", machine.machine, machine.step.as_str())
        }));
    }
    let is_known = |wait: &&UpgradeWait| before.is_some_and(|before| before.waiting_on.contains(wait));
    let lasting = now.waiting_on.iter().filter(|wait| is_lasting(wait) && !is_known(wait));
    lines.extend(lasting.map(|wait| format!("waiting: {}. {}", views::wait(wait), wait.remedy)));
    lines
}

#[cfg(test)]
mod tests {
    use bursar_wire::upgrades::UpgradePause;
    use serde_json::{Value, json};

    use super::*;

    fn upgrade(phase: &str, waiting_on: &[&str]) -> Upgrade {
        let stamp = json!({ "at": "2031-05-17T08:30:00.000Z", "by": { "kind": "token", "id": 1 }, "revision": "1-5" });
        let tier = json!({ "done": 0, "total": 1, "failed": 0, "excluded": 0 });
        let wait = |code: &&str| {
            json!({
                "code": code, "object": { "kind": "server", "id": 1, "name": "ark" }, "reason": "server “ark” is offline",
                "remedy": "Start it.",
            })
        };
        let upgrade = json!({
            "id": 5, "release": 3, "version": "4.3.5", "former_version": "4.2.0", "phase": phase, "paused": null, "actions": [],
            "progress": { "authority_nodes": tier, "servers": tier },
            "options": { "parallel": 1, "pause_seconds": 0, "finalize_after_seconds": null }, "accepted": [],
            "installed_at": null, "created": stamp, "changed": stamp, "etag": "1-5", "machines": [],
            "waiting_on": waiting_on.iter().map(wait).collect::<Vec<Value>>(), "unlisted_waits": 0,
        });
        serde_json::from_value(upgrade).unwrap()
    }

    #[test]
    fn lasting_obstacle_needs_a_decision() {
        let exit = |waiting_on: &[&str], blocked_for: Duration| {
            let upgrade = upgrade("installing", waiting_on);
            result(&upgrade, if is_blocked(&upgrade) { blocked_for } else { Duration::ZERO })
                .map(|result| result.unwrap_err().exit)
        };
        assert_eq!(exit(&["server_offline"], BLOCKED_MAX), Some(Exit::Conflict));
        assert_eq!(exit(&["server_offline"], BLOCKED_MAX / 2), None, "the server may be reconnecting");
        assert_eq!(exit(&["server_offline", "switching"], BLOCKED_MAX), None, "another machine makes progress");
        assert_eq!(exit(&[], BLOCKED_MAX), None, "the next machine is about to switch");
    }

    #[test]
    fn hint_contains_only_the_remedies_of_lasting_obstacles() {
        let mut paused = upgrade("installing", &["switching", "paused"]);
        paused.waiting_on[0].remedy = "No action is needed.".into();
        let failure = decision_needed(&paused);
        assert_eq!((failure.hint, failure.details.len()), (Some("Start it.".into()), 2));
    }

    #[test]
    fn finalization_fails_without_its_backup() {
        let succeeds = |phase, waiting_on: &[&str]| {
            finalization_result(&upgrade(phase, waiting_on), Duration::ZERO).map(|result| result.is_ok())
        };
        assert_eq!(succeeds("installed", &["finalizing"]), None);
        assert_eq!(succeeds("installed", &["backup_missing"]), Some(false));
        assert_eq!(succeeds("installed", &["paused", "finalization"]), Some(false));
        assert_eq!(succeeds("finalized", &[]), Some(true));
    }

    #[test]
    fn automatic_finalization_is_waited_for() {
        let mut installed = upgrade("installed", &["finalization"]);
        assert!(matches!(result(&installed, Duration::ZERO), Some(Ok(()))));
        installed.summary.options.finalize_after_seconds = Some(60);
        assert!(result(&installed, BLOCKED_MAX).is_none());
        installed.summary.paused = Some(UpgradePause { cause: "requested".into(), machine: None });
        assert_eq!(result(&installed, Duration::ZERO).map(|result| result.unwrap_err().exit), Some(Exit::Conflict));
    }
}
