//! Simulates the upgrade of many devices in virtual time. All decisions are those of the cluster's rules, in a ledger of its own.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap},
    time::Duration,
};

use bursar_domain::{
    Actor, AuthorityNodeId, ClusterId, Command, DeviceGroupId, DeviceId, Hash, Level, Name, Proposal, Rejection, ReleaseId,
    ReleaseKeyId, Reply, RequestId, State, StoreId, Submission, Timestamp, Version, authority_node, cluster, decide,
    device::{self, App},
    device_group::{self, Change, Rollout},
    evolve, release, release_key, seal, would_change_at,
};
use bursar_net::Entropy;

use crate::{after_check_in, reconnect};

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const GROUP: DeviceGroupId = DeviceGroupId(1);
const RELEASE: ReleaseId = ReleaseId(1);
const FORMER: &str = "1.0";
const NEXT: &str = "2.0";
/// The simulation ends after this time even if not all devices are upgraded: a year.
const END_MS: u64 = 365 * 24 * 60 * 60 * 1_000;

/// The devices to simulate.
#[derive(Clone, Debug)]
pub struct Fleet {
    pub devices: u32,
    /// Changes to the default settings of the group.
    pub settings: Change,
    /// The percentage of the devices on which the installation fails. They are evenly spread over the order of the installations,
    /// so that the result depends on the rules and not on chance.
    pub failing_percent: u8,
    pub check_in: Duration,
    /// The longest time for download and installation.
    pub installation_max: Duration,
    /// How long the authority is unreachable at the beginning.
    pub outage: Duration,
}

