//! Clients that write, read and follow events during failures. Everything that they observe goes into a [`History`].

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bursar_wire::{
    alerts::{Alert, AlertCondition},
    client::{Answer, Change, Client, ClientConfig, ClientError},
    destinations::{CreateDestination, Destination, EditDestination},
    events::StreamItem,
    query::{Consistency, EventsQuery, ListQuery},
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{
    Fleet,
    history::{Acknowledgement, History, Moment, Read, Received, Write, revision_of},
    until, within_timeout,
};

/// The number of changes to a destination before a writer creates the next one.
const CHANGES_PER_DESTINATION: u32 = 20;
/// The delay before a client retries after an error.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between two requests of a client, so that the nodes get processor time as well.
const REQUEST_INTERVAL: Duration = Duration::from_millis(5);
/// The additional delay between two requests during [`Traffic::throttled`].
const THROTTLE_DELAY: Duration = Duration::from_millis(200);
/// The timeout of a writer that does not retry.
const SHORT_TIMEOUT: Duration = Duration::from_millis(400);

/// Running clients, until [`Traffic::end`].
pub struct Traffic {
    record: Arc<Record>,
    /// Writers and readers run while this is true.
    running: watch::Sender<bool>,
    clients: JoinSet<()>,
    /// The revision up to which followers read events, once it is known.
    head: watch::Sender<Option<u64>>,
    followers: JoinSet<Received>,
}

/// What clients have observed so far.
pub struct Record {
    began: Instant,
    history: Mutex<History>,
    acknowledged: watch::Sender<u64>,
    throttled: watch::Sender<bool>,
    /// The number of the next request.
    requests: AtomicU64,
    /// Transient errors that clients received.
    failures: Mutex<Vec<String>>,
}

/// What a writer does when a request has no outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryPolicy {
    /// It retries the request until there is an outcome.
    Retry,
    /// It abandons the request and continues with another one.
    GiveUp,
}

impl Traffic {
    /// Traffic without clients.
    pub fn new() -> Self {
        let record = Arc::new(Record {
            began: Instant::now(),
            history: Mutex::default(),
            acknowledged: watch::Sender::new(0),
            throttled: watch::Sender::new(false),
            requests: AtomicU64::new(0),
            failures: Mutex::default(),
        });
        let (running, head) = (watch::Sender::new(true), watch::Sender::new(None));
        Self { record, running, clients: JoinSet::new(), head, followers: JoinSet::new() }
    }

    /// The default clients, spread over all nodes: six writers, two of which do not retry; three readers; four followers.
    pub fn of(fleet: &Fleet) -> Self {
        let mut traffic = Self::new();
        for number in 0..6 {
            match number % 3 {
                2 => traffic.write(fleet.client_with(&fleet.ids_from(number), short_timeout), RetryPolicy::GiveUp),
                _ => traffic.write(fleet.client_from(number), RetryPolicy::Retry),
            }
        }
        for number in 0..3 {
            traffic.read(fleet.client_from(number));
            traffic.follow(&format!("follower {number}"), fleet.client_from(number), Some(0));
        }
        traffic.follow("follower from the head", fleet.client_from(1), None);
        traffic
    }

    /// What clients have observed so far.
    pub fn record(&self) -> &Arc<Record> {
        &self.record
    }

    /// Starts a writer: it creates and changes destinations, one request at a time.
    pub fn write(&mut self, client: Client, retry_policy: RetryPolicy) {
        let (record, running) = (Arc::clone(&self.record), self.running.subscribe());
        self.clients.spawn(async move {
            while *running.borrow() {
                write_to_one_destination(&record, &client, retry_policy, &running).await;
            }
        });
    }

    /// Starts a reader: linearizable reads, one at a time.
    pub fn read(&mut self, client: Client) {
        let (record, running) = (Arc::clone(&self.record), self.running.subscribe());
        self.clients.spawn(async move {
            while *running.borrow() {
                if record.read(&client).await {
                    record.pace().await;
                } else {
                    sleep(RETRY_DELAY).await;
                }
            }
        });
    }

    /// Starts a follower of the events after a revision, or after the current head.
    pub fn follow(&mut self, reader: &str, client: Client, since: Option<u64>) {
        let (reader, head) = (reader.to_owned(), self.head.subscribe());
        self.followers.spawn(follow(reader, client, since, head));
    }

    /// Waits until this many more writes have been acknowledged.
    pub async fn progress(&self, writes: u64) {
        let mut acknowledged = self.record.acknowledged.subscribe();
        let enough = *acknowledged.borrow() + writes;
        within_timeout("writes are acknowledged", acknowledged.wait_for(|count| *count >= enough))
            .await
            .expect("the sender exists");
    }

    /// Lets each client send only a few requests per second during a long wait. At full speed they use all processors, and slow
    /// down what the test waits for.
    pub async fn throttled<T>(&self, wait: impl Future<Output = T>) -> T {
        self.record.throttled.send_replace(true);
        let result = wait.await;
        self.record.throttled.send_replace(false);
        result
    }

