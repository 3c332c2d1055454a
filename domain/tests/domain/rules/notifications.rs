//! Channels, the settings of alerts, mutes, and the outbox.

use std::sync::Arc;

use bursar_domain::{
    Actor, AlertId, AlertSettingsId, ChannelId, Command, Duty, Effect, Event, FieldFault, Grant, Level, NotificationId,
    ObjectRef, Outcome, Proposal, Rejection, RoleId, Scope, SiteId, StorePointId, Submission, Timestamp, UserId,
    alert::{self, Alert, CALM_MS, Condition, Kind, Reason, Severity},
    alert_settings::{self, Section, Settings},
    channel::{
        self, Change, Configuration, Endpoint, Format, IntegrationChange, Medium, Recipients, SealedSecret, SealedUrl, Security,
        Url,
    },
    invariants,
    notification::{
        self, AlertSnapshot, AttemptDetails, AttemptResult, Content, FINISHED_MAX, Message, Notification, PENDING_MAX,
        RecipientResult, Topic,
    },
    plan::notification as plan,
    role, server,
    store_point::{self, OfflineReason, Report},
    text::Email,
    user,
};
use bursar_testing::{Ledger, submission};

use super::{fleet::*, notation::*, retention};

const DUTY: Actor = Actor::Duty(Duty::Notification);
const CHANNEL: ChannelId = ChannelId(1);
const HOUR_MS: u64 = 60 * MINUTE_MS;
const READ_ONLY: Report = Report::Offline(OfflineReason::ReadOnly);
/// The free space of a disk with 1,000 bytes that raises an alert of each severity.
const WARNING_BYTES: u64 = 80;
const CRITICAL_BYTES: u64 = 1;

fn sealed() -> SealedSecret {
    SealedSecret(vec![7; 40])
}

fn url() -> SealedUrl {
    SealedUrl { origin: "https://hooks.example".into(), sealed: sealed() }
}

fn webhook(name: &str) -> Command {
    let values = Change { name: Some(name.into()), url: Some(url()), sealed_secret: Some(sealed()), ..Change::default() };
    channel::Command::Create { medium: Medium::Webhook, values: Box::new(values) }.into()
}

fn pagerduty() -> Command {
    let integration =
        IntegrationChange { format: Some(Format::Pagerduty), sealed_routing_key: Some(sealed()), ..Default::default() };
    let values = Box::new(Change { name: Some("pager".into()), url: Some(url()), integration, ..Change::default() });
    channel::Command::Create { medium: Medium::Webhook, values }.into()
}

fn mail_values() -> Change {
    Change {
        name: Some("mail".into()),
        host: Some("smtp.example".into()),
        user: Some("bursar".into()),
        sealed_password: Some(sealed()),
        from: Some("bursar@example.com".into()),
        addresses: Some(vec!["ops@example.com".into()]),
        ..Change::default()
    }
}

fn mail(values: Change) -> Command {
    channel::Command::Create { medium: Medium::Mail, values: Box::new(values) }.into()
}

fn edit(change: Change) -> Command {
    channel::Command::Edit { channel: CHANNEL, change: Box::new(change) }.into()
}

fn configuration(enabled: bool) -> Box<Configuration> {
    let endpoint = Endpoint::Webhook { url: url(), sealed_secret: sealed(), ca_certificate: None };
    Box::new(Configuration {
        name: name("hook"),
        endpoint,
        recipients: Recipients::default(),
        enabled,
        heartbeat_seconds: None,
        integration: Default::default(),
    })
}

fn webhook_created() -> Event {
    channel::Event::Created { channel: CHANNEL, configuration: configuration(true) }.into()
}

fn configure(change: alert_settings::Change) -> Command {
    alert_settings::Command::Configure { kind: Kind::StorePointOffline, change }.into()
}

fn mute(alert: AlertId, duration_seconds: u64) -> Command {
    alert::Command::Mute { alerts: vec![alert], duration_seconds }.into()
}

/// Alert 1 fires since [`START`].
fn a_missing_store_point() -> Given {
    a_store_point().at_level(Level::FIFTH).and([reported(1, 1, MISSING), raised([store_point_offline(1, STORE_POINT, None)])])
}

