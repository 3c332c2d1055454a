//! Round trips between the nodes of a [`Network`]. The test itself reaches each node without a delay.

use std::{process::Command, time::Duration};

use tempfile::TempDir;

use super::{
    network::{Network, address, ip},
    program::Background,
    until,
};

const DEVICE: &str = "delay";
/// The routing table that leads into the delay line, and the priority of its rules. Partitions come first.
const TABLE: &str = "100";
const PRIORITY: &str = "30000";

/// Delays the packets between the nodes until it is dropped.
pub struct Distances {
    _line: Background,
    _folder: TempDir,
}

impl Network {
    /// Limits the bandwidth towards a node. Packets queue for up to 200 ms, as in a router.
    pub fn limit_bandwidth(&self, node: u64, megabits_per_second: u64) {
        let tc = format!("tc qdisc add dev node-{node} root tbf rate {megabits_per_second}mbit burst 256kb latency 200ms");
        ip(&format!("netns exec {} {tc}", self.router()).split(' ').collect::<Vec<_>>());
    }

    /// Must be called within [`Network::run`].
    pub async fn with_round_trips(&self, round_trip: impl Fn(u64, u64) -> Duration) -> Distances {
        let (router, folder) = (self.router(), tempfile::tempdir().expect("a temporary directory"));
        let pairs =
            || self.nodes.iter().flat_map(|from| self.nodes.iter().map(move |to| (*from, *to))).filter(|(from, to)| from != to);
        let links =
            pairs().map(|(from, to)| format!("{},{},{}", address(from), address(to), round_trip(from, to).as_secs_f64() / 2.0));
        let mut command = Command::new("python3");
        command.args(["-c", include_str!("delay_line.py"), DEVICE]).args(links);
        let mut line = Background::start(&mut command, &folder.path().join("log"));
        until("the delay line runs", async || {
            line.expect_running();
            line.messages().contains("ready").then_some(())
        })
        .await;
        for device in ["all", DEVICE] {
            let setting = format!("/proc/sys/net/ipv4/conf/{device}/rp_filter");
            std::fs::write(setting, "0").expect("the router's own setting");
        }
        ip(&["-n", &router, "link", "set", DEVICE, "up", "txqueuelen", "10000"]);
        ip(&["-n", &router, "route", "add", "default", "dev", DEVICE, "table", TABLE]);
        for (from, to) in pairs() {
            let link = format!("node-{from}");
            ip(&["-n", &router, "rule", "add", "pref", PRIORITY, "iif", &link, "to", &address(to), "table", TABLE]);
        }
        Distances { _line: line, _folder: folder }
    }
}
