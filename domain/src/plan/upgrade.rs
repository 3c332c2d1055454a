//! Plans the steps of an upgrade: which machine switches next, and what the upgrade waits for.
//!
//! When all authority nodes are prepared, they switch one at a time, the leader last, after it has transferred the leadership. A
//! node follows only after the one before has replicated the log and has run the release for a while, the probation. Storage
//! servers follow, a few of each destination at a time. In a rollback, the storage servers are first, so none of them ever runs
//! a newer version than the authority.
//!
//! `now` is ledger time: see [`crate::LedgerTime`].

use std::collections::BTreeSet;

use crate::{
    actor::{Actor, Duty},
    authority_node::Intent,
    decision::would_change,
    nouns::{AuthorityNodeId, Command, DestinationId, ObjectRef, ServerId},
    server::{self, Condition, Redundancy, Server},
    state::State,
    time::Timestamp,
    upgrade::{
        self, BackupGate, Check, Machine, Pause, Phase, Step, Turn, Upgrade, can_switch, current, members, next_phase, runs,
    },
};

/// How long a machine may take to switch, with its probation: 15 minutes.
pub const SWITCH_MS_MAX: u64 = 15 * 60 * 1_000;
/// The longest probation: 10 minutes. The rest of [`SWITCH_MS_MAX`] is for the restart.
pub const PROBATION_MS_MAX: u64 = 10 * 60 * 1_000;

/// What the leader observes of the authority nodes, and of the storage servers that switch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedNodes {
    pub leader: Option<AuthorityNodeId>,
    /// The nodes that respond and have replicated the log, including the leader.
    pub up_to_date: BTreeSet<AuthorityNodeId>,
    /// The servers that may still return to their former version by themselves.
    pub servers_on_trial: BTreeSet<ServerId>,
}

/// A step of the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "a plan is one action")]
pub enum Action {
    /// Transfer the leadership to this node, because only the leader is left.
    TransferLeadership(AuthorityNodeId),
    Propose(Command),
}

/// Something that the upgrade waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    pub reason: WaitReason,
    pub object: ObjectRef,
    /// When the wait ends by itself, if that is known.
    pub until: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitReason {
    /// An administrator has paused the upgrade.
    Paused,
    /// A machine could not switch.
    MachineFailed,
    /// A machine downloads and tests the release.
    Preparing,
    /// A machine restarts with the other version, or is on probation.
    Switching,
    /// A machine joins or leaves.
    MembershipChange,
    /// An authority node does not respond, or has not replicated the log.
    NodeNotReady,
    /// Changes would stop while another authority node restarts.
    QuorumAtRisk,
    /// A storage server is offline.
    ServerOffline,
    /// The destination of a storage server would be interrupted while the server restarts.
    DestinationAtRisk,
    /// The pause after the last storage server.
    PauseBetweenServers,
    /// The upgrade can be finalized.
    Finalization,
    /// The finalization needs a backup that the leader cannot take.
    BackupMissing,
    /// The leader takes and verifies a backup, and then finalizes the upgrade.
    Finalizing,
}

impl WaitReason {
    pub const ALL: &[Self] = &[
        Self::Paused,
        Self::MachineFailed,
        Self::Preparing,
        Self::Switching,
        Self::MembershipChange,
        Self::NodeNotReady,
        Self::QuorumAtRisk,
        Self::ServerOffline,
        Self::DestinationAtRisk,
        Self::PauseBetweenServers,
        Self::Finalization,
        Self::BackupMissing,
        Self::Finalizing,
    ];