rules! {
    fn channel_is_created_edited_and_removed() {
        a_cluster().at_level(Level::FOURTH).when(ADMINISTRATOR, webhook("hook")).refused("level_required");
        let given = a_cluster().at_level(Level::FIFTH);
        let given = given.when(ADMINISTRATOR, webhook("hook")).then([webhook_created()]).returns(Effect::Created, CHANNEL);
        let taken = Rejection::NameTaken { name: "HOOK".into(), holder: CHANNEL.into() };
        let given = given.when(ADMINISTRATOR, webhook("HOOK")).with_key("taken").refused("name_taken").because(taken);
        let disable = || edit(Change { enabled: Some(false), ..Change::default() });
        let edited = channel::Event::Edited { channel: CHANNEL, configuration: configuration(false) };
        let given = given.when(ADMINISTRATOR, disable()).with_key("edit").then([edited.into()]).returns(Effect::Changed, CHANNEL);
        let given = given.when(ADMINISTRATOR, disable()).with_key("again").then([]).returns(Effect::Unchanged, CHANNEL);
        let remove = channel::Command::Remove { channel: CHANNEL };
        given.when(ADMINISTRATOR, remove.into()).with_key("remove").then([channel::Event::Removed { channel: CHANNEL }.into()]);
    }

    fn weekly_report_is_recorded_once_a_week_and_retried_with_pauses() {
        let turn_on = || Command::from(channel::Command::SetWeeklyReport { channel: CHANNEL, enabled: true });
        let record = |error: Option<&str>| {
            Command::from(channel::Command::RecordReport { channel: CHANNEL, reached: Vec::new(), error: error.map(str::to_owned) })
        };
        a_cluster().at_level(Level::SIXTH).when(ADMINISTRATOR, turn_on()).refused("level_required");
        let with_webhook = a_cluster().at_level(Level::SEVENTH).and([webhook_created()]);
        with_webhook.when(ADMINISTRATOR, turn_on()).refused("invalid_field").for_field("enabled", FieldFault::NotApplicable);

        let given = a_cluster().at_level(Level::SEVENTH).when(ADMINISTRATOR, mail(mail_values())).then_kinds(&["channel.created"]);
        let mut given = given.returns(Effect::Created, CHANNEL);
        let steps: [(Actor, u64, Command, &[&str]); 6] = [
            (ADMINISTRATOR, 0, turn_on(), &["channel.weekly_report_set"]),
            (DUTY, 0, record(Some("try later")), &["channel.report_failed"]),
            (DUTY, 999, record(None), &[]),
            (DUTY, 1, record(None), &["channel.report_sent"]),
            (DUTY, 1, record(None), &[]),
            (DUTY, 7 * 24 * HOUR_MS, record(None), &["channel.report_sent"]),
        ];
        for (number, (actor, pause_ms, command, events)) in steps.into_iter().enumerate() {
            let effect = if events.is_empty() { Effect::Unchanged } else { Effect::Changed };
            given = given.later(pause_ms).when(actor, command).with_key(&format!("step-{number}")).then_kinds(events).returns(effect, CHANNEL);
        }
    }

    fn invalid_channel_is_refused() {
        let text = |text: &str| Some(text.to_owned());
        let to = |address: &str| Change { addresses: Some(vec![address.to_owned()]), ..mail_values() };
        let cases = [
            (to("a@example.com\r\nBcc: b@example.com"), "addresses", FieldFault::InvalidMailbox),
            (to("a>@example.com"), "addresses", FieldFault::InvalidMailbox),
            (Change { from: text("Bursar <bursar@example.com>"), ..mail_values() }, "from", FieldFault::InvalidMailbox),
            (Change { addresses: None, ..mail_values() }, "addresses", FieldFault::NoRecipient),
            (Change { host: text("smtp.example:587"), ..mail_values() }, "host", FieldFault::InvalidHost),
            (Change { user: text("a\r\nb"), ..mail_values() }, "user", FieldFault::ControlCharacter),
            (Change { sealed_password: None, ..mail_values() }, "password", FieldFault::Empty),
            (Change { security: Some(Security::None), ..mail_values() }, "security", FieldFault::Unencrypted),
            (Change { url: Some(url()), ..mail_values() }, "url", FieldFault::NotApplicable),
        ];
        for (values, field, fault) in cases {
            a_cluster().at_level(Level::FIFTH).when(ADMINISTRATOR, mail(values)).refused("invalid_field").for_field(field, fault);
        }
    }

    fn settings_are_stored_once_they_change() {
        let given = a_cluster().at_level(Level::FIFTH);
        let given = given.when(ADMINISTRATOR, configure(Default::default())).then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
        let threshold = configure(alert_settings::Change { threshold_ms: Some(5_000), ..Default::default() });
        let given = given.when(ADMINISTRATOR, threshold).refused("invalid_field").for_field("threshold_ms", FieldFault::NotApplicable);
        let id = AlertSettingsId(1);
        let configured = |settings| {
            Event::from(alert_settings::Event::Configured { id, section: Section::Kind { kind: Kind::StorePointOffline, settings } })
        };
        let delay = configure(alert_settings::Change { delay_ms: Some(0), ..Default::default() });
        let given = given.when(ADMINISTRATOR, delay).then([configured(Settings { delay_ms: 0, ..Settings::default() })]);
        let reset = configure(alert_settings::Change { reset: true, ..Default::default() });
        given.returns(Effect::Changed, id).when(ADMINISTRATOR, reset).with_key("reset").then([configured(Settings::default())]);
    }

    fn alert_is_muted_and_unmuted() {
        let alerts = || vec![AlertId(1)];
        let muted = alert::Event::Muted { alerts: alerts(), until: START.plus_ms(MINUTE_MS) };
        let given = a_missing_store_point().when(ADMINISTRATOR, mute(AlertId(1), 60)).then([muted.into()]);
        let given = given.returns(Effect::Changed, AlertId(1));
        let unmute = || Command::from(alert::Command::Unmute { alerts: alerts() });
        let given = given.when(ADMINISTRATOR, unmute()).with_key("end").then([alert::Event::Unmuted { alerts: alerts() }.into()]);
        given.returns(Effect::Changed, AlertId(1)).when(ADMINISTRATOR, unmute()).with_key("again").then([]);
        a_missing_store_point().when(ADMINISTRATOR, mute(AlertId(1), u64::MAX)).refused("invalid_field");
        a_missing_store_point().when(ADMINISTRATOR, mute(AlertId(9), 60)).refused("not_found");
    }

    fn due_alert_is_enqueued_and_its_attempt_recorded_once() {
        let enqueue = || Command::from(notification::Command::Enqueue);
        let given = a_missing_store_point().and([webhook_created()]).later(MINUTE_MS - 1);
        let given = given.when(DUTY, enqueue()).then([]).returns(Effect::Unchanged, ObjectRef::Cluster).later(1);
        let cause = AlertSnapshot {
            location: Default::default(),
            id: AlertId(1),
            kind: Kind::StorePointOffline,
            severity: Severity::Critical,
            subject: STORE_POINT.into(),
            subject_name: Some("shelf 1".into()),
            text: "Store point is unavailable: shelf 1".into(),
            reason: Reason::Unusable(OfflineReason::Missing),
            condition: Condition::Firing { since: START },
            occurrences: 1,
        };
        let none = || std::iter::empty::<AlertSnapshot>().collect();
        let parents = vec![FIRST.into(), DESTINATION.into()];
        let content = Content { topic: Topic::Firing, cause, parents, covered: none(), others: none(), base_url: None, unmet_conditions: Vec::new(), affected_devices: None };
        let message = Box::new(Message { channel: CHANNEL, recipients: Vec::new(), content, alerts: vec![AlertId(1)] });
        let (notification, key) = (NotificationId(1), format!("{}-1-1", "01".repeat(16)));
        let enqueued = notification::Event::Enqueued { notification, key, message };
        let given = given.when(DUTY, enqueue()).then([enqueued.into()]).returns(Effect::Created, notification);
        let given = given.when(DUTY, enqueue()).with_key("again").then([]).returns(Effect::Unchanged, ObjectRef::Cluster);

        let result = AttemptResult::Failed;
        let record = || Command::from(notification::Command::RecordAttempt { notification, attempt: 1, result, answer: "503\r\n".into(), details: Default::default() });
        let attempted = notification::Event::Attempted { notification, attempt: 1, result, answer: description("503"), details: Default::default() };
        let given = given.when(DUTY, record()).with_key("first").then([attempted.into()]).returns(Effect::Changed, notification);
        given.when(DUTY, record()).with_key("deposed").then([]).returns(Effect::Unchanged, notification);
    }
}

