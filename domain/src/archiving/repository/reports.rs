//! What servers report about the clients of repositories. From feature level 7 on.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, CopyId},
    cluster::device_ca,
    draft::Draft,
    hash::Hash,
    ids::ArchiveGuid,
    nouns::{ServerId, StorePointId},
    store_point,
    time::Timestamp,
};

use super::{Credential, Restriction, Use, credentials, files, loss, refresh_terms, restriction};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientReport {
    /// From the server that the device has connected to.
    Used(Use),
    /// From the home: the locks of the runs that can write.
    Locks { copy: CopyId, locks: Vec<Hash> },
    /// The last lock of a copy is gone, and clients have recently deleted these. It counts also if the copy is no longer the home.
    LocksReleased { copy: CopyId, locks: Vec<Hash> },
    /// Whether the server has reported the locks of all repositories on a store point since it has started.
    LocksKnown { store_point: StorePointId, are_known: bool },
    /// From the home: the runs of [`Restriction::EarlierRuns`] have ended.
    EarlierRunsEnded { copy: CopyId },
    /// From the home: a credential with [`Restriction::NeedsLock`] has begun a run without a lock.
    RunWithoutLock { copy: CopyId, credential: u32 },
    /// From a server that was the home in an earlier epoch: the credentials that it has accepted then.
    FormerCredentials { guid: ArchiveGuid, credentials: Vec<Credential> },
    /// The certificate authority of the server's certificate for devices. See [`device_ca::fingerprint`].
    DeviceCa(Hash),
    /// From the home: after a [loss](super::Loss), a client has repaired the index, and has made no backup up to `at`.
    IndexRepaired { copy: CopyId, at: Timestamp },
}

pub(crate) fn record_client_report(draft: &mut Draft<'_>, server: ServerId, report: &ClientReport) {
    match *report {
        ClientReport::Used(ref used) => files::record_use(draft, server, used),
        ClientReport::Locks { copy, ref locks } => {
            if let Some(id) = archive::repository_at_home(draft.state(), server, copy) {
                restriction::record_locks(draft, id, locks);
            }
        }
        ClientReport::LocksReleased { copy, ref locks } => {
            if let Some(id) = archive::with_guid(draft.state(), copy.guid).map(|archive| archive.id) {
                restriction::record_release(draft, id, locks);
            }
        }
        ClientReport::LocksKnown { store_point, are_known } => {
            store_point::record_locks_known(draft, server, store_point, are_known);
        }
        ClientReport::EarlierRunsEnded { copy } => {
            if let Some(id) = archive::repository_at_home(draft.state(), server, copy) {
                restriction::record_end_of_earlier_runs(draft, id);
            }
        }
        ClientReport::RunWithoutLock { copy, credential } => {
            if let Some(id) = archive::repository_at_home(draft.state(), server, copy) {
                let is_fenced = |it: &Credential| it.id == credential && it.restriction.is_some();
                restriction::restrict(draft, id, Restriction::ClientWithoutLocks, is_fenced);
                refresh_terms(draft, id);
            }
        }
        ClientReport::FormerCredentials { guid, ref credentials } => {
            credentials::recover_from_former_home(draft, server, guid, credentials);
        }
        ClientReport::DeviceCa(authority) => device_ca::compare(draft, authority),
        ClientReport::IndexRepaired { copy, at } => {
            if let Some(id) = archive::repository_at_home(draft.state(), server, copy) {
                loss::record_index_repair(draft, id, at);
            }
        }
    }
}
