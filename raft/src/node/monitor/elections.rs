//! Counts the elections that a node takes part in or sees.

use std::{collections::VecDeque, time::Duration};

use bursar_domain::authority_node::RECENT_ELECTIONS_MS;
use openraft::ServerState;
use tokio::time::Instant;

use crate::{convert, counters::Meter, node::leadership::Leadership};

/// The times of the elections that have replaced a leader.
#[derive(Default)]
pub(super) struct RecentElections(VecDeque<Instant>);

impl RecentElections {
    pub(super) fn record(&mut self) {
        self.0.retain(is_recent);
        self.0.push_back(Instant::now());
    }

    pub(super) fn count(&self) -> u32 {
        self.0.iter().map(|at| u32::from(is_recent(at))).sum()
    }
}

fn is_recent(at: &Instant) -> bool {
    at.elapsed() <= Duration::from_millis(RECENT_ELECTIONS_MS)
}

/// Updates the counters, and calls `replaced` for each new leader that did not get the leadership by a transfer. The first leader
/// after the start of this node does not count.
pub(super) async fn watch(leadership: &Leadership, meter: &Meter, replaced: impl Fn()) {
    let mut roles = leadership.roles();
    let mut last_state = roles.current().state;
    // The term of the last leader, and the number of transfers when it began.
    let mut last_leader = None;
    loop {
        let (state, vote) = {
            let roles = roles.current();
            (roles.state, convert::vote_to_store(roles.vote))
        };
        count_own(meter, last_state, state);
        last_state = state;
        if vote.committed && last_leader.is_none_or(|(term, _)| term < vote.term) {
            let transfers = meter.transfers_received.get() + meter.transfers_started.get();
            if last_leader.replace((vote.term, transfers)).is_some_and(|(_, before)| before == transfers) {
                replaced();
            }
        }
        if roles.changed().await.is_err() {
            return;
        }
    }
}

fn count_own(meter: &Meter, before: ServerState, now: ServerState) {
    match (before, now) {
        // Only the term or the members changed.
        (before, now) if before == now => {}
        (_, ServerState::Candidate) => meter.elections_started.increment(),
        (ServerState::Candidate, ServerState::Leader) => meter.elections_won.increment(),
        // It was a candidate too briefly to be observed.
        (_, ServerState::Leader) => {
            meter.elections_started.increment();
            meter.elections_won.increment();
        }
        (ServerState::Candidate, ServerState::Follower | ServerState::Learner) => meter.elections_lost.increment(),
        _ => {}
    }
}
