//! The machines of the fleet, and what an upgrade knows about them.

use std::cell::LazyCell;

use crate::{
    authority_node::Intent,
    level::Level,
    nouns::{ObjectRef, ServerId},
    server::{Condition, Program},
    state::{Stamp, State},
    text::Name,
    time::Timestamp,
    version::Version,
};

use super::{Failure, Machine, MachineStatus, Phase, Step, Upgrade, change};

/// The upgrade that is not finished, if there is one.
pub fn current(state: &State) -> Option<&Upgrade> {
    state.upgrades().iter().next_back().map(|upgrade| &**upgrade).filter(|upgrade| upgrade.phase.is_active())
}

/// All machines, with those that join or leave.
pub fn members(state: &State) -> impl Iterator<Item = Machine> {
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    let servers = state.servers().iter().filter(|server| server.is_present());
    nodes.map(|node| Machine::AuthorityNode(node.id)).chain(servers.map(|server| Machine::Server(server.id)))
}

/// The machines that an upgrade orders to switch: the voting authority nodes, then the storage servers that have joined. It waits
/// until the other [`members`] have joined or left.
pub fn machines(state: &State) -> impl Iterator<Item = Machine> {
    members(state).filter(move |machine| can_switch(state, *machine))
}

/// Whether an upgrade can order the machine to switch.
pub fn can_switch(state: &State, machine: Machine) -> bool {
    match machine {
        Machine::AuthorityNode(node) => state.authority_nodes().get(node).is_some_and(|node| node.intent == Intent::Voting),
        Machine::Server(server) => {
            let row = state.servers().get(server).filter(|row| row.is_present());
            row.is_some_and(|row| !matches!(row.condition, Condition::Joining { .. }))
        }
    }
}

/// The version that a machine has announced.
pub fn announced_version(state: &State, machine: Machine) -> Option<&Name> {
    match machine {
        Machine::AuthorityNode(node) => Some(&state.authority_nodes().get(node)?.version),
        Machine::Server(server) => Some(&state.servers().get(server)?.facts.program.version),
    }
}

/// The version that a machine has announced, without a suffix such as `-rc1`. `None` if it does not begin with a version.
pub fn version_of(state: &State, machine: Machine) -> Option<Version> {
    Version::of_program(announced_version(state, machine)?.as_str())
}

/// Whether a machine has announced this version.
pub fn runs(state: &State, machine: Machine, version: &Version) -> bool {
    version_of(state, machine).as_ref() == Some(version)
}

/// Whether a machine has switched in the current upgrade, and the leader has not confirmed yet that it works.
pub fn is_on_probation(state: &State, machine: Machine) -> bool {
    current(state).is_some_and(|upgrade| upgrade.confirmed_step(state, machine) == Some(Step::Done))
}

/// The lowest version of the authority nodes. No storage server may run a newer one.
pub(crate) fn lowest_authority_version(state: &State) -> Option<Version> {
    let present = state.authority_nodes().iter().filter(|node| node.intent.is_present());
    present.filter_map(|node| Version::of_program(node.version.as_str())).min()
}

/// The current upgrade, if it has ordered the machine to switch. The machine is expected to be offline for a moment.
pub(crate) fn restarting(state: &State, machine: Machine) -> Option<ObjectRef> {
    let upgrade = current(state)?;
    let is_ordered = matches!(upgrade.step_of(machine), Some(Step::Ordered | Step::Recalled));
    is_ordered.then(|| upgrade.id.into())
}

/// The current upgrade, if the server takes part in it. Its version is expected to differ for a while.
pub(crate) fn changing(state: &State, server: ServerId) -> Option<ObjectRef> {
    let upgrade = current(state)?;
    (!upgrade.is_excluded(server)).then(|| upgrade.id.into())
}

/// The upgrade from which a storage server was excluded while the others completed it, or completed the rollback. The server gets
/// no events until it runs [`Upgrade::target`]: its program may not support the feature level, or is newer than the authority's.
///
/// A server has also missed a finalized upgrade if it has since returned to a program that does not support the feature level.
pub fn missed_upgrade(state: &State, server: ServerId) -> Option<&Upgrade> {
    missed_by(state, server, &state.servers().get(server)?.facts.program)
}

