//! Compares what a device sees, and what the disks have, with the model.

use bursar_protocol::{ArchiveRefusalCode as Code, ByteRange, ObjectKind};

use super::{Mirror, Run, Verdict};
use crate::data_path::{
    history::{Entry, Side, Step},
    model::{Client, Objects},
};

impl Run {
    pub(super) async fn judge(&mut self, entry: &Entry) -> Verdict {
        let open = std::mem::take(&mut self.left_open);
        let alternative = self.alternative.take();
        if let Err(finding) = self.compare_home(open).await {
            self.model = alternative.ok_or(finding)?;
            self.compare_home(open).await?;
        }
        if self.model.past.latest() != self.model.visible {
            self.model.past.show(entry.moment, self.model.visible);
        }
        self.compare_points(entry.step, open).await?;
        self.check_refusals().await?;
        self.check_rollbacks().await?;
        self.lost_objects()?;
        match entry.step {
            Step::Restore => self.restore().await,
            Step::ExpireTrash { .. } => self.check_space_is_freed(),
            Step::Sync | Step::Verify(Side::Mirror) => self.compare_mirror().await,
            _ => Ok(()),
        }
    }

    pub(super) async fn list(&self, side: Side, client: Client) -> Verdict<Objects> {
        self.fleet.device(side, client).list().await.map_err(|refusal| format!("the {side:?} refuses {client:?}: {refusal}"))
    }

    async fn compare_home(&mut self, open: Objects) -> Verdict {
        self.compare_present(open).await?;
        self.compare_past(open).await
    }

    async fn compare_present(&mut self, open: Objects) -> Verdict {
        let seen = self.list(Side::Home, Client::Backup).await?;
        let expected = std::mem::replace(&mut self.model.visible, seen);
        if seen - open == expected - open { Ok(()) } else { Err(format!("the home shows {seen:?}, not {expected:?}")) }
    }

    async fn compare_past(&mut self, open: Objects) -> Verdict {
        for moment in Vec::from_iter(self.model.past.moments(self.model.earliest()..)) {
            let expected = self.model.past.at(moment);
            let seen = self.list(Side::Home, Client::RestoreAt(moment)).await?;
            if seen - open != expected - open {
                return Err(format!("for the end of step {moment}, the home shows {seen:?}, not {expected:?}"));
            }
            self.model.past.show(moment, seen);
        }
        Ok(())
    }

    async fn compare_mirror(&mut self) -> Verdict {
        self.mirror =
            Mirror { model: self.model.clone(), is_behind: false, has_followed: true, has_history: self.fleet.keeps_journals };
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

    async fn check_rollbacks(&self) -> Verdict {
        if self.has_joined || self.model.rollbacks.is_empty() {
            return Ok(());
        }
        match self.fleet.usage().await.map_err(|refusal| refusal.to_string())?.undone_rollback {
            Some(rollback) => Err(format!("without a join, the home reports that the rollback to {} is undone", rollback.to)),
            None => Ok(()),
        }
    }

    /// The needed objects of which no disk has the bytes.
    pub(super) fn lost_objects(&self) -> Verdict<Objects> {
        let lost = self.model.needed() - self.fleet.intact_objects(Side::Home) - self.fleet.intact_objects(Side::Mirror);
        let destroyed = lost - self.risks.endangered;
        if destroyed.is_empty() { Ok(lost) } else { Err(format!("the last intact file of {destroyed:?} is gone")) }
    }

    /// The objects that a merge can have put into the trash, and whose last file an injected fault has damaged. The model does not
    /// know whether they are there, so the home may or may not report them.
    pub(super) fn lost_merged_trash(&self) -> Objects {
        let harmed = self.all_merged_trash() & self.risks.harmed(Side::Home) & self.risks.endangered;
        harmed - self.fleet.intact_objects(Side::Home) - self.fleet.intact_objects(Side::Mirror)
    }

    fn all_merged_trash(&self) -> Objects {
        self.merged_trash.values().fold(Objects::NONE, |all, merged| all | *merged)
    }

    fn check_space_is_freed(&self) -> Verdict {
        let kept = self.model.needed() | self.all_merged_trash();
        let surplus = self.fleet.intact_objects(Side::Home) - kept - self.model.given_up;
        if surplus.is_empty() { Ok(()) } else { Err(format!("the home keeps {surplus:?}")) }
    }

    async fn restore(&self) -> Verdict {
        let past = self
            .model
            .past
            .moments(self.model.earliest()..)
            .map(|moment| (Client::RestoreAt(moment), self.model.past.at(moment)));
        let points = self.model.points.iter().map(|(moment, objects)| (Client::RestorePoint(*moment), *objects));
        for (client, objects) in past.chain(points).chain([(Client::Restore, self.model.visible)]) {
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
