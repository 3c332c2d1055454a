//! What a destination loses when one of its storage servers stops.

use std::collections::BTreeMap;

use crate::{
    nouns::{DestinationId, ServerId},
    state::State,
    store_point::{self, OfflineReason, StorePoint},
};

use super::{Condition, Server};

/// The effect of stopping a server on its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopEffect {
    /// None: the server is not online.
    NotOnline,
    /// None: the server has no usable store points.
    Idle,
    /// The destination has no other server online, or no other server at all.
    StopsDestination { has_others: bool },
    /// No other server of the destination that is online accepts backups.
    StopsBackups,
    /// No other server of the destination that is online has a usable store point.
    StopsArchives,
    /// Other servers of the destination stay online.
    OthersOnline { others: usize },
}

impl StopEffect {
    /// Whether the destination is interrupted, although it has another server that could prevent this.
    pub const fn is_avoidable_outage(self) -> bool {
        matches!(self, Self::StopsDestination { has_others: true } | Self::StopsBackups | Self::StopsArchives)
    }
}

/// The working servers of all destinations, counted once, so that checking all servers takes linear time.
pub struct Redundancy<'s> {
    state: &'s State,
    destinations: BTreeMap<DestinationId, ServerCounts>,
}

#[derive(Clone, Copy, Default)]
struct ServerCounts {
    present: usize,
    online: usize,
    /// Online, with a store point that accepts backups.
    accepting: usize,
    /// Online, with a usable store point.
    usable: usize,
}

impl<'s> Redundancy<'s> {
    pub fn of(state: &'s State) -> Self {
        Self::without(state, |_| false)
    }

    /// Like [`Self::of`], but servers that are about to stop count as offline already.
    pub fn without(state: &'s State, is_stopping: impl Fn(ServerId) -> bool) -> Self {
        let mut destinations = BTreeMap::<_, ServerCounts>::new();
        for server in state.servers().iter().filter(|server| server.is_present()) {
            let counts = destinations.entry(server.destination).or_default();
            counts.present += 1;
            if server.condition == Condition::Online && !is_stopping(server.id) {
                counts.online += 1;
                counts.accepting += usize::from(accepts_backups(state, server));
                counts.usable += usize::from(usable_store_points(state, server).next().is_some());
            }
        }
        Self { state, destinations }
    }

    /// The effect of stopping one more server.
    pub fn stop_effect(&self, server: &Server) -> StopEffect {
        let counts = self.destinations.get(&server.destination).copied().unwrap_or_default();
        if server.condition != Condition::Online {
            StopEffect::NotOnline
        } else if usable_store_points(self.state, server).next().is_none() {
            StopEffect::Idle
        } else if counts.online <= 1 {
            StopEffect::StopsDestination { has_others: counts.present > 1 }
        } else if counts.accepting <= 1 && accepts_backups(self.state, server) {
            StopEffect::StopsBackups
        } else if counts.usable <= 1 {
            StopEffect::StopsArchives
        } else {
            StopEffect::OthersOnline { others: counts.online - 1 }
        }
    }
}

fn accepts_backups(state: &State, server: &Server) -> bool {
    store_point::of_server(state, server.id).any(StorePoint::is_accepting)
}

/// The store points of a server from which archives can at least be restored.
pub fn usable_store_points<'s>(state: &'s State, server: &Server) -> impl Iterator<Item = &'s StorePoint> {
    store_point::of_server(state, server.id).filter(|row| {
        matches!(row.condition, store_point::Condition::Online | store_point::Condition::Offline(OfflineReason::ReadOnly))
    })
}
