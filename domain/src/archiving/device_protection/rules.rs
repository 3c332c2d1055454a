//! Finds the worst cause in one archive. There is one function for each grade.

use crate::{
    archive::{self, Archive, Status},
    device::{Device, SEEN_MS},
    mirror::{self, Phase, failback},
    repository::{self, BackupPolicy, Credential, Repository, lockout},
    server,
    state::State,
    store_point,
};

use super::{Cause, Grader, Standby};

/// The archive must be in use.
pub(super) fn cause_in<'s>(grader: Grader<'s>, device: &Device, archive: &'s Archive) -> Option<Cause<'s>> {
    let state = grader.state;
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
    grader.offline.0.get(address).map(|server| Cause::AddressOffline(*server))
}

fn standby(state: &State, archive: &Archive) -> Standby {
    match mirror::promotable(state, archive).filter(|copy| copy.is_complete_mirror()) {
        Some(copy) if store_point::is_readable(state, copy.home.store_point) => Standby::Ready,
        Some(_) => Standby::Unreachable,
        None => Standby::NoMirror,
    }
}

/// The credential with which the device has last backed up, or else the newest one that can.
fn credential_in_use(repository: &Repository) -> Option<&Credential> {
    let writers = repository.credentials.iter().filter(|credential| credential.access.can_add());
    writers.max_by_key(|credential| (repository.files_of(credential).and_then(|files| files.last_used_at), credential.id))
}

fn locked_out<'s>(state: &'s State, device: &Device, archive: &'s Archive) -> Option<Cause<'s>> {
    let Some(repository) = archive.repository.as_deref() else {
        return device.revocation.map(|_| Cause::SecretRevoked);
    };
    // A credential that only restores does not stop the backups.
    let stops_backups = |lockout: &lockout::Lockout<'_>| lockout.credential.is_none_or(|credential| credential.access.can_add());
    if let Some(lockout) = lockout::of_archive(state, archive).into_iter().find(stops_backups) {
        return Some(Cause::Files(lockout.cause));
    }
    let Some(credential) = credential_in_use(repository) else { return Some(Cause::NoCredential) };
    let is_unused = repository.files_of(credential).is_some_and(|files| files.last_used_at.is_none());
    let has_only_later_credentials = |at| repository.credentials.iter().all(|it| !it.access.can_add() || it.issued_at > at);
    if is_unused && repository.last_backup_at.is_some_and(has_only_later_credentials) {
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
