//! Permissions: what roles allow.
//!
//! Permissions have dotted names that nest: `storage` includes `storage.server`, which includes `storage.server.add`. A role
//! lists permissions or whole groups. A permission that a later release adds to a group belongs to the roles with that group.
//! The group `credential` is the exception: see [`Permission::implied_by`].

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    level::Level,
    rejection::{FieldFault, Rejection},
};

/// The maximum number of names in a [`PermissionSet`].
pub const NAMES_MAX: u32 = 200;

/// The group of all permissions.
const ALL: &str = "*";
/// `*` does not include this group. At a site or destination, it would have widened the grants from before feature level 7.
const OUTSIDE_OF_ALL: &str = "credential";

macro_rules! permissions {
    ($($permission:ident = $name:tt, $description:tt;)*) => {
        /// A permission that a command or a route requires.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Permission {
            $(
                #[doc = $description]
                #[serde(rename = $name)]
                $permission,
            )*
        }

        impl Permission {
            /// All permissions, ordered by name.
            pub const ALL: &'static [Self] = &sorted_by_name([$(Self::$permission),*]);

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$permission => $name,)*
                }
            }

            /// What it allows, in a few words.
            pub const fn description(self) -> &'static str {
                match self {
                    $(Self::$permission => $description,)*
                }
            }
        }
    };
}

permissions! {
    AlertAcknowledge = "alert.acknowledge", "Acknowledge and mute alerts";
    AlertRead = "alert.read", "See alerts, their settings, channels and notifications";
    ClusterBackupConfigure = "cluster.backup.configure", "Choose the keys that open backups, and schedule backups";
    ClusterBackupCreate = "cluster.backup.create", "Download encrypted backups, and record their verification";
    ClusterCertificateRenew = "cluster.certificate.renew", "Renew certificates, also expired ones";
    ClusterCertificateRotate = "cluster.certificate.rotate", "Replace the certificate authority and the cluster key";
    ClusterLevelRaise = "cluster.level.raise", "Raise the feature level";
    ClusterLicenseReplace = "cluster.license.replace", "Replace the master license key";
    ClusterMemberEdit = "cluster.member.edit", "Change authority nodes";
    ClusterMemberInvite = "cluster.member.invite", "Invite authority nodes, and revoke invitations";
    ClusterMemberRemove = "cluster.member.remove", "Remove authority nodes";
    ClusterNotificationEdit = "cluster.notification.edit", "Configure and test channels, and change the settings of alerts";
    ClusterProviderEdit = "cluster.provider.edit", "Name the provider that manages the environment";
    ClusterRead = "cluster.read", "See the status of the cluster, its authority nodes and invitations";
    ClusterRetentionEdit = "cluster.retention.edit", "Set the retention policy, which deletes old events";
    DeviceLogin = "cpd.login", "Sign in on a device and back it up";
    DeviceRestore = "cpd.restore", "Restore files to a device";
    DestinationAdd = "destination.add", "Create destinations";
    DestinationEdit = "destination.edit", "Change destinations";
    DestinationRead = "destination.read", "See destinations";
    DestinationRemove = "destination.remove", "Remove destinations";
    DeviceEdit = "device.edit", "Change and remove devices, and manage their credentials";
    DeviceGroupEdit = "device.group.edit", "Create, change and remove device groups, and their enrollment keys";
    DeviceRead = "device.read", "See devices and device groups";
    DeviceUpgrade = "device.upgrade", "Start, pause and resume upgrades of devices";
    EventRead = "event.read", "Read the history";
    OperationCancel = "operation.cancel", "Cancel operations";
    OperationRead = "operation.read", "See operations";
    ReleaseAdd = "release.add", "Add releases and upload their files";
    ReleaseKeyAdd = "release.key.add", "Trust keys that sign releases";
    ReleaseKeyRemove = "release.key.remove", "Remove keys that sign releases";
    ReleaseRead = "release.read", "See releases and download their files";
    ReleaseWithdraw = "release.withdraw", "Withdraw releases";
    RoleAdd = "role.add", "Create roles";
    RoleEdit = "role.edit", "Change roles";
    RoleRead = "role.read", "See roles";
    RoleRemove = "role.remove", "Remove roles";
    SiteAdd = "site.add", "Create sites";
    SiteEdit = "site.edit", "Change sites";
    SiteRead = "site.read", "See sites";
    SiteRemove = "site.remove", "Remove sites";
    ArchiveMove = "storage.archive.move", "Move archives, and cancel moves";
    ArchivePurge = "storage.archive.purge", "Delete archives and their objects, set their periods, and abandon store points";
    ServerActivate = "storage.server.activate", "End the maintenance or draining of storage servers";
    ServerAdd = "storage.server.add", "Add storage servers";
    ServerDrain = "storage.server.drain", "Drain storage servers";
    ServerEdit = "storage.server.edit", "Change storage servers";
    ServerMaintain = "storage.server.maintain", "Put storage servers into maintenance";
    ServerRead = "storage.server.read", "See storage servers";
    ServerRemove = "storage.server.remove", "Remove storage servers";
    ServerReplace = "storage.server.replace", "Replace failed storage servers";
    StorePointActivate = "storage.store_point.activate", "End the draining of store points";
    StorePointAdd = "storage.store_point.add", "Create store points";
    StorePointDrain = "storage.store_point.drain", "Drain store points";
    StorePointEdit = "storage.store_point.edit", "Change store points";
    StorePointRead = "storage.store_point.read", "See store points, archives, moves and drains";
    StorePointRemove = "storage.store_point.remove", "Remove store points";
    TokenIssue = "token.issue", "Issue tokens for services";
    TokenRead = "token.read", "See all tokens and sessions";
    TokenRevoke = "token.revoke", "Revoke any token or session";
    UpgradeControl = "upgrade.control", "Pause, resume and abort upgrades, and exclude storage servers from them";
    UpgradeFinalize = "upgrade.finalize", "Finalize upgrades, which raises the feature level";
    UpgradeOverride = "upgrade.override", "Continue an upgrade although a check fails";
    UpgradeRead = "upgrade.read", "See upgrades and plan them";
    UpgradeStart = "upgrade.start", "Start upgrades";
    UserAdd = "user.add", "Create users";
    UserEdit = "user.edit", "Change users, their passwords and roles";
    UserRead = "user.read", "See users, and explain their permissions";
    UserRemove = "user.remove", "Remove users";
    CredentialBackup = "credential.backup", "Add devices, and issue and revoke all credentials for restic";
    CredentialRestore = "credential.restore", "Issue and revoke credentials that only restore";
}