/// The course of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulated {
    pub waves: Vec<Wave>,
    pub upgraded: u32,
    pub failed: u32,
    /// The highest number of devices that were upgrading at the same time.
    pub parallel: usize,
    /// The number of attempts to reconnect, by their delay in whole minutes.
    pub reconnects: BTreeMap<u64, u64>,
    pub end: SimulatedEnd,
    pub duration: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SimulatedEnd {
    /// Each device has succeeded or failed.
    Complete,
    /// Too many devices have failed.
    Paused,
    /// Devices were still waiting after a year.
    Unfinished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wave {
    /// The time since the upgrade was started.
    pub started_after: Duration,
    /// The number of devices that were upgraded before.
    pub upgraded_before: u32,
}

/// A ledger in memory.
struct Ledger {
    state: State,
    requests: u64,
}

impl Ledger {
    fn submit(&mut self, actor: Actor, time: Timestamp, command: Command) -> Result<Reply, Rejection> {
        self.requests += 1;
        let request = RequestId::minted(&self.requests.to_string()).expect("digits are visible ASCII");
        let submission = Submission { actor, request, fingerprint: Hash::ZERO, expected: None, planned_on: None, command };
        let proposal = Proposal { time, submission };
        let decision = decide(&self.state, &proposal);
        for record in seal(&self.state, &proposal, &decision) {
            evolve(&mut self.state, &record);
        }
        decision.outcome
    }

    /// A cluster with a release that all machines run, and an upgrade of a device group to it.
    fn new(settings: Change) -> Result<Self, Rejection> {
        let mut ledger = Self { state: State::default(), requests: 0 };
        let address = |port: u16| format!("authority.example:{port}");
        let node = authority_node::Facts {
            store: StoreId([1; 16]),
            peer_address: address(4283),
            api_address: address(4285),
            control_address: address(4288),
            version: NEXT.to_owned(),
            supported: Level::SUPPORTED,
            platform: None,
        };
        let start = Timestamp::default();
        let found = cluster::Command::Found {
            cluster: ClusterId([1; 16]),
            license_key: vec![1; 32],
            ca_certificate: "simulated".to_owned(),
            sealed_ca_key: vec![1; 32],
            setup_secret: Hash([1; 32]),
            level: Some(Level::SUPPORTED),
            node,
        };
        ledger.submit(Actor::Founder, start, found.into())?;
        let issue = bursar_domain::token::Command::Issue {
            name: "administrator".to_owned(),
            secret: Hash([2; 32]),
            expires_at: None,
            setup_secret: Some(Hash([1; 32])),
            service: true,
            grants: None,
        };
        let administrator = match ledger.submit(Actor::Founder, start, issue.into())?.object {
            bursar_domain::ObjectRef::Token(token) => Actor::Token(token),
            _ => Actor::Founder,
        };
        let key = release_key::Command::Add { name: "publisher".to_owned(), public_key: "RW".to_owned() + &"Q".repeat(54) };
        ledger.submit(administrator, start, key.into())?;
        let name = app(NEXT).component;
        let terms = release::Terms {
            minimum_version: version(FORMER),
            level: Level::SUPPORTED,
            waiting_ms: 0,
            expires_at: None,
            migrations: Vec::new(),
            files: vec![release::File { component: name.clone(), platform: name.clone(), name, bytes: 1, sha256: Hash::ZERO }],
        };
        let (manifest, signature) = ("simulated".to_owned(), "simulated".to_owned());
        let add = release::Command::Add { version: version(NEXT), manifest, signature, key: ReleaseKeyId(1), terms };
        ledger.submit(administrator, start, add.into())?;
        let create = device_group::Command::Create { name: "simulated".to_owned(), settings };
        ledger.submit(administrator, start, create.into())?;
        let key = device_group::Command::ChangeKey { group: GROUP, key: Some(Hash([3; 32])) };
        ledger.submit(administrator, start, key.into())?;
        let upgrade = device_group::Command::Upgrade { group: GROUP, release: RELEASE, test_device: None };
        ledger.submit(administrator, start, upgrade.into())?;
        Ok(ledger)
    }

    fn enroll(&mut self, number: u32) -> Result<DeviceId, Rejection> {
        let name = format!("device {number}");
        let command = device::Command::Enroll {
            key: Hash([3; 32]),
            guid: name.clone(),
            name,
            platform: "simulated".to_owned(),
            apps: vec![app(FORMER)],
            secret: Hash([4; 32]),
        };
        let reply = self.submit(Actor::AuthorityNode(NODE), Timestamp::default(), command.into())?;
        Ok(DeviceId(reply.object.number()))
    }

    /// Lets a device check in, and returns whether it is offered the release.
    fn check_in(&mut self, now: Timestamp, device: DeviceId, next: Next) -> Result<bool, Rejection> {
        let command = Command::from(device::Command::CheckIn {
            device,
            apps: vec![app(if next == (Next::Report { has_failed: false }) { NEXT } else { FORMER })],
            failure: (next == Next::Report { has_failed: true }).then(|| "simulated".to_owned()),
            available: (next == Next::CheckIn).then(|| (RELEASE, vec![app(NEXT)])),
        });
        let actor = Actor::AuthorityNode(NODE);
        if would_change_at(&self.state, now, actor, &command) {
            self.submit(actor, now, command)?;
        }
        Ok(self.rollout().in_progress.contains_key(&device))
    }

    fn rollout(&self) -> &Rollout {
        let group = self.state.device_groups().get(GROUP);
        group.and_then(|group| group.rollout.as_ref()).expect("the ledger is created with an upgrade")
    }
}

fn version(text: &str) -> Version {
    text.parse().expect("a version")
}

fn app(installed: &str) -> App {
    App { component: Name::parse("component", "backup app").expect("a name"), version: version(installed) }
}

/// What a device does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    CheckIn,
    /// The installation has ended.
    Report {
        has_failed: bool,
    },
}

