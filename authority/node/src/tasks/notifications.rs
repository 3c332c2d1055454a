//! A task of the leader: fills the outbox, sends its messages and the weekly reports, and records each attempt. It also repeats
//! the alerts that Alertmanager would otherwise end.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bursar_domain::{
    Actor, ChannelId, Command, Duty, Level, ObjectRef, RequestId, State,
    channel::{self, Channel, WeeklyReport},
    device_protection::{AddressFaults, Grader, Report},
    notification::{AttemptDetails, AttemptResult},
    plan::notification as plan,
};
use bursar_macros::boxed;
use bursar_net::{ClusterKey, TaskSet};
use bursar_notify::{Attempt, Message, Options, SendError, Sender, render::Renderer};
use bursar_protocol::cluster_key_at;
use bursar_raft::{Consistency, Node, Proposed, internal_submission};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const LEDGER_TIMEOUT: Duration = Duration::from_secs(10);
/// Alertmanager waits five minutes by default, so some repetitions may fail.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);
/// The number of alerts in one request of a repetition.
const REPEATED_MAX: usize = 100;

#[derive(Clone)]
pub(crate) struct Notifier {
    pub(crate) node: Node,
    pub(crate) sender: Arc<dyn Sender>,
    pub(crate) cluster_key: ClusterKey,
}

impl Notifier {
    /// Losing the leadership cancels running attempts. The next leader repeats them.
    #[boxed]
    pub(crate) async fn run(&self) -> ! {
        self.node.while_leading(|| self.lead()).await
    }

    async fn lead(&self) -> ! {
        // One task for each channel with work, so that a slow server delays only its own messages.
        let mut tasks: TaskSet<ChannelId> = TaskSet::new();
        let mut busy = BTreeSet::new();
        let mut repeated_at: BTreeMap<ChannelId, Instant> = BTreeMap::new();
        loop {
            sleep(CHECK_INTERVAL).await;
            let due = plan::enqueue(&self.node.latest(), self.node.time().ledger);
            if let Some(command) = due {
                self.submit(ObjectRef::Cluster, command.into()).await;
            }
            while let Some(ended) = tasks.try_join_next() {
                busy.remove(&ended.expect("the task of a channel neither panics nor is aborted"));
            }
            let state = self.node.latest();
            for (channel, _) in plan::sendable(&state, self.node.time().ledger) {
                if busy.insert(channel.id) {
                    tasks.spawn(self.clone().drain(channel.id));
                }
            }
            // A repetition occupies its channel, so that it cannot overtake a resolution. Messages go first, because only
            // their failures raise an alert.
            repeated_at.retain(|_, at| at.elapsed() < REPEAT_INTERVAL);
            for channel in plan::repeating_channels(&state) {
                if !repeated_at.contains_key(&channel.id) && busy.insert(channel.id) {
                    repeated_at.insert(channel.id, Instant::now());
                    tasks.spawn(self.clone().repeat_alerts(channel.id));
                }
            }
            for channel in plan::due_reports(&state, self.node.time().ledger) {
                if busy.insert(channel.id) {
                    tasks.spawn(self.clone().send_report(channel.id));
                }
            }
        }
    }

    /// Sends the messages of a channel until none is due.
    async fn drain(self, id: ChannelId) -> ChannelId {
        while let Some(state) = self.confirmed_state().await {
            let now = self.node.time().ledger;
            let due = plan::sendable(&state, now).find(|(channel, _)| channel.id == id);
            let Some((channel, notification)) = due.map(|(channel, row)| (Arc::clone(channel), Arc::clone(row))) else { break };
            let recipients: Vec<_> = notification.due_recipients(&channel, now).cloned().collect();
            let cluster_key = cluster_key_at(&self.cluster_key, &state);
            let renderer = Renderer { state: &state, channel: &channel, cluster_key: &cluster_key };
            let rendered = renderer.notification_to(&notification, &recipients);
            let rendered = rendered.and_then(|message| Ok((message, renderer.options(self.node.id())?)));
            let has_details = state.level() >= Level::SIXTH;
            // An attempt can take long, and would keep an old version of the state in memory.
            drop(state);
            let attempt = match rendered {
                Ok((message, options)) => self.sender.attempt(&message, &options).await,
                Err(error) => error.into(),
            };
            bursar_net::point!("notification.sent");
            let (result, answer) = attempt.result();
            if result == AttemptResult::Delivered {
                info!(channel = id.0, notification = notification.id.0, %answer, "notification delivered");
            } else {
                warn!(channel = id.0, notification = notification.id.0, ?result, %answer, "notification not delivered");
            }
            let details = if has_details { attempt.details.clone() } else { AttemptDetails::default() };
            self.record(notification.id.into(), notification.record_attempt_with(result, answer, details).into()).await;
        }
        id
    }

