//! etcd: a cluster of three nodes with TLS between them, and the part of its gRPC API that the benchmark needs.

use std::{
    future::Future,
    path::{Path, PathBuf},
    pin::Pin,
    process::Command,
    task::{Context as TaskContext, Poll},
};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use hyper::{Request, Response, Uri, body::Incoming, client::conn::http2, http::uri::PathAndQuery};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tonic::{Code, Status, body::Body, client::Grpc};
use tonic_prost::ProstCodec;
use tower_service::Service;

use crate::{
    certificates::Certificates,
    processes::{RunDirectory, Server, free_ports, log_tail},
    system::{Connector, NODES, OBJECTS, Reader, RequestError, System, TIMEOUT, VALUE_BYTES, Writer, dial, until_ok},
    values::Values,
};

/// A running etcd cluster.
pub struct Etcd {
    servers: Vec<Server>,
    nodes: Vec<Node>,
    /// Last, so that the data is deleted after the processes have ended.
    _directory: RunDirectory,
}

/// The command that starts a node.
struct Node {
    program: PathBuf,
    arguments: Vec<String>,
    client_address: String,
    log: PathBuf,
}

impl Node {
    fn start(&self) -> Result<Server> {
        // etcd also reads settings from the environment, so start it with an empty one.
        let path = std::env::var_os("PATH").map(|path| ("PATH", path));
        Server::spawn(Command::new(&self.program).env_clear().envs(path).args(&self.arguments), &self.log)
    }
}

impl Etcd {
    /// Starts a cluster with its data below `data`, waits for a leader, and puts the first value of every key.
    pub async fn start(program: &Path, data: &Path) -> Result<Self> {
        let directory = RunDirectory::new(data, "etcd")?;
        let certificates = Certificates::write(directory.path())?;
        let ports = free_ports(2 * NODES)?;
        let (client_ports, peer_ports) = ports.split_at(NODES);
        let initial_cluster: Vec<_> =
            peer_ports.iter().enumerate().map(|(node, port)| format!("node{node}=https://127.0.0.1:{port}")).collect();
        let initial_cluster = initial_cluster.join(",");

        let nodes: Vec<_> = client_ports
            .iter()
            .zip(peer_ports)
            .enumerate()
            .map(|(node, (client_port, peer_port))| {
                let client_url = format!("http://127.0.0.1:{client_port}");
                let peer_url = format!("https://127.0.0.1:{peer_port}");
                let data = directory.path().join(format!("node{node}"));
                let settings = [
                    ("name", format!("node{node}")),
                    ("data-dir", data.display().to_string()),
                    ("listen-client-urls", client_url.clone()),
                    ("advertise-client-urls", client_url),
                    ("listen-peer-urls", peer_url.clone()),
                    ("initial-advertise-peer-urls", peer_url),
                    ("initial-cluster", initial_cluster.clone()),
                    ("initial-cluster-state", "new".into()),
                    ("peer-cert-file", certificates.certificate.display().to_string()),
                    ("peer-key-file", certificates.key.display().to_string()),
                    ("peer-trusted-ca-file", certificates.authority.display().to_string()),
                    ("peer-client-cert-auth", "true".into()),
                    // With the default of 2 GiB a long run would end with an alarm.
                    ("quota-backend-bytes", (8_u64 << 30).to_string()),
                    ("logger", "zap".into()),
                    ("log-outputs", "stderr".into()),
                ];
                Node {
                    program: program.to_owned(),
                    arguments: settings.map(|(name, value)| format!("--{name}={value}")).into(),
                    client_address: format!("127.0.0.1:{client_port}"),
                    log: directory.path().join(format!("node{node}.log")),
                }
            })
            .collect();

        let servers = nodes.iter().map(Node::start).collect::<Result<_>>()?;
        let etcd = Self { servers, nodes, _directory: directory };
        etcd.fill().await.with_context(|| log_tail(&etcd.nodes[0].log))?;
        Ok(etcd)
    }

