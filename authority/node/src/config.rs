//! The settings of an authority node: `bursar.toml` in its data directory.

use bursar_domain::plan::failure_detection;
use bursar_installer::UpgradeSettings;
use bursar_net::{Address, CheckedSettings};
use serde::{Deserialize, Serialize};

/// The settings of an authority node, without those of upgrades. Unknown settings are an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Listening addresses.
    pub listen: Listen,
    /// Advertised addresses.
    pub advertised: Advertised,
    /// Serve the API without TLS, which requires a loopback address. Intended for the demo only.
    #[serde(default)]
    pub plain_http_on_loopback: bool,
    #[serde(default)]
    pub raft: RaftTiming,
    /// Frequency of checkpoints, and the log kept after them.
    #[serde(default)]
    pub checkpoints: Checkpoints,
    /// Monitoring of storage servers.
    #[serde(default)]
    pub fleet: FleetTiming,
}

/// Listening addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listen {
    /// For other authority nodes.
    pub peer: Address,
    /// For API clients, including the console.
    pub api: Address,
    /// For storage servers.
    pub control: Address,
    /// For devices, in addition to the port for API clients, which also serves them. Conventionally port 4287.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub devices: Option<Address>,
}

/// The addresses at which others reach the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Advertised {
    /// For other authority nodes.
    pub peer: Address,
    /// For API clients.
    pub api: Address,
    /// For storage servers.
    pub control: Address,
}

/// Raft timing in milliseconds.
///
/// The first election starts after `election_ms_max` without a heartbeat (the leader's lease) plus `election_ms_min`; further
/// voters follow in turns. The defaults follow the round trips between the nodes. Any other values are used as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RaftTiming {
    /// Interval of the leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Minimum time from the end of the leader's lease to an election.
    pub election_ms_min: u64,
    /// The length of the lease.
    pub election_ms_max: u64,
}

impl Default for RaftTiming {
    fn default() -> Self {
        Self { heartbeat_ms: 100, election_ms_min: 400, election_ms_max: 800 }
    }
}

/// Frequency of checkpoints, and the log kept after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Checkpoints {
    /// Number of revisions or log entries between two checkpoints. A start replays what follows the last one.
    pub every: u64,
    /// Number of log entries kept after a checkpoint covers them; more while other nodes are catching up. A node that lags
    /// further behind receives a snapshot.
    pub log_kept: u64,
}

impl Default for Checkpoints {
    fn default() -> Self {
        Self { every: 50_000, log_kept: 10_000 }
    }
}

/// Monitoring of storage servers, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FleetTiming {
    /// A server counts as offline after this long without a heartbeat.
    pub detection_window_ms: u64,
}

/// The shortest window in which two heartbeats may be lost, at most one of which is sent per second.
const DETECTION_WINDOW_MS_MIN: u64 = 3_000;

impl Default for FleetTiming {
    fn default() -> Self {
        Self { detection_window_ms: failure_detection::WINDOW_MS }
    }
}

/// An invalid combination of settings, with its remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigFault {
    /// An advertised address that other machines cannot dial.
    #[error(
        "other machines cannot connect to {0}: set the host name or IP address and the port at which they reach this machine"
    )]
    NotDialable(Address),
    /// The same port is used twice.
    #[error(
        "{0} is used twice: authority nodes, API clients and storage servers need a port each, for example 4283, 4285 and 4288"
    )]
    PortConflict(Address),
    /// The election timeout can expire between two heartbeats.
    #[error("raft.election_ms_min must be at least twice raft.heartbeat_ms, which must not be 0")]
    ShortElectionTimeout,
    /// The range of election timeouts is empty.
    #[error("raft.election_ms_max must be above raft.election_ms_min")]
    EmptyElectionRange,
    /// The checkpoint interval is 0.
    #[error("checkpoints.every must not be 0: it is the number of revisions between two checkpoints")]
    ZeroCheckpointInterval,
    /// The detection window is shorter than two heartbeats need.
    #[error("fleet.detection_window_ms must be at least {DETECTION_WINDOW_MS_MIN}")]
    ShortDetectionWindow,
    /// Plain HTTP on an address that other machines can reach.
    #[error("plain_http_on_loopback needs listen.api to be a loopback address: use 127.0.0.1, or leave TLS on")]
    PlainHttp,
}

impl CheckedSettings for Config {
    type Fault = ConfigFault;

    const OTHER_TABLES: &'static [&'static str] = &[UpgradeSettings::TABLE, "api_certificate"];

    fn check(&self) -> Result<(), ConfigFault> {
        let Self { listen, advertised, plain_http_on_loopback, raft, checkpoints, fleet } = self;
        let advertised = [&advertised.peer, &advertised.api, &advertised.control];
        if let Some(undialable) = advertised.into_iter().find(|address| is_not_dialable(address)) {
            return Err(ConfigFault::NotDialable(undialable.clone()));
        }
        let one = pairs(advertised).find(|(one, other)| one == other);
        let others = [&listen.peer, &listen.api, &listen.control];
        let of_devices = || others.into_iter().zip(listen.devices.iter().cycle()).find(|(one, other)| overlap(one, other));
        let one = one.or_else(|| pairs(others).find(|(one, other)| overlap(one, other))).or_else(of_devices);
        if let Some((_, port)) = one {
            return Err(ConfigFault::PortConflict(port.clone()));
        }
        if raft.heartbeat_ms == 0 || raft.election_ms_min < 2 * raft.heartbeat_ms {
            return Err(ConfigFault::ShortElectionTimeout);
        }
        if raft.election_ms_max <= raft.election_ms_min {
            return Err(ConfigFault::EmptyElectionRange);
        }
        if checkpoints.every == 0 {
            return Err(ConfigFault::ZeroCheckpointInterval);
        }
        if fleet.detection_window_ms < DETECTION_WINDOW_MS_MIN {
            return Err(ConfigFault::ShortDetectionWindow);
        }
        if *plain_http_on_loopback && !listen.api.is_loopback() {
            return Err(ConfigFault::PlainHttp);
        }
        Ok(())
    }
}

