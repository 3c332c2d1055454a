//! Access control: which actor may do what, and where.
//!
//! A [`Grant`] gives a role at a [`Scope`]. The [`Place`] of an object says which scopes cover it. Commands name the permission
//! that they require in `NounCommand::required`, and [`crate::decide`] checks it in the state in which the command takes effect.

use std::{fmt, iter};

use serde::{Deserialize, Serialize};

use crate::{
    actor::Actor,
    nouns::{DestinationId, ObjectRef, RoleId, SiteId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    role::{Role, SYSTEM_ADMINISTRATOR},
    state::State,
    token::Token,
};

/// The maximum number of grants of a user or token.
pub const GRANTS_MAX: u32 = 100;

/// A role at a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    pub role: RoleId,
    pub scope: Scope,
}

/// The part of the fleet that a grant covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// Everything, including what belongs to no site.
    Fleet,
    /// A site with its destinations, storage servers and store points.
    Site(SiteId),
    /// A destination with its storage servers and store points.
    Destination(DestinationId),
}

/// The site and destination that an object belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<DestinationId>,
}

impl Place {
    /// The place of objects that belong to no site.
    pub const FLEET: Self = Self { site: None, destination: None };

    pub fn is_fleet(&self) -> bool {
        *self == Self::FLEET
    }

    pub(crate) const fn of_site(site: SiteId) -> Self {
        Self { site: Some(site), destination: None }
    }

    pub(crate) fn of_destination(state: &State, destination: DestinationId) -> Self {
        let site = state.destinations().get(destination).map(|row| row.site);
        Self { site, destination: Some(destination) }
    }

    /// The smallest place that contains all of `places`.
    pub(crate) fn common(places: impl IntoIterator<Item = Self>) -> Self {
        let same = |one: Self, other: Self| Self {
            site: one.site.filter(|site| other.site == Some(*site)),
            destination: one.destination.filter(|destination| other.destination == Some(*destination)),
        };
        places.into_iter().reduce(same).unwrap_or(Self::FLEET)
    }
}

impl Scope {
    pub fn covers(self, place: Place) -> bool {
        match self {
            Self::Fleet => true,
            Self::Site(site) => place.site == Some(site),
            Self::Destination(destination) => place.destination == Some(destination),
        }
    }

    /// The place that only this scope and larger ones cover.
    pub fn place(self, state: &State) -> Place {
        match self {
            Self::Fleet => Place::FLEET,
            Self::Site(site) => Place::of_site(site),
            Self::Destination(destination) => Place::of_destination(state, destination),
        }
    }

    /// The site or destination, unless it is the whole fleet.
    pub fn object(self) -> Option<ObjectRef> {
        match self {
            Self::Fleet => None,
            Self::Site(site) => Some(site.into()),
            Self::Destination(destination) => Some(destination.into()),
        }
    }
}

/// What a command requires of its actor.
pub(crate) enum Required {
    /// To be a certain machine, background task or other special actor. Contains whether the actor is one.
    Actor(bool),
    /// To have a permission at all of the places.
    Permission(Permission, Vec<Place>),
    /// To have all of the permissions at a place.
    All(Vec<Permission>, Place),
}

impl Required {
    pub(crate) fn permission(permission: Permission, place: Place) -> Self {
        Self::Permission(permission, vec![place])
    }
}

/// What an actor may do in a version of the state.
#[derive(Clone, Copy)]
pub struct Rights<'s> {
    state: &'s State,
    basis: Basis<'s>,
}

#[derive(Clone, Copy)]
enum Basis<'s> {
    /// A token without a user and grants. All tokens were of this kind before the third feature level.
    Everything,
    Nothing,
    /// What all of the given lists allow: those of the user and of the token.
    Granted {
        user: Option<&'s [Grant]>,
        token: Option<&'s [Grant]>,
    },
}

/// A grant, and whether it gives a permission at a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedGrant<'s> {
    pub grant: Grant,
    pub role: Option<&'s Role>,
    /// The permission or group in the role that includes the permission.
    pub included_by: Option<&'s str>,
    /// Whether the scope covers the place.
    pub is_covered: bool,
}

impl CheckedGrant<'_> {
    pub const fn allows(&self) -> bool {
        self.included_by.is_some() && self.is_covered
    }
}

impl<'s> Rights<'s> {
    /// The rights of an actor. Machines and background tasks have none: their commands name the actor instead.
    pub fn of(state: &'s State, actor: Actor) -> Self {
        let basis = match actor {
            Actor::Token(token) | Actor::User { token, .. } => {
                state.tokens().get(token).map_or(Basis::Nothing, |token| Basis::of(state, token))
            }
            Actor::Founder | Actor::SignIn(_) | Actor::Joiner | Actor::AuthorityNode(_) | Actor::Server(_) | Actor::Duty(_) => {
                Basis::Nothing
            }
        };
        Self { state, basis }
    }

    /// Whether the actor may do everything.
    pub const fn is_unlimited(&self) -> bool {
        matches!(self.basis, Basis::Everything)
    }

    pub fn allows(&self, permission: Permission, place: Place) -> bool {
        self.all_lists(|grants| check(self.state, grants, permission, place).any(|checked| checked.allows()))
    }

    /// Whether the actor has the permission at any scope.
    pub fn allows_somewhere(&self, permission: Permission) -> bool {
        self.all_lists(|grants| check(self.state, grants, permission, Place::FLEET).any(|checked| checked.included_by.is_some()))
    }

