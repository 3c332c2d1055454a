//! Another copy of an archive, on this server or on a peer: the source of a move, a leftover, or the home.

use bursar_domain::{MoveId, archive::Location, archive_move::Route};
use bursar_net::{Address, Dialer};
use bursar_protocol::{ArchiveResponse, CopyOperation, CopyRequest, Listing, MergeTerms, ObjectInfo, ObjectName};

use super::{Outgoing, Piece};
use crate::{
    ArchiveStore, ClientError, Pair,
    channel::{Channel, IdleChannel, malformed},
    pacer::Pacer,
    store::Removals,
    sync::{Connection, Peer, Subject, Transport},
};

pub enum Source {
    /// Another store point of this server.
    Local(ArchiveStore),
    /// The transfer port of another server.
    Remote { dialer: Dialer, address: Address },
}

pub(crate) struct SourceClient {
    pub(crate) peer: Peer,
    id: MoveId,
    route: Route,
}

/// The response to a read.
pub(crate) enum Download<'c> {
    Local(Box<Outgoing>),
    Remote { channel: Option<Box<Channel>>, idle: &'c mut IdleChannel, chunk_bytes: usize },
}

impl SourceClient {
    pub(super) fn new(source: Source, id: MoveId, route: Route) -> Self {
        Self::of(source, id, route, Subject::Source { id, generation: route.to.copy.generation })
    }

    /// For requests to `other`, which is the leftover or the home.
    pub(crate) fn of_pair(source: Source, pair: Pair, other: Location) -> Self {
        let route = Route { from: other, to: pair.home, bytes: 0, rate_bytes_per_second: None, reserve_percent: 0 };
        Self::of(source, pair.id, route, Subject::Leftover { id: pair.id, generation: pair.home.copy.generation })
    }

    fn of(source: Source, id: MoveId, route: Route, subject: Subject) -> Self {
        let reach = match source {
            Source::Local(store) => Transport::Local(store),
            Source::Remote { dialer, address } => {
                Transport::Remote { dialer, addresses: vec![address], server: route.from.server }
            }
        };
        Self { peer: Peer::new(reach, route.from.copy, subject, route.rate_bytes_per_second), id, route }
    }

    pub(crate) async fn list(&mut self) -> Result<Listing, ClientError> {
        match self.call(CopyOperation::List).await? {
            Connection::Local(store) => Ok(store.list(self.route.from.copy).await?),
            Connection::Remote(channel) => self.receive_listing(channel).await,
        }
    }

    pub(crate) async fn list_damaged(&mut self) -> Result<Listing, ClientError> {
        match self.call(CopyOperation::ListDamaged).await? {
            Connection::Local(store) => Ok(store.list_damaged(self.route.from.copy).await?),
            Connection::Remote(channel) => self.receive_listing(channel).await,
        }
    }

    pub(crate) async fn list_removals(&mut self) -> Result<Removals, ClientError> {
        match self.call(CopyOperation::ListRemovals).await? {
            Connection::Local(store) => Ok(store.removals(self.route.from.copy).await?),
            Connection::Remote(mut channel) => {
                let removals = channel.receiver.removals().await?;
                self.receive_done(channel).await.map(|()| removals)
            }
        }
    }

    pub(crate) async fn list_leftover(&mut self) -> Result<Listing, ClientError> {
        match self.call(CopyOperation::ListLeftover).await? {
            Connection::Local(store) => Ok(store.list_leftover(self.route.from.copy).await?),
            Connection::Remote(channel) => self.receive_listing(channel).await,
        }
    }

    async fn receive_listing(&mut self, mut channel: Box<Channel>) -> Result<Listing, ClientError> {
        let listing = channel.receiver.listing().await?;
        self.peer.idle.put(*channel);
        Ok(listing)
    }

    pub(crate) async fn seal(&mut self) -> Result<(), ClientError> {
        match self.call(CopyOperation::Seal).await? {
            Connection::Local(store) => Ok(store.seal(self.route.from.copy, self.route.to.copy.generation).await?),
            Connection::Remote(channel) => self.receive_done(channel).await,
        }
    }

    pub(crate) async fn read_back(&mut self, names: &[ObjectName]) -> Result<(), ClientError> {
        match self.call(CopyOperation::ReadBack(names.to_vec())).await? {
            Connection::Local(store) => Ok(store.read_back(self.route.from.copy, names.to_vec()).await?),
            Connection::Remote(channel) => self.receive_done(channel).await,
        }
    }

    /// For a home on another server.
    pub(crate) async fn merge(&mut self, terms: MergeTerms) -> Result<(), ClientError> {
        match self.call(CopyOperation::Merge(terms)).await? {
            Connection::Local(_) => Err(malformed("a local home needs no request").into()),
            Connection::Remote(channel) => self.receive_done(channel).await,
        }
    }

    async fn receive_done(&mut self, mut channel: Box<Channel>) -> Result<(), ClientError> {
        channel.receiver.expect(ArchiveResponse::Done).await?;
        self.peer.idle.put(*channel);
        Ok(())
    }

    /// The source records the damage that this finds.
    pub(crate) async fn verify(&mut self, name: &ObjectName) -> Result<ObjectInfo, ClientError> {
        match self.call(CopyOperation::Verify(name.clone())).await? {
            Connection::Local(store) => Ok(store.verify(self.route.from.copy, name).await?),
            Connection::Remote(mut channel) => {
                let object = channel.receiver.object().await?;
                self.receive_done(channel).await.map(|()| object)
            }
        }
    }

    pub(crate) async fn read(&mut self, wanted: Vec<(ObjectInfo, u64)>) -> Result<Download<'_>, ClientError> {
        Ok(match self.call(CopyOperation::Read(wanted.clone())).await? {
            Connection::Local(store) => Download::Local(Box::new(Outgoing::new(store, &self.route, wanted))),
            Connection::Remote(channel) => self.download(channel),
        })
    }

    pub(crate) async fn read_leftover(&mut self, object: ObjectInfo) -> Result<Download<'_>, ClientError> {
        Ok(match self.call(CopyOperation::ReadLeftover(object.clone())).await? {
            Connection::Local(store) => {
                Download::Local(Box::new(Outgoing::of_leftover(store, self.route.from.copy, object).await?))
            }
            Connection::Remote(channel) => self.download(channel),
        })
    }

    fn download(&mut self, channel: Box<Channel>) -> Download<'_> {
        self.peer.download(channel, Pacer::new(self.route.rate_bytes_per_second).chunk_bytes())
    }

    async fn call(&mut self, operation: CopyOperation) -> Result<Connection, ClientError> {
        let mut connection = self.peer.connect().await?;
        if let Connection::Remote(channel) = &mut connection {
            channel.sender.send(&CopyRequest { id: self.id, generation: self.route.to.copy.generation, operation }).await?;
        }
        Ok(connection)
    }
}

impl Download<'_> {
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Piece>>, ClientError> {
        let (slot, idle, room) = match self {
            Self::Local(outgoing) => return Ok(outgoing.next().await?),
            Self::Remote { channel, idle, chunk_bytes } => (channel, idle, *chunk_bytes),
        };
        let Some(mut channel) = slot.take() else { return Ok(None) };
        let (pieces, is_done) = channel.receiver.pieces(room).await?;
        if is_done {
            idle.put(*channel);
        } else {
            *slot = Some(channel);
        }
        Ok(Some(pieces))
    }
}
