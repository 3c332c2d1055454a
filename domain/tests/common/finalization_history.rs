//! A history of an upgrade whose finalization waits for a scheduled backup, in a cluster at the fifth level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Cursor, Duty, Epoch, Level, ReleaseId, Revision, UpgradeId,
    authority_node::{self, Facts},
    cluster::{self, backups::Change},
    release,
    upgrade::{self, Check, Observed, Options},
};
use bursar_testing::{ADMINISTRATOR, Founding, first_token, node_facts};

use crate::release_history::{add, trust};

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const UPGRADE: UpgradeId = UpgradeId(1);
const LEADER: Actor = Actor::Duty(Duty::Upgrade);

/// The number of commands up to the start of the upgrade.
pub const UNTIL_START: usize = 7;

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    let facts = |version: &str| Facts {
        version: version.into(),
        supported: Level::FIFTH,
        platform: Some("x86_64-linux".into()),
        ..node_facts(1)
    };
    let founding = Founding { level: Some(Level::FIFTH), ..Founding::by(facts("0.1.0")) };
    let mut release = add("0.2.0");
    if let Command::Release(release::Command::Add { terms, .. }) = &mut release {
        terms.level = Level::FIFTH;
    }
    let change = Change { recipients: Some(vec!["age1key".into()]), directory: Some("/mnt/backups".into()), ..Change::default() };
    let cursor = Cursor { epoch: Epoch::FIRST, revision: Revision(1) };
    let backup = cluster::Command::RecordBackup { cursor, location: "/mnt/backups/one".into(), verified: true };
    let start = upgrade::Command::Start {
        release: ReleaseId(1),
        options: Options::default(),
        accept: vec![(Check::FaultTolerance, "a test".into())],
        exclude: Vec::new(),
        observed: Observed { responding: vec![NODE], ..Observed::default() },
        plan: Revision(1_000),
    };
    let announce = authority_node::Command::Announce { node: NODE, facts: facts("0.2.0") };
    vec![
        (Actor::Founder, founding.command()),
        (Actor::Founder, first_token()),
        (ADMINISTRATOR, trust("Publisher", "RWQBAgMEBQYHCEBBQkNERUZHSElKS0xNTk9QUVJTVFVWV1hZWltcXV5f")),
        (ADMINISTRATOR, release),
        (ADMINISTRATOR, cluster::Command::ConfigureBackups { change }.into()),
        (Actor::Duty(Duty::Backup), backup.into()),
        (ADMINISTRATOR, start.into()),
        (Actor::AuthorityNode(NODE), Command::AuthorityNode(announce)),
        (LEADER, upgrade::Command::Complete { upgrade: UPGRADE }.into()),
        (ADMINISTRATOR, upgrade::Command::Finalize { upgrade: UPGRADE }.into()),
    ]
}
