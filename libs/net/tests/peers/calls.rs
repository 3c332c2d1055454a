//! Requests and answers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bursar_net::*;
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::io::duplex;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::support::{Cluster, TIMEOUT};

/// Answers numbers in descending order down to 0: each waits until the next higher one is answered.
struct CountDown {
    next: watch::Sender<u64>,
}

#[async_trait]
impl LaneHandler for CountDown {
    async fn serve(&self, _hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let answered = answer(reader, writer, 64, |body| {
            let number: u64 = frame::decode(&body).unwrap();
            let next = self.next.clone();
            async move {
                next.subscribe().wait_for(|next| *next == number).await.unwrap();
                next.send_replace(number.wrapping_sub(1));
                body
            }
        });
        answered.await.unwrap();
    }
}

async fn call_node(cluster: &Cluster, node: &Address, in_flight_max: usize) -> Caller {
    let dialer = cluster.dialer(2);
    let link = dialer.dial(node, Member::authority(1), None, Lane::Forward, TIMEOUT).await.unwrap();
    Caller::new(link.reader, link.writer, in_flight_max)
}

async fn call_number(caller: &Caller, number: u64, deadline: Instant) -> Result<u64, CallError> {
    caller.call(&number, deadline).await
}

#[tokio::test]
async fn many_calls_are_in_flight_and_answered_in_any_order() {
    let cluster = Cluster::new("c1");
    let count_down = Arc::new(CountDown { next: watch::Sender::new(63) });
    let node = cluster.start_with(1, &cluster.credentials(1), count_down).await;
    let caller = call_node(&cluster, &node.address, 64).await;
    let deadline = Instant::now() + TIMEOUT;
    let calls = (0..64u64).map(|number| call_number(&caller, number, deadline));
    let answers: Vec<u64> = join_all(calls).await.into_iter().map(Result::unwrap).collect();
    assert_eq!(answers, (0..64).collect::<Vec<_>>());
    node.stop().await;
}

/// Never answers, and notifies the test of each request.
struct Silent {
    notify: mpsc::UnboundedSender<()>,
}

#[async_trait]
impl LaneHandler for Silent {
    async fn serve(&self, _hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let answered = answer(reader, writer, 64, |_| {
            self.notify.send(()).unwrap();
            std::future::pending()
        });
        answered.await.unwrap();
    }
}

#[tokio::test]
async fn lost_connection_fails_pending_and_later_calls() {
    let cluster = Cluster::new("c1");
    let (notify, mut notifications) = mpsc::unbounded_channel();
    let node = cluster.start_with(1, &cluster.credentials(1), Arc::new(Silent { notify })).await;
    let caller = call_node(&cluster, &node.address, 3).await;
    let deadline = Instant::now() + TIMEOUT;
    let in_flight = join_all((0..3u64).map(|number| call_number(&caller, number, deadline)));
    let stopping = async {
        for _ in 0..3 {
            notifications.recv().await.unwrap();
        }
        node.stop().await
    };
    let (lost, _) = tokio::join!(in_flight, stopping);
    for call in lost {
        let error = call.unwrap_err();
        assert!(matches!(error, CallError::Lost) && error.may_have_acted(), "{error}");
    }
    caller.closed().await;
    let error = call_number(&caller, 3, deadline).await.unwrap_err();
    assert!(matches!(error, CallError::Closed) && !error.may_have_acted(), "{error}");
}

/// A caller and the frame streams of its peer.
fn caller_and_peer(in_flight_max: usize) -> (Caller, FrameReader, FrameWriter) {
    let (near, far) = duplex(1024 * 1024);
    let (reader, writer) = frame::frames(Box::new(near), 1024);
    let caller = Caller::new(reader, writer, in_flight_max);
    let (reader, writer) = frame::frames(Box::new(far), 1024);
    (caller, reader, writer)
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(1)
}

