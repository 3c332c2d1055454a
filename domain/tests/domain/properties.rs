//! Properties of all histories, tested with random ones.

#[path = "../common/expected_rights.rs"]
mod expected_rights;

use std::collections::BTreeMap;

use bursar_domain::{
    Command, Projection, Proposal, Reader, Rejection, Revision, Sealed, ServerId, State, Submission, decide,
    encoding::{decode, encode},
    evolve, invariants, seal,
};
use bursar_testing::{History, Ledger, scaled};
use proptest::prelude::*;

/// The maximum number of proposals in a history.
const LENGTH_MAX: usize = 250;

/// A server that reads only the records of its audience always has the projection that the authority expects: before it is added,
/// while it exists, and after its removal.
pub fn assert_projections_follow(journal: &[Sealed], last: &State) {
    let mut state = State::default();
    let mut known: BTreeMap<ServerId, Option<Projection>> = BTreeMap::new();
    for sealed in journal {
        evolve(&mut state, sealed);
        for server in last.servers().iter() {
            let known = known.entry(server.id).or_default();
            if sealed.record.audience.includes(Reader::Server { server: server.id, destination: server.destination }) {
                *known = Projection::after(known.take(), server.id, &sealed.record.event);
            }
            // All records of a decision take effect atomically.
            if sealed.record.decision.last() == sealed.record.revision {
                let expected = Projection::of(&state, server.id);
                assert_eq!(*known, expected, "after {}", sealed.record);
                assert_eq!(known.as_ref().map(Projection::digest), expected.as_ref().map(Projection::digest));
            }
        }
    }
}

fn config() -> ProptestConfig {
    ProptestConfig { cases: scaled(6, 48), failure_persistence: None, ..ProptestConfig::default() }
}

/// Half of the histories are about archives, repositories or mirrors.
fn history_of(seed: u64) -> History {
    match seed % 6 {
        0 => History::with_archives(seed),
        3 => History::with_repositories(seed),
        5 if seed % 12 == 11 => History::with_failbacks(seed),
        5 => History::with_mirrors(seed),
        _ => History::new(seed),
    }
}

/// The ledger and proposals of a random history.
fn random_history(seed: u64, length: usize) -> (Ledger, Vec<Proposal>) {
    let mut ledger = Ledger::default();
    let mut history = history_of(seed);
    let mut proposals = Vec::new();
    for _ in 0..length {
        let proposal = history.next(&ledger.state);
        ledger.put(&proposal);
        proposals.push(proposal);
    }
    (ledger, proposals)
}

fn apply<'r>(state: &mut State, records: impl IntoIterator<Item = &'r Sealed>) {
    for sealed in records {
        let reread = Sealed::open(sealed.bytes.clone()).expect("valid record");
        evolve(state, &reread);
    }
}

fn exported(state: &State) -> Vec<Vec<u8>> {
    state.export().collect()
}

fn imported(state: &State) -> State {
    let items = exported(state);
    State::import(items.iter().map(Vec::as_slice)).expect("valid export")
}

