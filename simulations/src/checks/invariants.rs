//! The invariants of the fleet, one file each.
//!
//! Each is checked repeatedly during a run, on new data only. After all faults have ended and the fleet had time to converge,
//! everything is checked.

mod alarms;
mod alerts;
mod archives;
mod certificates;
mod cleanups;
mod damage;
mod decisions;
mod election_events;
mod endings;
mod epochs;
mod excluded_servers;
mod journals;
mod leaders;
mod leadership;
mod leaks;
mod maintenance;
mod mirrors;
mod mount_points;
mod notifications;
mod open_alerts;
mod permissions;
mod preconditions;
mod projections;
mod promotions;
mod quotas;
mod refusals;
mod removed_servers;
mod repository_terms;
mod retention;
mod reused_ids;
mod sessions;
mod slots;
mod streams;
mod terms;
mod upgrades;
mod votes;

use std::collections::BTreeSet;
use std::fmt;

use bursar_domain::Revision;

use crate::plan::Plan;
use crate::simulation::Simulation;
use crate::system::fleet::Fleet;
use crate::workload::followers::Follower;
use crate::workload::overview::Overview;
use crate::workload::{Backups, Claim};

pub use alarms::Alarms;
pub use decisions::Decisions;
pub use endings::Endings;
pub use epochs::Epochs;
pub use journals::Journals;
pub use leaders::Leaders;
pub use maintenance::Maintenance;
pub(crate) use mirrors::sources;
pub use notifications::Notifications;
pub use open_alerts::OpenAlerts;
pub use permissions::Permissions;
pub use preconditions::Preconditions;
pub use projections::Projections;
pub use promotions::Promotions;
pub use refusals::Refusals;
pub use reused_ids::ReusedIds;
pub use streams::Streams;
pub use terms::Terms;
pub use upgrades::{UnfinishedUpgrade, Upgrades};
pub use votes::Votes;

pub use crate::checks::invariant_violation::InvariantViolation;

/// Every fifth check also reads the disks for archives. What is wrong on a disk stays so for longer.
const DISKS_EVERY: u64 = 5;

/// The faults so far, as far as they explain observations that would otherwise be failures.
pub trait FaultContext {
    /// Reports whether faults within the last `within_ms` milliseconds may have kept the heartbeats of a process from the leader.
    fn may_miss_heartbeats(&self, process: &str, within_ms: u64) -> bool;

    /// Reports whether a fault has taken an authority node of this machine out of service within the last `within_ms` milliseconds,
    /// until operators have repaired it.
    fn has_replaced_node(&self, _host: &str, _within_ms: u64) -> bool {
        false
    }

    /// Reports whether the system disk of the process's machine has failed recently, or the process has lost its data. A node may
    /// then stop and stay down, and the projection of a server may differ. Disks for archives do not stop a process.
    fn lost_disk_or_data(&self, process: &str) -> bool;

    /// Reports whether the disk for archives at `path` has failed, hung or been mounted elsewhere since the fleet last recovered.
    /// Reports about it may then be late.
    fn archive_disk_ever_failed(&self, process: &str, path: &str) -> bool;

    /// Reports whether the disk for archives at `path` was full, and the data directory of its server was full or lost, since the
    /// fleet last recovered. Neither inventory may then have a deletion, and the object counts as missing.
    fn both_inventories_ever_failed(&self, _process: &str, _path: &str) -> bool {
        false
    }
}

/// The API clients whose observations are checked.
#[derive(Clone, Copy, Default)]
pub struct Observers<'o> {
    /// The programs that follow the event stream.
    pub followers: &'o [Follower],
    /// The client that polls the open alerts. `None` until the fleet is set up.
    pub overview: Option<&'o Overview>,
    /// The claims of the clients since the last check.
    pub claims: &'o [Claim],
    /// What devices have written to their archives. `None` until the fleet is set up.
    pub backups: Option<&'o Backups>,
}

