//! Repairs the damaged archives of one store point from their own files, and from the copies that moves have left behind.

use std::{collections::BTreeMap, time::Duration};

use bursar_domain::{
    MoveId,
    archive::{CopyId, Damage},
};
use bursar_protocol::{ARCHIVES_PER_PAGE, Leftover, LeftoverQuery};
use tokio::{sync::watch, time::timeout};
use tracing::{info, warn};

use super::{Scheduler, jobs::JobError};
use crate::{ArchiveStore, Host, Pair, repair};

/// While damage remains, a leftover can come online, or a failed move can leave a new one.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Damage that was unrepairable is tried again after this many rounds, because an operator may have removed a file in the way.
const ROUNDS_TO_FORGET: usize = 10;

pub(super) async fn run(scheduler: &Scheduler, store: &ArchiveStore, mut damage_found: watch::Receiver<()>) -> ! {
    let mut repairer = Repairer { scheduler, store, rounds: 0, unrepairable: BTreeMap::new() };
    loop {
        repairer.round().await;
        if store.known_damage().is_empty() {
            let _outlives_this_task = damage_found.changed().await;
        } else {
            let _elapsed = timeout(RETRY_INTERVAL, damage_found.changed()).await;
        }
    }
}

struct Repairer<'r> {
    scheduler: &'r Scheduler,
    store: &'r ArchiveStore,
    rounds: usize,
    /// Damage that a leftover could not repair, or without one, the own files. It is tried again when the damage changes.
    unrepairable: BTreeMap<(CopyId, Option<MoveId>), Damage>,
}

impl Repairer<'_> {
    async fn round(&mut self) {
        let damaged = self.store.known_damage();
        self.unrepairable
            .retain(|(home, _), damage| damaged.get(home) == Some(damage) && !self.rounds.is_multiple_of(ROUNDS_TO_FORGET));
        for (copy, damage) in &damaged {
            if !self.unrepairable.contains_key(&(*copy, None)) && self.store.repair_locally(*copy).await == 0 {
                self.unrepairable.insert((*copy, None), damage.clone());
            }
        }
        for homes in damaged.keys().copied().collect::<Vec<_>>().chunks(ARCHIVES_PER_PAGE) {
            let found = self.scheduler.reports.leftovers(LeftoverQuery::OfHomes(homes.to_vec())).await;
            let found = found.inspect_err(|error| warn!(error, "cannot look for leftovers of damaged archives, retrying"));
            for pair in found.unwrap_or_default().into_iter().filter_map(pair_of) {
                let (key, copy) = ((pair.home.copy, Some(pair.id)), pair.home.copy);
                let Some(damage) = damaged.get(&copy).filter(|_| !self.unrepairable.contains_key(&key)) else { continue };
                match self.repair(pair).await {
                    Ok(0) => _ = self.unrepairable.insert(key, damage.clone()),
                    Ok(objects) => info!(%copy, objects, leftover = %pair.leftover.copy, "repaired objects from a leftover"),
                    Err(error) => warn!(%copy, leftover = %pair.leftover.copy, %error, "cannot repair from a leftover, retrying"),
                }
            }
        }
        self.rounds += 1;
    }

    async fn repair(&self, pair: Pair) -> Result<u64, JobError> {
        let leftover = self.scheduler.stores.reach(pair.leftover, self.rounds)?;
        Ok(repair(pair, leftover, self.store).await?)
    }
}

/// `None` if the archive has no home.
pub(super) fn pair_of(Leftover { id, location, archive }: Leftover) -> Option<Pair> {
    archive.home().map(|home| Pair { id, leftover: location, home })
}