proptest! {
    #![proptest_config(config())]

    /// Deciding and applying proposals never panics, and every state is valid. Proposals that change nothing leave the state
    /// unchanged.
    #[test]
    fn every_state_is_valid(seed: u64, length in 1..LENGTH_MAX) {
        let mut ledger = Ledger::default();
        let mut history = history_of(seed);
        for _ in 0..length {
            let proposal = history.next(&ledger.state);
            let before = (ledger.state.digest(), ledger.state.cursor());
            let records = ledger.journal.len();
            let decision = ledger.put(&proposal);
            // Only a record changes the state, and the check reads all of it.
            if records == 0 || ledger.journal.len() > records {
                prop_assert_eq!(invariants::violations(&ledger.state), vec![], "after {}", proposal.submission.command);
            }
            prop_assert_eq!(ledger.state.revision(), Revision(ledger.journal.len() as u64));
            if decision.events.is_empty() {
                prop_assert_eq!((ledger.state.digest(), ledger.state.cursor()), before);
            }
            if decision.repeated || decision.outcome.is_err() {
                prop_assert_eq!(decision.events.len(), 0);
            }
            prop_assert!(decision.time >= proposal.time);
        }
    }

    /// Users and services can send exactly the commands that the documentation allows.
    #[test]
    fn permissions_are_enforced(seed: u64) {
        check_permissions(seed);
    }

    /// All replicas produce the same bytes, whether their state was built from the journal or imported from a snapshot.
    #[test]
    fn replicas_make_identical_decisions(seed: u64, length in 1..LENGTH_MAX) {
        let mut ledger = Ledger::default();
        let mut history = history_of(seed);
        let mut replica = imported(&ledger.state);
        for _ in 0..length {
            let proposal = history.next(&ledger.state);
            let decision = decide(&ledger.state, &proposal);
            prop_assert_eq!(&decide(&ledger.state, &proposal), &decision);
            prop_assert_eq!(&decide(&replica, &proposal), &decision);
            let bytes = |state| seal(state, &proposal, &decision).into_iter().map(|sealed| sealed.bytes).collect::<Vec<_>>();
            prop_assert_eq!(bytes(&ledger.state), bytes(&replica));
            let records = ledger.journal.len();
            ledger.put(&proposal);
            if ledger.journal.len() > records {
                replica = imported(&ledger.state);
            }
        }
    }

    /// Applying the journal leads to the same state from the beginning and from any snapshot.
    #[test]
    fn snapshot_plus_later_records_gives_the_state(seed: u64, length in 1..LENGTH_MAX, cut: prop::sample::Index) {
        let (whole, _) = random_history(seed, length);
        let mut replayed = State::default();
        apply(&mut replayed, &whole.journal);
        prop_assert_eq!(replayed.digest(), whole.state.digest());
        prop_assert_eq!(exported(&replayed), exported(&whole.state));

        let cut = cut.index(whole.journal.len() + 1);
        let mut base = State::default();
        apply(&mut base, &whole.journal[..cut]);
        let mut resumed = imported(&base);
        apply(&mut resumed, &whole.journal[cut..]);
        prop_assert_eq!(resumed.digest(), whole.state.digest());
        prop_assert_eq!(exported(&resumed), exported(&whole.state));
    }

    /// An imported snapshot equals the original state in items, digest and indexes.
    #[test]
    fn imported_state_equals_the_exported_one(seed: u64, length in 1..LENGTH_MAX) {
        let (ledger, _) = random_history(seed, length);
        let copy = imported(&ledger.state);
        prop_assert_eq!(copy.digest(), ledger.state.digest());
        prop_assert_eq!(copy.cursor(), ledger.state.cursor());
        prop_assert_eq!(exported(&copy), exported(&ledger.state));
        prop_assert_eq!(invariants::violations(&copy), vec![]);
    }

    /// A clone of the state does not change when more records are applied to the original.
    #[test]
    fn cloned_state_is_immutable(seed: u64, length in 1..LENGTH_MAX) {
        let (mut ledger, _) = random_history(seed, length);
        let held = ledger.state.clone();
        let before = exported(&held);
        let mut history = History::new(!seed);
        for _ in 0..20 {
            let proposal = history.next(&ledger.state);
            ledger.put(&proposal);
        }
        prop_assert_eq!(exported(&held), before);
        prop_assert_eq!(invariants::violations(&held), vec![]);
    }

    /// The records form a hash chain and decode to the original values.
    #[test]
    fn journal_is_an_intact_hash_chain(seed: u64, length in 1..LENGTH_MAX) {
        let (ledger, _) = random_history(seed, length);
        let mut previous = bursar_domain::Hash::ZERO;
        for (sealed, number) in ledger.journal.iter().zip(1..) {
            prop_assert_eq!(sealed.record.revision, Revision(number));
            prop_assert_eq!(sealed.record.previous, previous);
            prop_assert_eq!(sealed.record.closing.is_some(), sealed.record.decision.last() == sealed.record.revision);
            prop_assert_eq!(&Sealed::open(sealed.bytes.clone()).expect("valid record"), sealed);
            previous = sealed.hash;
        }
        prop_assert_eq!(ledger.state.head(), previous);
    }

    #[test]
    fn server_events_build_the_expected_projection(seed: u64, length in 1..LENGTH_MAX) {
        let (whole, _) = random_history(seed, length);
        assert_projections_follow(&whole.journal, &whole.state);
    }

    /// Adding the timestamp does not change the submission, and both can be decoded.
    #[test]
    fn stamped_submission_is_decoded_unchanged(seed: u64, length in 1..LENGTH_MAX) {
        let (_, proposals) = random_history(seed, length);
        for proposal in proposals {
            let submission = encode(&proposal.submission);
            let stamped = Proposal::stamp(proposal.time, &submission);
            prop_assert_eq!(&stamped[8..], &submission[..]);
            prop_assert_eq!(&stamped, &proposal.encode());
            prop_assert_eq!(Proposal::decode(&stamped), Ok(proposal.clone()));
            prop_assert_eq!(decode(&submission), Ok(proposal.submission));
        }
    }
}

