//! From the claims of a provider to the few that Bursar uses.

use std::{collections::BTreeSet, time::Duration};

use bursar_domain::{
    Timestamp,
    channel::SealedSecret,
    identity_provider::{Cause, Claims, Configuration, Refusal},
};
use serde_json::{Map, Value};
use tokio::time::timeout;

use crate::Provider;

/// The limit of the standard.
const SUBJECT_BYTES_MAX: usize = 255;
/// Longer names, addresses and groups are invalid anyway.
const TEXT_CHARACTERS_MAX: usize = 1_001;
/// The groups without roles that reach the log. They only explain a refusal.
const OTHER_GROUPS_MAX: usize = 50;

/// A person, as the provider describes it.
pub struct Identity {
    /// All verified claims.
    pub claims: Map<String, Value>,
    pub sealed_refresh_token: Option<SealedSecret>,
}

/// The timeout for UserInfo if the ID token would do. Meanwhile, only this node has a new refresh token.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(2);

/// What is known about a person before a refresh.
#[derive(Clone, Copy)]
pub(crate) struct Known<'k> {
    pub(crate) subject: &'k str,
    pub(crate) has_groups_in_user_info: bool,
}

pub(crate) struct Identified {
    pub(crate) claims: ClaimMap,
    /// Whether UserInfo has the groups claim, or had it before.
    pub(crate) has_groups_in_user_info: bool,
}

type ClaimMap = Map<String, Value>;

impl Provider<'_> {
    /// Combines the claims of an ID token with those of the UserInfo endpoint. A refresh prefers the latter, because some
    /// providers copy the claims of the sign-in into each later ID token.
    pub(crate) async fn identify(
        &self,
        of_token: Option<ClaimMap>,
        known: Option<Known<'_>>,
        access_token: &str,
    ) -> Result<Identified, Refusal> {
        let has_id_token = of_token.is_some();
        if !has_id_token && known.is_none() {
            return Err(Cause::InvalidResponse.because("it has no ID token"));
        }
        let mut of_token = of_token.unwrap_or_default();
        let Configuration { groups_claim, name_claim, .. } = self.configuration;
        if find(&of_token, "_claim_names").is_some_and(|elsewhere| elsewhere.get(groups_claim).is_some()) {
            return Err(Cause::TooManyGroups.into());
        }
        let had_groups_in_user_info = known.is_some_and(|known| known.has_groups_in_user_info);
        let is_token_enough = !had_groups_in_user_info
            && find(&of_token, groups_claim).is_some()
            && (known.is_some() || find(&of_token, name_claim).is_some());
        let subject = match known {
            Some(known) if !has_id_token => known.subject.to_owned(),
            _ => text(&of_token, "sub"),
        };
        let mut user_info = if is_token_enough {
            // Some providers refuse their own access token there, or have it on a host that a firewall blocks.
            let asked = timeout(OPTIONAL_TIMEOUT, self.user_info(access_token, &subject)).await;
            asked.ok().and_then(Result::ok).unwrap_or_default()
        } else {
            self.user_info(access_token, &subject).await?
        };
        if had_groups_in_user_info && user_info.is_empty() {
            return Err(Cause::InvalidResponse.because("it no longer has a UserInfo endpoint"));
        }
        // Some providers send `null` for a person without groups.
        let has_groups_in_user_info =
            had_groups_in_user_info || user_info.contains_key(groups_claim) || find(&user_info, groups_claim).is_some();
        if !has_id_token && !has_groups_in_user_info {
            let detail = format!("the refresh has no ID token, and UserInfo has no claim “{groups_claim}”");
            return Err(Cause::InvalidResponse.because(detail));
        }
        let claims = if known.is_some() {
            drop_mark_of_other_email(&user_info, &mut of_token);
            remove(if has_groups_in_user_info { &mut of_token } else { &mut user_info }, groups_claim);
            merged(user_info, of_token)
        } else {
            drop_mark_of_other_email(&of_token, &mut user_info);
            merged(of_token, user_info)
        };
        match text(&claims, "sub") {
            subject if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) => {
                Err(Cause::InvalidResponse.because("it has no valid subject"))
            }
            subject if known.is_some_and(|known| known.subject != subject) => Err(Cause::WrongSubject.into()),
            _ => Ok(Identified { claims, has_groups_in_user_info }),
        }
    }

    /// Empty if the provider has no such endpoint.
    async fn user_info(&self, access_token: &str, subject: &str) -> Result<ClaimMap, Refusal> {
        let Some(endpoint) = &self.metadata.userinfo_endpoint else { return Ok(ClaimMap::new()) };
        let claims: ClaimMap = self.get(endpoint, Some(&format!("Bearer {access_token}"))).await?;
        match text(&claims, "sub") {
            found if found.is_empty() => Err(Cause::InvalidResponse.because("UserInfo has no subject")),
            found if found != subject => Err(Cause::WrongSubject.into()),
            _ => Ok(claims),
        }
    }
}

