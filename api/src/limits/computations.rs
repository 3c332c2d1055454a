//! Reads that visit many objects. They run outside the async threads, and only a few at a time.

use std::sync::Arc;

use bursar_domain::Rejection;
use bursar_net::JobLost;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout_at},
};

use crate::{api::Service, http::failure::Failure};

/// Computations of one kind that a node runs at the same time. Each can occupy a core for a second.
const CONCURRENT_MAX: usize = 2;

/// The permits for one kind of computation.
pub(crate) struct Computations {
    permits: Arc<Semaphore>,
    /// What the limit counts, for its error.
    counted: &'static str,
}

impl Computations {
    pub(crate) fn new(counted: &'static str) -> Self {
        Self { permits: Arc::new(Semaphore::new(CONCURRENT_MAX)), counted }
    }
}

impl Service {
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        kind: &Computations,
        deadline: Instant,
        work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let permit = timeout_at(deadline, Arc::clone(&kind.permits).acquire_owned()).await;
        let permit = permit.map_err(|_elapsed| Failure::at_limit(CONCURRENT_MAX, kind.counted))?;
        let work = move || {
            // The work continues if the client disconnects, so it keeps the permit itself.
            let _permit = permit;
            work()
        };
        self.blocking.run(work).await.map_err(|JobLost| Failure::refused(&Rejection::Internal, &self.authority.latest()))?
    }
}