/// The random histories cover most events and rejections.
#[test]
fn histories_cover_most_of_the_domain() {
    let mut covered = std::collections::BTreeSet::new();
    let mut accepted = 0;
    let mut repeated = 0;
    for seed in 0..24 {
        let mut ledger = Ledger::default();
        let mut history = History::new(seed);
        for _ in 0..LENGTH_MAX {
            let proposal = history.next(&ledger.state);
            let decision = ledger.put(&proposal);
            accepted += usize::from(!decision.events.is_empty());
            repeated += usize::from(decision.repeated);
            covered.extend(decision.events.iter().map(bursar_domain::Event::kind));
            covered.extend(decision.outcome.err().map(|rejection| rejection.code()));
        }
    }
    let expected = [
        "alert.acknowledged",
        "alert.covered",
        "alert.explained",
        "alert.raised",
        "alert.resolved",
        "alert.worsened",
        "authority_node.admitted",
        "authority_node.announced",
        "authority_node.edited",
        "authority_node.founded",
        "authority_node.joined",
        "authority_node.removal_started",
        "authority_node.removed",
        "cluster.founded",
        "cluster.level_raised",
        "cluster.setup_claimed",
        "destination.created",
        "destination.edited",
        "destination.removed",
        "join_token.issued",
        "join_token.revoked",
        "join_token.used",
        "operation.advanced",
        "operation.ended",
        "operation.started",
        "operation.waiting",
        "release.added",
        "release.withdrawn",
        "release_key.added",
        "role.created",
        "role.edited",
        "server.added",
        "server.announced",
        "server.came_online",
        "server.edited",
        "server.intended",
        "server.introduced",
        "server.join_failed",
        "server.joined",
        "server.projection_reported",
        "server.removed",
        "server.replaced",
        "server.welcomed",
        "server.went_offline",
        "site.created",
        "site.edited",
        "site.removed",
        "store_point.annotated",
        "store_point.created",
        "store_point.edited",
        "store_point.intended",
        "store_point.reported",
        "token.issued",
        "token.revoked",
        "token.signed_in",
        "upgrade.advanced",
        "upgrade.started",
        "user.created",
        "user.edited",
        "user.removed",
        "user.sign_in_failed",
        "already_founded",
        "already_issued",
        "connection_string_expired",
        "credential_expired",
        "credential_revoked",
        "in_use",
        "invalid_field",
        "join_token_expired",
        "join_token_used",
        "last_authority_node",
        "last_credential",
        "level_not_next",
        "level_required",
        "level_too_low",
        "level_unsupported",
        "license_foreign",
        "name_taken",
        "not_cancellable",
        "not_found",
        "not_permitted",
        "operation_ended",
        "permission_missing",
        "plan_stale",
        "release_expired",
        "release_outdated",
        "request_key_reused",
        "revision_mismatch",
        "role_locked",
        "server_known",
        "server_not_online",
        "setup_refused",
        "sign_in_refused",
        "store_known",
        "unexpected_report",
        "version_differs",
    ];
    let missing: Vec<_> = expected.into_iter().filter(|name| !covered.contains(name)).collect();
    assert!(missing.is_empty(), "not covered by any history: {missing:?}");
    let share = accepted * 100 / (24 * LENGTH_MAX);
    assert!((40..90).contains(&share), "{share} % of the proposals changed the state");
    assert!(repeated > 24, "{repeated} retries");
}

/// In this history, a client without permissions for the whole fleet tries an adoption that needs one.
#[test]
fn permissions_are_enforced_for_the_effects_of_an_adoption() {
    check_permissions(8_896_057_694_301_814_812);
}

fn check_permissions(seed: u64) {
    let mut ledger = Ledger::default();
    let mut history = history_of(seed);
    for _ in 0..2 * LENGTH_MAX {
        let proposal = history.next(&ledger.state);
        let before = ledger.state.clone();
        let decision = ledger.put(&proposal);
        let Submission { actor, command, .. } = &proposal.submission;
        if !actor.is_client() || decision.repeated {
            continue;
        }
        // Users, roles and tokens have further rules: a client cannot grant permissions that it lacks.
        let grants_rights = matches!(command, Command::Role(_) | Command::User(_) | Command::Token(_));
        let expected = match &decision.outcome {
            Ok(_) => true,
            Err(Rejection::PermissionMissing { .. }) if !grants_rights => false,
            Err(_) => continue,
        };
        assert_eq!(expected_rights::may_send(&before, *actor, command), Some(expected), "{actor}: {command}");
    }
}
