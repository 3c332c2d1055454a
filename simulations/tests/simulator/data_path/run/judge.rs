//! Compares what a device sees, and what the disks have, with the model.

use bursar_protocol::{ArchiveRefusalCode as Code, ByteRange, ObjectKind};

use super::{Run, Verdict};
use crate::data_path::{
    history::{Entry, Side, Step},
    model::{Client, Objects},
};

/// How the copies may differ from the model because of a [known failure](crate::data_path::known_failures).
#[derive(Clone, Copy, Default)]
pub struct Leeway {
    pub extra: Objects,
    pub past_extra: Objects,
    pub past_missing: Objects,
}

impl Leeway {
    pub fn allow_extra(&mut self, objects: Objects) {
        self.extra |= objects;
        self.past_extra |= objects;
    }

    pub fn widen_past(&mut self, objects: Objects) {
        self.past_extra |= objects;
        self.past_missing |= objects;
    }
}

impl Run {
    pub(super) async fn judge(&mut self, entry: &Entry) -> Verdict {
        let leeway = std::mem::take(&mut self.leeway);
        self.compare_present(leeway).await?;
        self.compare_past(leeway).await?;
        if self.model.past.values().next_back() != Some(&self.model.visible) {
            self.model.past.insert(entry.moment, self.model.visible);
        }
        self.check_refusals().await?;
        self.lost_objects()?;
        match entry.step {
            Step::Restore => self.restore().await,
            Step::ExpireTrash { .. } => self.check_space_is_freed(),
            Step::Sync | Step::Verify(Side::Mirror) => self.compare_mirror().await,
            _ => Ok(()),
        }
    }

    async fn list(&self, side: Side, client: Client) -> Verdict<Objects> {
        self.fleet.device(side, client).list().await.map_err(|refusal| format!("the {side:?} refuses {client:?}: {refusal}"))
    }

    async fn compare_present(&mut self, leeway: Leeway) -> Verdict {
        let seen = self.list(Side::Home, Client::Backup).await?;
        let expected = self.model.visible;
        if seen - (leeway.extra - expected) != expected {
            return Err(format!("the home shows {seen:?}, not {expected:?}"));
        }
        self.model.visible = seen;
        self.note_change(seen - expected);
        Ok(())
    }

    async fn compare_past(&mut self, leeway: Leeway) -> Verdict {
        for (moment, expected) in self.model.past.clone().split_off(&self.model.horizon) {
            let seen = self.list(Side::Home, Client::RestoreAt(moment)).await?;
            if !(seen - expected - leeway.past_extra).is_empty() || !(expected - seen - leeway.past_missing).is_empty() {
                return Err(format!("for the end of step {moment}, the home shows {seen:?}, not {expected:?}"));
            }
            self.model.past.insert(moment, seen);
        }
        Ok(())
    }

    async fn compare_mirror(&mut self) -> Verdict {
        self.mirror.model = self.model.clone();
        self.mirror.changed = Objects::NONE;
        let seen = self.list(Side::Mirror, Client::Restore).await?;
        if seen == self.model.visible { Ok(()) } else { Err(format!("the mirror shows {seen:?}, not {:?}", self.model.visible)) }
    }

    async fn check_refusals(&self) -> Verdict {
        let expired = self.model.horizon.checked_sub(1).map(|moment| (Client::RestoreAt(moment), Code::AccessDenied));
        for (client, code) in expired.into_iter().chain([(Client::Revoked, Code::TicketInvalid)]) {
            let answer = self.fleet.device(Side::Home, client).list().await.map_err(|refusal| refusal.code);
            if answer != Err(code) {
                return Err(format!("{client:?} gets {answer:?}, not {code:?}"));
            }
        }
        Ok(())
    }

    /// The needed objects of which no disk has the bytes.
    pub(super) fn lost_objects(&self) -> Verdict<Objects> {
        let lost = self.model.needed() - self.fleet.intact_objects(Side::Home) - self.fleet.intact_objects(Side::Mirror);
        let destroyed = lost - self.risks.endangered;
        if destroyed.is_empty() { Ok(lost) } else { Err(format!("the last intact file of {destroyed:?} is gone")) }
    }

    fn check_space_is_freed(&self) -> Verdict {
        let surplus = self.fleet.intact_objects(Side::Home) - self.model.needed() - self.risks.returned;
        if surplus.is_empty() { Ok(()) } else { Err(format!("the home keeps {surplus:?}")) }
    }

    async fn restore(&self) -> Verdict {
        let past = self.model.past.range(self.model.horizon..).map(|(moment, objects)| (Client::RestoreAt(*moment), *objects));
        for (client, objects) in past.chain([(Client::Restore, self.model.visible)]) {
            let device = self.fleet.device(Side::Home, client);
            for object in objects.iter() {
                for offset in [0, 7] {
                    let read = device.get(object, ByteRange { offset, ..ByteRange::ALL }).await;
                    // restic authenticates the blobs of a pack, so it gets what is left of a damaged one.
                    let is_excused = self.risks.harmed(Side::Home).contains(object)
                        && (read.is_err() || object.key().kind == ObjectKind::Data);
                    if !is_excused && read.as_deref().ok() != Some(&object.contents()[offset as usize..]) {
                        return Err(format!("{client:?} reads {read:?} from byte {offset} of {object:?}"));
                    }
                }
            }
        }
        Ok(())
    }
}