    async fn fill(&self) -> Result<()> {
        self.leader().await?;
        let mut writer = self.connector().connect(0).await?;
        let mut values = Values::new();
        for object in 0..OBJECTS {
            writer.write(object, values.value()).await.context("cannot put the first values")?;
        }
        Ok(())
    }

    /// The leader, if all running nodes agree on it.
    async fn agreed_leader(&self) -> Result<usize> {
        let (mut members, mut leaders) = (Vec::new(), Vec::new());
        for (node, settings) in self.nodes.iter().enumerate() {
            // Skip nodes that are down.
            let Ok(mut client) = Client::connect(&settings.client_address).await else { continue };
            let status: StatusResponse = client
                .call("/etcdserverpb.Maintenance/Status", StatusRequest {})
                .await
                .map_err(|status| request_error(&status))?;
            members.push((node, status.header.unwrap_or_default().member_id));
            leaders.push(status.leader);
        }
        leaders.dedup();
        let [leader] = leaders[..] else { bail!("the nodes do not agree on a leader") };
        let node_of_leader = members.iter().find(|(_, member)| *member == leader);
        node_of_leader.map(|(node, _)| *node).context("the leader is not running")
    }
}

impl System for Etcd {
    type Connector = EtcdConnector;

    fn connector(&self) -> EtcdConnector {
        EtcdConnector { addresses: self.nodes.iter().map(|node| node.client_address.clone()).collect() }
    }

    fn servers(&self) -> &[Server] {
        &self.servers
    }

    async fn leader(&self) -> Result<usize> {
        until_ok("etcd has a leader", TIMEOUT, async || self.agreed_leader().await).await
    }

    fn kill(&mut self, node: usize) -> Result<()> {
        self.servers[node].kill()
    }

    fn restart(&mut self, node: usize) -> Result<()> {
        self.servers[node] = self.nodes[node].start()?;
        Ok(())
    }
}

/// Opens client connections to etcd.
#[derive(Clone)]
pub struct EtcdConnector {
    addresses: Vec<String>,
}

impl Connector for EtcdConnector {
    type Client = Client;

    async fn connect(&self, node: usize) -> Result<Client, RequestError> {
        Client::connect(&self.addresses[node]).await
    }
}

impl Writer for Client {
    async fn write(&mut self, object: usize, value: String) -> Result<(), RequestError> {
        let put = PutRequest { key: key(object), value: value.into() };
        let answer: Result<PutResponse, Status> = self.call("/etcdserverpb.KV/Put", put).await;
        answer.map(drop).map_err(|status| request_error(&status))
    }
}

impl Reader for Client {
    async fn read(&mut self, object: usize) -> Result<(), RequestError> {
        let answer = self.call("/etcdserverpb.KV/Range", RangeRequest { key: key(object) }).await;
        let RangeResponse { kvs } = answer.map_err(|status| request_error(&status))?;
        match &kvs[..] {
            [found] if found.value.len() == VALUE_BYTES => Ok(()),
            _ => Err(RequestError::Unexpected(format!("key {object} has the values {kvs:?}"))),
        }
    }
}

fn key(object: usize) -> Bytes {
    format!("bursar-bench/{object:04}").into()
}

/// Maps a gRPC status to a request error. Timeouts and lost leaders are reported as `Unavailable`. A proposal that a follower
/// dropped for lack of a leader is reported as `Unknown`, and only its message identifies it.
fn request_error(status: &Status) -> RequestError {
    let reason = format!("{:?}: {}", status.code(), status.message());
    let is_transport = std::error::Error::source(status).is_some();
    match status.code() {
        _ if is_transport => RequestError::Disconnected(reason),
        Code::Unavailable | Code::ResourceExhausted | Code::DeadlineExceeded => RequestError::Refused(reason),
        Code::Unknown if status.message().contains("proposal dropped") => RequestError::Refused(reason),
        _ => RequestError::Unexpected(reason),
    }
}