    /// The longest time without an acknowledged write since a moment.
    pub fn longest_gap(&self, since: Moment) -> Duration {
        let history = self.record.history.lock().expect("no thread panics while it holds the lock");
        let mut moments: Vec<Moment> = history.writes.iter().filter_map(|write| Some(write.acknowledgement?.at)).collect();
        moments.sort_unstable();
        let first = moments.partition_point(|at| *at < since).saturating_sub(1);
        let gap = moments[first..].windows(2).map(|pair| pair[1] - pair[0]).max();
        Duration::from_nanos(gap.unwrap_or_default())
    }

    /// The transient errors that clients received after they had tried all their nodes. There must be none while the authority
    /// can answer.
    pub fn failures(&self) -> Vec<String> {
        self.record.failures.lock().expect("no thread panics while it holds the lock").clone()
    }

    /// Stops the clients and waits until the followers have caught up. Returns everything observed, with the journal of each
    /// running node.
    pub async fn end(mut self, fleet: &Fleet) -> History {
        self.running.send_replace(false);
        while let Some(ended) = within_timeout("the clients end", self.clients.join_next()).await {
            ended.expect("no client panics");
        }
        let mut history = std::mem::take(&mut *self.record.history.lock().expect("no thread panics while it holds the lock"));
        // A request that its client has abandoned may still be in flight. Read the journals again if it changed them.
        let mut head = settled(fleet).await;
        loop {
            for id in fleet.running() {
                history.journals.insert(id, journal_of(fleet, id).await);
            }
            let before = std::mem::replace(&mut head, settled(fleet).await);
            if head == before {
                break;
            }
        }
        self.head.send_replace(Some(head));
        while let Some(stream) = within_timeout("the followers catch up", self.followers.join_next()).await {
            history.streams.push(stream.expect("no follower panics"));
        }
        history
    }
}

impl Record {
    /// The current time on the clock of the history.
    pub fn now(&self) -> Moment {
        u64::try_from(self.began.elapsed().as_nanos()).expect("a test ends within centuries")
    }

    /// Sends one linearizable read. Returns whether it was answered.
    pub async fn read(&self, client: &Client) -> bool {
        let invoked = self.now();
        match client.get("sites/1", &()).await {
            Ok(answer) => {
                let read = Read { invoked, answered: self.now(), shown: response_revision(&answer) };
                self.history.lock().expect("no thread panics while it holds the lock").reads.push(read);
                true
            }
            Err(error) => {
                self.failed("a read", &error);
                false
            }
        }
    }

