//! Evaluates the checks of an alert's remedy from the state and the leader's observations.
//!
//! The caller may only have the permission to read the alert. So findings describe its subject, and only count other objects.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    archive::{Archive, Damage},
    cluster::{backups::Backups, certificates::Certificate},
    destination,
    nouns::{AuthorityNodeId, ObjectRef, ServerId, StorePointId},
    repository::{
        Healing,
        lockout::{self, Remedy},
    },
    server::{self, Server},
    state::State,
    store_point::{self, OfflineReason, StorePoint},
    time::Timestamp,
    upgrade::Machine,
};

use super::{Alert, Check};

const SERVER_REMOVED: &str = "the server was removed";
const NO_CLUSTER: &str = "the cluster does not exist yet";
const AWAITS_FAILED_STEP: &str = "cannot be checked until the failed step passes";

/// What the leader observes. An error is the reason why an observation is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observations {
    /// The servers that have reported to the leader.
    pub servers: BTreeMap<ServerId, ServerReport>,
    /// The probes of the ports of the alert's server.
    pub probes: Result<ProbeCounts, String>,
    /// The voters that respond.
    pub responding: Result<BTreeSet<AuthorityNodeId>, String>,
}

impl Observations {
    pub fn absent(reason: &str) -> Self {
        Self { servers: BTreeMap::new(), probes: Err(reason.into()), responding: Err(reason.into()) }
    }
}

/// The last heartbeat of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerReport {
    pub heard_ms_ago: u64,
    pub store_points: BTreeMap<StorePointId, FileSystemSpace>,
}

/// The space on the file system of a store point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSystemSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// The number of probes that have a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeCounts {
    pub reached: usize,
    pub failed: usize,
}

/// Whether a check has passed and what it found, or why it cannot be carried out.
pub type CheckResult = Result<(bool, Option<String>), String>;

/// Evaluates the checks for one alert.
pub struct Checker<'c> {
    pub state: &'c State,
    pub alert: &'c Alert,
    pub observations: &'c Observations,
    /// The time by the clock, which the expiry of certificates is compared with.
    pub now: Timestamp,
}