/// Like [`missed_upgrade`], for a program that the server runs, or will run again if its replacement cannot join.
pub(crate) fn missed_by<'s>(state: &'s State, server: ServerId, program: &Program) -> Option<&'s Upgrade> {
    let version = Version::of_program(program.version.as_str());
    let is_newer_than_authority = LazyCell::new(|| {
        version.as_ref().zip(lowest_authority_version(state)).is_some_and(|(version, authority)| *version > authority)
    });
    let differs = |upgrade: &Upgrade| match upgrade.phase {
        Phase::Finalized => version.as_ref().is_none_or(|version| *version < upgrade.to),
        Phase::Reverting | Phase::Reverted => *is_newer_than_authority,
        Phase::Installing | Phase::Installed => false,
    };
    let has_returned = |upgrade: &Upgrade| {
        state.level() >= Level::SIXTH && upgrade.phase == Phase::Finalized && program.supported < state.level()
    };
    // The event feed of each server checks this for each event, so the long lists of machines are searched last.
    let mut upgrades = state.upgrades().iter().rev().map(|upgrade| &**upgrade);
    upgrades.find(|upgrade| differs(upgrade) && (has_returned(upgrade) || upgrade.is_excluded(server)))
}

/// Removes what the current upgrade knows about a machine that was removed or replaced.
pub(crate) fn forget(state: &mut State, machine: Machine, stamp: Stamp) {
    let upgrade = current(state).filter(|upgrade| upgrade.status_of(machine).is_some()).map(|upgrade| upgrade.id);
    if let Some(upgrade) = upgrade {
        change(state, upgrade, stamp, |upgrade| upgrade.machines.retain(|status| status.machine != machine));
    }
}

impl Upgrade {
    /// Whether the machine has announced the target, or a version beyond it that was installed by hand.
    pub fn is_reached(&self, state: &State, machine: Machine) -> bool {
        version_of(state, machine).is_some_and(|version| match self.phase {
            Phase::Installing | Phase::Installed | Phase::Finalized => version >= self.to,
            Phase::Reverting | Phase::Reverted => version <= self.from,
        })
    }

    /// Whether the machine needs nothing more: it runs the target and has proved that it works, or it is excluded.
    pub fn is_settled(&self, state: &State, machine: Machine) -> bool {
        match self.step_of(machine) {
            Some(Step::Excluded { .. }) => true,
            Some(Step::Ordered | Step::Recalled | Step::Failed { .. }) => false,
            None | Some(Step::Prepared | Step::Done) => self.is_reached(state, machine),
        }
    }

    /// The step of a machine after the leader has seen that it works. `None` if that proves nothing.
    pub(crate) fn confirmed_step(&self, state: &State, machine: Machine) -> Option<Step> {
        let is_rollback = self.phase == Phase::Reverting;
        match self.step_of(machine)? {
            Step::Recalled => Some(Step::Prepared),
            Step::Ordered if self.is_reached(state, machine) => Some(Step::Done),
            // In a rollback, the machine may have announced the version before it was ordered to switch.
            Step::Failed { failure: Failure::TimedOut, .. } if !is_rollback && self.is_reached(state, machine) => {
                Some(Step::Done)
            }
            _ => None,
        }
    }

    /// The machines after the upgrade was resumed. Those that have reported a failure begin again. The others may still switch.
    pub(super) fn retried_machines(&self, state: &State, now: Timestamp) -> Vec<MachineStatus> {
        let is_rollback = self.phase == Phase::Reverting;
        let retried = self.machines.iter().filter_map(|status| {
            let step = match &status.step {
                // As in `confirmed_step`, the announced version proves nothing.
                Step::Failed { failure: Failure::TimedOut, .. } if is_rollback && self.is_reached(state, status.machine) => {
                    Step::Recalled
                }
                Step::Failed { failure: Failure::TimedOut, .. } => Step::Ordered,
                Step::Failed { .. } => return None,
                _ => return Some(status.clone()),
            };
            Some(MachineStatus { machine: status.machine, step, since: now })
        });
        retried.collect()
    }

    /// The machines at the start of a rollback. Most begin again, but some may still be switching.
    pub(super) fn recalled_machines(&self, state: &State, now: Timestamp) -> Vec<MachineStatus> {
        let recalled = self.machines.iter().filter_map(|status| match &status.step {
            step if step.is_open() => Some(MachineStatus { machine: status.machine, step: Step::Recalled, since: now }),
            // An excluded server that has the release nevertheless must return, too.
            Step::Excluded { .. } => {
                let is_former = version_of(state, status.machine).is_some_and(|version| version <= self.from);
                is_former.then(|| status.clone())
            }
            _ => None,
        });
        recalled.collect()
    }
}
