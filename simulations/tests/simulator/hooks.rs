//! The hooks of `bursar-net` for simulations: groups of tasks, named points and faults of calls.
//!
//! These tests need the feature `simulation`. As unit tests, they would make the simulator's build compile `bursar-net` twice.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bursar_net::fault_injector::{CallOutcome, EndedAtPoint, FaultInjector, PointOutcome, call_outcome};
use bursar_net::frame::frames;
use bursar_net::tasks::{Group, TaskSet, spawn};
use bursar_net::{CallError, Caller};
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

/// Counts seconds in a task that is started by another task of the group.
fn counting(group: &Group) -> Arc<AtomicU64> {
    let seconds = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&seconds);
    group.spawn(async move {
        let mut tasks = TaskSet::new();
        tasks.spawn(async move {
            loop {
                sleep(Duration::from_secs(1)).await;
                counted.fetch_add(1, Ordering::SeqCst);
            }
        });
        tasks.join_next().await
    });
    seconds
}

#[tokio::test(start_paused = true)]
async fn overdue_timers_fire_when_a_paused_group_resumes() {
    let (group, other) = (Group::new(), Group::new());
    let (seconds, others) = (counting(&group), counting(&other));
    sleep(Duration::from_millis(2_500)).await;
    group.pause();
    sleep(Duration::from_secs(10)).await;
    assert_eq!((seconds.load(Ordering::SeqCst), others.load(Ordering::SeqCst)), (2, 12));
    let resumed = Instant::now();
    group.resume();
    while seconds.load(Ordering::SeqCst) < 3 {
        tokio::task::yield_now().await;
    }
    assert_eq!(resumed.elapsed(), Duration::ZERO, "the timer was overdue");
}

#[tokio::test(start_paused = true)]
async fn ending_a_group_ends_all_tasks_it_started() {
    let (group, other) = (Group::new(), Group::new());
    let (seconds, others) = (counting(&group), counting(&other));
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(group.running_tasks(), 2);
    group.end();
    sleep(Duration::from_secs(10)).await;
    assert_eq!((seconds.load(Ordering::SeqCst), others.load(Ordering::SeqCst)), (1, 11));
    assert_eq!((group.running_tasks(), other.running_tasks()), (0, 2));
}

#[tokio::test(start_paused = true)]
async fn tasks_started_by_an_ended_group_never_run() {
    struct Starter(Option<oneshot::Sender<()>>);
    impl Drop for Starter {
        fn drop(&mut self) {
            let sender = self.0.take();
            spawn(async move { sender.map(|sender| sender.send(())) });
        }
    }
    let group = Group::new();
    let (sender, receiver) = oneshot::channel();
    let starter = Starter(Some(sender));
    group.spawn(async move {
        let _held = starter;
        std::future::pending::<()>().await;
    });
    tokio::task::yield_now().await;
    group.end();
    assert!(receiver.await.is_err(), "a task started by the destructor ran");
    let late = group.spawn(async {});
    assert!(late.await.is_err_and(|error| error.is_cancelled()));
}

#[tokio::test]
async fn tasks_outside_a_group_run_on_tokio() {
    assert!(Group::current().is_none());
    assert!(spawn(async { Group::current().is_none() }).await.expect("it runs"));
}

/// Records all points and ends the process at one of them.
#[derive(Debug, Default)]
struct RecordingInjector {
    ends_at: &'static str,
    passed: Mutex<Vec<(&'static str, Vec<u64>)>>,
}

impl FaultInjector for RecordingInjector {
    fn passes(&self, point: &'static str, numbers: &[u64]) -> PointOutcome {
        self.passed.lock().unwrap().push((point, numbers.to_vec()));
        if point == self.ends_at { PointOutcome::Ends } else { PointOutcome::GoesOn }
    }

