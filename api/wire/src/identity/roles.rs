//! Roles: named sets of permissions.

use bursar_domain::{Command, Permission, RoleId, State, role};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::{Stamp, etag};

/// A named set of permissions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Role {
    /// ID of the role.
    pub id: u64,
    /// Name of the role, unique among the roles.
    pub name: String,
    /// Description of the role.
    pub description: String,
    /// Whether the role is built in. Built-in roles cannot be changed; create a copy instead.
    pub built_in: bool,
    /// Permissions and groups of permissions. A group includes all permissions that start with its name and a dot; `*` includes
    /// all.
    pub permissions: Vec<String>,
    /// Included permissions with which a holder for the whole fleet can gain all others.
    #[serde(default)]
    pub full_control: Vec<String>,
    /// When and by whom the role was created.
    pub created: Stamp,
    /// When and by whom the role was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the role only if it has not changed since.
    pub etag: String,
}

impl Role {
    pub fn of(state: &State, role: &role::Role) -> Self {
        let full_control =
            role.permissions.permissions_at(state.level()).filter(|permission| permission.full_control().is_some());
        Self {
            id: role.id.0,
            name: role.name.to_string(),
            description: role.description.to_string(),
            built_in: role.built_in,
            permissions: role.permissions.names().map(str::to_owned).collect(),
            full_control: full_control.map(|permission| permission.name().to_owned()).collect(),
            created: Stamp::of(state, role.created),
            changed: Stamp::of(state, role.changed),
            etag: etag(state, role.changed),
        }
    }
}

/// A new role, as a copy of another one.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateRole {
    /// Name of the role: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the roles,
    /// ignoring case.
    pub name: String,
    /// ID of the role to copy.
    pub copy_of: u64,
    /// Description, at most 4,096 characters. The default is that of the copied role.
    pub description: Option<String>,
    /// Permissions and groups of permissions. The default are those of the copied role.
    pub permissions: Option<Vec<String>>,
}

impl CreateRole {
    pub fn command(self) -> Command {
        let Self { name, copy_of, description, permissions } = self;
        role::Command::Create { name, description, copy_of: RoleId(copy_of), permissions }.into()
    }
}

/// Changes to a role, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditRole {
    /// New name.
    pub name: Option<String>,
    /// New description.
    pub description: Option<String>,
    /// New permissions and groups of permissions; they replace the current ones.
    pub permissions: Option<Vec<String>>,
}

impl EditRole {
    pub fn command(self, role: RoleId) -> Command {
        let Self { name, description, permissions } = self;
        role::Command::Edit { role, name, description, permissions }.into()
    }
}

pub fn remove(role: RoleId) -> Command {
    role::Command::Remove { role }.into()
}

/// A permission that roles can include.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PermissionInfo {
    /// Name of the permission.
    pub name: String,
    /// What it allows.
    pub description: String,
    /// How a holder can gain all other permissions; null if that is not possible.
    #[serde(default)]
    pub full_control: Option<String>,
}

impl PermissionInfo {
    /// The description, with a warning if the permission amounts to full control.
    pub fn explanation(&self) -> String {
        match &self.full_control {
            Some(reason) => format!("{}. Amounts to full control: {reason}", self.description),
            None => self.description.clone(),
        }
    }
}

impl From<Permission> for PermissionInfo {
    fn from(permission: Permission) -> Self {
        Self {
            name: permission.name().into(),
            description: permission.description().into(),
            full_control: permission.full_control().map(Into::into),
        }
    }
}