    fn all_lists(&self, allows: impl Fn(&'s [Grant]) -> bool) -> bool {
        match self.basis {
            Basis::Everything => true,
            Basis::Nothing => false,
            Basis::Granted { user, token } => user.into_iter().chain(token).all(allows),
        }
    }

    /// The first permission of a role that the actor lacks at a scope.
    fn missing_permission(&self, role: &Role, scope: Scope) -> Option<(Permission, Place)> {
        if self.is_unlimited() {
            return None;
        }
        let place = scope.place(self.state);
        let missing = role.permissions.permissions_at(self.state.level()).find(|permission| !self.allows(*permission, place));
        missing.map(|permission| (permission, place))
    }
}

impl<'s> Basis<'s> {
    fn of(state: &'s State, token: &'s Token) -> Self {
        let restriction = token.grants.as_deref();
        let Some(user) = token.user else {
            return restriction.map_or(Self::Everything, |grants| Self::Granted { user: None, token: Some(grants) });
        };
        match state.users().get(user).filter(|user| user.is_active()) {
            Some(user) => Self::Granted { user: Some(&user.grants), token: restriction },
            None => Self::Nothing,
        }
    }
}

/// Checks for each grant whether it gives a permission at a place.
pub fn check<'s>(
    state: &'s State,
    grants: &'s [Grant],
    permission: Permission,
    place: Place,
) -> impl Iterator<Item = CheckedGrant<'s>> {
    grants.iter().map(move |grant| {
        let role = state.roles().get(grant.role).map(|role| &**role);
        let included_by = role.and_then(|role| including(role, grant.scope, permission));
        CheckedGrant { grant: *grant, role, included_by, is_covered: grant.scope.covers(place) }
    })
}

/// The name in a role that gives a permission, if the role is granted at this scope.
fn including(role: &Role, scope: Scope, permission: Permission) -> Option<&str> {
    let implying = || permission.implied_by().filter(|other| scope == Scope::Fleet || !other.is_fleet_wide());
    role.permissions.including(permission).or_else(|| including(role, scope, implying()?))
}

/// Validates the grants in `field` of a request, on behalf of an actor who must have the granted rights. `current` are the
/// present grants, which stay valid.
pub(crate) fn checked_grants(
    state: &State,
    actor: Actor,
    field: &'static str,
    grants: &[Grant],
    current: &[Grant],
) -> Result<Vec<Grant>, Rejection> {
    let invalid = |fault| Rejection::InvalidField { field: field.into(), fault };
    if grants.len() > GRANTS_MAX as usize {
        return Err(invalid(FieldFault::TooMany { entries_max: GRANTS_MAX }));
    }
    let mut checked = grants.to_vec();
    checked.sort_unstable();
    checked.dedup();
    let new: Vec<_> = checked.iter().filter(|grant| !current.contains(grant)).copied().collect();
    check_rights(state, actor, &new)?;
    let mut objects = new.iter().flat_map(|grant| iter::once(grant.role.into()).chain(grant.scope.object()));
    if let Some(object) = objects.find(|object| state.changed_at(*object).is_none()) {
        return Err(invalid(FieldFault::Unknown { object }));
    }
    Ok(checked)
}

/// Checks that an actor has all rights that the grants give, because it cannot grant more than its own.
pub(crate) fn check_rights(state: &State, actor: Actor, grants: &[Grant]) -> Result<(), Rejection> {
    let rights = Rights::of(state, actor);
    let missing = grants.iter().find_map(|grant| rights.missing_permission(state.roles().get(grant.role)?, grant.scope));
    match missing {
        None => Ok(()),
        Some((permission, place)) => Err(Rejection::PermissionMissing { actor, permission, place }),
    }
}

/// Checks that an actor has all permissions for the whole fleet.
pub(crate) fn check_all_rights(state: &State, actor: Actor) -> Result<(), Rejection> {
    check_rights(state, actor, &[Grant { role: SYSTEM_ADMINISTRATOR, scope: Scope::Fleet }])
}

/// Grants in a sentence.
pub(crate) fn listed(grants: &[Grant]) -> String {
    if grants.is_empty() { "no roles".to_owned() } else { grants.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ") }
}

/// Checks whether an actor may send a command that requires this.
pub(crate) fn check_required(state: &State, actor: Actor, required: &Required) -> Result<(), Rejection> {
    let (permission, places) = match required {
        Required::Actor(true) => return Ok(()),
        Required::Actor(false) => return Err(Rejection::NotPermitted { actor }),
        Required::Permission(permission, places) => (*permission, places),
        Required::All(permissions, place) => {
            return permissions.iter().try_for_each(|each| check_required(state, actor, &Required::permission(*each, *place)));
        }
    };
    if !actor.is_client() {
        return Err(Rejection::NotPermitted { actor });
    }
    let rights = Rights::of(state, actor);
    match places.iter().find(|place| !rights.allows(permission, **place)) {
        None => Ok(()),
        Some(place) => Err(Rejection::PermissionMissing { actor, permission, place: *place }),
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.destination, self.site) {
            (Some(destination), _) => destination.fmt(f),
            (None, Some(site)) => site.fmt(f),
            (None, None) => f.write_str("the whole fleet"),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fleet => f.write_str("the whole fleet"),
            Self::Site(site) => site.fmt(f),
            Self::Destination(destination) => destination.fmt(f),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.role, self.scope)
    }
}
