//! What the disks must hold for one device, in either format. It follows from the requests and responses of its clients alone.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{DeviceId, Revision};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};

use super::copies::{Key, StoredObject};
use crate::workload::restic::Repository;
use crate::workload::{Acknowledged, Backups};

pub(crate) struct Expected<'b> {
    pub device: DeviceId,
    /// The objects that its archive must show. A copy without room does not record its locks, so they are left out.
    pub required: BTreeSet<Key>,
    /// Those that it must not show.
    pub deleted: BTreeSet<Key>,
    /// Those that neither a client nor a rollback can have deleted at any time.
    pub never_deleted: BTreeSet<Key>,
    pub repository: Option<&'b Repository>,
    named: BTreeMap<&'b ObjectName, &'b Acknowledged>,
}

impl<'b> Expected<'b> {
    pub fn of(backups: &'b Backups, device: DeviceId) -> Self {
        if let Some(repository) = backups.repositories.iter().find(|repository| repository.device == device) {
            return Self::of_repository(repository);
        }
        let known = backups.objects.iter().filter(|((_, name), _)| backups.owners[name] == device);
        let named = BTreeMap::from_iter(known.map(|((_, name), last)| (name, last)));
        let keys = |is_stored: bool| {
            let matching = named.iter().filter(|(_, last)| last.stored.is_some() == is_stored);
            BTreeSet::from_iter(matching.map(|(name, _)| Key::Named((*name).clone())))
        };
        Self { device, required: keys(true), deleted: keys(false), never_deleted: keys(true), repository: None, named }
    }

    fn of_repository(repository: &'b Repository) -> Self {
        let most = repository.bounds.most();
        let deleted = repository.objects.keys().copied().filter(|key| !most.contains(key));
        let without_lock = |key: ObjectKey| (key.kind != ObjectKind::Locks).then_some(Key::Restic(key));
        Self {
            required: repository.bounds.least().into_iter().filter_map(without_lock).collect(),
            deleted: deleted.filter_map(without_lock).collect(),
            never_deleted: repository.lasting_snapshots().map(Key::Restic).collect(),
            ..Self::contents_of(repository)
        }
    }

    /// Knows what was put, but requires nothing.
    pub const fn contents_of(repository: &'b Repository) -> Self {
        Self {
            device: repository.device,
            required: BTreeSet::new(),
            deleted: BTreeSet::new(),
            never_deleted: BTreeSet::new(),
            repository: Some(repository),
            named: BTreeMap::new(),
        }
    }

    /// A node can issue a ticket and stop before the checks have its records. This leaves out the changes with later tickets.
    pub fn known_at(mut self, revision: Revision) -> Self {
        for (name, _) in self.named.iter().filter(|(_, last)| last.since > revision) {
            self.required.remove(&Key::Named((*name).clone()));
            self.deleted.remove(&Key::Named((*name).clone()));
        }
        self
    }

    /// Those of its objects whose file has what was put.
    pub fn intact<'o>(&self, objects: impl IntoIterator<Item = &'o StoredObject>) -> BTreeSet<Key> {
        let is_intact = |object: &&StoredObject| object.file.as_ref().is_some_and(|file| self.has_contents(&object.key, file));
        objects.into_iter().filter(is_intact).map(|object| object.key.clone()).collect()
    }

    fn has_contents(&self, key: &Key, file: &[u8]) -> bool {
        match key {
            Key::Restic(key) => self.repository.and_then(|it| it.objects.get(key)).is_some_and(|it| file.ends_with(&it.contents)),
            Key::Named(name) => {
                let Some((hash, contents)) = self.named.get(name).and_then(|last| last.stored.as_ref()) else { return false };
                file.strip_suffix(&contents[..]).is_some_and(|header| header.windows(hash.0.len()).any(|found| found == hash.0))
            }
        }
    }

    /// Checks that a copy with the objects `present` has the packs of these snapshots or indexes, and an index for each pack.
    /// `is_excused` is asked only for an object that is absent.
    pub fn check_packs<'k>(
        &self,
        users: impl Iterator<Item = &'k Key>,
        present: &BTreeSet<Key>,
        is_excused: impl Fn(&Key) -> bool,
    ) -> Result<(), String> {
        let Some(repository) = self.repository else { return Ok(()) };
        let indexes = || repository.objects.iter().filter(|(key, _)| key.kind == ObjectKind::Index);
        let indexed =
            BTreeSet::from_iter(indexes().filter(|(key, _)| present.contains(&Key::Restic(**key))).flat_map(|(_, it)| &it.packs));
        for user in users {
            let Key::Restic(user) = user else { continue };
            for pack in &repository.objects[user].packs {
                if !present.contains(&Key::Restic(*pack)) && !is_excused(&Key::Restic(*pack)) {
                    return Err(format!("{user} was acknowledged, but {pack} is not durable"));
                }
                let mut with_pack = indexes().filter(|(_, index)| index.packs.contains(pack));
                if !indexed.contains(pack) && !with_pack.any(|(key, _)| is_excused(&Key::Restic(*key))) {
                    return Err(format!("{user} was acknowledged, but no durable index has {pack}"));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::{ArchiveId, Hash};
    use bytes::Bytes;

    use super::*;

    #[test]
    fn file_must_match_the_last_acknowledged_put() {
        let name = ObjectName::parse("notes").unwrap();
        let hash = Hash::of(b"contents");
        let put = Acknowledged { since: Revision(5), stored: Some((hash, Bytes::from_static(b"contents"))) };
        let mut backups = Backups::default();
        backups.owners.insert(name.clone(), DeviceId(1));
        backups.objects.insert((ArchiveId(1), name.clone()), put);
        let key = Key::Named(name);
        let file = |hash: Hash, contents: &[u8]| [b"header", &hash.0[..], contents].concat();

        let expected = Expected::of(&backups, DeviceId(1)).known_at(Revision(5));

        assert_eq!(expected.required, BTreeSet::from([key.clone()]));
        assert!(expected.has_contents(&key, &file(hash, b"contents")));
        assert!(!expected.has_contents(&key, &file(hash, b"cont")));
        assert!(!expected.has_contents(&key, &file(Hash::ZERO, b"contents")));
        assert!(Expected::of(&backups, DeviceId(1)).known_at(Revision(4)).required.is_empty(), "its ticket is newer");
        assert!(Expected::of(&backups, DeviceId(2)).required.is_empty(), "another device has put it");
    }
}