#[derive(Debug, Default)]
pub struct Invariants {
    /// The journal of the cluster. The other invariants compare their data with it.
    pub journals: Journals,
    decisions: Decisions,
    permissions: Permissions,
    leaders: Leaders,
    terms: Terms,
    votes: Votes,
    promotions: Promotions,
    streams: Streams,
    endings: Endings,
    alarms: Alarms,
    open_alerts: OpenAlerts,
    notifications: Notifications,
    maintenance: Maintenance,
    preconditions: Preconditions,
    refusals: Refusals,
    reused_ids: ReusedIds,
    projections: Projections,
    upgrades: Upgrades,
    excluded_servers: excluded_servers::ExcludedServers,
    sessions: sessions::Sessions,
    retention: retention::Retention,
    retired_cas: certificates::RetiredCas,
    repository_terms: repository_terms::RepositoryTerms,
    cleanups: cleanups::Cleanups,
    raised_alerts: alerts::RaisedAlerts,
    quotas: quotas::Quotas,
    damage_reports: damage::DamageReports,
    mirrored_objects: mirrors::MirroredObjects,
    leadership: leadership::Leadership,
    /// The number of the last CA whose key was registered as a secret.
    ca: Option<u32>,
    checks: u64,
}

impl Invariants {
    /// Checks the new data.
    pub fn check_new(
        &mut self,
        fleet: &Fleet,
        observers: Observers<'_>,
        fault_context: &dyn FaultContext,
    ) -> Result<(), InvariantViolation> {
        if let Some(backups) = observers.backups {
            // The exemptions for disks know the homes of this state, not yet those of the new records.
            self.damage_reports.check_new(self.journals.state(), backups)?;
        }
        // Votes and leaders come first, so that a violation is reported before its consequences.
        let election_events = election_events::take_from(fleet);
        self.votes.check_new(fleet, &election_events)?;
        self.leaders.check_new(fleet, &election_events)?;
        self.terms.check_new(fleet, &election_events)?;
        self.journals.check_new(fleet)?;
        self.decisions.check_new(&self.journals, fleet)?;
        self.permissions.check_new(&self.journals)?;
        self.sessions.check_new(&self.journals)?;
        self.upgrades.check_new(&self.journals, fleet)?;
        self.excluded_servers.check_new(&self.journals, fleet)?;
        self.repository_terms.check_new(&self.journals, fleet)?;
        self.retention.check_new(&self.journals)?;
        self.retired_cas.check_new(self.journals.state(), fleet)?;
        self.promotions.check_new(fleet)?;
        self.reused_ids.check_new(fleet)?;
        self.streams.check_new(&self.journals, observers.followers)?;
        self.endings.check_new(fleet, fault_context)?;
        self.alarms.check_new(&self.journals, fleet, fault_context)?;
        self.maintenance.check_new(&self.journals);
        if let Some(overview) = observers.overview {
            self.open_alerts.check_new(&self.journals, overview)?;
        }
        fleet.receivers.with_attempts(|attempts| self.notifications.check_new(&self.journals, attempts))?;
        self.preconditions.check_new(&self.journals, observers.claims)?;
        self.refusals.check_new(&self.journals, observers.claims)?;
        if let Some(backups) = observers.backups {
            self.checks += 1;
            archives::check_responses(backups)?;
            // A pass soon ends what is wrong in a mirror.
            mirrors::check_validity(self.journals.state(), fleet, backups)?;
            if self.checks.is_multiple_of(DISKS_EVERY) {
                self.check_disks(fleet, backups)?;
            }
            self.cleanups.check_new(self.journals.state(), fleet)?;
        }
        let ca = self.journals.state().cluster().map(|cluster| cluster.certificates.ca());
        if std::mem::replace(&mut self.ca, ca) != ca {
            fleet.register_authority_key(self.journals.state());
        }
        leaks::check_new(&fleet.secrets)
    }

    /// A leader can stop before its newest records are compared. A server may have carried them out, so the disks are then judged
    /// at the next check that has those records.
    fn check_disks(&mut self, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
        let state = self.journals.state();
        let is_ahead = |server| {
            let position = fleet.stored_projection(server).ok().flatten().map(|saved| saved.position);
            position.is_some_and(|position| position.epoch == state.epoch() && position.revision > state.revision())
        };
        if fleet.leader().is_none() && fleet.planned_servers(state).any(|server| is_ahead(server.id)) {
            return Ok(());
        }
        if backups.has_mirrors {
            self.mirrored_objects.check_new(state, fleet, backups)?;
        }
        archives::check_new(state, fleet, backups)?;
        self.quotas.check_new(state, fleet, backups)
    }

    /// Checks that the leader stays while nothing disturbs it, and is replaced in time otherwise.
    pub fn check_leadership(&mut self, fleet: &Fleet, simulation: &Simulation) -> Result<(), InvariantViolation> {
        self.leadership.check_new(self.journals.state(), fleet, simulation)
    }

