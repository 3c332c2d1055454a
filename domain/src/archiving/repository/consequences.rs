//! The last step of each decision from feature level 7 on: what it means for the files on devices.
//!
//! It goes by the events of the decision, so a new operation needs no code to raise the alert about locked-out devices.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    alert, archive, cluster, destination, device,
    draft::Draft,
    mirror,
    nouns::{ArchiveId, DestinationId, DeviceId, Event, ObjectRef, ServerId, StorePointId},
    server::{self, Condition, Server},
    state::State,
    store_point,
};

use super::{addresses, lockout};

/// What the events of a decision have touched.
#[derive(Default)]
struct Touched {
    /// Their addresses may have changed.
    servers: BTreeSet<ServerId>,
    /// They are offline, and an archive of theirs was promoted.
    given_up: BTreeSet<ServerId>,
    destinations: BTreeSet<DestinationId>,
    archives: BTreeSet<ArchiveId>,
    /// Their size or their trash has changed.
    measured: BTreeSet<ArchiveId>,
    /// Whether any repository can be affected.
    all_archives: bool,
}

impl Touched {
    fn add(&mut self, before: &State, event: &Event) {
        use server::Event::{Added, DeviceAddressReported, Edited, JoinFailed, Removed, Replaced, Withdrawn};
        match event {
            Event::Server(
                event @ (Added { .. }
                | Replaced { .. }
                | JoinFailed { .. }
                | Edited { addresses: Some(_), .. }
                | DeviceAddressReported { .. }
                | Removed { .. }
                | Withdrawn { .. }),
            ) => _ = self.servers.insert(event.server()),
            Event::Server(event @ server::Event::CameOnline { .. }) => {
                let server = before.servers().get(event.server());
                let was_given_up = |server: &&Arc<Server>| {
                    addresses::former(before, server.destination)
                        .iter()
                        .any(|former| addresses::belongs_to(&former.address, server))
                };
                self.servers.extend(server.filter(was_given_up).map(|server| server.id));
            }
            Event::Archive(archive::Event::Mirror { archive, event: mirror::Event::Promoted { .. } }) => {
                let former = before.archives().get(*archive).and_then(|archive| before.servers().get(archive.home.server));
                let offline = former.filter(|server| server.condition == Condition::Offline).map(|server| server.id);
                self.given_up.extend(offline);
                self.servers.extend(offline);
                self.archives.insert(*archive);
            }
            Event::Archive(archive::Event::Mirror { archive, event: mirror::Event::FailbackStarted { mirror, .. } }) => {
                self.archives.extend([*archive, *mirror]);
            }
            // These decide whether a device still needs an archive that is lost.
            Event::Device(device::Event::Reactivated { .. }) => self.all_archives = true,
            Event::Device(device::Event::Deactivated { .. } | device::Event::Removed { .. }) => {
                self.all_archives |= lockout::firing_alert(before).is_some()
            }
            Event::Destination(destination::Event::ResticSettingsSet { destination, .. }) => {
                self.destinations.insert(*destination);
            }
            Event::Destination(destination::Event::FormerAddressesSet { .. })
            | Event::StorePoint(store_point::Event::Intended { intent: store_point::Intent::Retired, .. })
            | Event::Cluster(
                cluster::Event::EpochStarted { .. }
                | cluster::Event::DeviceCaRetired { .. }
                | cluster::Event::OwnCertificateReported { .. },
            ) => self.all_archives = true,
            Event::Archive(archive::Event::Measured { sizes }) => self.measured.extend(sizes.iter().map(|(id, _)| *id)),
            Event::Archive(archive::Event::Repository { archive, event: super::Event::Measured { usage, .. } }) => {
                self.measured.insert(*archive);
                let former = before.archives().get(*archive).and_then(|row| row.repository.as_ref());
                if former.is_some_and(|former| former.awaits_backup || former.usage.backup_credential != usage.backup_credential)
                {
                    self.archives.insert(*archive);
                }
            }
            Event::Archive(_) => {
                if let ObjectRef::Archive(id) = event.subject() {
                    self.archives.insert(id);
                }
            }
            _ => {}
        }
    }
}

pub(crate) fn record_consequences(draft: &mut Draft<'_>) {
    let before = draft.base();
    if archive::repositories(before).next().is_none() && !draft.events().iter().any(|event| matches!(event, Event::Archive(_))) {
        return;
    }
    let mut touched = Touched::default();
    for event in draft.events() {
        touched.add(before, event);
    }
    touched.all_archives |= touched.archives.iter().any(|id| may_affect_lost_archives(before, draft.state(), *id));
    for server in &touched.servers {
        let row = draft.state().servers().get(*server).or_else(|| before.servers().get(*server));
        touched.destinations.extend(row.map(|row| row.destination));
    }
    for destination in &touched.destinations {
        addresses::record_changes(draft, *destination, &touched.given_up);
    }
    let is_locked_out =
        |state: &State, id: ArchiveId| state.archives().get(id).is_some_and(|row| !lockout::of_archive(state, row).is_empty());
    if touched.all_archives || !touched.destinations.is_empty() {
        let has_new_devices = !locked_out_devices(draft.state()).is_subset(&locked_out_devices(before));
        alert::lockouts_changed(draft, has_new_devices);
    } else {
        touched.archives.retain(|id| is_locked_out(before, *id) != is_locked_out(draft.state(), *id));
        if !touched.archives.is_empty() {
            alert::lockouts_changed(draft, touched.archives.iter().any(|id| !is_locked_out(before, *id)));
        }
    }
    let home = |id: &ArchiveId| before.archives().get(*id).filter(|row| row.repository.is_some()).map(|row| row.home.store_point);
    let store_points: BTreeSet<StorePointId> = touched.measured.iter().filter_map(home).collect();
    for store_point in store_points {
        alert::growth_changed(draft, store_point);
    }
}

/// A device needs a lost archive exactly while it has no other one in the destination. So an archive that the device gets can end
/// a lockout, and one that it loses can begin one.
fn may_affect_lost_archives(before: &State, after: &State, id: ArchiveId) -> bool {
    let Some(row) = after.archives().get(id).or_else(|| before.archives().get(id)) else { return false };
    let belongs_to_device = |state: &State| archive::of_device(state, row.device).any(|other| other.id == id);
    if belongs_to_device(before) == belongs_to_device(after) {
        return false;
    }
    if belongs_to_device(after) {
        lockout::firing_alert(before).is_some()
    } else {
        after.devices().get(row.device).is_some_and(|device| !device.deactivated)
    }
}

fn locked_out_devices(state: &State) -> BTreeSet<DeviceId> {
    lockout::all(state).map(|lockout| lockout.archive.device).collect()
}