/// One HTTP/2 connection for gRPC calls.
pub struct Client {
    grpc: Grpc<Connection>,
}

impl Client {
    async fn connect(address: &str) -> Result<Self, RequestError> {
        let stream = TokioIo::new(dial(address).await?);
        let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.map_err(RequestError::disconnected)?;
        // The next request on the connection reports its end.
        tokio::spawn(async move { drop(connection.await) });
        let origin = Uri::builder().scheme("http").authority(address).path_and_query("/").build();
        let origin = origin.map_err(RequestError::disconnected)?;
        Ok(Self { grpc: Grpc::with_origin(Connection { sender }, origin) })
    }

    async fn call<Message, Reply>(&mut self, method: &'static str, message: Message) -> Result<Reply, Status>
    where
        Message: prost::Message + Send + Sync + 'static,
        Reply: prost::Message + Default + Send + Sync + 'static,
    {
        self.grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
        let codec = ProstCodec::<Message, Reply>::default();
        let answer = self.grpc.unary(tonic::Request::new(message), PathAndQuery::from_static(method), codec).await?;
        Ok(answer.into_inner())
    }
}

/// A hyper connection as the service that tonic needs, without a pool, a queue or reconnections.
struct Connection {
    sender: http2::SendRequest<Body>,
}

impl Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut TaskContext<'_>) -> Poll<Result<(), Self::Error>> {
        self.sender.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.sender.send_request(request))
    }
}

// The messages with only the fields that are used here. Field numbers are from etcd's api/etcdserverpb/rpc.proto.

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

/// Without the field `serializable`, the read is linearizable.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
}

/// From api/mvccpb/kv.proto.
#[derive(Clone, PartialEq, prost::Message)]
struct KeyValue {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    cluster_id: u64,
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
    #[prost(uint64, tag = "4")]
    raft_term: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    /// The id of the leader; 0 if there is none.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn put_request_has_the_encoding_of_etcd() {
        let put = PutRequest { key: "k".into(), value: "vv".into() };
        assert_eq!(put.encode_to_vec(), [0x0a, 1, b'k', 0x12, 2, b'v', b'v']);
    }

    #[test]
    fn range_has_the_encoding_of_etcd() {
        assert_eq!(RangeRequest { key: "k".into() }.encode_to_vec(), [0x0a, 1, b'k']);
        // kvs { key: "k", value: "vv" }, count 1
        let bytes = [0x12, 7, 0x0a, 1, b'k', 0x2a, 2, b'v', b'v', 0x20, 1];
        assert_eq!(RangeResponse::decode(&bytes[..]).unwrap().kvs, [KeyValue { value: "vv".into() }]);
    }

    #[test]
    fn status_is_decoded_with_unknown_fields() {
        // header { member_id: 7 }, version "3.4", db_size 9, leader 7, raft_index 1
        let bytes = [0x0a, 2, 0x10, 7, 0x12, 3, b'3', b'.', b'4', 0x18, 9, 0x20, 7, 0x28, 1];
        let status = StatusResponse::decode(&bytes[..]).unwrap();
        assert_eq!((status.header.unwrap().member_id, status.leader), (7, 7));
    }

    #[test]
    fn only_transient_errors_are_refusals() {
        let transient = [
            Status::unavailable("etcdserver: leader changed"),
            Status::unavailable("etcdserver: request timed out"),
            Status::resource_exhausted("etcdserver: too many requests"),
            Status::unknown("raft proposal dropped"),
        ];
        assert!(transient.iter().all(|status| matches!(request_error(status), RequestError::Refused(_))));
        assert!(matches!(request_error(&Status::unknown("panic")), RequestError::Unexpected(_)));
        assert!(matches!(request_error(&Status::invalid_argument("no key")), RequestError::Unexpected(_)));
        let broken = Status::from_error(std::io::Error::other("reset").into());
        assert!(matches!(request_error(&broken), RequestError::Disconnected(_)));
    }
}
