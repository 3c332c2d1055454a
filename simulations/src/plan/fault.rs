//! The kinds of faults.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::faults::call_faults::CallFaultEffect;
use crate::faults::points::Crash;
use crate::former_names;
use crate::machine::disk::DiskOperation;
use crate::system::receivers::{ChannelFaultEffect, Receiver};

/// A planned fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it begins, in milliseconds since the plan began.
    pub at_ms: u64,
    /// The duration in milliseconds. 0 for faults without a duration.
    pub for_ms: u64,
    pub kind: FaultKind,
}

impl Fault {
    /// The time at which it ends, in milliseconds since the plan began.
    pub const fn ends_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

/// A kind of fault. Machines, processes and disks have their names in the topology of the plan. Network faults can also name
/// [`CLIENT_HOST`](super::CLIENT_HOST), the machine of the API clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FaultKind {
    /// A machine loses power.
    PowerLoss { host: String },
    /// All machines lose power.
    PowerLossEverywhere,
    /// A machine loses power at the nth sync. Without that sync, nothing happens.
    PowerLossAtSync { host: String, nth: u64 },
    /// A process stops, or its machine loses power, when processes of the machine pass a named code point for the nth time.
    /// Nothing happens if they do not.
    CrashAtPoint {
        host: String,
        #[serde(deserialize_with = "former_names::deserialize_point")]
        point: String,
        nth: u64,
        crash: Crash,
    },
    /// A process is killed, and restarted at the end.
    Kill { process: String },
    /// A process is killed before the nth file that it writes, and restarted at the end. Nothing happens if it does not write
    /// that many.
    KillAtWrite { process: String, nth: u64 },
    /// An authority node loses data. At the end it is removed from the cluster, and joins again with an empty directory and a new
    /// id.
    #[serde(alias = "lost_copy")]
    NodeDataLoss { process: String, loss: Loss },
    /// An intact authority node is removed from the cluster. At the end it joins again with an empty directory and a new id.
    RetiredNode { process: String },
    /// A storage server loses its data about the fleet. At the end another machine replaces it, with the same disks.
    LostServer { process: String },
    /// An authority node joins at this time, instead of before the plan begins.
    LateNode { process: String },
    /// A process is paused, and resumed at the end.
    Pause { process: String },
    /// Machines are cut off from all others. The API clients can reach all machines, unless `CLIENT_HOST` is in the list: then
    /// only those in it.
    Partition { hosts: BTreeSet<String> },
    /// No packets arrive from one machine at another. The opposite direction works.
    OneWay { from: String, to: String },
    /// The machine of the current leader is cut off from all others.
    IsolateLeader,
    /// The machine of the current leader is cut off from all others except `reached`, and `away` from all others. Of five nodes,
    /// the three that are still connected then need the vote of the one that the leader reaches.
    PartiallyIsolateLeader { reached: String, away: String },
    /// All connections between two machines are reset.
    Reset { one: String, other: String },
    /// The link between two machines has a higher latency and a limited throughput.
    SlowLink { one: String, other: String, added_ms: u64, bytes_per_second: u64 },
    /// Some calls by the processes of a machine fail, with a probability in parts per thousand.
    #[serde(alias = "troubled_calls")]
    FaultyCalls {
        host: String,
        #[serde(alias = "trouble")]
        effect: CallFaultEffect,
        per_mille: u32,
    },
    /// A clock jumps forward or back.
    ClockJump { host: String, by_ms: i64 },
    /// A clock runs too fast or too slow.
    ClockDrift { host: String, ppm: i32 },
    /// Blocking work takes up to `within_ms` milliseconds.
    SlowDisk { host: String, within_ms: u64 },
    /// All work on the disks for archives of a machine hangs.
    HangingDisks { host: String },
    /// A disk is full.
    FullDisk { host: String, path: String },
    /// A disk is read-only.
    ReadOnlyDisk { host: String, path: String },
    /// One operation of a disk fails.
    FailingDisk { host: String, path: String, operation: DiskOperation },
    /// A disk is removed, and reinserted at the end.
    PulledDisk { host: String, path: String },
    /// Two disks of a machine are mounted at each other's path.
    SwappedDisks { host: String, one: String, other: String },
    /// Other versions do not work on the machine of a process, which therefore continues with its own.
    BrokenProgram { process: String, failure: ProgramFailure },
    /// The current leader is killed, and restarted at the end.
    KillLeader,
    /// Some attempts to send a notification to a receiver fail, with a probability in parts per thousand.
    FaultyChannel { receiver: Receiver, effect: ChannelFaultEffect, per_mille: u32 },
    /// The home of an archive loses an object that the leftover of its last move has, while the cleanup is not yet requested.
    /// `choice` selects the object and the bit, and wraps around. Nothing happens if there is no such object.
    DamagedHome { accident: Accident, choice: u64 },
    /// All work on the system disk of a machine hangs, including the syncs of an authority node.
    HangingSystemDisk { host: String },
    /// An authority node is killed, and the last write to its log is lost although it was synced. It restarts at the end.
    DamagedLogTail { process: String },
    /// Like `LateNode`, for a node that never votes.
    NonVotingNode { process: String },
    /// Operators assign an authority node to a new site, and prefer that site for the leader.
    PreferredLeader { process: String },
    /// Only in `left_broken`: after the first recovery, as many working voters are killed as the status claims to tolerate.
    KillTolerated,
    /// A firewall refuses all connections between a machine and that of the current leader, which keeps running.
    RefusedLeader { host: String },
    /// A bit flips in each release file of an authority node. Nothing happens unless two other nodes have the file.
    DamagedRelease { process: String },
    /// One copy of a mirrored archive loses an object that the other one has. `choice` selects the object and the bit, and wraps
    /// around. Nothing happens if there is no such object.
    DamagedCopy { side: Side, accident: Accident, choice: u64 },
    /// Like `DamagedLogTail`, for a write that only a bare majority has. The other nodes with that write are down until the end,
    /// while those without it and the damaged one could elect a leader.
    DamagedLogOfMajority { process: String },
}

