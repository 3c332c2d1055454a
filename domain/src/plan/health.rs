//! Detects authority nodes that do not respond or make no progress, wrong clocks, and upgrades without progress.
//!
//! A transition is proposed after its condition has held in each check for some time. That time is counted in checks, not read
//! from a clock, so a pause of the leader counts as one check. A new leader starts from zero.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use crate::{
    alert::Kind,
    alert_settings,
    authority_node::{self, Intent, Stall},
    level::Level,
    nouns::{AuthorityNodeId, Command, ObjectRef},
    server::{self, Condition},
    state::State,
    time::Timestamp,
    upgrade::{self, Machine},
};

/// The minimum time between two checks, in milliseconds.
pub const CHECK_INTERVAL_MS: u64 = 1_000;
/// How long a clock must be wrong or correct, or an upgrade overdue, before that is recorded, in milliseconds.
pub const CONFIRMATION_MS: u64 = 30_000;

/// How long a stalled node must make progress before that is recorded, in milliseconds.
pub const RECOVERY_MS: u64 = 10_000;

/// What the leader observes in one check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedMachines {
    /// The authority nodes that have responded to this leader recently, including the leader.
    pub responding: BTreeSet<AuthorityNodeId>,
    /// The nodes that run, but make no progress. They need not be among those that respond.
    pub stalls: BTreeMap<AuthorityNodeId, Stall>,
    /// How far each clock is ahead of the leader's, in milliseconds, including the leader's. Machines without a current
    /// measurement are missing.
    pub clocks_ahead_ms: BTreeMap<Machine, i64>,
}

/// The transitions that one leader has observed, and that the state does not have yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthMonitor {
    clock_confirmation_ms: u64,
    /// For how long the condition of each transition has held.
    held_ms: BTreeMap<TransitionKey, u64>,
}

/// The kind and subject of an alert, and whether it is to fire.
type TransitionKey = (Kind, ObjectRef, bool);

/// A difference between the observations and the state.
struct Transition {
    key: TransitionKey,
    /// How long it must last before `command` is proposed.
    after_ms: u64,
    command: Command,
}

impl HealthMonitor {
    /// Starts when a leader is elected. `window_ms` is the detection window for storage servers.
    pub fn new(window_ms: u64) -> Self {
        // The measurement of a heartbeat counts for one window, and a single delayed heartbeat must not raise an alert.
        Self { clock_confirmation_ms: CONFIRMATION_MS.max(window_ms.saturating_mul(2)), held_ms: BTreeMap::new() }
    }

    /// Carries out one check at ledger time `now`, and returns the commands to propose. A leader that no quorum confirms must
    /// skip the check: it cannot tell its own isolation from failures of the others.
    pub fn plan(&mut self, state: &State, observed: &ObservedMachines, now: Timestamp) -> Vec<Command> {
        let before = mem::take(&mut self.held_ms);
        if state.level() < Level::FIFTH {
            return Vec::new();
        }
        let mut transitions = node_transitions(state, observed);
        transitions.extend(stall_transitions(state, observed));
        transitions.extend(clock_transitions(state, &observed.clocks_ahead_ms, self.clock_confirmation_ms));
        transitions.extend(upgrade_stall(state, now));
        let mut commands = Vec::new();
        for Transition { key, after_ms, command } in transitions {
            let held_ms = before.get(&key).map_or(0, |held_ms| held_ms + CHECK_INTERVAL_MS);
            self.held_ms.insert(key, held_ms);
            if held_ms >= after_ms {
                commands.push(command);
            }
        }
        commands
    }
}

fn threshold_ms(state: &State, kind: Kind) -> u64 {
    alert_settings::of(state, kind).threshold_ms.expect("the catalogue has a threshold for this kind")
}

/// Below the sixth level a stall cannot be recorded, so a stalled node counts as offline.
fn node_transitions(state: &State, observed: &ObservedMachines) -> Vec<Transition> {
    let voters = state.authority_nodes().iter().filter(|row| row.intent == Intent::Voting);
    let transitions = voters.filter_map(|row| {
        let (node, is_stalled) = (row.id, observed.stalls.contains_key(&row.id));
        let offline = if is_stalled { state.level() < Level::SIXTH } else { !observed.responding.contains(&node) };
        // Until its stall is recorded, a node that comes back stalled would count as healthy.
        if is_stalled && row.offline && row.stall.is_none() {
            return None;
        }
        let (after_ms, command) = match (row.offline, offline) {
            (false, true) => (threshold_ms(state, Kind::AuthorityNodeDown), authority_node::Command::WentOffline { node }),
            (true, false) => (0, authority_node::Command::CameOnline { node }),
            (false, false) | (true, true) => return None,
        };
        Some(Transition { key: (Kind::AuthorityNodeDown, node.into(), offline), after_ms, command: command.into() })
    });
    transitions.collect()
}

