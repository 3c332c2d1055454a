//! Announcements of a node that an upgrade restarts.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Hash, Level, Name, ReleaseId, ReleaseKeyId, Revision, State, Submission, UpgradeId,
    release::{self, File, Terms},
    release_key,
    upgrade::{self, Check, Machine, Observed, Options, Report},
};
use bursar_raft::NodeConfig;

use crate::support::*;

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const UPGRADE: UpgradeId = UpgradeId(1);
const PLATFORM: &str = "x86_64-linux";
const RELEASED: &str = "0.2.0";

fn former_version(config: &mut NodeConfig) {
    config.facts.platform = Some(PLATFORM.into());
}

fn released_version(config: &mut NodeConfig) {
    former_version(config);
    config.facts.version = RELEASED.into();
}

fn add_release() -> release::Command {
    let name = |text| Name::parse("name", text).unwrap();
    let (component, platform) = (name("server"), name(PLATFORM));
    let file = File { component, platform, name: name("bursar"), bytes: 70_000, sha256: Hash([8; 32]) };
    let terms = Terms {
        minimum_version: "0.1.0".parse().unwrap(),
        level: Level::SUPPORTED,
        waiting_ms: 0,
        expires_at: None,
        migrations: Vec::new(),
        files: vec![file],
    };
    let (manifest, signature) = ("{}".into(), "a signature".into());
    release::Command::Add { version: RELEASED.parse().unwrap(), manifest, signature, key: ReleaseKeyId(1), terms }
}

fn start_upgrade() -> upgrade::Command {
    upgrade::Command::Start {
        release: ReleaseId(1),
        options: Options::default(),
        accept: vec![(Check::FaultTolerance, "a test".into()), (Check::Backup, "a test".into())],
        exclude: Vec::new(),
        observed: Observed { responding: vec![NODE], ..Observed::default() },
        plan: Revision(u64::MAX),
    }
}

async fn submit(running: &RunningNode, actor: Actor, command: impl Into<Command>) {
    let submission = Submission { planned_on: Some(Revision(u64::MAX)), ..submission(actor, command.into()) };
    running.node.submit(submission, soon()).await.unwrap().outcome.unwrap();
}

/// The leader confirms that a version works only if its node has not restarted for a while.
#[tokio::test(start_paused = true)]
async fn each_restart_on_probation_is_announced() {
    let mut cluster = Cluster::new(former_version);
    let mut running = cluster.found().await;
    let platform = |state: &State| state.authority_nodes().get(NODE)?.platform.clone();
    until_state(&running.node, "the platform of the node", platform).await;
    let machine = Machine::AuthorityNode(NODE);
    let key = release_key::Command::Add { name: "Publisher".into(), public_key: "RW".repeat(28) };
    submit(&running, ADMINISTRATOR, key).await;
    submit(&running, ADMINISTRATOR, add_release()).await;
    submit(&running, ADMINISTRATOR, start_upgrade()).await;
    let prepared = upgrade::Command::Report { upgrade: UPGRADE, machine, report: Report::Prepared };
    submit(&running, Actor::AuthorityNode(NODE), prepared).await;
    submit(&running, Actor::Duty(Duty::Upgrade), upgrade::Command::Order { upgrade: UPGRADE, machine }).await;

    cluster.configure = released_version;
    let mut last = running.node.latest().revision();
    for _ in 0..3 {
        running = cluster.start(1, running.stop().await).await;
        let announced = move |state: &State| {
            let changed = state.authority_nodes().get(NODE)?.changed.revision;
            (changed > last).then_some(changed)
        };
        last = until_state(&running.node, "an announcement", announced).await;
    }
    running.stop().await;
}