    /// Nothing is recorded or retried: the next repetition follows soon.
    async fn repeat_alerts(self, id: ChannelId) -> ChannelId {
        if let Some(state) = self.confirmed_state().await
            && let Err(error) = self.send_repetition(state, id).await
        {
            warn!(channel = id.0, %error, "cannot repeat the firing alerts");
        }
        id
    }

    async fn send_repetition(&self, state: Arc<State>, id: ChannelId) -> Result<(), SendError> {
        let Some(channel) = plan::repeating_channels(&state).find(|channel| channel.id == id) else { return Ok(()) };
        let cluster_key = cluster_key_at(&self.cluster_key, &state);
        let renderer = Renderer { state: &state, channel, cluster_key: &cluster_key };
        let options = renderer.options(self.node.id())?;
        let alerts: Vec<_> = plan::unresolved(&state, channel).collect();
        let now = self.node.time().clock;
        let mut messages = Vec::new();
        for (number, part) in alerts.chunks(REPEATED_MAX).enumerate() {
            messages.push(renderer.repetition(&format!("repetition-{}-{}-{number}", id.0, now.0), part)?);
        }
        drop(state);
        for message in messages {
            self.sender.attempt(&message, &options).await.outcome?;
        }
        Ok(())
    }

    /// Makes one attempt to send the weekly report of a channel.
    async fn send_report(self, id: ChannelId) -> ChannelId {
        let Some(state) = self.confirmed_state().await else { return id };
        let due = plan::due_reports(&state, self.node.time().ledger).find(|channel| channel.id == id);
        let Some(rendered) = due.map(|channel| self.render_report(&state, channel)) else { return id };
        drop(state);
        let attempt = match rendered {
            Ok(Some((message, options))) => self.sender.attempt(&message, &options).await,
            Ok(None) => Ok(String::new()).into(),
            Err(error) => error.into(),
        };
        self.record(id.into(), record_of_report(id, &attempt).into()).await;
        id
    }

    /// `None` if all recipients have the report.
    fn render_report(&self, state: &State, channel: &Channel) -> Result<Option<(Message, Options)>, SendError> {
        let now = self.node.time().ledger;
        let Some(weekly) = &channel.weekly_report else { return Ok(None) };
        let recipients = weekly.open_recipients(state, channel, now);
        if recipients.is_empty() {
            let error = "no recipient gets the alerts of the whole fleet. Add an address to the channel";
            return if weekly.reached.is_empty() { Err(SendError::Retry(error.to_owned())) } else { Ok(None) };
        }
        let address_faults = AddressFaults::of(state);
        let report = Report::of(Grader { state, now, address_faults: &address_faults }, |_| true);
        let key = WeeklyReport::key(state, channel, now);
        let cluster_key = cluster_key_at(&self.cluster_key, state);
        let renderer = Renderer { state, channel, cluster_key: &cluster_key };
        Ok(Some((renderer.report(&key, &recipients, &report)?, renderer.options(self.node.id())?)))
    }

    /// Only the record of an attempt is retried: without it, the message would be sent again.
    async fn record(&self, object: ObjectRef, command: Command) {
        while !self.submit(object, command.clone()).await {
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// The state with all recorded attempts, if a quorum confirms that this node still leads.
    async fn confirmed_state(&self) -> Option<Arc<State>> {
        let state = self.node.read(Consistency::Linearizable, None, Instant::now() + LEDGER_TIMEOUT).await.ok()?;
        // The read also succeeds on a follower.
        (self.node.leader() == Some(self.node.id())).then_some(state)
    }

    /// Returns whether the command was applied.
    async fn submit(&self, object: ObjectRef, command: Command) -> bool {
        let planned_on = self.node.latest().revision();
        let mut submission = internal_submission(Actor::Duty(Duty::Notification), planned_on, object, command);
        // Messages become due as time passes, also without a new revision. The commands are idempotent by themselves.
        let request = format!("{}.{}", submission.request, self.node.time().ledger.0);
        submission.request = RequestId::minted(&request).expect("names and numbers are visible ASCII");
        self.node.propose(&submission, LEDGER_TIMEOUT).await == Proposed::Applied
    }
}

/// A recipient that the server refuses for good gets no further attempt, unless it refuses all.
fn record_of_report(channel: ChannelId, attempt: &Attempt) -> channel::Command {
    let results = || attempt.details.recipients.iter();
    let deferred = results().find(|recipient| recipient.result == AttemptResult::Failed);
    let error = match &attempt.outcome {
        Ok(_) => deferred.map(|recipient| format!("{} is deferred: {}", recipient.address.as_str(), recipient.answer)),
        Err(error) => Some(error.to_string()),
    };
    match &error {
        Some(error) => warn!(channel = channel.0, error, "weekly report not delivered"),
        None => info!(channel = channel.0, "weekly report delivered"),
    }
    let reached = results().filter(|recipient| attempt.outcome.is_ok() && recipient.result != AttemptResult::Failed);
    channel::Command::RecordReport { channel, reached: reached.map(|recipient| recipient.address.clone()).collect(), error }
}