    pub const fn code(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::MachineFailed => "machine_failed",
            Self::Preparing => "preparing",
            Self::Switching => "switching",
            Self::MembershipChange => "membership_change",
            Self::NodeNotReady => "node_not_ready",
            Self::QuorumAtRisk => "quorum_at_risk",
            Self::ServerOffline => "server_offline",
            Self::DestinationAtRisk => "destination_at_risk",
            Self::PauseBetweenServers => "pause_between_servers",
            Self::Finalization => "finalization",
            Self::BackupMissing => "backup_missing",
            Self::Finalizing => "finalizing",
        }
    }

    /// What an administrator can do about it.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::Paused => "Continue with `bursar upgrade resume`.",
            Self::MachineFailed => {
                "Remove the cause, then run `bursar upgrade resume`. If the machine cannot be repaired, remove the authority node \
                 with `bursar cluster remove ID`, or exclude the storage server with `bursar upgrade exclude SERVER --reason \
                 TEXT`. The upgrade then continues by itself."
            }
            Self::Preparing | Self::Switching | Self::PauseBetweenServers | Self::Finalizing => "No action is needed.",
            Self::MembershipChange => "Wait until the operation has ended, or cancel it with `bursar operation cancel ID`.",
            Self::NodeNotReady => {
                "Start the node, or remove it with `bursar cluster remove ID`. To upgrade the other nodes first, run `bursar \
                 upgrade accept nodes_respond --reason TEXT`. They restart only while a majority of the nodes stays available."
            }
            Self::QuorumAtRisk => {
                "Start or add authority nodes. To continue although changes stop while a node restarts, run `bursar upgrade \
                 accept fault_tolerance --reason TEXT`."
            }
            Self::ServerOffline => {
                "Bring the storage server online, or exclude it with `bursar upgrade exclude SERVER --reason TEXT`. To upgrade \
                 the others first, run `bursar upgrade accept server_online --reason TEXT`."
            }
            Self::DestinationAtRisk => {
                "Follow the remedy of `bursar server ok-to-stop SERVER`. To continue although backups stop while the server \
                 restarts, run `bursar upgrade accept ok_to_stop --reason TEXT`."
            }
            Self::Finalization => {
                "Check the fleet, then run `bursar upgrade finalize`. After that, the former version cannot be restored."
            }
            Self::BackupMissing => Check::Backup.remedy(),
        }
    }
}

impl Wait {
    /// What an administrator can do about it. Does not recommend to accept a check again.
    pub fn remedy(&self, upgrade: &Upgrade) -> &'static str {
        match self.reason {
            WaitReason::MachineFailed => failure_remedy(upgrade),
            WaitReason::NodeNotReady if upgrade.has_accepted(Check::NodesRespond) => {
                "Start the node, or remove it with `bursar cluster remove ID`."
            }
            WaitReason::ServerOffline if upgrade.has_accepted(Check::ServerOnline) => {
                "Bring the storage server online, or exclude it with `bursar upgrade exclude SERVER --reason TEXT`."
            }
            WaitReason::BackupMissing if upgrade.finalization_requested.is_some() => {
                "Repair the schedule, see `bursar cluster backup status`, or take and verify a backup yourself. The upgrade is \
                 then finalized. To cancel that, run `bursar upgrade pause`."
            }
            reason => reason.remedy(),
        }
    }
}

/// What an administrator can do about machines that could not switch.
pub fn failure_remedy(upgrade: &Upgrade) -> &'static str {
    if upgrade.has_broken_release() {
        "The release is broken, or does not work on this machine. Abort the upgrade with `bursar upgrade abort`, and get another \
         release from the publisher. If only one storage server is affected, you can exclude it instead with `bursar upgrade \
         exclude SERVER --reason TEXT`."
    } else {
        WaitReason::MachineFailed.remedy()
    }
}

/// The next step of the current upgrade, if it can take one now. A machine has switched after it has run the target for
/// `probation_ms` milliseconds, at most [`PROBATION_MS_MAX`].
pub fn plan(state: &State, observed: &ObservedNodes, probation_ms: u64, now: Timestamp) -> Option<Action> {
    let upgrade = current(state)?;
    let id = upgrade.id;
    if let Some(command) = switch_end_command(state, upgrade, observed, probation_ms.min(PROBATION_MS_MAX), now) {
        return Some(propose(command));
    }
    if upgrade.has_recovered() {
        return Some(propose(upgrade::Command::Resume { upgrade: id }));
    }
    if next_phase(state, upgrade).is_some() {
        return Some(propose(upgrade::Command::Complete { upgrade: id }));
    }
    if upgrade.paused.is_some_and(|cause| cause != Pause::NotFinalized) {
        return None;
    }
    if upgrade.phase == Phase::Installed {
        let finalize = Command::from(upgrade::Command::Finalize { upgrade: id });
        let is_due = upgrade.finalization_request(state).is_some() || finalization(upgrade).is_some_and(|at| at <= now);
        // The first attempt that fails pauses the upgrade. Further ones would change nothing.
        return (is_due && would_change(state, Actor::Duty(Duty::Upgrade), &finalize)).then_some(Action::Propose(finalize));
    }
    let turn = Turn::of(state, upgrade);
    next_node(&turn, observed).or_else(|| next_server(&turn, now))
}

fn propose(command: upgrade::Command) -> Action {
    Action::Propose(command.into())
}