impl Fleet {
    /// Simulates the upgrade until each device has tried it once, or until it is paused.
    ///
    /// # Errors
    /// The settings are invalid.
    pub fn simulate(&self, entropy: &dyn Entropy) -> Result<Simulated, Rejection> {
        let mut ledger = Ledger::new(self.settings.clone())?;
        let mut queue = BinaryHeap::new();
        for number in 1..=self.devices {
            // The first check-ins are spread over the whole interval.
            let first = random(entropy, millis(self.check_in).max(1));
            queue.push(Reverse((first, Next::CheckIn, ledger.enroll(number)?)));
        }
        let mut simulated = Simulated {
            waves: vec![Wave { started_after: Duration::ZERO, upgraded_before: 0 }],
            upgraded: 0,
            failed: 0,
            parallel: 0,
            reconnects: BTreeMap::new(),
            end: SimulatedEnd::Complete,
            duration: Duration::ZERO,
        };
        let mut installations = 0;
        while let Some(Reverse((now, next, device))) = queue.pop() {
            let mut schedule = |delay, next| queue.push(Reverse((now + millis(delay).max(1), next, device)));
            if now < millis(self.outage) {
                let delay = reconnect(entropy);
                *simulated.reconnects.entry(delay.as_secs() / 60).or_default() += 1;
                schedule(delay, next);
                continue;
            }
            if ledger.check_in(Timestamp(now), device, next)? {
                installations += 1;
                let installation = Duration::from_millis(random(entropy, millis(self.installation_max).max(1)));
                schedule(installation, Next::Report { has_failed: self.fails(installations) });
            } else if next == Next::CheckIn {
                schedule(after_check_in(self.check_in, entropy), next);
            }
            simulated.update(ledger.rollout(), now);
            if simulated.end != SimulatedEnd::Complete {
                break;
            }
        }
        Ok(simulated)
    }

    /// Whether the installation with this number fails. The first one has number 1.
    fn fails(&self, installation: u64) -> bool {
        let failures_until = |installation: u64| installation * u64::from(self.failing_percent) / 100;
        failures_until(installation) > failures_until(installation - 1)
    }
}

impl Simulated {
    fn update(&mut self, rollout: &Rollout, now_ms: u64) {
        self.duration = Duration::from_millis(now_ms);
        if rollout.wave as usize >= self.waves.len() {
            self.waves.push(Wave { started_after: self.duration, upgraded_before: rollout.upgraded });
        }
        self.parallel = self.parallel.max(rollout.in_progress.len());
        (self.upgraded, self.failed) = (rollout.upgraded, rollout.failed);
        if rollout.paused.is_some() {
            self.end = SimulatedEnd::Paused;
        } else if now_ms > END_MS {
            self.end = SimulatedEnd::Unfinished;
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A random number below `end`.
fn random(entropy: &dyn Entropy, end: u64) -> u64 {
    u64::from_be_bytes(entropy.array()) % end
}

#[cfg(test)]
mod tests {
    use bursar_net::SystemEntropy;

    use super::*;

    fn fleet(devices: u32, failing_percent: u8) -> Fleet {
        let hour_ms = 60 * 60 * 1_000;
        Fleet {
            devices,
            settings: Change { wave_ms: Some(3 * hour_ms), parallel: Some(50), ..Change::default() },
            failing_percent,
            check_in: Duration::from_millis(hour_ms),
            installation_max: Duration::from_secs(20 * 60),
            outage: Duration::ZERO,
        }
    }

    #[test]
    fn devices_are_upgraded_in_waves_with_a_limit() {
        let simulated = fleet(1_000, 1).simulate(&SystemEntropy::new()).expect("valid settings");
        assert_eq!((simulated.upgraded, simulated.failed, simulated.end), (990, 10, SimulatedEnd::Complete));
        assert!(simulated.parallel <= 50, "{simulated:?}");
        let before: Vec<u32> = simulated.waves.iter().map(|wave| wave.upgraded_before).collect();
        assert!(before.len() == 4 && before[1] == 1 && before[2] <= 150 && before[3] <= 600, "{simulated:?}");
    }

    #[test]
    fn upgrade_that_takes_years_is_unfinished() {
        let settings = Change {
            waves: Some((1..=19).chain([100]).collect()),
            wave_ms: Some(device_group::WAVE_MS_MAX),
            ..Change::default()
        };
        let slow = Fleet { settings, check_in: Duration::from_secs(24 * 60 * 60), ..fleet(20, 0) };
        assert_eq!(slow.simulate(&SystemEntropy::new()).expect("valid settings").end, SimulatedEnd::Unfinished);
    }

    #[test]
    fn failures_pause_the_upgrade_before_it_spreads() {
        let simulated = fleet(1_000, 60).simulate(&SystemEntropy::new()).expect("valid settings");
        assert!(simulated.end == SimulatedEnd::Paused && simulated.waves.len() == 2, "{simulated:?}");
    }
}
