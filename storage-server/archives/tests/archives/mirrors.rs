//! A source and its mirror on two servers.

mod object_journals;
mod repositories;

use std::{fs, time::Duration};

use bursar_archives::{ClientError, OnDamage, Repaired, copy_with};
use bursar_domain::{
    ArchiveGuid,
    archive::{CopyId, Location, ObjectSummary},
    archive_move::Route,
    mirror::{Link, Pairing, Role},
    server::{Addresses, Ports},
    store_point::Quota,
    text::Address,
};
use bursar_protocol::{Access, ArchiveRefusalCode as Code, ByteRange, Comparison, Ticket};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{HOME, MIB, MOVE, ROUTE, Server, address, code, damaged, file, generation, location, object};

const MIRROR: Location = with_guid(location(3, 5), 8);

const fn with_guid(location: Location, guid: u8) -> Location {
    Location { copy: CopyId { guid: ArchiveGuid([guid; 16]), ..location.copy }, ..location }
}

/// As the authority issues it before the move of [`ROUTE`].
fn link(own: Location, role: Role, partner: Location, is_repository: bool) -> Link {
    let primary = Address::parse("address", &address(partner.server).to_string()).unwrap();
    let addresses = Addresses { primary, secondary: None, ports: Ports { peer: 4283, transfer: 4286 } };
    let seal = matches!(role, Role::TakingBack | Role::HandingBack).then_some(generation(6));
    let pairing = Pairing { role, partner, addresses, is_repository, reserve_percent: 0, defers_deletions: false, seal };
    Link { own, issued: generation(6), fence: ROUTE.to.copy.generation, pairing: Some(pairing) }
}

struct Sites {
    source: Server,
    mirror: Server,
}

impl Sites {
    async fn start(is_repository: bool) -> Self {
        let source = Server::start().await;
        let sites = Self { mirror: source.start_other(MIRROR).await, source };
        sites.mirror.disk.store.create(MIRROR.copy).await.unwrap();
        sites.pair(HOME, MIRROR, is_repository).await;
        sites
    }

    /// With these objects of 10 bytes in both copies.
    async fn with(names: &[&str]) -> Self {
        let sites = Self::start(false).await;
        for name in names {
            sites.source.put(name, 10).await.unwrap();
        }
        sites.sync().await;
        sites
    }

    async fn pair(&self, home: Location, mirror: Location, is_repository: bool) {
        self.source.links.store(link(home, Role::Source, mirror, is_repository)).await.unwrap();
        self.mirror.links.store(link(mirror, Role::Mirror, home, is_repository)).await.unwrap();
        assert!(is_equal(self.source.mirrors.compare(home.copy).await.unwrap()));
    }

    async fn send(&self) -> Result<Comparison, ClientError> {
        self.source.mirrors.send(self.source.home()).await
    }

    /// One pass, after which the copies have the same files.
    async fn sync(&self) {
        let comparison = self.send().await.unwrap();
        assert!(is_equal(comparison), "{comparison:?}");
        assert!(is_equal(self.source.mirrors.compare(self.source.home()).await.unwrap()));
        assert_eq!(objects(&self.mirror), objects(&self.source));
        for name in objects(&self.source) {
            let [own, other] =
                [&self.source, &self.mirror].map(|server| fs::read(server.disk.path(&path(server, &name))).unwrap());
            assert!(own == other, "{name} differs");
        }
    }

    fn set_rate(&self, bytes_per_second: u64) {
        *self.source.projection.mirror_rate.lock().unwrap() = Some(bytes_per_second);
    }
}

const fn is_equal(comparison: Comparison) -> bool {
    matches!(comparison, Comparison::Equal { .. })
}

/// The names of the objects that have a file.
fn objects(server: &Server) -> Vec<String> {
    let files = server.disk.names(&server.home().to_string());
    files.iter().filter_map(|name| name.strip_prefix("object.")).map(str::to_owned).collect()
}

fn path(server: &Server, name: &str) -> String {
    format!("{}/object.{name}", server.home())
}

fn repaired(count: u64, first: &str, is_stuck: bool) -> Repaired {
    Repaired { objects: Some(ObjectSummary { count, first: first.into() }), is_stuck }
}

/// Whether a server has noted a change for its mirror since the last call.
async fn has_written(server: &Server) -> bool {
    timeout(Duration::from_secs(1), server.disk.store.changed_copies()).await.is_ok_and(|changed| !changed.written.is_empty())
}

/// Removes the duplicates of the inventories, and restarts the server.
fn lose_duplicate_inventories(server: &mut Server) {
    fs::remove_dir_all(server.disk.mirrors.path()).unwrap();
    fs::create_dir(server.disk.mirrors.path()).unwrap();
    server.restart();
}

