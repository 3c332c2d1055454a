//! Reports and lists of archives, and the leader's task.

use std::time::Duration;

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, AuthorityNodeId, DeviceGroupId, DeviceId, Hash, State, StorePointId,
    archive::{self, CopyId, REPORTS_MAX, Report, Size, Status, TicketKey},
    archive_move::{Progress, Stage},
    destination, device, device_group,
    drain::{self, Storage},
    store_point::{self, Quota, Space},
};
use bursar_protocol::{
    ARCHIVES_PER_PAGE, ArchiveFate, ArchivePage, Leftover, LeftoverQuery, ServerRequest, ServerResponse, StatusUpdate,
};
use bursar_testing::{findings, submit, until_state};
use tokio::time::Instant;

use crate::{
    cluster::{Cluster, DESTINATION, Running},
    machine::Joined,
};

const FIRST: StorePointId = StorePointId(1);
const SECOND: StorePointId = StorePointId(2);

/// One authority node, and a server with two online store points.
struct Fixture {
    running: Running,
    joined: Joined,
}

impl Fixture {
    async fn start(cluster: &Cluster) -> Self {
        let running = cluster.found().await;
        let joined = Joined::online(cluster, &running, 1, DESTINATION).await;
        // It ends with the test's runtime.
        drop(joined.send_heartbeats());
        for store_point in [FIRST, SECOND] {
            let (server, name, notes) = (joined.server, format!("shelf-{}", store_point.0), String::new());
            let (path, findings) = (format!("/srv/{name}"), findings(&format!("/srv/{name}")));
            let create =
                store_point::Command::Create { server, name: name.clone(), path, notes, quota: Quota::Unlimited, findings };
            running.administer(create.into()).await;
            joined.update_status(1, &name, StatusUpdate::StorePoint { store_point, report: store_point::Report::Online }).await;
        }
        running.administer(device_group::Command::Create { name: "Laptops".into(), settings: Default::default() }.into()).await;
        running
            .administer(device_group::Command::ChangeKey { group: DeviceGroupId(1), key: Some(Hash::of(b"key")) }.into())
            .await;
        Self { running, joined }
    }

    /// Enrolls device `number`, and places its archive on the first store point.
    async fn place(&self, number: u64) -> CopyId {
        let (node, actor) = (&self.running.node, Actor::AuthorityNode(AuthorityNodeId(1)));
        let enroll = device::Command::Enroll {
            key: Hash::of(b"key"),
            guid: number.to_string(),
            name: format!("laptop-{number}"),
            platform: "x86_64-linux".into(),
            apps: Vec::new(),
            secret: Hash::of(b"device"),
        };
        submit(node, actor, enroll.into()).await;
        let place = archive::Command::Place {
            device: DeviceId(number),
            destination: DESTINATION,
            guid: ArchiveGuid(u128::from(number).to_be_bytes()),
            store_point: FIRST,
            reasons: Vec::new(),
            ticket_key: TicketKey([7; 32]),
        };
        submit(node, actor, place.into()).await;
        node.latest().archives().get(ArchiveId(number)).unwrap().home.copy
    }

    async fn send(&self, request: &str, reports: Vec<Report>) -> ServerResponse {
        self.joined.call(1, ServerRequest::ArchiveReports { request: request.into(), reports }).await
    }

    async fn report(&self, request: &str, reports: Vec<Report>) {
        let answer = self.send(request, reports).await;
        assert!(matches!(answer, ServerResponse::StatusUpdateRecorded { .. }), "{answer:?}");
    }

    async fn page(&self, after: Option<ArchiveId>) -> ArchivePage {
        match self.joined.call(1, ServerRequest::Archives { store_point: FIRST, after }).await {
            ServerResponse::Archives(page) => page,
            other => panic!("{other:?}"),
        }
    }
}

const fn size(copy: CopyId, bytes: u64) -> Report {
    Report::Size { copy, size: Size { bytes, objects: 1 } }
}

