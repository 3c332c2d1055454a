//! Commits several puts and deletions with the syncs of one.
//!
//! ```text
//! accept each ──> install the files, record the trash ──> conclude each
//! ```
//!
//! Each write has its own checks, and a refusal does not affect the others. An error of the disk fails all.

use std::{io, time::Duration};

use bursar_domain::archive::Size;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKey, ObjectKind};
use tokio::time::Instant;

use super::{Gate, Pass};
use crate::{
    state::Stored,
    store::{AcceptedUpload, LockedCopy, StoreError, StreamedUpload},
};

/// The last step of a [`Write`](super::Write).
pub(super) struct PendingWrite {
    pub(super) gate: Gate,
    pub(super) key: ObjectKey,
    pub(super) begun: Instant,
    pub(super) action: Action,
}

pub(super) enum Action {
    Put(Box<StreamedUpload>),
    Delete { age: Duration },
}

impl PendingWrite {
    /// The rules for the other kinds need a state that includes all earlier writes.
    pub(super) const fn may_share_batch(&self) -> bool {
        matches!(self.key.kind, ObjectKind::Data | ObjectKind::Index)
    }
}

#[derive(Default)]
struct Batch {
    uploads: Vec<AcceptedUpload>,
    deleted: Vec<Stored>,
}

struct Accepted {
    gate: Gate,
    pass: Pass,
    effect: Effect,
}

enum Effect {
    Stores(Stored),
    Hides(ObjectKey),
    /// The write needs no commit, or has made its own.
    None,
}

/// Returns the outcome of each write. Their keys must differ.
pub(super) fn commit(copy: &mut LockedCopy<'_>, writes: Vec<PendingWrite>) -> Vec<Result<(), ArchiveRefusal>> {
    let mut batch = Batch::default();
    let accepted = Vec::from_iter(writes.into_iter().map(|write| batch.add(copy, write)));
    copy.session.accepted = Size::default();
    let written = match accepted.iter().flatten().next_back() {
        Some(last) => batch.write(copy, last).map_err(|error| ArchiveRefusal::from(StoreError::Disk(error))),
        None => Ok(()),
    };
    let conclude = |accepted: Result<Accepted, StoreError>| {
        let Accepted { gate, pass, effect } = accepted?;
        written.clone()?;
        match effect {
            Effect::Stores(file) => gate.conclude_put(copy, &pass, file)?,
            Effect::Hides(key) => gate.conclude_deletion(copy, &pass, key),
            Effect::None => {}
        }
        Ok(())
    };
    accepted.into_iter().map(conclude).collect()
}

/// The outcome of a write whose job has panicked.
pub(super) fn interrupted() -> ArchiveRefusal {
    Code::ServerBusy.because("the commit was interrupted")
}

impl Batch {
    fn add(
        &mut self,
        copy: &mut LockedCopy<'_>,
        PendingWrite { gate, key, begun, action }: PendingWrite,
    ) -> Result<Accepted, StoreError> {
        let pass = gate.check(copy)?;
        let effect = match action {
            Action::Put(upload) => {
                let (file, upload) = gate.accept_put(copy, &pass, key, begun, *upload)?;
                self.uploads.push(upload);
                Effect::Stores(file)
            }
            Action::Delete { age } => {
                let files = gate.accept_deletion(copy, &pass, key, age, begun)?;
                self.deleted.extend(&files);
                if files.is_empty() { Effect::None } else { Effect::Hides(key) }
            }
        };
        Ok(Accepted { gate, pass, effect })
    }

    /// The `last` write has the newest terms.
    fn write(self, copy: &mut LockedCopy<'_>, last: &Accepted) -> io::Result<()> {
        copy.install_all(self.uploads)?;
        if self.deleted.is_empty() { Ok(()) } else { copy.hide(self.deleted, &last.pass.terms, last.gate.now()) }
    }
}
