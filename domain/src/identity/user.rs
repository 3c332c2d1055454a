//! A user: a person who signs in with a password, or through an identity provider.
//!
//! A removed user keeps its row as a tombstone, so that the history can name the person behind each event. Its name can be used
//! again.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Grant, Place, Required, Scope, check_rights, checked_grants, listed},
    actor::Actor,
    channel::SealedSecret,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    identity_provider::{External, Refusal, check_rights_of_groups},
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, UserId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    role::SYSTEM_ADMINISTRATOR,
    second_factor::{self, CodeFault, SecondFactor},
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Email, Name, client_address},
    time::Timestamp,
    token, wording,
};

/// A person who signs in, or the tombstone of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    pub id: UserId,
    /// The name to sign in with. Unique among the users that are not removed.
    pub name: Name,
    /// Empty if there is none.
    pub email: Email,
    /// `None` if the user cannot sign in with a password.
    pub password: Option<PasswordHash>,
    pub grants: Vec<Grant>,
    /// A disabled user can neither sign in nor use existing tokens.
    pub enabled: bool,
    pub removed: bool,
    /// The recorded failures to sign in since the last success.
    pub failures: Option<SignInFailures>,
    /// Set if the user signs in through an identity provider. From feature level 6 on, like `second_factor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<External>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_factor: Option<SecondFactor>,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

impl User {
    /// Whether the user can sign in and use tokens.
    pub const fn is_active(&self) -> bool {
        self.enabled && !self.removed
    }

    /// Whether the user can sign in and has all permissions for the whole fleet.
    fn is_administrator(&self) -> bool {
        self.is_active() && self.password.is_some() && give_everything(&self.grants)
    }
}

/// Whether the grants give all permissions for the whole fleet.
pub(crate) fn give_everything(grants: &[Grant]) -> bool {
    grants.contains(&Grant { role: SYSTEM_ADMINISTRATOR, scope: Scope::Fleet })
}

/// The Argon2id hash of a password, in the PHC string format.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PasswordHash(String);

impl PasswordHash {
    /// The maximum length in bytes.
    const BYTES_MAX: usize = 512;

    pub fn new(phc: String) -> Self {
        Self(phc)
    }

    /// The hash in the PHC string format.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Identifies the hash without revealing it.
    pub fn fingerprint(&self) -> Hash {
        Hash::of(self.0.as_bytes())
    }

    fn checked(&self) -> Result<Self, Rejection> {
        if self.0.starts_with("$argon2id$") && self.0.len() <= Self::BYTES_MAX {
            return Ok(self.clone());
        }
        Err(Rejection::InvalidField { field: "password".into(), fault: FieldFault::InvalidPasswordHash })
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// Failures to sign in. Nodes count them in memory and report them in growing batches, so that a long attack adds only a few
/// records, and every node has the count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignInFailures {
    pub count: u32,
    /// The time of the last report.
    pub at: Timestamp,
}

impl SignInFailures {
    /// Failures that are older do not count, in milliseconds.
    pub const SPAN_MS: u64 = 15 * 60 * 1_000;
    /// The number of failures without a delay.
    pub const FREE: u32 = 5;
    /// The maximum delay, in milliseconds.
    pub const DELAY_MS_MAX: u64 = 30_000;

    /// The failures that still count.
    pub const fn count_at(self, now: Timestamp) -> u32 {
        if now.0 < self.at.0.saturating_add(Self::SPAN_MS) { self.count } else { 0 }
    }

