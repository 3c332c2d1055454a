//! Authority nodes at distant sites, with default settings. The links are delayed in the network, below TCP.

use std::{collections::BTreeSet, time::Duration};

use bursar_wire::{
    alerts::Alert,
    client::{Change, Client},
    status::{Grade, Status},
};
use tokio::time::{Instant, sleep};

use crate::support::{
    Fleet,
    archives::list,
    network::Network,
    site, stderr_of,
    storage::{open_alerts, set_node_down_threshold},
    until,
};

/// The site of each node, from node 1 on.
const CONTINENTS: [&str; 5] = ["Frankfurt", "Frankfurt", "Virginia", "Virginia", "Singapore"];
const IDLE: Duration = Duration::from_secs(300);

fn continents_ms(one: &str, other: &str) -> u64 {
    match (one.min(other), one.max(other)) {
        ("Frankfurt", "Virginia") => 90,
        ("Frankfurt", "Singapore") => 160,
        _ => 220,
    }
}

async fn firing_alerts(client: &Client) -> Vec<Alert> {
    list(client, "alerts", Some("condition=firing")).await
}

/// A cluster with one node in each namespace.
struct Sites<'n> {
    network: &'n Network,
    fleet: Fleet,
    names: &'n [&'static str],
}

/// Runs a test on nodes at these sites. `round_trip_ms` is for two different sites.
fn at_sites(names: &[&'static str], round_trip_ms: impl Fn(&str, &str) -> u64 + Sync, test: impl AsyncFnOnce(Sites<'_>) + Send) {
    let Some(network) = Network::of(names.len() as u64) else { return };
    let between = |from: u64, to: u64| {
        let [from, to] = [from, to].map(|node| names[node as usize - 1]);
        Duration::from_millis(if from == to { 0 } else { round_trip_ms(from, to) })
    };
    network.run(async || {
        let _distances = network.with_round_trips(between).await;
        let sites = Sites { network: &network, fleet: Fleet::across(&network).await, names };
        for name in BTreeSet::from_iter(names) {
            sites.run(&["site", "add", name]);
        }
        for (node, name) in sites.fleet.ids().into_iter().zip(names) {
            sites.run(&["cluster", "edit", &node.to_string(), "--site", name]);
        }
        test(sites).await;
    });
}

