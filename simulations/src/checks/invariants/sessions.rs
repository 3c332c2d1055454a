//! `sessions-end`: after a new password, the other sessions of its user cause no record any more.
//!
//! The sessions are followed in the journal, without the token table of the production code.

use std::collections::BTreeMap;

use bursar_domain::{Event, Record, Revision, TokenId, UserId, token, user};

use super::{InvariantViolation, Journals, broken};

#[derive(Debug, Default)]
pub(super) struct Sessions {
    checked: usize,
    open: BTreeMap<TokenId, UserId>,
    /// With the revision of the new password.
    ended: BTreeMap<TokenId, Revision>,
}

impl Sessions {
    pub(super) fn check_new(&mut self, journals: &Journals) -> Result<(), InvariantViolation> {
        for Record { revision, actor, event, .. } in journals.records()[self.checked..].iter().map(|sealed| &sealed.record) {
            if let Some(ended) = actor.token().and_then(|token| self.ended.get(&token)) {
                let detail = format!("{actor} caused revision {revision}, but the password of its session changed at {ended}");
                return Err(broken("sessions-end", detail));
            }
            match event {
                Event::Token(token::Event::SignedIn { token, user, .. }) => _ = self.open.insert(*token, *user),
                Event::User(user::Event::PasswordChanged { user, .. }) => {
                    let others = self.open.extract_if(.., |token, owner| owner == user && actor.token() != Some(*token));
                    self.ended.extend(others.map(|(token, _)| (token, *revision)));
                }
                _ => {}
            }
        }
        self.checked = journals.records().len();
        Ok(())
    }
}