#[tokio::test(start_paused = true)]
async fn repeated_batch_does_not_undo_a_later_one() {
    let fixture = Fixture::start(&Cluster::new()).await;
    let copy = fixture.place(1).await;
    let first = vec![Report::Created { copy }, size(copy, 10)];
    fixture.report("first", first.clone()).await;
    fixture.report("second", vec![size(copy, 20)]).await;
    fixture.report("first", first).await;
    let listed = fixture.page(None).await.archives.remove(0);
    assert_eq!((listed.copy, listed.status, listed.size.bytes), (copy, Status::Active, 20));

    let too_many = fixture.send("third", vec![size(copy, 30); REPORTS_MAX as usize + 1]).await;
    assert!(matches!(too_many, ServerResponse::Refused { .. }), "{too_many:?}");
    fixture.running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn pages_are_complete_although_sizes_change() {
    let fixture = Fixture::start(&Cluster::new()).await;
    let mut copies = Vec::new();
    for number in 1..=ARCHIVES_PER_PAGE as u64 + 1 {
        copies.push(fixture.place(number).await);
        // A server with too many tasks gets no new archives.
        if let Some(batch) = copies.chunks(100).last().filter(|batch| batch.len() == 100) {
            fixture.report(&number.to_string(), batch.iter().map(|&copy| Report::Created { copy }).collect()).await;
        }
    }
    fixture.report("grown", vec![size(copies[0], 10)]).await;
    let first = fixture.page(None).await;
    fixture.report("shrunk", vec![size(copies[0], 0)]).await;
    let second = fixture.page(first.next).await;
    assert_eq!((first.archives.len(), second.next), (ARCHIVES_PER_PAGE, None));
    assert_eq!(first.archives.iter().chain(&second.archives).map(|archive| archive.copy).collect::<Vec<_>>(), copies);
    fixture.running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn server_cannot_list_the_archives_of_another() {
    let cluster = Cluster::new();
    let fixture = Fixture::start(&cluster).await;
    let other = Joined::online(&cluster, &fixture.running, 2, DESTINATION).await;
    let refused = other.call(1, ServerRequest::Archives { store_point: FIRST, after: None }).await;
    assert!(matches!(&refused, ServerResponse::Refused { code, .. } if code == "not_found"), "{refused:?}");
    fixture.running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_plans_moves_at_once_and_cleans_up_later() {
    let cluster = Cluster::new();
    let fixture = Fixture::start(&cluster).await;
    let (node, copy) = (&fixture.running.node, fixture.place(1).await);
    let space = |store_point: StorePointId| Report::Space {
        store_point,
        space: Space { total_bytes: 1 << 40, free_bytes: 1 << 39, file_system: store_point.0 },
    };
    fixture.report("created", vec![space(FIRST), space(SECOND), Report::Created { copy }, size(copy, 10)]).await;
    until_state(node, "a sample", |state| state.store_points().get(FIRST)?.inventory.samples.first().copied()).await;

    let start = drain::Command::Start { source: Storage::StorePoint(FIRST), options: Default::default() };
    fixture.running.administer(start.into()).await;
    let started_at = Instant::now();
    let planned = until_state(node, "a move", |state| state.moves().first().cloned()).await;
    assert!(started_at.elapsed() < Duration::from_millis(100), "{:?}", started_at.elapsed());

    let policy = archive::Policy { cleanup_delay_seconds: 3, ..Default::default() };
    fixture.running.administer(destination::Command::SetArchivePolicy { destination: DESTINATION, policy }.into()).await;
    let report = |progress| Report::Move { id: planned.id, generation: planned.generation(), progress };
    let (digest, size) = (Hash::of(b"objects"), Size { bytes: 10, objects: 1 });
    fixture.report("moved", vec![report(Progress::Verified { digest, size }), report(Progress::Confirmed { digest })]).await;
    assert_eq!(node.latest().moves().first().unwrap().stage, Stage::Switched);

    let (from, home) = (planned.route.from, planned.route.to);
    let leftover = Leftover { id: planned.id, location: from, archive: ArchiveFate::Stored { home } };
    let other = Joined::online(&cluster, &fixture.running, 2, DESTINATION).await;
    for (caller, query, expected) in [
        (&fixture.joined, LeftoverQuery::OfMove(planned.id), vec![leftover]),
        (&fixture.joined, LeftoverQuery::OfHomes(vec![home.copy]), vec![leftover]),
        (&fixture.joined, LeftoverQuery::OfHomes(vec![from.copy]), vec![]),
        (&other, LeftoverQuery::OfMove(planned.id), vec![]),
    ] {
        assert_eq!(caller.call(1, ServerRequest::Leftovers(query)).await, ServerResponse::Leftovers(expected));
    }

    let is_requested = |state: &State| (archive::pending_tasks(state, fixture.joined.server) == 1).then_some(());
    until_state(node, "the cleanup", is_requested).await;
    fixture.report("cleaned", vec![report(Progress::Cleaned)]).await;
    until_state(node, "the end of the drain", |state| drain::running(state).next().is_none().then_some(())).await;
    fixture.running.stop().await;
}
