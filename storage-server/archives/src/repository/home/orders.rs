//! Carries out what the terms of a repository order only once: a correction of times, a rollback, and the acceptance of a loss.

use std::{collections::BTreeSet, io, sync::Arc};

use bursar_domain::{Timestamp, repository::Terms};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectName};
use tracing::{info, warn};

use crate::{ArchiveStore, TermsFiles};

fn unstored(error: io::Error) -> ArchiveRefusal {
    Code::DiskError.because(format!("cannot store the terms of the repository: {error}"))
}

impl ArchiveStore {
    /// `terms` must be stored in `files`. Returns those by which the trash may expire, without the orders. After an error or a crash,
    /// it can be repeated.
    ///
    /// An acceptance that needs the other copy covers only the objects that are [`beyond_repair`](crate::Mirrors::beyond_repair).
    #[doc(hidden)]
    #[boxed]
    pub async fn carry_out(
        &self,
        files: &Arc<TermsFiles>,
        mut terms: Arc<Terms>,
        beyond_repair: &BTreeSet<ObjectName>,
        now: Timestamp,
    ) -> Result<Arc<Terms>, ArchiveRefusal> {
        let copy = terms.home.copy;
        if let Some(correction) = terms.correction {
            self.convert_to_journal(&terms).await?;
            let ordered = Arc::clone(&terms);
            self.in_copy(copy, move |copy| {
                copy.check_seal(ordered.fence)?;
                Ok(copy.correct_times(correction, &ordered)?)
            })
            .await?;
            warn!(%copy, reported = %correction.reported, at = %correction.at, "the clock was ahead, times of a repository corrected");
            terms = files.store(Terms { correction: None, ..Terms::clone(&terms) }).await.map_err(unstored)?;
        }
        if let Some(rollback) = terms.rollback {
            self.roll_back(&terms, rollback.to, now).await?;
            bursar_net::point!("repository.rolled_back");
            info!(%copy, to = %rollback.to, "repository rolled back");
            // A repetition would take away what was added since, so no client gets access before this is durable.
            terms = files.store(Terms { rollback: None, ..Terms::clone(&terms) }).await.map_err(unstored)?;
        }
        if let Some(acceptance) = terms.acceptance {
            if let Some(lost) = self.find_lost(&terms, acceptance, beyond_repair).await? {
                // First, because nothing else shows afterwards that restic must repair the repository.
                terms = files.store(Terms { loss: lost.loss, ..Terms::clone(&terms) }).await.map_err(unstored)?;
                self.drop_lost(&terms, &lost).await?;
                warn!(%copy, objects = lost.names.len(), accepted_at = %acceptance.requested, "lost objects dropped");
            }
            terms = files.store(Terms { acceptance: None, ..Terms::clone(&terms) }).await.map_err(unstored)?;
        }
        self.with_safe_horizon(terms, now).await
    }

    /// Replaces an [uncorrected](crate::state::State::is_uncorrected) horizon with that of the last expiry.
    async fn with_safe_horizon(&self, terms: Arc<Terms>, now: Timestamp) -> Result<Arc<Terms>, ArchiveRefusal> {
        if terms.trash_horizon <= now {
            return Ok(terms);
        }
        self.in_copy(terms.home.copy, move |copy| {
            if !copy.state().is_uncorrected(terms.trash_horizon, now) {
                return Ok(terms);
            }
            warn!(copy = %copy.id, horizon = %terms.trash_horizon, "the terms have a time from before its correction, keeping the trash");
            Ok(Arc::new(Terms { trash_horizon: copy.state().horizon(), ..Terms::clone(&terms) }))
        })
        .await
    }
}
