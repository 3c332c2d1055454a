//! Are all devices protected?

use bursar_domain::Permission;
use bursar_wire::{
    device_protection::{GradedDevice, ProtectionState, ProtectionSummary, StateCount},
    protection::ProtectionDetails,
};

use crate::{
    context::Context,
    error::Result,
    pages::{device_protection, map, protection},
    view::{Cell, Row, Section, Tone, count, display_number},
};

const DEVICES_MAX: usize = 3;

/// `None` if the user may not see them.
pub(super) async fn read_devices(context: &Context) -> Result<Option<ProtectionSummary>> {
    if !context.can(Permission::StorePointRead) {
        return Ok(None);
    }
    context.read("device-protection").await.map(Some)
}

pub(super) fn card(context: &Context, devices: ProtectionSummary, protection: Option<&ProtectionDetails>) -> Section {
    let ProtectionSummary { mut states, worst } = devices;
    states.retain(|count| count.state != ProtectionState::Deactivated);
    let active = worst.iter().filter(|device| device.protection.state != ProtectionState::Deactivated);
    let devices = active.take(DEVICES_MAX).map(|it| device(context, it));
    let is_partial = context.status.as_ref().is_none_or(|status| status.partial_counts);
    let title = if is_partial { "Devices that you can see" } else { "Devices" };
    let (tone, verdict) = verdict(&states);
    let mut card = Section::card("backups", title, (tone, Cell::text(verdict)));
    // With one state, the verdict says it all.
    if states.len() > 1 {
        card = card.text(device_protection::bar(&states).and(device_protection::legend(&states)));
    }
    card.rows(devices.chain(protection.into_iter().flat_map(second_copies)))
}

/// It names the worst state.
fn verdict(states: &[StateCount]) -> (Tone, String) {
    let Some(worst) = states.first() else { return (Tone::Neutral, "No devices yet".to_owned()) };
    let total = states.iter().map(|count| count.devices).sum();
    let devices = match total {
        1 => "1 device".to_owned(),
        _ if worst.devices == total => format!("All {}", count(total, "device")),
        _ => format!("{} of {}", display_number(worst.devices), count(total, "device")),
    };
    let article = if worst.state == ProtectionState::SingleCopy { "with a " } else { "" };
    (device_protection::tone(worst.state), format!("{devices} {article}{}", worst.state))
}

fn device(context: &Context, device: &GradedDevice) -> Row {
    let fault = device.protection.cause.as_ref().map(|_| device_protection::status(device.protection.state));
    let last_backup = Cell::from(device.last_backup_at.as_deref().map(Cell::relative_time));
    (device_protection::link(device, context.can(Permission::DeviceRead)), last_backup.and(fault))
}

/// The state of the mirrors, and what the loss of the worst site would cost.
fn second_copies(ProtectionDetails { protection, unreachable_mirrors }: &ProtectionDetails) -> impl Iterator<Item = Row> {
    let mirrors = (Cell::link(map::PAGE, "Mirrors"), protection::summary_of_mirrors(protection.archives, *unreachable_mirrors));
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
    fn verdict_is_good_only_if_all_devices_are_protected() {
        use ProtectionState::{Protected, SingleCopy, Unreachable};
        let of =
            |states: &[ProtectionState]| verdict(&Vec::from_iter(states.iter().map(|&state| StateCount { state, devices: 2 })));
        assert_eq!(of(&[Protected]), (Tone::Good, "All 2 devices protected".to_owned()));
        assert_eq!(of(&[SingleCopy]), (Tone::Warning, "All 2 devices with a single copy".to_owned()));
        assert_eq!(of(&[Unreachable, Protected]), (Tone::Bad, "2 of 4 devices unreachable".to_owned()));
    }
}
