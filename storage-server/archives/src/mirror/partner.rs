//! The connection to the server that has the other copy, for the released requests.

use bursar_domain::archive::CopyId;
use bursar_protocol::{ArchiveResponse, Comparison, Listing, MirrorOperation, MirrorRequest};

use super::Linked;
use crate::{
    ClientError,
    channel::{Channel, Receiver},
    store::CopyListing,
    sync::Connection,
};

pub(super) struct Partner {
    channel: Channel,
    from: CopyId,
    to: CopyId,
}

impl Partner {
    pub(super) async fn connect(own: &Linked) -> Result<Self, ClientError> {
        let Connection::Remote(channel) = own.peer().connect().await? else {
            unreachable!("the partner is reached by its addresses")
        };
        Ok(Self { channel: *channel, from: own.copy(), to: own.pairing.partner.copy })
    }

    pub(super) async fn request(&mut self, operation: MirrorOperation) -> Result<&mut Receiver, ClientError> {
        self.channel.sender.send(&MirrorRequest { from: self.from, to: self.to, operation }).await?;
        Ok(&mut self.channel.receiver)
    }

    pub(super) async fn call(&mut self, operation: MirrorOperation) -> Result<(), ClientError> {
        self.request(operation).await?.expect(ArchiveResponse::Done).await
    }

    pub(super) async fn compare(&mut self, operation: MirrorOperation) -> Result<Comparison, ClientError> {
        self.request(operation).await?.comparison().await
    }

    pub(super) async fn list(&mut self) -> Result<CopyListing, ClientError> {
        let receiver = self.request(MirrorOperation::List).await?;
        let intact = receiver.listing().await?.objects;
        let Listing { objects: damaged, unreadable } = receiver.listing().await?;
        let removals = receiver.removals().await?;
        receiver.expect(ArchiveResponse::Done).await?;
        Ok(CopyListing { intact, damaged, unreadable, removals })
    }
}
