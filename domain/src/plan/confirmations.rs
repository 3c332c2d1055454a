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
    let refreshable =
        users_of(state, provider.id).filter(|(user, external)| user.enabled && external.sealed_refresh_token.is_some());
    let mut due: Vec<_> = refreshable
        .filter_map(|(user, external)| {
            let (is_idle, confirmed_at) = (!with_token.contains(&user.id), external.confirmed_at?);
            let interval_ms = if is_idle { IDLE_INTERVAL_MS } else { provider.configuration.confirmation_ms() / 3 };
            (now >= confirmed_at.plus_ms(interval_ms)).then_some((is_idle, confirmed_at, user.id))
        })
        .collect();
    due.sort_unstable();
    due.into_iter().map(|(.., user)| user).collect()
}
