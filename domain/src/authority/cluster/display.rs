//! Texts of the commands and events of the cluster.

use std::fmt;

use super::{Command, Event, backups, certificates, clones, retention};
use crate::text::escape_control;

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RequestKeyRotation => f.write_str("request a new cluster key"),
            Self::ReportKeyRecipient { node, .. } => write!(f, "report that {node} is ready for a new cluster key"),
            Self::SetSignInPolicy { .. } => f.write_str("set the sign-in policy"),
            Self::RotateKey { .. } => f.write_str("rotate the cluster key"),
            Self::ReportInstalled { machine, version } => write!(f, "report that version {version} is installed on {machine}"),
            Self::Found { cluster, .. } => write!(f, "create cluster {cluster}"),
            Self::RaiseLevel { level } => write!(f, "raise the cluster to {level}"),
            Self::SetProvider { provider } if provider.is_empty() => f.write_str("remove the provider"),
            Self::SetProvider { provider } => write!(f, "set the provider to “{provider}”"),
            Self::IssueSetupSecret { .. } => f.write_str("issue a setup secret"),
            Self::ConfigureBackups { .. } | Self::RecordBackup { .. } | Self::ReportBackupFailure { .. } | Self::CheckBackups => {
                backups::describe_command(self, f)
            }
            Self::SetRetention { .. } | Self::ApplyRetention { .. } => retention::describe_command(self, f),
            Self::Restore { node, .. } => write!(f, "restore the cluster at {}", node.peer_address),
            Self::Recover { survivor, .. } => write!(f, "recover the cluster from {survivor}"),
            Self::ReportLostHistory { head, reached, .. } => write!(f, "report lost records from {head} to {reached}"),
            Self::RenewCertificates { .. }
            | Self::ReportCertificate { .. }
            | Self::RotateCa { .. }
            | Self::RetireCa { .. }
            | Self::RetireDeviceCa
            | Self::ReportOwnCertificate { .. }
            | Self::CheckCertificates { .. } => certificates::describe_command(self, f),
            Self::ReportClone { machine, .. } => clones::describe_report(*machine, f),
            Self::ReplaceLicenseKey { .. } => f.write_str("replace the master license key"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyRotationRequested => f.write_str("new cluster key requested"),
            Self::KeyRecipientReported { node, .. } => write!(f, "{node} is ready for a new cluster key"),
            Self::SignInPolicySet { requires_second_factor: true } => f.write_str("local users need a second factor"),
            Self::SignInPolicySet { requires_second_factor: false } => f.write_str("a second factor is optional for local users"),
            Self::KeyRotated { .. } => f.write_str("cluster key replaced"),
            Self::CandidateReported { machine, version: Some(version) } => {
                write!(f, "version {version} is installed on {machine}, but does not run")
            }
            Self::CandidateReported { machine, version: None } => write!(f, "no newer version is installed on {machine}"),
            Self::Founded { cluster, .. } => write!(f, "cluster {cluster} created"),
            Self::SetupClaimed => f.write_str("setup secret used"),
            Self::LevelRaised { level } => write!(f, "cluster raised to {level}"),
            Self::ProviderSet { provider: Some(provider) } => {
                write!(f, "the environment is managed by {}", escape_control(provider.as_str()))
            }
            Self::ProviderSet { provider: None } => f.write_str("the environment is not managed by a provider"),
            Self::SetupSecretIssued { .. } => f.write_str("new setup secret issued"),
            Self::BackupsConfigured { .. }
            | Self::BackupStored { .. }
            | Self::BackupVerified { .. }
            | Self::BackupFailed { .. }
            | Self::BackupsChecked { .. } => backups::describe_event(self, f),
            Self::RetentionSet { .. } | Self::FloorRaised { .. } | Self::ObjectsExpired { .. } => {
                retention::describe_event(self, f)
            }
            Self::EpochStarted { epoch, after, cause } => write!(f, "epoch {epoch} started after {after}: {cause}"),
            Self::CertificateRenewalRequested { .. }
            | Self::CertificateReported { .. }
            | Self::CaRotated { .. }
            | Self::CaRetired { .. }
            | Self::DeviceCaKept
            | Self::DeviceCaRetired { .. }
            | Self::OwnCertificateReported { .. }
            | Self::CertificatesChecked { .. } => certificates::describe_event(self, f),
            Self::LicenseKeyReplaced { .. } => f.write_str("master license key replaced"),
        }
    }
}
