//! Drops the objects whose [loss](Loss) an operator has accepted.

use std::collections::BTreeSet;

use bursar_domain::repository::{Acceptance, Loss, Terms};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ObjectKind, ObjectName};
use tracing::warn;

use crate::{
    ArchiveStore,
    repository::healing::RepairTracker,
    state::{Catalogue, Object, Stored},
};

pub(super) struct LostObjects {
    pub(super) names: Vec<ObjectName>,
    /// What the repository has once they are dropped.
    pub(super) loss: Option<Loss>,
}

impl ArchiveStore {
    /// `None` if more is damaged than the operator has seen, or if the other copy may have one of the objects. The
    /// configuration and the last key are never given up, because no repair could follow.
    pub(super) async fn find_lost(
        &self,
        terms: &Terms,
        acceptance: Acceptance,
        beyond_repair: &BTreeSet<ObjectName>,
    ) -> Result<Option<LostObjects>, ArchiveRefusal> {
        let copy = terms.home.copy;
        match self.look_for_damage(copy).await {
            Err(refusal) if refusal.code == Code::ArchiveNotHere => return Ok(None),
            audited => drop(audited?),
        }
        // A file can have come back, and an error of the disk can have ended.
        let names = self.find_damaged(copy, self.damaged_names(copy)).await?;
        if names.len() as u64 > acceptance.objects {
            warn!(%copy, damaged = names.len(), accepted = acceptance.objects, "more objects are damaged than accepted, dropping none");
            return Ok(None);
        }
        if acceptance.needs_other_copy
            && let Some(name) = names.iter().find(|name| !beyond_repair.contains(name))
        {
            warn!(%copy, object = %name, "the other copy may have a damaged object intact, dropping none");
            return Ok(None);
        }
        let former = terms.loss;
        self.read_catalogue(copy, move |catalogue| Some(LostObjects::of(catalogue, names, former))).await
    }

    pub(super) async fn drop_lost(&self, terms: &Terms, lost: &LostObjects) -> Result<(), ArchiveRefusal> {
        let copy = terms.home.copy;
        let fence = terms.fence;
        for names in lost.names.chunks(self.batch_size()).map(<[_]>::to_vec) {
            self.in_copy(copy, move |copy| {
                copy.check_seal(fence)?;
                copy.give_up(names)?;
                copy.session.healing = RepairTracker::default();
                Ok(())
            })
            .await?;
        }
        self.note_unchecked(copy);
        Ok(())
    }
}

impl LostObjects {
    fn of(catalogue: &Catalogue, mut names: Vec<ObjectName>, former: Option<Loss>) -> Self {
        let has_intact_key = catalogue.visible(ObjectKind::Keys).any(|key| names.binary_search(&key.name()).is_err());
        let is_indispensable = |object: Object<'_>| match object.kind() {
            ObjectKind::Config => object.is_visible(None),
            ObjectKind::Keys => object.is_visible(None) && !has_intact_key,
            _ => false,
        };
        names.retain(|name| *name != Stored::MERGE_MARKER.name() && !catalogue.named(name).is_some_and(is_indispensable));
        let mut loss = former;
        for object in names.iter().filter_map(|name| catalogue.named(name)) {
            let is_indexed = matches!(object.kind(), ObjectKind::Data | ObjectKind::Index);
            if is_indexed || object.kind() == ObjectKind::Snapshots {
                let loss = loss.get_or_insert(Loss { until: catalogue.latest, needs_index_repair: false });
                loss.until = loss.until.max(catalogue.latest);
                loss.needs_index_repair |= is_indexed && object.is_visible(None);
            }
        }
        Self { names, loss }
    }
}
