//! Reads objects that no client asks for, to find their damage while another copy can still repair it.

use std::{collections::BTreeMap, time::Duration};

use bursar_domain::archive::{CopyId, Damage};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ObjectName};
use tokio::time::Instant;
use tracing::warn;

use super::{ArchiveStore, integrity::or_missing};
use crate::{
    layout::DELETED,
    pacer::{BLOCK_BYTES, Pacer},
    state::Entry,
};

/// A store point is busy for this long after a request of a client.
const BUSY_FOR: Duration = Duration::from_secs(2);

/// About the number of bytes that the check of an object costs.
pub(crate) const fn weight_of(entry: Entry) -> u64 {
    entry.size.saturating_add(BLOCK_BYTES as u64)
}

/// Verifies objects one at a time, at a limited rate. The store reports the damage.
pub(crate) struct Scrubber {
    store: ArchiveStore,
    pacer: Pacer,
}

impl Scrubber {
    pub(crate) fn new(store: &ArchiveStore, bytes_per_second: Option<u64>) -> Self {
        Self { store: store.clone(), pacer: Pacer::new(bytes_per_second) }
    }

    /// The complete copies with the sum of their [weights](weight_of). One that cannot be read has none.
    pub(crate) async fn copies(store: &ArchiveStore) -> Result<BTreeMap<CopyId, u64>, ArchiveRefusal> {
        let names = store.run(|store| Ok(store.root()?.names("")?)).await?;
        for copy in names.iter().filter_map(|name| CopyId::parse(name.strip_suffix(DELETED)?)) {
            if let Err(error) = store.finish_deletion(copy).await {
                warn!(%copy, %error, "cannot remove the files of a deleted copy");
            }
        }
        let mut copies: BTreeMap<_, _> = names.iter().filter_map(|name| Some((CopyId::parse(name)?, 0))).collect();
        for (copy, size) in store.inventory().await? {
            copies.insert(copy, size.bytes.saturating_add(size.objects * BLOCK_BYTES as u64));
        }
        Ok(copies)
    }

    /// Reads the records of a copy, and compares its files with them.
    pub(crate) async fn check_records(&self, copy: CopyId) -> Result<(), ArchiveRefusal> {
        self.store.sweep().await;
        if self.are_records_intact(copy).await? {
            self.store.compare_files(copy).await
        } else {
            self.store.in_copy(copy, |copy| Ok(copy.audit()?)).await
        }
    }

    /// It reads them without the lock of the copy.
    async fn are_records_intact(&self, copy: CopyId) -> Result<bool, ArchiveRefusal> {
        let Some(mut checks) = self.store.in_copy(copy, |copy| Ok(copy.begin_record_checks())).await? else { return Ok(false) };
        while let Some(mut check) = checks.pop() {
            match self.store.run(move |_| Ok((check.step(), check))).await? {
                (None, check) => checks.push(check),
                (Some(true), _) => {}
                (Some(false), _) => return Ok(false),
            }
        }
        Ok(true)
    }

    /// The next page of a copy's objects. It is empty at the end.
    pub(crate) async fn objects_after(
        &self,
        copy: CopyId,
        last: Option<ObjectName>,
    ) -> Result<Vec<(ObjectName, Entry)>, ArchiveRefusal> {
        let count = self.store.batching().objects;
        self.store.in_copy(copy, move |copy| Ok(copy.state.objects_after(last.as_ref()).take(count).collect())).await
    }

    /// Fails only if it could not find out whether the object is intact.
    #[boxed]
    pub(crate) async fn verify(&mut self, copy: CopyId, name: &ObjectName) -> Result<(), ArchiveRefusal> {
        if self.store.check(copy, name, &mut self.pacer).await? {
            return Ok(());
        }
        // It may have moved to the trash, or back.
        let former = name.clone();
        let current = self.store.in_copy(copy, |copy| Ok(copy.current_name(former))).await?;
        if current != *name {
            self.store.check(copy, &current, &mut self.pacer).await?;
        }
        Ok(())
    }

    /// Waits for an object of which a client has read only a part, and verifies it.
    pub(crate) async fn verify_next_read(&mut self) -> Result<(), ArchiveRefusal> {
        let object = loop {
            match self.store.account(|accounts| accounts.unchecked.oldest()) {
                Some(object) => break object,
                None => self.store.0.range_served.notified().await,
            }
        };
        // An access to a deleted copy would report it as missing.
        let exists = self.store.account(|accounts| accounts.get(object.copy).is_some());
        let verified = if exists { self.verify(object.copy, &object.name).await } else { Ok(()) };
        self.store.account(|accounts| accounts.unchecked.remove_oldest(&object));
        verified
    }

    /// Whether clients are using the store point.
    pub(crate) fn is_in_the_way(&self) -> bool {
        self.store.account(|accounts| accounts.used_at).is_some_and(|at| at.elapsed() < BUSY_FOR)
    }
}

impl ArchiveStore {
    /// Checks all objects of a copy against their hashes.
    #[boxed]
    pub async fn scrub(&self, copy: CopyId, bytes_per_second: Option<u64>) -> Result<Option<Damage>, ArchiveRefusal> {
        let mut scrubber = Scrubber::new(self, bytes_per_second);
        let scrub = async {
            scrubber.check_records(copy).await?;
            let mut last = None;
            loop {
                let page = scrubber.objects_after(copy, last.take()).await?;
                if page.is_empty() {
                    return self.look_for_damage(copy).await;
                }
                for (name, _) in page {
                    scrubber.verify(copy, &name).await?;
                    last = Some(name);
                }
            }
        };
        or_missing(scrub.await)
    }

    pub(crate) fn note_client(&self) {
        self.account(|accounts| accounts.used_at = Some(Instant::now()));
    }
}