    /// How long a client waits before the next attempt, in milliseconds.
    pub const fn delay_ms(count: u32) -> u64 {
        if count < Self::FREE {
            return 0;
        }
        let doublings = if count - Self::FREE < 5 { count - Self::FREE } else { 5 };
        let delay_ms = 1_000 << doublings;
        if delay_ms < Self::DELAY_MS_MAX { delay_ms } else { Self::DELAY_MS_MAX }
    }
}

impl Encoded for User {
    const KIND: Kind = Kind::User;
}

impl Row for User {
    type Id = UserId;
    type Key = String;
    fn id(&self) -> UserId {
        self.id
    }
    fn key(&self) -> Option<String> {
        (!self.removed).then(|| self.name.comparison_key())
    }
    fn name_key(&self) -> Option<String> {
        self.key()
    }
}

impl Noun for User {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        /// Not validated yet.
        name: String,
        /// Not validated yet. Empty if there is none.
        email: String,
        password: Option<PasswordHash>,
        /// Not validated yet.
        grants: Vec<Grant>,
        enabled: bool,
    },
    Edit {
        user: UserId,
        change: Change,
    },
    /// Change the actor's own password.
    ChangePassword {
        user: UserId,
        password: PasswordHash,
        /// The fingerprint of the present hash, which the present password was checked against.
        verified: Hash,
    },
    /// Remove a user and revoke all of its tokens.
    Remove {
        user: UserId,
    },
    /// Report failures to sign in that a node has counted.
    ReportFailures {
        user: UserId,
        count: u32,
    },
    /// Report a code that was refused after the right password.
    ReportRefusedCode {
        user: UserId,
        fault: CodeFault,
        address: String,
    },
    /// Remove the second factor of a user who has lost it.
    RemoveSecondFactor {
        user: UserId,
    },
}

/// New values, not validated yet. `None` keeps the current value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    pub name: Option<String>,
    /// Empty removes it.
    pub email: Option<String>,
    pub password: Option<PasswordHash>,
    pub grants: Option<Vec<Grant>>,
    pub enabled: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Created {
        user: UserId,
        name: Name,
        email: Email,
        password: Option<PasswordHash>,
        grants: Vec<Grant>,
        enabled: bool,
    },
    Edited {
        user: UserId,
        name: Option<Name>,
        email: Option<Email>,
        grants: Option<Vec<Grant>>,
        enabled: Option<bool>,
    },
    /// The password was changed, which ends the user's other sessions.
    PasswordChanged {
        user: UserId,
        password: PasswordHash,
    },
    /// The user was removed, and all of its tokens were revoked.
    Removed {
        user: UserId,
    },
    SignInFailed {
        user: UserId,
        /// The failures in this report.
        count: u32,
    },
    /// The identity provider has confirmed the user.
    Confirmed {
        user: UserId,
        identity: External,
    },
    /// The identity provider has refused to confirm the user, who has no roles until the next sign-in.
    ConfirmationRefused {
        user: UserId,
        refusal: Refusal,
    },
    /// The user has set up a second factor, or replaced it. This ends the user's sessions.
    SecondFactorSet {
        user: UserId,
        factor: SecondFactor,
    },
    /// This ends the user's sessions too, because the lost device may have one.
    SecondFactorRemoved {
        user: UserId,
    },
    CodeAccepted {
        user: UserId,
        step: u64,
    },
    RecoveryCodeUsed {
        user: UserId,
        /// Among the unused ones.
        position: u32,
        remaining: u32,
    },
    CodeRefused {
        user: UserId,
        fault: CodeFault,
        address: String,
    },
    /// The identity provider has replaced the refresh token, but not confirmed the user. From feature level 7 on.
    RefreshTokenReplaced {
        user: UserId,
        sealed_refresh_token: SealedSecret,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    match command {
        Command::Create { name, email, password, grants, enabled } => {
            let name = unused_name(state, name, None)?;
            let email = Email::parse("email", email)?;
            let password = password.as_ref().map(PasswordHash::checked).transpose()?;
            let grants = checked_grants(state, actor, "grants", grants, &[])?;
            let user = UserId(state.next().user);
            draft.emit(Event::Created { user, name, email, password, grants, enabled: *enabled }.into());
            Ok(Reply::created(user))
        }
        Command::Edit { user, change } => edit(draft, *user, change),
        Command::ChangePassword { user, password, verified } => {
            let current = existing(state, *user)?;
            if current.password.as_ref().map(PasswordHash::fingerprint) != Some(*verified) {
                return Err(Rejection::SignInRefused);
            }
            draft.emit(Event::PasswordChanged { user: *user, password: password.checked()? }.into());
            Ok(Reply::changed(*user))
        }
        Command::Remove { user } => {
            check_rights_of(state, actor, existing(state, *user)?)?;
            emit_unless_last_administrator(draft, *user, Event::Removed { user: *user })?;
            Ok(Reply::removed(*user))
        }
        Command::ReportFailures { user, count } => {
            existing(state, *user)?;
            if *count == 0 {
                return Ok(Reply::unchanged(*user));
            }
            draft.emit(Event::SignInFailed { user: *user, count: *count }.into());
            Ok(Reply::changed(*user))
        }
        Command::ReportRefusedCode { user, fault, address } => {
            existing(state, *user)?;
            let address = client_address(address);
            draft.emit(Event::CodeRefused { user: *user, fault: *fault, address }.into());
            Ok(Reply::changed(*user))
        }
        Command::RemoveSecondFactor { user } => {
            let current = existing(state, *user)?;
            check_rights_of(state, actor, current)?;
            if current.second_factor.is_some() {
                draft.emit(Event::SecondFactorRemoved { user: *user }.into());
            }
            Ok(Reply::of(draft, *user))
        }
    }
}

