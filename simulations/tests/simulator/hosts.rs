//! Faults of machines, and their effect on processes.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bursar_net::{Address, Files, Network, tasks};
use bursar_simulations::faults::points::Crash;
use bursar_simulations::machine::host::{Exit, Host, ProcessEnvironment, Program};
use bursar_simulations::machine::network::{Distances, Internet};
use bursar_simulations::runtime::random::RandomStreams;
use bursar_simulations::trace::Trace;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep};

const PROCESS: &str = "process";

fn host() -> (Internet, Host) {
    let trace = Trace::begin(None);
    let random = RandomStreams::of_seed(7);
    let distances = Distances { latency_ms: vec![vec![1]], jitter_ms: 0, buffer_bytes: 65_536 };
    let internet = Internet::new(distances, random, trace.clone());
    tokio::spawn(internet.run_delivery());
    let host = Host::new("host", 0, 1 << 30, 1, &internet, random, &trace);
    (internet, host)
}

fn program<F: Future<Output = Result<(), String>> + Send + 'static>(
    make: impl Fn(ProcessEnvironment) -> F + Send + Sync + 'static,
) -> Program {
    Arc::new(move |environment| Box::pin(make(environment)))
}

/// A program that counts the seconds of its runtime, in a nested task.
fn counting() -> (Program, Arc<AtomicU64>) {
    let seconds = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&seconds);
    let counting = program(move |_| {
        let counted = Arc::clone(&counted);
        async move {
            let inner = tasks::spawn(async move {
                loop {
                    sleep(Duration::from_secs(1)).await;
                    counted.fetch_add(1, Ordering::SeqCst);
                }
            });
            inner.await.map_err(|error| error.to_string())
        }
    });
    (counting, seconds)
}

#[tokio::test(start_paused = true)]
async fn paused_process_stops_and_killed_process_ends() {
    let (_internet, host) = host();
    let (program, seconds) = counting();
    host.install(PROCESS, None, program);
    sleep(Duration::from_millis(2_500)).await;
    assert_eq!(seconds.load(Ordering::SeqCst), 0, "it was not started");
    host.start(PROCESS);
    host.start(PROCESS);
    sleep(Duration::from_millis(2_500)).await;
    let (first, second) = (host.pause(PROCESS).unwrap(), host.pause(PROCESS).unwrap());
    sleep(Duration::from_secs(30)).await;
    host.resume(PROCESS, second);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(seconds.load(Ordering::SeqCst), 2);
    host.resume(PROCESS, first);
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(seconds.load(Ordering::SeqCst), 4);
    host.kill(PROCESS);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(seconds.load(Ordering::SeqCst), 4);
    assert!(!host.is_running(PROCESS) && host.exits(PROCESS).is_empty());
}

#[tokio::test(start_paused = true)]
async fn exited_process_is_restarted_after_its_delay() {
    let (_internet, host) = host();
    let starts = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&starts);
    let ending = program(move |_| {
        let start = counted.fetch_add(1, Ordering::SeqCst);
        async move {
            sleep(Duration::from_secs(1)).await;
            match start {
                0 => Ok(()),
                1 => Err("the disk is full".to_owned()),
                2 => panic!("injected"),
                _ => std::future::pending().await,
            }
        }
    });
    host.install(PROCESS, Some(Duration::from_secs(5)), ending);
    host.start(PROCESS);
    sleep(Duration::from_secs(60)).await;
    let exits = [Exit::Done, Exit::Failed("the disk is full".to_owned()), Exit::Panicked("injected".to_owned())];
    assert_eq!(host.exits(PROCESS), exits);
    assert_eq!(starts.load(Ordering::SeqCst), 4);
    assert!(host.is_running(PROCESS));
}

#[tokio::test(start_paused = true)]
async fn overlapping_outages_and_kills_end_independently() {
    let (_internet, host) = host();
    let (program, _) = counting();
    host.install(PROCESS, None, program);
    host.start(PROCESS);
    host.power_off();
    host.power_off();
    host.power_on();
    assert!(!host.has_power() && !host.is_running(PROCESS));
    host.kill(PROCESS);
    host.power_on();
    assert!(host.has_power() && !host.is_running(PROCESS), "it is still killed");
    host.kill(PROCESS);
    host.revive(PROCESS);
    assert!(!host.is_running(PROCESS));
    host.revive(PROCESS);
    assert!(host.is_running(PROCESS));
    let of_the_first = host.pause(PROCESS).unwrap();
    host.kill(PROCESS);
    host.revive(PROCESS);
    let _of_the_second = host.pause(PROCESS);
    host.resume(PROCESS, of_the_first);
    host.power_off();
    host.kill(PROCESS);
    host.repair();
    assert!(host.has_power() && host.is_running(PROCESS));
}

#[tokio::test(start_paused = true)]
async fn process_stops_at_a_crash_point() {
    for crash in [Crash::Exit, Crash::PowerLoss] {
        let (_internet, host) = host();
        let writing = program(|environment| async move {
            for contents in ["one", "two", "three"] {
                let files = Arc::clone(&environment.files);
                let written = environment.blocking.run(move || {
                    bursar_net::point!("log.synced", contents.len() as u64);
                    files.write_atomic(Path::new("/file"), contents.as_bytes())
                });
                written.await.unwrap().unwrap();
            }
            std::future::pending().await
        });
        host.install(PROCESS, Some(Duration::from_secs(5)), writing);
        let crashed = host.crash_at("log.synced", 3, crash);
        host.start(PROCESS);
        assert_eq!(crashed.await.unwrap(), PROCESS);
        sleep(Duration::from_secs(60)).await;
        assert!(!host.is_running(PROCESS) && host.exits(PROCESS).is_empty(), "it was stopped");
        let reports = [3, 3, 5].map(|length| ("log.synced", vec![length]));
        assert_eq!((host.take_point_reports(PROCESS), host.take_point_reports(PROCESS)), (reports.to_vec(), Vec::new()));
        assert_eq!(host.has_power(), crash == Crash::Exit);
        match crash {
            Crash::Exit => host.revive(PROCESS),
            Crash::PowerLoss => host.power_on(),
        }
        let read = || Files::read(&host.disks().files(1), Path::new("/file"), 100).unwrap();
        assert_eq!(read(), b"two");
        sleep(Duration::from_secs(60)).await;
        assert!(host.is_running(PROCESS));
        assert_eq!(read(), b"three");
    }
}

