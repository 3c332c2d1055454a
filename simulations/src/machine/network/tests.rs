use std::net::IpAddr;
use std::time::Duration;

use bursar_net::{Address, BoxedStream, Listener, Network};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::*;

const PORT: u16 = 4_000;
const BUFFER_BYTES: usize = 64 << 10;

/// Two machines at the first site, and one at the second site, ten milliseconds away.
struct Machines {
    internet: Internet,
    near: HostId,
    far: HostId,
    neighbour: HostId,
}

fn machines() -> Machines {
    let distances = Distances { latency_ms: vec![vec![1, 10], vec![10, 1]], jitter_ms: 2, buffer_bytes: BUFFER_BYTES };
    let internet = Internet::new(distances, RandomStreams::of_seed(7), Trace::begin(None));
    tokio::spawn(internet.run_delivery());
    let near = internet.attach("near", 0);
    let far = internet.attach("far", 1);
    let neighbour = internet.attach("neighbour", 0);
    Machines { internet, near, far, neighbour }
}

impl Machines {
    async fn listen(&self) -> Box<dyn Listener> {
        self.internet.of(self.far).bind(&at("0.0.0.0")).await.unwrap()
    }

    /// A connection from near to far.
    async fn pair(&self) -> (BoxedStream, BoxedStream) {
        let listener = self.listen().await;
        let dialled = self.internet.of(self.near).connect(&at("far")).await.unwrap();
        let (accepted, remote) = listener.accept().await.unwrap();
        assert_eq!(remote.ip(), IpAddr::from(self.internet.address_of(self.near)));
        (dialled, accepted)
    }

    fn both_ways(&self) -> [(HostId, HostId); 2] {
        [(self.near, self.far), (self.far, self.near)]
    }
}

fn at(host: &str) -> Address {
    Address::new(host, PORT).unwrap()
}

fn reading(mut stream: BoxedStream, length: usize) -> JoinHandle<io::Result<(Vec<u8>, Instant)>> {
    tokio::spawn(async move {
        let mut bytes = vec![0; length];
        stream.read_exact(&mut bytes).await?;
        // Keep the stream open for a while, so that closing it does not interfere.
        tokio::time::sleep(Duration::from_secs(300)).await;
        Ok((bytes, Instant::now() - Duration::from_secs(300)))
    })
}

/// The result of a write followed by a read to the end.
async fn outcome(stream: &mut BoxedStream) -> Result<(), io::ErrorKind> {
    let written = stream.write_all(b"request").await;
    let mut rest = Vec::new();
    written.and(stream.read_to_end(&mut rest).await.map(|_| ())).map_err(|error| error.kind())
}

#[tokio::test(start_paused = true)]
async fn bytes_arrive_in_order_after_the_link_latency() {
    let machines = machines();
    let (mut dialled, mut accepted) = machines.pair().await;
    let sent: Vec<u8> = (0..200_000_u32).map(|number| (number % 251) as u8).collect();
    let begun = Instant::now();
    let expected = sent.clone();
    tokio::spawn(async move { dialled.write_all(&sent).await });
    let mut received = Vec::new();
    accepted.read_to_end(&mut received).await.unwrap();
    assert_eq!(received, expected);
    assert!(begun.elapsed() >= Duration::from_millis(10 + 2 * 20), "the buffer was full three times: {:?}", begun.elapsed());
}

#[tokio::test(start_paused = true)]
async fn vectored_writes_and_buffered_reads_are_not_split() {
    let machines = machines();
    let (mut dialled, mut accepted) = machines.pair().await;
    let slices = [b"one, ".as_slice(), b"two, ", b"three, "].map(io::IoSlice::new);
    assert_eq!(dialled.write_vectored(&slices).await.unwrap(), 17);
    let mut buffer = [0; 64];
    assert_eq!(accepted.read(&mut buffer).await.unwrap(), 17);

    dialled.write_all(b"four, ").await.unwrap();
    dialled.write_all(b"five").await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(accepted.read(&mut buffer[17..]).await.unwrap(), 10);
    assert_eq!(&buffer[..27], b"one, two, three, four, five");
}

#[tokio::test(start_paused = true)]
async fn each_end_can_close_its_direction_alone() {
    let machines = machines();
    let (mut dialled, mut accepted) = machines.pair().await;
    dialled.shutdown().await.unwrap();
    assert_eq!(accepted.read(&mut [0; 8]).await.unwrap(), 0);
    accepted.write_all(b"still here").await.unwrap();
    drop(accepted);
    let mut received = String::new();
    dialled.read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "still here");
    assert_eq!(dialled.write(b"more").await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
}