/// Whether an address is valid for listening only: all interfaces, or any free port.
fn is_not_dialable(address: &Address) -> bool {
    address.port() == 0 || address.is_unspecified()
}

/// All pairs of three values.
fn pairs<T: Copy>([peer, api, control]: [T; 3]) -> impl Iterator<Item = (T, T)> {
    [(peer, api), (peer, control), (api, control)].into_iter()
}

/// Whether two listeners conflict.
fn overlap(one: &Address, other: &Address) -> bool {
    let same_host = one.host() == other.host() || one.is_unspecified() || other.is_unspecified();
    same_host && one.port() == other.port() && one.port() != 0
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test may panic")]

    use super::*;

    fn config(listen: [&str; 3], advertised: [&str; 3]) -> Config {
        let [peer, api, control] = listen.map(|text| text.parse().unwrap());
        let listen = Listen { peer, api, control, devices: None };
        let [peer, api, control] = advertised.map(|text| text.parse().unwrap());
        let advertised = Advertised { peer, api, control };
        let (raft, checkpoints, fleet) = (RaftTiming::default(), Checkpoints::default(), FleetTiming::default());
        Config { listen, advertised, plain_http_on_loopback: false, raft, checkpoints, fleet }
    }

    #[test]
    fn device_port_differs_from_all_others() {
        let ports = ["127.0.0.1:4283", "127.0.0.1:4285", "127.0.0.1:4288"];
        for taken in ports {
            let mut config = config(ports, ports);
            config.listen.devices = Some(taken.parse().unwrap());
            assert!(matches!(config.check(), Err(ConfigFault::PortConflict(_))), "{taken}");
        }
    }

    #[test]
    fn advertised_addresses_must_be_dialable() {
        let everywhere = ["0.0.0.0:4283", "0.0.0.0:4285", "0.0.0.0:4288"];
        let valid = ["a.example:4283", "[fe80::1]:4285", "a.example:4288"];
        assert_eq!(config(everywhere, valid).check(), Ok(()));
        for undialable in ["0.0.0.0:4281", "[::]:4281", "[::ffff:0.0.0.0]:4281", "a.example:0"] {
            for index in 0..valid.len() {
                let mut advertised = valid;
                advertised[index] = undialable;
                assert_eq!(
                    config(everywhere, advertised).check(),
                    Err(ConfigFault::NotDialable(undialable.parse().unwrap())),
                    "{undialable}"
                );
            }
        }
    }

    #[test]
    fn detection_window_has_a_minimum() {
        let ports = ["a.example:4283", "a.example:4285", "a.example:4288"];
        let within = |detection_window_ms| Config { fleet: FleetTiming { detection_window_ms }, ..config(ports, ports) };
        assert_eq!(within(DETECTION_WINDOW_MS_MIN).check(), Ok(()));
        assert_eq!(within(DETECTION_WINDOW_MS_MIN - 1).check(), Err(ConfigFault::ShortDetectionWindow));
    }

    #[test]
    fn the_three_ports_must_differ() {
        let apart = ["a.example:4283", "a.example:4285", "a.example:4288"];
        let port_conflict = |text: &str| Err(ConfigFault::PortConflict(text.parse().unwrap()));
        for [one, other] in [["10.0.0.1:443", "10.0.0.1:443"], ["0.0.0.0:443", "10.0.0.1:443"], ["10.0.0.1:443", "[::]:443"]] {
            let third = "10.0.0.1:444";
            for listen in [[one, other, third], [one, third, other], [third, one, other]] {
                assert_eq!(config(listen, apart).check(), port_conflict(other), "{listen:?}");
            }
        }
        let (one, third) = ("a.example:443", "a.example:444");
        for advertised in [[one, one, third], [one, third, one], [third, one, one]] {
            assert_eq!(config(apart, advertised).check(), port_conflict(one), "{advertised:?}");
        }
        for valid in [["10.0.0.1:443", "10.0.0.2:443", "10.0.0.3:443"], ["127.0.0.1:0"; 3]] {
            assert_eq!(config(valid, apart).check(), Ok(()), "{valid:?}");
        }
    }

    #[test]
    fn checkpoint_interval_must_not_be_zero() {
        let ports = ["a.example:1", "a.example:2", "a.example:3"];
        let valid = config(ports, ports);
        let with = |every, log_kept| Config { checkpoints: Checkpoints { every, log_kept }, ..valid.clone() }.check();
        assert_eq!(with(1, 0), Ok(()));
        assert_eq!(with(0, 10), Err(ConfigFault::ZeroCheckpointInterval));
    }

    #[test]
    fn missing_settings_have_defaults() {
        let listens = "[listen]\npeer = \"a.example:1\"\napi = \"a.example:2\"\ncontrol = \"a.example:3\"\n";
        let text = format!("{listens}{}[checkpoints]\nlog_kept = 7\n", listens.replace("listen", "advertised"));
        let read: Config = toml::from_str(&text).unwrap();
        assert_eq!(read.checkpoints, Checkpoints { log_kept: 7, ..Checkpoints::default() });
        assert_eq!(read.raft, RaftTiming::default());
    }
}
