//! Specimens of repositories: one value for every variant.

use bursar_domain::{
    Event, Record, RepositoryName,
    alert::Severity,
    archive,
    encoding::{DecodeError, decode, encode},
    repository::{
        self, Access, BackupPolicy, Batch, Credential, DestinationSettings, Holder, Issuance, NewArchive, Receipt, Repository,
        Rollback, Terms, Trash, Usage,
    },
    store_point::Quota,
};

use super::{
    CERTIFICATE, Command, DESTINATION, DEVICE, DEVICE_GROUP, Hash, LATER, NOW, Reading, STORE_POINT, Specimen, Submission,
    address,
    archives::{ARCHIVE, HOME, KEY, reasons},
    cursor, submission,
};

pub(super) const NAME: RepositoryName = RepositoryName([0x3c; 16]);
pub(super) const QUOTA: Quota = Quota::Bytes(1 << 40);
pub(super) const POLICY: BackupPolicy = BackupPolicy { quota: QUOTA, warning_seconds: 300, critical_seconds: 70_000 };
pub(super) const BATCH: Batch = Batch { last_deletion: NOW, expires_at: LATER };
pub(super) const ROLLBACK: Rollback = Rollback { to: NOW, requested: cursor(300) };
pub(super) const USAGE: Usage = Usage {
    bytes: 1 << 39,
    trash_bytes: 1 << 33,
    snapshots: 300,
    last_snapshot: Some(NOW),
    received_bytes: 70_000,
    last_deletion: Some(NOW),
    mass_deletion: Some(NOW),
    needed_quota: Some(1 << 41),
    initialized: Some(NOW),
};

pub(super) fn variants() -> Vec<Specimen> {
    use repository::Command::{AcceptDeletions, EmptyTrash, PurgeWithoutDelay, RevokeCredential, RollBack, SetQuota};
    fn command(submission: &Submission) -> &repository::Command {
        let Command::Archive(archive::Command::Repository { command, .. }) = &submission.command else {
            panic!("another command")
        };
        command
    }
    let submitted = |command| submission(archive::Command::Repository { archive: ARCHIVE, command }.into());
    let commands = family! { "repository_command": repository::Command => Submission, submitted, command;
        "revoke_credential": RevokeCredential { .. } => RevokeCredential { credential: 300 },
        "set_quota": SetQuota { .. } => SetQuota { quota: Some(QUOTA) },
        "roll_back": RollBack { .. } => RollBack { to: NOW },
        "accept_deletions": AcceptDeletions => AcceptDeletions,
        "empty_trash": EmptyTrash => EmptyTrash,
        "purge_without_delay": PurgeWithoutDelay => PurgeWithoutDelay,
    };
    fn access(record: &Record) -> &Access {
        let Event::Archive(archive::Event::Repository { event, .. }) = &record.event else { panic!("another event") };
        let repository::Event::CredentialIssued { credential } = event else { panic!("another event") };
        &credential.access
    }
    let issued = |access| super::record(event(repository::Event::CredentialIssued { credential: credential(access) }));
    let accesses = family! { "credential_access": Access => Record, issued, access;
        "backup": Access::Backup => Access::Backup,
        "append": Access::Append => Access::Append,
        "restore": Access::Restore => Access::Restore,
        "restore_at": Access::RestoreAt(_) => Access::RestoreAt(NOW),
    };
    fn holder(submission: &Submission) -> &Holder {
        let Command::Archive(archive::Command::IssueCredential(issuance)) = &submission.command else {
            panic!("another command")
        };
        &issuance.holder
    }
    let holders = family! { "credential_holder": Holder => Submission, |holder| submission(issue(holder)), holder;
        "device": Holder::Device(_) => Holder::Device(DEVICE),
        "mirror": Holder::Mirror(_) => Holder::Mirror(ARCHIVE),
        "new_device": Holder::NewDevice { .. } =>
            Holder::NewDevice { guid: "5f0c".into(), name: "ann".into(), group: Some(DEVICE_GROUP) },
    };
    [commands, accesses, holders].into_iter().flatten().collect()
}

pub(super) fn issue(holder: Holder) -> Command {
    let archive = NewArchive { guid: HOME.copy.guid, store_point: STORE_POINT, reasons: reasons(), ticket_key: KEY };
    let issuance = Issuance { holder, destination: DESTINATION, archive, access: Access::Backup, secret: Hash([4; 32]) };
    archive::Command::IssueCredential(Box::new(issuance)).into()
}

pub(super) const fn event(event: repository::Event) -> Event {
    Event::Archive(archive::Event::Repository { archive: ARCHIVE, event })
}

pub(super) const fn credential(access: Access) -> Credential {
    Credential { id: 300, access, secret: Hash([4; 32]), issued: cursor(42), issued_at: NOW }
}

pub(super) fn settings() -> DestinationSettings {
    let ca_certificate = Some(CERTIFICATE.into());
    DestinationSettings { address: Some(address("backup.example:4287")), ca_certificate, trash_seconds: 70_000 }
}

pub(super) fn terms() -> Terms {
    Terms {
        repository: NAME,
        home: HOME,
        issued: cursor(301),
        fence: cursor(112),
        accepts_backups: true,
        refuses_deletions: false,
        credentials: vec![credential(Access::Restore)],
        quota: QUOTA,
        reserve_percent: 5,
        trash_horizon: NOW,
        last_deletion: LATER,
        accepted_until: NOW,
        rollback: Some(ROLLBACK),
    }
}

pub(super) fn receipt() -> Receipt {
    Receipt { copy: HOME.copy, issued: cursor(301), credentials: vec![300], trash_horizon: NOW, last_deletion: LATER }
}

pub(super) fn repository() -> Repository {
    Repository {
        name: NAME,
        credentials: vec![credential(Access::Restore)],
        last_credential: 300,
        quota: Some(QUOTA),
        terms: Some(terms()),
        awaits_receipt: true,
        rollback: Some(ROLLBACK),
        usage: USAGE,
        last_backup_at: Some(NOW),
        overdue: Some(Severity::Critical),
        trash: Trash {
            complete_from: None,
            horizon: NOW,
            batches: vec![BATCH],
            is_held: true,
            accepted_until: NOW,
            protected_until: Some(LATER),
        },
    }
}
