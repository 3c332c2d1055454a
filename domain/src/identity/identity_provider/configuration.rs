//! The settings of an identity provider, and their validation.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Not,
};

use serde::{Deserialize, Serialize};

use super::{IdentityProvider, users_of};
use crate::{
    access::{Grant, check_rights, checked_grants, listed},
    actor::Actor,
    channel::{self, SealedSecret, SealedUrl, Url},
    level::Level,
    rejection::{FieldFault, Rejection, check_count, check_range},
    state::State,
    text::{Name, escape_control},
};

/// The maximum number of groups that have roles, for each provider.
pub const GROUPS_MAX: u32 = 200;
pub const CONFIRMATION_SECONDS_MIN: u32 = 10;
pub const CONFIRMATION_SECONDS_MAX: u32 = 86_400;

const CONFIRMATION_SECONDS: u32 = 900;
const SCOPE: &str = "openid profile email offline_access";
const WORD_CHARACTERS_MAX: u32 = 1_000;

/// What operators configure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Configuration {
    pub name: Name,
    /// With the subject, it identifies a user. It is therefore unique, and cannot change while the provider has users.
    pub issuer: String,
    pub client: Client,
    /// The client for the command line, if the provider requires another one for the device flow.
    pub device_client: Option<Client>,
    /// The requested scopes, separated by spaces.
    pub scope: String,
    /// Further parameters of the authorization request.
    pub parameters: BTreeMap<String, String>,
    /// The claim from which new users get their name.
    pub name_claim: String,
    pub groups_claim: String,
    /// The grants of each group. None is empty.
    pub groups: BTreeMap<String, Vec<Grant>>,
    /// How long a confirmation of a user lasts.
    pub confirmation_seconds: u32,
    /// The certificates to trust besides those of the system, in PEM format.
    pub ca_certificate: Option<String>,
    pub proxy: Option<SealedUrl>,
    /// The users of a disabled provider can neither sign in nor use their tokens.
    pub enabled: bool,
    /// From feature level 7 on, like `trusts_unverified_email`.
    #[serde(default, skip_serializing_if = "ClientAuthentication::is_auto")]
    pub client_authentication: ClientAuthentication,
    /// Whether users get an e-mail address that the provider marks as unverified. Such an address never counts as a group.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub trusts_unverified_email: bool,
}

/// How a client sends its secret to the provider.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientAuthentication {
    /// In the header, unless the discovery document excludes that.
    #[default]
    Auto,
    /// In the `Authorization` header.
    Basic,
    /// In the form.
    Post,
}

impl ClientAuthentication {
    pub const fn is_auto(&self) -> bool {
        matches!(self, Self::Auto)
    }
}

/// Bursar's registration at the provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Client {
    pub id: String,
    /// `None` for a public client.
    pub sealed_secret: Option<SealedSecret>,
}

/// New values, not validated yet. `None` keeps the current value, or selects the default. An empty value removes an optional one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub name: Option<String>,
    pub issuer: Option<String>,
    pub client_id: Option<String>,
    pub sealed_client_secret: Option<SealedSecret>,
    pub device_client_id: Option<String>,
    pub sealed_device_client_secret: Option<SealedSecret>,
    pub scope: Option<String>,
    pub parameters: Option<BTreeMap<String, String>>,
    pub name_claim: Option<String>,
    pub groups_claim: Option<String>,
    /// The new grants of these groups. Other groups keep theirs.
    pub groups: BTreeMap<String, Vec<Grant>>,
    pub confirmation_seconds: Option<u32>,
    pub ca_certificate: Option<String>,
    pub proxy: Option<SealedUrl>,
    pub enabled: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_authentication: Option<ClientAuthentication>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusts_unverified_email: Option<bool>,
}

impl Change {
    pub(super) const fn level(&self) -> Level {
        if self.client_authentication.is_some() || self.trusts_unverified_email.is_some() { Level::SEVENTH } else { Level::SIXTH }
    }
}

