//! A storage server with one archive, and an empty store point as the target of its moves.

use std::{
    fmt::Debug,
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use async_trait::async_trait;
use bursar_archives::{
    ArchiveClient, ArchiveService, ArchiveStore, Batching, ClientError, Copied, CopyError, Endpoint, Host, HostedStorePoint,
    LinkFiles, MirrorHost, Mirrors, Pair, Repositories, RepositoryHost, Source, TermsFiles, copy,
};
use bursar_domain::{
    ArchiveGuid, ArchiveId, Cursor, DestinationId, Epoch, MoveId, RepositoryName, Revision, ServerId, StorePointId,
    archive::{CopyId, Damage, Generation, Location, TicketKey},
    archive_move::Route,
    server::Addresses,
    store_point::Quota,
};
use bursar_net::{
    Address, Blocking, ClusterKey, Dialer, DiskVolumes, Folder, Member, Network, NodeKey, ShutdownTrigger, TlsTransport, Volumes,
};
use bursar_protocol::{
    Access, ArchiveRefusalCode, ByteRange, ObjectInfo, SignedTicket, TICKET_LIFETIME_MS, Ticket, TicketSigner,
};
use bursar_testing::{ClusterCa, MemoryNetwork, TaskBlocking, TestClock};
use tempfile::TempDir;
use tokio::{
    io::{AsyncWriteExt, DuplexStream, duplex},
    task::JoinHandle,
};

use crate::faults::{Fault, Faults};

pub const MIB: usize = 1 << 20;
pub const MOVE: MoveId = MoveId(1);
pub const HOME: Location = location(1, 5);
pub const ROUTE: Route = Route { from: HOME, to: location(2, 10), bytes: 0, rate_bytes_per_second: None, reserve_percent: 0 };

pub const fn generation(revision: u64) -> Generation {
    Cursor { epoch: Epoch(1), revision: Revision(revision) }
}

pub const fn location(number: u64, revision: u64) -> Location {
    let copy = CopyId { guid: ArchiveGuid([7; 16]), generation: generation(revision) };
    Location { server: ServerId(number), store_point: StorePointId(number), copy }
}

/// The transfer port of a server in the in-memory network.
pub fn address(server: ServerId) -> Address {
    format!("127.0.0.{}:4286", server.0).parse().unwrap()
}

pub fn signer(seed: u8) -> TicketSigner {
    TicketSigner::new(&ClusterKey::from_bytes(&[seed; 32]).unwrap())
}

/// Bytes without a period, which depend on the name.
pub fn object(name: &str, size: usize) -> (ObjectInfo, Vec<u8>) {
    let mut contents = vec![0; size];
    blake3::Hasher::new().update(name.as_bytes()).finalize_xof().fill(&mut contents);
    (ObjectInfo::of(name.parse().unwrap(), &contents), contents)
}

#[track_caller]
pub fn code<T: Debug>(result: Result<T, ClientError>) -> ArchiveRefusalCode {
    let error = result.unwrap_err();
    error.code().unwrap_or_else(|| panic!("not a refusal: {error}"))
}

pub fn damaged(count: u64, first: &str) -> Option<Damage> {
    Some(Damage::Objects { count, first: first.to_owned() })
}

/// A store point, with the mirrors of its inventories on another disk.
pub struct Disk {
    pub directory: TempDir,
    pub mirrors: TempDir,
    pub faults: Faults,
    pub mirror_faults: Faults,
    pub store: ArchiveStore,
    /// That of the next process.
    pub batching: Batching,
}

impl Disk {
    pub fn new(blocking: Arc<dyn Blocking>) -> Self {
        let (directory, mirrors, [faults, mirror_faults]) =
            (TempDir::new().unwrap(), TempDir::new().unwrap(), Default::default());
        let store = ArchiveStore::with_duplicates(blocking, opener(&directory, &faults), opener(&mirrors, &mirror_faults));
        Self { directory, mirrors, faults, mirror_faults, store, batching: Batching::default() }
    }

    /// For the store point, and for the directory of the duplicates.
    pub fn set_faults_of_both(&self, fault: Fault) {
        self.faults.set(fault);
        self.mirror_faults.set(fault);
    }

    /// The store of a new process.
    pub fn reopen(&self) -> ArchiveStore {
        let (open, open_mirrors) = (opener(&self.directory, &self.faults), opener(&self.mirrors, &self.mirror_faults));
        ArchiveStore::with_duplicates(Arc::new(TaskBlocking), open, open_mirrors).with_batching(self.batching)
    }

    /// For the store point and the duplicates.
    pub fn set_fault(&self, fault: Fault) {
        self.faults.set(fault);
        self.mirror_faults.set(fault);
    }

    pub fn snapshot(&self) -> TempDir {
        let snapshot = TempDir::new().unwrap();
        copy_contents(self.directory.path(), snapshot.path());
        snapshot
    }

    /// The disk returns in an older state.
    pub fn roll_back(&self, snapshot: &TempDir) {
        fs::remove_dir_all(self.directory.path()).unwrap();
        copy_contents(snapshot.path(), self.directory.path());
    }

    pub fn remove(&self, relative: &str) {
        fs::remove_file(self.path(relative)).unwrap();
    }

    pub fn path(&self, relative: &str) -> PathBuf {
        self.directory.path().join(relative)
    }

    pub fn names(&self, relative: &str) -> Vec<String> {
        DiskVolumes.open(&self.path(relative)).unwrap().names("").unwrap()
    }

    /// Inverts a byte of a file, whose header has 56 bytes.
    pub fn damage(&self, relative: &str, offset: usize) {
        let mut bytes = fs::read(self.path(relative)).unwrap();
        bytes[offset] ^= 0xff;
        fs::write(self.path(relative), bytes).unwrap();
    }
}

fn opener(directory: &TempDir, faults: &Faults) -> impl Fn() -> io::Result<Box<dyn Folder>> + use<> {
    let (path, faults) = (directory.path().to_owned(), faults.clone());
    move || Ok(faults.wrap(DiskVolumes.open(&path)?))
}

pub fn copy_contents(from: &Path, to: &Path) {
    assert!(std::process::Command::new("cp").arg("-RT").args([from, to]).status().unwrap().success());
}

pub struct Projection {
    pub hosted: Mutex<HostedStorePoint>,
    pub route: Mutex<Option<Route>>,
    pub pair: Mutex<Option<Pair>>,
    pub mirror_rate: Mutex<Option<u64>>,
    /// Set while the server is cut off from the authority.
    pub reachable_peers: Mutex<Option<Vec<ServerId>>>,
    allows_journals: AtomicBool,
    home: Location,
    dialer: Dialer,
}

#[async_trait]
impl Host for Projection {
    fn ticket_key(&self) -> Option<TicketKey> {
        Some(signer(1).public_key())
    }

    fn store_point(&self, id: StorePointId) -> Option<HostedStorePoint> {
        (id == self.home.store_point).then(|| self.hosted.lock().unwrap().clone())
    }

    fn active_move(&self, id: MoveId) -> Option<Route> {
        self.route.lock().unwrap().filter(|_| id == MOVE)
    }

    fn allows_journals(&self) -> bool {
        self.allows_journals.load(Ordering::Relaxed)
    }

    async fn pair(&self, id: MoveId) -> Option<Pair> {
        self.pair.lock().unwrap().filter(|pair| pair.id == id)
    }
}

#[async_trait]
impl RepositoryHost for Projection {
    fn membership(&self) -> Option<(DestinationId, Epoch)> {
        Some((DestinationId(1), self.home.copy.generation.epoch))
    }

    fn peers(&self) -> Vec<ServerId> {
        self.reachable_peers.lock().unwrap().clone().unwrap_or_default()
    }

    fn transfer_port(&self, peer: ServerId, _attempt: usize) -> Option<(Dialer, Address)> {
        Some((self.dialer.clone(), address(peer)))
    }

    async fn find_home(&self, _repository: RepositoryName) -> Result<Option<ServerId>, String> {
        if self.reachable_peers.lock().unwrap().is_some() {
            std::future::pending().await
        }
        Ok(Some(self.home.server))
    }
}

impl MirrorHost for Projection {
    fn transfer_ports(&self, addresses: &Addresses) -> (Dialer, Vec<Address>) {
        (self.dialer.clone(), vec![addresses.primary.to_string().parse().unwrap()])
    }

    fn mirror_rate(&self) -> Option<u64> {
        *self.mirror_rate.lock().unwrap()
    }
}

pub struct Server {
    pub disk: Disk,
    pub target: Disk,
    pub projection: Arc<Projection>,
    pub clock: Arc<TestClock>,
    pub endpoint: Endpoint,
    pub repositories: Repositories,
    pub mirrors: Mirrors,
    pub links: Arc<LinkFiles>,
    pub terms: Arc<TermsFiles>,
    network: Arc<dyn Network>,
    ca: Arc<ClusterCa>,
    _own_files: [TempDir; 2],
    _shutdown: ShutdownTrigger,
}

/// A put that waits for its last byte.
pub struct PendingPut {
    input: DuplexStream,
    last: u8,
    put: JoinHandle<Result<(), ClientError>>,
}

impl PendingPut {
    pub async fn finish(mut self) -> Result<(), ClientError> {
        self.input.write_all(&[self.last]).await.unwrap();
        self.put.await.unwrap()
    }
}

impl Server {
    pub async fn start() -> Self {
        let clock = Arc::new(TestClock::paused());
        let ca = Arc::new(ClusterCa::new(clock.clone()));
        let server = Self::serve(HOME, Arc::new(MemoryNetwork::default()), ca, clock).await;
        server.disk.store.create(HOME.copy).await.unwrap();
        server
    }

    /// Another server of the same cluster, whose store point is empty.
    pub async fn start_other(&self, home: Location) -> Self {
        Self::serve(home, Arc::clone(&self.network), Arc::clone(&self.ca), Arc::clone(&self.clock)).await
    }

    async fn serve(home: Location, network: Arc<dyn Network>, ca: Arc<ClusterCa>, clock: Arc<TestClock>) -> Self {
        let blocking = Arc::new(TaskBlocking);
        let (disk, target) = (Disk::new(blocking.clone()), Disk::new(blocking.clone()));
        let hosted =
            HostedStorePoint { store: disk.store.clone(), is_online: true, accepts_backups: true, quota: Quota::Unlimited };
        let (me, address) = (Member::server(home.server.0), address(home.server));
        let credentials = ca.credentials(me, &NodeKey::generate().unwrap());
        let projection = Arc::new(Projection {
            hosted: Mutex::new(hosted),
            route: Mutex::default(),
            pair: Mutex::default(),
            mirror_rate: Mutex::default(),
            reachable_peers: Mutex::default(),
            allows_journals: AtomicBool::new(false),
            home,
            dialer: ca.dialer(Arc::clone(&network), &credentials, ca.local_node(me, [1; 16])),
        });
        let _own_files = [TempDir::new().unwrap(), TempDir::new().unwrap()];
        let links = LinkFiles::new(blocking.clone(), opener(&_own_files[0], &Faults::default()));
        let terms = TermsFiles::new(blocking, opener(&_own_files[1], &Faults::default()));
        let mirrors = Mirrors::new(home.server, projection.clone(), clock.clone(), links.clone(), terms.clone());
        let (service, repositories) =
            ArchiveService::with_repositories(home.server, projection.clone(), clock.clone(), terms.clone());
        let service = Arc::new(service.with_mirrors(mirrors.clone()));
        let listener = network.bind(&address).await.unwrap();
        let (_shutdown, _) = ca.serve(listener, &credentials, ca.local_node(me, [1; 16]), service.clone(), service);
        let endpoint = Endpoint {
            addresses: vec![address],
            cluster: ca.authority.cluster().clone(),
            server: home.server,
            authorities_pem: ca.authority.certificate_pem().to_owned(),
        };
        Self {
            disk,
            target,
            projection,
            clock,
            endpoint,
            repositories,
            mirrors,
            links,
            terms,
            network,
            ca,
            _own_files,
            _shutdown,
        }
    }

    pub fn home(&self) -> CopyId {
        self.projection.home.copy
    }

    /// The cluster reaches feature level 7.
    pub fn allow_journals(&self) {
        self.projection.allows_journals.store(true, Ordering::Relaxed);
    }

    pub fn configure(&self, change: impl FnOnce(&mut HostedStorePoint)) {
        change(&mut self.projection.hosted.lock().unwrap());
    }

    /// As the authority issues it during the move.
    pub fn ticket(&self, access: Access) -> Ticket {
        let expires_at = self.clock.now().plus_ms(TICKET_LIFETIME_MS);
        Ticket {
            archive: ArchiveId(1),
            home: self.projection.home,
            access,
            fence: ROUTE.to.copy.generation,
            reserve_percent: 0,
            expires_at,
        }
    }

    pub async fn connect(&self, endpoint: Endpoint, ticket: SignedTicket) -> Result<ArchiveClient, ClientError> {
        ArchiveClient::connect(Arc::clone(&self.network), &TlsTransport::new(self.clock.clone()), endpoint, ticket).await
    }

    pub async fn client_with(&self, ticket: Ticket) -> ArchiveClient {
        self.connect(self.endpoint.clone(), signer(1).sign(&ticket)).await.unwrap()
    }

    pub async fn client(&self, access: Access) -> ArchiveClient {
        self.client_with(self.ticket(access)).await
    }

    pub async fn put(&self, name: &str, size: usize) -> Result<ObjectInfo, ClientError> {
        let (info, contents) = object(name, size);
        self.client(Access::Backup).await.put(&info, &contents[..]).await.map(|()| info)
    }

    /// Returns when the server has accepted the upload.
    pub async fn begin_put(&self, name: &str, size: usize) -> PendingPut {
        let ((info, contents), (mut input, output)) = (object(name, size), duplex(size / 2));
        let mut client = self.client(Access::Backup).await;
        let put = tokio::spawn(async move { client.put(&info, output).await });
        input.write_all(&contents[..size - 1]).await.unwrap();
        PendingPut { input, last: contents[size - 1], put }
    }

    pub async fn get(&self, name: &str, range: ByteRange) -> Result<Vec<u8>, ClientError> {
        let mut contents = Vec::new();
        self.client(Access::Restore).await.get(&name.parse().unwrap(), range, &mut contents).await.map(|_| contents)
    }

    pub async fn delete(&self, name: &str) -> Result<(), ClientError> {
        self.client(Access::Backup).await.delete(&name.parse().unwrap()).await
    }

    /// Continues with the store of a new process.
    pub fn restart(&mut self) {
        self.disk.store = self.disk.reopen();
        self.configure(|hosted| hosted.store = self.disk.store.clone());
    }

    pub async fn damage(&self) -> Option<Damage> {
        self.disk.store.damage(self.home()).await.unwrap()
    }

    /// This server as the source for another one.
    pub fn source_for(&self, server: ServerId) -> Source {
        let me = Member::server(server.0);
        let credentials = self.ca.credentials(me, &NodeKey::generate().unwrap());
        let dialer = self.ca.dialer(Arc::clone(&self.network), &credentials, self.ca.local_node(me, [2; 16]));
        Source::Remote { dialer, address: self.endpoint.addresses[0].clone() }
    }

    pub async fn copy_to(
        &self,
        target: &ArchiveStore,
        route: Route,
        progress: impl Fn(u64) + Send + Sync,
    ) -> Result<Copied, CopyError> {
        *self.projection.route.lock().unwrap() = Some(route);
        copy(MOVE, route, self.source_for(route.to.server), target, Quota::Unlimited, progress).await
    }

    pub async fn copy(&self) -> Result<Copied, CopyError> {
        self.copy_to(&self.target.store, ROUTE, |_| {}).await
    }
}

/// The path of an object in the home.
pub fn file(name: &str) -> String {
    format!("{}/object.{name}", HOME.copy)
}
