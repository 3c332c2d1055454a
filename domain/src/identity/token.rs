//! A token: the bearer credential of a user or a service.
//!
//! A session is a token that a user gets by signing in. It expires after some time without use.

use std::{fmt, ops::Not, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{
    access::{Grant, Place, Required, checked_grants},
    actor::Actor,
    cluster::{self, existing_cluster},
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, TokenId, UserId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    second_factor::{self, Proof, SecondFactor},
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Name, client_address},
    time::Timestamp,
    user::{self, PasswordHash},
    wording,
};

/// The bearer credential of a user or a service. Its secret is shown once, and only the hash is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    pub id: TokenId,
    /// The owner or purpose.
    pub name: Name,
    /// The hash of the secret. Secrets have 256 random bits, so an unsalted hash is safe.
    pub secret: Hash,
    /// The expiry time. `None` means never.
    pub expires_at: Option<Timestamp>,
    /// The user that the token belongs to. `None` if it belongs to a service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
    /// The rights of a service, or a limit on the rights of the user. `None` means no limit: a service has all permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grants: Option<Vec<Grant>>,
    /// Set if the user got it by signing in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<Session>,
    /// The time and actor of the issue.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// The part of a token that only sessions have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Session {
    /// The session expires after this time without use, in milliseconds.
    pub idle_ms: u64,
    /// The last recorded use.
    pub used_at: Timestamp,
    /// The network address of the client that signed in.
    pub address: String,
}

impl Session {
    /// Whether a use of the session must be recorded now: often enough that a session in use does not expire.
    pub fn is_renewal_due(&self, now: Timestamp) -> bool {
        now >= self.used_at.plus_ms(self.idle_ms / 6)
    }
}

/// A session that a command starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewSession {
    /// The hash of the new secret.
    pub secret: Hash,
    /// When the session expires even if it is used, in milliseconds.
    pub lasting_ms: u64,
    /// See [`Session::idle_ms`].
    pub idle_ms: u64,
    /// See [`Session::address`].
    pub address: String,
}

/// The name of the tokens that are sessions.
const SESSION_NAME: &str = "session";

/// The maximum number of tokens of a user, besides sessions.
pub const TOKENS_MAX: u32 = 100;

/// The maximum number of sessions of a user. Signing in once more ends the one that was not used for the longest time.
pub const SESSIONS_MAX: usize = 20;

impl Token {
    /// The actor of requests with this token.
    pub fn actor(&self) -> Actor {
        match self.user {
            Some(user) => Actor::User { user, token: self.id },
            None => Actor::Token(self.id),
        }
    }

    /// Whether it belongs to a service that has all permissions for the whole fleet.
    pub(crate) fn is_administrator(&self) -> bool {
        self.user.is_none() && self.grants.as_deref().is_none_or(user::give_everything)
    }

    pub fn has_expired(&self, now: Timestamp) -> bool {
        let is_idle = |session: &Session| now >= session.used_at.plus_ms(session.idle_ms);
        self.expires_at.is_some_and(|expires_at| now >= expires_at) || self.session.as_ref().is_some_and(is_idle)
    }

    /// Checks that the token can be used: it has not expired, and its user is active and, with an identity provider, confirmed.
    pub fn check(&self, state: &State, now: Timestamp) -> Result<(), Rejection> {
        let actor = self.actor();
        if self.has_expired(now) {
            return Err(Rejection::CredentialExpired { actor });
        }
        let Some(user) = self.user else { return Ok(()) };
        match state.users().get(user) {
            Some(row) if row.is_active() => match &row.external {
                Some(external) if !external.is_confirmed(state, now) => Err(Rejection::NotConfirmed { user }),
                _ => Ok(()),
            },
            Some(row) if !row.removed => Err(Rejection::UserDisabled { user }),
            _ => Err(Rejection::CredentialRevoked { actor }),
        }
    }
}

impl Encoded for Token {
    const KIND: Kind = Kind::Token;
}

impl Row for Token {
    type Id = TokenId;
    type Key = Hash;
    fn id(&self) -> TokenId {
        self.id
    }
    fn key(&self) -> Option<Hash> {
        Some(self.secret)
    }
}

