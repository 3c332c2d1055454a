//! Indexes of the servers, and totals for each destination, so that a write does not scan the fleet.
//!
//! They are derived from the tables: neither stored nor part of the digest. Servers and store points must therefore be changed
//! only with the methods of [`Tables`] in this file.

use imbl::{OrdMap, OrdSet};

use crate::{
    hash::Hash,
    ids::ServerGuid,
    nouns::{DestinationId, ServerId, StorePointId, Tables},
    state::State,
    store_point::{self, StorePoint},
};

use super::{Condition, Server};

/// A value by which servers are found. Several servers can share one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ServerKey {
    Destination(DestinationId),
    /// The [comparison key](crate::Name::comparison_key) of the name.
    Name(String),
    Secret(Hash),
    /// The current identity, or a former one.
    Identity(ServerGuid),
}

/// The servers of a destination that are not removed, and their store points that are not retired.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DestinationTotals {
    pub(crate) servers: u64,
    pub(crate) offline_servers: u64,
    pub(crate) store_points: u64,
    pub(crate) accepting_store_points: u64,
    pub(crate) unsurveyed_store_points: u64,
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerIndex {
    /// Includes removed servers.
    keys: OrdSet<(ServerKey, ServerId)>,
    /// Only destinations with servers, so that a rebuilt index is equal.
    totals: OrdMap<DestinationId, DestinationTotals>,
}

/// The servers with a key, by id. Includes removed servers.
pub(crate) fn with_key(state: &State, key: ServerKey) -> impl Iterator<Item = &Server> {
    state.tables.server_index.ids(key).filter_map(move |id| state.servers().get(id)).map(|server| &**server)
}

/// The server whose current or former identity this is, even if it was removed.
pub fn with_identity(state: &State, guid: ServerGuid) -> Option<&Server> {
    with_key(state, ServerKey::Identity(guid)).next()
}

impl ServerIndex {
    /// Builds the index from the rows.
    pub(crate) fn of(tables: &Tables) -> Self {
        let mut index = Self::default();
        for server in tables.servers.iter() {
            index.replace_keys(server.id, Vec::new(), keys(server));
            if server.is_present() {
                index.replace_share(server.destination, DestinationTotals::default(), tables.share_of(server));
            }
        }
        index
    }

    /// The ids of the servers with a key, in order. Includes removed servers.
    pub(crate) fn ids(&self, key: ServerKey) -> impl Iterator<Item = ServerId> {
        self.keys.range((key.clone(), ServerId(0))..=(key, ServerId(u64::MAX))).map(|(_, id)| *id)
    }

    pub(crate) fn totals(&self, destination: DestinationId) -> DestinationTotals {
        self.totals.get(&destination).copied().unwrap_or_default()
    }

    fn replace_keys(&mut self, server: ServerId, before: Vec<ServerKey>, after: Vec<ServerKey>) {
        // Most changes keep the keys. The index then stays shared with former versions of the state.
        if before == after {
            return;
        }
        for key in before {
            self.keys.remove(&(key, server));
        }
        for key in after {
            self.keys.insert((key, server));
        }
    }

    /// Replaces what a server or a store point contributes to the totals of a destination.
    fn replace_share(&mut self, destination: DestinationId, before: DestinationTotals, after: DestinationTotals) {
        if before == after {
            return;
        }
        // Saturating, because applying an event must not fail. The invariants report wrong totals.
        let totals = self.totals(destination).combine(after, u64::saturating_add).combine(before, u64::saturating_sub);
        if totals == DestinationTotals::default() {
            self.totals.remove(&destination);
        } else {
            self.totals.insert(destination, totals);
        }
    }
}

fn keys(server: &Server) -> Vec<ServerKey> {
    let mut keys = vec![
        ServerKey::Destination(server.destination),
        ServerKey::Name(server.name.comparison_key()),
        ServerKey::Secret(server.secret),
        ServerKey::Identity(server.facts.guid),
    ];
    keys.extend(server.former.iter().copied().map(ServerKey::Identity));
    keys
}