#[tokio::test(start_paused = true)]
async fn process_is_killed_before_the_nth_file_write() {
    let (_internet, host) = host();
    let writing = program(|environment| async move {
        for contents in ["one", "two", "three"] {
            let files = Arc::clone(&environment.files);
            let written = environment.blocking.run(move || files.write_atomic(Path::new("/file"), contents.as_bytes()));
            written.await.unwrap().unwrap();
        }
        std::future::pending().await
    });
    host.install(PROCESS, None, writing);
    let crashed = host.kill_at_write(PROCESS, 3);
    host.start(PROCESS);
    assert_eq!(crashed.await.unwrap(), PROCESS);
    let read = || Files::read(&host.disks().files(1), Path::new("/file"), 100).unwrap();
    assert_eq!((host.is_running(PROCESS), read()), (false, b"two".to_vec()));
    host.revive(PROCESS);
    sleep(Duration::from_secs(60)).await;
    assert_eq!((host.is_running(PROCESS), read()), (true, b"three".to_vec()));
}

/// The result of a read by a peer after `disturb` was applied to the host of the process, and the time that it took.
async fn read_by_peer_after(disturb: impl Fn(&Host)) -> (Result<usize, std::io::ErrorKind>, Duration) {
    let (internet, host) = host();
    let listening = program(|environment| async move {
        let listener = environment.network.bind(&"0.0.0.0:4000".parse().unwrap()).await.map_err(|error| error.to_string())?;
        let (mut stream, _) = listener.accept().await.map_err(|error| error.to_string())?;
        stream.write_all(b"!").await.map_err(|error| error.to_string())?;
        std::future::pending().await
    });
    host.install(PROCESS, None, listening);
    host.start(PROCESS);
    sleep(Duration::from_secs(1)).await;
    let peer = internet.attach("peer", 0);
    let mut stream = internet.of(peer).connect(&Address::new("host", 4_000).unwrap()).await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), b'!');
    disturb(&host);
    let begun = Instant::now();
    let read = stream.read(&mut [0; 8]).await.map_err(|error| error.kind());
    (read, begun.elapsed())
}

#[tokio::test(start_paused = true)]
async fn kill_closes_connections_and_power_loss_does_not() {
    let (read, after) = read_by_peer_after(|host| host.kill(PROCESS)).await;
    assert_eq!((read, after), (Ok(0), Duration::from_millis(1)));
    let (read, after) = read_by_peer_after(Host::power_off).await;
    assert_eq!(read, Err(std::io::ErrorKind::TimedOut));
    assert!(after > Duration::from_secs(25), "{after:?}");
    let lose_power_at_sync = |host: &Host| {
        host.disks().power_off_at_sync(1);
        let files = host.disks().files(1);
        Files::write_atomic(&files, Path::new("/file"), b"contents").unwrap_err();
    };
    let (read, after) = read_by_peer_after(lose_power_at_sync).await;
    assert_eq!(read, Err(std::io::ErrorKind::TimedOut));
    assert!(after > Duration::from_secs(25), "{after:?}");
}

#[tokio::test(start_paused = true)]
async fn durable_data_survives_power_losses() {
    let (_internet, host) = host();
    let found = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&found);
    let path = PathBuf::from("/starts");
    let writing = program(move |environment| {
        let (recorded, path) = (Arc::clone(&recorded), path.clone());
        async move {
            let _lock = environment.files.lock(Path::new("/lock")).map_err(|error| error.to_string())?;
            let before = environment.files.read(&path, 100).unwrap_or_default();
            recorded.lock().unwrap().push((before.len(), environment.entropy.array::<8>()));
            let (files, more) = (Arc::clone(&environment.files), [before, vec![b'x']].concat());
            environment.blocking.run(move || files.write_atomic(&path, &more)).await.unwrap().unwrap();
            std::future::pending().await
        }
    });
    host.install(PROCESS, None, writing);
    host.start(PROCESS);
    for _ in 0..3 {
        sleep(Duration::from_secs(1)).await;
        host.power_off();
        assert!(!host.has_power() && !host.is_running(PROCESS));
        sleep(Duration::from_secs(1)).await;
        host.power_on();
    }
    sleep(Duration::from_secs(1)).await;
    let found = found.lock().unwrap().clone();
    assert_eq!(found.iter().map(|(length, _)| *length).collect::<Vec<_>>(), [0, 1, 2, 3]);
    assert!(found.windows(2).all(|pair| pair[0].1 != pair[1].1), "each start has different entropy");
}

#[tokio::test(start_paused = true)]
async fn exit_during_a_power_loss_is_not_recorded() {
    let (_internet, host) = host();
    let machine = host.clone();
    let program = program(move |_| {
        let machine = machine.clone();
        async move {
            // Like a sync that triggers a power loss.
            machine.power_off();
            Err("an input or output failed".to_owned())
        }
    });
    host.install(PROCESS, None, program);
    host.start(PROCESS);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(host.exits(PROCESS), Vec::<Exit>::new());
}