/// New variants come last, because the numbers of the others are released.
const fn sorted_by_name<const N: usize>(mut all: [Permission; N]) -> [Permission; N] {
    const fn precedes(one: &[u8], other: &[u8]) -> bool {
        match (one, other) {
            ([first, one @ ..], [second, other @ ..]) if *first == *second => precedes(one, other),
            ([first, ..], [second, ..]) => *first < *second,
            (_, other) => !other.is_empty(),
        }
    }
    let mut next = 1;
    while next < N {
        if next > 0 && precedes(all[next].name().as_bytes(), all[next - 1].name().as_bytes()) {
            all.swap(next, next - 1);
            next -= 1;
        } else {
            next += 1;
        }
    }
    all
}

impl Permission {
    /// The feature level from which on the ledger knows it.
    pub const fn level(self) -> Level {
        match self {
            Self::ClusterBackupConfigure | Self::ClusterBackupCreate | Self::ClusterLicenseReplace => Level::FIFTH,
            Self::ClusterCertificateRenew | Self::ClusterCertificateRotate | Self::ClusterRetentionEdit => Level::FIFTH,
            Self::ClusterNotificationEdit | Self::ArchiveMove | Self::ArchivePurge => Level::FIFTH,
            Self::CredentialBackup | Self::CredentialRestore => Level::SEVENTH,
            _ => Level::FIRST,
        }
    }

    /// The permission that also gives this one, wherever it has an effect.
    pub(crate) const fn implied_by(self) -> Option<Self> {
        match self {
            Self::CredentialRestore => Some(Self::CredentialBackup),
            Self::CredentialBackup => Some(Self::DeviceEdit),
            _ => None,
        }
    }

