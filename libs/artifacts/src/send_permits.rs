//! Permits for parts that are in memory until their receiver has read them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use bursar_net::{Member, Role};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The number of parts for all authority nodes, and for all storage servers.
const PARTS_MAX: usize = 64;
/// The number of parts for one machine.
const MEMBER_PARTS_MAX: usize = 4;

/// The permits of a store. A machine that opens many connections and does not read delays only itself, and storage servers never
/// delay authority nodes.
pub(crate) struct SendPermits {
    nodes: Semaphore,
    servers: Semaphore,
    /// The permits of each machine that is connected.
    members: Mutex<BTreeMap<Member, Arc<Semaphore>>>,
}

/// The permits of one machine.
pub(crate) struct MemberPermits<'p> {
    own: Arc<Semaphore>,
    shared: &'p Semaphore,
}

impl Default for SendPermits {
    fn default() -> Self {
        Self { nodes: Semaphore::new(PARTS_MAX), servers: Semaphore::new(PARTS_MAX), members: Mutex::default() }
    }
}

impl SendPermits {
    pub(crate) fn of(&self, member: Member) -> MemberPermits<'_> {
        let shared = match member.role {
            Role::Authority => &self.nodes,
            Role::Server => &self.servers,
        };
        // A panic cannot leave the map inconsistent.
        let mut members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.retain(|_, permits| Arc::strong_count(permits) > 1);
        let own = members.entry(member).or_insert_with(|| Arc::new(Semaphore::new(MEMBER_PARTS_MAX)));
        MemberPermits { own: Arc::clone(own), shared }
    }
}

impl MemberPermits<'_> {
    /// Waits until the next part may be read.
    pub(crate) async fn acquire(&self) -> (SemaphorePermit<'_>, SemaphorePermit<'_>) {
        let own = self.own.acquire().await.expect("the semaphore is never closed");
        (own, self.shared.acquire().await.expect("the semaphore is never closed"))
    }
}