/// A claim by its name, or by a path such as `realm_access.roles`. The value `null` counts as absent.
fn find<'c>(claims: &'c ClaimMap, name: &str) -> Option<&'c Value> {
    let found = claims.get(name).or_else(|| {
        let (first, rest) = name.split_once('.')?;
        rest.split('.').try_fold(claims.get(first)?, |value, key| value.get(key))
    });
    found.filter(|value| !value.is_null())
}

fn text(claims: &ClaimMap, name: &str) -> String {
    find(claims, name).and_then(Value::as_str).unwrap_or_default().chars().take(TEXT_CHARACTERS_MAX).collect()
}

/// Removes all that [`find`] would look at.
fn remove(claims: &mut ClaimMap, name: &str) {
    claims.remove(name);
    if let Some((first, _)) = name.split_once('.') {
        claims.remove(first);
    }
}

/// The mark `email_verified` must not move to another address.
fn drop_mark_of_other_email(preferred: &ClaimMap, others: &mut ClaimMap) {
    if find(preferred, "email").is_some_and(|email| find(others, "email").is_some_and(|other| other != email)) {
        others.remove("email_verified");
    }
}

fn merged(mut preferred: ClaimMap, mut others: ClaimMap) -> ClaimMap {
    preferred.retain(|_, value| !value.is_null());
    others.append(&mut preferred);
    others
}

impl Identity {
    /// `None` if the provider does not say it.
    fn is_email_verified(&self) -> Option<bool> {
        find(&self.claims, "email_verified").map(|verified| *verified == true || *verified == "true")
    }

    /// Whether the user gets no e-mail address only because the provider marks it as unverified.
    #[doc(hidden)]
    pub fn has_ignored_email(&self, configuration: &Configuration) -> bool {
        let is_unverified = self.is_email_verified() == Some(false) && !text(&self.claims, "email").is_empty();
        is_unverified && !configuration.trusts_unverified_email
    }

    /// All groups. A claim with a single text is one group.
    pub fn groups(&self, configuration: &Configuration) -> BTreeSet<String> {
        let values = match find(&self.claims, &configuration.groups_claim) {
            // People can often enter any address.
            Some(_) if configuration.groups_claim == "email" && self.is_email_verified() != Some(true) => &[],
            Some(Value::Array(values)) => values.as_slice(),
            value => value.map(std::slice::from_ref).unwrap_or_default(),
        };
        values.iter().filter_map(Value::as_str).map(|group| group.chars().take(TEXT_CHARACTERS_MAX).collect()).collect()
    }

    /// The claims for the ledger. `asked_at` is the ledger time before the first request.
    pub fn for_ledger(&self, configuration: &Configuration, asked_at: Timestamp) -> Claims {
        let (mut groups, others): (BTreeSet<_>, BTreeSet<_>) =
            self.groups(configuration).into_iter().partition(|group| configuration.groups.contains_key(group));
        groups.extend(others.into_iter().take(OTHER_GROUPS_MAX));
        Claims {
            issuer: configuration.issuer.clone(),
            subject: text(&self.claims, "sub"),
            name: text(&self.claims, &configuration.name_claim),
            email: if self.has_ignored_email(configuration) { String::new() } else { text(&self.claims, "email") },
            groups,
            asked_at,
            sealed_refresh_token: self.sealed_refresh_token.clone(),
        }
    }
}