#[tokio::test(start_paused = true)]
async fn mirror_follows_additions_deletions_and_replacements() {
    let sites = Sites::with(&["deleted", "kept", "replaced"]).await;
    for name in ["deleted", "replaced"] {
        sites.source.delete(name).await.unwrap();
    }
    for (name, size) in [("empty", 0), ("large", 5 * MIB + 3), ("replaced", 20)] {
        sites.source.put(name, size).await.unwrap();
    }
    assert_eq!(sites.source.mirrors.compare(HOME.copy).await.unwrap(), Comparison::Different);
    sites.sync().await;
    assert_eq!(objects(&sites.mirror), ["empty", "kept", "large", "replaced"]);
    assert_eq!(sites.mirror.get("replaced", ByteRange::ALL).await.unwrap(), object("replaced", 20).1);
    assert_eq!(sites.mirror.disk.store.used_bytes(), sites.source.disk.store.used_bytes());
}

#[tokio::test(start_paused = true)]
async fn name_like_one_in_the_trash_of_a_repository_is_mirrored() {
    let (sites, name) = (Sites::start(false).await, "config.2024.10");
    sites.source.put(name, 10).await.unwrap();
    assert!(has_written(&sites.source).await);
    assert_eq!(sites.source.mirrors.compare(HOME.copy).await.unwrap(), Comparison::Different);
    sites.sync().await;
    sites.source.delete(name).await.unwrap();
    sites.sync().await;
    assert!(objects(&sites.mirror).is_empty());
}

#[tokio::test(start_paused = true)]
async fn put_of_a_damaged_object_starts_a_pass() {
    let sites = Sites::with(&["a"]).await;
    sites.source.disk.remove(&file("a"));
    assert_eq!(sites.source.disk.store.scrub(HOME.copy, None).await.unwrap(), damaged(1, "a"));
    assert!(has_written(&sites.source).await && !has_written(&sites.source).await);
    sites.source.put("a", 10).await.unwrap();
    assert!(has_written(&sites.source).await);
}

