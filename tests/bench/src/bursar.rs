//! Bursar: the cluster that `bursar demo` starts, and the part of its REST API that the benchmark needs.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;
use tokio::task::JoinSet;

use crate::{
    demo::{Demo, DemoProcess},
    http::Client,
    load::Workload,
    processes::{RunDirectory, Server, log_tail},
    system::{Connector, NODES, OBJECTS, Reader, RequestError, System, TIMEOUT, Writer, until_ok, within},
    values::Values,
};

/// A running demo with the destinations for the benchmark.
pub struct Bursar {
    servers: Vec<Server>,
    program: PathBuf,
    nodes: Vec<DemoProcess>,
    connector: BursarConnector,
    /// Last, so that the data is deleted after the processes have ended.
    _directory: RunDirectory,
}

impl Bursar {
    /// Starts a demo with its data below `data`, and creates the destinations.
    pub async fn start(program: &Path, data: &Path) -> Result<Self> {
        let directory = RunDirectory::new(data, "bursar")?;
        let mut demo = Demo::start(program, directory.path(), 0).await?;
        demo.processes.retain(|process| process.role == "authority");
        ensure!(demo.processes.len() == NODES, "the demo has {} authority nodes, not {NODES}", demo.processes.len());
        let servers = demo.processes.iter().map(|process| Server::adopt(process.pid)).collect::<Result<_>>()?;
        let addresses: Vec<_> =
            demo.processes.iter().map(|process| process.api_address().map(str::to_owned)).collect::<Result<_>>()?;
        let connector = BursarConnector::open(addresses, &demo.token).await.with_context(|| log_tail(&demo.processes[0].log))?;
        Ok(Self { servers, program: program.to_owned(), nodes: demo.processes, connector, _directory: directory })
    }

    /// The Raft term of the first node.
    pub async fn term(&self) -> Result<u64> {
        let status: ClusterStatus = self.connector.connect(0).await?.client.get("/api/v1/status").await?;
        Ok(status.node.term)
    }

    /// The leader according to the first node that knows it.
    async fn reported_leader(&self) -> Result<usize> {
        let leader = self.connector.reported_leader().await?;
        self.nodes.iter().position(|node| node.id == leader).with_context(|| format!("no node of the demo has the id {leader}"))
    }
}

impl System for Bursar {
    type Connector = BursarConnector;

    fn connector(&self) -> BursarConnector {
        self.connector.clone()
    }

    fn servers(&self) -> &[Server] {
        &self.servers
    }

    async fn leader(&self) -> Result<usize> {
        until_ok("Bursar has a leader", TIMEOUT, async || self.reported_leader().await).await
    }

    fn kill(&mut self, node: usize) -> Result<()> {
        self.servers[node].kill()
    }

    fn restart(&mut self, node: usize) -> Result<()> {
        self.servers[node] = self.nodes[node].restart(&self.program)?;
        Ok(())
    }
}

/// Opens client connections to Bursar.
#[derive(Clone)]
pub struct BursarConnector {
    shared: Arc<Shared>,
}

struct Shared {
    /// `host:port` of each node's API.
    addresses: Vec<String>,
    /// The value of the Authorization header.
    authorization: String,
    /// The site of all destinations.
    site: u64,
    /// The path of each of the [`OBJECTS`] destinations.
    destinations: Vec<String>,
}

impl BursarConnector {
    /// Creates the destinations at the first site.
    async fn open(addresses: Vec<String>, token: &str) -> Result<Self> {
        let authorization = format!("Bearer {token}");
        let mut client = Client::connect(&addresses[0], &authorization).await?;
        let sites: Page<Site> = client.get("/api/v1/sites").await.context("cannot list the sites")?;
        let site = sites.items.first().context("the demo has no site")?.id;
        let mut values = Values::new();
        let mut destinations = Vec::with_capacity(OBJECTS);
        for number in 0..OBJECTS {
            destinations.push(create_destination(&mut client, site, number, values.value()).await?);
        }
        Ok(Self { shared: Arc::new(Shared { addresses, authorization, site, destinations }) })
    }

    /// Creates further destinations until there are `total`. Call it only once.
    pub async fn grow_to(&self, total: usize) -> Result<()> {
        const CLIENTS: usize = 128;
        let mut clients = JoinSet::new();
        for index in 0..CLIENTS {
            let BursarClient { mut client, shared } = self.connect(index % self.shared.addresses.len()).await?;
            clients.spawn(async move {
                let mut values = Values::new();
                for number in (OBJECTS + index..total).step_by(CLIENTS) {
                    create_destination(&mut client, shared.site, number, values.value()).await?;
                }
                anyhow::Ok(())
            });
        }
        while let Some(client) = clients.join_next().await {
            client.context("a client panicked")??;
        }
        Ok(())
    }

