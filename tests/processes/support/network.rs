//! A network namespace for each node, and a router between them that can drop packets.
//!
//! ```text
//! node 1 ── 10.0.1.0/24 ──┐
//! node 2 ── 10.0.2.0/24 ──┼── router, where the test runs
//! node 3 ── 10.0.3.0/24 ──┘
//! ```
//!
//! The namespaces are not visible outside. The test can always reach every node. A partition is a routing rule that drops the
//! packets of one node to another without an error: connections stay open, but receive nothing.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    os::fd::AsFd,
    path::Path,
    process::Command,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
};

use bursar_wire::client::Change;
use rustix::{
    process::geteuid,
    thread::{LinkNameSpaceType, move_into_link_name_space},
};

use super::{Fleet, leftovers, members::NodeAddresses, site, skip};

/// The lifetime of an invitation, in seconds.
const INVITATION: u64 = 3_600;

/// Network namespaces and the links between them. Dropping it removes them.
pub struct Network {
    /// The common prefix of its namespaces, unique on this machine.
    name: String,
    pub(super) nodes: Vec<u64>,
    /// Pairs of nodes where packets from the first to the second are dropped.
    cuts: Mutex<BTreeSet<(u64, u64)>>,
}

impl Network {
    /// A network of this many nodes, numbered from 1. `None` if it cannot be created and skipping is allowed.
    pub fn of(nodes: u64) -> Option<Self> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        if !geteuid().is_root() {
            skip("only root may create network namespaces");
            return None;
        }
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let name = format!("bursar-{}-{number}", std::process::id());
        let network = Self { name, nodes: (1..=nodes).collect(), cuts: Mutex::default() };
        leftovers::register_namespace(&network.router());
        if let Err(error) = try_ip(&["netns", "add", &network.router()]) {
            skip(&format!("cannot create a network namespace: {error}"));
            return None;
        }
        for node in &network.nodes {
            network.connect(*node);
        }
        Some(network)
    }

    /// Runs a test in the router's namespace. Its connections and processes use that network.
    pub fn run<T: Send>(&self, test: impl AsyncFnOnce() -> T + Send) -> T {
        let namespace = Path::new("/run/netns").join(self.router());
        let enter = move || {
            let namespace = File::open(&namespace).expect("the router's namespace");
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).expect("root may enter it");
        };
        let inside = || {
            enter();
            fs::write("/proc/sys/net/ipv4/ip_forward", "1").expect("the router's own setting");
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            let runtime = runtime.enable_all().on_thread_start(enter.clone()).build().expect("a runtime");
            runtime.block_on(test())
        };
        // A separate thread, because a thread that enters the namespace does not leave it again.
        let outcome = std::thread::scope(|scope| scope.spawn(inside).join());
        outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Drops all packets from one node to another.
    pub fn cut(&self, from: u64, to: u64) {
        if self.cuts().insert((from, to)) {
            self.rule("add", from, to);
        }
    }

    /// Removes all partitions.
    pub fn heal(&self) {
        for (from, to) in std::mem::take(&mut *self.cuts()) {
            self.rule("del", from, to);
        }
    }

    pub fn addresses(&self, node: u64) -> NodeAddresses {
        let address = address(node);
        let [peer, api, control] = [4283, 4285, 4288].map(|port| format!("{address}:{port}"));
        NodeAddresses { peer, api, control, namespace: Some(self.namespace(node)) }
    }

    pub fn router(&self) -> String {
        format!("{}-router", self.name)
    }

    pub(super) fn namespace(&self, node: u64) -> String {
        format!("{}-node-{node}", self.name)
    }

    /// Creates a node's namespace and its link to the router.
    fn connect(&self, node: u64) {
        let (router, namespace, link) = (self.router(), self.namespace(node), format!("node-{node}"));
        let (near, far) = (format!("10.0.{node}.1"), format!("{}/24", address(node)));
        leftovers::register_namespace(&namespace);
        ip(&["netns", "add", &namespace]);
        ip(&["-n", &router, "link", "add", &link, "type", "veth", "peer", "name", "router", "netns", &namespace]);
        ip(&["-n", &router, "address", "add", &format!("{near}/24"), "dev", &link]);
        ip(&["-n", &router, "link", "set", &link, "up"]);
        ip(&["-n", &namespace, "address", "add", &far, "dev", "router"]);
        ip(&["-n", &namespace, "link", "set", "lo", "up"]);
        ip(&["-n", &namespace, "link", "set", "router", "up"]);
        ip(&["-n", &namespace, "route", "add", "default", "via", &near]);
    }

    fn rule(&self, change: &str, from: u64, to: u64) {
        ip(&["-n", &self.router(), "rule", change, "from", &address(from), "to", &address(to), "blackhole"]);
    }

    fn cuts(&self) -> std::sync::MutexGuard<'_, BTreeSet<(u64, u64)>> {
        self.cuts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Deleting a namespace also deletes its links. After a failed setup some namespaces may not exist.
        for namespace in self.nodes.iter().map(|node| self.namespace(*node)).chain([self.router()]) {
            if let Err(error) = try_ip(&["netns", "del", &namespace]) {
                eprintln!("cannot delete {namespace}: {error}");
            }
        }
    }
}

impl Fleet {
    /// A cluster with a voting node in each namespace, and one site.
    pub async fn across(network: &Network) -> Self {
        let (first, others) = network.nodes.split_first().expect("a network of some nodes");
        let mut fleet = Self::single_node_at(network.addresses(*first)).await;
        for node in others {
            let joined = fleet.join_at(network.addresses(*node), &format!("authority-{node}"), &fleet.invite(INVITATION));
            assert_eq!(fleet.add_node(joined.expect("the machine joins")), *node);
        }
        fleet.until_voting(&network.nodes).await;
        fleet.client().post("sites", &site("Bern"), Change::default()).await.expect("a site");
        fleet
    }
}

pub(super) fn address(node: u64) -> String {
    format!("10.0.{node}.2")
}

pub fn ip(arguments: &[&str]) {
    try_ip(arguments).unwrap_or_else(|error| panic!("ip {}: {error}", arguments.join(" ")));
}

fn try_ip(arguments: &[&str]) -> Result<(), String> {
    let output = Command::new("ip").args(arguments).output().map_err(|error| format!("ip: {error}"))?;
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()) }
}