/// A ledger whose leader follows the planner.
struct Scenario {
    ledger: Ledger,
    now: Timestamp,
}

impl Scenario {
    fn without_channel(store_points: u64) -> Self {
        Self::at_level(Level::FIFTH, store_points)
    }

    /// Two servers. The first one has the store points.
    fn at_level(level: Level, store_points: u64) -> Self {
        let events = (1..=store_points).flat_map(|number| [created(number, 1), reported(number, 1, Report::Online)]);
        let state = servers(2).and(events).at_level(level).into_state();
        Self { ledger: Ledger { state, journal: Vec::new() }, now: START }
    }

    fn with_webhook(store_points: u64) -> Self {
        let mut scenario = Self::without_channel(store_points);
        scenario.run(ADMINISTRATOR, webhook("hook"));
        scenario
    }

    fn submit(&mut self, actor: Actor, command: Command) -> Outcome {
        let submission = Submission { planned_on: Some(self.ledger.state.revision()), ..submission(actor, command) };
        self.ledger.put(&Proposal { time: self.now, submission }).outcome
    }

    #[track_caller]
    fn run(&mut self, actor: Actor, command: Command) {
        self.submit(actor, command).expect("the command succeeds");
    }

    fn report(&mut self, store_point: u64, condition: Report) {
        self.run(Actor::Server(FIRST), report(StorePointId(store_point), condition));
    }

    fn measure(&mut self, free_bytes: u64) {
        let space =
            store_point::Command::ReportSpace { store_point: STORE_POINT, others: Vec::new(), free_bytes, total_bytes: 1_000 };
        self.run(DETECTION, space.into());
    }

    fn alert_of(&self, kind: Kind, subject: impl Into<ObjectRef>) -> Option<&Alert> {
        self.ledger.state.alerts().find(&(kind, subject.into())).map(|alert| &**alert)
    }

    fn store_point_alert(&self) -> &Alert {
        self.alert_of(Kind::StorePointOffline, STORE_POINT).expect("an open alert")
    }

    /// Creates a user with the role 3 at a site.
    fn create_user(&mut self, name: &str, site: u64) {
        let (email, grants) = (format!("{name}@example.com"), vec![Grant { role: RoleId(3), scope: Scope::Site(SiteId(site)) }]);
        self.run(ADMINISTRATOR, user::Command::Create { name: name.into(), email, password: None, grants, enabled: true }.into());
    }

    /// Advances the clock, and enqueues what is due.
    fn wait(&mut self, milliseconds: u64) {
        self.now = self.now.plus_ms(milliseconds);
        if let Some(command) = plan::enqueue(&self.ledger.state, self.now) {
            let outcome = self.submit(DUTY, command.into());
            assert_eq!(outcome.map(|reply| reply.effect), Ok(Effect::Created), "the planner and the rules must agree");
        }
    }

    /// Records an attempt of the channel's next message, if one is due, and returns the message.
    fn attempt(&mut self, channel: ChannelId, result: AttemptResult) -> Option<Notification> {
        let next = plan::sendable(&self.ledger.state, self.now).find(|(sender, _)| sender.id == channel);
        let message = Notification::clone(next?.1);
        self.run(DUTY, message.record_attempt(result, "an answer").into());
        Some(message)
    }

    /// Waits, and delivers all messages of the first channel.
    fn delivered_after(&mut self, milliseconds: u64) -> Vec<Notification> {
        self.wait(milliseconds);
        let delivered = std::iter::from_fn(|| self.attempt(CHANNEL, AttemptResult::Delivered)).collect();
        assert_eq!(invariants::violations(&self.ledger.state), []);
        delivered
    }

    fn topics_after(&mut self, milliseconds: u64) -> Vec<Topic> {
        self.delivered_after(milliseconds).iter().map(|message| message.content.topic).collect()
    }
}

#[test]
fn short_failure_sends_no_notifications() {
    let mut scenario = Scenario::with_webhook(1);
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS - 1), []);
    scenario.report(1, Report::Online);
    assert_eq!(scenario.topics_after(HOUR_MS), []);
}

#[test]
fn server_with_twenty_store_points_gives_one_message() {
    let mut scenario = Scenario::with_webhook(20);
    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    let messages = scenario.delivered_after(MINUTE_MS);
    let contents: Vec<_> = messages.iter().map(|message| (message.content.cause.kind, message.content.covered.total())).collect();
    assert_eq!(contents, [(Kind::ServerOffline, 20)]);
    scenario.run(DETECTION, server::Command::CameOnline { server: FIRST }.into());
    assert_eq!(scenario.topics_after(0), [Topic::Resolved]);

    // The delay starts again for a store point that does not return with its server.
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS - 1), []);
    assert_eq!(scenario.topics_after(1), [Topic::Firing]);
}

#[test]
fn maintenance_sends_no_notifications() {
    let mut scenario = Scenario::with_webhook(1);
    let lasting = server::MaintenancePeriod::Until(START.plus_ms(2 * HOUR_MS));
    scenario.run(ADMINISTRATOR, server::Command::Maintain { server: FIRST, lasting, reason: "disks".into() }.into());
    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    assert_eq!(scenario.topics_after(HOUR_MS), []);
    scenario.run(DETECTION, server::Command::CameOnline { server: FIRST }.into());
    scenario.report(1, Report::Online);
    assert_eq!(scenario.topics_after(MINUTE_MS), []);
}

#[test]
fn reminders_end_with_the_acknowledgement() {
    let mut scenario = Scenario::with_webhook(1);
    scenario.report(1, READ_ONLY);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(0), [Topic::Worsened]);
    assert_eq!(scenario.topics_after(4 * HOUR_MS - 1), []);
    assert_eq!(scenario.topics_after(1), [Topic::Reminder]);
    let alert = scenario.store_point_alert().id;
    scenario.run(ADMINISTRATOR, acknowledge(alert));
    assert_eq!(scenario.topics_after(24 * HOUR_MS), []);
    scenario.report(1, Report::Online);
    assert_eq!(scenario.topics_after(0), [Topic::Resolved]);
    assert!(scenario.ledger.state.channels().iter().all(|channel| channel.notified.is_empty()));
}

