//! Are all devices backed up?

use bursar_domain::Permission;
use bursar_wire::{
    last_backups::{BackupState, BackupStateCount, LastBackup, LastBackups},
    protection::Protection,
};

use crate::{
    context::Context,
    error::Result,
    pages::{map, protection},
    view::{Bar, Cell, Row, Section, Tone, count, display_number, with_capital},
};

const DEVICES_MAX: usize = 3;

pub(super) async fn card(context: &Context, protection: Option<&Protection>) -> Result<Option<Section>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    let LastBackups { states, worst } = context.read("last-backups").await?;
    let total = states.iter().map(|it| it.devices).sum();
    let bar = states.iter().fold(Bar::of_total(total), |bar, it| bar.part(described(it.state).0, it.devices));
    let legend = states.iter().fold(Cell::default(), |legend, it| {
        let (tone, words) = described(it.state);
        legend.and(Cell::status(tone, format!("{} {words}", display_number(it.devices))))
    });
    let unreadable = protection.map_or(0, |protection| protection.archives.home_unreadable);
    // Beside a verdict about unreadable archives, devices without a fault would look like the affected ones.
    let is_listed = |it: &&LastBackup| it.state != BackupState::Undated && (unreadable == 0 || it.state >= BackupState::Overdue);
    let devices = worst.iter().filter(is_listed).take(DEVICES_MAX).map(device);
    let is_partial = context.status.as_ref().is_none_or(|status| status.partial_counts);
    let title = if is_partial { "Backups of the devices that you can see" } else { "Backups" };
    let card = Section::card("backups", title, verdict(&states, unreadable));
    // With one state, the verdict says it all.
    let card = if states.len() > 1 { card.text(Cell::bar(bar).and(legend)) } else { card };
    Ok(Some(card.rows(devices.chain(protection.into_iter().flat_map(second_copies)))))
}

fn verdict(states: &[BackupStateCount], unreadable_archives: u64) -> (Tone, Cell) {
    let from = |first: BackupState| states.iter().filter(|it| it.state >= first).map(|it| it.devices).sum::<u64>();
    let (total, lacking) = (from(BackupState::Recent), from(BackupState::Overdue));
    let all = if total == 1 { "1 device".to_owned() } else { format!("All {}", count(total, "device")) };
    let has_damage = states.iter().any(|it| it.state == BackupState::Damaged);
    let (tone, text) = match states.last().map(|worst| worst.state) {
        _ if unreadable_archives > 0 => {
            return (Tone::Bad, Cell::link(map::PAGE, format!("{} cannot be read now", count(unreadable_archives, "archive"))));
        }
        None => (Tone::Neutral, "No devices yet".to_owned()),
        Some(_) if lacking > 0 => (
            if has_damage { Tone::Bad } else { Tone::Warning },
            format!("{} of {} not backed up", display_number(lacking), count(total, "device")),
        ),
        Some(BackupState::Recent) => (Tone::Good, format!("{all} backed up within 24 h")),
        Some(BackupState::Older) => (Tone::Good, format!("{all} backed up, none overdue")),
        Some(_) => (Tone::Neutral, format!("{} with backups of unknown age", count(from(BackupState::Undated), "device"))),
    };
    (tone, Cell::text(text))
}

const fn described(state: BackupState) -> (Tone, &'static str) {
    match state {
        BackupState::Recent => (Tone::Good, "within 24 h"),
        BackupState::Older => (Tone::Busy, "older"),
        BackupState::Undated => (Tone::Neutral, "of unknown age"),
        BackupState::Overdue => (Tone::Warning, "overdue"),
        BackupState::Damaged => (Tone::Bad, "damaged"),
        BackupState::Missing => (Tone::Offline, "without a backup"),
    }
}

fn device(LastBackup { device, archive, state, at }: &LastBackup) -> Row {
    let name = match (archive, &device.name) {
        (Some(archive), Some(name)) => Cell::object("archive", *archive, name),
        _ => device.into(),
    };
    let (tone, words) = described(*state);
    let fault = (*state >= BackupState::Overdue).then(|| Cell::status(tone, with_capital(words)));
    (name, Cell::from(at.as_deref().map(Cell::relative_time)).and(fault))
}

/// The state of the mirrors, and what the loss of the worst site would cost.
fn second_copies(protection: &Protection) -> impl Iterator<Item = Row> {
    let mirrors = (Cell::link(map::PAGE, "Mirrors"), protection::summary_of_mirrors(protection.archives));
    let worst =
        protection.places.iter().filter(|it| it.place.kind == "site").max_by_key(|it| (it.totals.devices, it.totals.bytes));
    let loss = worst.map(|worst| match worst.totals.devices {
        0 => (Cell::text("If a site were lost"), Cell::muted("No device would lose data")),
        devices => (
            Cell::text("If").and(&worst.place).and("were lost"),
            Cell::status(Tone::Warning, format!("{} would lose data", count(devices, "device"))),
        ),
    });
    std::iter::once(mirrors).chain(loss)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_is_good_only_if_all_backups_are_current() {
        use BackupState::{Damaged, Missing, Older, Overdue, Recent, Undated};
        let tone =
            |worst, unreadable| verdict(&[Recent, worst].map(|state| BackupStateCount { state, devices: 1 }), unreadable).0;
        let tones = [Older, Undated, Overdue, Damaged, Missing].map(|worst| tone(worst, 0));
        assert_eq!(tones, [Tone::Good, Tone::Neutral, Tone::Warning, Tone::Bad, Tone::Warning]);
        assert_eq!([tone(Older, 1), tone(Missing, 1)], [Tone::Bad; 2]);
    }
}
