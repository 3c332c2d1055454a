//! The command groups for API objects, one file each.

pub(crate) mod alerts;
pub(crate) mod archives;
pub(crate) mod channels;
pub(crate) mod cluster;
pub(crate) mod credentials;
pub(crate) mod destinations;
pub(crate) mod device_groups;
pub(crate) mod devices;
pub(crate) mod drains;
pub(crate) mod events;
pub(crate) mod fleet;
pub(crate) mod grants;
pub(crate) mod identity_providers;
mod invitations;
pub(crate) mod moves;
pub(crate) mod notifications;
pub(crate) mod operations;
pub(crate) mod release_keys;
pub(crate) mod releases;
mod report;
pub(crate) mod roles;
pub(crate) mod servers;
pub(crate) mod sites;
pub(crate) mod store_points;
pub(crate) mod tokens;
pub(crate) mod upgrades;
pub(crate) mod users;

use std::{ffi::OsStr, fmt::Display, str::FromStr};

use bursar_wire::{
    alerts::Alert,
    archives::Archive,
    channels::Channel,
    cluster::{InvitationDetails, Member},
    destinations::Destination,
    device_groups::DeviceGroup,
    device_protection::DeviceDetails,
    drains::Drain,
    identity_providers::IdentityProviderDetails,
    moves::Move,
    notifications::Notification,
    numbers::parse_whole_number,
    objects::{NamedObject, ObjectRef, Stamp},
    operations::Operation,
    release_keys::ReleaseKey,
    releases::Release,
    roles::Role,
    servers::Server,
    sites::Site,
    store_points::StorePoint,
    tokens::Token,
    upgrades::UpgradeSummary,
    users::User,
};
use clap::{
    Subcommand,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser},
};

use crate::{
    CommandEnvironment,
    failure::Failure,
    fields::values_of,
    object::{ApiObject, ObjectKind},
    options::{VersionOptions, WithOptions},
    session::{NeededNodes, Session},
};

/// Generates everything that depends on the list of command groups and of their objects.
macro_rules! command_groups {
    ($($(#[$($help:tt)*])* $group:ident($commands:ty) for [$($object:ty),*],)*) => {
        /// The command groups for API objects.
        #[derive(Subcommand, Clone, Debug)]
        pub enum CommandGroup {
            $($(#[$($help)*])* $group(WithOptions<$commands>),)*
            /// Show the last week by site and device, with space and incidents
            Report(report::ReportCommand),
        }

        impl CommandGroup {
            pub(crate) async fn run(self, needed: NeededNodes, environment: &mut CommandEnvironment) -> Result<(), Failure> {
                match self {
                    $(Self::$group(WithOptions { options, command }) => {
                        command.run(&mut Session::open_for(needed, &options, environment).await?).await
                    })*
                    Self::Report(report) => report.run(&mut Session::open_for(needed, &report.options, environment).await?).await,
                }
            }
        }

        const KINDS: &[ObjectKind] = &[$($(ObjectKind::of::<$object>(),)*)*];

        /// Finds an object by ID or name and returns its ID. Returns `None` if `kind` is unknown or its objects have no names.
        pub(crate) async fn find_id(
            session: &Session<'_>,
            version: &VersionOptions,
            kind: &str,
            reference: &str,
        ) -> Result<Option<u64>, Failure> {
            $($(
                if kind == <$object>::KIND && <$object>::NAME_FIELD.is_some() {
                    return Ok(Some(session.find_in::<$object>(version, reference).await?.id()));
                }
            )*)*
            Ok(None)
        }

        /// Finds a removed object by its last name and returns its ID.
        pub(crate) async fn find_removed_id(
            session: &Session<'_>,
            version: &VersionOptions,
            kind: &str,
            name: &str,
        ) -> Result<Option<u64>, Failure> {
            $($(
                if kind == <$object>::KIND && <$object>::NAME_FIELD.is_some() && values_of(<$object>::FIELDS, "present").is_some() {
                    return session.find_removed::<$object>(version, name).await;
                }
            )*)*
            Ok(None)
        }
    };
}

// The groups in the order of the help, each with the objects that it manages.
command_groups! {
    /// Manage sites
    Site(sites::SiteCommand) for [Site],
    /// Manage destinations, the backup targets that users choose from
    Destination(destinations::DestinationCommand) for [Destination],
    /// Manage storage servers
    Server(servers::ServerCommand) for [Server],
    /// Manage store points, the archive directories on storage servers
    StorePoint(store_points::StorePointCommand) for [StorePoint],
    /// Manage archives, and upload, download and verify their objects
    Archive(archives::ArchiveCommand) for [Archive],
    /// Track and cancel moves of archives between store points
    Move(moves::MoveCommand) for [Move],
    /// Track and cancel drains of store points and storage servers
    Drain(drains::DrainCommand) for [Drain],
    /// List, acknowledge, mute and configure alerts
    Alert(alerts::AlertCommand) for [Alert],
    /// Manage channels: the mail servers and webhooks that receive notifications
    Channel(channels::ChannelCommand) for [Channel],
    /// List and configure notifications of alerts
    Notification(notifications::NotificationCommand) for [Notification],
    /// Track long-running operations
    Operation(operations::OperationCommand) for [Operation],
    /// List, watch, export and verify events
    Event(events::EventCommand) for [],
    /// Manage authority nodes and backups
    Cluster(cluster::ClusterCommand) for [Member, InvitationDetails],
    /// Manage API tokens
    Token(tokens::TokenCommand) for [Token],
    /// Manage users, their passwords and their roles
    User(users::UserCommand) for [User],
    /// Manage roles, the sets of permissions that users and tokens are granted
    Role(roles::RoleCommand) for [Role],
    /// Manage identity providers for single sign-on, and the roles of their groups
    IdentityProvider(identity_providers::IdentityProviderCommand) for [IdentityProviderDetails],
    /// Manage releases: versions that can be installed
    Release(releases::ReleaseCommand) for [Release],
    /// Manage release keys, which verify the signatures of releases
    ReleaseKey(release_keys::ReleaseKeyCommand) for [ReleaseKey],
    /// Upgrade the machines of the fleet to a release
    Upgrade(upgrades::UpgradeCommand) for [UpgradeSummary],
    /// Manage device groups, and upgrade their devices
    DeviceGroup(device_groups::DeviceGroupCommand) for [DeviceGroup],
    /// Manage devices, or run this machine as one
    Device(devices::DeviceCommand) for [DeviceDetails],
    /// Manage the credentials with which restic reaches the archives of devices
    Credential(credentials::CredentialCommand) for [],
    /// Export, compare and apply the configuration of the fleet as one file
    Fleet(fleet::FleetCommand) for [],
}

/// The kind of API objects with this name, for instance `store_point`.
pub(crate) fn object_kind(name: &str) -> Option<&'static ObjectKind> {
    KINDS.iter().find(|kind| kind.name == name)
}

/// The kind of API objects that a command line argument refers to.
pub(crate) fn kind_of_argument(argument: &str) -> Option<&'static ObjectKind> {
    KINDS.iter().find(|kind| kind.arguments.contains(&argument))
}

/// Parses a whole number within bounds.
pub(crate) fn parse_in_range<T>(least: T, most: T, text: &str) -> Result<T, String>
where
    T: FromStr + PartialOrd + Display,
{
    let number = parse_whole_number(text).ok().filter(|number| (&least..=&most).contains(&number));
    number.ok_or_else(|| format!("must be a number from {least} to {most}, without a unit"))
}

/// Parses a period in seconds. It needs a unit, because `30` could be meant as days.
pub(crate) fn parse_span(text: &str) -> Result<u32, String> {
    let seconds = if text.trim() == "0" { 0 } else { bursar_wire::durations::parse_with_unit(text)? };
    // The authority refuses a long period, and names the limit.
    Ok(u32::try_from(seconds).unwrap_or(u32::MAX))
}

/// Parses a reason, which is recorded. Refuses the placeholders of printed commands.
pub(crate) fn parse_reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("must not be empty".to_owned()),
        placeholder @ ("REASON" | "TEXT") => Err(format!("must be the reason instead of the placeholder {placeholder}")),
        reason => Ok(reason.to_owned()),
    }
}

