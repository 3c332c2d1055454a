//! One round of work on a source or a mirror: a repair if the copy is damaged, and then what its role requires.

use std::{future::pending, time::Duration};

use bursar_archives::{ArchiveStore, ClientError, Repaired};
use bursar_domain::{
    Timestamp,
    archive::{CopyId, Report},
    mirror::{self, Role},
};
use bursar_protocol::{ArchiveRefusalCode as Code, Comparison};
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::Archives;

/// How often a round or a waiting copy looks at the time window.
pub(super) const WINDOW_INTERVAL: Duration = Duration::from_secs(5);
/// A repair starts again for each object that turns out to be damaged in the other copy, too.
const REPAIR_ATTEMPTS_MAX: usize = 10;

/// What a round must do.
#[derive(Clone, Copy)]
pub(super) struct Needs {
    pub repair: bool,
    pub check: bool,
    /// Or the rebuild.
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
}

pub(super) struct Round<'r> {
    pub archives: &'r Archives,
    pub store: &'r ArchiveStore,
    pub copy: CopyId,
}

impl Round<'_> {
    pub(super) async fn run(&self, role: Role, needs: Needs) -> Result<Outcome, ClientError> {
        let (mirrors, copy) = (&self.archives.mirrors, self.copy);
        if needs.repair {
            self.repair().await;
        }
        match role {
            Role::Mirror if needs.check => mirrors.announce(copy).await.map(|()| Outcome::Done),
            Role::Rebuilding if needs.pass => {
                self.store.create(copy).await?;
                mirrors.take_back(copy).await?;
                bursar_net::point!("mirror.rebuilt");
                self.report(mirror::Report::Rebuilt);
                Ok(Outcome::Rebuilt)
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
            Role::Source | Role::Rebuilding | Role::Mirror => Ok(Outcome::Done),
        }
    }

    async fn pass(&self) -> Result<Outcome, ClientError> {
        let (mirrors, copy) = (&self.archives.mirrors, self.copy);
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
        loop {
            let Some(fleet) = self.archives.stores.fleet() else { return pending().await };
            let now = Timestamp(self.archives.clock.now_unix_ms());
            if fleet.tasks.mirror_schedule.window.is_some_and(|window| !window.includes(now)) {
                return;
            }
            drop(fleet);
            sleep(WINDOW_INTERVAL).await;
        }
    }

    /// The ledger raises the alert if the repair is stuck, or makes no progress for a while.
    pub(super) async fn repair(&self) {
        let copy = self.copy;
        for _ in 0..REPAIR_ATTEMPTS_MAX {
            match self.archives.mirrors.repair(copy).await {
                Ok(Repaired { objects, is_stuck }) => {
                    if let Some(objects) = &objects {
                        info!(%copy, objects = objects.count, "repaired objects from the other copy");
                    }
                    return self.report(mirror::Report::Repair { repaired: objects, is_stuck });
                }
                Err(error) if error.code() == Some(Code::ObjectDamaged) => {}
                Err(error) => return debug!(%copy, %error, "cannot repair from the other copy, retrying"),
            }
        }
    }

    fn report(&self, report: mirror::Report) {
        self.archives.reports.queue(Report::Mirror { copy: self.copy, report });
    }
}
