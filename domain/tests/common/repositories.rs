//! Specimens of repositories: one value for every variant.

use bursar_domain::{
    Event, Record, RepositoryName,
    alert::Severity,
    archive,
    encoding::{DecodeError, decode, encode},
    repository::{
        self, Access, BackupPolicy, Batch, ClientReport, Credential, DestinationSettings, DeviceFiles, Holder, Issuance,
        KeptPoint, KeptPoints, NewArchive, Presented, Receipt, Repository, RestorePoint, RestorePolicy, Restriction, Rollback,
        Terms, Trash, Usage, Use,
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
    head: None,
    deletions_began: None,
    trash_snapshots: None,
    gap_until: None,
    doubt: None,
    backup_credential: None,
    undone_rollback: None,
};

pub(super) const RESTORE_POLICY: RestorePolicy = RestorePolicy { weeks: 8, months: 120 };

pub(super) fn kept_points() -> KeptPoints {
    let point = RestorePoint { at: NOW, is_weekly: true, is_monthly: false, clock: None };
    KeptPoints { points: vec![KeptPoint { point, snapshots: 300, reported_late: None }], bytes: 1 << 33 }
}

pub(super) fn variants() -> Vec<Specimen> {
    use repository::Command::{
        AcceptDeletions, AcceptLoss, EmptyTrash, PurgeWithoutDelay, ResumeCredentials, RevokeCredential, RollBack, SetQuota,
    };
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
        "resume_credentials": ResumeCredentials => ResumeCredentials,
        "accept_loss": AcceptLoss { .. } => AcceptLoss { without_other_copy: true },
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
    fn restriction(record: &Record) -> &Restriction {
        let Event::Archive(archive::Event::Repository { event, .. }) = &record.event else { panic!("another event") };
        let repository::Event::CredentialsRestricted { restriction, .. } = event else { panic!("another event") };
        restriction
    }
    let restricted =
        |restriction| super::record(event(repository::Event::CredentialsRestricted { credentials: vec![300], restriction }));
    let restrictions = family! { "credential_restriction": Restriction => Record, restricted, restriction;
        "needs_lock": Restriction::NeedsLock => Restriction::NeedsLock,
        "client_without_locks": Restriction::ClientWithoutLocks => Restriction::ClientWithoutLocks,
        "earlier_runs": Restriction::EarlierRuns => Restriction::EarlierRuns,
        "unknown_runs": Restriction::UnknownRuns => Restriction::UnknownRuns,
        "unconfirmed": Restriction::Unconfirmed => Restriction::Unconfirmed,
    };
    fn report(submission: &Submission) -> &ClientReport {
        let Command::Archive(archive::Command::Report { reports, .. }) = &submission.command else { panic!("another command") };
        let [archive::Report::Client(report)] = &reports[..] else { panic!("another report") };
        report
    }
    let reported = |report| {
        submission(archive::Command::Report { server: HOME.server, reports: vec![archive::Report::Client(report)] }.into())
    };
    let used = |certificate| {
        let address = address("backup.example:4287");
        ClientReport::Used(Use { repository: NAME, secret: Hash([4; 32]), address, address_was_lost: true, certificate })
    };
    let reports = family! { "client_report": ClientReport => Submission, reported, report;
        "used": ClientReport::Used(Use { certificate: Presented::Cluster(_), .. }) => used(Presented::Cluster(Hash([5; 32]))),
        "used_with_own": ClientReport::Used(Use { certificate: Presented::Own(_), .. }) => used(Presented::Own(Hash([7; 32]))),
        "used_with_unknown": ClientReport::Used(Use { certificate: Presented::Unknown, .. }) => used(Presented::Unknown),
        "locks": ClientReport::Locks { .. } => ClientReport::Locks { copy: HOME.copy, locks: vec![Hash([6; 32])] },
        "locks_released": ClientReport::LocksReleased { .. } => ClientReport::LocksReleased { copy: HOME.copy, locks: vec![Hash([6; 32])] },
        "locks_known": ClientReport::LocksKnown { .. } => ClientReport::LocksKnown { store_point: HOME.store_point, are_known: false },
        "former_credentials": ClientReport::FormerCredentials { .. } =>
            ClientReport::FormerCredentials { guid: HOME.copy.guid, credentials: vec![credential(Access::Backup)] },
        "device_ca": ClientReport::DeviceCa(_) => ClientReport::DeviceCa(Hash([5; 32])),
        "index_repaired": ClientReport::IndexRepaired { .. } => ClientReport::IndexRepaired { copy: HOME.copy, at: LATER },
        "earlier_runs_ended": ClientReport::EarlierRunsEnded { .. } => ClientReport::EarlierRunsEnded { copy: HOME.copy },
        "run_without_lock": ClientReport::RunWithoutLock { .. } => ClientReport::RunWithoutLock { copy: HOME.copy, credential: 300 },
    };
    [commands, accesses, holders, restrictions, reports].into_iter().flatten().collect()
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
    Credential { id: 300, access, secret: Hash([4; 32]), issued: cursor(42), issued_at: NOW, restriction: None, resumed: None }
}

pub(super) fn files() -> DeviceFiles {
    let address = address("backup.example:4287");
    DeviceFiles { address, ca: 2, own_issuers: vec![Hash([7; 32])], replaces: Some(299), last_used_at: Some(NOW) }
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
        earlier_locks: Vec::new(),
        lost: Vec::new(),
        acceptance: None,
        loss: None,
        correction: None,
        expiry: Default::default(),
        late_points: Vec::new(),
    }
}

pub(super) fn receipt() -> Receipt {
    Receipt {
        copy: HOME.copy,
        issued: cursor(301),
        credentials: vec![300],
        trash_horizon: NOW,
        last_deletion: LATER,
        restrictions: Vec::new(),
        lost: Vec::new(),
        loss: None,
        restore_points: Default::default(),
    }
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
            confirmed_horizon: None,
            horizon: NOW,
            batches: vec![BATCH],
            is_held: true,
            accepted_until: NOW,
            protected_until: Some(LATER),
        },
        files: Default::default(),
        awaits_credential: false,
        awaits_backup: false,
        locks: Vec::new(),
        earlier_locks: Vec::new(),
        last_revocation: None,
        baseline: None,
        acceptance: None,
        loss: None,
        measured_by: None,
        set_aside: Vec::new(),
        awaits_former_files: false,
        restore_points: Default::default(),
    }
}
