//! When a repository has shown each snapshot. The command line previews a rollback with it.

use std::collections::BTreeSet;

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind, SignedTicket};
use serde::{Deserialize, Serialize};

use crate::{
    record::fact_of,
    state::{Catalogue, Change, State},
};

/// The response is data with the lines of a [journal](crate::journal) for all snapshots, and `Done`. Any ticket allows it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SnapshotsRequest {
    pub(crate) ticket: SignedTicket,
}

/// The snapshots of a repository, including its trash.
#[doc(hidden)]
pub struct Snapshots(State);

/// The numbers of snapshots that a rollback brings back, moves to the trash, and leaves as they are.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollbackEffect {
    pub returning: usize,
    pub leaving: usize,
    pub staying: usize,
}

impl Snapshots {
    pub(crate) fn encode(catalogue: &Catalogue) -> String {
        catalogue.of_kind(ObjectKind::Snapshots).map(|snapshot| snapshot.as_change().line()).collect()
    }

    pub(crate) fn decode(text: &[u8]) -> Option<Self> {
        let mut state = State::default();
        for line in text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            state.apply(&Change::parse(fact_of(line)?)?);
        }
        Some(Self(state))
    }

    /// The snapshots whose ID begins with these digits.
    pub fn matching(&self, prefix: &str) -> BTreeSet<Hash> {
        let ids = self.0.catalogue().of_kind(ObjectKind::Snapshots).map(|snapshot| snapshot.key().id);
        ids.filter(|id| id.to_string().starts_with(prefix)).collect()
    }

    /// When a snapshot was last uploaded. The repository then had all that it needs.
    pub fn arrival_of(&self, id: Hash) -> Option<Timestamp> {
        let uploads = self.0.catalogue().with_key(ObjectKey { kind: ObjectKind::Snapshots, id });
        uploads.map(|upload| upload.arrived()).max()
    }

    pub fn effect_of_rollback(&self, to: Timestamp) -> RollbackEffect {
        let at = |time| BTreeSet::from_iter(self.0.catalogue().list(ObjectKind::Snapshots, time).map(|snapshot| snapshot.key()));
        let before = at(None);
        let after = at(Some(to));
        let staying = before.intersection(&after).count();
        RollbackEffect { returning: after.len() - staying, leaving: before.len() - staying, staying }
    }
}
