//! A node that an upgrade restarts.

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

fn start_upgrade(responding: Vec<AuthorityNodeId>) -> upgrade::Command {
    upgrade::Command::Start {
        release: ReleaseId(1),
        options: Options::default(),
        accept: vec![(Check::FaultTolerance, "a test".into()), (Check::Backup, "a test".into())],
        exclude: Vec::new(),
        observed: Observed { responding, ..Observed::default() },
        plan: Revision(u64::MAX),
    }
}

async fn submit(running: &RunningNode, actor: Actor, command: impl Into<Command>) {
    let submission = Submission { planned_on: Some(Revision(u64::MAX)), ..submission(actor, command.into()) };
    running.node.submit(submission, soon()).await.unwrap().outcome.unwrap();
}

/// Starts an upgrade in which `node` switches first.
async fn order_to_switch(leader: &RunningNode, node: AuthorityNodeId) {
    let members: Vec<_> = leader.node.status().voters.into_iter().collect();
    let have_platforms = |state: &State| state.authority_nodes().iter().all(|row| row.platform.is_some()).then_some(());
    until_state(&leader.node, "the platforms of the nodes", have_platforms).await;
    let key = release_key::Command::Add { name: "Publisher".into(), public_key: "RW".repeat(28) };
    submit(leader, ADMINISTRATOR, key).await;
    submit(leader, ADMINISTRATOR, add_release()).await;
    submit(leader, ADMINISTRATOR, start_upgrade(members.clone())).await;
    for member in members {
        let machine = Machine::AuthorityNode(member);
        let prepared = upgrade::Command::Report { upgrade: UPGRADE, machine, report: Report::Prepared };
        submit(leader, Actor::AuthorityNode(member), prepared).await;
    }
    let machine = Machine::AuthorityNode(node);
    submit(leader, Actor::Duty(Duty::Upgrade), upgrade::Command::Order { upgrade: UPGRADE, machine }).await;
}

/// Over a slow link, a snapshot can take longer than the new version has to become ready.
#[tokio::test(start_paused = true)]
async fn node_that_switches_needs_no_snapshot() {
    assert_eq!(snapshots_after_a_switch(None).await, 0);
}

#[tokio::test(start_paused = true)]
async fn node_that_switches_needs_no_snapshot_after_an_abort() {
    assert_eq!(snapshots_after_a_switch(Some(upgrade::Command::Abort { upgrade: UPGRADE })).await, 0);
}

/// The number of snapshots that a node installs after its restart. An administrator submits `meanwhile` when it is down.
async fn snapshots_after_a_switch(meanwhile: Option<upgrade::Command>) -> u64 {
    let cluster = Cluster::new(|config| {
        former_version(config);
        config.checkpoint_every = 10;
        config.log_kept = 0;
    });
    let (leader, mut nodes) = cluster.three_with_leader().await;
    let switching = nodes.remove(0);
    let id = switching.node.id();
    order_to_switch(&leader, id).await;
    let disk = switching.stop().await;
    if let Some(command) = meanwhile {
        submit(&leader, ADMINISTRATOR, command).await;
    }
    // The restart takes half a minute, with one change in each second.
    let mut seconds = tokio::time::interval(std::time::Duration::from_secs(1));
    for number in 0..30 {
        seconds.tick().await;
        cluster.create_site(&leader.node, &format!("site {number}")).await.unwrap().outcome.unwrap();
    }

    let switched = cluster.start(id.0, disk).await;
    until_state(&switched.node, "all sites", |state: &State| (state.sites().len() == 30).then_some(())).await;
    let snapshots = switched.node.counters().snapshots_installed;
    stop_all(nodes.into_iter().chain([leader, switched])).await;
    snapshots
}

/// The leader confirms that a version works only if its node has not restarted for a while.
#[tokio::test(start_paused = true)]
async fn each_restart_on_probation_is_announced() {
    let mut cluster = Cluster::new(former_version);
    let mut running = cluster.found().await;
    order_to_switch(&running, NODE).await;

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