fn order(upgrade: &Upgrade, machine: Machine) -> Action {
    propose(upgrade::Command::Order { upgrade: upgrade.id, machine })
}

/// When the upgrade finalizes itself.
fn finalization(upgrade: &Upgrade) -> Option<Timestamp> {
    upgrade.options.finalize_after_ms.zip(upgrade.installed_at).map(|(after_ms, at)| at.plus_ms(after_ms))
}

/// The command that ends a switch, if a machine works or has taken too long.
fn switch_end_command(
    state: &State,
    upgrade: &Upgrade,
    observed: &ObservedNodes,
    probation_ms: u64,
    now: Timestamp,
) -> Option<upgrade::Command> {
    let open = upgrade.machines.iter().filter(|status| status.step.is_open() && can_switch(state, status.machine));
    let mut commands = open.filter_map(|status| {
        let (id, machine) = (upgrade.id, status.machine);
        let works = match machine {
            Machine::AuthorityNode(node) => observed.up_to_date.contains(&node),
            Machine::Server(server) => {
                let is_online = state.servers().get(server).is_some_and(|row| row.condition == Condition::Online);
                is_online && !observed.servers_on_trial.contains(&server)
            }
        };
        let is_overdue = now.since_ms(status.since) > SWITCH_MS_MAX;
        let is_stable = match status.step {
            // The order was withdrawn, but the machine may still switch, unless it runs the new version already.
            Step::Recalled => is_overdue || runs(state, machine, &upgrade.to),
            _ => running_since(state, machine).is_some_and(|since| now.since_ms(since) >= probation_ms),
        };
        if works && is_stable && upgrade.confirmed_step(state, machine).is_some() {
            Some(upgrade::Command::Confirm { upgrade: id, machine })
        } else if is_overdue && !matches!(status.step, Step::Failed { .. }) {
            Some(upgrade::Command::GiveUp { upgrade: id, machine })
        } else {
            None
        }
    });
    commands.next()
}

/// Since when a machine has run without an interruption that the ledger knows. Every change of its row counts as one.
fn running_since(state: &State, machine: Machine) -> Option<Timestamp> {
    let changed = match machine {
        Machine::AuthorityNode(node) => state.authority_nodes().get(node)?.changed,
        Machine::Server(server) => state.servers().get(server)?.changed,
    };
    Some(changed.at)
}

fn joined_nodes(state: &State) -> impl Iterator<Item = AuthorityNodeId> {
    state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting).map(|node| node.id)
}

/// The nodes that vote. A node that leaves votes until it is removed.
fn voters(state: &State) -> impl Iterator<Item = AuthorityNodeId> {
    let voters = state.authority_nodes().iter().filter(|node| matches!(node.intent, Intent::Voting | Intent::Leaving { .. }));
    voters.filter(|node| !node.non_voting).map(|node| node.id)
}

/// The nodes that would be missing if another one restarted.
fn unready_nodes(state: &State, observed: &ObservedNodes) -> impl Iterator<Item = AuthorityNodeId> {
    voters(state).filter(move |node| !observed.up_to_date.contains(node))
}

/// Whether a majority of the voters stays up to date while another node restarts, or an administrator has accepted that changes stop.
/// Without `observed`, all nodes count as up to date.
fn may_restart_node(state: &State, upgrade: &Upgrade, observed: Option<&ObservedNodes>) -> bool {
    let unready = observed.map_or(0, |observed| unready_nodes(state, observed).count());
    let voters = voters(state).count();
    let available = (voters - unready).saturating_sub(1);
    upgrade.has_accepted(Check::FaultTolerance) || available * 2 > voters
}

fn next_node(turn: &Turn<'_>, observed: &ObservedNodes) -> Option<Action> {
    let Turn { state, upgrade, .. } = *turn;
    if !upgrade.has_accepted(Check::NodesRespond) && unready_nodes(state, observed).next().is_some() {
        return None;
    }
    if !may_restart_node(state, upgrade, Some(observed)) {
        return None;
    }
    let ready = || joined_nodes(state).filter(|node| observed.up_to_date.contains(node));
    // A release that does not work on a machine is found before the first one restarts.
    if ready().any(|node| is_preparing(state, upgrade, Machine::AuthorityNode(node))) {
        return None;
    }
    let mut candidates: Vec<_> = ready().filter(|node| turn.allows(Machine::AuthorityNode(*node))).collect();
    candidates.sort_by_key(|node| observed.leader == Some(*node));
    let node = *candidates.first()?;
    let can_lead =
        |other: &AuthorityNodeId| *other != node && state.authority_nodes().get(*other).is_some_and(|row| row.is_voter());
    if observed.leader != Some(node) || !joined_nodes(state).any(|other| can_lead(&other)) {
        return Some(order(upgrade, Machine::AuthorityNode(node)));
    }
    // All others have switched.
    ready().find(can_lead).map(Action::TransferLeadership)
}

