//! Which machines may switch now, as far as the ledger knows.

use std::collections::BTreeMap;

use crate::{nouns::DestinationId, server::Condition, state::State};

use super::{Machine, Phase, Step, Upgrade, fleet::can_switch, members};

/// The machines whose turn it is.
///
/// The authority nodes switch first, one at a time, and then the storage servers, a few of each destination at a time. In a
/// rollback, the storage servers are first. So no storage server ever runs a newer version than an authority node.
pub(crate) struct Turn<'s> {
    pub(crate) state: &'s State,
    pub(crate) upgrade: &'s Upgrade,
    /// Whether an authority node was ordered to switch, and may be down.
    pub(crate) is_node_switching: bool,
    /// The number of storage servers of each destination that were ordered to switch, and may be down.
    switching_servers: BTreeMap<DestinationId, usize>,
    includes_nodes: bool,
    includes_servers: bool,
}

impl<'s> Turn<'s> {
    pub(crate) fn of(state: &'s State, upgrade: &'s Upgrade) -> Self {
        let is_rollback = upgrade.phase == Phase::Reverting;
        let are_settled = |is_of_tier: fn(Machine) -> bool| {
            members(state).filter(|machine| is_of_tier(*machine)).all(|machine| upgrade.is_settled(state, machine))
        };
        let (mut is_node_switching, mut switching_servers) = (false, BTreeMap::<_, usize>::new());
        for machine in members(state).filter(|machine| upgrade.step_of(*machine).is_some_and(Step::is_open)) {
            match machine.server().and_then(|server| state.servers().get(server)) {
                Some(row) => *switching_servers.entry(row.destination).or_default() += 1,
                None => is_node_switching = true,
            }
        }
        Self {
            state,
            upgrade,
            is_node_switching,
            switching_servers,
            includes_nodes: !is_rollback || are_settled(Machine::is_server),
            includes_servers: is_rollback || are_settled(Machine::is_node),
        }
    }

    /// Whether it is the turn of machines of this type.
    pub(crate) const fn includes(&self, machine: Machine) -> bool {
        if machine.is_node() { self.includes_nodes } else { self.includes_servers }
    }

    /// The number of storage servers of a destination that were ordered to switch, and may be down.
    pub(crate) fn switching_in(&self, destination: DestinationId) -> usize {
        self.switching_servers.get(&destination).copied().unwrap_or(0)
    }

    /// Whether the machine may be ordered to switch.
    pub(crate) fn allows(&self, machine: Machine) -> bool {
        let Self { state, upgrade, .. } = self;
        let is_ready = match upgrade.step_of(machine) {
            Some(Step::Prepared) => true,
            // The former program is still there.
            None | Some(Step::Done) => upgrade.phase == Phase::Reverting,
            Some(Step::Ordered | Step::Recalled | Step::Failed { .. } | Step::Excluded { .. }) => false,
        };
        is_ready
            && upgrade.paused.is_none()
            && !upgrade.is_reached(state, machine)
            && can_switch(state, machine)
            && self.includes(machine)
            && self.has_room(machine)
    }

    /// Whether few enough other machines are switching, and the machine can receive the order.
    fn has_room(&self, machine: Machine) -> bool {
        match machine {
            // A node that leaves counts, too: it votes until it is removed.
            Machine::AuthorityNode(_) => !self.is_node_switching,
            Machine::Server(server) => {
                let Some(row) = self.state.servers().get(server) else { return false };
                let switching = self.switching_in(row.destination);
                row.condition == Condition::Online && switching < self.upgrade.options.parallel as usize
            }
        }
    }
}

/// The phase that follows from the versions of the machines. `None` if it is the current one.
pub(crate) fn next_phase(state: &State, upgrade: &Upgrade) -> Option<Phase> {
    let is_complete = members(state).all(|machine| upgrade.is_settled(state, machine));
    match (upgrade.phase, is_complete) {
        (Phase::Installing, true) => Some(Phase::Installed),
        (Phase::Installed, false) => Some(Phase::Installing),
        (Phase::Reverting, true) => Some(Phase::Reverted),
        _ => None,
    }
}