impl Sites<'_> {
    fn run(&self, arguments: &[&str]) -> String {
        let output = self.fleet.run_command(arguments.iter().copied());
        assert!(output.status.success(), "{arguments:?}: {}", stderr_of(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn at(&self, name: &str) -> Vec<u64> {
        self.fleet.ids().into_iter().filter(|node| self.names[*node as usize - 1] == name).collect()
    }

    /// Waits until all nodes follow one leader that reports full health, and use the same timeouts.
    async fn healthy(&self) -> Status {
        until("all nodes are healthy and agree on their timeouts", async || {
            let status = self.fleet.status_of(self.fleet.leader_term().await.leader).await?;
            for node in self.fleet.ids() {
                self.fleet.status_of(node).await.filter(|own| own.timeouts == status.timeouts)?;
            }
            let has_measured = status.members.iter().all(|member| member.round_trips.len() + 1 == status.members.len());
            (status.health == Grade::Ok && has_measured).then_some(status)
        })
        .await
    }

    /// Drops all packets between these nodes and the others. Returns when the others have a leader, and the time until then.
    async fn cut_off(&self, lost: &[u64]) -> (Vec<u64>, Duration) {
        let others: Vec<_> = self.fleet.ids().into_iter().filter(|node| !lost.contains(node)).collect();
        for (one, other) in lost.iter().flat_map(|one| others.iter().map(move |other| (*one, *other))) {
            self.network.cut(one, other);
            self.network.cut(other, one);
        }
        let began = Instant::now();
        self.fleet.leader_among(&others).await;
        (others, began.elapsed())
    }

    /// The median time of some writes.
    async fn write(&self, nodes: &[u64], name: &str, count: usize) -> Duration {
        let (client, mut times) = (self.fleet.client_of(nodes), Vec::new());
        for number in 0..count {
            let began = Instant::now();
            client.post("sites", &site(&format!("{name} {number}")), Change::default()).await.expect("the write is accepted");
            times.push(began.elapsed());
        }
        times.sort();
        times[count / 2]
    }

    /// Each site is lost in turn: writes resume, and exactly its nodes are reported as down.
    async fn lose_each_site(&self) {
        set_node_down_threshold(&self.fleet.client(), 5_000).await;
        for name in BTreeSet::from_iter(self.names) {
            let lost = self.at(name);
            let (others, failover) = self.cut_off(&lost).await;
            println!("without {name}: a leader after {failover:.2?}");
            self.write(&others, &format!("without {name}"), 1).await;
            let client = self.fleet.client_of(&others);
            until("the nodes of the site are reported", async || {
                let alerts = firing_alerts(&client).await;
                let down =
                    alerts.iter().filter(|alert| alert.kind.as_str() == "authority_node_down").map(|alert| alert.subject.id);
                let down = BTreeSet::from_iter(down);
                assert!(down.iter().all(|node| lost.contains(node)), "{down:?} are reported, but {lost:?} are lost");
                let expected = ["authority_node_down", "no_failure_tolerance"];
                assert!(alerts.iter().all(|alert| expected.contains(&alert.kind.as_str())), "{alerts:?}");
                (down.len() == lost.len()).then_some(())
            })
            .await;
            self.network.heal();
            self.healthy().await;
            until("the alerts are resolved", async || {
                let status = self.fleet.status().await;
                (status.counts.alerts_open == status.counts.alerts_over).then_some(())
            })
            .await;
        }
    }

    async fn lose_each_site_and_stay_idle(&self) {
        self.healthy().await;
        self.lose_each_site().await;
        let before = self.healthy().await;
        let raised = async || Vec::from_iter(open_alerts(&self.fleet).await.iter().map(|alert| (alert.id, alert.occurrences)));
        let raised_before = raised().await;
        // The absence of an election can only be seen by waiting.
        sleep(IDLE).await;
        assert_eq!(self.healthy().await.node.term, before.node.term, "there was an election");
        assert_eq!(firing_alerts(&self.fleet.client()).await, []);
        assert_eq!(raised().await, raised_before, "an alert was raised while the cluster was idle");
    }
}

#[test]
fn distant_nodes_form_a_cluster_and_replace_a_lost_leader() {
    at_sites(
        &["Frankfurt", "Virginia", "Singapore"],
        |_, _| 300,
        async |sites| {
            let status = sites.healthy().await;
            let timeouts = status.timeouts.expect("the timeouts");
            assert!(timeouts.round_trip_ms >= 300 && timeouts.heartbeat_ms * 2 == timeouts.round_trip_ms, "{timeouts:?}");
            let screen = sites.run(&["status"]);
            assert!(screen.contains("survives the loss of Frankfurt or Singapore or Virginia"), "{screen}");
            assert!(screen.contains("ROUND TRIP (ms)"), "{screen}");

            let leader = status.node.id;
            let (others, _) = sites.cut_off(&[leader]).await;
            sites.write(&others, "after the failover", 1).await;
            let summary = until("the former leader reports its isolation", async || {
                let checks = sites.fleet.status_of(leader).await?.checks;
                checks.into_iter().find(|check| check.code == "no_quorum").map(|check| check.summary)
            })
            .await;
            assert!(summary.contains("This side accepts no changes"), "{summary}");
        },
    );
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn broken_route_between_followers_is_reported() {
    at_sites(
        &["Frankfurt", "Virginia", "Singapore"],
        |_, _| 2,
        async |sites| {
            let leader = sites.healthy().await.node.id;
            let [one, other] = sites.fleet.others(leader)[..] else { panic!("three nodes") };
            sites.network.cut(one, other);
            sites.network.cut(other, one);
            let is_reported = |status: &Status| status.checks.iter().any(|check| check.code == "members_disconnected");
            let status = until("the route is reported", async || sites.fleet.status_of(leader).await.filter(is_reported)).await;
            assert_eq!((status.health, status.fault_tolerance.voters_reachable), (Grade::Warn, Some(2)));
            sites.network.heal();
            sites.healthy().await;
        },
    );
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn defaults_work_at_2_ms() {
    at_sites(&CONTINENTS, |_, _| 2, async |sites| sites.lose_each_site_and_stay_idle().await);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn defaults_work_at_40_ms() {
    at_sites(&CONTINENTS, |_, _| 40, async |sites| sites.lose_each_site_and_stay_idle().await);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn defaults_work_at_160_ms() {
    at_sites(&CONTINENTS, |_, _| 160, async |sites| sites.lose_each_site_and_stay_idle().await);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn defaults_work_at_400_ms() {
    at_sites(&CONTINENTS, |_, _| 400, async |sites| sites.lose_each_site_and_stay_idle().await);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn defaults_work_on_three_continents() {
    at_sites(&CONTINENTS, continents_ms, async |sites| sites.lose_each_site_and_stay_idle().await);
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn three_continents_meet_the_goals_for_writes_and_failover() {
    at_sites(&CONTINENTS, continents_ms, async |sites| {
        sites.run(&["cluster", "leader-sites", "Frankfurt", "Virginia"]);
        let frankfurt = sites.at("Frankfurt");
        for (round, is_site_lost) in [false, true].into_iter().enumerate() {
            let deadline = Instant::now() + Duration::from_secs(120);
            while !frankfurt.contains(&sites.healthy().await.node.id) {
                assert!(Instant::now() < deadline, "the leader has not returned to Frankfurt");
                sleep(Duration::from_secs(1)).await;
            }
            let leader = sites.fleet.leader().await;
            let write = sites.write(&[leader], &format!("round {round}"), 21).await;
            let lost = if is_site_lost { frankfurt.clone() } else { vec![leader] };
            let (others, failover) = sites.cut_off(&lost).await;
            let first_write = sites.write(&others, &format!("first {round}"), 1).await;
            println!(
                "write {write:.1?}; without {lost:?}: a leader after {failover:.2?}, its first write takes {first_write:.2?}"
            );
            assert!(write <= Duration::from_millis(90) * 6 / 5, "a write takes {write:?}");
            assert!(failover <= Duration::from_secs(3), "the failover takes {failover:?}");
            sites.network.heal();
        }
    });
}