#[test]
fn flapping_alert_gives_two_messages() {
    let mut scenario = Scenario::with_webhook(1);
    let mut topics = Vec::new();
    for _ in 0..50 {
        // The planner never sees the alert fire.
        scenario.report(1, MISSING);
        scenario.report(1, Report::Online);
        topics.extend(scenario.topics_after(10_000));
    }
    assert_eq!(topics, [Topic::Flapping]);
    assert_eq!(scenario.store_point_alert().occurrences, 50);
    assert_eq!(scenario.topics_after(CALM_MS), [Topic::Resolved]);
    assert_eq!(scenario.topics_after(HOUR_MS), []);
}

#[test]
fn mute_ends_with_its_time_or_when_the_alert_worsens() {
    for (change, waited_ms) in [(None, HOUR_MS / 2), (Some(MISSING), 0)] {
        let mut scenario = Scenario::with_webhook(1);
        scenario.report(1, READ_ONLY);
        let alert = scenario.store_point_alert().id;
        scenario.run(ADMINISTRATOR, mute(alert, 3_600));
        assert_eq!(scenario.topics_after(HOUR_MS / 2), []);
        if let Some(condition) = change {
            scenario.report(1, condition);
        }
        assert_eq!(scenario.topics_after(waited_ms), [Topic::Firing]);
    }
}

#[test]
fn settings_select_the_severity_and_the_channels() {
    let mut scenario = Scenario::with_webhook(1);
    let change = alert_settings::Change { severity: Some(Severity::Warning), webhook: Some(false), ..Default::default() };
    scenario.run(ADMINISTRATOR, configure(change));
    scenario.report(1, MISSING);
    assert_eq!(scenario.store_point_alert().severity, Severity::Warning);
    assert_eq!(scenario.topics_after(HOUR_MS), []);
    let sending = |enabled| Command::from(alert_settings::Command::ConfigureGeneral { enabled: Some(enabled), base_url: None });
    scenario.run(ADMINISTRATOR, sending(false));
    scenario.run(ADMINISTRATOR, configure(alert_settings::Change { webhook: Some(true), ..Default::default() }));
    assert_eq!(scenario.topics_after(HOUR_MS), []);
    scenario.run(ADMINISTRATOR, sending(true));
    assert_eq!(scenario.topics_after(0), [Topic::Firing]);
    assert_eq!(scenario.topics_after(24 * HOUR_MS), [], "warnings have no reminders");
}

#[test]
fn first_channel_gets_only_what_fires() {
    let mut scenario = Scenario::without_channel(2);
    scenario.report(1, MISSING);
    scenario.report(2, MISSING);
    assert_eq!(scenario.topics_after(HOUR_MS), []);
    scenario.report(2, Report::Online);
    scenario.wait(1);
    scenario.run(ADMINISTRATOR, webhook("hook"));
    let subjects: Vec<_> = scenario.delivered_after(0).iter().map(|message| message.content.cause.subject).collect();
    assert_eq!(subjects, [ObjectRef::from(STORE_POINT)]);
}

#[test]
fn many_alerts_give_one_summary() {
    let mut scenario = Scenario::with_webhook(150);
    (1..=150).for_each(|store_point| scenario.report(store_point, MISSING));
    let others: Vec<_> = scenario.delivered_after(MINUTE_MS).iter().map(|message| message.content.others.total()).collect();
    assert_eq!(others, [149]);
    assert_eq!(scenario.topics_after(MINUTE_MS), []);
}

#[test]
fn failing_channel_backs_off_and_is_reported_by_another() {
    let mut scenario = Scenario::with_webhook(2);
    scenario.run(ADMINISTRATOR, webhook("other"));
    scenario.report(1, MISSING);
    scenario.report(2, MISSING);
    scenario.wait(MINUTE_MS);
    for backoff_ms in [2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000] {
        let attempted = scenario.attempt(CHANNEL, AttemptResult::Failed);
        assert_eq!(attempted.map(|message| message.id), Some(NotificationId(1)), "messages go in order");
        scenario.wait(backoff_ms - 1);
        assert_eq!(scenario.attempt(CHANNEL, AttemptResult::Failed), None);
        scenario.wait(1);
    }
    let reports = |channel| {
        notification::pending(&scenario.ledger.state, channel)
            .filter(|row| row.content.cause.kind == Kind::ChannelFailing)
            .count()
    };
    assert_eq!([reports(CHANNEL), reports(ChannelId(2))], [0, 1]);

    scenario.attempt(CHANNEL, AttemptResult::Failed).expect("a due message");
    scenario.run(ADMINISTRATOR, edit(Change { name: Some("repaired".into()), ..Change::default() }));
    assert_eq!(scenario.topics_after(0), [Topic::Firing, Topic::Firing]);
    assert_eq!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).map(Alert::is_firing), Some(false));
}

#[test]
fn refusals_block_nothing_and_raise_the_alert() {
    let mut scenario = Scenario::with_webhook(3);
    (1..=3).for_each(|store_point| scenario.report(store_point, MISSING));
    scenario.wait(MINUTE_MS);
    assert_eq!(std::iter::from_fn(|| scenario.attempt(CHANNEL, AttemptResult::Refused)).count(), 3);
    assert_eq!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).map(Alert::is_firing), Some(true));
    scenario.run(ADMINISTRATOR, channel::Command::Remove { channel: CHANNEL }.into());
    assert_eq!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).map(Alert::is_firing), Some(false));
    assert!(scenario.ledger.state.notifications().is_empty());
}

#[test]
fn alert_stays_due_while_the_outbox_is_full() {
    let mut scenario = Scenario::with_webhook(2);
    for _ in 0..PENDING_MAX / 2 {
        for condition in [MISSING, Report::Online] {
            scenario.report(1, condition);
            scenario.wait(CALM_MS);
        }
    }
    for condition in [MISSING, Report::Online] {
        scenario.report(2, condition);
        scenario.wait(5 * 24 * HOUR_MS);
    }
    assert_eq!(scenario.delivered_after(0).len(), PENDING_MAX);
    let late: Vec<_> = scenario.delivered_after(0).iter().map(|row| (row.content.topic, row.content.cause.subject)).collect();
    assert_eq!(late, [(Topic::Resolved, ObjectRef::from(StorePointId(2)))]);
    assert_eq!(scenario.ledger.state.notifications().len(), FINISHED_MAX);
}

