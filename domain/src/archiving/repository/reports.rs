//! What servers report about the clients of repositories. From feature level 7 on.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, CopyId},
    draft::Draft,
    hash::Hash,
    nouns::ServerId,
};

use super::{Restriction, Use, files, refresh_terms, restriction};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientReport {
    /// From the server that the device has connected to. The other reports are from the home.
    Used(Use),
    /// The locks of the runs that can write.
    Locks { copy: CopyId, locks: Vec<Hash> },
    /// The runs of [`Restriction::EarlierRuns`] have ended.
    EarlierRunsEnded { copy: CopyId },
    /// A credential with [`Restriction::NeedsLock`] has begun a run without a lock.
    RunWithoutLock { copy: CopyId, credential: u32 },
}

pub(crate) fn record_client_report(draft: &mut Draft<'_>, server: ServerId, report: &ClientReport) {
    let copy = match *report {
        ClientReport::Used(ref used) => return files::record_use(draft, server, used),
        ClientReport::Locks { copy, .. }
        | ClientReport::EarlierRunsEnded { copy }
        | ClientReport::RunWithoutLock { copy, .. } => copy,
    };
    let Some(id) = archive::repository_at_home(draft.state(), server, copy) else { return };
    match *report {
        ClientReport::Used(_) => {}
        ClientReport::Locks { ref locks, .. } => restriction::record_locks(draft, id, locks),
        ClientReport::EarlierRunsEnded { .. } => {
            restriction::resume(draft, id, |restriction| restriction == Restriction::EarlierRuns);
            refresh_terms(draft, id);
        }
        ClientReport::RunWithoutLock { credential, .. } => {
            restriction::restrict(draft, id, Restriction::ClientWithoutLocks, |it| {
                it.id == credential && it.restriction.is_some()
            });
            refresh_terms(draft, id);
        }
    }
}