/// Whether the machine downloads and tests the release.
fn is_preparing(state: &State, upgrade: &Upgrade, machine: Machine) -> bool {
    let has_reported = !matches!(upgrade.step_of(machine), None | Some(Step::Done));
    upgrade.phase != Phase::Reverting && !has_reported && !upgrade.is_reached(state, machine)
}

fn next_server(turn: &Turn<'_>, now: Timestamp) -> Option<Action> {
    let Turn { state, upgrade, .. } = *turn;
    if pause_end(upgrade).is_some_and(|end| end > now) {
        return None;
    }
    let is_switching = |server| upgrade.step_of(Machine::Server(server)).is_some_and(Step::is_open);
    let redundancy = Redundancy::without(state, is_switching);
    let server = ready_servers(turn).find(|row| !is_needed(turn, &redundancy, row))?;
    Some(order(upgrade, Machine::Server(server.id)))
}

/// The servers whose turn it is, in destinations without an unavailable server.
fn ready_servers<'t>(turn: &'t Turn<'_>) -> impl Iterator<Item = &'t Server> {
    let blocked = blocked_destinations(turn.state, turn.upgrade);
    let servers = turn.state.servers().iter().map(|row| &**row);
    servers.filter(move |row| !blocked.contains(&row.destination) && turn.allows(Machine::Server(row.id)))
}

/// Whether a server must not stop, because its destination depends on it.
fn is_needed(turn: &Turn<'_>, redundancy: &Redundancy<'_>, server: &Server) -> bool {
    // Even if an interruption was accepted, do not cause one by switching servers in parallel.
    let is_accepted = turn.upgrade.has_accepted(Check::OkToStop) && turn.switching_in(server.destination) == 0;
    !is_accepted && redundancy.stop_effect(server).is_avoidable_outage()
}

/// The servers that must not stop, in destinations in which the upgrade itself has stopped none.
fn needed_servers<'t>(turn: &'t Turn<'_>) -> impl Iterator<Item = &'t Server> {
    let redundancy = Redundancy::of(turn.state);
    ready_servers(turn).filter(move |row| turn.switching_in(row.destination) == 0 && is_needed(turn, &redundancy, row))
}

/// The destinations in which no server may stop, because another one is unavailable already.
fn blocked_destinations(state: &State, upgrade: &Upgrade) -> BTreeSet<DestinationId> {
    if upgrade.has_accepted(Check::ServerOnline) {
        return BTreeSet::new();
    }
    unavailable_servers(state, upgrade).map(|row| row.destination).collect()
}

/// The servers that are unavailable, except those that switch, are excluded or in maintenance.
fn unavailable_servers<'s>(state: &'s State, upgrade: &'s Upgrade) -> impl Iterator<Item = &'s Server> {
    let present = state.servers().iter().map(|row| &**row).filter(|row| row.is_present());
    let unavailable = present.filter(|row| row.condition == Condition::Offline || row.is_replacement());
    unavailable.filter(move |row| {
        let step = upgrade.step_of(Machine::Server(row.id));
        let is_expected = matches!(step, Some(Step::Ordered | Step::Recalled | Step::Excluded { .. }));
        !is_expected && !matches!(row.intent, server::Intent::Maintenance { .. })
    })
}

/// The end of the pause after the last server that has switched.
pub(super) fn pause_end(upgrade: &Upgrade) -> Option<Timestamp> {
    let last = upgrade.last_switch.filter(|_| upgrade.phase != Phase::Reverting)?;
    Some(last.plus_ms(upgrade.options.pause_ms))
}

