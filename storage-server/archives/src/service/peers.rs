//! The requests of other servers: of the target of a move, and between a leftover and its home.

use bursar_domain::{
    MoveId, ServerId, Timestamp,
    archive::{CopyId, Generation},
    archive_move::Route,
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, CopyOperation, CopyRequest, MergeTerms};

use super::{ArchiveService, End};
use crate::{
    ArchiveStore, ClientError, Pair,
    channel::{Channel, FRAME_TIMEOUT, Request, Sender, malformed},
    copy::Outgoing,
    merge::take_over,
    pacer::Pacer,
    sync::{self, Operation, Served, Subject},
};

/// The server at the other end of a connection.
pub(super) struct Peer {
    server: ServerId,
    /// That of its last request, so that a repair does not ask the authority for each object.
    pair: Option<Pair>,
}

impl Peer {
    pub(super) const fn new(server: ServerId) -> Self {
        Self { server, pair: None }
    }
}

/// The copy that a request is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Source,
    Home,
    Leftover,
}

impl Side {
    const fn of(operation: &CopyOperation) -> Self {
        match operation {
            CopyOperation::List
            | CopyOperation::ListDamaged
            | CopyOperation::ListRemovals
            | CopyOperation::Seal
            | CopyOperation::Read(_)
            | CopyOperation::Verify(_) => Self::Source,
            CopyOperation::ReadBack(_) | CopyOperation::Merge(_) => Self::Home,
            CopyOperation::ListLeftover | CopyOperation::ReadLeftover(_) => Self::Leftover,
        }
    }
}

impl ArchiveService {
    pub(super) async fn answer_peer(&self, peer: &mut Peer, channel: &mut Channel) -> Result<(), End> {
        let request = channel.receiver.any_request(FRAME_TIMEOUT).await?;
        let sender = &mut channel.sender;
        match request {
            Request::Released(request) => self.answer_copy(peer, request, sender).await?,
            Request::Extension(request) => {
                let request = sync::Request::complete(request, &mut channel.receiver).await?;
                self.answer_sync(peer, request, sender).await?;
            }
        }
        Ok(sender.send(&ArchiveResponse::Done).await?)
    }

    async fn answer_sync(&self, peer: &mut Peer, request: sync::Request, sender: &mut Sender) -> Result<(), End> {
        let sync::Request { subject, operation } = request;
        let (id, generation, side) = match subject {
            Subject::Source { id, generation } => (id, generation, Side::Source),
            Subject::Leftover { id, generation } => (id, generation, Side::Leftover),
            Subject::Partner { .. } => return Err(malformed("the request of a mirror on the lane of moves").into()),
        };
        let (store, copy) = sender.during(self.authorize_peer(peer, id, generation, side)).await??;
        let served = Served { store, copy, subject };
        if let Operation::Read(wanted) = operation {
            let rate = if side == Side::Source { self.route(peer, id, generation)?.rate_bytes_per_second } else { None };
            let outgoing = sender.during(served.outgoing(wanted, Pacer::new(rate))).await??;
            return send(outgoing, sender).await;
        }
        let data = sender.during(served.respond(operation)).await??;
        Ok(sender.send_data(data.into()).await?)
    }

