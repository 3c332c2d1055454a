//! `bursar storage-server run`: the server waits until it is added, runs as a member, and exits on a signal or after its removal.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command, sync::Arc};

use async_trait::async_trait;
use bursar_domain::{AuthorityNodeId, ServerId};
use bursar_net::{
    Address, Admission, Caller, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Member, Network, NodeKey, PinnedConnector,
    Refusal, RefusalCode, StoreId, SystemClock, TcpNetwork, TlsPinnedConnector, VerifiedIdentity, frame::frames,
};
use bursar_protocol::{JoinRequest, JoinResponse, Membership};
use bursar_testing::{CLUSTER, ClusterCa};
use bursar_wire::ConnectionString;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::time::Instant;

use crate::support::{
    BURSAR, TIMEOUT, free_addresses,
    program::{Background, Diagnosis, bursar, doctor},
    until,
};

const SERVER: ServerId = ServerId(7);

/// A machine with a storage server on its own ports.
struct Machine {
    folder: TempDir,
    addresses: [Address; 3],
    connection_string: ConnectionString,
}

impl Machine {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let license = folder.path().join("license.key");
        fs::write(&license, "BURSAR-00000-00000-00000").expect("the license key");
        fs::set_permissions(&license, fs::Permissions::from_mode(0o600)).expect("the license key");
        let addresses = free_addresses(folder.path());
        let [peer, transfer, control] = &addresses;
        let init = ["storage-server", "init", "--name", "store-7", "--license-key-file", license.to_str().expect("a text")];
        let ports = ["--primary-address", control, "--listen-peer", peer, "--listen-transfer", transfer];
        let listen = ["--listen-control", control, "--dir"];
        let made = bursar(&[&init[..], &ports, &listen].concat(), &folder.path().join("server"));
        let line = String::from_utf8(made.stdout).expect("a text");
        let connection_string =
            ConnectionString::decode(line.trim_end()).unwrap_or_else(|error| panic!("{error}: {made:?}", made = made.stderr));
        Self { folder, addresses: addresses.map(|text| text.parse().expect("an address")), connection_string }
    }

    fn dir(&self) -> PathBuf {
        self.folder.path().join("server")
    }

    fn control(&self) -> &Address {
        &self.addresses[2]
    }

    fn run(&self) -> Background {
        let mut command = Command::new(BURSAR);
        command.args(["storage-server", "run", "--dir"]).arg(self.dir());
        Background::start_with_empty_log(&mut command, &self.folder.path().join("server.log"))
    }

    /// Sends a request as an authority node would that has the connection string. `None` if the server does not answer.
    async fn send_join_request(&self, request: &JoinRequest) -> Option<JoinResponse> {
        let stream = TcpNetwork.connect(self.control()).await.ok()?;
        let connector = TlsPinnedConnector::new(Arc::new(SystemClock));
        let stream = connector.connect_self_signed(stream, self.connection_string.certificate).await.ok()?;
        let (reader, writer) = frames(stream, 64 * 1024);
        Caller::new(reader, writer, 1).call(request, Instant::now() + TIMEOUT).await.ok()
    }
}

/// Refuses every caller as removed.
struct RefuseAll;

impl Admission for RefuseAll {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Err(Refusal { code: RefusalCode::RemovedNode, reason: "it was removed".into(), remedy: "none".into() })
    }
}

#[async_trait]
impl LaneHandler for RefuseAll {
    async fn serve(&self, _hello: Hello, _reader: FrameReader, _writer: FrameWriter) {
        unreachable!("every caller is refused")
    }
}

/// Runs the doctor without blocking the authority, which runs in this process and may have to answer it.
async fn run_doctor(machine: &Machine) -> Diagnosis {
    let dir = machine.dir();
    tokio::task::spawn_blocking(move || doctor(&dir)).await.expect("the doctor does not panic")
}

