//! Transfer of artifacts between machines.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_artifacts::{ArtifactStore, TransferError, fetch, read_remote, serve};
use bursar_net::{
    Address, Admission, ClusterId, Credentials, Dialer, FRAME_BYTES_MAX, FrameError, FrameReader, FrameWriter, Hello, Lane,
    LaneHandler, Link, LocalNode, Member, Network, NodeKey, PeerIdentity, Refusal, ShutdownTrigger, StoreId, VerifiedIdentity,
    frame::frames,
};
use bursar_protocol::{FileRequest, FileResponse};
use bursar_testing::{ClusterCa, MemoryNetwork, TIMEOUT, TestClock};
use bytes::Bytes;
use tokio::{
    io::duplex,
    time::{Instant, sleep},
};

use crate::support::{Machine, artifact, contents};

/// Serves the files of a store to all members.
struct Port(ArtifactStore);

#[async_trait]
impl LaneHandler for Port {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        serve(&self.0, hello.from.unwrap(), reader, writer).await;
    }
}

impl Admission for Port {
    fn admit(&self, _hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        Ok(())
    }
}

/// Authority node 1, which has artifacts.
struct Source {
    machine: Machine,
    address: Address,
    network: MemoryNetwork,
    ca: ClusterCa,
    _serving: ShutdownTrigger,
}

impl Source {
    async fn new() -> Self {
        let (machine, network, ca) = (Machine::new(), MemoryNetwork::default(), ClusterCa::new(Arc::new(TestClock::default())));
        let address: Address = "10.0.0.1:4283".parse().unwrap();
        let (credentials, me) = identity(&ca, Member::authority(1));
        let listener = network.bind(&address).await.unwrap();
        let [admission, lanes] = [(); 2].map(|()| Arc::new(Port(machine.store.clone())));
        let (trigger, _) = ca.serve(listener, &credentials, me, admission, lanes);
        Self { machine, address, network, ca, _serving: trigger }
    }

    /// Opens connections of a member.
    fn dialer(&self, member: Member) -> Dialer {
        let (credentials, me) = identity(&self.ca, member);
        self.ca.dialer(Arc::new(self.network.clone()), &credentials, me)
    }

    async fn connect(&self) -> Link {
        self.connect_with(&self.dialer(Member::authority(2))).await
    }

    async fn connect_with(&self, dialer: &Dialer) -> Link {
        dialer.dial(&self.address, Member::authority(1), None, Lane::Files, TIMEOUT).await.unwrap()
    }
}

fn identity(ca: &ClusterCa, member: Member) -> (Credentials, LocalNode) {
    (ca.credentials(member, &NodeKey::generate().unwrap()), ca.local_node(member, [member.id as u8; 16]))
}

#[tokio::test]
async fn interrupted_transfer_continues_at_the_stored_bytes() {
    let (source, target, contents) = (Source::new().await, Machine::new(), contents(500_000));
    let artifact = source.machine.put(&contents).await;
    let mut link = source.connect().await;
    tokio::select! {
        ended = fetch(&target.store, &artifact, &mut link) => panic!("the transfer was not interrupted: {ended:?}"),
        stored_bytes = target.store.wait_for(&artifact, 1) => assert!(stored_bytes.unwrap() < artifact.bytes),
    }
    drop(link);
    let before = target.store.stored_bytes(&artifact).await.unwrap();
    assert!(before > 0 && before < artifact.bytes, "{before}");
    // If it started again, the store would refuse the first part.
    assert!(fetch(&target.store, &artifact, &mut source.connect().await).await.unwrap());
    assert_eq!(target.store.read(&artifact, 0, contents.len()).await.unwrap(), contents);
}

#[tokio::test]
async fn one_connection_transfers_several_artifacts() {
    let (source, target) = (Source::new().await, Machine::new());
    let stored = [source.machine.put(&contents(10)).await, source.machine.put(&contents(200_000)).await];
    let (missing, incomplete) = (artifact(&contents(20)), artifact(&contents(30)));
    source.machine.store.write(&incomplete, 0, contents(30).slice(..10)).await.unwrap();
    let mut link = source.connect().await;
    for (artifact, is_fetched) in [(missing, false), (stored[0], true), (incomplete, false), (stored[1], true), (stored[1], true)]
    {
        assert_eq!(fetch(&target.store, &artifact, &mut link).await.unwrap(), is_fetched);
        assert_eq!(target.store.stored_bytes(&artifact).await.unwrap(), if is_fetched { artifact.bytes } else { 0 });
    }
}

#[tokio::test]
async fn remote_artifact_is_read_without_storing_it() {
    let (source, contents) = (Source::new().await, contents(200_000));
    let stored = source.machine.put(&contents).await;
    for (offset, bytes_max, expected) in [
        (0, 5, contents.slice(..5)),
        (1_000, 600_000, contents.slice(1_000..601_000)),
        (799_999, 600_000, contents.slice(799_999..)),
        (800_000, 5, Bytes::new()),
    ] {
        let read = read_remote(source.connect().await, &stored, offset, bytes_max).await.unwrap();
        assert!(read == expected, "{} bytes at {offset}", read.len());
    }
    let missing = artifact(&contents[1..]);
    assert!(read_remote(source.connect().await, &missing, 0, 5).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn receiver_that_does_not_read_is_disconnected() {
    let (source, contents) = (Source::new().await, contents(2_000_000));
    let artifact = source.machine.put(&contents).await;
    let mut link = source.connect().await;
    link.writer.send(&FileRequest { sha256: artifact.sha256, offset: 0 }).await.unwrap();
    sleep(Duration::from_secs(31)).await;
    let mut received = 0;
    let end = loop {
        match link.reader.receive::<FileResponse>().await {
            Ok(FileResponse::Part(part)) => received += part.len() as u64,
            Ok(FileResponse::End) => panic!("all parts were sent"),
            Err(error) => break error,
        }
    };
    assert!(matches!(end, FrameError::Closed) && received < artifact.bytes, "{received} bytes, {end}");
}

#[tokio::test(start_paused = true)]
async fn machine_that_does_not_read_delays_no_other() {
    const CONNECTIONS: usize = 100;
    let (source, contents) = (Source::new().await, contents(500_000));
    let artifact = source.machine.put(&contents).await;
    let dialer = source.dialer(Member::server(7));
    let mut unread = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut link = source.connect_with(&dialer).await;
        link.writer.send(&FileRequest { sha256: artifact.sha256, offset: 0 }).await.unwrap();
        unread.push(link);
    }
    let started = Instant::now();
    for member in [Member::server(8), Member::authority(2)] {
        let (target, mut link) = (Machine::new(), source.connect_with(&source.dialer(member)).await);
        assert!(fetch(&target.store, &artifact, &mut link).await.unwrap());
    }
    // The clock advances only while all tasks wait, at first until the unread parts time out.
    assert!(started.elapsed() < Duration::from_secs(30), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn silent_peer_ends_the_transfer() {
    let (target, artifact) = (Machine::new(), artifact(&contents(10)));
    let (near, _silent) = duplex(1_000);
    let (reader, writer) = frames(Box::new(near), FRAME_BYTES_MAX);
    let peer = PeerIdentity { member: Member::authority(1), cluster: ClusterId::new("c1").unwrap() };
    let mut link = Link { peer, store: StoreId([1; 16]), reader, writer };
    let ended = fetch(&target.store, &artifact, &mut link).await;
    assert!(matches!(ended, Err(TransferError::Timeout(_))), "{ended:?}");
}