#[tokio::test(start_paused = true)]
async fn vanished_file_is_not_mirrored_but_repaired() {
    let sites = Sites::with(&["a", "b"]).await;
    sites.source.disk.remove(&file("a"));
    assert!(is_equal(sites.send().await.unwrap()));
    assert_eq!((objects(&sites.mirror).len(), sites.source.damage().await), (2, damaged(1, "a")));
    assert_eq!(sites.source.mirrors.repair(HOME.copy).await.unwrap(), repaired(1, "a", false));
    assert_eq!(sites.source.damage().await, None);
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn each_copy_repairs_what_the_other_has_intact() {
    let sites = Sites::with(&["a", "b", "both"]).await;
    let sides = [(&sites.source, "a"), (&sites.mirror, "b")];
    for (server, own) in sides {
        [own, "both"].into_iter().for_each(|name| server.disk.damage(&path(server, name), 60));
        assert_eq!(server.disk.store.scrub(server.home(), None).await.unwrap(), damaged(2, own));
    }
    for (server, own) in sides {
        assert_eq!(server.mirrors.repair(server.home()).await.unwrap(), repaired(1, own, true));
        assert_eq!(server.disk.store.scrub(server.home(), None).await.unwrap(), damaged(1, "both"));
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_object_that_was_deleted_needs_no_repair() {
    let sites = Sites::with(&["deleted", "kept"]).await;
    let mirror = &sites.mirror;
    mirror.disk.damage(&path(mirror, "deleted"), 60);
    assert_eq!(mirror.disk.store.scrub(mirror.home(), None).await.unwrap(), damaged(1, "deleted"));
    sites.source.delete("deleted").await.unwrap();
    assert_eq!(mirror.mirrors.repair(mirror.home()).await.unwrap(), Repaired { objects: None, is_stuck: false });
    sites.sync().await;
    assert_eq!(mirror.damage().await, None);
}

#[tokio::test(start_paused = true)]
async fn damage_at_the_source_never_reaches_the_mirror_as_data() {
    let sites = Sites::start(false).await;
    for name in ["a", "b", "c"] {
        sites.source.put(name, 10).await.unwrap();
    }
    sites.source.disk.damage(&file("b"), 60);
    assert_eq!(code(sites.send().await), Code::ObjectDamaged);
    assert!(is_equal(sites.send().await.unwrap()));
    assert_eq!(objects(&sites.mirror), ["a", "c"]);
    assert_eq!([sites.source.damage().await, sites.mirror.damage().await], [damaged(1, "b"), damaged(1, "b")]);
}

#[tokio::test(start_paused = true)]
async fn object_without_a_hash_stays_while_it_has_a_file() {
    let mut sites = Sites::with(&["a", "b"]).await;
    sites.mirror.disk.damage(&path(&sites.mirror, "a"), 0);
    sites.mirror.disk.remove(&format!("{}/inventory", MIRROR.copy));
    lose_duplicate_inventories(&mut sites.mirror);
    assert_eq!(sites.mirror.disk.store.scrub(MIRROR.copy, None).await.unwrap(), damaged(1, "a"));
    sites.source.disk.remove(&file("a"));
    sites.source.disk.remove(&format!("{}/inventory", HOME.copy));
    lose_duplicate_inventories(&mut sites.source);

    sites.send().await.unwrap();
    assert_eq!((objects(&sites.mirror).len(), sites.mirror.damage().await), (2, damaged(1, "a")));
    sites.mirror.disk.remove(&path(&sites.mirror, "a"));
    sites.sync().await;
    assert_eq!(sites.mirror.damage().await, None);
}

#[tokio::test(start_paused = true)]
async fn source_in_an_older_state_takes_its_objects_back() {
    let mut sites = Sites::with(&["a"]).await;
    let older = sites.source.disk.snapshot();
    sites.source.put("b", 10).await.unwrap();
    sites.sync().await;
    sites.source.disk.roll_back(&older);
    lose_duplicate_inventories(&mut sites.source);
    assert_eq!(sites.source.damage().await, None);
    assert_eq!(sites.send().await.unwrap(), Comparison::SourceLacksObjects);
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();
    sites.sync().await;
    assert_eq!(objects(&sites.source), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn removals_survive_a_restart_and_a_new_inventory() {
    let mut sites = Sites::with(&["a", "b", "c"]).await;
    sites.source.delete("a").await.unwrap();
    sites.source.restart();
    sites.sync().await;

    sites.source.delete("b").await.unwrap();
    // The audit writes it again from its duplicate.
    sites.source.disk.remove(&format!("{}/inventory", HOME.copy));
    sites.source.restart();
    assert_eq!(sites.source.damage().await, None);
    lose_duplicate_inventories(&mut sites.source);
    sites.sync().await;
    assert_eq!(objects(&sites.mirror), ["c"]);
}

#[tokio::test(start_paused = true)]
async fn removals_move_with_the_source() {
    let Sites { source: former, mirror } = Sites::with(&["a", "b"]).await;
    former.delete("a").await.unwrap();
    let sites = Sites { source: former.start_other(ROUTE.to).await, mirror };
    *former.projection.route.lock().unwrap() = Some(ROUTE);
    let (from, to) = (former.source_for(ROUTE.to.server), &sites.source.disk.store);
    copy_with(OnDamage::Carry, MOVE, ROUTE, from, to, Quota::Unlimited, |_| {}).await.unwrap();
    assert_eq!(code(former.mirrors.send(HOME.copy).await), Code::ArchiveMoving);
    sites.source.links.store(Link { fence: generation(11), ..link(ROUTE.to, Role::Source, MIRROR, false) }).await.unwrap();
    sites.mirror.links.store(link(MIRROR, Role::Mirror, ROUTE.to, false)).await.unwrap();
    sites.sync().await;
    assert_eq!(objects(&sites.mirror), ["b"]);
}

#[tokio::test(start_paused = true)]
async fn interrupted_pass_resumes_within_an_object() {
    let mut sites = Sites::start(false).await;
    sites.source.put("large", 10_000_000).await.unwrap();
    sites.set_rate(100_000);
    assert!(timeout(Duration::from_secs(60), sites.send()).await.is_err());
    // A pass that continued would have ended by then.
    sleep(Duration::from_secs(100)).await;
    assert!(objects(&sites.mirror).is_empty());
    sites.mirror.restart();
    let began = Instant::now();
    sites.sync().await;
    assert!((10..55).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn sealed_mirror_takes_no_write_until_a_higher_fence() {
    let sites = Sites::with(&["a"]).await;
    let route = Route { from: MIRROR, to: with_guid(location(4, 10), 8), ..ROUTE };
    sites.mirror.copy_to(&sites.mirror.target.store, route, |_| {}).await.unwrap();
    sites.source.delete("a").await.unwrap();
    assert_eq!(code(sites.send().await), Code::ArchiveMoving);
    sites.source.put("b", 10).await.unwrap();
    assert_eq!(code(sites.send().await), Code::ArchiveMoving);
    assert_eq!(objects(&sites.mirror), ["a"]);
    sites.mirror.links.store(Link { fence: generation(11), ..link(MIRROR, Role::Mirror, HOME, false) }).await.unwrap();
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn running_pass_takes_no_effect_after_a_change_of_the_link() {
    let sites = Sites::with(&["a"]).await;
    sites.source.delete("a").await.unwrap();
    sites.source.put("large", 200_000).await.unwrap();
    sites.set_rate(100_000);
    let mut pass = Box::pin(sites.send());
    assert!(timeout(Duration::from_secs(1), &mut pass).await.is_err());
    sites.mirror.links.store(Link { pairing: None, ..link(MIRROR, Role::Mirror, HOME, false) }).await.unwrap();
    assert_eq!(code(pass.await), Code::ServerBusy);
    assert_eq!(objects(&sites.mirror), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn server_responds_only_as_its_own_link_allows() {
    let sites = Sites::with(&["a"]).await;
    let own = Location { copy: HOME.copy, ..ROUTE.to };
    let other = sites.source.start_other(own).await;
    other.disk.store.create(own.copy).await.unwrap();
    other.links.store(link(own, Role::Source, MIRROR, false)).await.unwrap();
    assert_eq!(code(other.mirrors.send(own.copy).await), Code::ServerBusy);
    assert_eq!(code(other.mirrors.take_back(own.copy).await), Code::ServerBusy);
    assert!(objects(&other).is_empty());
    assert_eq!(code(sites.mirror.mirrors.send(MIRROR.copy).await), Code::ServerBusy, "a source follows no mirror");
    sites.mirror.links.remove(MIRROR.copy).await.unwrap();
    assert_eq!(code(sites.send().await), Code::ServerBusy);
}

#[tokio::test(start_paused = true)]
async fn mirror_keeps_the_quota_of_its_store_point() {
    let sites = Sites::start(false).await;
    sites.source.put("a", 1_000).await.unwrap();
    sites.mirror.configure(|hosted| hosted.quota = Quota::Bytes(999));
    assert!(sites.send().await.is_err());
    assert_eq!(sites.mirror.disk.store.used_bytes(), 0);
    sites.mirror.configure(|hosted| hosted.quota = Quota::Bytes(1_000));
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn object_counts_for_the_quota_while_it_arrives() {
    let sites = Sites::start(false).await;
    sites.source.put("large", 10_000_000).await.unwrap();
    sites.set_rate(100_000);
    let mut pass = Box::pin(sites.send());
    assert!(timeout(Duration::from_secs(60), &mut pass).await.is_err());
    assert_eq!(sites.mirror.disk.store.used_bytes(), 10_000_000);
    assert!(is_equal(pass.await.unwrap()));
    assert_eq!(sites.mirror.disk.store.used_bytes(), 10_000_000);
}

#[tokio::test(start_paused = true)]
async fn resumed_object_counts_whole_for_the_quota() {
    let mut sites = Sites::start(false).await;
    sites.source.put("large", 10_000_000).await.unwrap();
    sites.set_rate(100_000);
    assert!(timeout(Duration::from_secs(60), sites.send()).await.is_err());
    sites.mirror.restart();
    sites.mirror.configure(|hosted| hosted.quota = Quota::Bytes(9_999_999));
    assert!(sites.send().await.is_err());
    assert!(objects(&sites.mirror).is_empty());
    sites.mirror.configure(|hosted| hosted.quota = Quota::Bytes(10_000_000));
    sites.sync().await;
}

#[tokio::test(start_paused = true)]
async fn passes_share_the_rate_and_a_rebuild_has_none() {
    let sites = Sites::start(false).await;
    let (home, mirror) = (with_guid(HOME, 1), with_guid(MIRROR, 2));
    sites.source.disk.store.create(home.copy).await.unwrap();
    sites.mirror.disk.store.create(mirror.copy).await.unwrap();
    sites.pair(home, mirror, false).await;
    let (info, contents) = object("large", 1_000_000);
    for home in [HOME, home] {
        let mut client = sites.source.client_with(Ticket { home, ..sites.source.ticket(Access::Backup) }).await;
        client.put(&info, &contents[..]).await.unwrap();
    }
    sites.set_rate(100_000);
    let began = Instant::now();
    let (first, second) = tokio::join!(sites.send(), sites.source.mirrors.send(home.copy));
    assert!(is_equal(first.unwrap()) && is_equal(second.unwrap()));
    assert!((19_500..21_000).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());

    *sites.mirror.projection.mirror_rate.lock().unwrap() = Some(100_000);
    sites.source.disk.store.delete(HOME.copy).await.unwrap();
    sites.source.disk.store.create(HOME.copy).await.unwrap();
    let began = Instant::now();
    sites.source.mirrors.take_back(HOME.copy).await.unwrap();
    assert_eq!((began.elapsed().as_secs(), sites.source.get("large", ByteRange::ALL).await.unwrap()), (0, contents));
}
