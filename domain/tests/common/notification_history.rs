//! A history of notifications and of reports on the health of machines, in a cluster at the fifth level.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, ChannelId, Command, Duty, Level, NotificationId, ServerId, UpgradeId, alert, alert_settings,
    authority_node,
    channel::{self, Change, Medium},
    cluster,
    notification::{self, AttemptResult},
    server,
    upgrade::{self, Machine},
};
use bursar_testing::{ADMINISTRATOR, create_site};

use crate::{finalization_history, free_space::create_destination, upgrade_history::add_server};

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const DUTY: Actor = Actor::Duty(Duty::Notification);

/// The commands of the history, with their actors. A second passes between them.
pub fn commands() -> Vec<(Actor, Command)> {
    [&finalization_history::commands()[..finalization_history::UNTIL_START], &notifications(), &health()].concat()
}

fn health() -> Vec<(Actor, Command)> {
    let (leader, upgrade, server) = (Actor::Duty(Duty::FailureDetection), UpgradeId(1), ServerId(1));
    vec![
        (leader, upgrade::Command::ReportStall { upgrade }.into()),
        (ADMINISTRATOR, upgrade::Command::Abort { upgrade }.into()),
        (leader, authority_node::Command::WentOffline { node: NODE }.into()),
        (leader, authority_node::Command::CameOnline { node: NODE }.into()),
        (leader, authority_node::Command::ReportClock { node: NODE, skewed: true }.into()),
        (ADMINISTRATOR, create_site("Dublin")),
        (ADMINISTRATOR, create_destination().into()),
        (ADMINISTRATOR, add_server(Level::FIFTH).into()),
        (Actor::Duty(Duty::Join), server::Command::JoinSucceeded { server }.into()),
        (leader, server::Command::ReportClock { server, skewed: true }.into()),
    ]
}

fn notifications() -> Vec<(Actor, Command)> {
    let values = Box::new(Change {
        name: Some("mail".into()),
        host: Some("smtp.example".into()),
        from: Some("bursar@example.com".into()),
        addresses: Some(vec!["ops@example.com".into()]),
        ..Change::default()
    });
    let (channel, change) = (ChannelId(1), Box::new(Change { port: Some(2525), ..Change::default() }));
    let at_once = alert_settings::Change { delay_ms: Some(0), ..Default::default() };
    let base_url = Some("https://bursar.example".into());
    let machine = Machine::AuthorityNode(NODE);
    let clone = cluster::Command::ReportClone { machine, address: "one:4283".into(), refused_address: "two:4283".into() };
    let record = |attempt, result| -> (Actor, Command) {
        let (notification, answer) = (NotificationId(1), "an answer".into());
        (DUTY, notification::Command::RecordAttempt { notification, attempt, result, answer, details: Default::default() }.into())
    };
    vec![
        (ADMINISTRATOR, channel::Command::Create { medium: Medium::Mail, values }.into()),
        (ADMINISTRATOR, alert_settings::Command::Configure { kind: alert::Kind::ClonedDirectory, change: at_once }.into()),
        (ADMINISTRATOR, alert_settings::Command::ConfigureGeneral { enabled: None, base_url }.into()),
        (Actor::AuthorityNode(NODE), clone.into()),
        (ADMINISTRATOR, alert::Command::Mute { alerts: vec![AlertId(1)], duration_seconds: 60 }.into()),
        (ADMINISTRATOR, alert::Command::Unmute { alerts: vec![AlertId(1)] }.into()),
        (DUTY, notification::Command::Enqueue.into()),
        record(1, AttemptResult::Failed),
        record(2, AttemptResult::Failed),
        record(3, AttemptResult::Failed),
        (ADMINISTRATOR, channel::Command::Edit { channel, change }.into()),
        record(4, AttemptResult::Delivered),
        (ADMINISTRATOR, channel::Command::Remove { channel }.into()),
    ]
}
