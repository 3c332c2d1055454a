//! The recipients of a mail channel.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Change, invalid};
use crate::{
    access::{self, Place},
    nouns::RoleId,
    permission::Permission,
    rejection::{FieldFault, Rejection},
    state::State,
    text::Email,
    user::User,
};

/// The maximum number of recipients of a message, which every mail server must accept (RFC 5321, 4.5.3.1.8). Also the maximum
/// number of roles and of addresses of a channel.
pub const RECIPIENTS_MAX: u32 = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recipients {
    /// Users get the alerts at the places where they have one of these roles and may read alerts.
    pub roles: Vec<RoleId>,
    /// They get all alerts.
    pub addresses: Vec<Email>,
}

impl Recipients {
    /// The addresses that get the alerts at a place. Users without a usable address are skipped.
    pub fn at(&self, state: &State, place: Place) -> Vec<Email> {
        let is_recipient = |user: &User| {
            is_admitted(state, user)
                && user.grants.iter().any(|grant| self.roles.contains(&grant.role) && grant.scope.covers(place))
                && access::check(state, &user.grants, Permission::AlertRead, place).any(|checked| checked.allows())
                && is_mailbox(user.email.as_str())
        };
        let users = state.users().iter().filter(|user| is_recipient(user)).map(|user| &user.email);
        distinct(self.addresses.iter().chain(users))
    }

    /// Whether a user has one of the roles, but gets no mails for lack of a usable address.
    #[doc(hidden)]
    pub fn cannot_reach(&self, state: &State, user: &User) -> bool {
        let has_role = user.grants.iter().any(|grant| self.roles.contains(&grant.role));
        has_role && is_admitted(state, user) && !is_mailbox(user.email.as_str())
    }

    pub(super) fn changed(mut self, state: &State, change: &Change) -> Result<Self, Rejection> {
        let too_many = |field| invalid(field, FieldFault::TooMany { entries_max: RECIPIENTS_MAX });
        if let Some(roles) = &change.roles {
            if roles.len() > RECIPIENTS_MAX as usize {
                return Err(too_many("roles"));
            }
            if let Some(role) = roles.iter().find(|role| state.roles().get(**role).is_none()) {
                return Err(invalid("roles", FieldFault::Unknown { object: (*role).into() }));
            }
            self.roles.clone_from(roles);
            self.roles.sort_unstable();
            self.roles.dedup();
        }
        if let Some(addresses) = &change.addresses {
            if addresses.len() > RECIPIENTS_MAX as usize {
                return Err(too_many("addresses"));
            }
            let parsed: Vec<_> = addresses.iter().map(|text| parse_mailbox("addresses", text)).collect::<Result<_, _>>()?;
            self.addresses = distinct(parsed.iter());
        }
        if self.roles.is_empty() && self.addresses.is_empty() {
            return Err(invalid("addresses", FieldFault::NoRecipient));
        }
        Ok(self)
    }
}

fn is_admitted(state: &State, user: &User) -> bool {
    user.is_active() && user.external.as_ref().is_none_or(|external| external.confirmed_until(state).is_some())
}

fn distinct<'a>(addresses: impl Iterator<Item = &'a Email>) -> Vec<Email> {
    let mut seen = BTreeSet::new();
    let first = addresses.filter(|address| seen.insert(address.as_str().to_ascii_lowercase()));
    first.take(RECIPIENTS_MAX as usize).cloned().collect()
}

pub(super) fn parse_mailbox(field: &'static str, text: &str) -> Result<Email, Rejection> {
    let text = text.trim();
    if is_mailbox(text) { Email::parse(field, text) } else { Err(invalid(field, FieldFault::InvalidMailbox)) }
}

/// Whether an address can stand in an SMTP command and in a header without quoting.
fn is_mailbox(text: &str) -> bool {
    let is_dotted = |part: &str, marks: &str| {
        let is_allowed = |character: char| character.is_ascii_alphanumeric() || marks.contains(character);
        part.split('.').all(|atom| !atom.is_empty() && atom.chars().all(is_allowed))
    };
    text.split_once('@').is_some_and(|(local, domain)| is_dotted(local, "!#$%&'*+-/=?^_`{|}~") && is_dotted(domain, "-"))
}