fn edit(draft: &mut Draft<'_>, user: UserId, change: &Change) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    let current = existing(state, user)?;
    let Change { name, email, password, grants, enabled } = change;
    let name = name.as_deref().map(|name| unused_name(state, name, Some(current))).transpose()?;
    let name = name.filter(|name| *name != current.name);
    let email = email.as_deref().map(|email| Email::parse("email", email)).transpose()?;
    let email = email.filter(|email| *email != current.email);
    let grants = grants.as_deref().map(|grants| checked_grants(state, actor, "grants", grants, &current.grants)).transpose()?;
    let grants = grants.filter(|grants| *grants != current.grants);
    let enabled = enabled.filter(|enabled| *enabled != current.enabled);
    let password = password.as_ref().map(PasswordHash::checked).transpose()?;
    let set_by_provider = [("password", password.is_some()), ("grants", grants.is_some()), ("email", email.is_some())];
    if let Some((field, _)) = set_by_provider.into_iter().find(|(_, is_changed)| *is_changed && current.external.is_some()) {
        return Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::SetByProvider });
    }
    // Both can give the user's rights to the actor. The own password is no exception, because the actor's token may be limited.
    if password.is_some() || enabled == Some(true) {
        check_rights(state, actor, &current.grants)?;
    }
    let is_edited = name.is_some() || email.is_some() || grants.is_some() || enabled.is_some();
    if is_edited {
        check_rights_of(state, actor, current)?;
    }
    if !is_edited && password.is_none() {
        return Ok(Reply::unchanged(user));
    }
    if is_edited {
        emit_unless_last_administrator(draft, user, Event::Edited { user, name, email, grants, enabled })?;
    }
    if let Some(password) = password {
        draft.emit(Event::PasswordChanged { user, password }.into());
    }
    Ok(Reply::changed(user))
}

/// From feature level 6 on, every change of a user needs that user's rights. Otherwise an actor could revoke the grants, set the
/// password, and wait for the grants to return. It could also redirect the user's notifications.
fn check_rights_of(state: &State, actor: Actor, user: &User) -> Result<(), Rejection> {
    user.external.iter().try_for_each(|external| check_rights_of_groups(state, actor, external.provider))?;
    if state.level() >= Level::SIXTH { check_rights(state, actor, &user.grants) } else { Ok(()) }
}

/// Emits an event, unless the cluster would have no administrator afterwards.
fn emit_unless_last_administrator(draft: &mut Draft<'_>, user: UserId, event: Event) -> Result<(), Rejection> {
    let event = event.into();
    let was_administrator = existing(draft.state(), user)?.is_administrator();
    if was_administrator && !has_administrator(&draft.state_after(&event)) {
        return Err(Rejection::LastAdministrator { user });
    }
    draft.emit(event);
    Ok(())
}

/// Whether a user or a token that never expires has all permissions for the whole fleet.
pub(crate) fn has_administrator(state: &State) -> bool {
    state.tokens().iter().any(|token| token.expires_at.is_none() && token.is_administrator())
        || state.users().iter().any(|user| user.is_administrator())
}

