//! Migrations: changes to stored objects that follow an upgrade.
//!
//! A release names its migrations, and finalising the upgrade runs them. A migration changes only objects that need it, so it can
//! run again. Before, administrators can see which objects it will change.

use crate::{
    draft::Draft,
    level::Level,
    noun::NounEvent,
    nouns::ObjectRef,
    permission::{Permission, PermissionSet},
    rejection::{FieldFault, Rejection},
    role,
    state::State,
    text::Name,
};

/// A known migration.
pub struct Migration {
    pub name: &'static str,
    pub description: &'static str,
    /// The feature level that introduced it. Nodes with an older program would decide without it, so a new migration needs a new
    /// level, and never changes afterwards.
    pub level: Level,
    /// The changes that it still has to make.
    plan: fn(&State) -> Vec<role::Event>,
}

/// All migrations.
pub const ALL: &[Migration] = &[Migration {
    name: "restore-permission",
    description: "Custom roles that include cpd.login also get cpd.restore. Built-in roles are not changed.",
    level: Level::THIRD,
    plan: restore_permission,
}];

/// The migration with this name. `None` if this program does not know it.
pub fn named(name: &str) -> Option<&'static Migration> {
    ALL.iter().find(|migration| migration.name == name)
}

/// Whether a release with this feature level has the migration. Every program that supports the level gives the same answer.
pub fn exists_at(name: &str, level: Level) -> bool {
    named(name).is_some_and(|migration| migration.level <= level)
}

/// Refuses a release that names a migration which it cannot have. Releases below feature level 6 may name any.
pub(crate) fn check_known(names: &[Name], level: Level) -> Result<(), Rejection> {
    match names.iter().find(|name| level >= Level::SIXTH && !exists_at(name.as_str(), level)) {
        Some(name) => Err(Rejection::InvalidField {
            field: "migrations".into(),
            fault: FieldFault::UnknownMigration { name: name.to_string() },
        }),
        None => Ok(()),
    }
}

impl Migration {
    /// The objects that it will change.
    pub fn preview(&self, state: &State) -> Vec<ObjectRef> {
        let changes = (self.plan)(state);
        changes.iter().map(NounEvent::subject).collect()
    }
}

/// Whether one of the migrations with these names would change an object.
pub(crate) fn is_needed(state: &State, names: &[Name]) -> bool {
    names.iter().filter_map(|name| named(name.as_str())).any(|migration| !(migration.plan)(state).is_empty())
}

/// Runs the migrations with these names. Unknown names change nothing.
pub(crate) fn run(draft: &mut Draft<'_>, names: &[Name]) {
    let level = draft.state().level();
    for migration in names.iter().filter_map(|name| named(name.as_str())).filter(|migration| migration.level <= level) {
        for change in (migration.plan)(draft.state()) {
            draft.emit(change.into());
        }
    }
}

/// Signing in used to include restoring files.
fn restore_permission(state: &State) -> Vec<role::Event> {
    let needs_it = |permissions: &PermissionSet| {
        permissions.includes(Permission::DeviceLogin) && !permissions.includes(Permission::DeviceRestore)
    };
    let roles = state.roles().iter().filter(|role| !role.built_in && needs_it(&role.permissions));
    let edited = roles.map(|role| role::Event::Edited {
        role: role.id,
        name: None,
        description: None,
        permissions: Some(role.permissions.with(Permission::DeviceRestore.name())),
    });
    edited.collect()
}
