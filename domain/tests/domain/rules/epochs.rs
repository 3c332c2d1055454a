//! Restore, recovery, lost records and new setup secrets.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, Command, Cursor, Effect, Epoch, Event, Level, ObjectRef, Rejection, Revision, ServerId,
    alert::{self, Extent, Kind, Raised, Reason, Severity},
    authority_node::{self, Facts},
    cluster::{self, EpochCause, retention::Policy},
    operation::End,
    token,
};

use super::notation::*;

const EPOCH: Epoch = Epoch(1_760_000_000_000);
const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));

fn head(given: &Given) -> Cursor {
    Cursor { epoch: Epoch::FIRST, revision: given.revision() }
}

fn epoch_started(given: &Given, cause: EpochCause) -> Event {
    cluster::Event::EpochStarted { epoch: EPOCH, after: head(given), cause }.into()
}

fn removed(node: u64) -> Event {
    authority_node::Event::Removed { node: AuthorityNodeId(node) }.into()
}

fn recover(survivor: u64) -> Command {
    cluster::Command::Recover { epoch: EPOCH, survivor: AuthorityNodeId(survivor), setup_secret: None }.into()
}

/// A cluster whose only node has started a new epoch.
fn recovered(given: Given) -> Given {
    let started = epoch_started(&given, EpochCause::Recovery);
    given.when(Actor::Founder, recover(1)).then([started]).returns(Effect::Changed, AuthorityNodeId(1))
}

rules! {
    fn restore_replaces_all_nodes_and_skips_ids() {
        let (given, node) = (two_nodes(), AuthorityNodeId(103));
        let restored = authority_node::Event::Restored { node, facts: checked_facts(9) };
        let issued = cluster::Event::SetupSecretIssued { setup_secret: secret(7) };
        let events = [epoch_started(&given, EpochCause::Restore), restored.into(), removed(1), removed(2), issued.into()];
        let restore = cluster::Command::Restore { epoch: EPOCH, node: facts(9), setup_secret: Some(secret(7)) };
        let state = given.when(Actor::Founder, restore.into()).then(events).returns(Effect::Created, node).into_state();
        assert_eq!((state.epoch(), state.next().server, state.next().store_point), (EPOCH, 10_001, 10_001));
    }

    fn restore_turns_the_retention_policy_off() {
        let set = |policy| Event::from(cluster::Event::RetentionSet { policy });
        let given = a_cluster().and([set(Policy { max_age_seconds: Some(60), max_bytes: None })]);
        let restored = authority_node::Event::Restored { node: AuthorityNodeId(102), facts: checked_facts(9) };
        let events = [epoch_started(&given, EpochCause::Restore), restored.into(), removed(1), set(Policy::default())];
        given.when(Actor::Founder, cluster::Command::Restore { epoch: EPOCH, node: facts(9), setup_secret: None }.into()).then(events);
    }

    fn recovery_ends_all_changes_of_the_membership() {
        let given = two_nodes().and(leaving(2, 2)).and(admitted(3, 3));
        let stays = authority_node::Event::Joined { node: AuthorityNodeId(2) }.into();
        let started = epoch_started(&given, EpochCause::Recovery);
        let events = [started, removed(1), stays, ended(2, End::Cancelled), removed(3), ended(3, End::Cancelled)];
        given.when(Actor::Founder, recover(2)).then(events).returns(Effect::Changed, AuthorityNodeId(2));
    }

    fn removed_node_cannot_be_the_survivor() {
        two_nodes().and(leaving(2, 2)).and(left(2, 2)).when(Actor::Founder, recover(2)).refused("not_found");
    }

    fn epoch_rises_even_if_the_clock_is_behind() {
        let given = recovered(a_cluster());
        let after = Cursor { epoch: EPOCH, revision: given.revision() };
        let started = cluster::Event::EpochStarted { epoch: Epoch(EPOCH.0 + 1), after, cause: EpochCause::Recovery };
        given.when(Actor::Founder, recover(1)).with_key("again").then([started.into()]);
    }

    fn new_epoch_revokes_invitations_and_entity_tags() {
        let given = recovered(a_cluster().and([site_created(1, "Dublin"), join_token_issued(1)]));
        let admit = authority_node::Command::Admit { secret: secret(1), public_key: public_key(2), facts: facts(2) };
        recovered(a_cluster().and([join_token_issued(1)])).when(Actor::Joiner, admit.into()).refused("join_token_unknown");
        given.when(ADMINISTRATOR, remove_site(1)).if_match(bursar_domain::SiteId(1), 5).refused("revision_mismatch");
    }

    fn older_programs_cannot_join_after_a_new_epoch() {
        let facts = Facts { supported: Level::FOURTH, ..facts(2) };
        let admit = authority_node::Command::Admit { secret: secret(1), public_key: public_key(2), facts };
        let refused = recovered(a_cluster()).and([join_token_issued(1)]).when(Actor::Joiner, admit.into()).refused("level_too_low");
        refused.because(Rejection::LevelTooLow { needed: Level::FIFTH, supported: Level::FOURTH });
    }

    fn lost_records_raise_one_alert_until_it_is_acknowledged() {
        let given = a_cluster().at_level(Level::FIFTH);
        let (head, server, alerts) = (head(&given), ServerId(3), || vec![AlertId(1)]);
        let reached = Cursor { revision: Revision(112), ..head };
        let report = || Command::from(cluster::Command::ReportLostHistory { epoch: EPOCH, head, server, reached });
        let raised = Raised {
            alert: AlertId(1),
            kind: Kind::HistoryLost,
            severity: Severity::Critical,
            subject: ObjectRef::Cluster,
            text: "Changes were lost: the history ended at 1-6, but server 3 has read it up to 1-112".into(),
            reason: Reason::OlderCopy,
            extent: Extent::Partial,
            inhibited_by: None,
        };
        let events = [epoch_started(&given, EpochCause::OlderCopy { server, reached }), alert::Event::Raised { alerts: vec![raised] }.into()];
        let given = given.when(NODE, report()).then(events).returns(Effect::Changed, ObjectRef::Cluster);
        let given = given.when(NODE, report()).with_key("again").then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
        let acknowledge = alert::Command::Acknowledge { alerts: alerts(), note: String::new(), unnoted_only: false };
        let acknowledged = alert::Event::Acknowledged { alerts: alerts(), note: description("") };
        given.when(ADMINISTRATOR, acknowledge.into()).then([alert::Event::Resolved { alerts: alerts() }.into(), acknowledged.into()]);
    }

    fn new_setup_secret_creates_one_administrator() {
        let issue = cluster::Command::IssueSetupSecret { setup_secret: secret(7) };
        let issued = cluster::Event::SetupSecretIssued { setup_secret: secret(7) };
        let given = a_cluster().at_level(Level::FIFTH).when(NODE, issue.into()).then([issued.into()]);
        let claim = |number| {
            let (name, setup_secret) = ("second".into(), Some(secret(7)));
            token::Command::Issue { name, secret: secret(number), expires_at: None, setup_secret, service: false, grants: None }.into()
        };
        let claimed = given.returns(Effect::Changed, ObjectRef::Cluster).when(Actor::Founder, claim(2));
        let given = claimed.then([cluster::Event::SetupClaimed.into(), token_issued(2, "second", None)]);
        given.returns(Effect::Created, bursar_domain::TokenId(2)).when(Actor::Founder, claim(3)).with_key("again").refused("setup_refused");
    }
}