#[tokio::test]
async fn server_is_adopted_runs_alone_and_exits_when_removed() {
    let (machine, ca) = (Machine::new(), ClusterCa::new(Arc::new(SystemClock)));
    let mut run = machine.run();
    let secret = machine.connection_string.secret.hash();
    let request = JoinRequest::Introduce { secret, probe: Vec::new() };
    let answer = until("the server waits for the authority", async || machine.send_join_request(&request).await).await;
    let JoinResponse::Introduced(introduced) = answer else { panic!("{answer:?}") };

    let second = bursar(&["storage-server", "run", "--dir"], &machine.dir());
    let messages = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(second.status.code() == Some(1) && messages.contains(&format!("pid {}", run.pid())), "{messages}");

    run.signal(Signal::TERM);
    assert_eq!(run.ended().await.code(), Some(0), "{}", run.messages());
    let mut run = machine.run();
    let folder = tempfile::tempdir().expect("a temporary directory");
    let authority: Address = free_addresses(folder.path())[0].parse().expect("an address");
    let membership = Box::new(Membership {
        cluster: CLUSTER,
        server: SERVER,
        ca_certificate: ca.authority.certificate_pem().to_owned(),
        certificate: ca.certify(Member::server(SERVER.0), &introduced.certificate_request),
        authority: BTreeMap::from([(AuthorityNodeId(1), authority.clone())]),
    });
    let request = JoinRequest::Adopt { secret, membership };
    let answer = until("the server waits again", async || machine.send_join_request(&request).await).await;
    assert_eq!(answer, JoinResponse::Adopted);

    // The server serves all its ports without an authority node, also after a restart.
    let node = ca.local_node(Member::authority(1), [1; 16]);
    let credentials = ca.credentials(node.member, &NodeKey::generate().expect("a key"));
    let dialer = ca.dialer(Arc::new(TcpNetwork), &credentials, node.clone());
    let guid = Some(StoreId(machine.connection_string.guid.0));
    for signal in [Signal::INT, Signal::TERM] {
        for address in &machine.addresses {
            until("the port is served", async || {
                dialer.dial(address, Member::server(SERVER.0), guid, Lane::Probe, TIMEOUT).await.ok()
            })
            .await;
        }
        run.signal(signal);
        assert_eq!(run.ended().await.code(), Some(0), "{}", run.messages());
        run = machine.run();
    }
    let refused = bursar(&["storage-server", "connection-string", "--dir"], &machine.dir());
    let messages = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(refused.status.code() == Some(1) && messages.contains("already a member of a cluster"), "{messages}");

    // Without an authority node it cannot be determined whether the server is still a member.
    until("the server runs again", async || {
        dialer.dial(machine.control(), Member::server(SERVER.0), guid, Lane::Probe, TIMEOUT).await.ok()
    })
    .await;
    let undecided = run_doctor(&machine).await.of("authority").clone();
    assert!(
        undecided.passed && undecided.warning && undecided.detail.contains("server 7 is still a member cannot be determined"),
        "{undecided:?}"
    );

    let listener = TcpNetwork.bind(&authority).await.expect("a free port");
    let (refusing, _serving) = ca.serve(listener, &credentials, node, Arc::new(RefuseAll), Arc::new(RefuseAll));
    assert_eq!(run.ended().await.code(), Some(4), "{}", run.messages());
    assert!(run.messages().contains("bursar storage-server init"), "{}", run.messages());
    // The doctor queries the authority. If no node answers, it reports the refusal that the server recorded in its last run.
    let answered = run_doctor(&machine).await.of("authority").clone();
    assert!(!answered.passed && answered.detail.starts_with("authority node 1 at "), "{answered:?}");
    refusing.request();
    until("the authority has stopped listening", async || TcpNetwork.connect(&authority).await.err()).await;
    let unanswered = run_doctor(&machine).await.of("authority").clone();
    assert!(
        !unanswered.passed && unanswered.detail.starts_with("no authority node answers, but in its last run"),
        "{unanswered:?}"
    );
    for finding in [&answered, &unanswered] {
        assert!(
            finding.detail.contains("archives stay on its disks") && finding.detail.contains("may be deleted"),
            "{finding:?}"
        );
    }
}
