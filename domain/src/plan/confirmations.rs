//! Which users the leader confirms with their identity provider.

use std::collections::BTreeSet;

use crate::{
    identity_provider::{IdentityProvider, users_of},
    nouns::UserId,
    state::State,
    time::Timestamp,
};

/// The interval for users without a session or token. Their roles only decide which notifications they get.
const IDLE_INTERVAL_MS: u64 = 24 * 60 * 60 * 1_000;

/// Whether the leader watches a provider. One without users may still be in its set-up.
pub fn is_in_use(state: &State, provider: &IdentityProvider) -> bool {
    provider.configuration.enabled && users_of(state, provider.id).next().is_some()
}

/// The users to confirm now, the most urgent first. A confirmation is renewed after a third of its time, so that it outlasts an
/// election or a short outage of the provider.
pub fn due(state: &State, provider: &IdentityProvider, now: Timestamp) -> Vec<UserId> {
    if !is_in_use(state, provider) {
        return Vec::new();
    }
    let with_token: BTreeSet<_> =
        state.tokens().iter().filter(|token| !token.has_expired(now)).filter_map(|token| token.user).collect();
    let confirmed = || {
        let refreshable =
            users_of(state, provider.id).filter(|(user, external)| user.enabled && external.sealed_refresh_token.is_some());
        refreshable.filter_map(|(user, external)| Some((!with_token.contains(&user.id), external.confirmed_at?, user.id)))
    };
    let is_due = |(is_idle, confirmed_at, _): &(bool, Timestamp, UserId)| {
        now >= confirmed_at.plus_ms(if *is_idle { IDLE_INTERVAL_MS } else { provider.configuration.confirmation_ms() / 3 })
    };
    let mut due: Vec<_> = confirmed().filter(is_due).collect();
    if due.is_empty() && provider.failure.is_some() {
        // Only a confirmation shows that the failure is over. The last confirmed user is the most likely to get one.
        due.extend(confirmed().max_by_key(|(_, confirmed_at, _)| *confirmed_at));
    }
    due.sort_unstable();
    due.into_iter().map(|(.., user)| user).collect()
}
