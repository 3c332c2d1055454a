//! Responds to the server that has the other copy.

use std::{convert::Infallible, time::Duration};

use bursar_domain::{Hash, ServerId, archive::CopyId, mirror::Role};
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, Comparison, Listing, MirrorOperation, MirrorRequest, ObjectInfo,
};
use tokio::time::{sleep_until, timeout};

use super::{Linked, Mirrors, Pull, plan};
use crate::{
    ClientError,
    channel::{Channel, Frame, Sender, malformed},
    copy::{Outgoing, Piece},
    service::End,
    store::{CopyListing, lock},
};

/// Between two requests of a pull, its server can sync a gigabyte or rename all objects.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10 * 60);

impl Mirrors {
    /// Serves one connection until it ends.
    pub(crate) async fn serve(&self, peer: ServerId, channel: &mut Channel) -> Result<Infallible, End> {
        let mut listed: Option<(CopyId, Vec<ObjectInfo>)> = None;
        loop {
            let frame = timeout(REQUEST_TIMEOUT, channel.receiver.frame_without_timeout()).await;
            let Frame::Message(MirrorRequest { from, to, operation }) = frame.map_err(|_| malformed("no request"))?? else {
                return Err(malformed("expected a request").into());
            };
            let sender = &mut channel.sender;
            let own = sender.during(self.authorize(peer, from, to, &operation)).await??;
            match operation {
                MirrorOperation::List => {
                    let CopyListing { intact, damaged, unreadable, removals } = sender.during(own.listing()).await??;
                    for listing in
                        [Listing { objects: intact.clone(), ..Listing::default() }, Listing { objects: damaged, unreadable }]
                    {
                        sender.send_pages(listing).await?;
                        sender.feed(&ArchiveResponse::Done)?;
                    }
                    sender.feed_removals(&removals)?;
                    listed = Some((to, intact));
                }
                MirrorOperation::Read(wanted) => {
                    let objects = listed.as_ref().filter(|(copy, _)| *copy == to).map_or(&[][..], |(_, objects)| objects);
                    let wanted = wanted.into_iter().map(|(index, offset)| Some((objects.get(index as usize)?.clone(), offset)));
                    let wanted = wanted.collect::<Option<_>>().ok_or_else(|| malformed("an object is not in the listing"))?;
                    own.send_objects(wanted, sender).await?;
                }
                MirrorOperation::Verify(name) => drop(sender.during(own.store().verify(to, &name)).await??),
                MirrorOperation::Compare(digest) => {
                    let is_equal = sender.during(self.is_caught_up(own, digest)).await??;
                    let comparison = if is_equal { Comparison::Equal { removals_until: None } } else { Comparison::Different };
                    sender.feed(&ArchiveResponse::Compared(comparison))?;
                }
                MirrorOperation::Pull => {
                    let comparison = sender.during(self.pass(own)).await??;
                    sender.feed(&ArchiveResponse::Compared(comparison))?;
                }
                MirrorOperation::Announce => own.store().note_unchecked(to),
            }
            sender.send(&ArchiveResponse::Done).await?;
        }
    }

    async fn authorize(
        &self,
        peer: ServerId,
        from: CopyId,
        to: CopyId,
        operation: &MirrorOperation,
    ) -> Result<Linked, ArchiveRefusal> {
        let own = self.linked(to).await?;
        let needs_mirror = matches!(operation, MirrorOperation::Compare(_) | MirrorOperation::Pull);
        let partner = own.pairing.partner;
        if (partner.server, partner.copy) != (peer, from) || (needs_mirror && own.pairing.role != Role::Mirror) {
            // The peer retries, because its link can be ahead of this server's.
            return Err(Code::ServerBusy.because(format!("{} has no link that allows this request of {peer}", self.0.server)));
        }
        Ok(own)
    }

    async fn pass(&self, own: Linked) -> Result<Comparison, ArchiveRefusal> {
        if !own.hosted.accepts_backups {
            return Err(Code::InboundBackupOff.because(format!("inbound backup is off on {}", own.link.own.store_point)));
        }
        let _permit = self.0.passes.acquire().await;
        let pass = async { Pull::begin(own).await?.follow().await };
        pass.await.map_err(|error| self.unreadable_source(error))
    }

    /// Each trash has its own delay, so two copies with different digests can be in sync. Only a plan can tell.
    async fn is_caught_up(&self, own: Linked, digest: Hash) -> Result<bool, ArchiveRefusal> {
        if plan::digest(&own.listing().await?) == digest {
            return Ok(true);
        }
        if !own.pairing.is_repository {
            return Ok(false);
        }
        let _permit = self.0.comparisons.acquire().await;
        Pull::begin(own).await.map(|pull| pull.is_caught_up()).map_err(|error| self.unreadable_source(error))
    }

    fn unreadable_source(&self, error: ClientError) -> ArchiveRefusal {
        match error {
            ClientError::Refused(refusal) => refusal,
            error => Code::ServerBusy.because(format!("{} cannot read the source: {error}", self.0.server)),
        }
    }
}

impl Linked {
    async fn send_objects(&self, wanted: Vec<(ObjectInfo, u64)>, sender: &mut Sender) -> Result<(), End> {
        let mut outgoing = Outgoing::unpaced(self.store().clone(), self.copy(), wanted);
        while let Some(pieces) = sender.during(self.next_chunk(&mut outgoing)).await?? {
            sender.feed_pieces(pieces)?;
        }
        Ok(())
    }

    /// Only the data for a mirror has a rate limit. A home that is damaged or lost needs its objects at once.
    async fn next_chunk(&self, outgoing: &mut Outgoing) -> Result<Option<Vec<Piece>>, ArchiveRefusal> {
        if self.pairing.role == Role::Mirror {
            return outgoing.next().await;
        }
        let (pacer, rate) = (&self.mirrors.0.pacer, self.mirrors.0.host.mirror_rate());
        lock(pacer).set_rate(rate);
        let bytes_max = lock(pacer).chunk_bytes();
        let pieces = outgoing.next_up_to(bytes_max).await?;
        let due = lock(pacer).book(pieces.iter().flatten().map(Piece::data_bytes).sum());
        if let Some(due) = due {
            sleep_until(due).await;
        }
        Ok(pieces)
    }
}