/// The user, unless it was removed.
pub(crate) fn existing(state: &State, user: UserId) -> Result<&User, Rejection> {
    let found = state.users().get(user).filter(|user| !user.removed);
    found.map(|user| &**user).ok_or(Rejection::NotFound { object: user.into() })
}

fn unused_name(state: &State, name: &str, current: Option<&User>) -> Result<Name, Rejection> {
    let name = Name::parse_at(state.level(), "name", name, current.map(|user| &user.name))?;
    match state.users().holder(state.level(), &name, current.map(|user| user.id), |key| key) {
        Some(holder) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        None => Ok(name),
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let users = &mut state.tables.users;
    match event {
        Event::Created { user, name, email, password, grants, enabled } => {
            advance_past(&mut state.header.next.user, user.0);
            users.put(User {
                id: *user,
                name: name.clone(),
                email: email.clone(),
                password: password.clone(),
                grants: grants.clone(),
                enabled: *enabled,
                removed: false,
                failures: None,
                external: None,
                second_factor: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { user, name, email, grants, enabled } => users.change(*user, |user| {
            if let Some(name) = name {
                user.name.clone_from(name);
            }
            if let Some(email) = email {
                user.email.clone_from(email);
            }
            if let Some(grants) = grants {
                user.grants.clone_from(grants);
            }
            user.enabled = enabled.unwrap_or(user.enabled);
            user.changed = stamp;
        }),
        Event::PasswordChanged { user, password } => {
            users.change(*user, |user| {
                user.password = Some(password.clone());
                user.failures = None;
                user.changed = stamp;
            });
            token::end_sessions(state, *user, stamp.by);
        }
        Event::Removed { user } => {
            users.change(*user, |user| {
                *user = User {
                    email: Email::default(),
                    password: None,
                    grants: Vec::new(),
                    removed: true,
                    failures: None,
                    external: None,
                    second_factor: None,
                    changed: stamp,
                    ..user.clone()
                };
            });
            token::revoke_all(state, *user);
        }
        Event::SignInFailed { user, count } => users.change(*user, |user| {
            let before = user.failures.map_or(0, |failures| failures.count_at(stamp.at));
            user.failures = Some(SignInFailures { count: before.saturating_add(*count), at: stamp.at });
        }),
        Event::Confirmed { user, identity } => users.change(*user, |user| user.external = Some(identity.clone())),
        Event::RefreshTokenReplaced { user, sealed_refresh_token } => users.change(*user, |user| {
            if let Some(external) = &mut user.external {
                external.sealed_refresh_token = Some(sealed_refresh_token.clone());
            }
        }),
        Event::ConfirmationRefused { user, .. } => users.change(*user, |user| {
            if let Some(external) = &mut user.external {
                external.groups.clear();
                (external.confirmed_at, external.sealed_refresh_token) = (None, None);
            }
            (user.grants, user.changed) = (Vec::new(), stamp);
        }),
        Event::SecondFactorSet { user, factor } => {
            users.change(*user, |user| (user.second_factor, user.changed) = (Some(factor.clone()), stamp));
            token::end_sessions(state, *user, stamp.by);
        }
        Event::SecondFactorRemoved { user } => {
            users.change(*user, |user| (user.second_factor, user.changed) = (None, stamp));
            token::end_sessions(state, *user, stamp.by);
        }
        Event::CodeAccepted { user, .. } | Event::RecoveryCodeUsed { user, .. } | Event::CodeRefused { user, .. } => {
            users.change(*user, |user| second_factor::count(user, event));
        }
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } => None,
            Self::Edit { user, .. }
            | Self::ChangePassword { user, .. }
            | Self::Remove { user }
            | Self::ReportFailures { user, .. }
            | Self::ReportRefusedCode { user, .. }
            | Self::RemoveSecondFactor { user } => Some((*user).into()),
        }
    }

    fn required(&self, _: &State, actor: Actor) -> Required {
        let permission = match self {
            Self::ChangePassword { user, .. } => {
                return Required::Actor(actor.is_client() && actor.user() == Some(*user));
            }
            Self::ReportFailures { .. } | Self::ReportRefusedCode { .. } => {
                return Required::Actor(matches!(actor, Actor::AuthorityNode(_)));
            }
            Self::Create { .. } => Permission::UserAdd,
            Self::Edit { .. } | Self::RemoveSecondFactor { .. } => Permission::UserEdit,
            Self::Remove { .. } => Permission::UserRemove,
        };
        Required::permission(permission, Place::FLEET)
    }

    fn level(&self) -> Level {
        match self {
            Self::ReportRefusedCode { .. } | Self::RemoveSecondFactor { .. } => Level::SIXTH,
            _ => Level::THIRD,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "user.created",
        Edited => "user.edited",
        PasswordChanged => "user.password_changed",
        Removed => "user.removed",
        SignInFailed => "user.sign_in_failed",
        Confirmed => "user.confirmed",
        RefreshTokenReplaced => "user.refresh_token_replaced",
        ConfirmationRefused => "user.confirmation_refused",
        SecondFactorSet => "user.second_factor_set",
        SecondFactorRemoved => "user.second_factor_removed",
        CodeAccepted => "user.code_accepted",
        RecoveryCodeUsed => "user.recovery_code_used",
        CodeRefused => "user.code_refused",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Created { user, .. }
            | Self::Edited { user, .. }
            | Self::PasswordChanged { user, .. }
            | Self::Removed { user }
            | Self::SignInFailed { user, .. }
            | Self::Confirmed { user, .. }
            | Self::RefreshTokenReplaced { user, .. }
            | Self::ConfirmationRefused { user, .. }
            | Self::SecondFactorSet { user, .. }
            | Self::SecondFactorRemoved { user }
            | Self::CodeAccepted { user, .. }
            | Self::RecoveryCodeUsed { user, .. }
            | Self::CodeRefused { user, .. } => (*user).into(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { name, .. } => write!(f, "create user “{name}”"),
            Self::Edit { user, .. } => write!(f, "edit {user}"),
            Self::ChangePassword { user, .. } => write!(f, "change the password of {user}"),
            Self::Remove { user } => write!(f, "remove {user}"),
            Self::ReportFailures { user, count } => write!(f, "report {count} failures to sign in as {user}"),
            Self::ReportRefusedCode { user, .. } => write!(f, "report a refused code of {user}"),
            Self::RemoveSecondFactor { user } => write!(f, "remove the second factor of {user}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { user, name, grants, enabled, .. } => {
                write!(f, "{} created with {}", wording::named(*user, name), listed(grants))?;
                if *enabled { Ok(()) } else { f.write_str(", disabled") }
            }
            Self::Edited { user, name, email, grants, enabled } => {
                write!(f, "{user} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if email.is_some() {
                    f.write_str(", e-mail address")?;
                }
                if let Some(grants) = grants {
                    write!(f, ", {}", listed(grants))?;
                }
                match enabled {
                    Some(true) => f.write_str(", enabled"),
                    Some(false) => f.write_str(", disabled"),
                    None => Ok(()),
                }
            }
            Self::PasswordChanged { user, .. } => write!(f, "password of {user} changed"),
            Self::Removed { user } => write!(f, "{user} removed, and its tokens revoked"),
            Self::SignInFailed { user, count: 1 } => write!(f, "1 failure to sign in as {user}"),
            Self::SignInFailed { user, count } => write!(f, "{count} failures to sign in as {user}"),
            Self::Confirmed { user, identity } => write!(f, "{user} confirmed by {}", identity.provider),
            Self::RefreshTokenReplaced { user, .. } => write!(f, "refresh token of {user} replaced"),
            Self::ConfirmationRefused { user, refusal } => write!(f, "{user} has no roles until the next sign-in: {refusal}"),
            Self::SecondFactorSet { user, .. } => write!(f, "{user} set up a second factor"),
            Self::SecondFactorRemoved { user } => write!(f, "second factor of {user} removed"),
            Self::CodeAccepted { user, .. } => write!(f, "one-time code of {user} accepted"),
            Self::RecoveryCodeUsed { user, remaining, .. } => write!(f, "{user} used a recovery code, and has {remaining} left"),
            Self::CodeRefused { user, fault, address } => write!(f, "sign-in of {user} from {address} refused: {fault}"),
        }
    }
}
