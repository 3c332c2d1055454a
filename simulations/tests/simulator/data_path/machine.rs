//! A storage server without its agent, on simulated disks.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bursar_archives::{
    ArchiveService, ArchiveStore, Batching, Host, HostedStorePoint, LinkFiles, MirrorHost, Mirrors, Pair, Repositories,
    RepositoryHost, Source, TermsFiles,
};
use bursar_domain::{
    DestinationId, Epoch, MoveId, RepositoryName, ServerId, StorePointId,
    archive::{CopyId, Location, TicketKey},
    archive_move::Route,
    server::Addresses,
    store_point::Quota,
};
use bursar_net::{
    Acceptor, Address, ConnectionLimits, ConnectionMeter, Connector, Dialer, Entropy, Folder, LocalNode, Member, Network,
    NodeKey, PeerPort, ShutdownTrigger, Transport, Volumes, serve_peers, shutdown_channel,
};
use bursar_simulations::{
    disk::{Disks, Snapshot},
    plaintext::Plaintext,
    random::RandomStreams,
    trace::Trace,
};
use bursar_testing::{ClusterCa, MemoryNetwork, TaskBlocking, TestClock};

use super::{
    history::Harm,
    model::{Object, Objects},
    trap::{FileAccess, Trap},
};

pub const SERVERS: [ServerId; 3] = [ServerId(1), ServerId(2), ServerId(3)];
const STORE_POINT: &str = "/store";
const DUPLICATES: &str = "/inventories";
const STRAY_SUFFIX: &str = ".bak";
const DISK_BYTES: u64 = 1 << 40;
const FRAME_BYTES_MAX: usize = 4 << 20;
/// So that most objects need several chunks, most listings several pages, and most copies have files inside and outside of shards.
const BATCHING: Batching = Batching { bytes: 48, objects: 2, listed_objects: 1 };

struct Identity {
    node: LocalNode,
    acceptor: Arc<dyn Acceptor>,
    connector: Arc<dyn Connector>,
}

/// Certificates would take longer than a history.
static IDENTITIES: LazyLock<[Identity; 3]> = LazyLock::new(|| {
    let authority = ClusterCa::new(Arc::new(TestClock::default()));
    SERVERS.map(|server| {
        let member = Member::server(server.0);
        let credentials = authority.credentials(member, &NodeKey::generate().unwrap());
        Identity {
            node: authority.local_node(member, [1; 16]),
            acceptor: Plaintext.accept_members(&credentials).unwrap(),
            connector: Plaintext.connect_to_members(&credentials).unwrap(),
        }
    })
});

pub fn index_of(server: ServerId) -> usize {
    server.0 as usize - 1
}

pub fn address_of(server: ServerId) -> Address {
    format!("127.0.0.{}:4286", server.0).parse().unwrap()
}

/// What all machines share.
#[derive(Default)]
pub struct World {
    pub network: Arc<MemoryNetwork>,
    pub trap: Arc<Trap>,
    pub active_move: Mutex<Option<Route>>,
    pub leftover: Mutex<Option<Pair>>,
    run_ids: Arc<Counter>,
}

/// It takes the place of random numbers, so that a history can be repeated.
#[derive(Default)]
struct Counter(AtomicU64);

impl Entropy for Counter {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.copy_from_slice(&self.0.fetch_add(1, Ordering::Relaxed).to_be_bytes());
    }
}

pub struct Machine {
    pub server: ServerId,
    pub disks: Disks,
    pub clock: Arc<TestClock>,
    pub process: Process,
    world: Arc<World>,
}

pub struct Process {
    pub files: Arc<FileAccess>,
    pub store: ArchiveStore,
    pub terms: Arc<TermsFiles>,
    pub links: Arc<LinkFiles>,
    pub repositories: Repositories,
    pub mirrors: Mirrors,
    host: Arc<Projection>,
    shutdown: Option<ShutdownTrigger>,
}

