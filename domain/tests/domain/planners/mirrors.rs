//! The leader's plan for mirrors, in random histories and with many archives.

use std::collections::BTreeSet;

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, DestinationId, Event, State,
    archive::{Archive, Damage, Status},
    invariants,
    mirror::{self, Role, Scope},
};
use bursar_testing::{History, Ledger, scaled};

use super::*;

const PROPOSALS: usize = 400;
const PROPOSALS_BETWEEN_CHECKS: usize = 50;

#[test]
fn idle_mirrors_need_no_commands() {
    let mut fleet = Fleet::new(2, 1);
    fleet.add_offsite(2);
    let count = scaled(120, 10_000);
    let sources: Vec<_> = (0..count).map(|number| fleet.add_archive([A, B][number % 2], 100)).collect();
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    sources.iter().for_each(|source| fleet.catch_up(*source, None));
    let mirrors = [C, StorePointId(4)].map(|id| archive::holdings(fleet.state(), id).stored.archives as usize);
    assert!(mirrors[0] + mirrors[1] == count && mirrors[0].abs_diff(mirrors[1]) <= count / 10, "{mirrors:?}");
    assert_eq!(commands(&fleet), []);

    let revision = fleet.state().revision();
    fleet.wait_ms(400 * archive::DAY_MS);
    sources.iter().for_each(|source| fleet.catch_up(*source, None));
    assert_eq!((commands(&fleet), fleet.state().revision()), (Vec::new(), revision));
}

#[test]
fn random_histories_keep_the_rules_of_mirrors() {
    check_histories(History::with_mirrors);
}

#[test]
fn random_failbacks_keep_the_rules_of_mirrors() {
    assert!(check_histories(History::with_failbacks).contains("archive.failed_back"));
}

#[test]
fn random_safeguards_keep_the_rules_of_mirrors() {
    assert!(check_histories(History::with_safeguards).contains("destination.trash_lock_set"));
}

/// Returns the kinds of their events.
fn check_histories(history_of: fn(u64) -> History) -> BTreeSet<&'static str> {
    let mut kinds = BTreeSet::new();
    for seed in 0..scaled(4, 60) {
        let mut failed_back = BTreeSet::new();
        let (mut history, mut ledger, mut proposals) = (history_of(seed), Ledger::default(), Vec::new());
        for number in 1..=PROPOSALS {
            let (proposal, before) = (history.next(&ledger.state), ledger.state.clone());
            let events = ledger.put(&proposal).events;
            kinds.extend(events.iter().map(Event::kind));
            for row in ledger.state.archives().iter().filter(|row| mirror::failback::running_from(&ledger.state, row).is_some()) {
                failed_back.insert(row.guid);
            }
            let context = format!("seed {seed}, proposal {number}, {}", proposal.submission.command);
            if !events.is_empty() {
                assert_eq!(invariants::violations(&ledger.state), [], "{context}");
            }
            if matches!(proposal.submission.actor, Actor::Duty(_) | Actor::Server(_)) {
                assert_keeps_last_copies(&before, &ledger.state, &events, &context);
            }
            proposals.push(proposal);
            if number % PROPOSALS_BETWEEN_CHECKS == 0 && ledger.state.archives().iter().any(|row| row.is_mirror()) {
                let (state, proposals) = (ledger.state.clone(), proposals.clone());
                let mut fleet = Fleet { now: state.time(), ledger: Ledger { state, journal: Vec::new() }, proposals };
                fleet.settle();
                assert_is_settled(&fleet, &failed_back, &context);
            }
        }
    }
    kinds
}

/// Without an operator, a mirror is deleted only together with its source, while that is intact, or when it has outlived that by its own delay.
fn assert_keeps_last_copies(before: &State, after: &State, events: &[Event], context: &str) {
    for event in events {
        let Event::Archive(archive::Event::DeletionRequested { archive, .. }) = event else { continue };
        let Some(deleted) = before.archives().get(*archive).filter(|row| row.is_mirror()) else { continue };
        let is_intact = |source: &Archive| {
            source.status.is_stored()
                && source.damage.is_none()
                && source.rebuilds_from().is_none()
                && mirror::failback::running_from(after, source).is_none()
                && store_point::is_readable(after, source.home.store_point)
        };
        let is_spare = mirror::source_of(after, deleted).is_some_and(|it| it.status == Status::Deleting || is_intact(it));
        let has_outlived_source = deleted.as_mirror.as_ref().is_some_and(|mirror| mirror.is_source_deleted)
            && matches!(deleted.status, Status::Expired { until } if until <= after.time());
        assert!(is_spare || has_outlived_source, "{archive} may be the last copy: {context}");
    }
}

/// Whether a store point can take so much, besides what the first copies to its mirrors will bring.
fn has_room(state: &State, target: DestinationId, bytes: u64) -> bool {
    state.store_points().iter().filter(|row| row.is_present()).any(|row| {
        let copying = archive::on_store_point(state, row.id).filter(|held| held.is_mirror() && !held.is_complete_mirror());
        let awaited = copying.filter_map(|held| Some(mirror::source_of(state, held)?.size.bytes.saturating_sub(held.size.bytes)));
        store_point::check_target(state, row, target, awaited.fold(bytes.max(1), u64::saturating_add)).is_ok()
    })
}

fn assert_is_settled(fleet: &Fleet, failed_back: &BTreeSet<ArchiveGuid>, context: &str) {
    let state = fleet.state();
    assert_eq!(fleet.archive_plan(), [], "{context}");
    assert_eq!(invariants::violations(state), [], "{context}");
    for row in state.archives().iter().filter(|row| row.status.is_stored()) {
        let (id, partner) = (row.id, mirror::partner(state, row));
        let pairing = row.link.as_ref().and_then(|issued| issued.link.pairing.as_ref());
        assert_eq!(pairing.map(|it| it.partner), partner.map(|it| it.home), "the link of {id}: {context}");
        assert!(
            pairing.is_none_or(|it| matches!(it.role, Role::Mirror | Role::HandingBack) == row.is_mirror()),
            "the role of {id}: {context}"
        );
        if let Some(partner) = partner {
            assert_eq!(mirror::partner(state, partner).map(|it| it.id), Some(id), "{context}");
            assert_ne!(partner.destination, row.destination, "{id} is beside its other copy: {context}");
            assert!(!row.is_mirror() || row.status == Status::Active, "{id} expires while it follows: {context}");
        }
        let targets: Vec<_> = mirror::all_of(state, row).map(|it| it.destination).collect();
        // A failback leaves the mirror of the stale home beside the one that follows.
        if !failed_back.contains(&row.guid) {
            assert_eq!(targets.len(), BTreeSet::from_iter(&targets).len(), "{id} has two mirrors in one place: {context}");
        }
        if let Some(target) = mirror::needs_mirror(state, row) {
            assert_ne!(row.damage, Some(Damage::Missing), "{context}");
            assert!(!has_room(state, target, row.size.bytes), "{id} has no mirror: {context}");
        }
    }
    for site in state.sites().iter() {
        let losses: Vec<ArchiveId> = mirror::losses(state, Scope::Site(site.id)).map(|loss| loss.archive.id).collect();
        assert_eq!(losses.len(), BTreeSet::from_iter(&losses).len(), "{losses:?}: {context}");
    }
}
