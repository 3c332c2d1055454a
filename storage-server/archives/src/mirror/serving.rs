//! Responds to the server that has the other copy.

use std::time::Duration;

use bursar_domain::{Hash, ServerId, archive::CopyId, mirror::Role};
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, Comparison, Listing, MirrorOperation, MirrorRequest, ObjectInfo,
};
use tokio::time::sleep_until;

use super::{Linked, Mirrors};
use crate::{
    ClientError,
    channel::{Channel, Request, Sender, malformed},
    copy::{Outgoing, Piece},
    legacy::{self, mirror::Pull},
    pacer::Pacer,
    service::End,
    store::{CopyListing, lock},
    sync::{self, Operation, Served, Subject},
};

/// Between two requests of a pull, its server can sync a gigabyte or rename all objects.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10 * 60);

impl Mirrors {
    /// Serves one connection until it ends.
    pub(crate) async fn serve(&self, peer: ServerId, channel: &mut Channel) -> Result<!, End> {
        let mut listed: Option<(CopyId, Vec<ObjectInfo>)> = None;
        loop {
            let request = channel.receiver.any_request(REQUEST_TIMEOUT).await?;
            let sender = &mut channel.sender;
            let MirrorRequest { from, to, operation } = match request {
                Request::Released(request) => request,
                Request::Extension(request) => {
                    let request = sync::Request::complete(request, &mut channel.receiver).await?;
                    self.answer_sync(peer, request, sender).await?;
                    continue;
                }
            };
            let needs_mirror = matches!(operation, MirrorOperation::Compare(_) | MirrorOperation::Pull);
            let own = sender.during(self.authorize(peer, from, to, needs_mirror)).await??;
            if needs_mirror || operation == MirrorOperation::List {
                sender.during(own.store().in_copy(to, |copy| Ok(copy.check_has_no_journal()?))).await??;
            }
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
                    let comparison =
                        sender.during(self.pass(&own, async { Pull::begin(own.clone()).await?.follow().await })).await??;
                    sender.feed(&ArchiveResponse::Compared(comparison))?;
                }
                MirrorOperation::Announce => own.store().note_unchecked(to),
            }
            sender.send(&ArchiveResponse::Done).await?;
        }
    }

    async fn answer_sync(&self, peer: ServerId, request: sync::Request, sender: &mut Sender) -> Result<(), End> {
        let sync::Request { subject, operation } = request;
        let Subject::Partner { from, to } = subject else {
            return Err(malformed("the request of a move on the lane of mirrors").into());
        };
        let own = sender.during(self.authorize(peer, from, to, operation == Operation::Follow)).await??;
        match operation {
            Operation::Read(wanted) => own.send_objects(wanted, sender).await?,
            Operation::Follow => {
                let comparison = sender.during(self.pass(&own, own.follow())).await??;
                sender.feed(&ArchiveResponse::Compared(comparison))?;
            }
            operation => {
                let served = Served { store: own.store().clone(), copy: to, subject };
                let may_refill = own.pairing.role == Role::Mirror && matches!(operation, Operation::Compare { .. });
                let data = match sender.during(served.respond(operation)).await? {
                    // The source then asks for a pass.
                    Err(refusal) if refusal.code == Code::ArchiveNotHere && may_refill => Served::without_journal(),
                    data => data?,
                };
                sender.send_data(data.into()).await?;
            }
        }
        Ok(sender.send(&ArchiveResponse::Done).await?)
    }

    async fn authorize(&self, peer: ServerId, from: CopyId, to: CopyId, needs_mirror: bool) -> Result<Linked, ArchiveRefusal> {
        let own = self.linked(to).await?;
        let partner = own.pairing.partner;
        if (partner.server, partner.copy) != (peer, from) || (needs_mirror && own.pairing.role != Role::Mirror) {
            // The peer retries, because its link can be ahead of this server's.
            return Err(Code::ServerBusy.because(format!("{} has no link that allows this request of {peer}", self.0.server)));
        }
        Ok(own)
    }

    async fn pass(
        &self,
        own: &Linked,
        pass: impl Future<Output = Result<Comparison, ClientError>>,
    ) -> Result<Comparison, ArchiveRefusal> {
        if !own.hosted.accepts_backups {
            return Err(Code::InboundBackupOff.because(format!("inbound backup is off on {}", own.link.own.store_point)));
        }
        let _permit = self.0.passes.acquire().await;
        pass.await.map_err(|error| self.unreadable_source(error))
    }

    /// Each trash has its own delay, so two copies with different digests can be in sync. Only a plan can tell.
    async fn is_caught_up(&self, own: Linked, digest: Hash) -> Result<bool, ArchiveRefusal> {
        if legacy::mirror::digest(&own.listing().await?) == digest {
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
        let mut outgoing = Outgoing::paced(self.store().clone(), self.copy(), wanted, Pacer::new(None));
        while let Some(pieces) = sender.during(self.next_chunk(&mut outgoing)).await?? {
            sender.feed_pieces(pieces)?;
        }
        Ok(())
    }

    /// Only the data for a mirror has a rate limit. A home that is damaged or lost needs its objects at once.
    async fn next_chunk(&self, outgoing: &mut Outgoing) -> Result<Option<Vec<Piece>>, ArchiveRefusal> {
        if matches!(self.pairing.role, Role::Mirror | Role::HandingBack) {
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