impl Machine {
    pub async fn start(server: ServerId, world: &Arc<World>) -> Self {
        let name = server.to_string();
        let disks = Disks::new(&name, DISK_BYTES, RandomStreams::of_seed(1).stream(&name), Trace::begin(None), || {});
        disks.mount(Path::new(STORE_POINT), DISK_BYTES);
        let root = disks.volumes().open(Path::new("/")).unwrap();
        for directory in ["inventories", "terms", "links"] {
            root.create(directory).unwrap();
        }
        root.sync().unwrap();
        let clock = Arc::new(TestClock::paused());
        let process = Process::start(server, &disks, &clock, world).await;
        Self { server, disks, clock, process, world: Arc::clone(world) }
    }

    /// Starts the process again if it has ended.
    pub async fn recover(&mut self) {
        if !self.process.files.is_alive() {
            self.process.shutdown = None;
            self.disks.power_on();
            self.process = Process::start(self.server, &self.disks, &self.clock, &self.world).await;
        }
    }

    pub fn write_back_duplicates(&self) {
        write_back(&*self.disks.volumes().open(Path::new(DUPLICATES)).unwrap());
    }

    pub fn revert_store_point(&self, snapshot: Snapshot) {
        self.process.files.cut_power();
        self.disks.roll_back(Path::new(STORE_POINT), snapshot);
    }

    pub fn save_store_point(&self) -> Snapshot {
        self.disks.snapshot(Path::new(STORE_POINT))
    }

    pub fn reach(&self, copy: Location) -> Source {
        self.process.host.reach(copy, 0).unwrap()
    }

    /// The objects whose bytes are in a file of the copy, whatever its header and the bookkeeping say.
    pub fn intact_objects(&self, copy: CopyId) -> Objects {
        let files = self.object_files(copy);
        Object::ALL.into_iter().filter(|object| files.iter().any(|file| file.has(*object))).collect()
    }

    /// Damages each intact file of the object, and returns whether there was one.
    pub fn damage(&self, copy: CopyId, object: Object, harm: Harm) -> bool {
        let mut files = self.object_files(copy);
        files.retain(|file| file.has(object));
        for ObjectFile { directory, name, bytes } in &files {
            let folder = self.disks.volumes().open(directory).unwrap();
            let path = directory.join(name);
            match harm {
                Harm::Remove => folder.remove(name).unwrap(),
                Harm::Truncate => {
                    folder.remove(name).unwrap();
                    folder.write_new(name, &bytes[..bytes.len() - 1]).unwrap();
                }
                Harm::FlipContents => self.disks.flip_bit(&path, 8 * (bytes.len() as u64 - 10)).unwrap(),
                Harm::FlipHeader => self.disks.flip_bit(&path, 8 * 20).unwrap(),
            }
            folder.sync().unwrap();
        }
        !files.is_empty()
    }

    /// Returns the name of the new file, if the object has an intact one.
    pub fn add_stray_file(&self, copy: CopyId, object: Object) -> Option<String> {
        let original = self.object_files(copy).into_iter().rfind(|file| file.has(object))?;
        let stray = format!("{}{STRAY_SUFFIX}", original.name);
        self.folder(copy).write_new(&stray, &original.bytes).ok()?;
        Some(stray)
    }

    fn object_files(&self, copy: CopyId) -> Vec<ObjectFile> {
        let root = directory_of(copy);
        let shards = self.folder(copy).names("shard.").unwrap();
        let mut files = Vec::new();
        for directory in shards.iter().map(|shard| root.join(shard)).chain([root.clone()]) {
            let folder = self.disks.volumes().open(&directory).unwrap();
            for name in folder.names("object.").unwrap().into_iter().filter(|name| !name.ends_with(STRAY_SUFFIX)) {
                files.push(ObjectFile { directory: directory.clone(), bytes: folder.read(&name, usize::MAX).unwrap(), name });
            }
        }
        files
    }

    pub fn folder(&self, copy: CopyId) -> Box<dyn Folder> {
        self.disks.volumes().open(&directory_of(copy)).unwrap()
    }
}

pub fn write_back(folder: &dyn Folder) {
    for name in folder.names("").unwrap() {
        folder.open_file(&name).unwrap().sync().unwrap();
    }
    folder.sync().unwrap();
}

fn directory_of(copy: CopyId) -> PathBuf {
    Path::new(STORE_POINT).join(copy.to_string())
}

