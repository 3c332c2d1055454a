//! What devices lose with a store point, a server, a destination or a site.

use bursar_domain::{
    SiteId,
    mirror::{Extent, Scope},
};

use super::*;

const AT_SOURCE: [Scope; 4] =
    [Scope::StorePoint(SOURCE), Scope::Server(ServerId(1)), Scope::Destination(Fleet::DESTINATION), Scope::Site(SiteId(1))];
const AT_MIRROR: [Scope; 4] =
    [Scope::StorePoint(REMOTE[0]), Scope::Server(ServerId(3)), Scope::Destination(Fleet::OFFSITE), Scope::Site(SiteId(2))];
const ALL: Option<(Extent, u64)> = Some((Extent::All, 100));

#[track_caller]
fn assert_loss(fleet: &Fleet, scopes: &[Scope], expected: Option<(Extent, u64)>) {
    for scope in scopes {
        let losses = mirror::losses(fleet.state(), *scope).map(|loss| (loss.archive.id, (loss.extent, loss.bytes)));
        assert_eq!(Vec::from_iter(losses), Vec::from_iter(expected.map(|loss| (ARCHIVE, loss))), "{scope:?}");
    }
}

#[test]
fn archive_is_exposed_until_its_first_copy_ends() {
    let mut fleet = two_sites();
    fleet.add_archive(SOURCE, 100);
    assert_loss(&fleet, &AT_SOURCE, ALL);
    set_target(&mut fleet, Some(Fleet::OFFSITE));
    fleet.settle();
    assert_loss(&fleet, &AT_SOURCE, ALL);
    assert_loss(&fleet, &AT_MIRROR, None);
    fleet.catch_up(ARCHIVE, None);
    assert_loss(&fleet, &[AT_SOURCE, AT_MIRROR].concat(), None);
}

#[test]
fn lag_exposes_the_newest_changes() {
    let mut fleet = a_mirrored_archive();
    fleet.catch_up(ARCHIVE, Some(fleet.now));
    fleet.set_size(ARCHIVE, 130);
    assert_loss(&fleet, &AT_SOURCE, Some((Extent::Since(fleet.now), 30)));
    assert_loss(&fleet, &AT_MIRROR, None);
}

#[test]
fn offline_or_damaged_copy_exposes_the_other() {
    for (id, store_point, other) in [(ARCHIVE, SOURCE, AT_MIRROR), (MIRROR, REMOTE[0], AT_SOURCE)] {
        let mut fleet = a_mirrored_archive();
        fleet.set_damage(id, damage(1));
        assert_loss(&fleet, &other, Some((Extent::Objects(1), 100)));
        fleet.set_condition(store_point, MISSING);
        assert_loss(&fleet, &other, ALL);
    }
}

#[test]
fn mirror_at_the_same_site_does_not_cover_its_loss() {
    let mut fleet = a_mirrored_archive();
    let change = destination::Change { site: Some(SiteId(1)), ..Default::default() };
    fleet.run(ADMINISTRATOR, destination::Command::Edit { destination: Fleet::OFFSITE, change });
    assert_loss(&fleet, &[Scope::Site(SiteId(1))], ALL);
    assert_loss(&fleet, &[Scope::Destination(Fleet::DESTINATION)], None);
}
