//! Leadership transfers under load.

use std::time::Duration;

use bursar_testing::scaled;
use bursar_wire::{
    client::{Change, ClientError},
    cluster::{Leadership, TransferLeadership},
};

use crate::support::{
    Fleet,
    disturbance::{Disturbance, LeaderTerm, retry_disturbed},
    stderr_of,
    traffic::{RetryPolicy, Traffic},
    until, within_timeout,
};

/// The number of writes that must be acknowledged between two transfers.
const PROGRESS: u64 = 30;

/// Counters that distinguish a leadership transfer from an election.
struct Counts {
    transfers_received: u64,
    elections_started: u64,
    elections_won: u64,
    pre_votes_received: u64,
}

impl Counts {
    async fn of(fleet: &Fleet, id: u64) -> Self {
        let counter = async |name: &str| fleet.metric(id, &format!("bursar_raft_{name}_total")).await;
        Self {
            transfers_received: counter("transfers_received").await,
            elections_started: counter("elections_started").await,
            elections_won: counter("elections_won").await,
            pre_votes_received: counter("pre_votes_received").await,
        }
    }
}

/// The state before a transfer.
struct StateBefore {
    led: LeaderTerm,
    counts: Vec<(u64, Counts)>,
}

impl StateBefore {
    async fn of(fleet: &Fleet) -> Self {
        let led = fleet.leader_term().await;
        let mut counts = Vec::new();
        for id in fleet.ids() {
            counts.push((id, Counts::of(fleet, id).await));
        }
        Self { led, counts }
    }

    /// Whether only the transfer has changed the leadership. A transfer increases the term by one, and the target starts no
    /// pre-vote. A pre-vote shows that a node had lost contact with the leader.
    async fn check_undisturbed(&self, fleet: &Fleet) -> Result<(), Disturbance> {
        let now = fleet.leader_term().await;
        if now.term > self.led.term + 1 {
            return Err(self.led.moved_to(now));
        }
        for (id, before) in &self.counts {
            if Counts::of(fleet, *id).await.pre_votes_received > before.pre_votes_received {
                return Err(Disturbance::by(format!("authority node {id} received a pre-vote request")));
            }
        }
        Ok(())
    }

    /// The counters after all nodes have received the transfer, if nothing else has changed the leadership.
    async fn after(&self, fleet: &Fleet) -> Result<Vec<Counts>, Disturbance> {
        let mut counts = Vec::new();
        for (id, before) in &self.counts {
            // Nodes other than the target may receive the transfer message after the transfer.
            let reported = until(&format!("authority node {id} receives the transfer"), async || {
                let now = Counts::of(fleet, *id).await;
                (now.transfers_received >= before.transfers_received + self.transfers_expected(*id)).then_some(now)
            })
            .await;
            counts.push(reported);
        }
        self.check_undisturbed(fleet).await?;
        Ok(counts)
    }

    /// The number of transfer messages that a node receives. The leader sends one to every other node, so that they accept the
    /// target's vote request.
    fn transfers_expected(&self, id: u64) -> u64 {
        u64::from(id != self.led.leader)
    }

    /// Asserts that each other node received one transfer message, and that only the new leader started an election.
    fn assert_transferred(&self, after: &[Counts], successor: u64) {
        for ((id, before), after) in self.counts.iter().zip(after) {
            let received = after.transfers_received - before.transfers_received;
            let started = after.elections_started - before.elections_started;
            let won = after.elections_won - before.elections_won;
            assert_eq!(received, self.transfers_expected(*id), "transfers received by authority node {id}");
            let expected = if *id == successor { (1, 1) } else { (0, 0) };
            assert_eq!((started, won), expected, "elections started and won by authority node {id}");
        }
    }
}

/// Transfers the leadership by a request to the node `through`, to a named target or to the most up-to-date node.
async fn transfer_leadership(fleet: &Fleet, traffic: &Traffic, through: u64, name_target: bool) -> Result<(), Disturbance> {
    let before = StateBefore::of(fleet).await;
    let leader = before.led.leader;
    let target = fleet.others(leader)[0];
    let began = traffic.record().now();
    let request = TransferLeadership { to: name_target.then_some(target) };
    let client = fleet.client_of(&[through]);
    let transfer = client.post("cluster/transfer-leadership", &request, Change::default());
    let answer = within_timeout("the leadership is transferred", transfer).await;
    let duration = Duration::from_nanos(traffic.record().now() - began);
    traffic.progress(PROGRESS).await;
    before.check_undisturbed(fleet).await?;

    let Leadership { leader: successor } = answer.expect("the leadership is transferred").json().expect("the new leader");
    println!(
        "from {leader} to {successor}, requested at {through}: answered after {duration:.2?}, gap in acknowledged writes {:.2?}",
        traffic.longest_gap(began)
    );
    assert_ne!(successor, leader);
    assert!(!name_target || successor == target);
    before.assert_transferred(&before.after(fleet).await?, successor);
    Ok(())
}

/// Transfers the leadership with the operator command.
async fn transfer_by_command(fleet: &Fleet, traffic: &Traffic) -> Result<(), Disturbance> {
    let before = StateBefore::of(fleet).await;
    let target = fleet.others(before.led.leader)[0];
    let reported = fleet.run_command(["cluster", "transfer-leadership", "--yes", "--to", &target.to_string(), "-o", "json"]);
    traffic.progress(PROGRESS).await;
    before.check_undisturbed(fleet).await?;

    assert!(reported.status.success(), "{}", stderr_of(&reported));
    assert_eq!(serde_json::from_slice::<Leadership>(&reported.stdout).expect("the new leader").leader, target);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfers_under_load_cause_no_client_errors() {
    let mut fleet = Fleet::start();
    let mut traffic = Traffic::new();
    for number in 0..6 {
        traffic.write(fleet.client_from(number), RetryPolicy::Retry);
    }
    for number in 0..3 {
        traffic.read(fleet.client_from(number));
        traffic.follow(&format!("follower {number}"), fleet.client_from(number), Some(0));
    }
    traffic.progress(PROGRESS).await;

    // A node gets the request once with and once without a target. Followers forward it to the leader.
    let nodes = fleet.ids().into_iter().take(scaled(1, 3));
    for (through, name_target) in nodes.flat_map(|id| [(id, true), (id, false)]) {
        let what = format!("the transfer requested at node {through}");
        retry_disturbed(&what, async || transfer_leadership(&fleet, &traffic, through, name_target).await).await;
    }
    retry_disturbed("the transfer by an operator", async || transfer_by_command(&fleet, &traffic).await).await;

    // An unknown target must be refused.
    let unknown = TransferLeadership { to: Some(99) };
    let refused = fleet.client().post("cluster/transfer-leadership", &unknown, Change::default()).await;
    match refused {
        Err(ClientError::Problem { problem, .. }) => assert_eq!((problem.status, problem.code.as_str()), (404, "not_found")),
        other => panic!("an unknown target must be refused: {other:?}"),
    }

    assert_eq!(traffic.failures(), [] as [String; 0], "no client received an error");
    let history = traffic.end(&fleet).await;
    println!("{} writes, {} reads", history.writes.len(), history.reads.len());
    history.assert_valid();
    fleet.stop_and_examine();
}