/// One of the two copies of a mirrored archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    Source,
    Mirror,
}

/// How a disk loses an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Accident {
    FlippedBit,
    VanishedFile,
}

/// How another version fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramFailure {
    /// It does not pass its self-test, and is not installed.
    SelfTest,
    /// It ends as soon as it is started.
    Start,
    /// It runs, but never becomes a working member.
    Health,
}

/// The data that an authority node loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Loss {
    Everything,
    /// Its log and its ledger. It keeps its identity.
    Stores,
    /// Its whole directory. An operator restores its certificate and keys from a backup with new stores, so that it starts under
    /// its old id.
    AllButKeys,
    /// One bit of one value in its stores. Both numbers wrap around.
    Bit {
        place: u64,
        bit: u64,
    },
}

/// The names in a fault.
#[derive(Default)]
pub(super) struct Named<'a> {
    pub(super) hosts: Vec<&'a str>,
    pub(super) process: Option<&'a str>,
    /// A code point.
    pub(super) point: Option<&'a str>,
    /// Paths of disks of the first host.
    pub(super) disks: Vec<&'a str>,
}

impl FaultKind {
    /// Reports whether operators repair the fault. It then lasts until they have.
    pub const fn is_repaired_by_operators(&self) -> bool {
        let replaces = matches!(self, Self::NodeDataLoss { .. } | Self::RetiredNode { .. } | Self::LostServer { .. });
        let damages_log = matches!(self, Self::DamagedLogTail { .. } | Self::DamagedLogOfMajority { .. });
        replaces || damages_log || self.joining_node().is_some() || matches!(self, Self::PreferredLeader { .. })
    }

    /// The process of the authority node that joins by this fault, and not during the setup.
    pub const fn joining_node(&self) -> Option<&str> {
        match self {
            Self::LateNode { process } | Self::NonVotingNode { process } => Some(process.as_str()),
            _ => None,
        }
    }

    /// Reports whether the fault affects links, and no machine.
    pub(super) const fn is_network_fault(&self) -> bool {
        matches!(self, Self::Partition { .. } | Self::OneWay { .. } | Self::Reset { .. } | Self::SlowLink { .. })
    }

    pub(super) fn names(&self) -> Named<'_> {
        match self {
            FaultKind::PowerLossEverywhere
            | FaultKind::IsolateLeader
            | FaultKind::KillLeader
            | FaultKind::KillTolerated
            | FaultKind::DamagedHome { .. }
            | FaultKind::DamagedCopy { .. }
            | FaultKind::FaultyChannel { .. } => Named::default(),
            FaultKind::Kill { process }
            | FaultKind::KillAtWrite { process, .. }
            | FaultKind::Pause { process }
            | FaultKind::NodeDataLoss { process, .. }
            | FaultKind::RetiredNode { process }
            | FaultKind::LostServer { process }
            | FaultKind::LateNode { process }
            | FaultKind::NonVotingNode { process }
            | FaultKind::DamagedLogTail { process }
            | FaultKind::DamagedLogOfMajority { process }
            | FaultKind::DamagedRelease { process }
            | FaultKind::PreferredLeader { process }
            | FaultKind::BrokenProgram { process, .. } => Named { process: Some(process), ..Named::default() },
            FaultKind::Partition { hosts } => Named { hosts: hosts.iter().map(String::as_str).collect(), ..Named::default() },
            FaultKind::OneWay { from: one, to: other }
            | FaultKind::PartiallyIsolateLeader { reached: one, away: other }
            | FaultKind::Reset { one, other }
            | FaultKind::SlowLink { one, other, .. } => Named { hosts: vec![one, other], ..Named::default() },
            FaultKind::CrashAtPoint { host, point, .. } => Named { hosts: vec![host], point: Some(point), ..Named::default() },
            FaultKind::PowerLoss { host }
            | FaultKind::PowerLossAtSync { host, .. }
            | FaultKind::FaultyCalls { host, .. }
            | FaultKind::ClockJump { host, .. }
            | FaultKind::ClockDrift { host, .. }
            | FaultKind::SlowDisk { host, .. }
            | FaultKind::HangingSystemDisk { host }
            | FaultKind::RefusedLeader { host }
            | FaultKind::HangingDisks { host } => Named { hosts: vec![host], ..Named::default() },
            FaultKind::FullDisk { host, path }
            | FaultKind::ReadOnlyDisk { host, path }
            | FaultKind::FailingDisk { host, path, .. }
            | FaultKind::PulledDisk { host, path } => Named { hosts: vec![host], disks: vec![path], ..Named::default() },
            FaultKind::SwappedDisks { host, one, other } => {
                Named { hosts: vec![host], disks: vec![one, other], ..Named::default() }
            }
        }
    }
}
