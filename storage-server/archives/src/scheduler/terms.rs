//! Stores the terms of a repository, carries out what they order, and reports the receipt.

use std::{collections::BTreeSet, future::pending, sync::Arc};

use bursar_domain::{
    ArchiveId, Cursor, Timestamp,
    archive::Report,
    repository::{CREDENTIALS_MAX, Credential, Receipt, Restriction, Terms},
};
use tracing::{info, warn};

use super::{
    Scheduler,
    jobs::{Backoff, Job, JobError, repeat_report},
    journals,
    reports::Subject,
    usage,
};

/// `may_delete` is whether the projection is confirmed. The task is started again when that changes.
pub(super) async fn run(scheduler: Arc<Scheduler>, id: ArchiveId, issued: Cursor, may_delete: bool) -> ! {
    let task = scheduler.stores.fleet().and_then(|fleet| fleet.tasks.terms.get(&id).cloned());
    // Otherwise the projection has changed again, and this task is about to be stopped.
    let Some(terms) = task.filter(|terms| terms.issued == issued) else { pending().await };
    let mut backoff = Backoff::new(Job::Audit(terms.home));
    loop {
        match attempt(&scheduler, terms.clone(), may_delete).await {
            Ok(receipt) => repeat_report(&scheduler, Report::TermsStored(receipt)).await,
            Err(error) => backoff.wait(&scheduler, &error).await,
        }
    }
}

/// Adds what the home knows of the credentials, and a restored ledger may lack.
async fn correct_credentials(scheduler: &Scheduler, terms: &mut Terms) -> Result<(), JobError> {
    scheduler.stores.terms.load().await?;
    let Some(former) = scheduler.stores.terms.of_copy(terms.home.copy) else { return Ok(()) };
    let epoch = terms.issued.epoch;
    terms.lost.clone_from(&former.lost);
    if former.issued.epoch < epoch {
        let was_replaced = was_replaced(scheduler, terms, &former).await?;
        if was_replaced {
            warn!(copy = %terms.home.copy, "the restored ledger may lack revocations for a repository, refusing its credentials");
        }
        let may_be_revoked = |credential: &Credential| was_replaced && credential.issued.epoch != epoch;
        if scheduler.has_seventh_level().await {
            terms.lost.extend(&former.credentials);
            for credential in terms.credentials.iter_mut().filter(|credential| may_be_revoked(credential)) {
                credential.restriction = Some(Restriction::Unconfirmed);
            }
        } else {
            let is_restricted = |secret| former.credentials.iter().any(|it| it.secret == secret && it.restriction.is_some());
            terms.credentials.retain(|credential| !may_be_revoked(credential) && !is_restricted(credential.secret));
            terms.lost.clear();
        }
    }
    terms.lost.retain(|lost| terms.credentials.iter().all(|known| known.secret != lost.secret));
    terms.lost.truncate(CREDENTIALS_MAX as usize);
    Ok(())
}

/// Whether a move has sealed the copy since it was the home in an earlier epoch. Another home may then have taken revocations.
async fn was_replaced(scheduler: &Scheduler, terms: &Terms, former: &Terms) -> Result<bool, JobError> {
    let local = scheduler.stores.get(terms.home.store_point).ok_or("the store point was removed")?;
    Ok(local.store.describe(terms.home.copy).await?.is_some_and(|contents| contents.seal >= Some(former.fence)))
}

async fn attempt(scheduler: &Scheduler, mut terms: Terms, may_delete: bool) -> Result<Receipt, JobError> {
    correct_credentials(scheduler, &mut terms).await?;
    if let Some(former) = scheduler.stores.terms.of_copy(terms.home.copy) {
        terms.expiry.points_due_at = terms.expiry.points_due_at.max(former.expiry.points_due_at);
    }
    let ordered_horizon = terms.trash_horizon;
    let terms = terms.by_own_clock(Timestamp(scheduler.clock.now_unix_ms()));
    if terms.trash_horizon < ordered_horizon {
        warn!(copy = %terms.home.copy, %ordered_horizon, "the delay of the trash has not ended by this server's clock, keeping the objects");
    }
    // A revocation is in force from here on, whatever the state of the store point is.
    let terms = scheduler.stores.terms.store(terms).await?;
    let (copy, local) = (terms.home.copy, scheduler.stores.get(terms.home.store_point).ok_or("the store point was removed")?);
    journals::convert(scheduler, &local.store, &terms).await;
    let has_rollback = terms.rollback.is_some();
    let has_acceptance = terms.acceptance.is_some();
    if has_acceptance && !may_delete {
        return pending().await;
    }
    let mut beyond_repair = BTreeSet::new();
    if has_acceptance {
        // The other copy may have come back since the last attempt. Without a mirror, this does nothing.
        scheduler.mirrors.repair_and_report(copy).await;
    }
    if terms.acceptance.is_some_and(|acceptance| acceptance.needs_other_copy) {
        match scheduler.mirrors.beyond_repair(copy).await {
            Ok(objects) => beyond_repair = objects,
            Err(error) => warn!(%copy, %error, "cannot ask the other copy for the damaged objects"),
        }
    }
    let now = Timestamp(scheduler.clock.now_unix_ms());
    let terms = local.store.carry_out(&scheduler.stores.terms, terms, &beyond_repair, now).await?;
    if has_acceptance {
        // Before the receipt, so that the operator's command can show what remains.
        scheduler.reports.queue(Report::Integrity { copy, damage: local.store.damage(copy).await? });
    }
    if local.store.has_expired_trash(&terms).await? {
        if !may_delete {
            return pending().await;
        }
        let _permit = local.deletions.acquire().await;
        let objects = local.store.expire_trash(&terms).await?;
        info!(%copy, objects, deleted_until = %terms.trash_horizon, "expired objects removed from the trash");
    }
    let last_deletion = local.store.usage(&terms).await?.last_deletion.unwrap_or(terms.trash_horizon);
    let restore_points = local.store.restore_points(&terms).await?;
    if has_rollback {
        // Before the receipt, so that the operator's command shows the snapshots that have returned.
        usage::report(scheduler, &local.store, copy).await?;
        scheduler.reports.until_sent(Subject::Usage(copy)).await;
    }
    local.store.note_usage(copy);
    let credentials = terms.credentials.iter().map(|credential| credential.id).collect();
    let restrictions = terms.credentials.iter().filter_map(|it| Some((it.id, it.restriction?))).collect();
    let trash_horizon = terms.trash_horizon;
    Ok(Receipt {
        copy,
        issued: terms.issued,
        credentials,
        trash_horizon,
        last_deletion,
        restrictions,
        lost: terms.lost.clone(),
        loss: terms.loss,
        restore_points,
    })
}
