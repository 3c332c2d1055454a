//! A server with two store points in a cluster that has archives.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use bursar_agent::MemberError;
use bursar_archives::{ArchiveClient, ClientError, Endpoint};
use bursar_domain::{
    ArchiveGuid, ArchiveId, Level, Projection, StorePointId, Timestamp,
    archive::{Action, ArchiveTask, CopyId, Location, Report, Tasks},
    projection::DirectoryStatus,
    store_point::directory_name,
};
use bursar_net::{ClusterKey, SystemClock, SystemEntropy, TlsTransport};
use bursar_protocol::{
    Access, ArchivePage, ArchiveRefusalCode, Leftover, ListedArchive, ServerRequest, ServerResponse, Ticket, TicketSigner,
};
use tokio::sync::mpsc;

use super::{
    authority::{Connection, Node},
    machine::Running,
    *,
};

pub const FIRST: StorePointId = StorePointId(3);
pub const SECOND: StorePointId = StorePointId(4);

/// Copy `generation` of archive `number`, on the server under test.
pub fn location(store_point: StorePointId, number: u8, generation: u64) -> Location {
    Location { server: ME, store_point, copy: CopyId { guid: ArchiveGuid([number; 16]), generation: at(generation) } }
}

pub struct ArchiveServer {
    running: Option<Running<MemberError>>,
    pub machine: Machine,
    cluster: Cluster,
    pub node: Node,
    pub feed: Connection,
    pub projection: Projection,
    /// The feature level in the answers to heartbeats.
    pub level: Arc<Mutex<Level>>,
    /// The archives that the authority lists for the first store point.
    pub listed: Arc<Mutex<Vec<ListedArchive>>>,
    /// The authority's response to every query for leftovers.
    pub leftovers: Arc<Mutex<Vec<Leftover>>>,
    /// The reports that [`Self::until`] has read.
    pub seen: Vec<Report>,
    reports: mpsc::UnboundedReceiver<Report>,
    signer: TicketSigner,
}

impl ArchiveServer {
    /// Starts a server whose `bursar.toml` is changed by `edit`. It has no store points until [`Self::publish`].
    pub async fn start(edit: impl FnOnce(String) -> String) -> Self {
        Self::join_at(1, edit).await
    }

    /// Starts a server that gets its first projection at this revision.
    pub async fn join_at(revision: u64, edit: impl FnOnce(String) -> String) -> Self {
        let (cluster, machine) = adopted(&[1]).await;
        let settings = machine.root().join("bursar.toml");
        fs::write(&settings, edit(fs::read_to_string(&settings).unwrap())).unwrap();
        let mut node = cluster.node(1).await;
        let (listed, (sender, reports)) = (Arc::<Mutex<Vec<_>>>::default(), mpsc::unbounded_channel());
        let leftovers = Arc::<Mutex<Vec<_>>>::default();
        let (archives, known_leftovers) = (Arc::clone(&listed), Arc::clone(&leftovers));
        let level = Arc::new(Mutex::new(Level::FIRST));
        let ledger_level = Arc::clone(&level);
        node.answer_all_requests(move |request| match request {
            ServerRequest::Heartbeat { .. } => heartbeat_answer(5_000, *ledger_level.lock().unwrap(), false),
            ServerRequest::Archives { store_point, .. } => {
                let archives = if store_point == FIRST { archives.lock().unwrap().clone() } else { Vec::new() };
                ServerResponse::Archives(ArchivePage { archives, next: None })
            }
            ServerRequest::Leftovers(_) => ServerResponse::Leftovers(known_leftovers.lock().unwrap().clone()),
            ServerRequest::ArchiveReports { reports, .. } => {
                // The test may have ended.
                reports.into_iter().for_each(|report| _ = sender.send(report));
                update_recorded()
            }
            _ => update_recorded(),
        });
        let running = Some(machine.run().await);
        let (mut feed, _) = node.follower().await;
        feed.send(full_copy(revision, &fleet(&[1]))).await;
        let signer = TicketSigner::new(&ClusterKey::generate(&SystemEntropy::new()));
        let mut projection = fleet(&[1]);
        projection.store_points = [FIRST, SECOND].map(|id| store_point(id.0, &machine.disk(), DirectoryStatus::Wanted)).into();
        projection.tasks.ticket_key = Some(signer.public_key());
        Self { running, machine, cluster, node, feed, projection, level, listed, leftovers, seen: Vec::new(), reports, signer }
    }