#[tokio::test(start_paused = true)]
async fn full_buffer_blocks_the_writer() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    let filled = timeout(Duration::from_secs(20), dialled.write_all(&vec![1; BUFFER_BYTES + 1])).await;
    assert!(filled.is_err(), "the write exceeded the buffer");
    let _read = reading(accepted, BUFFER_BYTES);
    timeout(Duration::from_secs(1), dialled.write_all(&[1])).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn connect_and_bind_errors_match_the_kernel() {
    let machines = machines();
    let network = machines.internet.of(machines.near);
    let refused = network.connect(&at("far")).await.err().unwrap();
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    assert!(network.connect(&at("unknown")).await.err().unwrap().to_string().contains("failed to lookup"));
    assert_eq!(network.connect(&at("10.9.9.9")).await.err().unwrap().kind(), io::ErrorKind::HostUnreachable);
    assert_eq!(network.bind(&at("far")).await.err().unwrap().kind(), io::ErrorKind::AddrNotAvailable);
    let _held = machines.listen().await;
    let taken = machines.internet.of(machines.far).bind(&at("far")).await.err().unwrap();
    assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
}

#[tokio::test(start_paused = true)]
async fn loopback_listener_is_reachable_only_locally() {
    let machines = machines();
    let far = machines.internet.of(machines.far);
    let listener = far.bind(&at("127.0.0.1")).await.unwrap();
    let refused = machines.internet.of(machines.near).connect(&at("far")).await.err().unwrap();
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    let begun = Instant::now();
    let address = at("localhost");
    let (dialled, accepted) = tokio::join!(far.connect(&address), listener.accept());
    assert!(dialled.is_ok() && accepted.is_ok());
    assert_eq!(begun.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn ephemeral_port_is_reported_and_released() {
    let machines = machines();
    let far = machines.internet.of(machines.far);
    let any = Address::new("0.0.0.0", 0).unwrap();
    let (one, other) = (far.bind(&any).await.unwrap(), far.bind(&any).await.unwrap());
    assert_ne!(one.local_address().unwrap().port(), other.local_address().unwrap().port());
    let address = Address::from(one.local_address().unwrap());
    let waiting = machines.internet.of(machines.near).connect(&address).await.unwrap();
    drop(one);
    let mut waiting = waiting;
    assert_eq!(outcome(&mut waiting).await, Err(io::ErrorKind::ConnectionReset), "it was never accepted");
    far.bind(&address).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn healed_partition_delivers_held_bytes() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    let cut = machines.internet.impair(machines.both_ways(), Impairment::Cut);
    let begun = Instant::now();
    dialled.write_all(b"one").await.unwrap();
    let read = reading(accepted, 6);
    tokio::time::sleep(Duration::from_secs(10)).await;
    machines.internet.repair(cut);
    dialled.write_all(b"two").await.unwrap();
    let (received, at) = read.await.unwrap().unwrap();
    assert_eq!(received, b"onetwo", "bytes held back keep their order");
    assert!((Duration::from_secs(10)..Duration::from_secs(12)).contains(&(at - begun)), "{:?}", at - begun);
}

#[tokio::test(start_paused = true)]
async fn connect_hangs_during_a_partition_and_then_succeeds() {
    let machines = machines();
    let _listener = machines.listen().await;
    let cut = machines.internet.impair(machines.both_ways(), Impairment::Cut);
    let network = machines.internet.of(machines.near);
    let begun = Instant::now();
    let address = at("far");
    let mut attempt = network.connect(&address);
    assert!(timeout(Duration::from_secs(20), &mut attempt).await.is_err());
    machines.internet.repair(cut);
    assert!(timeout(Duration::from_secs(12), &mut attempt).await.unwrap().is_ok(), "the connection request was retransmitted");
    machines.internet.impair(machines.both_ways(), Impairment::Cut);
    let gave_up = network.connect(&address).await.err().unwrap();
    assert_eq!(gave_up.kind(), io::ErrorKind::TimedOut);
    assert!(begun.elapsed() > Duration::from_secs(127));
}

#[tokio::test(start_paused = true)]
async fn partition_can_affect_one_direction() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    machines.internet.impair([(machines.far, machines.near)], Impairment::Cut);
    dialled.write_all(b"there").await.unwrap();
    let (received, _) = reading(accepted, 5).await.unwrap().unwrap();
    assert_eq!(received, b"there");
    assert_eq!(outcome(&mut dialled).await, Err(io::ErrorKind::TimedOut), "the keepalive failed");
}

#[tokio::test(start_paused = true)]
async fn overlapping_partitions_end_independently() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    let first = machines.internet.impair(machines.both_ways(), Impairment::Cut);
    let second = machines.internet.impair(machines.both_ways(), Impairment::Cut);
    dialled.write_all(b"x").await.unwrap();
    let read = reading(accepted, 1);
    machines.internet.repair(first);
    machines.internet.repair(first);
    tokio::time::sleep(Duration::from_secs(5)).await;
    let begun = Instant::now();
    machines.internet.repair(second);
    assert!(read.await.unwrap().unwrap().1 > begun, "the other partition still held it back");
}

#[tokio::test(start_paused = true)]
async fn partition_does_not_affect_other_machines() {
    let machines = machines();
    let listener = machines.listen().await;
    machines.internet.impair(machines.both_ways(), Impairment::Cut);
    let (dialled, accepted) =
        tokio::join!(async { machines.internet.of(machines.neighbour).connect(&at("far")).await }, listener.accept());
    assert!(dialled.is_ok() && accepted.is_ok());
}