    fn call_outcome(&self) -> CallOutcome {
        CallOutcome::Lost
    }
}

#[tokio::test]
async fn task_stops_at_the_point_where_its_process_ends() {
    let fault_injector = Arc::new(RecordingInjector { ends_at: "second", ..RecordingInjector::default() });
    let group = Group::with_fault_injector("process", Arc::clone(&fault_injector) as Arc<dyn FaultInjector>);
    let ended = group.spawn(async {
        bursar_net::point!("first", 7, 8);
        bursar_net::point!("second");
        bursar_net::point!("third");
    });
    assert!(ended.await.unwrap_err().into_panic().is::<EndedAtPoint>());
    assert_eq!(*fault_injector.passed.lock().unwrap(), [("first", vec![7, 8]), ("second", Vec::new())]);
}

#[tokio::test]
async fn tasks_without_a_fault_injector_get_no_faults() {
    bursar_net::point!("alone");
    assert_eq!(call_outcome(), CallOutcome::Carried);
    let group = Group::with_fault_injector("process", Arc::<RecordingInjector>::default());
    assert_eq!(group.spawn(async { call_outcome() }).await.unwrap(), CallOutcome::Lost);
}

const TIMEOUT: Duration = Duration::from_secs(10);

/// Injects the same fault into all calls.
#[derive(Debug)]
struct FixedFault(Mutex<CallOutcome>);

impl FaultInjector for FixedFault {
    fn passes(&self, _point: &'static str, _numbers: &[u64]) -> PointOutcome {
        PointOutcome::GoesOn
    }

    fn call_outcome(&self) -> CallOutcome {
        *self.0.lock().unwrap()
    }
}

/// Makes one call with this fault. Returns its result, its duration and how often the peer received the request.
async fn called(fault: CallOutcome) -> (Result<Bytes, CallError>, Duration, u64) {
    let (ours, theirs) = tokio::io::duplex(1 << 16);
    let received_count = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&received_count);
    let (reader, writer) = frames(Box::new(theirs), 1 << 16);
    let answering = tokio::spawn(bursar_net::answer(reader, writer, 16, move |request| {
        counted.fetch_add(1, Ordering::SeqCst);
        async move { request }
    }));
    let group = Group::with_fault_injector("process", Arc::new(FixedFault(Mutex::new(fault))));
    let (reader, writer) = frames(Box::new(ours), 1 << 16);
    let caller = Caller::new(reader, writer, 16);
    let started = Instant::now();
    let calling = caller.clone();
    let call = group.spawn(async move { calling.call_raw(Bytes::from_static(b"?"), started + TIMEOUT).await });
    let ended = call.await.unwrap();
    let after = started.elapsed();
    sleep_until(started + 2 * TIMEOUT).await;
    drop(caller);
    answering.await.unwrap().unwrap();
    (ended, after, received_count.load(Ordering::SeqCst))
}

#[tokio::test(start_paused = true)]
async fn calls_are_subject_to_injected_faults() {
    let second = Duration::from_secs(1);
    let (ended, after, received_count) = called(CallOutcome::Carried).await;
    assert_eq!((ended.unwrap(), after, received_count), (Bytes::from_static(b"?"), Duration::ZERO, 1));
    let (ended, after, received_count) = called(CallOutcome::Lost).await;
    assert!(matches!(ended, Err(CallError::Deadline)) && (after, received_count) == (TIMEOUT, 0), "{ended:?}");
    let (ended, after, received_count) = called(CallOutcome::Unanswered).await;
    assert!(matches!(ended, Err(CallError::Lost)) && (after, received_count) == (Duration::ZERO, 1), "{ended:?}");
    let (ended, after, received_count) = called(CallOutcome::Repeated { after: second }).await;
    assert!(ended.is_ok() && (after, received_count) == (Duration::ZERO, 2), "{ended:?}");
    let (ended, after, received_count) = called(CallOutcome::Late { by: second }).await;
    assert!(ended.is_ok() && (after, received_count) == (second, 1), "{ended:?}");
    let (ended, after, received_count) = called(CallOutcome::Late { by: 2 * TIMEOUT }).await;
    assert!(matches!(ended, Err(CallError::Deadline)) && (after, received_count) == (TIMEOUT, 0), "{ended:?}");
}
