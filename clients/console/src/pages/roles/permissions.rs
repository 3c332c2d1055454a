//! Edits the permissions of a role with checkboxes.
//!
//! Only the differences are applied, as by `--allow` and `--deny`. So a group stays intact until one of its permissions is cleared.

use std::collections::BTreeSet;

use bursar_domain::{
    Level, Permission,
    permission::{self, PermissionSet},
};
use bursar_wire::roles::PermissionInfo;
use serde_json::Value;

use crate::{
    dialog::{Change, Choice, Field},
    error::Result,
};

const PERMISSIONS: &str = "/permissions";
const GROUPS: &str = "/groups";

pub(super) struct PermissionEditor {
    pub(super) current: PermissionSet,
    /// The cluster refuses permissions of higher feature levels.
    pub(super) level: Level,
}

/// A permission or group to add, or to take away.
struct Difference {
    name: String,
    is_allowed: bool,
}

impl PermissionEditor {
    pub(super) fn fields(&self) -> [Field; 2] {
        let choice = |permission: Permission| {
            Choice::new(permission.name(), format!("{permission}: {}", PermissionInfo::from(permission).explanation()))
        };
        let included: Vec<_> = self.current.permissions_at(self.level).map(Permission::name).collect();
        [
            Field::choices(PERMISSIONS, "Permissions", self.known().map(choice).collect())
                .initial(included)
                .refused_as(&["permission_missing"]),
            Field::choices(GROUPS, "Add groups", self.groups().into_iter().map(|group| Choice::new(group, group)).collect())
                .help("A group also includes the permissions that later releases add to it. `*` stands for all but `credential`.")
                .advanced(),
        ]
    }

    /// Replaces the values of the fields with the new permissions of the role.
    pub(super) fn adjust(&self, change: &mut Change) -> Result<()> {
        let mut take = |pointer| change.take(pointer).map(serde_json::from_value::<Vec<String>>).transpose();
        let (selected, groups) = (take(PERMISSIONS)?, take(GROUPS)?);
        let differences = self.differences(selected.as_deref(), groups.unwrap_or_default());
        for Difference { name, is_allowed } in &differences {
            change.command.option(if *is_allowed { "--allow" } else { "--deny" }, name);
        }
        if !differences.is_empty() {
            change.set(PERMISSIONS, Value::from(self.apply(&differences)));
        }
        Ok(())
    }

    /// Groups come first, so that a single permission takes precedence over its group.
    fn differences(&self, selected: Option<&[String]>, groups: Vec<String>) -> Vec<Difference> {
        let toggled = self.known().filter_map(|permission| {
            let is_allowed = selected?.iter().any(|name| name == permission.name());
            (is_allowed != self.current.includes(permission))
                .then(|| Difference { name: permission.name().to_owned(), is_allowed })
        });
        groups.into_iter().map(|name| Difference { name, is_allowed: true }).chain(toggled).collect()
    }

    fn apply(&self, differences: &[Difference]) -> Vec<String> {
        let changed = differences.iter().fold(
            self.current.clone(),
            |set, Difference { name, is_allowed }| {
                if *is_allowed { set.with(name) } else { set.without(name) }
            },
        );
        let is_known = |name: &&str| permission::named(name).is_none_or(|permission| permission.level() <= self.level);
        changed.names().filter(is_known).map(str::to_owned).collect()
    }

    fn known(&self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(|permission| permission.level() <= self.level)
    }

    fn groups(&self) -> BTreeSet<&'static str> {
        let prefixes = |name: &'static str| name.match_indices('.').map(move |(end, _)| &name[..end]);
        self.known().map(Permission::name).flat_map(prefixes).chain(["*"]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names in a role after the user has toggled some checkboxes, and added groups.
    fn edited(level: Level, current: &[&str], toggled: &[&str], groups: &[&str]) -> Vec<String> {
        let editor = PermissionEditor { current: PermissionSet::parse("permissions", current.iter().copied()).unwrap(), level };
        let is_selected = |permission: &Permission| editor.current.includes(*permission) != toggled.contains(&permission.name());
        let selected: Vec<_> = editor.known().filter(is_selected).map(|permission| permission.to_string()).collect();
        editor.apply(&editor.differences(Some(&selected), groups.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn untouched_groups_stay_intact() {
        assert_eq!(edited(Level::SUPPORTED, &["*"], &[], &[]), ["*"]);
        let names = edited(Level::SUPPORTED, &["alert", "storage"], &["alert.acknowledge", "site.read"], &[]);
        assert_eq!(names, ["alert.read", "site.read", "storage"]);
    }

    #[test]
    fn cleared_permission_takes_precedence_over_a_group() {
        assert_eq!(edited(Level::SUPPORTED, &["alert.read"], &["alert.read"], &["alert", "site"]), ["alert.acknowledge", "site"]);
    }

    #[test]
    fn split_group_omits_permissions_of_higher_levels() {
        let names = edited(Level::THIRD, &["cluster"], &["cluster.read"], &[]);
        assert!(PermissionSet::parse_at(Level::THIRD, "permissions", names.iter().map(String::as_str)).is_ok());
    }
}