#[tokio::test(start_paused = true)]
async fn slow_link_limits_latency_and_throughput() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    machines.internet.impair(machines.both_ways(), Impairment::Slow { added_ms: 500, bytes_per_second: 10_000 });
    let begun = Instant::now();
    dialled.write_all(&[1; 20_000]).await.unwrap();
    let (_, at) = reading(accepted, 20_000).await.unwrap().unwrap();
    assert!((Duration::from_millis(2_510)..Duration::from_millis(2_520)).contains(&(at - begun)), "{:?}", at - begun);
}

#[tokio::test(start_paused = true)]
async fn queued_bytes_arrive_once_a_link_is_fast_again() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    let slow = machines.internet.impair(machines.both_ways(), Impairment::Slow { added_ms: 500, bytes_per_second: 10 });
    for byte in 0..200 {
        dialled.write_all(&[byte]).await.unwrap();
    }
    let begun = Instant::now();
    let reading = reading(accepted, 200);
    tokio::time::sleep(Duration::from_secs(3)).await;
    machines.internet.repair(slow);
    let (bytes, at) = reading.await.unwrap().unwrap();
    assert_eq!(bytes, (0..200).collect::<Vec<u8>>());
    assert!((Duration::from_millis(3_010)..=Duration::from_millis(3_012)).contains(&(at - begun)), "{:?}", at - begun);
}

#[tokio::test(start_paused = true)]
async fn reset_fails_both_ends() {
    let machines = machines();
    let (mut dialled, mut accepted) = machines.pair().await;
    machines.internet.reset(machines.far, machines.near);
    assert_eq!(outcome(&mut dialled).await, Err(io::ErrorKind::ConnectionReset));
    assert_eq!(outcome(&mut accepted).await, Err(io::ErrorKind::ConnectionReset));
}

#[tokio::test(start_paused = true)]
async fn sending_to_an_exited_program_is_reset() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    drop(accepted);
    dialled.write_all(b"hello?").await.unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(outcome(&mut dialled).await, Err(io::ErrorKind::ConnectionReset));
}

#[tokio::test(start_paused = true)]
async fn power_loss_closes_no_connection() {
    let machines = machines();
    let (mut dialled, accepted) = machines.pair().await;
    machines.internet.power_off(machines.far);
    drop(accepted);
    let begun = Instant::now();
    assert_eq!(dialled.read(&mut [0; 8]).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    let silence = begun.elapsed();
    assert!((Duration::from_secs(29)..Duration::from_secs(36)).contains(&silence), "{silence:?}");
    let address = at("far");
    let network = machines.internet.of(machines.near);
    assert!(
        timeout(Duration::from_secs(30), network.connect(&address)).await.is_err(),
        "a machine without power does not refuse connections"
    );
}

#[tokio::test(start_paused = true)]
async fn rebooted_machine_forgets_its_connections() {
    let machines = machines();
    let of_before = machines.internet.of(machines.far);
    let (mut dialled, mut accepted) = machines.pair().await;
    machines.internet.power_off(machines.far);
    machines.internet.power_on(machines.far);
    assert_eq!(accepted.write(b"x").await.unwrap_err().kind(), io::ErrorKind::NetworkDown);
    assert_eq!(of_before.connect(&at("near")).await.err().unwrap().kind(), io::ErrorKind::NetworkDown);
    assert_eq!(outcome(&mut dialled).await, Err(io::ErrorKind::ConnectionReset));
    let _listener = machines.listen().await;
    machines.internet.of(machines.near).connect(&at("far")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn power_loss_prevents_a_second_accept() {
    let machines = machines();
    let listener = machines.listen().await;
    machines.internet.impair([(machines.far, machines.near)], Impairment::Slow { added_ms: 5_000, bytes_per_second: 10_000 });
    let network = machines.internet.of(machines.near);
    // The request is sent three times before the first response arrives; the last one reaches the machine after its reboot.
    let dialling = tokio::spawn(async move {
        let mut dialled = network.connect(&at("far")).await?;
        dialled.read_exact(&mut [0; 5]).await.map(|_| ())
    });
    let (mut accepted, _) = listener.accept().await.unwrap();
    accepted.write_all(b"hello").await.unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    machines.internet.power_off(machines.far);
    drop((accepted, listener));
    machines.internet.power_on(machines.far);
    let listener = machines.listen().await;
    assert!(timeout(Duration::from_secs(4), listener.accept()).await.is_err(), "there was no new connection");
    let outcome = timeout(Duration::from_secs(60), dialling).await.unwrap().unwrap();
    assert!(outcome.is_ok(), "data sent before the power loss arrives: {outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn idle_connections_last_and_closed_ones_are_dropped() {
    let machines = machines();
    let (mut dialled, mut accepted) = machines.pair().await;
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    dialled.write_all(b"x").await.unwrap();
    assert_eq!(accepted.read_u8().await.unwrap(), b'x');
    drop((dialled, accepted));
    // A caller that gives up before the response.
    let network = machines.internet.of(machines.near);
    assert!(timeout(Duration::from_millis(1), network.connect(&at("far"))).await.is_err());
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(machines.internet.with(|state| state.connections.len()), 0);
}