    /// Restarts the server. The authority sends it no events until [`Self::publish`].
    pub async fn restart(&mut self) {
        self.running.take().unwrap().stop().await;
        self.feed.wait_until_closed().await;
        self.running = Some(self.machine.run().await);
        (self.feed, _) = self.node.follower().await;
    }

    /// Replaces the tasks, and sends a full copy of the projection.
    pub async fn publish(&mut self, add: impl FnOnce(&mut Tasks)) {
        let tasks = &mut self.projection.tasks;
        *tasks = Tasks { ticket_key: tasks.ticket_key, ..Tasks::default() };
        add(tasks);
        self.feed.send(full_copy(100, &self.projection)).await;
    }

    pub async fn request(&mut self, action: Action, home: Location) {
        self.publish(|tasks| tasks.archives = [(ArchiveId(1), ArchiveTask { action, home })].into()).await;
    }

    /// Has the server create an archive on the first store point.
    pub async fn create(&mut self, number: u8) -> Location {
        let home = location(FIRST, number, 1);
        self.request(Action::Create, home).await;
        self.expect(Report::Created { copy: home.copy }).await;
        self.publish(|_| {}).await;
        home
    }

    /// Reads reports until `find` returns a value.
    pub async fn until<T>(&mut self, find: impl Fn(&Report) -> Option<T>) -> T {
        within_an_hour(async {
            loop {
                self.seen.push(self.reports.recv().await.unwrap());
                if let Some(found) = self.seen.last().and_then(&find) {
                    return found;
                }
            }
        })
        .await
    }

    pub async fn expect(&mut self, expected: Report) {
        self.until(|report| (*report == expected).then_some(())).await;
    }

    pub async fn client(&self, port: u16, home: Location, access: Access) -> ArchiveClient {
        self.client_with_fence(port, home, access, 2).await
    }

    pub async fn client_with_fence(&self, port: u16, home: Location, access: Access, fence: u64) -> ArchiveClient {
        let expires_at = Timestamp(u64::MAX);
        let ticket = Ticket { archive: ArchiveId(1), home, access, fence: at(fence), reserve_percent: 0, expires_at };
        let endpoint = Endpoint {
            addresses: vec![address(&format!("0.0.0.0:{port}"))],
            cluster: bursar_net::ClusterId::new(&CLUSTER.to_string()).unwrap(),
            server: ME,
            authorities_pem: fs::read_to_string(self.machine.root().join("ca.crt")).unwrap(),
        };
        let (network, transport) = (Arc::new(self.cluster.network.clone()), TlsTransport::new(Arc::new(SystemClock)));
        let mut client = ArchiveClient::connect(network, &transport, endpoint, self.signer.sign(&ticket)).await.unwrap();
        // A real authority places archives only after the server has reported the store point as online.
        let is_unchecked = |error: ClientError| {
            matches!(error.code(), Some(ArchiveRefusalCode::ServerBusy | ArchiveRefusalCode::StorePointOffline))
        };
        let is_checked = async || (!client.list().await.is_err_and(is_unchecked)).then_some(());
        bursar_testing::until(Duration::from_secs(60), "the store point is checked", is_checked).await;
        client
    }

    /// The directory of a copy.
    pub fn path(&self, location: Location) -> PathBuf {
        self.machine.disk().join(directory_name(ME, location.store_point)).join(location.copy.to_string())
    }
}
