//! Upgrades keep the fleet working: `authority-upgraded-first` and `one-node-upgrades-at-a-time`. `waiting-period-enforced`: a
//! new upgrade starts only after the work that follows the last one, unless an administrator has accepted that it may last.
//! `devices-upgraded-last`: devices are upgraded only to what all authority nodes run. `finalized-with-backup`: an upgrade is
//! finalized only with a verified backup of its installation, unless an administrator has accepted to go without.
//! `switch-is-permanent`: a machine has switched only when it cannot return to its former version by itself.

use std::collections::BTreeMap;

use bursar_domain::plan::upgrade::{ObservedNodes, waits};
use bursar_domain::upgrade::{self, Check, Event as UpgradeEvent, Failure, Machine, Phase, Step, Upgrade};
use bursar_domain::{
    AuthorityNodeId, DeviceId, Event, Level, ReleaseId, Revision, State, Timestamp, UpgradeId, Version, cluster, device,
    server::Server,
};

use super::{InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

#[derive(Debug, Default)]
pub struct Upgrades {
    /// The number of records checked so far.
    checked: usize,
    /// The end of the waiting period after the last upgrade.
    waiting_until: Timestamp,
    /// The revision at which each upgrade was first installed.
    installed: BTreeMap<UpgradeId, Revision>,
    /// The newest revision in a verified backup.
    verified: Revision,
}

impl Upgrades {
    pub(super) fn check_new(&mut self, journals: &Journals, fleet: &Fleet) -> Result<(), InvariantViolation> {
        let (state, new) = (journals.state(), &journals.records()[self.checked..]);
        for record in new.iter().map(|sealed| &sealed.record) {
            match &record.event {
                Event::Upgrade(event) => {
                    self.check_waiting_period(state, event, record.time)?;
                    self.check_backup(state, event, record.revision)?;
                }
                Event::Cluster(cluster::Event::BackupVerified { cursor, .. }) => {
                    self.verified = self.verified.max(cursor.revision)
                }
                Event::Device(device::Event::UpgradeOffered { device, release, .. }) => check_offer(state, *device, *release)?,
                _ => {}
            }
        }
        if !new.is_empty() {
            check_versions(state)?;
        }
        self.checked = journals.records().len();
        check_switching(state, fleet)?;
        check_switched(state, fleet)
    }

    fn check_backup(&mut self, state: &State, event: &UpgradeEvent, revision: Revision) -> Result<(), InvariantViolation> {
        let UpgradeEvent::Reached { upgrade, phase: phase @ (Phase::Installed | Phase::Finalized) } = event else {
            return Ok(());
        };
        let installed = *self.installed.entry(*upgrade).or_insert(revision);
        let is_accepted = state.upgrades().get(*upgrade).is_some_and(|row| row.has_accepted(Check::Backup));
        if *phase == Phase::Finalized && self.verified < installed && !is_accepted {
            let detail =
                format!("{upgrade} was installed at revision {installed}, but the newest backup ends at {}", self.verified);
            return Err(broken("finalized-with-backup", detail));
        }
        Ok(())
    }

    /// `state` may be newer than the event.
    fn check_waiting_period(&mut self, state: &State, event: &UpgradeEvent, at: Timestamp) -> Result<(), InvariantViolation> {
        match event {
            UpgradeEvent::Reached { upgrade, phase: Phase::Finalized } => {
                let release = state.upgrades().get(*upgrade).and_then(|row| state.releases().get(row.release));
                self.waiting_until = at.plus_ms(release.map_or(0, |release| release.terms.waiting_ms));
            }
            UpgradeEvent::Started { upgrade, accepted, .. } => {
                let is_accepted = accepted.iter().any(|accepted| accepted.check == Check::WaitingPeriod);
                if at < self.waiting_until && !is_accepted {
                    let detail = format!("{upgrade} started at {at}, but the waiting period lasts until {}", self.waiting_until);
                    return Err(broken("waiting-period-enforced", detail));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Checks that the authority runs what a device was offered. It can only have been upgraded since: the rollback to a former version
/// ends before devices are upgraded.
fn check_offer(state: &State, device: DeviceId, release: ReleaseId) -> Result<(), InvariantViolation> {
    let (offered, lowest) = (state.releases().get(release).map(|release| &release.version), lowest_authority_version(state));
    match offered.zip(lowest) {
        Some((offered, lowest)) if *offered > lowest => Err(broken(
            "devices-upgraded-last",
            format!("{device} was offered version {offered}, but an authority node runs {lowest}"),
        )),
        _ => Ok(()),
    }
}

fn lowest_authority_version(state: &State) -> Option<Version> {
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    nodes.filter_map(|node| Version::of_program(node.version.as_str())).min()
}

/// Checks that no storage server runs a newer version than an authority node, except one that was excluded from the rollback.
fn check_versions(state: &State) -> Result<(), InvariantViolation> {
    let Some(lowest) = lowest_authority_version(state) else { return Ok(()) };
    let version = |row: &Server| Version::of_program(row.facts.program.version.as_str());
    let mut newer = state.servers().iter().filter(|row| row.is_present() && version(row).is_some_and(|version| version > lowest));
    match newer.find(|row| upgrade::missed_upgrade(state, row.id).is_none()) {
        Some(row) => {
            let running = &row.facts.program.version;
            Err(broken(
                "authority-upgraded-first",
                format!("{} runs version {running}, but an authority node runs {lowest}", row.id),
            ))
        }
        None => Ok(()),
    }
}

/// Checks that at most one authority node is down because of an upgrade: according to the ledger, and in fact.
fn check_switching(state: &State, fleet: &Fleet) -> Result<(), InvariantViolation> {
    let machines = upgrade::current(state).into_iter().flat_map(|upgrade| &upgrade.machines);
    let ordered = machines.filter(|status| status.machine.is_node() && status.step.is_open()).count();
    let is_member = |id| state.authority_nodes().get(AuthorityNodeId(id)).is_some_and(|node| node.intent.is_present());
    let switching = fleet.authority_nodes.iter().filter(|node| node.is_switching() && is_member(node.id()));
    let switching: Vec<&str> = switching.map(|node| node.location.process.as_str()).collect();
    if ordered > 1 || switching.len() > 1 {
        let detail = format!("{ordered} authority nodes were ordered to switch, and {switching:?} have ended");
        return Err(broken("one-node-upgrades-at-a-time", detail));
    }
    Ok(())
}

/// Nodes before level 6 do not tell the leader that they are on trial.
fn check_switched(state: &State, fleet: &Fleet) -> Result<(), InvariantViolation> {
    let Some(upgrade) = upgrade::current(state) else { return Ok(()) };
    let nodes = fleet.authority_nodes.iter().filter(|node| node.is_on_trial(upgrade.target()) && !node.has_lost_data());
    let nodes = nodes.filter_map(|node| state.authority_nodes().get(AuthorityNodeId(node.id())));
    let nodes = nodes.filter(|row| row.supported >= Level::SIXTH).map(|row| Machine::AuthorityNode(row.id));
    let servers = fleet.planned_servers(state).filter(|row| fleet.is_on_trial(row.id, upgrade.target()));
    match nodes.chain(servers.map(|row| Machine::Server(row.id))).find(|machine| upgrade.step_of(*machine) == Some(&Step::Done)) {
        Some(machine) => Err(broken(
            "switch-is-permanent",
            format!("{machine} counts as switched in {}, but version {} is still on trial", upgrade.id, upgrade.target()),
        )),
        None => Ok(()),
    }
}

/// An upgrade that is not finished, or servers that have missed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnfinishedUpgrade {
    /// What it waits for.
    pub waits: Vec<String>,
    /// The servers that have missed an upgrade and the nodes that lack the former version, each with the version that it needs.
    pub left_behind: Vec<(Machine, Version)>,
}

impl UnfinishedUpgrade {
    /// Returns `None` if all upgrades are finished. `observed` are the observations of the leader.
    pub fn find(state: &State, observed: Option<&ObservedNodes>) -> Option<Self> {
        let current = upgrade::current(state);
        let missed = |row: &Server| Some((Machine::Server(row.id), missed_version(state, row)?));
        let servers = state.servers().iter().filter(|row| row.is_present()).filter_map(|row| missed(row));
        let left_behind: Vec<_> = servers.chain(current.into_iter().flat_map(machines_without_former_version)).collect();
        if current.is_none() && left_behind.is_empty() {
            return None;
        }
        let waits = current.map(|upgrade| waits(state, upgrade, observed, state.time())).unwrap_or_default();
        let waits = waits.iter().map(|wait| format!("{} {}", wait.reason.code(), wait.object));
        let missing = left_behind.iter().map(|(machine, version)| format!("{machine} without version {version}"));
        Some(Self { waits: waits.chain(missing).collect(), left_behind })
    }
}

/// A trial can fail after the finalization. If the former version supports the feature level, the server only has an alert.
fn missed_version(state: &State, server: &Server) -> Option<Version> {
    let running = upgrade::version_of(state, Machine::Server(server.id));
    let has_returned = |last: &&Upgrade| {
        let has_switched = last.machines.iter().any(|it| it.machine == Machine::Server(server.id) && it.step == Step::Done);
        last.phase == Phase::Finalized && has_switched && running.is_some_and(|running| running < last.to)
    };
    let last = || state.upgrades().iter().next_back().map(|last| &**last).filter(has_returned);
    upgrade::missed_upgrade(state, server.id).or_else(last).map(|missed| missed.target().clone())
}

/// A machine that has joined with the new version has no other program to return to. Its failure names the remedy.
fn machines_without_former_version(upgrade: &Upgrade) -> impl Iterator<Item = (Machine, Version)> {
    let names_remedy = |step: &Step| match step {
        Step::Failed { failure: Failure::Download, detail, .. } => detail.to_string().contains("bursar select-version"),
        _ => false,
    };
    let failed = upgrade.machines.iter().filter(move |status| names_remedy(&status.step));
    failed.filter(|_| upgrade.phase == Phase::Reverting).map(|status| (status.machine, upgrade.from.clone()))
}

#[cfg(test)]
mod tests {
    use bursar_domain::upgrade::Accepted;
    use bursar_domain::{ReleaseId, Text};

    use super::*;

    #[test]
    fn start_within_the_waiting_period_must_be_accepted() {
        let started = |checks: &[Check]| UpgradeEvent::Started {
            upgrade: UpgradeId(2),
            release: ReleaseId(2),
            from: "1.0".parse().unwrap(),
            to: "2.0".parse().unwrap(),
            options: upgrade::Options::default(),
            accepted: checks.iter().map(|check| Accepted { check: *check, reason: Text::default() }).collect(),
        };
        let check = |checks: &[Check], at| {
            let mut upgrades = Upgrades { waiting_until: Timestamp(7_000), ..Upgrades::default() };
            upgrades.check_waiting_period(&State::default(), &started(checks), Timestamp(at))
        };
        assert_eq!(check(&[Check::DiskSpace, Check::WaitingPeriod], 6_999), Ok(()));
        assert_eq!(check(&[], 7_000), Ok(()));
        assert_eq!(check(&[Check::DiskSpace], 6_999).unwrap_err().invariant, "waiting-period-enforced");
    }

    #[test]
    fn fleet_without_upgrades_has_nothing_to_finish() {
        assert_eq!(UnfinishedUpgrade::find(&State::default(), None), None);
    }
}