fn stall_transitions(state: &State, observed: &ObservedMachines) -> Vec<Transition> {
    let members = state.authority_nodes().iter().filter(|row| row.intent == Intent::Voting && state.level() >= Level::SIXTH);
    let transitions = members.filter_map(|row| {
        let (node, stall) = (row.id, observed.stalls.get(&row.id).copied());
        // A stalled node that stops responding has not recovered.
        let is_known = stall.is_some() || observed.responding.contains(&node) || row.offline;
        // A new leader needs some seconds to notice a stall.
        let after_ms = if stall.is_some() { threshold_ms(state, Kind::AuthorityNodeDown) } else { RECOVERY_MS };
        (is_known && stall != row.stall).then(|| Transition {
            key: (Kind::AuthorityNodeStalled, node.into(), stall.is_some()),
            after_ms,
            command: authority_node::Command::ReportStall { node, stall }.into(),
        })
    });
    transitions.collect()
}

/// A measured clock.
#[derive(Clone, Copy)]
struct Clock {
    machine: Machine,
    ahead_ms: i64,
    /// Whether the state has it as skewed.
    was_skewed: bool,
}

fn clock_transitions(state: &State, ahead_ms: &BTreeMap<Machine, i64>, after_ms: u64) -> Vec<Transition> {
    let clocks = ahead_ms.iter().filter_map(|(&machine, &ahead_ms)| {
        let was_skewed = match machine {
            Machine::AuthorityNode(id) => {
                state.authority_nodes().get(id).filter(|row| row.intent == Intent::Voting)?.clock_skewed
            }
            Machine::Server(id) => state.servers().get(id).filter(|row| row.condition == Condition::Online)?.clock_skewed,
        };
        Some(Clock { machine, ahead_ms, was_skewed })
    });
    let clocks: Vec<Clock> = clocks.collect();
    let Some(reference_ms) = reference_ms(&clocks) else { return Vec::new() };
    let threshold_ms = threshold_ms(state, Kind::ClockSkew);
    let transitions = clocks.into_iter().filter_map(|Clock { machine, ahead_ms, was_skewed }| {
        // Hysteresis: a clock near the threshold would raise its alert again and again.
        let limit_ms = if was_skewed { threshold_ms - threshold_ms / 4 } else { threshold_ms };
        let skewed = ahead_ms.abs_diff(reference_ms) > limit_ms;
        if skewed == was_skewed {
            return None;
        }
        let command: Command = match machine {
            Machine::AuthorityNode(node) => authority_node::Command::ReportClock { node, skewed }.into(),
            Machine::Server(server) => server::Command::ReportClock { server, skewed }.into(),
        };
        Some(Transition { key: (Kind::ClockSkew, machine.into(), skewed), after_ms, command })
    });
    transitions.collect()
}

/// The offset of the clock that counts as correct: the median of the authority nodes, so that a wrong clock of the leader raises
/// only its own alert. Fewer than three nodes cannot outvote a wrong clock, so the storage servers count, too.
fn reference_ms(clocks: &[Clock]) -> Option<i64> {
    let has_enough_nodes = clocks.iter().filter(|clock| clock.machine.is_node()).count() >= 3;
    let mut counted: Vec<Clock> = clocks.iter().copied().filter(|clock| clock.machine.is_node() || !has_enough_nodes).collect();
    counted.sort_by_key(|clock| clock.ahead_ms);
    let last = counted.len().checked_sub(1)?;
    // Of two medians, one without an alert is preferred to the one nearer to the leader, so that a failover moves no alerts.
    let medians = [counted[last / 2], counted[counted.len() / 2]];
    medians.into_iter().min_by_key(|clock| (clock.was_skewed, clock.ahead_ms.unsigned_abs())).map(|clock| clock.ahead_ms)
}

fn upgrade_stall(state: &State, now: Timestamp) -> Option<Transition> {
    let row = upgrade::current(state).filter(|row| row.should_progress() && !row.stalled)?;
    let idle_since = row.changed.at.max(super::upgrade::pause_end(row).unwrap_or_default());
    (now.since_ms(idle_since) >= threshold_ms(state, Kind::UpgradeStalled)).then(|| Transition {
        key: (Kind::UpgradeStalled, row.id.into(), true),
        // After an outage of the whole authority, the upgrade gets time for its next step.
        after_ms: CONFIRMATION_MS,
        command: upgrade::Command::ReportStall { upgrade: row.id }.into(),
    })
}
