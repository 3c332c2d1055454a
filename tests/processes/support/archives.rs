//! A destination with storage servers, store points, devices and archives.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use bursar_archives::{ArchiveClient, ClientError, Endpoint};
use bursar_domain::ServerId;
use bursar_net::{ClusterId, SystemClock, TcpNetwork, TlsTransport};
use bursar_protocol::{ArchiveRefusalCode, ByteRange, ObjectInfo, ObjectName, SignedTicket};
use bursar_wire::{
    archives::{Archive, ArchiveState, ArchiveTicket, PlaceArchive, RequestTicket, TicketAccess},
    client::{Change, Client},
    devices::EnrolledDevice,
    moves::{CreateMove, Move, MoveStage},
    query::{ListQuery, ReadQuery},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Fleet, stderr_of, storage::StorageServer, until};

const ENROLLMENT_KEY: &str = "the enrollment key of the laptops in this test";

/// The objects that an archive must hold.
pub type Objects = BTreeMap<ObjectName, ObjectInfo>;

/// The first destination of a fleet. Balancing is off, and leftover copies are deleted at once.
pub struct Vault {
    pub servers: Vec<StorageServer>,
    pub fleet: Fleet,
    pub client: Client,
    /// The directory of each store point, by id. Store points are numbered server by server, from 1.
    pub directories: BTreeMap<u64, PathBuf>,
}

impl Vault {
    pub async fn new(fleet: Fleet, servers: usize, store_points_each: usize) -> Self {
        fleet.create_destination().await;
        Self::in_first_destination(fleet, servers, store_points_each).await
    }

    /// For a fleet that has a destination, as a demo does.
    pub async fn in_first_destination(fleet: Fleet, servers: usize, store_points_each: usize) -> Self {
        let mut vault = Self { servers: Vec::new(), client: fleet.client(), fleet, directories: BTreeMap::new() };
        vault.prepare_destination(1).await;
        vault.client.post("device-groups", &json!({ "name": "laptops" }), Change::default()).await.expect("a group");
        let key = json!({ "key": ENROLLMENT_KEY });
        vault.client.put("device-groups/1/enrollment-key", &key, Change::default()).await.expect("an enrollment key");
        for number in 1..=servers {
            let server = StorageServer::join(&vault.fleet, &format!("store-{number}")).await;
            vault.add_server(server, store_points_each).await;
        }
        vault
    }

    pub(super) async fn prepare_destination(&self, id: u64) {
        // The disk of the machine may be nearly full.
        let free_space = json!({ "warning_percent": 1, "critical_percent": 0 });
        self.patch(&format!("destinations/{id}"), json!({ "balancing": { "enabled": false }, "free_space": free_space })).await;
        self.set_policy_of(id, 365, 900).await;
    }

    /// Creates the store points of a server that has joined.
    pub async fn add_server(&mut self, server: StorageServer, store_points: usize) {
        for _ in 0..store_points {
            let name = format!("disk-{}", self.directories.len() + 1);
            let path = server.disk().join(&name);
            fs::create_dir(&path).expect("a directory");
            let id = server.create_store_point(&self.fleet, &name, &path).await;
            self.directories.insert(id, path.join(format!("CrashPlanArchive_m{}x{id}", server.id)));
        }
        self.servers.push(server);
    }

    /// Both outputs of an operator command, which must succeed.
    pub fn run(&self, command: &str) -> String {
        let output = self.fleet.run_command(command.split(' '));
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned() + &stderr_of(&output)
    }

    pub async fn patch(&self, path: &str, change: Value) {
        self.client.patch(path, &change, Change::default()).await.expect("the change is made");
    }

    /// Archives are cold for `days`, and expired for as many.
    pub async fn set_policy(&self, days: u32, move_timeout_seconds: u32) {
        self.set_policy_of(1, days, move_timeout_seconds).await;
    }

    async fn set_policy_of(&self, destination: u64, days: u32, move_timeout_seconds: u32) {
        let policy = json!({
            "cold_days": days, "expired_days": days, "cleanup_delay_seconds": 0, "move_timeout_seconds": move_timeout_seconds,
        });
        let path = format!("destinations/{destination}/archive-policy");
        self.client.put(&path, &policy, Change::default()).await.expect("the policy is set");
    }

    /// Limits each move to a rate.
    pub async fn limit_moves(&self, bytes_per_second: Option<u64>) {
        let balancing = json!({ "concurrency": 1, "rate_bytes_per_second": bytes_per_second });
        self.patch("destinations/1", json!({ "balancing": balancing })).await;
    }

    pub async fn start_move(&self, archive: u64, to: u64) -> u64 {
        let created = self.client.post("moves", &CreateMove { archive, to }, Change::default()).await.expect("a move");
        created.json::<Move>().expect("a move").id
    }

    /// Waits until a move has a stage. Panics if it has ended otherwise.
    pub async fn until_stage(&self, id: u64, stage: MoveStage) -> Move {
        until(&format!("move {id} is {stage:?}"), async || {
            let now: Move = read(&self.client, &format!("moves/{id}")).await;
            assert!(now.stage == stage || now.stage.is_active() || now.stage == MoveStage::Switched, "{now:?}");
            (now.stage == stage).then_some(now)
        })
        .await
    }

