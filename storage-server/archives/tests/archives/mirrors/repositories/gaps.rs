//! A copy reports the times for which it can lack objects, and no others.

use super::{
    journals::{empty_trash, mirror, with_journals},
    *,
};

async fn gap_of(server: &Server) -> Option<Timestamp> {
    server.disk.store.usage(&server.terms.of_copy(server.home()).unwrap()).await.unwrap().gap_until
}

#[tokio::test(start_paused = true)]
async fn mirror_reports_the_past_that_it_has_lost() {
    for loses_directory in [false, true] {
        let mut sites = with_journals().await;
        mirror(&sites).await;
        let earlier = sites.mirror.disk.snapshot();
        delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
        let deleted = sites.source.clock.now();
        mirror(&sites).await;
        empty_trash(&sites.source).await;
        mirror(&sites).await;
        assert_eq!(gap_of(&sites.mirror).await, None);

        sites.mirror.disk.roll_back(&earlier);
        if loses_directory {
            fs::remove_dir_all(sites.mirror.disk.path(&MIRROR.copy.to_string())).unwrap();
        }
        lose_duplicate_inventories(&mut sites.mirror);
        mirror(&sites).await;

        sites.mirror.restart();
        assert_eq!(gap_of(&sites.mirror).await, Some(deleted));
    }
}

#[tokio::test(start_paused = true)]
async fn expiry_during_an_interrupted_pass_leaves_a_gap() {
    let sites = with_journals().await;
    mirror(&sites).await;
    delete(&sites.source, put(&sites.source, Index, "deleted", 100_000).await).await;
    put(&sites.source, Data, "earlier-stage", 10).await;
    let last_change = sites.source.clock.now();
    sites.set_rate(10_000);
    assert!(timeout(Duration::from_secs(3), sites.send()).await.is_err());
    assert_eq!(objects(&sites.mirror).len(), 1);

    empty_trash(&sites.source).await;
    mirror(&sites).await;

    assert_eq!(gap_of(&sites.mirror).await, Some(last_change));
}

#[tokio::test(start_paused = true)]
async fn deferred_deletions_leave_no_gap() {
    let sites = with_journals().await;
    let pack = put(&sites.source, Data, "pack", 10).await;
    mirror(&sites).await;
    let lock = put(&sites.mirror, Locks, "restore", 10).await;
    delete(&sites.source, pack).await;
    assert_eq!(sites.send().await.unwrap(), Comparison::DeletionsDeferred);

    empty_trash(&sites.source).await;
    delete(&sites.mirror, lock).await;
    mirror(&sites).await;

    assert_eq!(gap_of(&sites.mirror).await, None);
}

#[tokio::test(start_paused = true)]
async fn older_home_reports_what_has_expired_in_its_mirror() {
    for has_diverged in [false, true] {
        let mut sites = with_journals().await;
        put(&sites.source, Data, "common", 10).await;
        let earlier = sites.source.disk.snapshot();
        delete(&sites.source, put(&sites.source, Index, "deleted", 10).await).await;
        let deleted = sites.source.clock.now();
        mirror(&sites).await;
        let emptied = Terms { trash_horizon: deleted, ..terms(MIRROR, Access::Restore) };
        assert_eq!(sites.mirror.disk.store.expire_trash(&emptied).await.unwrap(), 1);

        sites.source.disk.roll_back(&earlier);
        lose_duplicate_inventories(&mut sites.source);
        if has_diverged {
            put(&sites.source, Data, "new", 10).await;
        }
        mirror(&sites).await;

        assert_eq!(gap_of(&sites.source).await, Some(deleted));
    }
}
