//! Finds the worst cause in one archive. There is one function for each grade.

use crate::{
    archive::{self, Archive, Status},
    device::{Device, SEEN_MS},
    level::Level,
    mirror::{self, Phase, failback},
    nouns::ServerId,
    repository::{self, BackupPolicy, Credential, Repository, addresses, lockout},
    server,
    state::State,
    store_point,
    text::Address,
};

use super::{Cause, Grader, Standby};

/// The archive must be in use.
pub(super) fn cause_in<'s>(grader: Grader<'s>, device: &Device, archive: &'s Archive) -> Option<Cause<'s>> {
    let state = grader.state;
    if failback::used_instead(state, archive).is_some() {
        let can_fail_back = state.level() >= Level::SEVENTH && archive.is_available(state);
        return damaged(state, archive).or(can_fail_back.then_some(Cause::AwaitsFailback));
    }
    damaged(state, archive)
        .or_else(|| unreachable(grader, archive))
        .or_else(|| locked_out(state, device, archive))
        .or_else(|| not_backed_up(grader, device, archive))
        .or_else(|| single_copy(grader, archive))
}

/// A lost archive counts until its mirror is promoted, or the device has a new one in its destination.
pub(super) fn cause_of_loss(state: &State, lost: &Archive) -> Option<Cause<'static>> {
    let is_replaced = lost.was_replaced(lost.home.copy) || state.archives().find(&(lost.device, lost.destination)).is_some();
    (!is_replaced).then(|| Cause::ArchiveLost { has_mirror: mirror::awaits_promotion(state, lost) })
}

fn damaged<'s>(state: &State, archive: &'s Archive) -> Option<Cause<'s>> {
    if store_point::is_retired(state, archive.home.store_point) {
        return Some(Cause::ArchiveLost { has_mirror: mirror::awaits_promotion(state, archive) });
    }
    if let Some(healing) = archive.healing() {
        return Some(Cause::Healing(healing));
    }
    if let Some(damage) = &archive.damage {
        return Some(Cause::Damage(damage));
    }
    if archive.repository.as_ref()?.trash.is_held {
        return Some(Cause::MassDeletion);
    }
    if repository::has_undone_rollback(state, archive) {
        return Some(Cause::RollbackUndone);
    }
    repository::has_lost_changes(state, archive).then_some(Cause::DataVanished)
}