impl Noun for Token {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Issue a token. The first one is issued with the setup secret.
    Issue {
        /// Not validated yet.
        name: String,
        /// The hash of the new secret.
        secret: Hash,
        /// The expiry time.
        expires_at: Option<Timestamp>,
        /// The hash of the setup secret, if it is used instead of a token.
        setup_secret: Option<Hash>,
        /// Whether the token belongs to a service instead of the user who issues it.
        #[serde(default, skip_serializing_if = "Not::not")]
        service: bool,
        /// See [`Token::grants`]; not validated yet. `None` gives a service the rights of the token that issues it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        grants: Option<Vec<Grant>>,
    },
    Revoke {
        token: TokenId,
    },
    /// Start a session. The node that submits it has checked the password.
    SignIn {
        user: UserId,
        /// The fingerprint of the password hash that the password was checked against.
        verified: Hash,
        /// The hash of the new secret.
        secret: Hash,
        /// When the session expires even if it is used, in milliseconds.
        lasting_ms: u64,
        /// See [`Session::idle_ms`].
        idle_ms: u64,
        /// See [`Session::address`].
        address: String,
    },
    /// Record that a session is in use.
    Renew {
        token: TokenId,
    },
    /// Report requests that a node refused because of a missing permission.
    ReportRefusals {
        /// The client that sent them.
        client: Actor,
        /// The start of the hour.
        hour: Timestamp,
        count: u32,
    },
    /// Like [`Self::SignIn`], with a second factor.
    SignInWithCode {
        user: UserId,
        verified: Hash,
        session: NewSession,
        /// The code of the present second factor.
        proof: Option<Proof>,
        /// The second factor from now on. The node has checked a code of it.
        new_factor: Option<SecondFactor>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Issued {
        token: TokenId,
        name: Name,
        /// The hash of the secret.
        secret: Hash,
        /// The expiry time.
        expires_at: Option<Timestamp>,
        /// See [`Token::user`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        user: Option<UserId>,
        /// See [`Token::grants`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        grants: Option<Vec<Grant>>,
    },
    Revoked {
        token: TokenId,
    },
    /// A user signed in, which started a session.
    SignedIn {
        token: TokenId,
        user: UserId,
        /// The hash of the secret.
        secret: Hash,
        expires_at: Timestamp,
        /// See [`Session::idle_ms`].
        idle_ms: u64,
        /// See [`Session::address`].
        address: String,
    },
    /// A session is in use.
    Renewed {
        token: TokenId,
    },
    /// Requests were refused because of a missing permission.
    Refused {
        client: Actor,
        /// The start of the hour.
        hour: Timestamp,
        count: u32,
    },
}

/// The expiry time of the actor's token. `None` if it never expires, or if the actor has no token.
pub fn issuer_expiry(state: &State, actor: Actor) -> Option<Timestamp> {
    // A user can sign in again, so a session does not limit the tokens that are issued with it.
    state.tokens().get(actor.token()?).filter(|token| token.session.is_none()).and_then(|token| token.expires_at)
}

/// The expiry time of a credential that an actor issues. It must not be later than that of the actor's own token, which is also
/// the default. `field` is the field to name in an error.
pub fn issued_expiry(state: &State, actor: Actor, field: &str, asked: Option<Timestamp>) -> Result<Option<Timestamp>, Rejection> {
    match (asked, issuer_expiry(state, actor)) {
        (Some(asked), Some(issuer_expires_at)) if asked > issuer_expires_at => {
            let fault = FieldFault::OutlivesIssuer { asked, issuer_expires_at };
            Err(Rejection::InvalidField { field: field.into(), fault })
        }
        (asked, issuer) => Ok(asked.or(issuer)),
    }
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let setup_secret = existing_cluster(draft.state())?.setup_secret;
    match command {
        Command::Issue { name, secret, expires_at, setup_secret: presented, service, grants } => {
            let claims_setup = draft.actor() == Actor::Founder;
            if claims_setup && (presented.is_none() || *presented != setup_secret) {
                return Err(Rejection::SetupRefused);
            }
            if let Some(known) = draft.state().tokens().find(secret) {
                return Err(Rejection::AlreadyIssued { object: known.id.into() });
            }
            let name = Name::parse_at(draft.state().level(), "name", name, None)?;
            if expires_at.is_some_and(|expires_at| expires_at <= draft.now()) {
                return Err(Rejection::InvalidField { field: "expires_at".into(), fault: FieldFault::InThePast });
            }
            let actor = draft.actor();
            let expires_at = match draft.state() {
                state if state.level() < Level::SECOND => *expires_at,
                state => issued_expiry(state, actor, "expires_at", *expires_at)?,
            };
            let user = actor.user().filter(|_| !*service);
            let is_own = |token: &&Arc<Token>| token.user == user && token.session.is_none();
            if user.is_some() && draft.state().tokens().iter().filter(is_own).count() >= TOKENS_MAX as usize {
                let fault = FieldFault::TooMany { entries_max: TOKENS_MAX };
                return Err(Rejection::InvalidField { field: "tokens".into(), fault });
            }
            let grants = issued_grants(draft.state(), actor, user, grants.as_deref())?;
            if claims_setup {
                draft.emit(cluster::Event::SetupClaimed.into());
            }
            let token = TokenId(draft.state().next().token);
            draft.emit(Event::Issued { token, name, secret: *secret, expires_at, user, grants }.into());
            Ok(Reply::created(token))
        }
        Command::Revoke { token } => {
            let now = draft.now();
            let state = draft.state();
            let object = ObjectRef::from(*token);
            let current = state.tokens().get(*token).ok_or(Rejection::NotFound { object })?;
            let has_expired = current.has_expired(now);
            let is_last = if state.level() < Level::THIRD {
                !state.tokens().iter().any(|other| other.id != *token && other.expires_at.is_none())
            } else {
                // Tokens of users can be revoked in any case.
                current.is_administrator()
                    && !user::has_administrator(&draft.state_after(&Event::Revoked { token: *token }.into()))
            };
            if is_last && !has_expired {
                return Err(Rejection::LastCredential);
            }
            draft.emit(Event::Revoked { token: *token }.into());
            Ok(Reply::removed(*token))
        }
        Command::SignIn { user, verified, secret, lasting_ms, idle_ms, address } => {
            check_password(draft.state(), *user, *verified)?;
            second_factor::check(draft, *user, None, None)?;
            start_session(
                draft,
                *user,
                &NewSession { secret: *secret, lasting_ms: *lasting_ms, idle_ms: *idle_ms, address: address.clone() },
            )
        }
        Command::SignInWithCode { user, verified, session, proof, new_factor } => {
            check_password(draft.state(), *user, *verified)?;
            second_factor::check(draft, *user, *proof, new_factor.as_ref())?;
            start_session(draft, *user, session)
        }
        Command::Renew { token } => {
            let now = draft.now();
            let object = ObjectRef::from(*token);
            let current = draft.state().tokens().get(*token).ok_or(Rejection::NotFound { object })?;
            // Several nodes may report the same use.
            if !current.session.as_ref().is_some_and(|session| session.is_renewal_due(now)) {
                return Ok(Reply::unchanged(*token));
            }
            draft.emit(Event::Renewed { token: *token }.into());
            Ok(Reply::changed(*token))
        }
        Command::ReportRefusals { client, hour, count } => {
            let Some(token) = client.token().filter(|_| *count > 0) else { return Ok(Reply::unchanged(ObjectRef::Cluster)) };
            draft.emit(Event::Refused { client: *client, hour: *hour, count: *count }.into());
            Ok(Reply::changed(token))
        }
    }
}

/// Checks that the password which a node has verified is still that of the user.
fn check_password(state: &State, user: UserId, verified: Hash) -> Result<(), Rejection> {
    let current = user::existing(state, user)?;
    let is_current = current.is_active() && current.password.as_ref().map(PasswordHash::fingerprint) == Some(verified);
    if is_current { Ok(()) } else { Err(Rejection::SignInRefused) }
}

pub(crate) fn start_session(draft: &mut Draft<'_>, user: UserId, session: &NewSession) -> Outcome {
    let NewSession { secret, lasting_ms, idle_ms, ref address } = *session;
    if let Some(known) = draft.state().tokens().find(&secret) {
        return Err(Rejection::AlreadyIssued { object: known.id.into() });
    }
    let token = TokenId(draft.state().next().token);
    let (expires_at, address) = (draft.now().plus_ms(lasting_ms), client_address(address));
    draft.emit(Event::SignedIn { token, user, secret, expires_at, idle_ms, address }.into());
    Ok(Reply::created(token))
}

/// The grants of a new token, which must not exceed the rights of the actor.
fn issued_grants(
    state: &State,
    actor: Actor,
    user: Option<UserId>,
    grants: Option<&[Grant]>,
) -> Result<Option<Vec<Grant>>, Rejection> {
    if let Some(grants) = grants {
        return checked_grants(state, actor, "grants", grants, &[]).map(Some);
    }
    let issuer = actor.token().and_then(|token| state.tokens().get(token));
    match issuer {
        // The user's own rights already limit the token. A limit on the token that issues it applies as well.
        Some(issuer) if user.is_some() || issuer.user.is_none() => Ok(issuer.grants.clone()),
        // A service does not lose its rights when the user does, so they are chosen explicitly.
        Some(_) => Err(Rejection::InvalidField { field: "grants".into(), fault: FieldFault::Empty }),
        None => Ok(None),
    }
}

/// Ends all sessions of a user except the actor's.
pub(crate) fn end_sessions(state: &mut State, user: UserId, actor: Actor) {
    revoke(state, |token| token.user == Some(user) && token.session.is_some() && Some(token.id) != actor.token());
}

/// Revokes all tokens and sessions of a user.
pub(crate) fn revoke_all(state: &mut State, user: UserId) {
    revoke(state, |token| token.user == Some(user));
}

fn revoke(state: &mut State, is_revoked: impl Fn(&Token) -> bool) {
    let revoked: Vec<_> = state.tokens().iter().filter(|token| is_revoked(token)).map(|token| token.id).collect();
    for token in revoked {
        state.tables.tokens.remove(token);
    }
}

/// Removes expired sessions, and those of a user with too many that were not used for the longest time.
fn evict_sessions(state: &mut State, user: UserId, now: Timestamp) {
    revoke(state, |token| token.session.is_some() && token.has_expired(now));
    let sessions = state.tokens().iter().filter(|token| token.user == Some(user) && token.session.is_some());
    let used_at = |token: &Token| token.session.as_ref().map(|session| session.used_at);
    let mut by_use: Vec<_> = sessions.map(|token| (used_at(token), token.id)).collect();
    by_use.sort_unstable_by(|one, other| other.cmp(one));
    for (_, token) in by_use.into_iter().skip(SESSIONS_MAX) {
        state.tables.tokens.remove(token);
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Issued { token, name, secret, expires_at, user, grants } => {
            advance_past(&mut state.header.next.token, token.0);
            state.tables.tokens.put(Token {
                id: *token,
                name: name.clone(),
                secret: *secret,
                expires_at: *expires_at,
                user: *user,
                grants: grants.clone(),
                session: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Revoked { token } => state.tables.tokens.remove(*token),
        Event::SignedIn { token, user, secret, expires_at, idle_ms, address } => {
            advance_past(&mut state.header.next.token, token.0);
            state.tables.tokens.put(Token {
                id: *token,
                name: Name::parse("name", SESSION_NAME).expect("the name is valid"),
                secret: *secret,
                expires_at: Some(*expires_at),
                user: Some(*user),
                grants: None,
                session: Some(Session { idle_ms: *idle_ms, used_at: stamp.at, address: address.clone() }),
                created: stamp,
                changed: stamp,
            });
            state.tables.users.change(*user, |user| user.failures = None);
            evict_sessions(state, *user, stamp.at);
        }
        Event::Renewed { token } => state.tables.tokens.change(*token, |token| {
            if let Some(session) = &mut token.session {
                session.used_at = stamp.at;
            }
        }),
        Event::Refused { .. } => {}
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Issue { .. } | Self::SignIn { .. } | Self::SignInWithCode { .. } | Self::ReportRefusals { .. } => None,
            Self::Revoke { token } | Self::Renew { token } => Some((*token).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        // A token with grants of its own must not get around them with other tokens of its user.
        let own = actor.token().and_then(|token| state.tokens().get(token));
        let user = actor.user().filter(|_| own.is_none_or(|token| token.grants.is_none()));
        let is_own = |token: &TokenId| {
            let is_of_user = |user| state.tokens().get(*token).is_some_and(|token| token.user == Some(user));
            actor.token() == Some(*token) || user.is_some_and(is_of_user)
        };
        match self {
            Self::Issue { .. } if actor == Actor::Founder => Required::Actor(true),
            // Users may issue and revoke their own tokens, whose rights never exceed those of the user.
            Self::Issue { service: false, .. } if user.is_some() => Required::Actor(actor.is_client()),
            Self::Issue { .. } => Required::permission(Permission::TokenIssue, Place::FLEET),
            Self::Revoke { token } if is_own(token) => Required::Actor(true),
            // A disabled or unconfirmed user can submit nothing, so the node ends the session when that user signs out.
            Self::Revoke { token } if matches!(actor, Actor::AuthorityNode(_)) && state.level() >= Level::SEVENTH => {
                Required::Actor(state.tokens().get(*token).is_some_and(|token| token.session.is_some()))
            }
            Self::Revoke { .. } => Required::permission(Permission::TokenRevoke, Place::FLEET),
            Self::SignIn { user, .. } | Self::SignInWithCode { user, .. } => Required::Actor(actor == Actor::SignIn(*user)),
            Self::Renew { token } => Required::Actor(actor.token() == Some(*token)),
            Self::ReportRefusals { .. } => Required::Actor(matches!(actor, Actor::AuthorityNode(_))),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Issue { service: false, grants: None, .. } | Self::Revoke { .. } => Level::FIRST,
            Self::Issue { .. } | Self::SignIn { .. } | Self::Renew { .. } | Self::ReportRefusals { .. } => Level::THIRD,
            Self::SignInWithCode { .. } => Level::SIXTH,
        }
    }

    fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        match self {
            Self::Issue { expires_at, .. } => expires_at.as_mut(),
            _ => None,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Issued => "token.issued",
        Revoked => "token.revoked",
        SignedIn => "token.signed_in",
        Renewed => "token.renewed",
        Refused => "token.refused",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Issued { token, .. } | Self::Revoked { token } | Self::SignedIn { token, .. } | Self::Renewed { token } => {
                (*token).into()
            }
            Self::Refused { client, .. } => client.token().map_or(ObjectRef::Cluster, ObjectRef::from),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issue { name, .. } => write!(f, "issue token “{name}”"),
            Self::Revoke { token } => write!(f, "revoke {token}"),
            Self::SignIn { user, .. } | Self::SignInWithCode { user, .. } => write!(f, "sign in as {user}"),
            Self::Renew { token } => write!(f, "renew {token}"),
            Self::ReportRefusals { client, count, .. } => write!(f, "report {count} refused requests of {client}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issued { token, name, expires_at, user, grants, .. } => {
                write!(f, "{} issued", wording::named(*token, name))?;
                if let Some(user) = user {
                    write!(f, " to {user}")?;
                }
                for grant in grants.iter().flatten() {
                    write!(f, ", {grant}")?;
                }
                expires_at.map_or(Ok(()), |at| write!(f, ", expires at {at}"))
            }
            Self::SignedIn { token, user, address, .. } => write!(f, "{user} signed in from {address}, with {token}"),
            Self::Renewed { token } => write!(f, "{token} renewed"),
            Self::Refused { client, hour, count: 1 } => write!(f, "1 request of {client} refused in the hour from {hour}"),
            Self::Refused { client, hour, count } => {
                write!(f, "{count} requests of {client} refused in the hour from {hour}")
            }
            Self::Revoked { token } => write!(f, "{token} revoked"),
        }
    }
}
