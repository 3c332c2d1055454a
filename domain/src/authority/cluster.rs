//! The cluster: settings that all authority nodes share, its backups, its certificates and its epochs.
//!
//! This file has the stored types, and dispatches each command and event to the module of its topic.

pub mod backups;
pub mod certificates;
mod clones;
pub mod device_ca;
mod display;
mod epoch;
pub mod installed;
pub mod keys;
mod levels;
pub mod own_certificates;
pub mod retention;
mod setup;

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    archive::TicketKey,
    authority_node::Facts,
    cursor::{Cursor, Epoch, Revision},
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    ids::ClusterId,
    level::Level,
    noun::{NounCommand, NounEvent, event_kinds},
    nouns::{AuthorityNodeId, ObjectRef, ServerId},
    permission::Permission,
    rejection::Rejection,
    state::{Stamp, State},
    text::Text,
    time::Timestamp,
    upgrade::Machine,
    version::Version,
};
use backups::{Backups, Overdue};
use certificates::{Certificates, Expiring};
use device_ca::RequiredCa;
use keys::{Keys, NewKey, Recipient};
use own_certificates::OwnCertificate;

pub use epoch::EpochCause;
pub(crate) use epoch::start as start_epoch;
pub(crate) use levels::{check_level_supported, raise_level};

/// Settings that all authority nodes share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    pub id: ClusterId,
    /// The Ed25519 public key that is derived from the master license key.
    #[serde(with = "serde_bytes")]
    pub license_key: Vec<u8>,
    /// The certificate of the cluster's certificate authority, in PEM format.
    pub ca_certificate: String,
    /// The private key of the certificate authority, sealed with the cluster key. The cluster key is not stored in the ledger.
    #[serde(with = "serde_bytes")]
    pub sealed_ca_key: Vec<u8>,
    /// The hash of the setup secret, with which the first administrator logs in. `None` once it was used.
    pub setup_secret: Option<Hash>,
    /// The provider that manages the environment, with its contact. It carries out the upgrades. From feature level 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<Text>,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "Backups::is_default")]
    pub backups: Backups,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "Certificates::is_default")]
    pub certificates: Certificates,
    /// When the master license key was last replaced. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub license_key_replaced_at: Option<Timestamp>,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "retention::Policy::keeps_everything")]
    pub retention: retention::Policy,
    /// Set with the first archive. From feature level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket_key: Option<TicketKey>,
    /// From feature level 6 on.
    #[serde(default, skip_serializing_if = "Keys::is_default")]
    pub keys: Keys,
    /// Whether local users need a second factor. From feature level 6 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requires_second_factor: bool,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

