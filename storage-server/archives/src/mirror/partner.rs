//! The connection to the server that has the other copy, for the released requests.

use bursar_domain::archive::CopyId;
use bursar_protocol::{ArchiveResponse, Comparison, MirrorOperation, MirrorRequest};

use super::Linked;
use crate::{
    ClientError,
    channel::{Channel, Receiver},
    sync::Connection,
};

pub(crate) struct Partner {
    channel: Channel,
    from: CopyId,
    to: CopyId,
}

impl Partner {
    pub(crate) async fn connect(own: &Linked) -> Result<Self, ClientError> {
        let Connection::Remote(channel) = own.peer().connect().await? else {
            unreachable!("the partner is reached by its addresses")
        };
        Ok(Self { channel: *channel, from: own.copy(), to: own.pairing.partner.copy })
    }

    pub(crate) async fn request(&mut self, operation: MirrorOperation) -> Result<&mut Receiver, ClientError> {
        self.channel.sender.send(&MirrorRequest { from: self.from, to: self.to, operation }).await?;
        Ok(&mut self.channel.receiver)
    }

    pub(crate) async fn call(&mut self, operation: MirrorOperation) -> Result<(), ClientError> {
        self.request(operation).await?.expect(ArchiveResponse::Done).await
    }

    pub(crate) async fn compare(&mut self, operation: MirrorOperation) -> Result<Comparison, ClientError> {
        self.request(operation).await?.comparison().await
    }
}