#[test]
fn users_get_the_alerts_within_their_scope() {
    let mut scenario = Scenario::without_channel(1);
    let role = RoleId(scenario.ledger.state.next().role);
    let copy = role::Command::Create { name: "On call".into(), description: None, copy_of: RoleId(3), permissions: None };
    scenario.run(ADMINISTRATOR, copy.into());
    scenario.run(ADMINISTRATOR, create_site("Paris"));
    for (user, site) in [("dublin", 1), ("paris", 2), ("removed", 1)] {
        let (email, grants) = (format!("{user}@example.com"), vec![Grant { role, scope: Scope::Site(SiteId(site)) }]);
        scenario
            .run(ADMINISTRATOR, user::Command::Create { name: user.into(), email, password: None, grants, enabled: true }.into());
    }
    scenario.run(ADMINISTRATOR, mail(Change { roles: Some(vec![role]), ..mail_values() }));
    scenario.run(ADMINISTRATOR, user::Command::Remove { user: UserId(3) }.into());
    scenario.report(1, MISSING);
    let messages = scenario.delivered_after(MINUTE_MS);
    let recipients: Vec<_> = messages.iter().flat_map(|message| &message.recipients).map(|address| address.as_str()).collect();
    assert_eq!(recipients, ["ops@example.com", "dublin@example.com"]);
    let refusal = scenario.submit(ADMINISTRATOR, role::Command::Remove { role }.into()).expect_err("the role is in use");
    assert!(refusal.to_string().ends_with("channel 1 “mail”"), "{refusal}");
}

/// The users with the role 3, and no addresses.
fn only_users() -> Change {
    Change { roles: Some(vec![RoleId(3)]), addresses: Some(Vec::new()), ..Change::default() }
}

fn rename(name: &str) -> Command {
    edit(Change { name: Some(name.into()), ..Change::default() })
}

fn acknowledge(alert: AlertId) -> Command {
    alert::Command::Acknowledge { alerts: vec![alert], note: String::new(), unnoted_only: false }.into()
}

#[test]
fn pending_message_gets_the_edited_recipients() {
    let mut scenario = Scenario::without_channel(1);
    scenario.run(ADMINISTRATOR, mail(mail_values()));
    scenario.report(1, MISSING);
    scenario.wait(MINUTE_MS);
    let failed = scenario.attempt(CHANNEL, AttemptResult::Failed).expect("a due message");
    scenario.run(ADMINISTRATOR, edit(Change { addresses: Some(vec!["right@example.com".into()]), ..Change::default() }));
    let [sent] = <[Notification; 1]>::try_from(scenario.delivered_after(0)).expect("one message");
    assert_eq!(sent.recipients.iter().map(|address| address.as_str()).collect::<Vec<_>>(), ["right@example.com"]);
    assert_eq!((sent.key, sent.content), (failed.key, failed.content));
}

#[test]
fn pending_summary_goes_to_users_who_may_see_all_of_it() {
    // The places of unlisted alerts are unknown. That summary is dropped, and its alerts are due again.
    for (store_points, kept) in [(30, 1), (150, 0)] {
        let mut scenario = Scenario::without_channel(store_points);
        scenario.run(ADMINISTRATOR, create_site("Paris"));
        scenario.create_user("dublin", 1);
        scenario.create_user("paris", 2);
        scenario.run(ADMINISTRATOR, mail(mail_values()));
        (1..=store_points).for_each(|store_point| scenario.report(store_point, MISSING));
        scenario.wait(MINUTE_MS);
        scenario.run(ADMINISTRATOR, edit(only_users()));
        assert_eq!(notification::pending(&scenario.ledger.state, CHANNEL).count(), kept);
        let [sent] = <[Notification; 1]>::try_from(scenario.delivered_after(0)).expect("one message");
        assert_eq!(sent.recipients.iter().map(|address| address.as_str()).collect::<Vec<_>>(), ["dublin@example.com"]);
        assert_eq!(sent.content.others.total(), store_points - 1);
    }
}

#[test]
fn edit_of_a_failing_channel_repeats_refused_alerts() {
    let mut scenario = Scenario::with_webhook(2);
    (1..=2).for_each(|store_point| scenario.report(store_point, MISSING));
    scenario.wait(MINUTE_MS);
    scenario.attempt(CHANNEL, AttemptResult::Delivered).expect("a due message");
    let refused = scenario.attempt(CHANNEL, AttemptResult::Refused).expect("a due message");
    assert_eq!(scenario.topics_after(MINUTE_MS), []);
    scenario.run(ADMINISTRATOR, rename("repaired"));
    let contents: Vec<_> = scenario.delivered_after(0).into_iter().map(|message| message.content).collect();
    assert_eq!(contents, [refused.content]);
    scenario.run(ADMINISTRATOR, rename("working"));
    assert_eq!(scenario.topics_after(MINUTE_MS), []);
}

#[test]
fn cause_that_is_switched_off_covers_nothing() {
    let mut scenario = Scenario::with_webhook(1);
    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
    scenario.run(DETECTION, server::Command::CameOnline { server: FIRST }.into());
    scenario.report(1, Report::Online);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Resolved]);
    let change = alert_settings::Change { webhook: Some(false), ..Default::default() };
    scenario.run(ADMINISTRATOR, alert_settings::Command::Configure { kind: Kind::ServerOffline, change }.into());
    assert_eq!(scenario.topics_after(MINUTE_MS), [], "the setting does not apply to resolved alerts");

    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    let kinds: Vec<_> = scenario.delivered_after(MINUTE_MS).iter().map(|message| message.content.cause.kind).collect();
    assert_eq!(kinds, [Kind::StorePointOffline]);
}

#[test]
fn flapping_alert_that_stays_down_is_sent_once_more() {
    let mut scenario = Scenario::with_webhook(1);
    for _ in 0..3 {
        scenario.report(1, MISSING);
        scenario.wait(MINUTE_MS / 2);
        scenario.report(1, Report::Online);
    }
    assert_eq!(scenario.topics_after(0), [Topic::Flapping]);
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(CALM_MS - 1), []);
    assert_eq!(scenario.topics_after(1), [Topic::Firing]);
    assert_eq!(scenario.topics_after(HOUR_MS), []);
}