impl Encoded for Cluster {
    const KIND: Kind = Kind::Cluster;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[allow(clippy::large_enum_variant, reason = "commands are handled one at a time")]
pub enum Command {
    /// Create the cluster with its first node.
    Found {
        /// See [`Cluster::id`].
        cluster: ClusterId,
        /// See [`Cluster::license_key`].
        #[serde(with = "serde_bytes")]
        license_key: Vec<u8>,
        /// See [`Cluster::ca_certificate`].
        ca_certificate: String,
        /// See [`Cluster::sealed_ca_key`].
        #[serde(with = "serde_bytes")]
        sealed_ca_key: Vec<u8>,
        /// The hash of the setup secret.
        setup_secret: Hash,
        /// The initial feature level. `None` means the first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        level: Option<Level>,
        node: Facts,
    },
    /// Raise the feature level.
    RaiseLevel {
        /// Must be the current level plus one.
        level: Level,
    },
    /// Name the provider that manages the environment.
    SetProvider {
        /// Not validated yet. An empty text removes it.
        provider: String,
    },
    /// Replace the setup secret, so that an administrator can be created without a token. A node sends it when a command on its
    /// data directory asks for it.
    IssueSetupSecret {
        /// The hash of the new secret.
        setup_secret: Hash,
    },
    ConfigureBackups {
        change: backups::Change,
    },
    /// Report that a backup was stored or verified.
    RecordBackup {
        /// The last record in it.
        cursor: Cursor,
        location: String,
        verified: bool,
    },
    /// The leader reports that a scheduled backup has failed.
    ReportBackupFailure {
        detail: String,
    },
    /// The leader reports that a backup or a verification has become overdue.
    CheckBackups,
    /// Continue a backup with a new node as the only member.
    ///
    /// Like [`Command::Recover`], it is decided on a stopped node and never enters the log, so it works at every feature level.
    Restore {
        /// The new epoch, unless it is not higher than the current one.
        epoch: Epoch,
        node: Facts,
        /// The hash of a new setup secret.
        setup_secret: Option<Hash>,
    },
    /// Continue with one node as the only member.
    Recover {
        /// See [`Command::Restore`].
        epoch: Epoch,
        survivor: AuthorityNodeId,
        /// The hash of a new setup secret.
        setup_secret: Option<Hash>,
    },
    /// A node reports that a storage server has read records that the ledger lacks.
    ReportLostHistory {
        /// See [`Command::Restore`].
        epoch: Epoch,
        /// The end of the history, as confirmed by a quorum.
        head: Cursor,
        server: ServerId,
        /// The position of the server.
        reached: Cursor,
    },
    /// Request new certificates.
    RenewCertificates {
        /// `None` means all machines.
        machine: Option<Machine>,
    },
    /// A machine reports the certificate that it uses.
    ReportCertificate {
        machine: Machine,
        /// See [`certificates::Certificate::ca`].
        ca: u32,
        expires_at: Timestamp,
    },
    /// Replace the certificate authority. The former one stays trusted until it is retired.
    RotateCa {
        /// The number of the certificate authority that signed the cross certificate.
        replaces: u32,
        ca_certificate: String,
        /// See [`certificates::FormerCa::cross_certificate`].
        cross_certificate: String,
        #[serde(with = "serde_bytes")]
        sealed_ca_key: Vec<u8>,
        expires_at: Timestamp,
    },
    /// Retire the former certificate authority, although some storage servers still need it.
    RetireCa {
        leave_behind: BTreeSet<ServerId>,
    },
    /// The leader reports that a certificate expires soon, or that a rotation is complete.
    CheckCertificates {
        /// The expiry in the certificate of the certificate authority.
        ca_expires_at: Timestamp,
    },
    /// A node reports that it has refused the second process of a data directory.
    ReportClone {
        machine: Machine,
        /// Where the process answers that continues.
        address: String,
        refused_address: String,
    },
    /// Replace the master license key. The key is checked only when a server is added, so existing servers are not affected.
    ReplaceLicenseKey {
        /// See [`Cluster::license_key`].
        #[serde(with = "serde_bytes")]
        license_key: [u8; 32],
    },
    SetRetention {
        policy: retention::Policy,
    },
    /// The leader proposes the floor that follows from the retention policy.
    ApplyRetention {
        floor: Revision,
    },
    /// Replace the cluster key as soon as all authority nodes are ready for it.
    RequestKeyRotation,
    /// A node reports the public key for which the new cluster key must be encrypted.
    ReportKeyRecipient {
        node: AuthorityNodeId,
        recipient: Recipient,
    },
    /// The leader completes a requested rotation.
    RotateKey {
        /// The number of earlier rotations.
        rotations: u32,
        key: NewKey,
    },
    /// A machine reports the version of the program that an administrator has installed.
    ReportInstalled {
        machine: Machine,
        version: Version,
    },
    SetSignInPolicy {
        requires_second_factor: bool,
    },
    /// Let devices get the same certificates as machines again. From feature level 7 on, like the command below.
    RetireDeviceCa,
    /// A node reports the certificate in `[api_certificate]`.
    ReportOwnCertificate {
        node: AuthorityNodeId,
        certificate: Option<OwnCertificate>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// It was created.
    Founded {
        /// See [`Cluster::id`].
        cluster: ClusterId,
        /// See [`Cluster::license_key`].
        #[serde(with = "serde_bytes")]
        license_key: Vec<u8>,
        /// See [`Cluster::ca_certificate`].
        ca_certificate: String,
        /// See [`Cluster::sealed_ca_key`].
        #[serde(with = "serde_bytes")]
        sealed_ca_key: Vec<u8>,
        /// The hash of the setup secret.
        setup_secret: Hash,
    },
    /// The setup secret was used and cannot be used again.
    SetupClaimed,
    LevelRaised {
        level: Level,
    },
    /// The provider that manages the environment was named or removed.
    ProviderSet {
        provider: Option<Text>,
    },
    /// A new setup secret replaces the former one.
    SetupSecretIssued {
        /// The hash of the secret.
        setup_secret: Hash,
    },
    BackupsConfigured {
        settings: backups::Settings,
    },
    BackupStored {
        cursor: Cursor,
        location: Text,
    },
    BackupVerified {
        cursor: Cursor,
        location: Text,
    },
    /// A scheduled backup has failed.
    BackupFailed {
        detail: Text,
    },
    /// Something has become overdue, or is no longer overdue.
    BackupsChecked {
        overdue: Overdue,
    },
    /// A new epoch has started. Some ids are skipped, and the setup secret and unused join tokens are revoked.
    EpochStarted {
        epoch: Epoch,
        /// The last record of the former epoch that is part of the history.
        after: Cursor,
        cause: EpochCause,
    },
    CertificateRenewalRequested {
        /// `None` means all machines.
        machine: Option<Machine>,
    },
    /// A machine uses another certificate than the ledger had.
    CertificateReported {
        machine: Machine,
        /// See [`certificates::Certificate::ca`].
        ca: u32,
        expires_at: Timestamp,
    },
    /// A new certificate authority signs from now on.
    CaRotated {
        ca_certificate: String,
        /// See [`certificates::FormerCa::cross_certificate`].
        cross_certificate: String,
        #[serde(with = "serde_bytes")]
        sealed_ca_key: Vec<u8>,
        expires_at: Timestamp,
    },
    /// Machines no longer trust the former certificate authority.
    CaRetired {
        /// The servers that still have certificates from a former one.
        left_behind: Vec<ServerId>,
    },
    /// Something expires soon, or no longer does.
    CertificatesChecked {
        ca_expires_at: Timestamp,
        expiring: Expiring,
    },
    LicenseKeyReplaced {
        /// See [`Cluster::license_key`].
        #[serde(with = "serde_bytes")]
        license_key: [u8; 32],
    },
    RetentionSet {
        policy: retention::Policy,
    },
    /// The nodes delete the records up to and including this revision.
    FloorRaised {
        floor: Revision,
    },
    ObjectsExpired {
        objects: retention::Expired,
    },
    KeyRotationRequested,
    KeyRecipientReported {
        node: AuthorityNodeId,
        recipient: Recipient,
    },
    /// A new cluster key seals secrets and signs tickets from now on.
    KeyRotated {
        key: NewKey,
    },
    /// A newer program than the running one is installed on a machine. `None` if that is no longer so.
    CandidateReported {
        machine: Machine,
        version: Option<Version>,
    },
    SignInPolicySet {
        requires_second_factor: bool,
    },
    /// The present certificate authority signs for devices also after its rotation. From feature level 7 on, like the events below.
    DeviceCaKept,
    DeviceCaRetired {
        successor: RequiredCa,
    },
    OwnCertificateReported {
        machine: Machine,
        certificate: Option<OwnCertificate>,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Found { cluster, license_key, ca_certificate, sealed_ca_key, setup_secret, level, node } => {
            let founded = Event::Founded {
                cluster: *cluster,
                license_key: license_key.clone(),
                ca_certificate: ca_certificate.clone(),
                sealed_ca_key: sealed_ca_key.clone(),
                setup_secret: *setup_secret,
            };
            setup::found(draft, founded, *level, node)
        }
        Command::RaiseLevel { level } => levels::raise_by_one(draft, *level),
        Command::SetProvider { provider } => setup::set_provider(draft, provider),
        Command::IssueSetupSecret { setup_secret } => setup::issue_secret(draft, *setup_secret),
        Command::ConfigureBackups { change } => backups::configure(draft, change),
        Command::RecordBackup { cursor, location, verified } => backups::record(draft, *cursor, location, *verified),
        Command::ReportBackupFailure { detail } => backups::report_failure(draft, detail),
        Command::CheckBackups => backups::check(draft),
        Command::SetRetention { policy } => retention::set(draft, *policy),
        Command::ApplyRetention { floor } => retention::apply(draft, *floor),
        Command::Restore { epoch, node, setup_secret } => epoch::restore(draft, *epoch, node, *setup_secret),
        Command::Recover { epoch, survivor, setup_secret } => epoch::recover(draft, *epoch, *survivor, *setup_secret),
        Command::ReportLostHistory { epoch, head, server, reached } => {
            epoch::report_loss(draft, *epoch, *head, *server, *reached)
        }
        Command::RenewCertificates { machine } => certificates::request_renewal(draft, *machine),
        Command::ReportCertificate { machine, ca, expires_at } => certificates::report(draft, *machine, *ca, *expires_at),
        Command::RotateCa { replaces, ca_certificate, cross_certificate, sealed_ca_key, expires_at } => {
            certificates::rotate(draft, *replaces, ca_certificate, cross_certificate, sealed_ca_key, *expires_at)
        }
        Command::RetireCa { leave_behind } => certificates::retire(draft, leave_behind),
        Command::CheckCertificates { ca_expires_at } => certificates::check(draft, *ca_expires_at),
        Command::ReportClone { machine, address, refused_address } => clones::report(draft, *machine, address, refused_address),
        Command::ReplaceLicenseKey { license_key } => setup::replace_license_key(draft, *license_key),
        Command::RequestKeyRotation => keys::request(draft),
        Command::ReportKeyRecipient { node, recipient } => keys::report(draft, *node, *recipient),
        Command::RotateKey { rotations, key } => keys::rotate(draft, *rotations, key),
        Command::ReportInstalled { machine, version } => installed::report(draft, *machine, version),
        Command::SetSignInPolicy { requires_second_factor } => crate::second_factor::set_policy(draft, *requires_second_factor),
        Command::RetireDeviceCa => device_ca::retire(draft),
        Command::ReportOwnCertificate { node, certificate } => {
            own_certificates::record(draft, Machine::AuthorityNode(*node), certificate.as_ref());
            Ok(Reply::of(draft, ObjectRef::Cluster))
        }
    }
}

/// The cluster, or an error if it does not exist yet.
pub(crate) fn existing_cluster(state: &State) -> Result<&Cluster, Rejection> {
    state.cluster().map(|cluster| &**cluster).ok_or(Rejection::NotFounded)
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Founded { cluster, license_key, ca_certificate, sealed_ca_key, setup_secret } => {
            state.cluster = Some(Arc::new(Cluster {
                id: *cluster,
                license_key: license_key.clone(),
                ca_certificate: ca_certificate.clone(),
                sealed_ca_key: sealed_ca_key.clone(),
                setup_secret: Some(*setup_secret),
                provider: None,
                backups: Backups::default(),
                certificates: Certificates::default(),
                license_key_replaced_at: None,
                retention: retention::Policy::default(),
                requires_second_factor: false,
                ticket_key: None,
                keys: Keys::default(),
                created: stamp,
                changed: stamp,
            }));
        }
        Event::SetupClaimed => change(state, stamp, |cluster| cluster.setup_secret = None),
        Event::ProviderSet { provider } => change(state, stamp, |cluster| cluster.provider.clone_from(provider)),
        Event::LevelRaised { level } => levels::raised(state, *level, stamp),
        Event::SetupSecretIssued { setup_secret } => change(state, stamp, |cluster| cluster.setup_secret = Some(*setup_secret)),
        Event::BackupsConfigured { settings } => backups::configured(state, settings, stamp),
        Event::BackupStored { cursor, location } => backups::stored(state, *cursor, location, stamp),
        Event::BackupVerified { cursor, location } => backups::verified(state, *cursor, location, stamp),
        Event::BackupFailed { detail } => backups::failed(state, detail),
        Event::BackupsChecked { overdue } => backups::checked(state, *overdue),
        Event::LicenseKeyReplaced { license_key } => change(state, stamp, |cluster| {
            (cluster.license_key, cluster.license_key_replaced_at) = (license_key.to_vec(), Some(stamp.at));
        }),
        Event::RetentionSet { policy } => retention::policy_set(state, *policy, stamp),
        Event::FloorRaised { floor } => retention::floor_raised(state, *floor),
        Event::ObjectsExpired { objects } => retention::objects_expired(state, objects),
        Event::EpochStarted { epoch, cause, .. } => epoch::started(state, *epoch, *cause, stamp),
        Event::CertificateRenewalRequested { machine } => certificates::renewal_requested(state, *machine),
        Event::CertificateReported { machine, ca, expires_at } => certificates::reported(state, *machine, *ca, *expires_at),
        Event::CaRotated { ca_certificate, cross_certificate, sealed_ca_key, expires_at } => {
            certificates::rotated(state, ca_certificate, cross_certificate, sealed_ca_key, *expires_at, stamp);
        }
        Event::CaRetired { .. } => certificates::retired(state, stamp),
        Event::CertificatesChecked { ca_expires_at, expiring } => certificates::checked(state, *ca_expires_at, *expiring, stamp),
        Event::KeyRotationRequested => keys::requested(state, stamp),
        Event::KeyRecipientReported { node, recipient } => keys::reported(state, *node, *recipient, stamp),
        Event::KeyRotated { key } => keys::rotated(state, key, stamp),
        Event::CandidateReported { machine, version } => installed::reported(state, *machine, version.as_ref()),
        Event::DeviceCaKept => device_ca::kept(state, stamp),
        Event::DeviceCaRetired { successor } => device_ca::retired(state, *successor, stamp),
        Event::OwnCertificateReported { machine, certificate } => {
            own_certificates::reported(state, *machine, certificate.as_ref())
        }
        Event::SignInPolicySet { requires_second_factor } => {
            change(state, stamp, |cluster| cluster.requires_second_factor = *requires_second_factor);
        }
    }
}

fn change(state: &mut State, stamp: Stamp, change: impl FnOnce(&mut Cluster)) {
    if let Some(cluster) = state.cluster.as_mut().map(Arc::make_mut) {
        change(cluster);
        cluster.changed = stamp;
    }
}

pub(crate) fn set_ticket_key(state: &mut State, key: TicketKey, former: &[TicketKey]) {
    if let Some(cluster) = state.cluster.as_mut().map(Arc::make_mut) {
        (cluster.ticket_key, cluster.keys.former_ticket_keys) = (Some(key), former.to_vec());
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Found { .. }
            | Self::Restore { .. }
            | Self::RecordBackup { .. }
            | Self::ReportLostHistory { .. }
            | Self::ReportClone { .. } => None,
            Self::RaiseLevel { .. }
            | Self::SetProvider { .. }
            | Self::IssueSetupSecret { .. }
            | Self::ConfigureBackups { .. }
            | Self::ReportBackupFailure { .. }
            | Self::CheckBackups
            | Self::ReplaceLicenseKey { .. }
            | Self::SetRetention { .. }
            | Self::ApplyRetention { .. }
            | Self::Recover { .. } => Some(ObjectRef::Cluster),
            Self::ReportCertificate { .. } | Self::ReportInstalled { .. } | Self::ReportOwnCertificate { .. } => None,
            Self::ReportKeyRecipient { .. } | Self::RotateKey { .. } => None,
            Self::RequestKeyRotation | Self::SetSignInPolicy { .. } | Self::RetireDeviceCa => Some(ObjectRef::Cluster),
            Self::RenewCertificates { .. } | Self::RotateCa { .. } | Self::RetireCa { .. } | Self::CheckCertificates { .. } => {
                Some(ObjectRef::Cluster)
            }
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        let is_schedule = actor == Actor::Duty(Duty::Backup);
        match self {
            Self::Found { .. } | Self::Restore { .. } | Self::Recover { .. } => Required::Actor(actor == Actor::Founder),
            Self::IssueSetupSecret { .. } | Self::ReportLostHistory { .. } | Self::ReportClone { .. } => {
                Required::Actor(matches!(actor, Actor::AuthorityNode(_)))
            }
            Self::ConfigureBackups { .. } => Required::permission(Permission::ClusterBackupConfigure, Place::FLEET),
            Self::RecordBackup { .. } if !is_schedule => Required::permission(Permission::ClusterBackupCreate, Place::FLEET),
            Self::RecordBackup { .. } | Self::ReportBackupFailure { .. } | Self::CheckBackups => Required::Actor(is_schedule),
            Self::SetRetention { .. } => Required::permission(Permission::ClusterRetentionEdit, Place::FLEET),
            Self::ApplyRetention { .. } => Required::Actor(actor == Actor::Duty(Duty::Retention)),
            Self::SetSignInPolicy { .. } => Required::permission(Permission::UserEdit, Place::FLEET),
            Self::RaiseLevel { .. } => Required::permission(Permission::ClusterLevelRaise, Place::FLEET),
            Self::ReplaceLicenseKey { .. } => Required::permission(Permission::ClusterLicenseReplace, Place::FLEET),
            Self::SetProvider { .. } => Required::permission(Permission::ClusterProviderEdit, Place::FLEET),
            Self::RenewCertificates { .. } => Required::permission(Permission::ClusterCertificateRenew, Place::FLEET),
            // The leader retires one that has expired.
            Self::RetireDeviceCa if matches!(actor, Actor::AuthorityNode(_)) => Required::Actor(true),
            Self::RotateCa { .. } | Self::RetireCa { .. } | Self::RetireDeviceCa | Self::RequestKeyRotation => {
                Required::permission(Permission::ClusterCertificateRotate, Place::FLEET)
            }
            Self::ReportCertificate { machine, .. } | Self::ReportInstalled { machine, .. } => Required::Actor(match *machine {
                Machine::AuthorityNode(node) => actor == Actor::AuthorityNode(node),
                Machine::Server(server) => actor == Actor::Server(server),
            }),
            Self::ReportKeyRecipient { node, .. } | Self::ReportOwnCertificate { node, .. } => {
                Required::Actor(actor == Actor::AuthorityNode(*node))
            }
            Self::CheckCertificates { .. } | Self::RotateKey { .. } => Required::Actor(matches!(actor, Actor::AuthorityNode(_))),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Found { .. } | Self::RaiseLevel { .. } | Self::Restore { .. } | Self::Recover { .. } => Level::FIRST,
            Self::SetProvider { .. } => Level::THIRD,
            Self::IssueSetupSecret { .. }
            | Self::ConfigureBackups { .. }
            | Self::RecordBackup { .. }
            | Self::ReportBackupFailure { .. }
            | Self::CheckBackups
            | Self::ReportClone { .. }
            | Self::ReplaceLicenseKey { .. }
            | Self::SetRetention { .. }
            | Self::ApplyRetention { .. }
            | Self::ReportLostHistory { .. } => Level::FIFTH,
            Self::RenewCertificates { .. }
            | Self::ReportCertificate { .. }
            | Self::RotateCa { .. }
            | Self::RetireCa { .. }
            | Self::CheckCertificates { .. } => Level::FIFTH,
            Self::RequestKeyRotation
            | Self::ReportKeyRecipient { .. }
            | Self::RotateKey { .. }
            | Self::SetSignInPolicy { .. }
            | Self::ReportInstalled { .. } => Level::SIXTH,
            Self::RetireDeviceCa | Self::ReportOwnCertificate { .. } => Level::SEVENTH,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Founded => "cluster.founded",
        SetupClaimed => "cluster.setup_claimed",
        LevelRaised => "cluster.level_raised",
        ProviderSet => "cluster.provider_set",
        SetupSecretIssued => "cluster.setup_secret_issued",
        BackupsConfigured => "cluster.backups_configured",
        BackupStored => "cluster.backup_stored",
        BackupVerified => "cluster.backup_verified",
        BackupFailed => "cluster.backup_failed",
        BackupsChecked => "cluster.backups_checked",
        EpochStarted => "cluster.epoch_started",
        CertificateRenewalRequested => "cluster.certificate_renewal_requested",
        CertificateReported => "cluster.certificate_reported",
        CaRotated => "cluster.ca_rotated",
        CaRetired => "cluster.ca_retired",
        CertificatesChecked => "cluster.certificates_checked",
        LicenseKeyReplaced => "cluster.license_key_replaced",
        RetentionSet => "cluster.retention_set",
        FloorRaised => "cluster.floor_raised",
        ObjectsExpired => "cluster.objects_expired",
        KeyRotationRequested => "cluster.key_rotation_requested",
        KeyRecipientReported => "cluster.key_recipient_reported",
        KeyRotated => "cluster.key_rotated",
        CandidateReported => "cluster.candidate_reported",
        SignInPolicySet => "cluster.sign_in_policy_set",
        DeviceCaKept => "cluster.device_ca_kept",
        DeviceCaRetired => "cluster.device_ca_retired",
        OwnCertificateReported => "cluster.own_certificate_reported",
    }

    fn subject(&self) -> ObjectRef {
        ObjectRef::Cluster
    }
}
