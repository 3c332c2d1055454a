//! Responds to the requests of another copy. The caller has checked that they are allowed.

use bursar_domain::{Timestamp, archive::CopyId};
use bursar_net::frame;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectInfo, ObjectName};
use serde::Serialize;

use super::{Operation, Subject, Summary, messages::Verdict, offer::OfferingCopy};
use crate::{
    ArchiveStore,
    copy::Outgoing,
    pacer::Pacer,
    state::State,
    store::{LockedCopy, StoreError},
};

pub(crate) struct Served {
    pub(crate) store: ArchiveStore,
    pub(crate) copy: CopyId,
    pub(crate) subject: Subject,
}

enum LeftoverKind {
    Complete,
    /// That of a failed move.
    Incoming {
        has_journal: bool,
    },
    /// The duplicate of its records names what is lost.
    Vanished(Box<State>),
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    frame::encode(value).expect("a response can be encoded").into()
}

impl Served {
    /// The response to `Compare` for a copy that has no journal.
    pub(crate) fn without_journal() -> Vec<u8> {
        encode(&None::<Summary>)
    }

    /// The data of the response to any operation except `Read` and `Follow`.
    pub(crate) async fn respond(&self, operation: Operation) -> Result<Vec<u8>, ArchiveRefusal> {
        let store = match self.leftover_kind().await? {
            LeftoverKind::Complete => self.store.clone(),
            LeftoverKind::Incoming { has_journal: false } if matches!(operation, Operation::Compare { .. }) => {
                return Ok(Self::without_journal());
            }
            LeftoverKind::Incoming { .. } => self.store.incoming(self.copy),
            LeftoverKind::Vanished(mut state) => {
                if let Operation::Changes { format, .. } = operation {
                    state.start_history(state.format_beside(format));
                }
                let damaged = state.objects().map(|(name, _)| name).collect();
                return describe(&OfferingCopy { state: &state, damaged }, &operation);
            }
        };
        if let Operation::Verify(names) = operation {
            return self.verify(&store, names).await;
        }
        if matches!(operation, Operation::Compare { looks_at_files: true, .. }) && store.head(self.copy).await?.is_some() {
            store.compare_files(self.copy).await?;
        }
        let subject = self.subject;
        store
            .in_copy(self.copy, move |copy| {
                prepare(copy, subject, &operation)?;
                Ok(describe(&OfferingCopy { state: copy.state(), damaged: copy.damaged_names() }, &operation)?)
            })
            .await
    }

    pub(crate) async fn outgoing(&self, wanted: Vec<(ObjectInfo, u64)>, pacer: Pacer) -> Result<Outgoing, ArchiveRefusal> {
        let store = if matches!(self.leftover_kind().await?, LeftoverKind::Incoming { .. }) {
            self.store.incoming(self.copy)
        } else {
            self.store.clone()
        };
        Ok(Outgoing::paced(store, self.copy, wanted, pacer))
    }

    async fn leftover_kind(&self) -> Result<LeftoverKind, ArchiveRefusal> {
        if !matches!(self.subject, Subject::Leftover { .. }) {
            return Ok(LeftoverKind::Complete);
        }
        self.store
            .locked(self.copy, |lock| {
                if lock.is_complete()? {
                    return Ok(LeftoverKind::Complete);
                }
                Ok(match lock.incoming_has_journal()? {
                    Some(has_journal) => LeftoverKind::Incoming { has_journal },
                    None => LeftoverKind::Vanished(Box::new(lock.duplicated_state()?)),
                })
            })
            .await
    }

    async fn verify(&self, store: &ArchiveStore, names: Vec<ObjectName>) -> Result<Vec<u8>, ArchiveRefusal> {
        let mut verdicts = Vec::new();
        for name in names {
            verdicts.push(match store.verify(self.copy, &name).await {
                Ok(object) => Verdict::Intact(object.hash),
                Err(refusal) if refusal.code == Code::ObjectDamaged => Verdict::Damaged,
                Err(refusal) if refusal.code == Code::ObjectNotFound => Verdict::Absent,
                Err(refusal) => return Err(refusal),
            });
        }
        Ok(encode(&verdicts))
    }
}

/// The caller relies on the head, so that must be durable, and must be the one on the disk.
fn prepare(copy: &mut LockedCopy<'_>, subject: Subject, operation: &Operation) -> Result<(), StoreError> {
    if copy.state().has_journal() && copy.has_replaced_file() {
        copy.audit()?;
    }
    if let Operation::Changes { mut format, .. } = *operation {
        if matches!(subject, Subject::Leftover { .. }) {
            format = copy.state().format_beside(format);
        }
        copy.start_journal(format, Timestamp(0))?;
        // The caller takes what the copy shows for its position. A move takes the head as it is, and a merge goes by the objects of
        // a leftover that has none.
        let head = copy.state().head();
        let must_settle = match subject {
            Subject::Source { .. } => false,
            Subject::Leftover { .. } => head.partial.is_some(),
            Subject::Partner { .. } => !head.is_settled(),
        };
        if must_settle {
            copy.settle()?;
        }
    }
    Ok(copy.make_journal_durable()?)
}

fn describe(copy: &OfferingCopy<'_>, operation: &Operation) -> Result<Vec<u8>, ArchiveRefusal> {
    let state = copy.state;
    match *operation {
        Operation::Compare { caller, .. } => Ok(encode(&state.has_journal().then(|| Summary::of(state, caller)))),
        Operation::Changes { caller, wants_whole, .. } => Ok(copy.changes(caller, wants_whole)),
        Operation::Find(ref keys) => Ok(copy.with_keys(keys)),
        Operation::FindObjects(ref wanted) => Ok(copy.with_names_or_hashes(wanted)),
        Operation::Read(_) | Operation::Want(_) | Operation::Verify(_) | Operation::Follow => {
            Err(Code::ServerBusy.because("the copy cannot carry out this request"))
        }
    }
}