impl DestinationTotals {
    /// Without its store points.
    fn of_server(server: &Server) -> Self {
        Self { servers: 1, offline_servers: u64::from(server.condition == Condition::Offline), ..Self::default() }
    }

    fn of_store_point(store_point: &StorePoint) -> Self {
        Self {
            store_points: u64::from(store_point.is_present()),
            accepting_store_points: u64::from(store_point.is_accepting()),
            unsurveyed_store_points: u64::from(store_point.is_present() && store_point.awaits_survey()),
            ..Self::default()
        }
    }

    fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            servers: combine(self.servers, other.servers),
            offline_servers: combine(self.offline_servers, other.offline_servers),
            store_points: combine(self.store_points, other.store_points),
            accepting_store_points: combine(self.accepting_store_points, other.accepting_store_points),
            unsurveyed_store_points: combine(self.unsurveyed_store_points, other.unsurveyed_store_points),
        }
    }
}

impl Tables {
    /// Inserts or replaces a server.
    pub(crate) fn put_server(&mut self, server: Server) {
        self.index_server(server.id, Some(&server));
        self.servers.put(server);
    }

    /// Changes the server with this id, if it exists.
    pub(crate) fn change_server(&mut self, id: ServerId, change: impl FnOnce(&mut Server)) {
        if let Some(server) = self.servers.get(id) {
            let mut server = Server::clone(server);
            change(&mut server);
            self.put_server(server);
        }
    }

    pub(crate) fn remove_server(&mut self, id: ServerId) {
        self.index_server(id, None);
        self.servers.remove(id);
    }

    /// Inserts or replaces a store point. It never moves to another server.
    pub(crate) fn put_store_point(&mut self, store_point: StorePoint) {
        if let Some(server) = self.servers.get(store_point.server).filter(|server| server.is_present()) {
            let before = self.store_points.get(store_point.id).map(|row| DestinationTotals::of_store_point(row));
            let after = DestinationTotals::of_store_point(&store_point);
            self.server_index.replace_share(server.destination, before.unwrap_or_default(), after);
        }
        self.store_points.put(store_point);
    }

    /// Changes the store point with this id, if it exists.
    pub(crate) fn change_store_point(&mut self, id: StorePointId, change: impl FnOnce(&mut StorePoint)) {
        if let Some(store_point) = self.store_points.get(id) {
            let mut store_point = StorePoint::clone(store_point);
            change(&mut store_point);
            self.put_store_point(store_point);
        }
    }

    /// Updates the index for a server whose row is about to become `after`.
    fn index_server(&mut self, id: ServerId, after: Option<&Server>) {
        let before = self.servers.get(id).cloned();
        let before = before.as_deref();
        self.server_index.replace_keys(id, before.map(keys).unwrap_or_default(), after.map(keys).unwrap_or_default());
        match (before.filter(|server| server.is_present()), after.filter(|server| server.is_present())) {
            // Its store points count as before.
            (Some(before), Some(after)) if before.destination == after.destination => {
                let (former, share) = (DestinationTotals::of_server(before), DestinationTotals::of_server(after));
                self.server_index.replace_share(after.destination, former, share);
            }
            (before, after) => {
                if let Some(before) = before {
                    let share = self.share_of(before);
                    self.server_index.replace_share(before.destination, share, DestinationTotals::default());
                }
                if let Some(after) = after {
                    let share = self.share_of(after);
                    self.server_index.replace_share(after.destination, DestinationTotals::default(), share);
                }
            }
        }
    }

    /// What a server and its store points contribute to the totals of its destination.
    fn share_of(&self, server: &Server) -> DestinationTotals {
        let shares = store_point::of_server_in(&self.store_points, server.id).map(DestinationTotals::of_store_point);
        shares.fold(DestinationTotals::of_server(server), |sum, share| sum.combine(share, u64::saturating_add))
    }
}