impl Checker<'_> {
    pub fn run(&self, check: Check) -> CheckResult {
        match check {
            Check::Ended => Ok(self.ended()),
            Check::InboundBackup => self.store_point().map(|row| (row.flags.accepting_data, None)),
            Check::DirectoryPresent | Check::DirectoryOwn | Check::DirectoryWritable | Check::VolumeResponds => {
                self.directory(check)
            }
            Check::FreeSpace => self.free_space(),
            Check::SpaceElsewhere => self.space_elsewhere(),
            Check::NoNewArchives => {
                self.store_point().map(|row| (row.low_space.is_none() || !row.flags.accepting_new_archives, None))
            }
            Check::ServerOnline => self.server_online(),
            Check::PortsOpen => self.ports_open(),
            Check::CertificateValid => self.certificate_valid(),
            Check::ServersOnline => self.servers_online(),
            Check::NodeResponds => self.node_responds(),
            Check::VotersRespond => self.voters_respond(),
            Check::ReleaseWorks => self.release_works(),
            Check::BackupsScheduled => self.backups().map(|backups| (backups.settings.directory.is_some(), None)),
            Check::BackupSucceeded => self.backup_succeeded(),
            Check::NoDamagedObjects => {
                self.archive().map(|row| (row.damage.is_none(), row.damage.as_ref().map(Damage::to_string)))
            }
            Check::IndexRepaired => self.index_repaired(),
            Check::NoRepositoryLost => Ok(self.lockouts(Remedy::ReplaceArchive)),
            Check::NoCredentialSuspended => Ok(self.lockouts(Remedy::Resume)),
            Check::NoAddressLost => Ok(self.lockouts(Remedy::RedirectAddress)),
            Check::DevicesTrustServers => Ok(self.lockouts(Remedy::ReplaceCaFile)),
            Check::DevicesHaveCredentials => Ok(self.lockouts(Remedy::NewCredential)),
            Check::DevicesUseFormerFiles => Ok(self.lockouts(Remedy::UseFormerFiles)),
        }
    }

    /// The problem of a closed alert may have come back as a new alert.
    fn ended(&self) -> (bool, Option<String>) {
        let firing = self.state.alerts().find(&(self.alert.kind, self.alert.subject)).filter(|alert| alert.is_firing());
        (firing.is_none(), firing.map(|alert| alert.reason.to_string()))
    }

    /// A server opens the directory, verifies its identity and writes to it. It reports only the first failure.
    fn directory(&self, check: Check) -> CheckResult {
        let reason = match self.store_point()?.condition {
            store_point::Condition::Online => return Ok((true, None)),
            store_point::Condition::Offline(reason) => reason,
            store_point::Condition::Creating | store_point::Condition::Failed(_) | store_point::Condition::Unknown => {
                return Err("there is no current report of its server".into());
            }
        };
        let (failed, passed): (Check, &[Check]) = match reason {
            OfflineReason::IoFailing => (Check::VolumeResponds, &[]),
            OfflineReason::Missing | OfflineReason::SymbolicLink | OfflineReason::NotADirectory => (Check::DirectoryPresent, &[]),
            OfflineReason::ForeignIdentity => (Check::DirectoryOwn, &[Check::DirectoryPresent, Check::VolumeResponds]),
            OfflineReason::ReadOnly => {
                (Check::DirectoryWritable, &[Check::DirectoryPresent, Check::DirectoryOwn, Check::VolumeResponds])
            }
        };
        if check == failed {
            Ok((false, Some(reason.to_string())))
        } else if passed.contains(&check) {
            Ok((true, None))
        } else {
            Err(AWAITS_FAILED_STEP.into())
        }
    }

    fn free_space(&self) -> CheckResult {
        let row = self.store_point()?;
        if !matches!(row.condition, store_point::Condition::Online | store_point::Condition::Offline(OfflineReason::ReadOnly)) {
            return Err("the store point is offline".into());
        }
        let space = self.observed(self.server()?).and_then(|observed| observed.store_points.get(&row.id));
        let percent = space.and_then(|space| (u128::from(space.free_bytes) * 100).checked_div(u128::from(space.total_bytes)));
        Ok((row.low_space.is_none(), percent.map(|percent| format!("{percent} % of the file system is free"))))
    }

    fn space_elsewhere(&self) -> CheckResult {
        let servers = destination::servers(self.state, self.server()?.destination);
        let store_points = servers.flat_map(|server| store_point::of_server(self.state, server.id));
        let count =
            store_points.filter(|row| row.is_accepting() && row.flags.accepting_new_archives && row.low_space.is_none()).count();
        Ok((count > 0, Some(format!("store points with enough space that accept new archives: {count}"))))
    }

    fn server_online(&self) -> CheckResult {
        let server = self.server()?;
        if matches!(server.condition, server::Condition::Joining { .. }) {
            return Err("the server is joining".into());
        }
        let heartbeat = self.observed(server).map(|observed| format!("last heartbeat {} s ago", observed.heard_ms_ago / 1_000));
        Ok((server.condition == server::Condition::Online, heartbeat))
    }

    fn ports_open(&self) -> CheckResult {
        // The probes of a removed server do not count.
        self.server()?;
        let ProbeCounts { reached, failed } = self.observations.probes.clone()?;
        match reached + failed {
            0 => Err("the leader has no probe results".into()),
            probed => Ok((failed == 0, Some(format!("failed probes: {failed} of {probed}")))),
        }
    }

    fn certificate_valid(&self) -> CheckResult {
        let certificate = Certificate::of(self.state, Machine::Server(self.server()?.id)).ok_or(SERVER_REMOVED)?;
        let certificates = &self.state.cluster().ok_or(NO_CLUSTER)?.certificates;
        let oldest_trusted = certificates.ca() - u32::from(certificates.overlap_since.is_some());
        if certificate.ca < oldest_trusted {
            return Ok((false, Some("its certificate authority was retired".into())));
        }
        Ok((certificate.expires_at > self.now, Some(format!("valid until {}", certificate.expires_at))))
    }

    fn servers_online(&self) -> CheckResult {
        let is_included = |server: &Server| match self.alert.subject {
            ObjectRef::Destination(destination) => server.destination == destination,
            _ => true,
        };
        let servers = || self.state.servers().iter().filter(|server| server.is_present() && is_included(server));
        let offline = servers().filter(|server| server.condition == server::Condition::Offline).count();
        Ok((offline == 0, Some(format!("offline servers: {offline} of {}", servers().count()))))
    }

    fn node_responds(&self) -> CheckResult {
        let node = self.voters().into_iter().find(|node| ObjectRef::AuthorityNode(*node) == self.alert.subject);
        let node = node.ok_or("the node is not a voter")?;
        Ok((self.responding()?.contains(&node), None))
    }

    fn voters_respond(&self) -> CheckResult {
        let voters = self.voters();
        let responding = voters.intersection(self.responding()?).count();
        Ok((responding == voters.len(), Some(format!("responding voters: {responding} of {}", voters.len()))))
    }

    fn release_works(&self) -> CheckResult {
        let upgrade = match self.alert.subject {
            ObjectRef::Upgrade(id) => self.state.upgrades().get(id).filter(|upgrade| upgrade.phase.is_active()),
            _ => None,
        };
        let is_broken = upgrade.ok_or("the upgrade has ended")?.has_broken_release();
        Ok((!is_broken, is_broken.then(|| "the release failed its verification or its self-test on a machine".to_owned())))
    }

    /// The devices are what the alert is about, so it names them.
    fn lockouts(&self, remedy: Remedy) -> (bool, Option<String>) {
        let lockouts = lockout::all(self.state).filter(|lockout| lockout.cause.remedy() == remedy);
        let names = lockout::device_names(self.state, lockouts.map(|lockout| lockout.archive.device));
        (names.is_empty(), (!names.is_empty()).then(|| names.in_full()))
    }

    fn index_repaired(&self) -> CheckResult {
        let archive = self.archive()?;
        if archive.damage.is_some() || archive.healing() == Some(Healing::Removal) {
            return Err(AWAITS_FAILED_STEP.into());
        }
        Ok((archive.healing() != Some(Healing::IndexRepair), None))
    }

    fn backup_succeeded(&self) -> CheckResult {
        let backups = self.backups()?;
        match (&backups.failure, backups.scheduled_at) {
            (Some(_), _) => Ok((false, None)),
            (None, Some(at)) => Ok((true, Some(format!("taken at {at}")))),
            (None, None) => Err("no scheduled backup was taken with the current settings".into()),
        }
    }

    fn archive(&self) -> Result<&Archive, String> {
        let row = match self.alert.subject {
            ObjectRef::Archive(id) => self.state.archives().get(id),
            _ => None,
        };
        row.map(|row| &**row).ok_or_else(|| "the archive was removed".to_owned())
    }

    fn store_point(&self) -> Result<&StorePoint, String> {
        let row = match self.alert.subject {
            ObjectRef::StorePoint(id) => self.state.store_points().get(id).filter(|row| row.is_present()),
            _ => None,
        };
        row.map(|row| &**row).ok_or_else(|| "the store point was removed".to_owned())
    }

    /// The subject, or its server.
    fn server(&self) -> Result<&Server, String> {
        let id = match self.alert.subject {
            ObjectRef::Server(id) => id,
            _ => self.store_point()?.server,
        };
        let server = self.state.servers().get(id).filter(|server| server.is_present());
        server.map(|server| &**server).ok_or_else(|| SERVER_REMOVED.to_owned())
    }

    fn observed(&self, server: &Server) -> Option<&ServerReport> {
        self.observations.servers.get(&server.id)
    }

    fn voters(&self) -> BTreeSet<AuthorityNodeId> {
        let nodes = self.state.authority_nodes().iter();
        nodes.filter(|node| node.is_voter()).map(|node| node.id).collect()
    }

    fn responding(&self) -> Result<&BTreeSet<AuthorityNodeId>, String> {
        self.observations.responding.as_ref().map_err(String::clone)
    }

    fn backups(&self) -> Result<&Backups, String> {
        Ok(&self.state.cluster().ok_or(NO_CLUSTER)?.backups)
    }
}
