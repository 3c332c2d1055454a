//! Lists the objects of a copy for a device, a move or a merge.

use std::{collections::BTreeSet, io};

use bursar_domain::{
    Hash,
    archive::CopyId,
    archive_move::{Failure, Progress, Route},
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, Listing, ObjectInfo, ObjectName};

use super::{ArchiveStore, LockedCopy};
use crate::{
    copy::OnDamage,
    layout::{OBJECT, object_names},
    object::{self, read_entry},
    state::{Entry, Format, Stored},
};

impl ArchiveStore {
    /// The report of a move's source once the target has verified its copy.
    pub async fn confirm(&self, route: &Route) -> Result<Progress, ArchiveRefusal> {
        self.confirm_with(OnDamage::Fail, route).await
    }

    /// Like [`confirm`](Self::confirm), which reports damage as a failure.
    pub async fn confirm_with(&self, on_damage: OnDamage, route: &Route) -> Result<Progress, ArchiveRefusal> {
        let copy = route.from.copy;
        let digest = match self.digest_for_move(copy, on_damage).await {
            Err(refusal) if refusal.code == Code::ArchiveNotHere => return Ok(Progress::Failed(Failure::SourceDamaged)),
            listed => listed?,
        };
        if self.account(|accounts| accounts.seal(copy)) != Some(route.to.copy.generation) {
            return Ok(Progress::Failed(Failure::DigestMismatch));
        }
        let Some(digest) = digest else { return Ok(Progress::Failed(Failure::SourceDamaged)) };
        bursar_net::point!("archive.confirm.checked");
        Ok(Progress::Confirmed { digest })
    }

    /// `None` if the copy has damage that is not carried.
    async fn digest_for_move(&self, copy: CopyId, on_damage: OnDamage) -> Result<Option<Hash>, ArchiveRefusal> {
        let journal =
            self.in_copy(copy, |copy| Ok(copy.state.format().map(|format| (format, copy.state.whole_digest())))).await?;
        let Some((format, digest)) = journal else {
            return Ok(self.manifest(copy, on_damage).await?.ok().map(|manifest| manifest.digest()));
        };
        if !self.has_damage(copy) {
            return Ok(Some(digest));
        }
        let can_carry = format == Format::Restic || self.list_damaged(copy).await?.unreadable.is_empty();
        Ok((on_damage == OnDamage::Carry && can_carry).then_some(digest))
    }

    /// Each object of a repository has the name that it would have without a journal, so that clients can tell the trash.
    pub(crate) async fn list_for_device(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        if self.format(copy).await? != Some(Format::Restic) {
            let found = self.list_folder(self.folder_of(copy).await?).await?;
            return self.in_copy(copy, move |copy| Ok(copy.check_listing(found)?)).await;
        }
        self.compare_files(copy).await?;
        self.in_copy(copy, |copy| Ok(copy.list_journal())).await
    }

    /// The file of an object in the [listing](Self::list_for_device) for a device.
    pub(crate) async fn file_of(&self, copy: CopyId, name: &ObjectName) -> Result<ObjectName, ArchiveRefusal> {
        let name = name.clone();
        if Stored::parse(&name).is_none() {
            return Ok(name);
        }
        self.in_copy(copy, move |copy| Ok(if copy.state.has_journal() { copy.current_name(name) } else { name })).await
    }

    /// Objects that are put or deleted meanwhile may or may not be listed.
    pub(crate) async fn list_folder(&self, folder: Box<dyn Folder>) -> Result<Listing, ArchiveRefusal> {
        let (mut names, mut folder) = self.run(|_| Ok((object_names(&*folder, OBJECT)?.into_iter(), folder))).await?;
        let mut listing = Listing::default();
        while names.len() > 0 {
            let page = move |store: &Self| {
                object::list(&*folder, names.by_ref().take(store.batching().objects), &mut listing)?;
                Ok((names, folder, listing))
            };
            (names, folder, listing) = self.run(page).await?;
        }
        Ok(listing)
    }

    /// The entries of the objects that are known to be damaged. Those that a move must not leave behind are listed as unreadable:
    /// without a hash, no repair could follow, and a file with other contents may be their only copy.
    pub(crate) async fn list_damaged(&self, copy: CopyId) -> Result<Listing, ArchiveRefusal> {
        self.in_copy(copy, |copy| {
            let mut listing = Listing::default();
            if copy.store.has_damage(copy.id) {
                copy.compare_files()?;
            }
            for (name, entry) in copy.damaged_entries() {
                let has_other_contents = read_entry(&*copy.folder, &name)?.is_some_and(|found| found.contradicts(entry));
                match entry.hash.filter(|_| !has_other_contents) {
                    Some(hash) => listing.objects.push(ObjectInfo { name, size: entry.size, hash }),
                    None => listing.unreadable.push(name),
                }
            }
            Ok(listing)
        })
        .await
    }
}

impl LockedCopy<'_> {
    fn list_journal(&self) -> Listing {
        let damaged = self.damaged_names();
        let mut listing = Listing::default();
        for (file, Entry { size, hash }) in self.state.objects().filter(|(file, _)| !self.state.is_spare(file)) {
            let listed = self.catalogue().named(&file).map(|object| Stored { deleted: object.deleted(), ..object.file }.name());
            let hash = hash.filter(|_| !damaged.contains(&file));
            let name = listed.unwrap_or(file);
            match hash {
                Some(hash) => listing.objects.push(ObjectInfo { name, size, hash }),
                None => listing.unreadable.push(name),
            }
        }
        listing.objects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        listing.unreadable.sort_unstable();
        listing
    }

    pub(super) fn check_listing(&mut self, Listing { mut objects, unreadable }: Listing) -> io::Result<Listing> {
        self.compare_files()?;
        objects.retain(|object| !self.is_stray(&object.name) && !self.is_deleted(object));
        let differs = |object: &&ObjectInfo| self.state.get(&object.name).is_some_and(|entry| entry != Entry::from(*object));
        let mut suspects: Vec<_> = objects.iter().filter(differs).map(|object| object.name.clone()).collect();
        suspects.retain(|name| !self.is_damaged(name));
        if !suspects.is_empty() {
            // Their device may have replaced them since they were listed, so the audit reads their headers again.
            self.audit_suspects(suspects)?;
        }
        objects.retain(|object| !self.is_another_object(object));
        let is_listed = |name: &ObjectName| objects.binary_search_by(|object| object.name.cmp(name)).is_ok();
        let mut unreadable: BTreeSet<_> = unreadable.into_iter().filter(|name| !self.is_stray(name)).collect();
        unreadable.extend(self.damaged_names().into_iter().filter(|name| !is_listed(name)));
        Ok(Listing { objects, unreadable: unreadable.into_iter().collect() })
    }
}