    async fn answer_copy(&self, peer: &mut Peer, request: CopyRequest, sender: &mut Sender) -> Result<(), End> {
        let CopyRequest { id, generation, operation } = request;
        let (store, copy) = sender.during(self.authorize_peer(peer, id, generation, Side::of(&operation))).await??;
        match operation {
            CopyOperation::List => {
                let listing = sender.during(store.list(copy)).await??;
                sender.send_pages(listing).await?;
            }
            CopyOperation::ListDamaged => {
                let listing = sender.during(store.list_damaged(copy)).await??;
                sender.send_pages(listing).await?;
            }
            CopyOperation::ListRemovals => {
                let removals = sender.during(store.removals(copy)).await??;
                sender.feed_removals(&removals)?;
            }
            CopyOperation::Seal => sender.during(store.seal(copy, generation)).await??,
            CopyOperation::Read(wanted) => send(Outgoing::new(store, &self.route(peer, id, generation)?, wanted), sender).await?,
            CopyOperation::Verify(name) => {
                let object = sender.during(store.verify(copy, &name)).await??;
                sender.feed(&ArchiveResponse::Object(object))?;
            }
            CopyOperation::ReadBack(names) => sender.during(store.read_back(copy, names)).await??,
            CopyOperation::ListLeftover => {
                let listing = sender.during(store.list_leftover(copy)).await??;
                sender.send_pages(listing).await?;
            }
            CopyOperation::ReadLeftover(object) => {
                let outgoing = sender.during(Outgoing::of_leftover(store, copy, object)).await??;
                send(outgoing, sender).await?;
            }
            CopyOperation::Merge(terms) => {
                let pair = self.pair(peer, id, generation).await?;
                sender.during(self.take_over(pair, terms, &store)).await??;
            }
        }
        Ok(())
    }

    /// Tries both addresses that the server of the leftover can have.
    async fn take_over(&self, pair: Pair, terms: MergeTerms, home: &ArchiveStore) -> Result<(), ArchiveRefusal> {
        let attempt = async |number| {
            let leftover = self.host.reach(pair.leftover, number).map_err(|detail| Code::ServerBusy.because(detail))?;
            take_over(pair, terms, leftover, home, Timestamp(self.clock.now_unix_ms())).await
        };
        let merged = match attempt(0).await {
            Err(error) if error.code().is_none() => attempt(1).await,
            merged => merged,
        };
        merged.map_err(|error| match error {
            ClientError::Refused(refusal) => refusal,
            error => Code::ServerBusy.because(format!("{} cannot read the leftover: {error}", self.server)),
        })
    }

    /// The copy on this server that a request is for, if the peer has the other copy.
    async fn authorize_peer(
        &self,
        peer: &mut Peer,
        id: MoveId,
        generation: Generation,
        side: Side,
    ) -> Result<(ArchiveStore, CopyId), ArchiveRefusal> {
        let (own, other) = match side {
            Side::Source => self.route(peer, id, generation).map(|route| (route.from, route.to))?,
            Side::Home => self.pair(peer, id, generation).await.map(|pair| (pair.home, pair.leftover))?,
            Side::Leftover => self.pair(peer, id, generation).await.map(|pair| (pair.leftover, pair.home))?,
        };
        if other.server != peer.server {
            return Err(self.unknown(peer, id));
        }
        Ok((self.store_point(own)?.store, own.copy))
    }

    fn route(&self, peer: &Peer, id: MoveId, generation: Generation) -> Result<Route, ArchiveRefusal> {
        self.host.active_move(id).filter(|route| route.to.copy.generation == generation).ok_or_else(|| self.unknown(peer, id))
    }

    async fn pair(&self, peer: &mut Peer, id: MoveId, generation: Generation) -> Result<Pair, ArchiveRefusal> {
        let fits = |pair: &Pair| pair.id == id && pair.home.copy.generation == generation;
        if !peer.pair.as_ref().is_some_and(fits) {
            peer.pair = self.host.pair(id).await.filter(fits);
        }
        peer.pair.ok_or_else(|| self.unknown(peer, id))
    }

    /// The peer retries, because its knowledge can be ahead of this server's.
    fn unknown(&self, peer: &Peer, id: MoveId) -> ArchiveRefusal {
        Code::ServerBusy.because(format!("{} knows no {id} that allows this request of {}", self.server, peer.server))
    }
}

async fn send(mut outgoing: Outgoing, sender: &mut Sender) -> Result<(), End> {
    while let Some(pieces) = sender.during(outgoing.next()).await?? {
        sender.feed_pieces(pieces)?;
    }
    Ok(())
}