impl Configuration {
    /// The grants of a person in these groups.
    pub fn grants_of<'g>(&self, groups: impl IntoIterator<Item = &'g String>) -> Vec<Grant> {
        let grants = groups.into_iter().filter_map(|group| self.groups.get(group)).flatten().copied();
        grants.collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub const fn confirmation_ms(&self) -> u64 {
        self.confirmation_seconds as u64 * 1_000
    }

    /// The text of an event that has set the roles of these groups.
    pub(super) fn describe<'g>(&self, groups: impl IntoIterator<Item = &'g String>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "issuer {}{}", self.issuer, if self.enabled { "" } else { ", disabled" })?;
        groups.into_iter().try_for_each(|group| {
            write!(f, "; group “{}” has {}", escape_control(group), listed(self.groups.get(group).map_or(&[], Vec::as_slice)))
        })
    }

    pub(super) fn redact(&mut self) {
        let clients = [&mut self.client].into_iter().chain(&mut self.device_client);
        let secrets = clients.filter_map(|client| client.sealed_secret.as_mut());
        secrets.chain(self.proxy.as_mut().map(|proxy| &mut proxy.sealed)).for_each(|sealed| *sealed = SealedSecret::default());
    }

    pub(super) fn changed(
        state: &State,
        actor: Actor,
        row: Option<&IdentityProvider>,
        change: &Change,
    ) -> Result<Self, Rejection> {
        let old = row.map(|row| &row.configuration);
        let name = change.name.as_deref().or(old.map(|old| old.name.as_str())).unwrap_or_default();
        let name = Name::parse_at(state.level(), "name", name, old.map(|old| &old.name))?;
        if let Some(holder) = state.identity_providers().holder(state.level(), &name, row.map(|row| row.id), |key| key) {
            return Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() });
        }
        let issuer = issuer(state, row, change)?;
        let ca_certificate =
            channel::ca_certificate(change.ca_certificate.as_deref(), old.and_then(|old| old.ca_certificate.as_deref()))?;
        let proxy = change.proxy.as_ref().or(old.and_then(|old| old.proxy.as_ref())).filter(|proxy| !proxy.sealed.is_empty());
        let adds_proxy = change.proxy.is_some() && proxy.is_some();
        let is_same_route =
            old.is_some_and(|old| (&old.issuer, &old.ca_certificate) == (&issuer, &ca_certificate)) && !adds_proxy;
        let client =
            ClientChange { fields: ["client_id", "client_secret"], id: &change.client_id, secret: &change.sealed_client_secret };
        let device_client = ClientChange {
            fields: ["device_client_id", "device_client_secret"],
            id: &change.device_client_id,
            secret: &change.sealed_device_client_secret,
        };
        let setting = |field, new: &Option<String>, old: Option<&String>, default| {
            word(field, new.as_deref().or(old.map(String::as_str)).filter(|text| !text.trim().is_empty()).unwrap_or(default))
        };
        let seconds = change.confirmation_seconds.or(old.map(|old| old.confirmation_seconds)).unwrap_or(CONFIRMATION_SECONDS);
        check_range("confirmation_seconds", seconds.into(), CONFIRMATION_SECONDS_MIN.into(), CONFIRMATION_SECONDS_MAX.into())?;
        Ok(Self {
            name,
            issuer,
            client: client
                .applied(old.map(|old| &old.client), is_same_route)?
                .ok_or_else(|| invalid("client_id", FieldFault::Empty))?,
            device_client: device_client.applied(old.and_then(|old| old.device_client.as_ref()), is_same_route)?,
            scope: scope(change.scope.as_deref().or(old.map(|old| old.scope.as_str())).unwrap_or_default())?,
            parameters: change
                .parameters
                .as_ref()
                .or(old.map(|old| &old.parameters))
                .map(parameters)
                .transpose()?
                .unwrap_or_default(),
            name_claim: setting("name_claim", &change.name_claim, old.map(|old| &old.name_claim), "preferred_username")?,
            groups_claim: setting("groups_claim", &change.groups_claim, old.map(|old| &old.groups_claim), "groups")?,
            groups: groups(state, actor, old.map(|old| old.groups.clone()).unwrap_or_default(), &change.groups)?,
            confirmation_seconds: seconds,
            ca_certificate,
            proxy: proxy.cloned(),
            enabled: change.enabled.unwrap_or(old.is_none_or(|old| old.enabled)),
            client_authentication: change.client_authentication.or(old.map(|old| old.client_authentication)).unwrap_or_default(),
            trusts_unverified_email: change.trusts_unverified_email.unwrap_or(old.is_some_and(|old| old.trusts_unverified_email)),
        })
    }
}

struct ClientChange<'c> {
    /// The names of the ID and the secret in requests.
    fields: [&'static str; 2],
    id: &'c Option<String>,
    secret: &'c Option<SealedSecret>,
}

