//! Keeps the files of releases on this node in line with the ledger.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
    time::Duration,
};

use bursar_artifacts::{Artifact, TransferError};
use bursar_domain::{Hash, State, release::Release};
use bursar_fleet::is_needed;
use bursar_macros::boxed;
use tokio::time::sleep;
use tracing::warn;

use crate::services::releases::{FetchError, ReleaseStore, artifact};

/// Delay after the first round in which not all missing files were fetched; doubled after each further round, up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

/// What the known releases require of this node.
#[derive(Debug, Default, PartialEq, Eq)]
struct Retention {
    /// The files that the node must have.
    needed: BTreeMap<Hash, Artifact>,
    /// The files of withdrawn releases that it must delete. It keeps unknown files: this state may lack a release whose files
    /// this node alone has.
    unneeded: BTreeSet<Hash>,
}

impl Retention {
    fn of(state: &State) -> Self {
        let (needed, withdrawn): (Vec<_>, Vec<_>) = state.releases().iter().partition(|release| is_needed(state, release));
        let needed = artifacts_of(needed);
        let unneeded = artifacts_of(withdrawn).into_keys().filter(|sha256| !needed.contains_key(sha256)).collect();
        Self { needed, unneeded }
    }
}

/// Fetches the missing files whenever other ones are needed, and deletes those that are not needed any more.
#[boxed]
pub(crate) async fn replicate(store: &ReleaseStore) -> ! {
    // Before feature level 3 there are no releases. From then on, all nodes know `Lane::Files`.
    let mut retention = Retention::default();
    loop {
        if let Err(error) = store.artifacts.delete(&retention.unneeded).await {
            warn!(%error, "cannot delete the files of withdrawn releases, retrying after the next change of releases");
        }
        let fetching = async {
            fetch_all(store, &retention.needed).await;
            pending::<Retention>().await
        };
        let next = tokio::select! {
            next = retention_other_than(store, &retention) => next,
            next = fetching => next,
        };
        retention = next;
    }
}

/// Waits until the releases require something else. Never returns after the node has stopped.
async fn retention_other_than(store: &ReleaseStore, known: &Retention) -> Retention {
    let mut seen = None;
    let changed = store.node.wait_for_state(|state| {
        // Everything that `is_needed` depends on. Most revisions change none of it.
        let digests =
            [state.releases().digest(), state.upgrades().digest(), state.authority_nodes().digest(), state.servers().digest()];
        (seen.replace(digests) != Some(digests)).then(|| Retention::of(state)).filter(|next| next != known)
    });
    match changed.await {
        Some(next) => next,
        None => pending().await,
    }
}

/// Fetches files until all are complete.
async fn fetch_all(store: &ReleaseStore, needed: &BTreeMap<Hash, Artifact>) {
    let (mut reported, mut delay) = (BTreeSet::new(), RETRY_DELAY);
    loop {
        let mut are_complete = true;
        for artifact in needed.values() {
            let Err(error) = store.fetch(artifact).await else { continue };
            are_complete = false;
            if let FetchError::Transfer(TransferError::Store(error)) = error
                && reported.insert(artifact.sha256)
            {
                warn!(%error, "cannot store a release file, retrying");
            }
        }
        if are_complete {
            return;
        }
        sleep(delay).await;
        delay = (delay * 2).min(RETRY_DELAY_MAX);
    }
}

fn artifacts_of(releases: Vec<&Arc<Release>>) -> BTreeMap<Hash, Artifact> {
    let files = releases.into_iter().flat_map(|release| &release.terms.files);
    files.map(|file| (file.sha256, artifact(file))).collect()
}