    /// Sends a write with a unique request id and marker, and applies `retry_policy`. Returns the response, if any.
    pub async fn write<F: Future<Output = Result<Answer, ClientError>>>(
        &self,
        retry_policy: RetryPolicy,
        running: &watch::Receiver<bool>,
        send: impl Fn(Change, String) -> F,
    ) -> Option<Answer> {
        let number = self.requests.fetch_add(1, Ordering::Relaxed);
        let (request, marker) = (format!("write-{number}"), format!("marker {number}."));
        let mut write = Write { request: request.clone(), marker: marker.clone(), invoked: self.now(), acknowledgement: None };
        loop {
            let change = Change { request_id: Some(request.clone()), ..Change::default() };
            match send(change, marker.clone()).await {
                Ok(answer) => {
                    let revision = answer.etag.as_deref().map(revision_of).expect("a destination has an entity tag");
                    let at = self.now();
                    write.acknowledgement = Some(Acknowledgement { at, revision, shown: response_revision(&answer) });
                    self.history.lock().expect("no thread panics while it holds the lock").writes.push(write);
                    self.acknowledged.send_modify(|count| *count += 1);
                    return Some(answer);
                }
                Err(error) => self.failed(&request, &error),
            }
            if retry_policy == RetryPolicy::GiveUp || !*running.borrow() {
                self.history.lock().expect("no thread panics while it holds the lock").writes.push(write);
                return None;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until a client may send its next request.
    async fn pace(&self) {
        sleep(REQUEST_INTERVAL).await;
        let mut throttled = self.throttled.subscribe();
        if *throttled.borrow_and_update() {
            // The delay ends early when the full load resumes.
            let _ = timeout(THROTTLE_DELAY, throttled.changed()).await;
        }
    }

    /// Records an error, which must be transient.
    fn failed(&self, what: &str, error: &ClientError) {
        let is_transient = match error {
            ClientError::Unreachable { .. } | ClientError::OutcomeUnknown { .. } => true,
            ClientError::Problem { problem, .. } => matches!(problem.status, 429 | 503 | 504),
            _ => false,
        };
        assert!(is_transient, "{what}: {error}");
        self.failures.lock().expect("no thread panics while it holds the lock").push(format!("{what}: {error}"));
    }
}

/// With a timeout that is shorter than a failover.
fn short_timeout(config: ClientConfig) -> ClientConfig {
    ClientConfig { timeout: SHORT_TIMEOUT, attempt_timeout: SHORT_TIMEOUT, ..config }
}

/// Creates a destination and changes it until a request has no outcome. A request with an unknown outcome could interfere with
/// later changes, so the next ones need a new destination.
async fn write_to_one_destination(record: &Record, client: &Client, retry_policy: RetryPolicy, running: &watch::Receiver<bool>) {
    let create = |change, marker: String| {
        let destination =
            CreateDestination { name: marker.clone(), description: marker, site: Some(1), ..CreateDestination::default() };
        async move { client.post("destinations", &destination, change).await }
    };
    let Some(created) = record.write(retry_policy, running, create).await else { return };
    let path = format!("destinations/{}", created.json::<Destination>().expect("a destination").id);
    for _ in 0..CHANGES_PER_DESTINATION {
        if !*running.borrow() {
            return;
        }
        let edit = |change, marker| {
            let edit = EditDestination { description: Some(marker), ..EditDestination::default() };
            let path = path.clone();
            async move { client.patch(&path, &edit, change).await }
        };
        if record.write(retry_policy, running, edit).await.is_none() {
            return;
        }
        record.pace().await;
    }
}

/// Follows events up to the head, once that is known, and reconnects after failures.
async fn follow(reader: String, client: Client, since: Option<u64>, mut head: watch::Receiver<Option<u64>>) -> Received {
    // Without a cursor the stream begins at the head, which the server names in a bookmark.
    let query = |since: Option<String>| EventsQuery { since, ..EventsQuery::default() };
    let mut stream = client.events(query(since.map(|since| format!("1-{since}"))));
    let mut received = Received { reader, since: since.unwrap_or_default(), items: Vec::new() };
    loop {
        let position = stream.position();
        if position.is_some_and(|at| head.borrow().is_some_and(|head| at.revision.0 >= head)) {
            return received;
        }
        let next = tokio::select! {
            next = stream.next() => next,
            _ = head.changed() => continue,
        };
        if since.is_none() && received.items.is_empty() {
            received.since = position.map_or_else(|| first_revision(&next), |at| at.revision.0);
        }
        match next {
            Ok(Some(item)) => received.items.push(item),
            Ok(None) => panic!("{}: the stream ended", received.reader),
            Err(error @ (ClientError::Unreachable { .. } | ClientError::Problem { .. })) => {
                eprintln!("{} resumes: {error}", received.reader);
                stream = client.events(query(position.map(|at| at.to_string())));
            }
            Err(error) => panic!("{}: {error}", received.reader),
        }
    }
}

/// The revision after which a stream began that was opened without a cursor.
fn first_revision(next: &Result<Option<StreamItem>, ClientError>) -> u64 {
    match next {
        Ok(Some(StreamItem::Event(line))) => line.revision - 1,
        Ok(Some(item)) => item.cursor().map(revision_of).unwrap_or_default(),
        _ => 0,
    }
}

fn response_revision(answer: &Answer) -> u64 {
    answer.revision.as_deref().map(revision_of).expect("every response has a revision")
}

/// Waits until all running nodes have the same revision, and returns it. If a node is back from a long outage, this includes the
/// events that resolve its alert: the leader appends them up to a second after the node has caught up.
pub async fn settled(fleet: &Fleet) -> u64 {
    until("all nodes are online and have the same revision", async || {
        for id in fleet.running() {
            if has_alert_for_running_node(fleet, id).await? {
                return None;
            }
        }
        let mut revisions = Vec::new();
        for id in fleet.running() {
            revisions.push(revision_of(&fleet.status_of(id).await?.revision));
        }
        let newest = *revisions.iter().max()?;
        revisions.iter().all(|revision| *revision == newest).then_some(newest)
    })
    .await
}

/// Whether the local state of a node reports a running node as down. `None` if the node does not answer.
async fn has_alert_for_running_node(fleet: &Fleet, id: u64) -> Option<bool> {
    let query = ListQuery {
        filter: Some("kind=authority_node_down".into()),
        consistency: Some(Consistency::Stale),
        ..ListQuery::default()
    };
    let alerts: Vec<Alert> = fleet.short_timeout_client(id).page("alerts", &query).await.ok()?.items;
    let mut firing = alerts.iter().filter(|alert| !matches!(alert.condition, AlertCondition::Resolved { .. }));
    Some(firing.any(|alert| fleet.running().contains(&alert.subject.id)))
}

/// Reads the whole journal of a node, [without its wording](super::history::without_wording).
pub async fn journal_of(fleet: &Fleet, id: u64) -> Vec<bursar_wire::events::EventLine> {
    let query = EventsQuery { since: Some("1-0".into()), follow: Some(false), ..EventsQuery::default() };
    let mut events = fleet.client_of(&[id]).events(query);
    let mut journal = Vec::new();
    while let Some(item) = within_timeout("the journal is read", events.next()).await.expect("the journal can be read") {
        if let StreamItem::Event(line) = item {
            journal.push(super::history::without_wording(line));
        }
    }
    journal
}