fn unreachable(grader: Grader<'_>, archive: &Archive) -> Option<Cause<'static>> {
    let state = grader.state;
    let home = state.store_points().get(archive.home.store_point)?;
    if home.condition != store_point::Condition::Online {
        let is_server_online = state.servers().get(home.server).is_some_and(|row| row.condition == server::Condition::Online);
        let standby = standby(state, archive);
        return Some(if is_server_online {
            Cause::StorePointOffline(home.id, standby)
        } else {
            Cause::ServerOffline(home.server, standby)
        });
    }
    if home.is_full() || home.inventory.write_obstacle.is_some() {
        return Some(Cause::StorePointFull(home.id));
    }
    if !home.flags.accepting_data {
        return Some(Cause::InboundBackupOff(home.id));
    }
    if archive.rebuilds_from().is_some() {
        return Some(Cause::Rebuilding);
    }
    let repository = archive.repository.as_deref()?;
    if repository.rollback.is_some() {
        return Some(Cause::RollingBack);
    }
    let address = &repository.files_of(credential_in_use(repository)?)?.address;
    if let Some(server) = grader.address_faults.offline.get(address) {
        return Some(Cause::AddressOffline(*server));
    }
    with_expired_certificate(grader, archive, address).map(Cause::CertificateExpired)
}

/// A server that presents an expired certificate to a device with this address.
fn with_expired_certificate(grader: Grader<'_>, archive: &Archive, address: &Address) -> Option<ServerId> {
    let expired = grader.address_faults.certificates.iter().take_while(|(_, certificate)| certificate.expires_at <= grader.now);
    for (id, certificate) in expired {
        let Some(server) = grader.state.servers().get(*id).filter(|row| row.destination == archive.destination) else { continue };
        if certificate.covers(address) && addresses::leads_to(grader.state, address, server) {
            return Some(*id);
        }
    }
    None
}

fn standby(state: &State, archive: &Archive) -> Standby {
    match mirror::promotable(state, archive).filter(|copy| copy.is_complete_mirror()) {
        Some(copy) if store_point::is_readable(state, copy.home.store_point) => Standby::Ready,
        Some(_) => Standby::Unreachable,
        None => Standby::NoMirror,
    }
}

/// Of the credentials that can back up: that of the last backup, or else the one that was used last, or else the newest one.
fn credential_in_use(repository: &Repository) -> Option<&Credential> {
    repository.writers().max_by_key(|credential| {
        let last_used_at = repository.files_of(credential).and_then(|files| files.last_used_at);
        (repository.usage.backup_credential == Some(credential.id), last_used_at, credential.id)
    })
}

/// Whether the last backup was made with a credential that is revoked. Only a backup shows that another one has reached the device:
/// an operator can have used it to read.
fn has_lost_its_credential(repository: &Repository, in_use: &Credential) -> bool {
    let Some(backed_up_at) = repository.last_backup_at else { return false };
    match repository.usage.backup_credential {
        Some(id) => id != in_use.id,
        None => repository.files_of(in_use).is_some() && repository.writers().all(|writer| writer.issued_at > backed_up_at),
    }
}

/// The credential of the last backup decides. While that is unknown, the device may have any one that can back up.
fn lockout_of_backups<'s>(state: &'s State, archive: &'s Archive, repository: &Repository) -> Option<lockout::Cause<'s>> {
    let last = repository.writers().find(|writer| repository.usage.backup_credential == Some(writer.id));
    let stops_backups = |credential: &Credential| last.map_or(credential.access.can_add(), |last| last.id == credential.id);
    let found = lockout::of_archive(state, archive).into_iter().find(|lockout| lockout.credential.is_none_or(stops_backups));
    found.map(|lockout| lockout.cause)
}

fn locked_out<'s>(state: &'s State, device: &Device, archive: &'s Archive) -> Option<Cause<'s>> {
    let Some(repository) = archive.repository.as_deref() else {
        return device.revocation.map(|_| Cause::SecretRevoked);
    };
    let in_use = credential_in_use(repository);
    if let Some(cause) = lockout_of_backups(state, archive, repository) {
        let is_issued = cause.remedy() == lockout::Remedy::NewCredential && in_use.is_some();
        return Some(if is_issued { Cause::CredentialUnused } else { Cause::Files(cause) });
    }
    let Some(credential) = in_use else { return Some(Cause::NoCredential) };
    if has_lost_its_credential(repository, credential) {
        return Some(Cause::CredentialUnused);
    }
    repository::is_full(state, archive, repository).then_some(Cause::ArchiveFull)
}

fn not_backed_up(grader: Grader<'_>, device: &Device, archive: &Archive) -> Option<Cause<'static>> {
    let policy = BackupPolicy::of(grader.state, device.id);
    let is_late = |age_ms| policy.severity(age_ms).is_some();
    match archive.repository.as_deref() {
        Some(repository) => match repository.last_backup_at {
            Some(at) if repository.usage.snapshots > 0 => is_late(grader.now.since_ms(at)).then_some(Cause::BackupTooOld),
            _ if repository.usage.initialized.is_none() => Some(Cause::NotInitialized),
            _ => Some(Cause::NoBackup),
        },
        None if archive.status == Status::Creating || archive.size == archive::Size::default() => Some(Cause::NoBackup),
        // Its backups have no time, but it gets no tickets without a contact.
        None => is_late(grader.now.since_ms(device.last_seen.plus_ms(SEEN_MS))).then_some(Cause::NoContact),
    }
}

fn single_copy(grader: Grader<'_>, archive: &Archive) -> Option<Cause<'static>> {
    let state = grader.state;
    if failback::running_from(state, archive).is_some() {
        return Some(Cause::FailingBack);
    }
    let Some(health) = mirror::health(state, archive) else { return Some(Cause::NotMirrored) };
    let Some(copy) = health.mirror else { return Some(Cause::MirrorIncomplete) };
    if !store_point::is_readable(state, copy.home.store_point) {
        return Some(Cause::MirrorUnreachable(copy.home.store_point));
    }
    match health.phase {
        Phase::InSync => None,
        Phase::Damaged => Some(Cause::MirrorDamaged),
        Phase::Copying => Some(Cause::MirrorIncomplete),
        Phase::Behind if copy.repository.as_ref().is_some_and(|it| it.usage.snapshots == 0) => Some(Cause::MirrorIncomplete),
        Phase::Behind => {
            let limit_seconds = mirror::Settings::of(state, archive.destination).map_or(0, |it| it.lag_limit_seconds);
            let is_failing = copy.as_mirror.as_ref().is_some_and(|mirror| mirror.error.is_some());
            (is_failing || health.lag_ms(grader.now) >= u64::from(limit_seconds) * 1_000).then_some(Cause::MirrorBehind)
        }
    }
}
