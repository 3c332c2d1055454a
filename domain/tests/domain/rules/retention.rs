//! The retention policy, the floor, and the objects that expire with it.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, Command, Duty, Effect, Event, FieldFault, JoinTokenId, Level, ObjectRef, OperationId,
    Revision,
    alert::{self, Extent, Kind, Raised, Reason},
    cluster::{
        self,
        retention::{BYTES_MAX, BYTES_MIN, EXPIRED_MAX, Expired, Policy},
    },
    join_token,
    operation::End,
};

use super::notation::*;

pub(super) const RETENTION: Actor = Actor::Duty(Duty::Retention);
const CLUSTER: ObjectRef = ObjectRef::Cluster;
pub(super) const POLICY: Policy = Policy { max_age_seconds: Some(60), max_bytes: None };
const HOUR_MS: u64 = 60 * MINUTE_MS;

fn with_policy(given: Given) -> Given {
    given.at_level(Level::FIFTH).and([cluster::Event::RetentionSet { policy: POLICY }.into()])
}

pub(super) fn set(policy: Policy) -> Command {
    cluster::Command::SetRetention { policy }.into()
}

pub(super) fn apply(floor: Revision) -> Command {
    cluster::Command::ApplyRetention { floor }.into()
}

fn floor_raised(floor: Revision) -> Event {
    cluster::Event::FloorRaised { floor }.into()
}

fn expired(objects: Expired) -> Event {
    cluster::Event::ObjectsExpired { objects }.into()
}

/// Raises the floor to the head, which removes no object yet, and lets an hour pass.
fn an_hour_below_the_floor(given: Given) -> Given {
    let floor = given.revision();
    let raised = given.when(RETENTION, apply(floor)).with_key("floor").then([floor_raised(floor)]);
    raised.returns(Effect::Changed, CLUSTER).later(HOUR_MS)
}

/// Applies the policy without a new floor, and expects that these objects expire.
fn expires(given: Given, objects: Expired) -> Given {
    let key = format!("after-{}", given.revision());
    given.when(RETENTION, apply(Revision::ZERO)).with_key(&key).then([expired(objects)]).returns(Effect::Changed, CLUSTER)
}

fn nothing_expires(given: Given) -> Given {
    given.when(RETENTION, apply(Revision::ZERO)).then([]).returns(Effect::Unchanged, CLUSTER)
}

fn token_used(token: u64, by: u64) -> [Event; 2] {
    [join_token_issued(token), join_token::Event::Used { token: JoinTokenId(token), by: AuthorityNodeId(by) }.into()]
}

fn resolved_alert(alert: u64, inhibited_by: Option<ObjectRef>) -> [Event; 2] {
    let (alert, kind, text) = (AlertId(alert), Kind::BackupOverdue, String::new());
    let (severity, reason, extent) = (kind.severity(), Reason::Overdue, Extent::Whole);
    let raised = Raised { alert, kind, severity, subject: CLUSTER, text, reason, extent, inhibited_by };
    [alert::Event::Raised { alerts: vec![raised] }.into(), alert::Event::Resolved { alerts: vec![alert] }.into()]
}

fn closed_alert(alert: u64, inhibited_by: Option<ObjectRef>) -> impl Iterator<Item = Event> {
    let acknowledged = alert::Event::Acknowledged { alerts: vec![AlertId(alert)], note: description("") };
    resolved_alert(alert, inhibited_by).into_iter().chain([acknowledged.into()])
}

fn alerts(numbers: impl IntoIterator<Item = u64>) -> Expired {
    Expired { alerts: numbers.into_iter().map(AlertId).collect(), ..Expired::default() }
}

rules! {
    fn policy_needs_the_fifth_level_and_valid_limits() {
        a_cluster().at_level(Level::FOURTH).when(ADMINISTRATOR, set(POLICY)).refused("level_required");
        let cluster = || a_cluster().at_level(Level::FIFTH);
        cluster().when(ADMINISTRATOR, set(POLICY)).then([cluster::Event::RetentionSet { policy: POLICY }.into()]);
        cluster().when(ADMINISTRATOR, set(Policy::default())).then([]).returns(Effect::Unchanged, CLUSTER);
        let small = cluster().when(ADMINISTRATOR, set(Policy { max_bytes: Some(BYTES_MIN - 1), ..POLICY }));
        small.refused("invalid_field").for_field("max_bytes", FieldFault::OutOfRange { min: BYTES_MIN, max: BYTES_MAX });
        cluster().when(ADMINISTRATOR, set(Policy { max_age_seconds: Some(0), ..POLICY })).refused("invalid_field");
    }

    fn floor_needs_the_current_policy() {
        a_cluster().at_level(Level::FIFTH).when(RETENTION, apply(Revision(3))).then([]);
        with_policy(a_cluster()).when(RETENTION, apply(Revision(3))).planned_on(Some(Revision(4))).refused("plan_stale");
    }

    fn floor_only_rises_up_to_the_head() {
        let given = with_policy(a_cluster()).when(RETENTION, apply(Revision(99))).refused("invalid_field");
        let given = given.for_field("floor", FieldFault::OutOfRange { min: 0, max: 7 });
        assert_eq!(nothing_expires(an_hour_below_the_floor(given)).into_state().floor(), Revision(7));
    }

    fn finished_objects_expire_below_the_floor() {
        let given = || with_policy(two_nodes().and(token_used(1, 2)).and([join_token_issued(2)]));
        nothing_expires(given().later(HOUR_MS));
        let objects = Expired { operations: vec![OperationId(1)], join_tokens: vec![JoinTokenId(1)], ..Expired::default() };
        let state = nothing_expires(expires(an_hour_below_the_floor(given()), objects)).into_state();
        assert_eq!((state.operations().len(), state.join_tokens().len()), (0, 1));
    }

    fn objects_of_an_unfinished_join_are_kept() {
        let joining = || with_policy(a_cluster().and(admitted(2, 1)).and(token_used(1, 2)));
        nothing_expires(an_hour_below_the_floor(joining()));
        let cancelled = joining().and([ended(1, End::Cancelled)].into_iter().chain(leaving(2, 2)));
        expires(an_hour_below_the_floor(cancelled), Expired { join_tokens: vec![JoinTokenId(1)], ..Expired::default() });
    }

    fn alert_expires_after_those_that_it_inhibited() {
        let given = with_policy(a_cluster()).and(closed_alert(1, None)).and(closed_alert(2, Some(AlertId(1).into())));
        let given = an_hour_below_the_floor(given.and(resolved_alert(3, None)));
        nothing_expires(expires(expires(given, alerts([2])), alerts([1])));
    }

    fn decision_removes_a_limited_number_of_objects() {
        let limit = EXPIRED_MAX as u64;
        let given = with_policy(a_cluster()).and((1..=limit + 1).flat_map(|alert| closed_alert(alert, None)));
        expires(expires(an_hour_below_the_floor(given), alerts(1..=limit)), alerts([limit + 1]));
    }
}