#[test]
fn rise_that_ends_an_acknowledgement_or_a_mute_is_sent() {
    let measure = |scenario: &mut Scenario, free_bytes: u64| {
        scenario.measure(free_bytes);
        scenario.topics_after(MINUTE_MS)
    };
    for silence in [acknowledge(AlertId(1)), mute(AlertId(1), 3_600)] {
        let mut scenario = Scenario::with_webhook(1);
        let topics = [WARNING_BYTES, CRITICAL_BYTES, WARNING_BYTES, CRITICAL_BYTES, WARNING_BYTES]
            .map(|free_bytes| measure(&mut scenario, free_bytes));
        assert_eq!(topics.concat(), [Topic::Firing, Topic::Worsened]);
        scenario.run(ADMINISTRATOR, silence);
        assert_eq!(measure(&mut scenario, CRITICAL_BYTES), [Topic::Worsened]);
        assert_eq!(scenario.topics_after(MINUTE_MS), []);
    }
}

#[test]
fn message_lists_the_first_covered_alerts_and_counts_all() {
    let mut scenario = Scenario::with_webhook(120);
    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    let covered = scenario.delivered_after(MINUTE_MS).remove(0).content.covered;
    assert_eq!((covered.listed().len(), covered.total()), (100, 120));
}

#[test]
fn delivery_does_not_rewrite_a_working_channel() {
    let mut scenario = Scenario::with_webhook(1);
    scenario.report(1, MISSING);
    scenario.wait(MINUTE_MS);
    let row = |scenario: &Scenario| Arc::clone(scenario.ledger.state.channels().get(CHANNEL).expect("the channel"));
    let before = row(&scenario);
    scenario.attempt(CHANNEL, AttemptResult::Delivered).expect("a due message");
    assert!(Arc::ptr_eq(&before, &row(&scenario)));
}

#[test]
fn reminder_waits_for_the_delay_after_a_cover_ends() {
    let mut scenario = Scenario::with_webhook(1);
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
    scenario.run(DETECTION, server::Command::WentOffline { server: FIRST }.into());
    assert_eq!(scenario.topics_after(5 * HOUR_MS), [Topic::Firing]);
    scenario.run(DETECTION, server::Command::CameOnline { server: FIRST }.into());
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS - 1), [Topic::Resolved]);
    assert_eq!(scenario.topics_after(1), [Topic::Reminder]);
}

#[test]
fn resolved_alert_waits_one_day_for_a_recipient() {
    for (waited_ms, messages) in [(24 * HOUR_MS, 1), (24 * HOUR_MS + 1, 0)] {
        let mut scenario = Scenario::without_channel(1);
        scenario.run(ADMINISTRATOR, mail(Change { roles: Some(vec![RoleId(3)]), addresses: None, ..mail_values() }));
        scenario.report(1, MISSING);
        assert_eq!(scenario.topics_after(HOUR_MS), []);
        scenario.report(1, Report::Online);
        assert_eq!(scenario.topics_after(waited_ms), []);
        scenario.create_user("dublin", 1);
        assert_eq!(scenario.topics_after(0).len(), messages);
    }
}

#[test]
fn another_receiver_does_not_get_the_stored_password() {
    let mut scenario = Scenario::without_channel(0);
    scenario.run(ADMINISTRATOR, mail(mail_values()));
    for change in [
        Change { host: Some("other.example".into()), ..Change::default() },
        Change { port: Some(2525), ..Change::default() },
        Change { security: Some(Security::Tls), ..Change::default() },
        Change { ca_certificate: Some("another".into()), ..Change::default() },
    ] {
        let refusal = Rejection::InvalidField { field: "password".into(), fault: FieldFault::SecretRequired };
        assert_eq!(scenario.submit(ADMINISTRATOR, edit(change)), Err(refusal));
    }
    scenario.run(ADMINISTRATOR, edit(Change { from: Some("alerts@example.com".into()), ..Change::default() }));
    scenario.run(ADMINISTRATOR, edit(Change { host: Some("[::1]".into()), security: Some(Security::None), ..mail_values() }));
}

#[test]
fn url_and_secret_are_not_kept_for_another_receiver() {
    let mut scenario = Scenario::with_webhook(1);
    let trusting = Change { ca_certificate: Some("PEM".into()), sealed_secret: Some(sealed()), ..Change::default() };
    for (change, field) in [(Change { url: Some(url()), ..Change::default() }, "secret"), (trusting, "url")] {
        let refusal = Rejection::InvalidField { field: field.into(), fault: FieldFault::SecretRequired };
        assert_eq!(scenario.submit(ADMINISTRATOR, edit(change)), Err(refusal));
    }
    scenario.run(ADMINISTRATOR, edit(Change { sealed_secret: Some(SealedSecret(vec![8; 40])), ..Change::default() }));
}

#[test]
fn url_is_validated_and_reduced_to_its_origin() {
    for (text, origin) in [(" HTTPS://a.example/b?c\n", "https://a.example"), ("http://[::1]:8080?key", "http://[::1]:8080")] {
        assert_eq!(Url::parse("url", text).expect("valid URL").origin(), origin);
    }
    for text in ["", "a.example", "ftp://a.example", "https://", "https://u:p@a.example", "https://a.example/\r\nX: y"] {
        assert!(Url::parse("url", text).is_err(), "{text}");
    }
}

impl Scenario {
    /// A mail channel to `ops@` and `slow@`, at the sixth level.
    fn with_two_recipients(store_points: u64) -> Self {
        let mut scenario = Self::at_level(Level::SIXTH, store_points);
        let addresses = Some(vec!["ops@example.com".into(), "slow@example.com".into()]);
        scenario.run(ADMINISTRATOR, mail(Change { addresses, ..mail_values() }));
        scenario
    }

