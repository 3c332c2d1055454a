//! The requests of a move's target.

use bursar_domain::ServerId;
use bursar_protocol::{ArchiveRefusalCode as Code, ArchiveResponse, CopyOperation, CopyRequest};

use super::{ArchiveService, End};
use crate::{
    channel::Channel,
    copy::{Outgoing, Piece},
};

impl ArchiveService {
    pub(super) async fn answer_peer(&self, peer: ServerId, channel: &mut Channel) -> Result<(), End> {
        let CopyRequest { id, generation, operation } = channel.receiver.request().await?;
        let route = self.host.active_move(id).filter(|route| route.to.copy.generation == generation && route.to.server == peer);
        // The projection of the target can be ahead of this one.
        let route = route.ok_or_else(|| Code::ServerBusy.because(format!("{} has no active {id} to {peer}", self.server)))?;
        let (store, copy, sender) = (self.store_point(route.from)?.store, route.from.copy, &mut channel.sender);
        match operation {
            CopyOperation::List => {
                let listing = sender.during(store.list(copy)).await??;
                sender.send_pages(listing).await?;
            }
            CopyOperation::Seal => sender.during(store.seal(copy, generation)).await??,
            CopyOperation::Read(wanted) => {
                let mut outgoing = Outgoing::new(store, &route, wanted);
                while let Some(pieces) = sender.during(outgoing.next()).await?? {
                    for piece in pieces {
                        match piece {
                            Piece::Object(object) => sender.feed(&ArchiveResponse::Object(object))?,
                            Piece::Data(bytes) => sender.feed_data(bytes)?,
                        }
                    }
                }
            }
            CopyOperation::Verify(name) => {
                let object = sender.during(store.verify(copy, &name)).await??;
                sender.feed(&ArchiveResponse::Object(object))?;
            }
        }
        Ok(sender.send(&ArchiveResponse::Done).await?)
    }
}