/// Parses any spelling of a switch.
pub(crate) fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" => Some(true),
        "off" | "false" | "no" => Some(false),
        _ => None,
    }
}

/// A value parser for switches, in any case. The help shows only the spellings `on` and `off`.
pub(crate) fn switch_parser() -> impl TypedValueParser<Value = bool> {
    let on = PossibleValue::new("on").aliases(["true", "yes"]);
    let off = PossibleValue::new("off").aliases(["false", "no"]);
    SwitchParser(PossibleValuesParser::new([on, off]))
}

/// With clap's parser alone, each option would have to set `ignore_case`.
#[derive(Clone)]
struct SwitchParser(PossibleValuesParser);

impl TypedValueParser for SwitchParser {
    type Value = bool;

    fn parse_ref(&self, command: &clap::Command, option: Option<&clap::Arg>, value: &OsStr) -> Result<bool, clap::Error> {
        match value.to_str().and_then(parse_switch) {
            Some(is_on) => Ok(is_on),
            None => Err(self.0.parse_ref(command, option, value).expect_err("all possible values are spellings of a switch")),
        }
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

pub(crate) const fn on_or_off(value: bool) -> &'static str {
    if value { "on" } else { "off" }
}

pub(crate) const fn yes_or_no(value: bool) -> &'static str {
    if value { "yes" } else { "no" }
}

/// The version of a machine, with that of a newer installed program.
pub(crate) fn running_and_installed(running: &str, installed: Option<&str>) -> String {
    installed.map_or_else(|| running.to_owned(), |installed| format!("{running} ({installed} is installed, but does not run)"))
}

/// Formats when, by whom and at which revision an object was changed.
pub(crate) fn stamped(stamp: &Stamp) -> String {
    format!("{} by {}, at {}", stamp.at, stamp.by, stamp.revision)
}

/// A short name: the name of a server, else kind and ID.
pub(crate) fn short_name(object: &NamedObject) -> String {
    match (&object.name, object.kind.as_str()) {
        (Some(name), "server") => name.clone(),
        _ => ObjectRef { kind: object.kind.clone(), id: object.id }.to_string(),
    }
}

/// What suppresses an alert: another alert, the maintenance of a server, or an upgrade.
pub(crate) fn suppressing_object(by: &NamedObject) -> String {
    match by.kind.as_str() {
        "server" => format!("maintenance of {by}"),
        _ => by.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_number_may_have_a_zero_fraction() {
        for text in ["5", "5.0", "5.00"] {
            assert_eq!((parse_whole_number(text), parse_in_range(1, 9, text)), (Ok(5_u64), Ok(5_u8)), "{text}");
        }
        for wrong in ["5.5", "5.", ".0", "5.0.0", "-5.0", "five", "5e0"] {
            assert!(parse_whole_number::<u64>(wrong).is_err(), "{wrong}");
        }
    }
}
