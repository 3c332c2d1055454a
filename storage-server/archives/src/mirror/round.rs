//! One round of work on a source or a mirror: a repair if the copy is damaged, and then what its role requires.

use std::time::Duration;

use bursar_domain::{
    archive::{CopyId, Generation},
    mirror::{self, Role},
};
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusalCode as Code, Comparison};
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::{Mirrors, Repaired};
use crate::{ArchiveStore, ClientError};

/// How often a round or a waiting copy looks at the time window.
pub(super) const WINDOW_INTERVAL: Duration = Duration::from_secs(5);
/// A repair starts again for each object that turns out to be damaged in the other copy, too.
const REPAIR_ATTEMPTS_MAX: usize = 10;

/// What a round must do.
#[derive(Clone, Copy)]
pub(super) struct Needs {
    pub repair: bool,
    pub check: bool,
    /// Or the rebuild, or the failback.
    pub pass: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The copy needed nothing, or is a mirror.
    Done,
    /// The mirror has all that the source had at the start of the round.
    CaughtUp,
    /// The same, but it has yet to delete objects.
    DeletionsDeferred,
    /// The source needs a pass.
    Behind,
    WindowClosed,
    /// The ledger has yet to end the rebuild.
    Rebuilt,
    /// The ledger has yet to end the failback with this seal.
    TakenBack(Generation),
}

pub(super) struct Round<'r> {
    pub mirrors: &'r Mirrors,
    pub store: &'r ArchiveStore,
    pub copy: CopyId,
}

impl Round<'_> {
    pub(super) async fn run(&self, role: Role, needs: Needs) -> Result<Outcome, ClientError> {
        let Self { mirrors, copy, .. } = *self;
        if needs.repair {
            mirrors.repair_and_report(copy).await;
        }
        match role {
            Role::Mirror | Role::HandingBack if needs.check => mirrors.announce(copy).await.map(|()| Outcome::Done),
            Role::Rebuilding if needs.pass => {
                self.store.create(copy).await?;
                mirrors.take_back(copy).await?;
                bursar_net::point!("mirror.rebuilt");
                mirrors.0.host.report_mirror(copy, mirror::Report::Rebuilt);
                Ok(Outcome::Rebuilt)
            }
            Role::TakingBack if needs.pass => {
                // The failback can have ended during the repair.
                let link = mirrors.link(copy);
                let pairing = link.as_ref().and_then(|link| link.pairing.as_ref()).filter(|pairing| pairing.role == role);
                let Some(seal) = pairing.and_then(|pairing| pairing.seal) else { return Ok(Outcome::Done) };
                // The device can have stored an object in the other copy after it has deleted it here.
                self.store.record_removals(copy, false).await?;
                mirrors.take_back(copy).await?;
                Ok(Outcome::TakenBack(seal))
            }
            Role::Source if needs.check => {
                let is_equal = matches!(mirrors.compare(copy).await?, Comparison::Equal { .. });
                Ok(if is_equal { Outcome::CaughtUp } else { Outcome::Behind })
            }
            Role::Source if needs.pass => tokio::select! {
                biased;
                () = self.window_closed() => Ok(Outcome::WindowClosed),
                outcome = self.pass() => outcome,
            },
            Role::Source | Role::Rebuilding | Role::Mirror | Role::TakingBack | Role::HandingBack => Ok(Outcome::Done),
        }
    }

    async fn pass(&self) -> Result<Outcome, ClientError> {
        let Self { mirrors, copy, .. } = *self;
        let mut comparison = mirrors.send(copy).await?;
        if comparison == Comparison::SourceLacksObjects {
            warn!(%copy, "the mirror has objects that its source has lost, taking them back");
            mirrors.take_back(copy).await?;
            comparison = mirrors.send(copy).await?;
        }
        match comparison {
            Comparison::Equal { .. } => Ok(Outcome::CaughtUp),
            Comparison::DeletionsDeferred => Ok(Outcome::DeletionsDeferred),
            Comparison::Different | Comparison::SourceLacksObjects => {
                Err(Code::ServerBusy.because("the two copies still differ after the pass").into())
            }
        }
    }

    async fn window_closed(&self) {
        while self.mirrors.0.host.mirror_window().is_none_or(|window| window.includes(self.mirrors.now())) {
            sleep(WINDOW_INTERVAL).await;
        }
    }
}

impl Mirrors {
    /// The ledger raises the alert if the repair is stuck, or makes no progress for a while.
    #[doc(hidden)]
    #[boxed]
    pub async fn repair_and_report(&self, copy: CopyId) {
        for _ in 0..REPAIR_ATTEMPTS_MAX {
            match self.repair(copy).await {
                Ok(Repaired { objects, is_stuck }) => {
                    if let Some(objects) = &objects {
                        info!(%copy, objects = objects.count, "repaired objects from the other copy");
                    }
                    return self.0.host.report_mirror(copy, mirror::Report::Repair { repaired: objects, is_stuck });
                }
                Err(error) if error.code() == Some(Code::ObjectDamaged) => {}
                Err(error) => return debug!(%copy, %error, "cannot repair from the other copy, retrying"),
            }
        }
    }
}
