//! What the upgrades in the ledger require of one machine.

use bursar_domain::{
    Level, ServerId, State, Version,
    authority_node::Intent,
    release::Release,
    upgrade::{Machine, Phase, Step, announced_version, can_switch, current, members, missed_upgrade, runs, version_of},
};
use bursar_protocol::{AssignedStep, Assignment, SignedRelease};

/// What the current upgrade requires next of a machine that runs the version `running`. Nothing is required until the machine has
/// announced this version: the leader relies on that when the machine reports.
pub fn assignment(state: &State, machine: Machine, running: &str) -> Option<Assignment> {
    let upgrade = current(state)?;
    let has_announced = announced_version(state, machine).is_some_and(|version| version.as_str() == running);
    if !has_announced || !can_switch(state, machine) {
        return None;
    }
    let is_reached = upgrade.is_reached(state, machine);
    let step = match (upgrade.phase, upgrade.step_of(machine)) {
        // A machine that has switched may have been installed again with the former version.
        (Phase::Installing, None | Some(Step::Done)) if !is_reached => AssignedStep::Prepare,
        (Phase::Installing | Phase::Reverting, Some(Step::Ordered)) if !is_reached => AssignedStep::Switch,
        (Phase::Reverting, Some(Step::Recalled)) => AssignedStep::AcknowledgeRecall,
        _ => return None,
    };
    Some(Assignment { upgrade: upgrade.id, version: upgrade.target().clone(), step })
}

/// What is required next of a storage server that has sent a heartbeat with this version. After an upgrade, servers that were
/// excluded from it follow.
pub fn server_assignment(state: &State, server: ServerId, running: &str) -> Option<Assignment> {
    let program = &state.servers().get(server)?.facts.program;
    // Another program may have been installed since the last announcement, and it may not know assignments.
    if program.version.as_str() != running || program.supported < Level::THIRD {
        return None;
    }
    if current(state).is_some() {
        return assignment(state, Machine::Server(server), running);
    }
    let running = Version::of_program(running)?;
    former_version(state, server, &running).or_else(|| catch_up(state, server, &running))
}

/// Assigns the former version to a server that runs the release of an aborted upgrade. The rollback has not waited for it, because
/// it was excluded.
fn former_version(state: &State, server: ServerId, running: &Version) -> Option<Assignment> {
    let missed = missed_upgrade(state, server)?;
    let is_newer = missed.phase == Phase::Reverted && *running > missed.from;
    is_newer.then(|| Assignment { upgrade: missed.id, version: missed.from.clone(), step: AssignedStep::CatchUp })
}

/// Assigns the last finalized upgrade to a server that runs an older version.
fn catch_up(state: &State, server: ServerId, running: &Version) -> Option<Assignment> {
    let last = state.upgrades().iter().rev().find(|upgrade| upgrade.phase == Phase::Finalized)?;
    if *running >= last.to {
        return None;
    }
    let release = state.releases().get(last.release)?;
    let platform = state.servers().get(server)?.facts.program.platform.as_str();
    let can_install = release.is_offered()
        && !release.has_expired(state.time())
        && *running >= release.terms.minimum_version
        && release.terms.server_file(platform).is_some();
    let assigned = || Assignment { upgrade: last.id, version: last.to.clone(), step: AssignedStep::CatchUp };
    // An administrator may have returned the authority to an older version by hand.
    (can_install && authority_runs(state, &last.to)).then(assigned)
}

/// Why a storage server gets no events. `None` unless it has missed an upgrade: see [`missed_upgrade`].
pub(crate) fn reason_without_events(state: &State, server: ServerId) -> Option<String> {
    let missed = missed_upgrade(state, server)?;
    let cause = if missed.is_excluded(server) { "was excluded from" } else { "has returned to a version before" };
    Some(format!("{server} {cause} {}, and gets no events until it runs version {}", missed.id, missed.target()))
}

/// Whether all voting nodes run at least this version. No storage server may be newer than the authority.
fn authority_runs(state: &State, version: &Version) -> bool {
    let mut voting = state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting);
    voting.all(|node| version_of(state, Machine::AuthorityNode(node.id)).is_some_and(|running| running >= *version))
}

/// Whether the files of a release are needed. Those of a withdrawn one are, while a machine runs it or may return to it.
pub fn is_needed(state: &State, release: &Release) -> bool {
    let may_return = || current(state).is_some_and(|upgrade| upgrade.from == release.version);
    release.is_offered() || may_return() || members(state).any(|machine| runs(state, machine, &release.version))
}

/// The release of a version, with its file for a platform. `None` if the ledger has no such file, or it is not needed.
pub fn signed_release(state: &State, version: &Version, platform: &str) -> Option<SignedRelease> {
    let release = state.releases().find(version).filter(|release| is_needed(state, release))?;
    Some(SignedRelease {
        manifest: release.manifest.clone(),
        signature: release.signature.clone(),
        public_key: state.release_keys().get(release.key)?.public_key.clone(),
        file: release.terms.server_file(platform)?.clone(),
    })
}

/// Why a machine cannot get a release, with the remedy.
pub fn missing_release(platform: &str) -> String {
    format!("the cluster has no file of this release for {platform}. Select the version by hand, with `bursar select-version`")
}