struct ObjectFile {
    directory: PathBuf,
    name: String,
    bytes: Vec<u8>,
}

impl ObjectFile {
    fn has(&self, object: Object) -> bool {
        self.bytes.ends_with(object.contents())
    }
}

impl Process {
    async fn start(server: ServerId, disks: &Disks, clock: &Arc<TestClock>, world: &Arc<World>) -> Self {
        let Identity { node, acceptor, connector } = &IDENTITIES[index_of(server)];
        let files = FileAccess::new(disks, &world.trap);
        let blocking = Arc::new(TaskBlocking);
        let store = ArchiveStore::with_duplicates(blocking.clone(), files.opener(STORE_POINT), files.opener(DUPLICATES));
        let store = store.with_batching(BATCHING).with_entropy(world.run_ids.clone());
        let terms = TermsFiles::new(blocking.clone(), files.opener("/terms"));
        let links = LinkFiles::new(blocking, files.opener("/links"));
        let dialer = Dialer {
            network: world.network.clone(),
            connector: Arc::clone(connector),
            me: node.clone(),
            frame_bytes_max: FRAME_BYTES_MAX,
        };
        let host = Arc::new(Projection { server, store: store.clone(), dialer, world: Arc::clone(world) });
        let mirrors = Mirrors::new(server, host.clone(), clock.clone(), links.clone(), terms.clone());
        let (service, repositories) = ArchiveService::with_repositories(server, host.clone(), clock.clone(), terms.clone());
        let service = Arc::new(service.with_mirrors(mirrors.clone()));

        let listener = world.network.bind(&address_of(server)).await.unwrap();
        let port = PeerPort { me: node.clone(), admission: service.clone(), lanes: service, frame_bytes_max: FRAME_BYTES_MAX };
        let limits = ConnectionLimits { handshake_timeout: Duration::from_secs(5), ..ConnectionLimits::default() };
        let (trigger, shutdown) = shutdown_channel();
        tokio::spawn(serve_peers(listener, Arc::clone(acceptor), limits, ConnectionMeter::new(), port, shutdown));
        Self { files, store, terms, links, repositories, mirrors, host, shutdown: Some(trigger) }
    }
}

struct Projection {
    server: ServerId,
    store: ArchiveStore,
    dialer: Dialer,
    world: Arc<World>,
}

#[async_trait]
impl Host for Projection {
    fn ticket_key(&self) -> Option<TicketKey> {
        None
    }

    fn store_point(&self, id: StorePointId) -> Option<HostedStorePoint> {
        let hosted =
            HostedStorePoint { store: self.store.clone(), is_online: true, accepts_backups: true, quota: Quota::Unlimited };
        (id.0 == self.server.0).then_some(hosted)
    }

    fn active_move(&self, _id: MoveId) -> Option<Route> {
        *self.world.active_move.lock().unwrap()
    }

    async fn pair(&self, _id: MoveId) -> Option<Pair> {
        *self.world.leftover.lock().unwrap()
    }

    fn reach(&self, copy: Location, _attempt: usize) -> Result<Source, String> {
        let remote = Source::Remote { dialer: self.dialer.clone(), address: address_of(copy.server) };
        Ok(if copy.server == self.server { Source::Local(self.store.clone()) } else { remote })
    }
}

/// The device knows where the home is, so no server forwards a request.
#[async_trait]
impl RepositoryHost for Projection {
    fn membership(&self) -> Option<(DestinationId, Epoch)> {
        Some((DestinationId(1), Epoch(1)))
    }

    fn peers(&self) -> Vec<ServerId> {
        Vec::new()
    }

    fn transfer_port(&self, _peer: ServerId, _attempt: usize) -> Option<(Dialer, Address)> {
        None
    }

    async fn find_home(&self, _repository: RepositoryName) -> Result<Option<ServerId>, String> {
        Ok(Some(self.server))
    }
}

impl MirrorHost for Projection {
    fn transfer_ports(&self, addresses: &Addresses) -> (Dialer, Vec<Address>) {
        (self.dialer.clone(), vec![addresses.primary.to_string().parse().unwrap()])
    }

    fn mirror_rate(&self) -> Option<u64> {
        None
    }
}