    pub fn directory_of(&self, archive: &Archive) -> PathBuf {
        self.directories[&archive.home.store_point].join(&archive.home.directory)
    }

    /// Waits until the homes of the archives are the only copies on the disks.
    pub async fn until_only_homes_exist(&self) {
        until("each archive has one copy", async || {
            let mut homes: Vec<_> =
                list::<Archive>(&self.client, "archives", None).await.iter().map(|row| self.directory_of(row)).collect();
            let mut copies: Vec<_> = self.directories.values().flat_map(|directory| subdirectories(directory)).collect();
            homes.sort();
            copies.sort();
            (homes == copies).then_some(())
        })
        .await;
    }
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).expect("the directory of a store point");
    entries.map(|entry| entry.expect("an entry").path()).filter(|path| path.is_dir())
}

pub async fn read<T: DeserializeOwned>(client: &Client, path: &str) -> T {
    client
        .get(path, &ReadQuery::default())
        .await
        .and_then(|answer| answer.json())
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// All pages of a list.
pub async fn list<T: DeserializeOwned>(client: &Client, path: &str, filter: Option<&str>) -> Vec<T> {
    let mut query = ListQuery { filter: filter.map(str::to_owned), limit: Some(1_000), ..ListQuery::default() };
    let mut items = Vec::new();
    loop {
        let page = client.page(path, &query).await.expect("a page");
        items.extend(page.items);
        query.page_token = page.next_page_token;
        if query.page_token.is_none() {
            return items;
        }
    }
}

/// Enrolls the device `laptop-NUMBER`, and waits for its archive.
pub async fn create_archive(client: &Client, number: u64) -> Archive {
    let name = format!("laptop-{number}");
    let secret = format!("the secret with which {name} checks in");
    let device = json!({ "key": ENROLLMENT_KEY, "guid": name, "name": name, "platform": "linux", "apps": [], "secret": secret });
    let enrolled = client.post("devices/enroll", &device, Change::default()).await.expect("the device is enrolled");
    let request = PlaceArchive { device: enrolled.json::<EnrolledDevice>().expect("a device").id, destination: 1 };
    until("the archive is created", async || {
        let placed = client.post("archives", &request, Change::default()).await.expect("the archive is placed");
        placed.json().ok().filter(|archive: &Archive| archive.state == ArchiveState::Active)
    })
    .await
}

/// Gets a ticket, and connects to the archive's server. `None` if the authority or the server cannot be reached.
pub async fn try_connect(client: &Client, archive: u64, access: TicketAccess) -> Option<ArchiveClient> {
    let request = RequestTicket { access, consistency: Default::default() };
    let issued = client.post(&format!("archives/{archive}/tickets"), &request, Change::default()).await.ok()?;
    let ticket: ArchiveTicket = issued.json().expect("a ticket");
    let endpoint = Endpoint {
        addresses: ticket.addresses.iter().map(|address| address.parse().expect("an address")).collect(),
        cluster: ClusterId::new(&ticket.cluster).expect("a cluster id"),
        server: ServerId(ticket.server),
        authorities_pem: ticket.ca_certificates,
    };
    let (transport, signed) = (TlsTransport::new(Arc::new(SystemClock)), SignedTicket::new(ticket.ticket.expose().to_owned()));
    ArchiveClient::connect(Arc::new(TcpNetwork), &transport, endpoint, signed).await.ok()
}

pub async fn connect(client: &Client, archive: u64, access: TicketAccess) -> ArchiveClient {
    until("the archive's server is reached", async || try_connect(client, archive, access).await).await
}

/// Stores an object whose contents depend on its name.
pub async fn put(client: &mut ArchiveClient, name: &str, bytes: usize) -> Result<ObjectInfo, ClientError> {
    let mut contents = format!("{name} ").into_bytes().repeat(bytes / name.len() + 1);
    contents.truncate(bytes);
    let object = ObjectInfo::of(name.parse().expect("an object name"), &contents);
    client.put(&object, &contents[..]).await.map(|()| object)
}

/// Stores objects of these sizes.
pub async fn fill(client: &Client, archive: u64, sizes: &[usize]) -> Objects {
    let mut backup = connect(client, archive, TicketAccess::Backup).await;
    let mut objects = Objects::new();
    for (number, bytes) in sizes.iter().enumerate() {
        let object = put(&mut backup, &format!("{archive}.{number}"), *bytes).await.expect("the object is stored");
        objects.insert(object.name.clone(), object);
    }
    objects
}

/// Restores objects, and compares their sizes and hashes.
pub async fn assert_restorable(client: &Client, archive: u64, objects: &Objects) {
    let mut restore = connect(client, archive, TicketAccess::Restore).await;
    for (name, object) in objects {
        // A ticket can reach a server before the event with the key for it. Like the reference client, this retries then.
        let contents = until("the server is no longer busy", async || {
            let mut contents = Vec::new();
            match restore.get(name, ByteRange::ALL, &mut contents).await {
                Ok(_) => Some(contents),
                Err(error) if error.code() == Some(ArchiveRefusalCode::ServerBusy) => None,
                Err(error) => panic!("archive {archive}, {name}: {error}"),
            }
        })
        .await;
        assert_eq!(ObjectInfo::of(name.clone(), &contents), *object, "archive {archive}");
    }
}