    /// The id of the leader, from the first node that answers and knows it.
    async fn reported_leader(&self) -> Result<u64> {
        for node in 0..self.shared.addresses.len() {
            let Ok(mut client) = self.connect(node).await else { continue };
            let status: Result<ClusterStatus, _> = client.client.get("/api/v1/status").await;
            match status {
                Ok(ClusterStatus { leader: Some(leader), .. }) => return Ok(leader),
                Ok(ClusterStatus { leader: None, .. }) | Err(RequestError::Refused(_) | RequestError::Disconnected(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        anyhow::bail!("no node knows a leader")
    }
}

/// Creates a destination and returns its path.
async fn create_destination(client: &mut Client, site: u64, number: usize, description: String) -> Result<String> {
    let body = json!({ "name": destination_name(number), "site": site, "description": description });
    let path = within(TIMEOUT, client.create("/api/v1/destinations", &body)).await;
    path.with_context(|| format!("cannot create destination {number}"))
}

/// All numbers have five digits, so that none is a substring of another name.
fn destination_name(number: usize) -> String {
    format!("Benchmark {number:05}")
}

impl Connector for BursarConnector {
    type Client = BursarClient;

    async fn connect(&self, node: usize) -> Result<BursarClient, RequestError> {
        let client = Client::connect(&self.shared.addresses[node], &self.shared.authorization).await?;
        Ok(BursarClient { client, shared: self.shared.clone() })
    }
}

/// One connection to one node.
pub struct BursarClient {
    client: Client,
    shared: Arc<Shared>,
}

impl Writer for BursarClient {
    async fn write(&mut self, object: usize, value: String) -> Result<(), RequestError> {
        // The value needs no escaping: it contains only letters, digits, dashes and underscores.
        let body = format!(r#"{{"description":"{value}"}}"#);
        let answer = self.client.send(Method::PATCH, &self.shared.destinations[object], body.into()).await?;
        answer.expect(StatusCode::OK).map(drop)
    }
}

impl Reader for BursarClient {
    async fn read(&mut self, object: usize) -> Result<(), RequestError> {
        let answer = self.client.send(Method::GET, &self.shared.destinations[object], Bytes::new()).await?;
        answer.expect(StatusCode::OK).map(drop)
    }
}

/// Lists of destinations with a filter by name that selects one random destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameFilter {
    /// The whole name.
    Equality,
    /// The number in the name.
    Substring,
}

impl NameFilter {
    /// The name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Equality => "equality",
            Self::Substring => "substring",
        }
    }
}

impl Workload<BursarClient> for NameFilter {
    async fn send(self, client: &mut BursarClient, values: &mut Values) -> Result<(), RequestError> {
        let number = values.object();
        let name = destination_name(number);
        let path = match self {
            Self::Equality => format!("/api/v1/destinations?filter=name%3D{}", name.replace(' ', "%20")),
            Self::Substring => format!("/api/v1/destinations?filter=name~{number:05}"),
        };
        let page: Page<Destination> = client.client.get(&path).await?;
        match &page.items[..] {
            [found] if found.name == name => Ok(()),
            items => Err(RequestError::Unexpected(format!("{path} selects {} destinations, not just {name}", items.len()))),
        }
    }
}

#[derive(Deserialize)]
struct Destination {
    name: String,
}

/// A page of a list.
#[derive(Deserialize)]
pub struct Page<T> {
    pub items: Vec<T>,
}

#[derive(Deserialize)]
struct Site {
    id: u64,
}

#[derive(Deserialize)]
struct ClusterStatus {
    leader: Option<u64>,
    node: NodeStatus,
}

#[derive(Deserialize)]
struct NodeStatus {
    term: u64,
}

#[cfg(test)]
mod tests {
    use std::{
        collections::BTreeMap,
        sync::{
            Mutex,
            atomic::{AtomicUsize, Ordering},
        },
    };

    use http_body_util::{BodyExt, Full};
    use hyper::{
        Request, Response,
        body::Incoming,
        header::{AUTHORIZATION, LOCATION},
        server::conn::http1 as server,
        service::service_fn,
    };
    use hyper_util::rt::TokioIo;
    use tokio::net::TcpListener;

    use super::*;

    /// A mock of the API that the benchmark uses. It records the requests.
    #[derive(Default)]
    struct MockApi {
        connections: AtomicUsize,
        descriptions: Mutex<BTreeMap<String, String>>,
        names: Mutex<Vec<String>>,
        /// The status of PATCH responses, if not 200.
        patch_status: Mutex<Option<StatusCode>>,
    }

    impl MockApi {
        async fn listen() -> (Arc<Self>, String) {
            let api = Arc::new(Self::default());
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let shared_api = api.clone();
            tokio::spawn(async move {
                loop {
                    let (stream, _) = listener.accept().await.unwrap();
                    shared_api.connections.fetch_add(1, Ordering::Relaxed);
                    let api = shared_api.clone();
                    let service = service_fn(move |request| api.clone().answer(request));
                    tokio::spawn(server::Builder::new().serve_connection(TokioIo::new(stream), service));
                }
            });
            (api, address)
        }

        async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, !> {
            let (head, body) = request.into_parts();
            assert_eq!(head.headers[AUTHORIZATION], "Bearer secret");
            let body = body.collect().await.unwrap().to_bytes();
            let json: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
            let path = head.uri.path().to_owned();
            let response = Response::builder();
            let (response, text) = match (head.method.as_str(), path.as_str()) {
                ("GET", "/api/v1/sites") => (response, json!({ "items": [{ "id": 7, "name": "Berlin" }] }).to_string()),
                ("GET", "/api/v1/status") => (response, json!({ "leader": 2, "node": { "term": 1 } }).to_string()),
                ("POST", "/api/v1/destinations") => {
                    assert_eq!((json["site"].as_u64(), json["name"].is_string()), (Some(7), true));
                    self.names.lock().unwrap().push(json["name"].as_str().unwrap().into());
                    let mut descriptions = self.descriptions.lock().unwrap();
                    let path = format!("/api/v1/destinations/{}", descriptions.len() + 1);
                    descriptions.insert(path.clone(), json["description"].as_str().unwrap().into());
                    (response.status(201).header(LOCATION, path), "{}".into())
                }
                ("GET", "/api/v1/destinations") => {
                    let filter = head.uri.query().unwrap().replace("%3D", "=").replace("%20", " ");
                    let selects = |name: &&String| match filter.strip_prefix("filter=name~") {
                        Some(part) => name.contains(part),
                        None => filter.strip_prefix("filter=name=") == Some(name),
                    };
                    let names = self.names.lock().unwrap();
                    let items: Vec<_> = names.iter().filter(selects).map(|name| json!({ "name": name })).collect();
                    (response, json!({ "items": items }).to_string())
                }
                ("PATCH", path) => match *self.patch_status.lock().unwrap() {
                    Some(status) => (response.status(status), json!({ "code": "mocked" }).to_string()),
                    None => {
                        let new = json["description"].as_str().unwrap().to_owned();
                        let old = self.descriptions.lock().unwrap().insert(path.to_owned(), new.clone());
                        assert_ne!(old.expect("the destination exists"), new);
                        (response, "{}".into())
                    }
                },
                other => panic!("unexpected request: {other:?}"),
            };
            Ok(response.body(Full::new(text.into())).unwrap())
        }
    }

    #[tokio::test]
    async fn each_client_uses_one_connection() {
        let (api, address) = MockApi::listen().await;
        let connector = BursarConnector::open(vec![address], "secret").await.unwrap();
        assert_eq!(api.descriptions.lock().unwrap().len(), OBJECTS);

        let mut writer = connector.connect(0).await.unwrap();
        let mut values = Values::new();
        for object in 0..10 {
            let value = values.value();
            writer.write(object, value.clone()).await.unwrap();
            assert!(api.descriptions.lock().unwrap().values().any(|description| *description == value));
        }
        assert_eq!(api.connections.load(Ordering::Relaxed), 2, "one connection creates the destinations, one writes");
        assert_eq!(connector.reported_leader().await.unwrap(), 2);
    }

    #[tokio::test]
    async fn filters_select_one_destination_after_growth() {
        let (api, address) = MockApi::listen().await;
        let connector = BursarConnector::open(vec![address], "secret").await.unwrap();
        connector.grow_to(1_300).await.unwrap();
        api.names.lock().unwrap().sort();
        assert_eq!(*api.names.lock().unwrap(), (0..1_300).map(destination_name).collect::<Vec<_>>());

        let (mut client, mut values) = (connector.connect(0).await.unwrap(), Values::new());
        for filter in [NameFilter::Equality, NameFilter::Substring] {
            filter.send(&mut client, &mut values).await.unwrap();
        }
        api.names.lock().unwrap().clear();
        let error = NameFilter::Equality.send(&mut client, &mut values).await.unwrap_err();
        assert!(matches!(error, RequestError::Unexpected(_)), "{error}");
    }

    #[tokio::test]
    async fn only_overload_and_a_missing_quorum_are_refusals() {
        let (api, address) = MockApi::listen().await;
        let connector = BursarConnector::open(vec![address], "secret").await.unwrap();
        let mut writer = connector.connect(0).await.unwrap();
        for (status, refusal) in [(429, true), (503, true), (500, false), (404, false), (202, false)] {
            *api.patch_status.lock().unwrap() = Some(StatusCode::from_u16(status).unwrap());
            let error = writer.write(0, Values::new().value()).await.unwrap_err();
            assert!(error.to_string().contains("mocked"));
            assert_eq!(matches!(error, RequestError::Refused(_)), refusal, "{status}: {error}");
            assert_eq!(matches!(error, RequestError::Unexpected(_)), !refusal, "{status}: {error}");
        }
    }

    #[tokio::test]
    async fn closed_port_is_a_lost_connection() {
        let (_, address) = MockApi::listen().await;
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().to_string();
        let error = Client::connect(&closed, "Bearer secret").await.err().unwrap();
        assert!(error.ends_connection(), "{error}");
        assert!(Client::connect(&address, "Bearer secret").await.is_ok());
    }
}
