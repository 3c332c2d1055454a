//! Grants: roles at a scope, for users and tokens.

use std::fmt;

use bursar_domain::{
    DestinationId, Grant as DomainGrant, ObjectRef, RoleId, SiteId, State,
    access::{CheckedGrant, Scope},
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{FieldError, objects::NamedObject};

/// A role at a scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Grant {
    /// The role.
    pub role: NamedObject,
    /// The site or destination where the role applies; null for the whole fleet.
    pub scope: Option<NamedObject>,
}

impl Grant {
    pub fn of(state: &State, grant: DomainGrant) -> Self {
        let object = |object: ObjectRef| NamedObject::of(state, object);
        Self { role: object(grant.role.into()), scope: grant.scope.object().map(object) }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = |object: &NamedObject| object.name.clone().unwrap_or_else(|| object.to_string());
        match &self.scope {
            Some(scope) => write!(f, "{} at {} {}", named(&self.role), scope.kind, named(scope)),
            None => f.write_str(&named(&self.role)),
        }
    }
}

/// A role to grant. Without a site or destination, it applies to the whole fleet.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantRequest {
    /// ID of the role.
    pub role: u64,
    /// ID of the site where the role applies.
    pub site: Option<u64>,
    /// ID of the destination where the role applies.
    pub destination: Option<u64>,
}

impl GrantRequest {
    fn grant(&self) -> Result<DomainGrant, FieldError> {
        let scope = match (self.site, self.destination) {
            (None, None) => Scope::Fleet,
            (Some(site), None) => Scope::Site(SiteId(site)),
            (None, Some(destination)) => Scope::Destination(DestinationId(destination)),
            (Some(_), Some(_)) => return Err(FieldError::new("/grants", "must have a site or a destination, not both")),
        };
        Ok(DomainGrant { role: RoleId(self.role), scope })
    }

    pub(crate) fn grants(requests: &[Self]) -> Result<Vec<DomainGrant>, FieldError> {
        requests.iter().map(Self::grant).collect()
    }
}

/// Why a user has a permission, or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Explanation {
    /// The user.
    pub user: NamedObject,
    /// The permission.
    pub permission: String,
    /// The site or destination; null for the whole fleet.
    pub scope: Option<NamedObject>,
    /// Whether the user has the permission there.
    pub allowed: bool,
    /// The reason as text.
    pub reason: String,
    /// The user's roles, and what each contributes.
    pub grants: Vec<ExplainedGrant>,
}

/// A role of a user, and whether it gives a permission at a scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExplainedGrant {
    /// The role and where it applies.
    pub grant: Grant,
    /// The permission or group in the role that includes the permission; null if the role does not include it.
    pub included_by: Option<String>,
    /// Whether the role applies there.
    pub applies: bool,
}

impl ExplainedGrant {
    pub fn of(state: &State, checked: &CheckedGrant<'_>) -> Self {
        Self {
            grant: Grant::of(state, checked.grant),
            included_by: checked.included_by.map(str::to_owned),
            applies: checked.is_covered,
        }
    }
}
