//! The connection to the server that has the other copy.

use bursar_domain::archive::CopyId;
use bursar_net::{Lane, Member};
use bursar_protocol::{ArchiveResponse, Comparison, Listing, MirrorOperation, MirrorRequest};

use super::Linked;
use crate::{
    ClientError,
    channel::{Channel, DIAL_TIMEOUT, Frame, Receiver, malformed},
    store::CopyListing,
};

pub(super) struct Partner {
    channel: Channel,
    from: CopyId,
    to: CopyId,
}

impl Partner {
    pub(super) async fn connect(own: &Linked) -> Result<Self, ClientError> {
        let (other, (dialer, addresses)) = (own.pairing.partner, own.mirrors.0.host.transfer_ports(&own.pairing.addresses));
        let mut first_error = None;
        for address in &addresses {
            match dialer.dial(address, Member::server(other.server.0), None, Lane::Mirror, DIAL_TIMEOUT).await {
                Ok(link) => return Ok(Self { channel: link.into(), from: own.copy(), to: other.copy }),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.map_or(ClientError::NoAddress, ClientError::from))
    }

    pub(super) async fn request(&mut self, operation: MirrorOperation) -> Result<&mut Receiver, ClientError> {
        self.channel.sender.send(&MirrorRequest { from: self.from, to: self.to, operation }).await?;
        Ok(&mut self.channel.receiver)
    }

    pub(super) async fn call(&mut self, operation: MirrorOperation) -> Result<(), ClientError> {
        self.request(operation).await?.expect(ArchiveResponse::Done).await
    }

    pub(super) async fn compare(&mut self, operation: MirrorOperation) -> Result<Comparison, ClientError> {
        let receiver = self.request(operation).await?;
        let Frame::Message(ArchiveResponse::Compared(comparison)) = receiver.response().await? else {
            return Err(malformed("expected a comparison").into());
        };
        receiver.expect(ArchiveResponse::Done).await.map(|()| comparison)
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
