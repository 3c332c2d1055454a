//! `alerts-explained`: an alert is raised only if the plan has its cause, and ends after the faults unless it needs a person.

use bursar_domain::alert::{self, Alert, Kind};
use bursar_domain::{Event, State};

use super::{InvariantViolation, Journals, broken};
use crate::plan::{Action, FaultKind, Plan, Sequel};

const NAME: &str = "alerts-explained";

#[derive(Debug, Default)]
pub(super) struct RaisedAlerts {
    checked: usize,
}

impl RaisedAlerts {
    pub(super) fn check_new(&mut self, journals: &Journals, plan: &Plan) -> Result<(), InvariantViolation> {
        for sealed in &journals.records()[self.checked..] {
            if let Event::Alert(alert::Event::Raised { alerts }) = &sealed.record.event
                && let Some(raised) = alerts.iter().find(|raised| !has_cause(raised.kind, plan))
            {
                return Err(broken(NAME, format!("nothing in the plan explains the {raised}")));
            }
        }
        self.checked = journals.records().len();
        Ok(())
    }
}

/// For a fleet that has recovered from its faults, before the sequels.
pub(super) fn check_final(state: &State, plan: &Plan) -> Result<(), InvariantViolation> {
    match state.alerts().iter().find(|alert| alert.is_firing() && !may_last(alert, plan)) {
        Some(alert) => Err(broken(NAME, format!("“{}” still fires: {}", alert.text, alert.reason))),
        None => Ok(()),
    }
}

fn has_cause(kind: Kind, plan: &Plan) -> bool {
    let has_fault =
        |explains: fn(&FaultKind) -> bool| plan.faults.iter().map(|fault| &fault.kind).chain(&plan.left_broken).any(explains);
    let has_sequel = |explains: fn(&Sequel) -> bool| plan.sequels.iter().any(explains);
    let has_action = |action: Action| plan.operations.iter().any(|operation| operation.action == action);
    let has_emergency = !plan.emergencies.is_empty();
    let has_upgrade = has_action(Action::StartUpgrade) || has_action(Action::StartUpgradeEarly);
    let skips_time = !plan.time_steps.is_empty()
        || has_fault(|fault| matches!(fault, FaultKind::ClockJump { .. }))
        || has_sequel(|sequel| matches!(sequel, Sequel::DaysPass { .. } | Sequel::Attack { .. }));
    match kind {
        Kind::CorruptionFound => has_fault(|fault| {
            matches!(
                fault,
                FaultKind::NodeDataLoss { .. }
                    | FaultKind::DamagedRelease { .. }
                    | FaultKind::DamagedLogTail { .. }
                    | FaultKind::DamagedLogOfMajority { .. }
            )
        }),
        Kind::FreeSpaceLow | Kind::AuthorityDiskLow => has_fault(|fault| matches!(fault, FaultKind::FullDisk { .. })),
        Kind::ChannelFailing => has_fault(|fault| matches!(fault, FaultKind::FaultyChannel { .. })),
        Kind::HistoryLost | Kind::UnknownStorePoints | Kind::ClonedDirectory => has_emergency,
        Kind::UnknownCopies | Kind::MergeFailed => has_emergency || has_sequel(loses_disk),
        Kind::BackupsLost | Kind::PromotionNeeded => has_sequel(loses_disk),
        Kind::SnapshotsVanished => has_sequel(|sequel| matches!(sequel, Sequel::OlderDisk { .. })),
        Kind::RollbackUndone => {
            plan.has_repositories() && (has_emergency || has_sequel(loses_disk) || plan.sequels.contains(&Sequel::LostSite))
        }
        Kind::FailbackNeeded => plan.sequels.contains(&Sequel::LostSite),
        Kind::SetupSecretIssued => has_sequel(|sequel| matches!(sequel, Sequel::NewSetupSecret { .. })),
        Kind::IdentityProviderFailing => has_sequel(|sequel| matches!(sequel, Sequel::SingleSignOn { .. })),
        Kind::VersionConflict
        | Kind::MixedVersions
        | Kind::UpgradeFailed
        | Kind::UpgradeInstalled
        | Kind::UpgradeStalled
        | Kind::DeviceUpgradePaused => has_upgrade || has_sequel(|sequel| matches!(sequel, Sequel::NewPackage { .. })),
        Kind::BackupOverdue | Kind::BackupUnverified => plan.has_backups() || skips_time,
        Kind::CertificateExpiring | Kind::CaExpiring => skips_time,
        Kind::OwnCertificateExpiring => has_sequel(|sequel| matches!(sequel, Sequel::OwnCertificate { .. })),
        Kind::ClockSkew => {
            let has_wrong_clock = plan.topology.hosts.iter().any(|host| host.clock_offset_ms != 0 || host.clock_drift_ppm != 0);
            has_wrong_clock || skips_time || has_fault(|fault| matches!(fault, FaultKind::ClockDrift { .. }))
        }
        Kind::StorePointUnwritable => {
            plan.has_archives() || has_emergency || has_fault(|fault| matches!(fault, FaultKind::FullDisk { .. }))
        }
        Kind::ScrubOverdue => plan.has_archives() || has_emergency,
        Kind::MirrorBehind => plan.has_mirrors(),
        Kind::DeviceBackupOverdue => plan.has_repositories() && skips_time,
        Kind::ArchiveQuota | Kind::MassDeletion | Kind::DevicesLockedOut => plan.has_repositories(),
        Kind::EarlyDeletion | Kind::TrashUnlocking => plan.has_repositories() || has_action(Action::DoChore),
        // `no-false-alarm` and `no-false-damage` check the reports behind these.
        Kind::StorePointOffline
        | Kind::ServerOffline
        | Kind::DestinationOffline
        | Kind::ProjectionMismatch
        | Kind::ArchiveDamaged => true,
        // Almost every fault can cause these.
        Kind::AuthorityNodeDown | Kind::AuthorityNodeStalled | Kind::NoFailureTolerance | Kind::FrequentElections => {
            plan.fault_count() > 0 || has_emergency || !plan.sequels.is_empty() || has_upgrade
        }
    }
}

const fn loses_disk(sequel: &Sequel) -> bool {
    matches!(
        sequel,
        Sequel::OlderDisk { .. } | Sequel::LostMirror { .. } | Sequel::LostHome { .. } | Sequel::AbandonedDisk { .. }
    )
}

fn may_last(alert: &Alert, plan: &Plan) -> bool {
    match alert.kind {
        // `moves-finish` and `archives-recovered` judge which damage must end.
        Kind::ArchiveDamaged => true,
        Kind::ArchiveQuota | Kind::MassDeletion | Kind::StorePointUnwritable => plan.has_archives(),
        // It ends with the next message that arrives.
        Kind::ChannelFailing => true,
        // Operators adopt no empty copy, and no former mirror.
        Kind::UnknownCopies => true,
        Kind::UpgradeInstalled | Kind::DeviceUpgradePaused => true,
        Kind::BackupUnverified | Kind::CaExpiring => !plan.time_steps.is_empty(),
        kind => kind.is_incident(),
    }
}