    /// Reads the disks once more, before exemptions end.
    pub(crate) fn check_quotas(&mut self, fleet: &Fleet, backups: &Backups) -> Result<(), InvariantViolation> {
        self.quotas.check_new(self.journals.state(), fleet, backups)
    }

    /// Checks that the plan explains the new alerts.
    pub(crate) fn check_raised_alerts(&mut self, plan: &Plan) -> Result<(), InvariantViolation> {
        self.raised_alerts.check_new(&self.journals, plan)
    }

    /// Checks that the alerts have ended, after a time without faults.
    pub(crate) fn check_ended_alerts(&self, plan: &Plan) -> Result<(), InvariantViolation> {
        alerts::check_final(self.journals.state(), plan)
    }

    /// Starts again for a cluster that is restored or recovered, and is certain to keep only the records up to `kept`. No node of
    /// the former cluster may run.
    pub fn rewind(&mut self, kept: Revision) {
        let Self { journals, endings, alarms, notifications, damage_reports, quotas, .. } = std::mem::take(self);
        let journals = journals.up_to(kept);
        // The faults that explain the alarms so far are no longer recent.
        let alarms = alarms.rewound(&journals);
        let notifications = notifications.rewound();
        *self = Self { journals, endings, alarms, notifications, damage_reports, quotas, ..Self::default() };
    }

    /// Checks that the given processes have converged, after a time without faults. All other processes are ignored.
    pub fn check_final(&mut self, fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        self.journals.check_final(fleet, core)?;
        self.streams.check_final(&self.journals)?;
        self.open_alerts.check_final(&self.journals)?;
        self.maintenance.check_final(self.journals.state())?;
        // Processes with persistent faults may be the only ones that have certain records.
        if fleet.processes().all(|(_, process)| core.contains(process)) {
            self.decisions.check_unmatched()?;
            self.streams.check_unmatched()?;
            self.open_alerts.check_unmatched()?;
        }
        self.projections.check_final(&self.journals, fleet, core)?;
        removed_servers::check_final(&self.journals, fleet, core)?;
        slots::check_final(fleet, core)
    }

    /// Checks the certificates once no fault is left, if the plan affects them.
    pub fn check_certificates(
        &self,
        fleet: &Fleet,
        simulation: &Simulation,
        core: &BTreeSet<&str>,
    ) -> Result<(), InvariantViolation> {
        if !simulation.plan.affects_certificates() || core.len() < fleet.processes().count() {
            return Ok(());
        }
        certificates::check_final(self.journals.state(), fleet, simulation.now())
    }

    /// Checks that no notification is due or pending, after a time with working channels.
    pub fn check_notifications(&self, fleet: &Fleet, simulation: &Simulation) -> Result<(), InvariantViolation> {
        fleet
            .receivers
            .with_attempts(|attempts| self.notifications.check_final(self.journals.state(), attempts, simulation.now()))
    }

    /// Checks that no move is active, no copy is left over, all damage is repaired and all mirrors have caught up, after a time
    /// without faults. No former fault excuses a violation.
    pub fn check_moves(
        &self,
        fleet: &Fleet,
        backups: &Backups,
        _fault_context: &dyn FaultContext,
    ) -> Result<(), InvariantViolation> {
        archives::check_final(self.journals.state(), fleet, backups)?;
        if backups.has_mirrors { mirrors::check_final(self.journals.state(), fleet) } else { Ok(()) }
    }

    /// Verifies everything stored on the nodes of the given processes.
    pub fn verify(&self, fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
        self.journals.verify(fleet, core)
    }

    /// Checks the bare mount points of all machines, at the end of the run.
    pub fn check_mount_points(&self, simulation: &Simulation) -> Result<(), InvariantViolation> {
        mount_points::check_final(simulation)
    }

    /// Searches all log lines and all disks for secrets, at the end of the run.
    pub fn check_secrets(&self, fleet: &Fleet, simulation: &Simulation) -> Result<(), InvariantViolation> {
        if fleet.authority_key(self.journals.state()).is_none() {
            return Err(broken("valid-state", "no node can decrypt the key of the certificate authority"));
        }
        fleet.register_authority_key(self.journals.state());
        let machines = simulation.hosts.values().map(|host| (host.name(), host.disks()));
        leaks::check_final(&fleet.secrets, &simulation.trace.process_lines(), machines)
    }
}

fn broken(invariant: &'static str, detail: impl fmt::Display) -> InvariantViolation {
    InvariantViolation::new(invariant, detail)
}