    /// Waits, and sends all that is due to a server that gives `slow@` this result. Returns the mails that have arrived.
    fn mails_after(&mut self, milliseconds: u64, of_slow: AttemptResult) -> Vec<String> {
        self.wait(milliseconds);
        let mut arrived = Vec::new();
        loop {
            let Some((channel, message)) = plan::sendable(&self.ledger.state, self.now).next() else { return arrived };
            let result = |to: &Email| if to.as_str().starts_with("slow") { of_slow } else { AttemptResult::Delivered };
            let due = message.due_recipients(channel, self.now);
            let recipients: Vec<_> = due.map(|to| RecipientResult::new(to.clone(), result(to), "")).collect();
            let delivered: Vec<_> = recipients.iter().filter(|to| to.is_delivered()).map(|to| to.address.as_str()).collect();
            let overall = if delivered.is_empty() { of_slow } else { AttemptResult::Delivered };
            arrived.extend(delivered.iter().map(|to| format!("{} {}", &to[..3], message.content.topic.code())));
            let command = message.record_attempt_with(overall, "", AttemptDetails { retry_after_ms: None, recipients });
            self.run(DUTY, command.into());
            assert_eq!(invariants::violations(&self.ledger.state), []);
        }
    }
}

#[test]
fn deferred_recipient_delays_no_other_and_loses_nothing() {
    let mut scenario = Scenario::with_two_recipients(1);
    scenario.report(1, MISSING);
    assert_eq!(scenario.mails_after(MINUTE_MS, AttemptResult::Failed), ["ops firing"]);
    scenario.report(1, Report::Online);
    assert_eq!(scenario.mails_after(0, AttemptResult::Failed), ["ops resolved"]);
    assert_eq!(scenario.mails_after(5 * MINUTE_MS, AttemptResult::Delivered), ["slo firing", "slo resolved"]);
    assert_eq!(notification::pending(&scenario.ledger.state, CHANNEL).count(), 0);
    assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_none());
}

#[test]
fn lasting_deferral_raises_the_alert_and_ends_after_a_day() {
    let mut scenario = Scenario::with_two_recipients(1);
    scenario.report(1, MISSING);
    for _ in 0..channel::DEFERRALS_ALERTED {
        assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_none());
        scenario.mails_after(MINUTE_MS, AttemptResult::Failed);
    }
    assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_some());
    assert_eq!(scenario.mails_after(24 * HOUR_MS, AttemptResult::Failed), ["ops reminder"]);
    let first = scenario.ledger.state.notifications().get(NotificationId(1)).expect("the first message");
    assert_eq!((first.status, first.settled[1].result), (notification::Status::Delivered, AttemptResult::Refused));
}

#[test]
fn greylisting_of_the_only_recipient_raises_no_alert() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 1);
    scenario.run(ADMINISTRATOR, mail(Change { addresses: Some(vec!["slow@example.com".into()]), ..mail_values() }));
    scenario.report(1, MISSING);
    for _ in 0..5 {
        assert!(scenario.mails_after(MINUTE_MS, AttemptResult::Failed).is_empty());
    }
    assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_none());
    assert_eq!(scenario.mails_after(MINUTE_MS, AttemptResult::Delivered), ["slo firing"]);
}

#[test]
fn channel_waits_as_long_as_its_receiver_asks() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 1);
    scenario.run(ADMINISTRATOR, webhook("hook"));
    scenario.report(1, MISSING);
    scenario.wait(MINUTE_MS);
    let message = notification::pending(&scenario.ledger.state, CHANNEL).next().expect("a message");
    let details = AttemptDetails { retry_after_ms: Some(20 * MINUTE_MS), recipients: Vec::new() };
    scenario.run(DUTY, message.record_attempt_with(AttemptResult::Failed, "429", details).into());
    assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_some(), "a long wait must not pass unnoticed");
    assert_eq!(scenario.topics_after(20 * MINUTE_MS - 1), []);
    assert_eq!(scenario.topics_after(1), [Topic::Firing]);
}

#[test]
fn pagerduty_gets_each_alert_by_itself() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 30);
    scenario.run(ADMINISTRATOR, pagerduty());
    (1..=30).for_each(|store_point| scenario.report(store_point, MISSING));
    assert_eq!([MINUTE_MS; 2].map(|wait| scenario.delivered_after(wait).len()), [20, 10]);
}

/// The alerts 1 and 2 have incidents, and the resolution of the first one is pending.
fn removed_with_incidents(level: Level) -> Scenario {
    let mut scenario = Scenario::at_level(level, 3);
    scenario.run(ADMINISTRATOR, pagerduty());
    scenario.report(1, MISSING);
    scenario.report(2, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing; 2]);
    scenario.report(1, Report::Online);
    scenario.wait(0);
    scenario.run(ADMINISTRATOR, edit(Change { enabled: Some(false), ..Change::default() }));
    scenario.run(ADMINISTRATOR, channel::Command::Remove { channel: CHANNEL }.into());
    scenario
}

#[test]
fn removed_channel_resolves_an_incident_when_its_alert_ends() {
    assert_eq!(removed_with_incidents(Level::SIXTH).ledger.state.channels().len(), 0);

    let mut scenario = removed_with_incidents(Level::SEVENTH);
    scenario.report(3, MISSING);
    let renamed = scenario.submit(ADMINISTRATOR, edit(Change { name: Some("other".into()), ..Change::default() }));
    assert_eq!(renamed, Err(Rejection::NotFound { object: CHANNEL.into() }));
    scenario.run(ADMINISTRATOR, webhook("pager"));

    assert_eq!(scenario.topics_after(24 * HOUR_MS), [Topic::Resolved], "neither a new alert nor a reminder");
    scenario.report(2, Report::Online);
    assert_eq!(scenario.topics_after(0), [Topic::Resolved]);
    assert!(scenario.ledger.state.channels().get(CHANNEL).is_none());
}

#[test]
fn former_routing_key_resolves_its_incidents() {
    let mut scenario = Scenario::at_level(Level::SEVENTH, 1);
    scenario.run(ADMINISTRATOR, pagerduty());
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
    for key in 0..30 {
        let integration = IntegrationChange { sealed_routing_key: Some(SealedSecret(vec![key; 41])), ..Default::default() };
        scenario.run(ADMINISTRATOR, edit(Change { integration, ..Change::default() }));
    }
    assert_eq!(scenario.ledger.state.channels().len(), 1 + channel::CHANNELS_MAX as usize);
    scenario.run(ADMINISTRATOR, channel::Command::Remove { channel: CHANNEL }.into());
    assert!(scenario.ledger.state.channels().get(CHANNEL).is_some(), "the last removal displaces an earlier one");
    scenario.run(ADMINISTRATOR, webhook("hook"));

    scenario.report(1, Report::Online);
    scenario.wait(0);
    let former = ChannelId(31);
    assert_eq!(scenario.attempt(former, AttemptResult::Delivered).expect("a due message").content.topic, Topic::Resolved);
    assert!(scenario.ledger.state.channels().get(former).is_none());
}

