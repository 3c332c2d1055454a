//! A history of backups and epochs, in a cluster at the fifth level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Cursor, Duty, Epoch, Hash, Level, Revision, ServerId, Timestamp,
    authority_node::Facts,
    cluster::{self, backups::Change},
    upgrade::Machine,
};
use bursar_testing::{ADMINISTRATOR, Founding, admission, first_token, node_facts};

const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const SCHEDULE: Actor = Actor::Duty(Duty::Backup);

/// The commands of the history, with their actors. A second passes between them.
pub fn commands() -> Vec<(Actor, Command)> {
    let facts = |number| Facts { supported: Level::FIFTH, ..node_facts(number) };
    let cursor = |revision| Cursor { epoch: Epoch::FIRST, revision: Revision(revision) };
    let record = |verified| cluster::Command::RecordBackup { cursor: cursor(5), location: "/mnt/backups/one".into(), verified };
    let change = Change {
        recipients: Some(vec!["age1key".into()]),
        directory: Some("/mnt/backups".into()),
        interval_seconds: Some(1),
        keep: Some(3),
        verify_interval_seconds: Some(2),
    };
    let machine = Machine::AuthorityNode(AuthorityNodeId(2));
    let expires_at = Timestamp(1_761_000_000_000);
    let (ca_certificate, cross_certificate) = ("second".into(), "cross".into());
    let rotation =
        cluster::Command::RotateCa { replaces: 1, ca_certificate, cross_certificate, sealed_ca_key: vec![3], expires_at };
    let report =
        |node| cluster::Command::ReportCertificate { machine: Machine::AuthorityNode(AuthorityNodeId(node)), ca: 2, expires_at };
    let of_cluster = [
        (ADMINISTRATOR, cluster::Command::ConfigureBackups { change }),
        (SCHEDULE, cluster::Command::ReportBackupFailure { detail: "the disk is full".into() }),
        (SCHEDULE, cluster::Command::CheckBackups),
        (SCHEDULE, record(false)),
        (ADMINISTRATOR, record(true)),
        (NODE, cluster::Command::IssueSetupSecret { setup_secret: Hash::of(b"second") }),
        (
            NODE,
            cluster::Command::ReportLostHistory { epoch: Epoch(7), head: cursor(9), server: ServerId(1), reached: cursor(99) },
        ),
        (NODE, cluster::Command::ReportClone { machine, address: "one:4283".into(), refused_address: "two:4283".into() }),
        (ADMINISTRATOR, cluster::Command::ReplaceLicenseKey { license_key: [2; 32] }),
        (ADMINISTRATOR, cluster::Command::RenewCertificates { machine: None }),
        (ADMINISTRATOR, rotation),
        (NODE, report(1)),
        (Actor::AuthorityNode(AuthorityNodeId(2)), report(2)),
        (NODE, cluster::Command::CheckCertificates { ca_expires_at: expires_at }),
        (Actor::Founder, cluster::Command::Recover { epoch: Epoch(3), survivor: AuthorityNodeId(2), setup_secret: None }),
        (Actor::Founder, cluster::Command::Restore { epoch: Epoch(20), node: facts(3), setup_secret: Some(Hash::of(b"third")) }),
    ];
    let founding = Founding { level: Some(Level::FIFTH), ..Founding::by(facts(1)) };
    let mut commands = vec![(Actor::Founder, founding.command()), (Actor::Founder, first_token())];
    commands.extend(admission(facts(2), Timestamp(1_760_000_000_000)));
    commands.extend(of_cluster.map(|(actor, command)| (actor, command.into())));
    commands
}