#[tokio::test(start_paused = true)]
async fn call_without_an_answer_ends_at_its_deadline() {
    let (caller, _reader, _writer) = caller_and_peer(1);
    let started = Instant::now();
    let error = caller.call_raw(Bytes::new(), soon()).await.unwrap_err();
    assert!(matches!(error, CallError::Deadline) && error.may_have_acted(), "{error}");
    assert_eq!(started.elapsed(), Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn call_without_a_free_slot_is_not_sent() {
    let (caller, mut reader, _writer) = caller_and_peer(1);
    let occupying = caller.call_raw(Bytes::from_static(b"first"), Instant::now() + TIMEOUT);
    let waiting = caller.call_raw(Bytes::from_static(b"second"), soon());
    tokio::select! {
        biased;
        _ = occupying => panic!("unexpected answer"),
        waited = waiting => {
            let error = waited.unwrap_err();
            assert!(matches!(error, CallError::Busy { in_flight_max: 1 }), "{error}");
            assert!(!error.may_have_acted());
        }
    }
    assert!(reader.receive_raw().await.unwrap().ends_with(b"first"));
    assert!(reader.receive_raw().now_or_never().is_none());
}

#[tokio::test]
async fn dropped_call_frees_its_slot_and_ignores_its_answer() {
    let (caller, mut reader, mut writer) = caller_and_peer(1);
    let mut dropped = Box::pin(caller.call_raw(Bytes::from_static(b"first"), Instant::now() + TIMEOUT));
    let first = tokio::select! {
        _ = &mut dropped => panic!("unexpected answer"),
        request = reader.receive_raw() => request.unwrap(),
    };
    drop(dropped);

    let second = caller.call_raw(Bytes::from_static(b"second"), Instant::now() + TIMEOUT);
    let answering = async {
        let second = reader.receive_raw().await.unwrap();
        writer.send_raw(first).await.unwrap();
        writer.send_raw(second).await.unwrap();
    };
    let (answer, ()) = tokio::join!(second, answering);
    assert_eq!(answer.unwrap(), "second");
}

#[tokio::test]
async fn call_cancelled_before_sending_is_not_sent() {
    let (caller, mut reader, _writer) = caller_and_peer(2);
    // One poll queues the request; the sending task has not run yet.
    assert!(caller.call_raw(Bytes::from_static(b"given up"), Instant::now() + TIMEOUT).now_or_never().is_none());
    let kept = caller.call_raw(Bytes::from_static(b"kept"), Instant::now() + TIMEOUT);
    tokio::select! {
        _ = kept => panic!("unexpected answer"),
        request = reader.receive_raw() => assert!(request.unwrap().ends_with(b"kept")),
    }
}

#[tokio::test]
async fn request_above_the_limit_does_not_affect_others() {
    let (caller, reader, writer) = caller_and_peer(2);
    tokio::spawn(answer(reader, writer, 2, |body| async move { body }));
    let too_large = caller.call_raw(vec![0; 1017].into(), Instant::now() + TIMEOUT).await;
    assert!(matches!(too_large, Err(CallError::Unsendable(FrameError::TooLarge { .. }))));
    let just_fits = caller.call_raw(vec![7; 1016].into(), Instant::now() + TIMEOUT).await;
    assert_eq!(just_fits.unwrap(), vec![7; 1016]);
}

#[tokio::test]
async fn answer_of_another_type_is_reported() {
    let (caller, reader, writer) = caller_and_peer(2);
    tokio::spawn(answer(reader, writer, 2, |body| async move { body }));
    let answered = caller.call::<str, u64>("a text", Instant::now() + TIMEOUT).await;
    assert!(matches!(answered, Err(CallError::Unreadable(FrameError::Malformed { .. }))));
}

#[tokio::test]
async fn panicking_handler_ends_the_connection() {
    let (caller, reader, writer) = caller_and_peer(2);
    let answering = tokio::spawn(answer(reader, writer, 2, |_| async { panic!("injected") }));
    let lost = caller.call_raw(Bytes::new(), Instant::now() + TIMEOUT).await;
    assert!(matches!(lost, Err(CallError::Lost)));
    assert!(matches!(answering.await.unwrap(), Err(AnswerError::HandlerPanicked)));
}

#[tokio::test]
async fn requests_in_progress_are_limited() {
    let (near, far) = duplex(1024);
    let (mut reader, mut writer) = frame::frames(Box::new(near), 1024);
    let (notify, mut notifications) = mpsc::unbounded_channel();
    let release = watch::Sender::new(false);
    let released = release.subscribe();
    let (far_reader, far_writer) = frame::frames(Box::new(far), 1024);
    tokio::spawn(answer(far_reader, far_writer, 2, move |body| {
        notify.send(()).unwrap();
        let mut released = released.clone();
        async move {
            released.wait_for(|released| *released).await.unwrap();
            body
        }
    }));
    for number in 0..5u64 {
        writer.send_raw(number.to_be_bytes().to_vec().into()).await.unwrap();
    }
    notifications.recv().await.unwrap();
    notifications.recv().await.unwrap();
    assert!(notifications.recv().now_or_never().is_none());
    release.send_replace(true);
    for _ in 0..5 {
        reader.receive_raw().await.unwrap();
    }
}

#[tokio::test]
async fn connection_closes_with_the_last_clone_of_its_caller() {
    let (caller, mut reader, _writer) = caller_and_peer(2);
    let clone = caller.clone();
    drop(caller);
    assert!(reader.receive_raw().now_or_never().is_none());
    drop(clone);
    assert!(matches!(reader.receive_raw().await, Err(FrameError::Closed)));
}
