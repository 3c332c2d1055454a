//! Past versions of the state, for reads with `as_of`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bursar_domain::{Cursor, Revision, State};
use bursar_net::Shutdown;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout_at},
};

use crate::{
    backends::authority::{Authority, BelowFloor, JournalError, StateAtError},
    http::failure::Failure,
};

/// How long an unused version is cached.
const CACHE_DURATION: Duration = Duration::from_secs(60);

/// Builds past versions of the state from the journal, and caches a few of them.
#[derive(Clone)]
pub(crate) struct PastVersions {
    versions: Arc<Mutex<BTreeMap<Revision, Version>>>,
    /// The maximum number of versions that are being built or cached.
    versions_max: usize,
    /// Ends the tasks that expire cached versions.
    shutdown: Shutdown,
}

/// The result of building a version, or `None` while it is in progress.
type BuildResult = Option<Result<Arc<State>, StateAtError>>;

struct Version {
    result: watch::Receiver<BuildResult>,
    last_used: Instant,
}

impl PastVersions {
    pub(crate) fn new(versions_max: usize, shutdown: Shutdown) -> Self {
        Self { versions: Arc::default(), versions_max, shutdown }
    }

    /// The state at a cursor that the journal of this node covers. Concurrent requests for the same version share one build.
    pub(crate) async fn state_at(
        &self,
        authority: &Arc<dyn Authority>,
        cursor: Cursor,
        deadline: Instant,
    ) -> Result<Arc<State>, Failure> {
        let mut result = self.version(authority, cursor.revision)?;
        match timeout_at(deadline, result.wait_for(Option::is_some)).await {
            Ok(Ok(result)) => result.clone().expect("waited until the build was complete").map_err(|error| match error {
                StateAtError::BelowFloor(BelowFloor { floor, .. }) => Failure::gone(cursor, Cursor { revision: floor, ..cursor }),
                error => JournalError(error.to_string()).into(),
            }),
            Ok(Err(_)) => Err(JournalError("building a past version was aborted".into()).into()),
            // The build continues, so a retry finds the version in the cache.
            Err(_elapsed) => Err(Failure::overloaded("Building the past version takes longer than the request timeout.")),
        }
    }

    fn version(&self, authority: &Arc<dyn Authority>, revision: Revision) -> Result<watch::Receiver<BuildResult>, Failure> {
        let mut versions = self.versions();
        if let Some(version) = versions.get_mut(&revision) {
            version.last_used = Instant::now();
            return Ok(version.result.clone());
        }
        if versions.len() >= self.versions_max {
            let settled = versions.iter().filter(|(_, version)| version.is_settled());
            let oldest = settled.min_by_key(|(_, version)| version.last_used).map(|(revision, _)| *revision);
            let oldest = oldest.ok_or_else(|| Failure::at_limit(self.versions_max, "past versions that are being built"))?;
            versions.remove(&oldest);
        }
        let (sender, result) = watch::channel(None);
        versions.insert(revision, Version { result: result.clone(), last_used: Instant::now() });
        bursar_net::tasks::spawn(self.clone().build(Arc::clone(authority), revision, sender));
        Ok(result)
    }

    /// Builds a version, and removes it from the cache once it has not been used for some time.
    async fn build(self, authority: Arc<dyn Authority>, revision: Revision, sender: watch::Sender<BuildResult>) {
        let result = authority.state_at(revision).await;
        let failed = result.is_err();
        sender.send_replace(Some(result));
        if failed {
            self.versions().remove(&revision);
            return;
        }
        while let Some(until) = self.cached_until(revision) {
            tokio::select! {
                () = sleep_until(until) => {}
                () = self.shutdown.requested() => return,
            }
        }
    }

    /// The time until which a version is cached, or `None` if it was removed.
    fn cached_until(&self, revision: Revision) -> Option<Instant> {
        let mut versions = self.versions();
        // A version that is being built again expires with the task that builds it.
        let until = versions.get(&revision).filter(|version| version.is_settled())?.last_used + CACHE_DURATION;
        if until > Instant::now() {
            return Some(until);
        }
        versions.remove(&revision);
        None
    }

    fn versions(&self) -> MutexGuard<'_, BTreeMap<Revision, Version>> {
        // Every change of the map is a single operation, so it is consistent even after a panic.
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Version {
    /// Whether the build has completed or was aborted.
    fn is_settled(&self) -> bool {
        self.result.borrow().is_some() || self.result.has_changed().is_err()
    }
}