#[test]
fn removed_channel_fails_for_a_day_without_an_alert() {
    let mut scenario = removed_with_incidents(Level::SEVENTH);
    for _ in 0..24 {
        scenario.wait(HOUR_MS);
        scenario.attempt(CHANNEL, AttemptResult::Failed).expect("a due message");
        assert!(scenario.alert_of(Kind::ChannelFailing, CHANNEL).is_none());
    }
    scenario.wait(HOUR_MS);
    scenario.attempt(CHANNEL, AttemptResult::Failed).expect("a due message");
    assert_eq!((scenario.ledger.state.channels().len(), scenario.ledger.state.notifications().len()), (0, 0));
}

#[test]
fn sent_alert_is_resolved_although_its_kind_is_switched_off() {
    for (level, expected) in [(Level::SIXTH, &[][..]), (Level::SEVENTH, &[Topic::Resolved])] {
        let mut scenario = Scenario::at_level(level, 2);
        scenario.run(ADMINISTRATOR, webhook("hook"));
        scenario.report(1, READ_ONLY);
        assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
        scenario.run(ADMINISTRATOR, configure(alert_settings::Change { webhook: Some(false), ..Default::default() }));

        scenario.report(1, MISSING);
        scenario.report(2, MISSING);
        assert_eq!(scenario.topics_after(24 * HOUR_MS), [], "neither a new alert, nor a rise, nor a reminder");
        scenario.report(1, Report::Online);
        scenario.report(2, Report::Online);
        assert_eq!(scenario.topics_after(0), expected, "level {level:?}");
    }
}

#[test]
fn retention_keeps_an_alert_until_its_resolution_is_sent() {
    let mut scenario = Scenario::at_level(Level::SEVENTH, 1);
    scenario.run(ADMINISTRATOR, webhook("hook"));
    scenario.report(1, MISSING);
    assert_eq!(scenario.topics_after(MINUTE_MS), [Topic::Firing]);
    scenario.run(ADMINISTRATOR, edit(Change { enabled: Some(false), ..Change::default() }));
    scenario.run(ADMINISTRATOR, acknowledge(AlertId(1)));
    scenario.report(1, Report::Online);
    let alerts_after_retention = |scenario: &mut Scenario| {
        scenario.wait(24 * HOUR_MS);
        scenario.run(retention::RETENTION, retention::apply(scenario.ledger.state.revision()));
        scenario.ledger.state.alerts().len()
    };
    scenario.run(ADMINISTRATOR, retention::set(retention::POLICY));
    assert_eq!(alerts_after_retention(&mut scenario), 1);

    scenario.run(ADMINISTRATOR, edit(Change { enabled: Some(true), ..Change::default() }));
    assert_eq!(scenario.topics_after(0), [Topic::Resolved]);
    assert_eq!(alerts_after_retention(&mut scenario), 0);
}

#[test]
fn alertmanager_gets_a_sent_alert_again_until_it_is_resolved() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 1);
    let integration = IntegrationChange { format: Some(Format::Alertmanager), ..Default::default() };
    let values = Box::new(Change { name: Some("pager".into()), url: Some(url()), integration, ..Change::default() });
    scenario.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Webhook, values }.into());
    scenario.run(ADMINISTRATOR, webhook("standard"));
    let repeated = |scenario: &Scenario| -> Vec<Severity> {
        let state = &scenario.ledger.state;
        plan::repeating_channels(state).flat_map(|channel| plan::unresolved(state, channel)).map(|alert| alert.severity).collect()
    };

    scenario.measure(WARNING_BYTES);
    assert_eq!(repeated(&scenario), [], "its delay has not passed");
    scenario.delivered_after(MINUTE_MS);
    scenario.measure(CRITICAL_BYTES);
    assert_eq!(repeated(&scenario), [Severity::Warning], "its rise is not sent yet");
    scenario.delivered_after(0);
    scenario.run(ADMINISTRATOR, acknowledge(AlertId(1)));
    assert_eq!(repeated(&scenario), [Severity::Critical]);
    scenario.measure(900);
    scenario.delivered_after(0);
    assert_eq!(repeated(&scenario), []);
}

#[test]
fn stored_secrets_do_not_follow_to_another_receiver() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 1);
    let integration =
        IntegrationChange { format: Some(Format::Ntfy), sealed_authorization: Some(sealed()), ..Default::default() };
    let values = Box::new(Change { name: Some("phone".into()), url: Some(url()), integration, ..Change::default() });
    scenario.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Webhook, values }.into());
    let with = |integration| Change { integration, ..Change::default() };
    for (change, field, fault) in [
        (Change { url: Some(url()), ..Change::default() }, "authorization", FieldFault::SecretRequired),
        (with(IntegrationChange { proxy: Some(url()), ..Default::default() }), "authorization", FieldFault::SecretRequired),
        (with(IntegrationChange { format: Some(Format::Standard), ..Default::default() }), "secret", FieldFault::Empty),
    ] {
        assert_eq!(scenario.submit(ADMINISTRATOR, edit(change)), Err(Rejection::InvalidField { field: field.into(), fault }));
    }
}

#[test]
fn signing_ends_only_with_a_change_to_another_service() {
    let mut scenario = Scenario::at_level(Level::SIXTH, 1);
    let in_format = |format| Change {
        url: Some(url()),
        integration: IntegrationChange { format: Some(format), ..Default::default() },
        ..Change::default()
    };
    let values = Box::new(Change { name: Some("phone".into()), sealed_secret: Some(sealed()), ..in_format(Format::Ntfy) });
    scenario.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Webhook, values }.into());

    let refusal = Rejection::InvalidField { field: "secret".into(), fault: FieldFault::SecretRequired };
    assert_eq!(scenario.submit(ADMINISTRATOR, edit(in_format(Format::Ntfy))), Err(refusal));

    scenario.run(ADMINISTRATOR, edit(in_format(Format::Slack)));
    let endpoint = &scenario.ledger.state.channels().get(CHANNEL).expect("the channel").endpoint;
    assert!(matches!(endpoint, Endpoint::Webhook { sealed_secret, .. } if sealed_secret.is_empty()), "{endpoint:?}");
}
