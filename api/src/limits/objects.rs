//! Limits the number of objects of each kind, because every node keeps all of them in memory.
//!
//! The limit is checked before a command is submitted, so concurrent requests can exceed it by their number.

use bursar_domain::{
    Command, State, Submission, destination, device_group, identity_provider, join_token, release_key, role, server, site,
    store_point,
    table::{Row, Table},
    token, user,
};
use tokio::time::Instant;

use crate::{api::Service, http::failure::Failure};

impl Service {
    /// Refuses a submission that would create an object above the limit.
    pub(crate) async fn check_object_limit(&self, submission: &Submission, deadline: Instant) -> Result<(), Failure> {
        let Submission { actor, request, fingerprint, command, .. } = submission;
        let max = self.config.objects_per_kind_max;
        if full_kind(&self.authority.latest(), command, max).is_none() {
            return Ok(());
        }
        // This node may not have received a removal yet, or the original of a retry.
        let state = self.read_for_change(deadline).await?;
        match full_kind(&state, command, max) {
            Some(kind) if !state.requests().was_executed(*actor, request, *fingerprint, self.now()) => {
                Err(Failure::too_many_objects(kind, max))
            }
            _ => Ok(()),
        }
    }
}

/// The kind of the object that `command` creates, in the plural, if there are `max` of them already.
fn full_kind(state: &State, command: &Command, max: usize) -> Option<&'static str> {
    let (kind, is_full) = match command {
        Command::Site(site::Command::Create { .. }) => ("sites", state.sites().len() >= max),
        Command::Destination(destination::Command::Create { .. }) => ("destinations", state.destinations().len() >= max),
        Command::Server(server::Command::Add { .. }) => ("storage servers", has(state.servers(), max, |row| row.is_present())),
        Command::StorePoint(store_point::Command::Create { .. }) => {
            ("store points", has(state.store_points(), max, |row| row.is_present()))
        }
        Command::User(user::Command::Create { .. }) => ("users", has(state.users(), max, |row| !row.removed)),
        Command::IdentityProvider(identity_provider::Command::SignIn { provider, claims, .. }) => {
            let is_new = || identity_provider::user_with_subject(state, *provider, &claims.subject).is_none();
            ("users", has(state.users(), max, |row| !row.removed) && is_new())
        }
        Command::Role(role::Command::Create { .. }) => ("roles", state.roles().len() >= max),
        Command::Token(token::Command::Issue { .. }) => ("tokens", has(state.tokens(), max, |row| row.session.is_none())),
        Command::JoinToken(
            join_token::Command::Issue { .. }
            | join_token::Command::IssueWithProfile { .. }
            | join_token::Command::IssueForServer { .. },
        ) => ("join tokens", has(state.join_tokens(), max, |row| !row.is_used(state))),
        Command::ReleaseKey(release_key::Command::Add { .. }) => ("release keys", state.release_keys().len() >= max),
        Command::DeviceGroup(device_group::Command::Create { .. }) => ("device groups", state.device_groups().len() >= max),
        _ => return None,
    };
    is_full.then_some(kind)
}

/// Whether a table has `max` rows that count. Rows that cannot be removed do not, or the limit could be reached permanently.
fn has<R: Row>(table: &Table<R>, max: usize, counts: impl Fn(&R) -> bool) -> bool {
    table.len() >= max && table.iter().filter(|row| counts(row)).count() >= max
}
