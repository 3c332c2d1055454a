//! `bursar role`

use bursar_domain::{
    Level, Permission,
    permission::{self, PermissionSet},
};
use bursar_wire::{
    cluster::AgreedLevel,
    roles::{CreateRole, EditRole, PermissionInfo, Role},
};
use clap::{Args, Subcommand};
use serde::Deserialize;

use super::{stamped, yes_or_no};
use crate::{
    failure::{Exit, Failure},
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    session::Session,
};

/// Commands for roles.
#[derive(Subcommand, Clone, Debug)]
pub enum RoleCommand {
    /// List all roles
    #[command(after_help = list_help(Role::FIELDS))]
    List(ListOptions),
    /// Show a role with its permissions
    Show {
        /// ID or name of the role
        role: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Create a role as a copy of another one
    Add {
        /// Name of the role; must be unique
        name: String,
        /// ID or name of the role to copy
        #[arg(long, value_name = "ROLE")]
        copy_of: String,
        /// Description [default: that of the copied role]
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        permissions: PermissionOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change a role; built-in roles cannot be changed
    Edit {
        /// ID or name of the role
        role: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        /// New description
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        permissions: PermissionOptions,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Remove an unused role
    Remove {
        /// ID or name of the role
        role: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// List all permissions
    Permissions,
}

/// Changes to the permissions of a role.
#[derive(Args, Clone, Debug)]
pub struct PermissionOptions {
    /// Permission to add, or a group such as storage.server; repeatable
    #[arg(long, value_name = "PERMISSION", value_delimiter = ',', value_parser = parse_permission)]
    allow: Vec<String>,
    /// Permission to take away, or a group; repeatable. A permission takes precedence over its group
    #[arg(long, value_name = "PERMISSION", value_delimiter = ',', value_parser = parse_permission)]
    deny: Vec<String>,
}

fn parse_permission(text: &str) -> Result<String, &'static str> {
    let parsed = PermissionSet::parse("permissions", [text]);
    parsed.map(|_| text.to_owned()).map_err(|_| "unknown permission; `bursar role permissions` lists all")
}

impl PermissionOptions {
    /// The permissions of `role` with these changes. `None` if there are none.
    fn applied_to(&self, role: &Role) -> Result<Option<Vec<String>>, Failure> {
        if self.allow.is_empty() && self.deny.is_empty() {
            return Ok(None);
        }
        let permissions = PermissionSet::parse("permissions", role.permissions.iter().map(String::as_str));
        let mut permissions = permissions.map_err(|rejection| {
            let message = format!("Cannot change the permissions of {}: {rejection}.", role.described());
            Failure::new(Exit::Failed, message, format!("bursar role show {}", role.id))
                .with_hint("Use the release that the authority nodes run.")
        })?;
        let allowed = self.allow.iter().map(|name| (name, true));
        let mut changes: Vec<_> = allowed.chain(self.deny.iter().map(|name| (name, false))).collect();
        // The name of a group is shorter than those of its permissions, so groups come first and single permissions last.
        changes.sort_by_key(|(name, _)| name.len());
        for (name, is_allowed) in changes {
            permissions = if is_allowed { permissions.with(name) } else { permissions.without(name) };
        }
        Ok(Some(permissions.names().map(str::to_owned).collect()))
    }

    /// Like `applied_to`, without the permissions of a split group that the cluster does not know at its feature level.
    async fn to_request(&self, session: &mut Session<'_>, role: &Role) -> Result<Option<Vec<String>>, Failure> {
        let Some(mut names) = self.applied_to(role)? else { return Ok(None) };
        let included = names.iter().flat_map(|name| permission::within(name));
        for (permission, reason) in included.filter_map(|permission| Some((permission, permission.full_control()?))) {
            session.console.eprintln(&format!("warning: {permission} amounts to full control: {reason}"))?;
        }
        let level_of =
            |name: &str| permission::named(name).filter(|_| !self.allow.iter().any(|given| given == name)).map(Permission::level);
        if names.iter().any(|name| level_of(name) > Some(Level::FIRST)) {
            let level = Level(session.read::<AgreedLevel>("cluster/level").await?.level);
            names.retain(|name| level_of(name) <= Some(level));
        }
        Ok(Some(names))
    }
}

/// The response with all permissions.
#[derive(Deserialize)]
struct Permissions {
    items: Vec<PermissionInfo>,
}

impl RoleCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Role>(&options).await.map(drop),
            Self::Show { role, version } => session.show_found::<Role>(&version, &role).await,
            Self::Add { name, copy_of, description, permissions, options } => {
                let original: Role = session.find(&copy_of).await?;
                let permissions = permissions.to_request(session, &original).await?;
                let request = CreateRole { name, copy_of: original.id, description, permissions };
                session.create::<Role>(Role::PATH, &request, &options).await
            }
            Self::Edit { role, name, description, permissions, options } => {
                if permissions.allow.is_empty() && permissions.deny.is_empty() {
                    let request = EditRole { name, description, permissions: None };
                    return session.edit::<Role>(&role, &request, &options).await;
                }
                let before: Role = session.find(&role).await?;
                let request = EditRole { name, description, permissions: permissions.to_request(session, &before).await? };
                // The request replaces all permissions, so it must not undo a concurrent change.
                session.edit_computed(&before, &request, &before.etag, options).await
            }
            Self::Remove { role, options } => session.remove::<Role>(&role, "Remove", "bursar role remove", &options).await,
            Self::Permissions => {
                let Permissions { items } = session.read("permissions").await?;
                let rows = items.iter().map(|permission| vec![permission.name.clone(), permission.explanation()]);
                session.show_table(&items, &["name", "description"], rows, &[])
            }
        }
    }
}

impl ApiObject for Role {
    const NOUN: &'static str = "role";
    const PATH: &'static str = "roles";
    const LIST: &'static str = "bursar role list";
    const SHOW: Option<&'static str> = Some("bursar role show");
    const HEADING: &'static [&'static str] = &["id", "name", "built in", "full control", "description"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME];
    const ARGUMENTS: &'static [&'static str] = &["role", "copy_of", "grants", "revoke"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["built in"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.name.clone(),
            yes_or_no(self.built_in).to_owned(),
            yes_or_no(!self.full_control.is_empty()).to_owned(),
            self.description.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("description", self.description.clone()),
            ("built in", yes_or_no(self.built_in).to_owned()),
            ("permissions", self.permissions.join(", ")),
            (
                "full control",
                if self.full_control.is_empty() { "no".into() } else { format!("by {}", self.full_control.join(", ")) },
            ),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_permission_takes_precedence_over_its_group() {
        let role: Role = serde_json::from_value(serde_json::json!({
            "id": 7, "name": "r", "description": "", "built_in": false, "permissions": ["alert", "site.read"],
            "created": { "at": "", "by": { "kind": "founder" }, "revision": "1-1" },
            "changed": { "at": "", "by": { "kind": "founder" }, "revision": "1-1" }, "etag": "1-1",
        }))
        .unwrap();
        let changed = |allow: &[&str], deny: &[&str]| {
            let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
            PermissionOptions { allow: owned(allow), deny: owned(deny) }.applied_to(&role).unwrap()
        };
        assert_eq!(changed(&[], &[]), None);
        let without_removal = ["alert", "site.add", "site.edit", "site.read"].map(str::to_owned).to_vec();
        assert_eq!(changed(&["site"], &["site.remove"]), Some(without_removal));
        assert_eq!(changed(&["alert.read"], &["alert", "site"]), Some(vec!["alert.read".to_owned()]));
        assert!(parse_permission("site.destroy").is_err());
    }
}
