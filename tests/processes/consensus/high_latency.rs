//! The leader warns if the network latency is too high for its heartbeat, and the cluster continues.

use std::{
    fs, io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bursar_wire::{
    client::Change,
    cluster::{Member, TransferLeadership},
    query::ListQuery,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep_until},
};

use crate::support::{Fleet, free_addresses, site, until, within_timeout};

/// The distant node.
const DISTANT: u64 = 3;
/// The Raft timing of the cluster. A heartbeat may take 750 ms.
const RAFT_SETTINGS: &str = "heartbeat_ms = 400\nelection_ms_min = 4000\nelection_ms_max = 8000";
/// The one-way latency to the distant node. The round trip takes longer than a heartbeat may, but less than the second within
/// which a leader expects another node's time.
const LATENCY: Duration = Duration::from_millis(400);

/// A proxy that adds latency to the connections to an address.
struct LatencyProxy {
    address: String,
    latency_ms: Arc<AtomicU64>,
}

impl LatencyProxy {
    async fn to(address: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let proxy = Self { address: listener.local_addr().expect("its address").to_string(), latency_ms: Arc::default() };
        let latency_ms = Arc::clone(&proxy.latency_ms);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let Ok(server) = TcpStream::connect(&address).await else { continue };
                let ((client_reader, client_writer), (server_reader, server_writer)) = (client.into_split(), server.into_split());
                tokio::spawn(delay(client_reader, server_writer, Arc::clone(&latency_ms)));
                tokio::spawn(delay(server_reader, client_writer, Arc::clone(&latency_ms)));
            }
        });
        proxy
    }

    fn set_latency(&self, latency: Duration) {
        self.latency_ms.store(u64::try_from(latency.as_millis()).expect("a short while"), Ordering::SeqCst);
    }
}

/// Forwards data in order, each part after the delay.
async fn delay(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, latency_ms: Arc<AtomicU64>) -> io::Result<()> {
    let (parts, mut delayed) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let send = async move {
        while let Some((at, part)) = delayed.recv().await {
            sleep_until(at).await;
            to.write_all(&part).await?;
        }
        to.shutdown().await
    };
    let receive = async move {
        let mut buffer = vec![0; 64 << 10];
        loop {
            let length = from.read(&mut buffer).await?;
            let at = Instant::now() + Duration::from_millis(latency_ms.load(Ordering::SeqCst));
            // A closed connection has no more data, and a receiver that is gone takes no more.
            if length == 0 || parts.send((at, buffer[..length].to_vec())).is_err() {
                return Ok(());
            }
        }
    };
    tokio::try_join!(receive, send).map(drop)
}

/// A cluster with slow timing whose distant node is reached through the proxy.
async fn with_latency_proxy() -> (Fleet, LatencyProxy) {
    let mut fleet = Fleet::start();
    fleet.kill_all();
    // The node listens at an unused address that the others do not know, so they must use the proxy.
    let [hidden, ..] = free_addresses(fleet.folder());
    let own = fleet.node(DISTANT).peer.clone();
    let proxy = LatencyProxy::to(hidden.clone()).await;
    for id in fleet.ids() {
        let file = fleet.node(id).dir.join("bursar.toml");
        let settings = fs::read_to_string(&file).expect("the settings");
        let (before, timing) = settings.split_once("[raft]\n").expect("the settings file lists all settings");
        let rest = timing.find("\n[").map_or("", |end| &timing[end..]);
        let mut settings = format!("{before}[raft]\n{RAFT_SETTINGS}\n{rest}");
        if id == DISTANT {
            let (listens, advertises) = settings.split_once("[advertised]").expect("the advertised addresses");
            settings = format!("{}[advertised]{}", listens.replace(&own, &hidden), advertises.replace(&own, &proxy.address));
        }
        fs::write(&file, settings).expect("the settings");
        fleet.restart(id);
    }
    let client = fleet.client();
    until("the others know the proxy's address", async || {
        let members = client.page::<Member>("cluster/members", &ListQuery::default()).await.ok()?.items;
        members.iter().any(|member| member.id == DISTANT && member.peer_address == proxy.address).then_some(())
    })
    .await;
    (fleet, proxy)
}

/// The number of warnings in the other nodes' logs about the latency to the distant node.
fn warnings(fleet: &Fleet) -> usize {
    let expected = [
        format!("node={DISTANT}"),
        "the round trip is too long for the heartbeat interval".into(),
        "raise raft.heartbeat_ms".into(),
    ];
    let logs = fleet.others(DISTANT).into_iter().map(|id| fs::read_to_string(&fleet.node(id).log).expect("the log"));
    logs.map(|log| log.lines().filter(|line| expected.iter().all(|expected| line.contains(expected))).count()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_warns_about_latency_too_high_for_its_heartbeat() {
    let (fleet, proxy) = with_latency_proxy().await;
    if fleet.leader().await == DISTANT {
        let request = TransferLeadership { to: Some(fleet.others(DISTANT)[0]) };
        let client = fleet.client();
        let transfer = client.post("cluster/transfer-leadership", &request, Change::default());
        within_timeout("the leadership is transferred", transfer).await.expect("the leadership is transferred");
    }
    let before = warnings(&fleet);
    proxy.set_latency(LATENCY);
    until("the leader warns about the latency", async || (warnings(&fleet) > before).then_some(())).await;
    fleet.client().post("sites", &site("Bern"), Change::default()).await.expect("the other nodes form a quorum");
}
