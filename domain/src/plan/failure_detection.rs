//! Detects storage servers that do not answer.
//!
//! A server is considered offline if the leader received no message from it for a whole detection window. The window starts
//! again for every server when a leader is elected, and when the leader itself was paused. A change of leader or a pause of its
//! machine therefore raises no false alerts, and a failed server is detected within the window plus one check interval.
//!
//! A large fleet can need more than a window to reconnect. While many servers are returning, the window keeps starting again.
//!
//! Times are milliseconds of the leader's monotonic clock. Only the end of a maintenance is ledger time.

use std::collections::BTreeMap;

use crate::{
    ids::ServerGuid,
    nouns::{Command, ServerId},
    server::{self, Condition, Intent, Server},
    state::State,
    time::Timestamp,
};

/// The default detection window, in milliseconds.
pub const WINDOW_MS: u64 = 15_000;

/// If this many servers return between two checks, others are probably still waiting for their turn.
const MANY_SERVERS: usize = 20;
/// For this many windows after an interruption, returning servers can delay the detection of the others.
const RECONNECTION_WINDOWS: u64 = 3;

/// The messages that the leader received, as of its last check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatMonitor {
    /// The detection window: a server that is silent for longer is considered offline.
    window_ms: u64,
    /// The start of the period in which the leader could receive messages without interruption.
    receiving_since_ms: u64,
    /// The end of the last interruption. Unlike the time above, returning servers do not change it.
    resumed_ms: u64,
    /// The servers that sent their first message after that interruption since the last check.
    returned: usize,
    /// The time of the last check.
    checked_ms: u64,
    /// The identity and time of the last message of each server.
    last_heartbeats: BTreeMap<ServerId, (ServerGuid, u64)>,
}

impl HeartbeatMonitor {
    /// Starts when a leader is elected.
    pub const fn new(window_ms: u64, now_ms: u64) -> Self {
        let last_heartbeats = BTreeMap::new();
        Self { window_ms, receiving_since_ms: now_ms, resumed_ms: now_ms, returned: 0, checked_ms: now_ms, last_heartbeats }
    }

    /// Records a message from a server.
    pub fn record_heartbeat(&mut self, server: ServerId, guid: ServerGuid, now_ms: u64) {
        let former = self.last_heartbeats.insert(server, (guid, now_ms));
        self.returned += usize::from(former.is_none_or(|(_, former_ms)| former_ms < self.resumed_ms));
    }

    /// Updates the state before a check. `unconfirmed_ms` is the time since a majority last confirmed the leadership, or `None`
    /// if that has not happened yet.
    ///
    /// Messages may have been lost while the leader was paused or not confirmed, so the detection window is extended by that
    /// time. A pause counts if it lasted more than a third of the window. Missing confirmation counts from an eighth of the
    /// window, because servers may have sent their messages to another node, been redirected, or still be retrying, which takes
    /// additional time.
    pub fn begin_check(&mut self, now_ms: u64, unconfirmed_ms: Option<u64>) {
        let was_paused = now_ms.saturating_sub(self.checked_ms) > self.window_ms / 3;
        let was_unconfirmed = unconfirmed_ms.is_none_or(|unconfirmed_ms| unconfirmed_ms > self.window_ms / 8);
        let many_returned = std::mem::take(&mut self.returned) >= MANY_SERVERS;
        if was_paused || was_unconfirmed {
            (self.resumed_ms, self.receiving_since_ms) = (now_ms, now_ms);
        } else if many_returned && now_ms.saturating_sub(self.resumed_ms) <= self.window_ms.saturating_mul(RECONNECTION_WINDOWS) {
            self.receiving_since_ms = now_ms;
        }
        self.checked_ms = now_ms;
    }

    /// Removes servers that are no longer part of the fleet.
    pub fn remove_unknown_servers(&mut self, state: &State) {
        self.last_heartbeats.retain(|server, _| state.servers().get(*server).is_some_and(|row| row.is_present()));
    }

    /// Whether the server's current machine sent a message within the window.
    pub fn is_answering(&self, server: &Server) -> bool {
        self.last_heartbeat_ms(server).is_some_and(|last_ms| self.checked_ms.saturating_sub(last_ms) < self.window_ms)
    }

    /// Whether the server's current machine sent no message for a whole window in which the leader could receive messages.
    fn is_silent(&self, server: &Server) -> bool {
        let last_ms = self.last_heartbeat_ms(server).unwrap_or(0).max(self.receiving_since_ms);
        self.checked_ms.saturating_sub(last_ms) >= self.window_ms
    }

    /// The time of the last message from the server's current machine. Messages from a replaced machine do not count.
    fn last_heartbeat_ms(&self, server: &Server) -> Option<u64> {
        let (guid, last_heartbeat_ms) = self.last_heartbeats.get(&server.id)?;
        (*guid == server.facts.guid).then_some(*last_heartbeat_ms)
    }
}

/// The commands to propose at ledger time `now`. Joining servers are skipped, because another background task handles them.
pub fn plan(state: &State, observed: &HeartbeatMonitor, now: Timestamp) -> Vec<Command> {
    let present = state.servers().iter().filter(|server| server.is_present());
    let commands = present.flat_map(|server| {
        let id = server.id;
        let answers = match server.condition {
            Condition::Online if observed.is_silent(server) => Some(server::Command::WentOffline { server: id }),
            Condition::Offline if observed.is_answering(server) => Some(server::Command::CameOnline { server: id }),
            _ => None,
        };
        let is_over = matches!(server.intent, Intent::Maintenance { until, .. } if until <= now);
        let ended = is_over.then_some(server::Command::EndMaintenance { server: id });
        // One command at a time, because the next one depends on the result.
        answers.or(ended)
    });
    commands.map(Command::Server).collect()
}
