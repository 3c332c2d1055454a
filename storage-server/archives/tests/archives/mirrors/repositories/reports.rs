//! What a copy tells its agent, and through it the ledger. The model test sees only what a device sees.

use bursar_domain::repository::Usage;

use super::{journals::*, *};

async fn usage_of(server: &Server) -> Usage {
    server.disk.store.usage(&terms(HOME, Access::Backup)).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn usage_follows_a_backup_and_its_deletion() {
    let home = with_journals().await.source;
    let pack = put(&home, Data, "pack", 100).await;
    let before_the_snapshot = usage_of(&home).await;
    let snapshot = put(&home, Snapshots, "snapshot", 10).await;
    let stored_at = Some(home.clock.now());

    let stored = usage_of(&home).await;
    assert_eq!((stored.bytes, stored.trash_bytes, stored.snapshots), (110, 0, 1));
    assert_eq!((stored.last_snapshot, stored.last_deletion), (stored_at, None));
    assert!(stored.head.is_some() && stored.head != before_the_snapshot.head);

    delete(&home, snapshot).await;
    delete(&home, pack).await;

    let deleted = usage_of(&home).await;
    assert_eq!((deleted.bytes, deleted.trash_bytes, deleted.snapshots), (0, 110, 0));
    assert_eq!(deleted.last_deletion, Some(home.clock.now()));
    assert_ne!(deleted.head, stored.head);
}

#[tokio::test(start_paused = true)]
async fn head_says_where_the_run_of_the_former_process_has_ended() {
    let mut home = with_journals().await.source;
    put(&home, Data, "first", 10).await;
    let former = usage_of(&home).await.head.unwrap();
    home.restart();

    put(&home, Data, "second", 10).await;

    let head = usage_of(&home).await.head.unwrap();
    assert_eq!((head.earlier_number, head.number), (former.number, former.number + 1));
}

#[tokio::test(start_paused = true)]
async fn trash_is_due_from_its_horizon_until_it_has_expired() {
    let home = with_journals().await.source;
    delete(&home, put(&home, Data, "pack", 10).await).await;
    let due = Terms { trash_horizon: home.clock.now(), ..terms(HOME, Access::Backup) };
    let store = &home.disk.store;

    assert!(!store.has_expired_trash(&terms(HOME, Access::Backup)).await.unwrap());
    assert!(store.has_expired_trash(&due).await.unwrap());
    store.expire_trash(&due).await.unwrap();
    assert!(!store.has_expired_trash(&due).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn only_a_change_that_the_mirror_needs_starts_a_pass() {
    for home in [repositories().await.source, with_journals().await.source] {
        let pack = put(&home, Data, "pack", 10).await;
        assert!(has_written(&home).await);

        delete(&home, put(&home, Locks, "lock", 10).await).await;
        listed(&home).await;
        assert!(!has_written(&home).await);

        delete(&home, pack).await;
        assert!(has_written(&home).await);
    }
}

/// The process ends after the file of a pack is complete, and before its record.
async fn lose_a_record(home: &mut Server, records: &str) -> ObjectKey {
    put(home, ObjectKind::Keys, "key", 10).await;
    let records = home.disk.path(&format!("{}/{records}", home.home()));
    let earlier = fs::read(&records).unwrap();
    let pack = put(home, Data, "unrecorded", 10).await;
    fs::write(records, earlier).unwrap();
    lose_duplicate_inventories(home);
    pack
}

#[tokio::test(start_paused = true)]
async fn head_is_reported_once_the_findings_of_an_audit_are_durable() {
    let mut home = with_journals().await.source;
    let pack = lose_a_record(&mut home, "journal").await;

    home.disk.faults.set(Fault::DirectorySyncsFail);
    assert_eq!(listed(&home).await, []);
    assert_eq!(usage_of(&home).await.head, None);

    home.disk.faults.set(Fault::None);
    home.restart();
    assert_eq!(listed(&home).await, [pack]);
    assert!(usage_of(&home).await.head.is_some());
}

#[tokio::test(start_paused = true)]
async fn inventory_serves_what_it_cannot_record() {
    let mut home = repositories().await.source;
    let pack = lose_a_record(&mut home, "inventory").await;

    home.disk.faults.set(Fault::DirectorySyncsFail);

    assert_eq!(listed(&home).await, [pack]);
}

#[tokio::test(start_paused = true)]
async fn scrub_finds_a_flipped_bit_in_the_journal() {
    let mut home = with_journals().await.source;
    let pack = put(&home, Data, "pack", 10).await;
    delete(&home, put(&home, Index, "deleted", 10).await).await;
    home.disk.damage(&journal(&home), 40);

    assert_eq!(home.disk.store.scrub(HOME.copy, None).await.unwrap(), None);

    lose_duplicate_inventories(&mut home);
    assert_eq!((listed(&home).await, home.damage().await), (vec![pack], None));
}
