//! Data directories that run twice.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, Command, Effect, Event, Level, ObjectRef,
    alert::{self, Extent, Kind, Raised, Reason, Severity},
    cluster,
    upgrade::Machine,
};

use super::notation::*;

const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));

fn report(node: u64) -> Command {
    let machine = Machine::AuthorityNode(AuthorityNodeId(node));
    cluster::Command::ReportClone { machine, address: "one:4283".into(), refused_address: "two:4283\n".into() }.into()
}

fn raised(alert: u64) -> Event {
    let raised = Raised {
        alert: AlertId(alert),
        kind: Kind::ClonedDirectory,
        severity: Severity::Critical,
        subject: AuthorityNodeId(1).into(),
        text: "Data directory of authority node 1 runs twice: the process at one:4283 continues, the one at two:4283 was refused"
            .into(),
        reason: Reason::SecondProcess,
        extent: Extent::Partial,
        inhibited_by: None,
    };
    alert::Event::Raised { alerts: vec![raised] }.into()
}

rules! {
    fn clone_raises_one_alert_until_it_is_acknowledged() {
        let given = a_cluster().at_level(Level::FIFTH);
        let given = given.when(NODE, report(1)).then([raised(1)]).returns(Effect::Changed, ObjectRef::Cluster);
        let given = given.when(NODE, report(1)).with_key("again").then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
        let alerts = || vec![AlertId(1)];
        let acknowledge = alert::Command::Acknowledge { alerts: alerts(), note: String::new(), unnoted_only: false };
        let acknowledged = alert::Event::Acknowledged { alerts: alerts(), note: description("") };
        let events = [alert::Event::Resolved { alerts: alerts() }.into(), acknowledged.into()];
        let given = given.when(ADMINISTRATOR, acknowledge.into()).then(events).returns(Effect::Changed, AlertId(1));
        given.when(NODE, report(1)).with_key("later").then([raised(2)]);
    }

    fn clone_of_an_unknown_machine_is_refused() {
        a_cluster().at_level(Level::FIFTH).when(NODE, report(9)).refused("not_found");
    }
}
