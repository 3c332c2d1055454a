//! Keeps a source and its mirror equal if neither has a journal.
//!
//! ```text
//! listing ──> plan ──> pull
//! ```
//!
//! A mirror deletes an object only if the source has it in its trash, or has recorded its removal. Any other object that only the
//! mirror has was lost at the source, which takes it back.

mod download;
mod plan;
mod pull;

use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, Comparison, Listing, MirrorOperation};

use crate::{
    ClientError,
    mirror::{Linked, Partner},
    store::CopyListing,
};
pub(crate) use plan::digest;
pub(crate) use pull::Pull;

/// For a source. It records removals from now on.
pub(crate) async fn compare(own: &Linked) -> Result<Comparison, ClientError> {
    let mut partner = Partner::connect(own).await?;
    own.store().record_removals(own.copy(), true).await?;
    let listing = own.listing().await?;
    match partner.compare(MirrorOperation::Compare(digest(&listing))).await? {
        Comparison::Equal { .. } => own.acknowledge(Comparison::Equal { removals_until: listing.removals.until() }).await,
        different => Ok(different),
    }
}

/// For a source: has the mirror make a pass.
pub(crate) async fn send(own: &Linked) -> Result<Comparison, ClientError> {
    own.acknowledge(Partner::connect(own).await?.compare(MirrorOperation::Pull).await?).await
}

impl Linked {
    pub(crate) async fn listing(&self) -> Result<CopyListing, ArchiveRefusal> {
        let own = self.clone();
        self.store()
            .in_copy(self.copy(), move |copy| {
                // A repository is not valid until its rollback has ended.
                if own.terms().is_some_and(|terms| terms.rollback.is_some()) {
                    return Err(Code::ServerBusy.because("the repository is being rolled back").into());
                }
                Ok(copy.listing(own.pairing.is_repository)?)
            })
            .await
    }

    async fn acknowledge(&self, comparison: Comparison) -> Result<Comparison, ClientError> {
        if let Comparison::Equal { removals_until: Some(version) } = comparison {
            self.store().forget_removals(self.copy(), version).await?;
        }
        Ok(comparison)
    }
}

impl Partner {
    async fn list(&mut self) -> Result<CopyListing, ClientError> {
        let receiver = self.request(MirrorOperation::List).await?;
        let intact = receiver.listing().await?.objects;
        let Listing { objects: damaged, unreadable } = receiver.listing().await?;
        let removals = receiver.removals().await?;
        receiver.expect(ArchiveResponse::Done).await?;
        Ok(CopyListing { intact, damaged, unreadable, removals })
    }
}