    /// How its holder can gain all other permissions, if that is possible.
    pub const fn full_control(self) -> Option<&'static str> {
        match self {
            Self::ClusterMemberInvite => Some("an invited node gets the cluster key, and can create an administrator"),
            Self::ClusterBackupConfigure => Some("a backup for a chosen key reveals the cluster key"),
            Self::ReleaseKeyAdd => Some("all machines run the releases that a trusted key has signed"),
            _ => None,
        }
    }

    /// Whether it is always required for the whole fleet. Grants at a site or destination then have no effect.
    pub const fn is_fleet_wide(self) -> bool {
        matches!(
            self,
            Self::ClusterBackupConfigure
                | Self::ClusterBackupCreate
                | Self::ClusterCertificateRenew
                | Self::ClusterCertificateRotate
                | Self::ClusterLevelRaise
                | Self::ClusterLicenseReplace
                | Self::ClusterMemberEdit
                | Self::ClusterMemberInvite
                | Self::ClusterMemberRemove
                | Self::ClusterNotificationEdit
                | Self::ClusterProviderEdit
                | Self::ClusterRetentionEdit
                | Self::DeviceEdit
                | Self::DeviceGroupEdit
                | Self::DeviceRead
                | Self::DeviceUpgrade
                | Self::ReleaseAdd
                | Self::ReleaseKeyAdd
                | Self::ReleaseKeyRemove
                | Self::ReleaseWithdraw
                | Self::RoleAdd
                | Self::RoleEdit
                | Self::RoleRead
                | Self::RoleRemove
                | Self::SiteAdd
                | Self::TokenIssue
                | Self::TokenRead
                | Self::TokenRevoke
                | Self::UpgradeControl
                | Self::UpgradeFinalize
                | Self::UpgradeOverride
                | Self::UpgradeStart
                | Self::UserAdd
                | Self::UserEdit
                | Self::UserRead
                | Self::UserRemove
        )
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Whether `group` is the permission `name` or a group that contains it.
fn contains(group: &str, name: &str) -> bool {
    if group == ALL {
        return !contains(OUTSIDE_OF_ALL, name);
    }
    name.strip_prefix(group).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The permissions whose name is `name` or that belong to the group `name`.
pub fn within(name: &str) -> impl Iterator<Item = Permission> {
    Permission::ALL.iter().copied().filter(move |permission| contains(name, permission.name()))
}

/// The permission with this name.
pub fn named(name: &str) -> Option<Permission> {
    Permission::ALL.iter().copied().find(|permission| permission.name() == name)
}

/// A set of permissions and groups of permissions, without names that another name includes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PermissionSet(BTreeSet<String>);

impl PermissionSet {
    /// Parses the names in `field` of a request.
    pub fn parse<'n>(field: &'static str, names: impl IntoIterator<Item = &'n str>) -> Result<Self, Rejection> {
        Self::parse_at(Level::SUPPORTED, field, names)
    }

    /// Like [`parse`](Self::parse), with the permissions of a feature level.
    pub fn parse_at<'n>(level: Level, field: &'static str, names: impl IntoIterator<Item = &'n str>) -> Result<Self, Rejection> {
        let invalid = |fault| Rejection::InvalidField { field: field.into(), fault };
        let mut parsed = BTreeSet::new();
        for name in names {
            if !within(name).any(|permission| permission.level() <= level) {
                let name = name.chars().take(100).collect();
                return Err(invalid(FieldFault::UnknownPermission { name }));
            }
            parsed.insert(name.to_owned());
            if parsed.len() > NAMES_MAX as usize {
                return Err(invalid(FieldFault::TooMany { entries_max: NAMES_MAX }));
            }
        }
        Ok(Self::without_included(parsed))
    }

    fn without_included(names: BTreeSet<String>) -> Self {
        let is_included = |name: &String| names.iter().any(|other| other != name && contains(other, name));
        Self(names.iter().filter(|name| !is_included(name)).cloned().collect())
    }

    pub fn includes(&self, permission: Permission) -> bool {
        self.including(permission).is_some()
    }

    /// The name in the set that includes the permission.
    pub fn including(&self, permission: Permission) -> Option<&str> {
        self.0.iter().map(String::as_str).find(|name| contains(name, permission.name()))
    }

    /// The names of permissions and groups, ordered.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// The single permissions that the set includes.
    pub fn permissions(&self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(|permission| self.includes(*permission))
    }

    /// Like [`permissions`](Self::permissions), without those of later feature levels.
    pub fn permissions_at(&self, level: Level) -> impl Iterator<Item = Permission> {
        self.permissions().filter(move |permission| permission.level() <= level)
    }

    /// The set with a further permission or group.
    #[must_use]
    pub fn with(&self, name: &str) -> Self {
        Self::without_included(self.0.iter().cloned().chain([name.to_owned()]).collect())
    }

    /// The set without a permission or group. A group that contains it is replaced by the rest of its permissions.
    #[must_use]
    pub fn without(&self, name: &str) -> Self {
        let (mut rest, mut split) = (BTreeSet::new(), Vec::new());
        for listed in &self.0 {
            if name == ALL || contains(name, listed) {
                continue;
            }
            if contains(listed, name) { split.push(listed) } else { _ = rest.insert(listed.clone()) }
        }
        let others = split.into_iter().flat_map(|group| within(group)).filter(|permission| !contains(name, permission.name()));
        rest.extend(others.map(|permission| permission.name().to_owned()));
        Self(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[&str]) -> PermissionSet {
        PermissionSet::parse("permissions", names.iter().copied()).expect("known names")
    }

    #[test]
    fn new_permission_needs_a_new_level() {
        // Nodes of different releases decide by this list, so it is part of the third feature level. A later permission counts
        // only from its own level on.
        let count = |level| set(&["*"]).permissions_at(level).count();
        assert_eq!([Level::THIRD, Level::FOURTH, Level::FIFTH].map(count), [60, 60, 69]);
        assert!(PermissionSet::parse_at(Level::FOURTH, "permissions", ["cluster.backup"]).is_err());
    }

    #[test]
    fn permissions_on_the_cluster_and_its_users_are_fleet_wide() {
        let groups = [
            "cluster.backup",
            "cluster.certificate",
            "cluster.level",
            "cluster.license",
            "cluster.member",
            "cluster.notification",
            "cluster.provider",
            "cluster.retention",
            "device",
            "release.add",
            "release.key",
            "release.withdraw",
            "role",
            "site.add",
            "token",
            "upgrade.control",
            "upgrade.finalize",
            "upgrade.override",
            "upgrade.start",
            "user",
        ];
        for permission in Permission::ALL {
            let expected = groups.iter().any(|group| contains(group, permission.name()));
            assert_eq!(permission.is_fleet_wide(), expected, "{permission}");
        }
    }

    #[test]
    fn names_are_sorted_and_unique() {
        assert!(Permission::ALL.windows(2).all(|pair| pair[0].name() < pair[1].name()));
    }

    #[test]
    fn groups_include_their_permissions() {
        let storage = set(&["storage", "storage.server.add"]);
        assert_eq!(storage.names().collect::<Vec<_>>(), ["storage"], "an included name is dropped");
        assert!(storage.includes(Permission::StorePointDrain) && !storage.includes(Permission::SiteRead));
        assert!(!set(&["storage.server"]).includes(Permission::StorePointRead));
        assert_eq!(set(&["*", "credential"]).permissions().count(), Permission::ALL.len());
        assert!(!set(&["*"]).without("site").includes(Permission::CredentialRestore));
    }

    #[test]
    fn unknown_names_are_rejected() {
        for name in ["", "stor", "storage.", "storage.server.addition", "Storage"] {
            assert!(PermissionSet::parse("permissions", [name]).is_err(), "{name}");
        }
    }

    #[test]
    fn permission_can_be_taken_out_of_a_group() {
        let rest = set(&["site", "alert.read"]).without("site.remove");
        assert_eq!(rest.names().collect::<Vec<_>>(), ["alert.read", "site.add", "site.edit", "site.read"]);
        assert_eq!(set(&["storage"]).without("storage.server").with("storage"), set(&["storage"]));
        assert_eq!(set(&["site.add"]).without("site").names().count(), 0);
    }
}