impl ClientChange<'_> {
    /// A stored secret is kept only while its receiver stays the same.
    fn applied(&self, old: Option<&Client>, is_same_route: bool) -> Result<Option<Client>, Rejection> {
        let [id_field, secret_field] = self.fields;
        let given = self.secret.as_ref().filter(|secret| !secret.is_empty());
        let Some(id) = self.id.as_deref().or(old.map(|old| old.id.as_str())).filter(|id| !id.trim().is_empty()) else {
            return if given.is_some() { Err(invalid(id_field, FieldFault::Empty)) } else { Ok(None) };
        };
        let id = word(id_field, id)?;
        let sealed_secret = match old.filter(|old| old.sealed_secret.is_some() && self.secret.is_none()) {
            None => given.cloned(),
            Some(old) if is_same_route && old.id == id => old.sealed_secret.clone(),
            Some(_) => return Err(invalid(secret_field, FieldFault::ClientSecretRequired)),
        };
        Ok(Some(Client { id, sealed_secret }))
    }
}

fn invalid(field: &str, fault: FieldFault) -> Rejection {
    Rejection::InvalidField { field: field.into(), fault }
}

/// A short text in one line, without the white space around it.
fn word(field: &str, text: &str) -> Result<String, Rejection> {
    match text.trim().trim_start_matches('\u{feff}') {
        "" => Err(invalid(field, FieldFault::Empty)),
        text if text.contains(char::is_control) => Err(invalid(field, FieldFault::ControlCharacter)),
        text => channel::limited(field, text, WORD_CHARACTERS_MAX),
    }
}

fn issuer(state: &State, row: Option<&IdentityProvider>, change: &Change) -> Result<String, Rejection> {
    let old = row.map(|row| row.configuration.issuer.as_str());
    let url = Url::parse("issuer", change.issuer.as_deref().or(old).unwrap_or_default())?;
    if url.as_str().contains('?') {
        return Err(invalid("issuer", FieldFault::InvalidUrl));
    }
    if !url.is_confidential() {
        return Err(invalid("issuer", FieldFault::NotHttps));
    }
    // Providers show the URL of their discovery document more prominently than the issuer.
    let issuer = url.as_str().trim_end_matches("/.well-known/openid-configuration");
    if old == Some(issuer) {
        return Ok(issuer.to_owned());
    }
    if let Some(holder) = state.identity_providers().iter().find(|other| other.configuration.issuer == issuer) {
        return Err(invalid("issuer", FieldFault::UsedBy { object: holder.id.into() }));
    }
    match row.and_then(|row| users_of(state, row.id).next()) {
        Some(_) => Err(invalid("issuer", FieldFault::IdentifiesUsers)),
        None => Ok(issuer.to_owned()),
    }
}

/// Accepts commas between the scopes, and adds `openid`, without which there is no ID token.
fn scope(text: &str) -> Result<String, Rejection> {
    let given: Vec<_> =
        text.split(|character: char| character == ',' || character.is_whitespace()).filter(|scope| !scope.is_empty()).collect();
    if given.is_empty() {
        return Ok(SCOPE.to_owned());
    }
    word(
        "scope",
        &["openid"].into_iter().chain(given.into_iter().filter(|scope| *scope != "openid")).collect::<Vec<_>>().join(" "),
    )
}

fn parameters(given: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, Rejection> {
    const PARAMETERS_MAX: u32 = 20;
    const OWN: [&str; 10] = [
        "client_id",
        "client_secret",
        "code_challenge",
        "code_challenge_method",
        "nonce",
        "redirect_uri",
        "response_mode",
        "response_type",
        "scope",
        "state",
    ];
    check_count("parameters", given.len(), PARAMETERS_MAX)?;
    let checked = |(name, value): (&String, &String)| match word("parameters", name)? {
        name if OWN.contains(&name.as_str()) => Err(invalid("parameters", FieldFault::Reserved { name })),
        name => Ok((name, word("parameters", value)?)),
    };
    given.iter().map(checked).collect()
}

fn groups(
    state: &State,
    actor: Actor,
    mut groups: BTreeMap<String, Vec<Grant>>,
    changes: &BTreeMap<String, Vec<Grant>>,
) -> Result<BTreeMap<String, Vec<Grant>>, Rejection> {
    check_count("groups", changes.len(), 2 * GROUPS_MAX)?;
    for (group, grants) in changes {
        let group = word("groups", group)?;
        let current = groups.remove(&group).unwrap_or_default();
        check_rights(state, actor, &current)?;
        if !grants.is_empty() {
            groups.insert(group, checked_grants(state, actor, "groups", grants, &current)?);
        }
    }
    check_count("groups", groups.len(), GROUPS_MAX).map(|()| groups)
}