/// What the current upgrade waits for. `observed` is known only to the leader.
pub fn waits(state: &State, upgrade: &Upgrade, observed: Option<&ObservedNodes>, now: Timestamp) -> Vec<Wait> {
    if !upgrade.phase.is_active() {
        return Vec::new();
    }
    let wait = |reason, object: ObjectRef, until| Wait { reason, object, until };
    let turn = Turn::of(state, upgrade);
    let open: Vec<_> = members(state).filter(|machine| !upgrade.is_settled(state, *machine)).collect();
    let mut waits: Vec<_> = open.iter().filter_map(|machine| wait_for(&turn, observed, *machine)).collect();
    if upgrade.paused == Some(Pause::Requested) {
        waits.push(wait(WaitReason::Paused, upgrade.id.into(), None));
    }
    if open.is_empty() && upgrade.phase == Phase::Installed {
        let (reason, until) = match BackupGate::of(state, upgrade) {
            BackupGate::Missing | BackupGate::Stalled => (WaitReason::BackupMissing, None),
            _ if upgrade.finalization_request(state).is_some() => (WaitReason::Finalizing, None),
            _ => (WaitReason::Finalization, finalization(upgrade).filter(|_| upgrade.paused.is_none())),
        };
        waits.push(wait(reason, upgrade.id.into(), until));
    }
    if upgrade.paused.is_some() {
        return waits;
    }
    if open.iter().any(|machine| machine.is_node() && turn.includes(*machine)) {
        let unready = observed.into_iter().flat_map(|observed| unready_nodes(state, observed));
        waits.extend(unready.map(|node| wait(WaitReason::NodeNotReady, node.into(), None)));
        // While a node restarts, the next one waits in any case.
        if !turn.is_node_switching && !may_restart_node(state, upgrade, observed) {
            waits.push(wait(WaitReason::QuorumAtRisk, upgrade.id.into(), None));
        }
    }
    let next: Vec<_> = open.iter().filter(|machine| turn.includes(**machine)).filter_map(|machine| machine.server()).collect();
    if !next.is_empty() && !upgrade.has_accepted(Check::ServerOnline) {
        let destinations: BTreeSet<_> =
            next.iter().filter_map(|server| state.servers().get(*server)).map(|row| row.destination).collect();
        // `wait_for` reports the others.
        let blocking = unavailable_servers(state, upgrade).filter(|row| upgrade.is_settled(state, Machine::Server(row.id)));
        let blocking = blocking.filter(|row| destinations.contains(&row.destination));
        waits.extend(blocking.map(|row| wait(WaitReason::ServerOffline, row.id.into(), None)));
    }
    waits.extend(needed_servers(&turn).map(|row| wait(WaitReason::DestinationAtRisk, row.id.into(), None)));
    if let Some(end) = pause_end(upgrade).filter(|end| *end > now && !next.is_empty()) {
        waits.push(wait(WaitReason::PauseBetweenServers, upgrade.id.into(), Some(end)));
    }
    // Servers whose absence was accepted delay only the end of the upgrade.
    let is_offline = |wait: &Wait| wait.reason == WaitReason::ServerOffline;
    if upgrade.has_accepted(Check::ServerOnline) && !waits.iter().all(is_offline) {
        waits.retain(|wait| !is_offline(wait));
    }
    waits
}

/// What the upgrade waits for before it can order a machine, or until the machine has switched. `None` if it waits for others.
fn wait_for(turn: &Turn<'_>, observed: Option<&ObservedNodes>, machine: Machine) -> Option<Wait> {
    let Turn { state, upgrade, .. } = *turn;
    let wait = |reason, until| Some(Wait { reason, object: machine.into(), until });
    let status = upgrade.status_of(machine);
    match status.map(|status| &status.step) {
        Some(Step::Failed { .. }) => return wait(WaitReason::MachineFailed, None),
        Some(Step::Ordered | Step::Recalled) => {
            return wait(WaitReason::Switching, status.map(|status| status.since.plus_ms(SWITCH_MS_MAX)));
        }
        Some(Step::Prepared | Step::Done | Step::Excluded { .. }) | None => {}
    }
    if upgrade.paused.is_some() {
        return None;
    }
    let is_available = match machine {
        Machine::AuthorityNode(node) => observed.is_none_or(|observed| observed.up_to_date.contains(&node)),
        Machine::Server(server) => state.servers().get(server).is_some_and(|row| row.condition == Condition::Online),
    };
    if is_available && can_switch(state, machine) {
        // All machines prepare at the same time, before it is their turn.
        let is_prepared = upgrade.phase == Phase::Reverting || upgrade.step_of(machine) == Some(&Step::Prepared);
        return if is_prepared { None } else { wait(WaitReason::Preparing, None) };
    }
    match machine {
        _ if !turn.includes(machine) => None,
        _ if !can_switch(state, machine) => wait(WaitReason::MembershipChange, None),
        // `waits` reports it together with the unready nodes that need not switch.
        Machine::AuthorityNode(_) => None,
        Machine::Server(_) => wait(WaitReason::ServerOffline, None),
    }
}
