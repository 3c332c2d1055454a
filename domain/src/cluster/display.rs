//! Texts of the commands and events of the cluster.

use std::fmt;

use super::{Command, Event};
use crate::{excerpt::Excerpt, text::escape_control};

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Found { cluster, .. } => write!(f, "create cluster {cluster}"),
            Self::RaiseLevel { level } => write!(f, "raise the cluster to {level}"),
            Self::SetProvider { provider } if provider.is_empty() => f.write_str("remove the provider"),
            Self::SetProvider { provider } => write!(f, "set the provider to “{provider}”"),
            Self::IssueSetupSecret { .. } => f.write_str("issue a setup secret"),
            Self::ConfigureBackups { .. } => f.write_str("configure backups"),
            Self::RecordBackup { cursor, verified: false, .. } => write!(f, "record the backup at {cursor}"),
            Self::RecordBackup { cursor, verified: true, .. } => write!(f, "record the verification of the backup at {cursor}"),
            Self::ReportBackupFailure { .. } => f.write_str("report a failed backup"),
            Self::CheckBackups => f.write_str("check the age of backups"),
            Self::SetRetention { policy } => write!(f, "set the retention policy: {policy}"),
            Self::ApplyRetention { floor } => write!(f, "apply the retention policy up to revision {floor}"),
            Self::Restore { node, .. } => write!(f, "restore the cluster at {}", node.peer_address),
            Self::Recover { survivor, .. } => write!(f, "recover the cluster from {survivor}"),
            Self::ReportLostHistory { head, reached, .. } => write!(f, "report lost records from {head} to {reached}"),
            Self::RenewCertificates { machine: Some(machine) } => write!(f, "renew the certificate of {machine}"),
            Self::RenewCertificates { machine: None } => f.write_str("renew all certificates"),
            Self::ReportCertificate { machine, .. } => write!(f, "report the certificate of {machine}"),
            Self::RotateCa { .. } => f.write_str("rotate the certificate authority"),
            Self::RetireCa { .. } => f.write_str("retire the former certificate authority"),
            Self::CheckCertificates { .. } => f.write_str("check the certificates"),
            Self::ReportClone { machine, .. } => write!(f, "report a clone of {machine}"),
            Self::ReplaceLicenseKey { .. } => f.write_str("replace the master license key"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Founded { cluster, .. } => write!(f, "cluster {cluster} created"),
            Self::SetupClaimed => f.write_str("setup secret used"),
            Self::LevelRaised { level } => write!(f, "cluster raised to {level}"),
            Self::ProviderSet { provider: Some(provider) } => {
                write!(f, "the environment is managed by {}", escape_control(provider.as_str()))
            }
            Self::ProviderSet { provider: None } => f.write_str("the environment is not managed by a provider"),
            Self::SetupSecretIssued { .. } => f.write_str("new setup secret issued"),
            Self::BackupsConfigured { settings } => write!(f, "backups configured: {settings}"),
            Self::BackupStored { cursor, location } => {
                write!(f, "backup at {cursor} stored: {}", escape_control(location.as_str()))
            }
            Self::BackupVerified { cursor, location } => {
                write!(f, "backup at {cursor} verified: {}", escape_control(location.as_str()))
            }
            Self::BackupFailed { detail } => write!(f, "scheduled backup failed: {}", escape_control(detail.as_str())),
            Self::BackupsChecked { overdue } => overdue.fmt(f),
            Self::RetentionSet { policy } => write!(f, "retention policy set: {policy}"),
            Self::FloorRaised { floor } => write!(f, "events up to revision {floor} expired"),
            Self::ObjectsExpired { objects } => write!(f, "finished objects expired: {objects}"),
            Self::EpochStarted { epoch, after, cause } => write!(f, "epoch {epoch} started after {after}: {cause}"),
            Self::CertificateRenewalRequested { machine: Some(machine) } => write!(f, "new certificate requested for {machine}"),
            Self::CertificateRenewalRequested { machine: None } => f.write_str("new certificates requested for all machines"),
            Self::CertificateReported { machine, ca, expires_at } => {
                write!(f, "{machine} has a certificate from certificate authority {ca} until {expires_at}")
            }
            Self::CaRotated { expires_at, .. } => write!(f, "new certificate authority, valid until {expires_at}"),
            Self::CaRetired { left_behind } if left_behind.is_empty() => f.write_str("former certificate authority retired"),
            Self::CaRetired { left_behind } => {
                write!(f, "former certificate authority retired, left behind: {}", left_behind.iter().collect::<Excerpt<_>>())
            }
            Self::CertificatesChecked { expiring, .. } => expiring.fmt(f),
            Self::LicenseKeyReplaced { .. } => f.write_str("master license key replaced"),
        }
    }
}
