//! What an upgrade waits for, and what to do about it.

use bursar_domain::upgrade::Check;
use bursar_wire::upgrades::{Upgrade, UpgradeSummary, UpgradeWait};

use super::{ACCEPT, EXCLUDE, dialogs::open_checks, is_server};
use crate::view::{Button, Cell, Section, Tone, count, sentence};

pub(super) fn section(upgrade: &Upgrade) -> Option<Section> {
    let mut waits: Vec<_> = upgrade.waiting_on.iter().collect();
    waits.sort_by_key(|wait| (tone(wait) == Tone::Busy, &wait.code));
    let mut section = Section::new("waits", "Waiting for");
    for group in waits.chunk_by(|one, next| one.code == next.code) {
        let (first, reasons) = (group[0], Cell::lines(group.iter().copied().map(reason)));
        let remedy = (tone(first) != Tone::Busy).then(|| Cell::prose(&first.remedy));
        let buttons = Cell::from(exclude_button(&upgrade.summary, group)).and(accept_button(&upgrade.summary, first));
        section = section.notice(tone(first), reasons.line(remedy).line(buttons));
    }
    let unlisted = upgrade.unlisted_waits;
    let more = (unlisted > 0).then(|| Cell::muted(format!("And {}.", count(unlisted, "more condition"))));
    (!waits.is_empty()).then(|| section.text(more))
}

/// [`Tone::Busy`] for the conditions that end by themselves.
fn tone(wait: &UpgradeWait) -> Tone {
    match wait.code.as_str() {
        "preparing" | "switching" | "pause_between_servers" | "finalizing" => Tone::Busy,
        "finalization" => Tone::Neutral,
        "machine_failed" => Tone::Bad,
        _ => Tone::Warning,
    }
}

fn reason(wait: &UpgradeWait) -> Cell {
    let until = wait.until.as_deref().map(|until| Cell::muted("At the latest until").and(Cell::time(until)));
    Cell::text(sentence(&wait.reason)).and(until)
}

fn exclude_button(upgrade: &UpgradeSummary, group: &[&UpgradeWait]) -> Option<Button> {
    let blocked = group.iter().find(|wait| is_server(&wait.object) && tone(wait) != Tone::Busy)?;
    let button = EXCLUDE.on(upgrade.id);
    Some(if group.len() == 1 { button.with("server", blocked.object.id) } else { button })
}

fn accept_button(upgrade: &UpgradeSummary, wait: &UpgradeWait) -> Option<Button> {
    let check = match wait.code.as_str() {
        "node_not_ready" => Check::NodesRespond,
        "quorum_at_risk" => Check::FaultTolerance,
        "server_offline" => Check::ServerOnline,
        "destination_at_risk" => Check::OkToStop,
        "backup_missing" => Check::Backup,
        _ => return None,
    };
    open_checks(upgrade).find(|open| *open == check.code()).map(|code| ACCEPT.on(upgrade.id).with("check", code))
}
