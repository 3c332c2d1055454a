//! Reads objects of the other copy. The network, the writes and the syncs overlap, so that small objects arrive as fast as large
//! ones over a long link.

use std::collections::BTreeMap;

use bursar_domain::store_point::Quota;
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, MirrorOperation, ObjectName, READ_OBJECTS_MAX};
use tokio::sync::mpsc;

use super::Pull;
use crate::{
    CHUNK_BYTES, ClientError,
    channel::{Receiver, malformed},
    copy::{Batch, Parts, Rejected},
    legacy::replacement::Fetch,
    mirror::{Linked, Partner},
    object::Checksum,
    store::{Arrival, CopyLock, Limits, LockedCopy, Reservation},
};

impl Pull {
    /// Returns the names of the objects that are stored now. The other copy leaves out those that have changed since its listing.
    pub(super) async fn fetch(&mut self, fetches: &[Fetch]) -> Result<Vec<ObjectName>, ClientError> {
        let mut stored = Vec::new();
        for fetches in fetches.chunks(READ_OBJECTS_MAX) {
            stored.extend(self.read(fetches).await?);
        }
        Ok(stored)
    }

    async fn read(&mut self, fetches: &[Fetch]) -> Result<Vec<ObjectName>, ClientError> {
        let (mut request, mut wanted, mut arrivals) = (Vec::new(), Vec::new(), BTreeMap::new());
        for (index, arrival) in fetches {
            let object = &self.other.intact[*index];
            let checksum = self.parts.remove(&object.name).flatten().unwrap_or_else(|| Checksum::new(object.clone()));
            request.push((u32::try_from(*index).expect("a listing is shorter"), checksum.bytes()));
            wanted.push(checksum);
            arrivals.insert(object.name.clone(), arrival.clone());
        }
        let is_repair = fetches.iter().all(|(_, arrival)| matches!(arrival, Arrival::Repair(_)));
        let batch = self.own.begin_batch(wanted, is_repair).await?;
        let receiver = self.partner.request(MirrorOperation::Read(request)).await?;
        let (complete, to_install) = mpsc::channel(1);
        let (received, stored) =
            tokio::join!(biased; self.own.receive(receiver, batch, complete), self.own.install(to_install, arrivals, is_repair));
        let stored = stored?;
        match received? {
            None => Ok(stored),
            Some(Rejected::Unexpected) => Err(malformed("data that was not requested").into()),
            Some(Rejected::Mismatch(name)) => {
                // The other server records the damage, so that its next listing has it.
                Partner::connect(&self.own).await?.call(MirrorOperation::Verify(name.clone())).await?;
                Err(Code::HashMismatch.because(format!("object {name} arrived damaged, but the other copy has it intact")).into())
            }
        }
    }
}

impl Linked {
    async fn begin_batch(&self, wanted: Vec<Checksum>, is_repair: bool) -> Result<Batch, ArchiveRefusal> {
        // Damaged objects already count for the quota.
        let limits = if is_repair {
            Limits::of_transfer(Quota::Unlimited, 0)
        } else {
            Limits::of_transfer(self.hosted.quota, self.pairing.reserve_percent)
        };
        self.store().prepare_for(limits.quota).await?;
        let bytes = wanted.iter().map(Checksum::remaining).fold(0, u64::saturating_add);
        let begin = move |lock: &mut CopyLock| {
            lock.load()?;
            let folder = lock.folder()?;
            let mut reservation = Reservation::new(&lock.store, bytes, limits, folder.space()?)?;
            reservation.add_written(wanted.iter().map(Checksum::bytes).sum(), limits.quota)?;
            Ok(Batch::new(folder, reservation, wanted))
        };
        self.store().locked(self.copy(), begin).await
    }

    /// Writes the response into parts, and passes the complete ones on.
    async fn receive(
        &self,
        receiver: &mut Receiver,
        mut batch: Batch,
        complete: mpsc::Sender<(Parts, Reservation)>,
    ) -> Result<Option<Rejected>, ClientError> {
        let chunk_bytes = CHUNK_BYTES.min(self.store().batching().bytes);
        let mut chunk = receiver.pieces(chunk_bytes).await;
        loop {
            // After an error, the objects that have arrived are still installed.
            let ((pieces, is_last), error) = chunk.map_or_else(|error| ((Vec::new(), true), Some(error)), |chunk| (chunk, None));
            let write = move |lock: &mut CopyLock| {
                let folder = lock.folder()?;
                let rejected = batch.write(lock.id, pieces)?.err();
                let parts = (is_last || rejected.is_some() || batch.is_full(lock.store.batching().objects))
                    .then(|| batch.split_off(folder));
                Ok((batch, parts, rejected))
            };
            let next = async { if is_last { Ok((Vec::new(), true)) } else { receiver.pieces(chunk_bytes).await } };
            let (written, parts, rejected);
            (written, chunk) = tokio::join!(biased; self.store().locked(self.copy(), write), next);
            (batch, parts, rejected) = written?;
            let has_failed = match parts {
                Some(parts) => complete.send(parts).await.is_err(),
                None => false,
            };
            if is_last || has_failed || rejected.is_some() {
                return error.map_or(Ok(rejected), Err);
            }
        }
    }

    async fn install(
        &self,
        mut complete: mpsc::Receiver<(Parts, Reservation)>,
        mut arrivals: BTreeMap<ObjectName, Arrival>,
        is_repair: bool,
    ) -> Result<Vec<ObjectName>, ArchiveRefusal> {
        let mut stored = Vec::new();
        while let Some((parts, reservation)) = complete.recv().await {
            let objects: Vec<_> =
                parts.objects().filter_map(|object| Some((object.clone(), arrivals.remove(&object.name)?))).collect();
            self.store().run(move |_| Ok(parts.sync_or_remove()?)).await?;
            crate::points::parts_synced();
            let own = self.clone();
            let install = move |copy: &mut LockedCopy<'_>| {
                let _until_counted = reservation;
                // A repair restores what the inventory already has, so a seal does not stop it.
                if !is_repair {
                    own.check_may_write()?;
                }
                Ok(copy.install_parts(objects)?)
            };
            stored.extend(self.store().in_copy(self.copy(), install).await?);
        }
        Ok(stored)
    }
}
