//! The registry of the object types.
//!
//! It generates the code that has a case for each object type: the ids, [`ObjectRef`], [`Command`], [`Event`], the tables of
//! the [`State`], and the [`Kind`]s of the encoding. An object type that lacks a part does not compile.

use std::{fmt, iter};

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    archive::ArchiveIndex,
    audience::Audience,
    cursor::Revision,
    decision::Outcome,
    digest::Digest,
    draft::Draft,
    encoding::decode,
    export::ImportError,
    invariants::{Violation, recompute_table},
    level::Level,
    noun::{Noun, NounCommand, NounEvent},
    server::ServerIndex,
    state::{Stamp, State},
    table::Table,
    time::Timestamp,
};

/// Generates the code for a list of object types. The cluster has neither an id nor a table, so its cases are written out.
macro_rules! nouns {
    ($(
        $module:ident::$noun:ident {
            $(#[$id_doc:meta])*
            id: $id:ident = $name:literal,
            $(#[$table_doc:meta])*
            table: $table:ident,
            encoding: $encoding:literal,
        }
    )*) => {
        $(
            $(#[$id_doc])*
            #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
            #[serde(transparent)]
            pub struct $id(pub u64);

            impl fmt::Display for $id {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    crate::wording::mention(f, ObjectRef::$noun(*self))
                }
            }

            impl From<u64> for $id {
                fn from(number: u64) -> Self {
                    Self(number)
                }
            }

            // The path through the crate root does not compile until `lib.rs` exports the id.
            impl From<crate::$id> for ObjectRef {
                fn from(id: $id) -> Self {
                    Self::$noun(id)
                }
            }

            impl From<crate::$module::Command> for Command {
                fn from(command: crate::$module::Command) -> Self {
                    Self::$noun(command)
                }
            }

            impl From<crate::$module::Event> for Event {
                fn from(event: crate::$module::Event) -> Self {
                    Self::$noun(event)
                }
            }
        )*

        /// A reference to an object of any kind.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum ObjectRef {
            Cluster,
            $($noun($id),)*
        }

        impl ObjectRef {
            /// The name of the kind in URLs, filters and events, for instance `destination`.
            pub const fn kind(self) -> &'static str {
                // `move` is a keyword, so its module has another name.
                if matches!(self, Self::Move(_)) {
                    return "move";
                }
                match self {
                    Self::Cluster => "cluster",
                    $(Self::$noun(_) => stringify!($module),)*
                }
            }

            /// The reference with this [kind](Self::kind) and [number](Self::number).
            pub fn of_kind(kind: &str, number: u64) -> Option<Self> {
                let all = [Self::Cluster, $(Self::$noun($id(number))),*];
                all.into_iter().find(|object| object.kind() == kind && object.number() == number)
            }

            /// The name of the kind in texts, for instance `store point`.
            pub const fn noun(self) -> &'static str {
                match self {
                    Self::Cluster => "cluster",
                    $(Self::$noun(_) => $name,)*
                }
            }

            /// The id within the kind. 0 for the cluster.
            pub const fn number(self) -> u64 {
                match self {
                    Self::Cluster => 0,
                    $(Self::$noun(id) => id.0,)*
                }
            }
        }

        impl fmt::Display for ObjectRef {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    Self::Cluster => f.write_str("the cluster"),
                    $(Self::$noun(id) => id.fmt(f),)*
                }
            }
        }

        /// A command on one of the object types.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        pub enum Command {
            Cluster(crate::cluster::Command),
            $($noun(crate::$module::Command),)*
        }

        impl Command {
            /// The object that the command changes, unless it creates one.
            pub fn subject(&self) -> Option<ObjectRef> {
                match self {
                    Self::Cluster(command) => command.subject(),
                    $(Self::$noun(command) => command.subject(),)*
                }
            }

            /// What the command requires of its actor.
            pub(crate) fn required(&self, state: &State, actor: Actor) -> Required {
                match self {
                    Self::Cluster(command) => command.required(state, actor),
                    $(Self::$noun(command) => command.required(state, actor),)*
                }
            }

            /// The feature level that introduced the command. Nodes at a lower level cannot decode it.
            pub fn level(&self) -> Level {
                match self {
                    Self::Cluster(command) => command.level(),
                    $(Self::$noun(command) => command.level(),)*
                }
            }

            /// The deadline in the command, if any. Callers take it from a wall clock, but the ledger compares it with ledger
            /// time: see [`crate::LedgerTime::of_clock_time`].
            pub fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
                match self {
                    Self::Cluster(command) => command.deadline_mut(),
                    $(Self::$noun(command) => command.deadline_mut(),)*
                }
            }
        }

        impl fmt::Display for Command {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    Self::Cluster(command) => command.fmt(f),
                    $(Self::$noun(command) => command.fmt(f),)*
                }
            }
        }

        /// Decides a command by the rules of its object type.
        pub(crate) fn decide_command(draft: &mut Draft<'_>, command: &Command) -> Outcome {
            match command {
                Command::Cluster(command) => crate::cluster::decide(draft, command),
                $(Command::$noun(command) => crate::$module::decide(draft, command),)*
            }
        }

        /// An event of one of the object types.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case", deny_unknown_fields)]
        #[allow(clippy::large_enum_variant, reason = "boxing the projection in `server.welcomed` would change a released type")]
        pub enum Event {
            Cluster(crate::cluster::Event),
            $($noun(crate::$module::Event),)*
        }

        impl Event {
            /// The stable names of all events, by object type.
            pub fn kinds() -> impl Iterator<Item = &'static str> {
                [crate::cluster::Event::KINDS, $(crate::$module::Event::KINDS),*].into_iter().flatten().copied()
            }

            /// The stable name, for instance `destination.edited`.
            pub fn kind(&self) -> &'static str {
                match self {
                    Self::Cluster(event) => event.kind(),
                    $(Self::$noun(event) => event.kind(),)*
                }
            }

            /// The object that the event is about.
            pub fn subject(&self) -> ObjectRef {
                match self {
                    Self::Cluster(event) => event.subject(),
                    $(Self::$noun(event) => event.subject(),)*
                }
            }

            /// The readers of the event.
            pub fn audience(&self) -> Audience {
                match self {
                    Self::Cluster(event) => event.audience(),
                    $(Self::$noun(event) => event.audience(),)*
                }
            }

            /// The site and destination that the event concerns. `state` contains the object of the event.
            pub(crate) fn place(&self, state: &State) -> Place {
                match self {
                    Self::Cluster(_) => Place::FLEET,
                    $(Self::$noun(event) => event.place(state),)*
                }
            }
        }

        impl fmt::Display for Event {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    Self::Cluster(event) => event.fmt(f),
                    $(Self::$noun(event) => event.fmt(f),)*
                }
            }
        }

        /// The type of an encoded value. The numbers are part of the format.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Kind {
            /// A [`crate::Submission`], without the leader's timestamp.
            Submission = 1,
            /// A [`crate::Record`] of the journal.
            Record = 2,
            /// The scalar fields of the state.
            Header = 16,
            Cluster = 17,
            /// A stored request, see [`crate::requests::StoredRequest`].
            StoredRequest = 24,
            /// The part of the state that a storage server stores.
            Projection = 32,
            $($noun = $encoding,)*
        }

        impl Kind {
            pub const ALL: &[Self] = &[
                Self::Submission,
                Self::Record,
                Self::Header,
                Self::Cluster,
                Self::StoredRequest,
                Self::Projection,
                $(Self::$noun,)*
            ];
        }

        /// The objects of the state, in a table for each object type.
        #[derive(Clone, Default)]
        pub(crate) struct Tables {
            $(pub(crate) $table: Table<crate::$module::$noun>,)*
            /// Derived from the servers and the store points.
            pub(crate) server_index: ServerIndex,
            /// Derived from the archives, the moves and the unknown copies.
            pub(crate) archive_index: ArchiveIndex,
        }

        impl Tables {
            /// The combined digest of all tables.
            pub(crate) fn digest(&self) -> Digest {
                Digest::EMPTY$(.plus(self.$table.digest()))*
            }

            /// Recomputes the digest from the rows, and checks the indexes.
            pub(crate) fn recompute(&self, found: &mut Vec<Violation>) -> Digest {
                Digest::EMPTY$(.plus(recompute_table(concat!($name, "s"), &self.$table, found)))*
            }

            /// The object with the highest id in each table, with the next id of its type.
            pub(crate) fn last(&self, next: &Counters) -> impl Iterator<Item = (ObjectRef, u64)> {
                iter::empty()$(.chain(self.$table.iter().next_back().map(|row| (ObjectRef::from(row.id), next.$module))))*
            }

            /// Encodes every object, lazily.
            pub(crate) fn export(&self) -> impl Iterator<Item = Vec<u8>> {
                iter::empty()$(.chain(self.$table.export()))*
            }

            /// Decodes an object and adds it to its table. The caller rebuilds the derived indexes after the last one.
            pub(crate) fn import(&mut self, item: &[u8]) -> Result<(), ImportError> {
                match item.first().copied().unwrap_or_default() {
                    $(kind if kind == Kind::$noun as u8 => self.$table.put(decode(item)?),)*
                    kind => return Err(ImportError::UnknownKind(kind)),
                }
                Ok(())
            }
        }

        impl State {
            $(
                $(#[$table_doc])*
                pub const fn $table(&self) -> &Table<crate::$module::$noun> {
                    &self.tables.$table
                }
            )*

            /// The revision of an object's last change, or `None` if it does not exist.
            pub fn changed_at(&self, object: ObjectRef) -> Option<Revision> {
                let changed = match object {
                    ObjectRef::Cluster => self.cluster.as_ref().map(|cluster| cluster.changed),
                    $(ObjectRef::$noun(id) => self.tables.$table.get(id).map(|row| row.changed),)*
                };
                changed.map(|stamp| stamp.revision)
            }

            /// Whether clients can find an object. See [`Row::is_gone`](crate::table::Row::is_gone).
            #[doc(hidden)]
            pub fn exists(&self, object: ObjectRef) -> bool {
                match object {
                    ObjectRef::Cluster => self.cluster.is_some(),
                    $(ObjectRef::$noun(id) => self.tables.$table.get(id).is_some_and(|row| !crate::table::Row::is_gone(&**row)),)*
                }
            }

            /// The text that identifies an object to people: its name, address or text. `None` if it has none, or does not
            /// exist.
            pub fn name_of(&self, object: ObjectRef) -> Option<String> {
                match object {
                    ObjectRef::Cluster => None,
                    $(ObjectRef::$noun(id) => self.tables.$table.get(id).and_then(|row| row.display_name()),)*
                }
            }

            /// The site and destination that an object belongs to. Grants for them cover it.
            pub fn place_of(&self, object: ObjectRef) -> Place {
                match object {
                    ObjectRef::Cluster => Place::FLEET,
                    $(ObjectRef::$noun(id) => {
                        self.tables.$table.get(id).map_or(Place::FLEET, |row| row.place(self))
                    })*
                }
            }

            /// Applies an event to its object type.
            pub(crate) fn apply_event(&mut self, event: &Event, stamp: Stamp) {
                match event {
                    Event::Cluster(event) => crate::cluster::evolve(self, event, stamp),
                    $(Event::$noun(event) => crate::$module::evolve(self, event, stamp),)*
                }
            }
        }
    };
}

impl From<crate::cluster::Command> for Command {
    fn from(command: crate::cluster::Command) -> Self {
        Self::Cluster(command)
    }
}

impl From<crate::cluster::Event> for Event {
    fn from(event: crate::cluster::Event) -> Self {
        Self::Cluster(event)
    }
}

/// The ids for the next object of each type. Ids are never reused.
///
/// The digest of the state covers the encoding. The counter of a new object type therefore needs the attribute
/// `#[serde(default = "first", skip_serializing_if = "is_first")]`: it is omitted until the first object exists, so existing
/// clusters keep their digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counters {
    pub authority_node: u64,
    pub join_token: u64,
    pub site: u64,
    pub destination: u64,
    pub operation: u64,
    pub token: u64,
    pub server: u64,
    pub store_point: u64,
    pub alert: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub role: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub user: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub release_key: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub release: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub upgrade: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub device_group: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub device: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub channel: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub alert_settings: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub notification: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub archive: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub archive_move: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub drain: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub unknown_copy: u64,
    #[serde(default = "first", skip_serializing_if = "is_first")]
    pub identity_provider: u64,
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            authority_node: first(),
            join_token: first(),
            site: first(),
            destination: first(),
            operation: first(),
            token: first(),
            server: first(),
            store_point: first(),
            alert: first(),
            role: first(),
            user: first(),
            release_key: first(),
            release: first(),
            upgrade: first(),
            device_group: first(),
            device: first(),
            channel: first(),
            alert_settings: first(),
            notification: first(),
            archive: first(),
            archive_move: first(),
            drain: first(),
            unknown_copy: first(),
            identity_provider: first(),
        }
    }
}

const fn first() -> u64 {
    1
}

const fn is_first(next: &u64) -> bool {
    *next == first()
}

// The order is that of `ObjectRef`, which decides the order of events. Add new object types at the end. The numbers of the
// encoding are never reused.
nouns! {
    site::Site {
        /// The id of a site.
        id: SiteId = "site",
        table: sites,
        encoding: 18,
    }
    destination::Destination {
        /// The id of a destination.
        id: DestinationId = "destination",
        table: destinations,
        encoding: 19,
    }
    authority_node::AuthorityNode {
        /// The id of an authority node, which is also its Raft node id.
        id: AuthorityNodeId = "authority node",
        /// Includes removed nodes.
        table: authority_nodes,
        encoding: 20,
    }
    operation::Operation {
        /// The id of an operation.
        id: OperationId = "operation",
        table: operations,
        encoding: 21,
    }
    token::Token {
        /// The id of an administrator's token.
        id: TokenId = "token",
        table: tokens,
        encoding: 22,
    }
    join_token::JoinToken {
        /// The id of a join token.
        id: JoinTokenId = "join token",
        table: join_tokens,
        encoding: 23,
    }
    server::Server {
        /// The id of a storage server.
        id: ServerId = "server",
        /// Includes removed servers.
        table: servers,
        encoding: 25,
    }
    store_point::StorePoint {
        /// The id of a store point.
        id: StorePointId = "store point",
        /// Includes retired store points.
        table: store_points,
        encoding: 26,
    }
    alert::Alert {
        /// The id of an alert.
        id: AlertId = "alert",
        /// Includes alerts that are no longer open.
        table: alerts,
        encoding: 27,
    }
    role::Role {
        /// The id of a role.
        id: RoleId = "role",
        table: roles,
        encoding: 28,
    }
    user::User {
        /// The id of a user.
        id: UserId = "user",
        /// Includes removed users.
        table: users,
        encoding: 29,
    }
    release_key::ReleaseKey {
        /// The id of a release key.
        id: ReleaseKeyId = "release key",
        table: release_keys,
        encoding: 30,
    }
    release::Release {
        /// The id of a release.
        id: ReleaseId = "release",
        /// Includes withdrawn releases.
        table: releases,
        encoding: 31,
    }
    upgrade::Upgrade {
        /// The id of an upgrade.
        id: UpgradeId = "upgrade",
        /// Includes finished upgrades.
        table: upgrades,
        encoding: 33,
    }
    device_group::DeviceGroup {
        /// The id of a device group.
        id: DeviceGroupId = "device group",
        table: device_groups,
        encoding: 34,
    }
    device::Device {
        /// The id of a device.
        id: DeviceId = "device",
        table: devices,
        encoding: 35,
    }
    channel::Channel {
        /// The id of a notification channel.
        id: ChannelId = "channel",
        table: channels,
        encoding: 36,
    }
    alert_settings::AlertSettings {
        /// The id of the settings of a kind of alert, or of the general settings of notifications.
        id: AlertSettingsId = "alert setting",
        /// Only those that were changed: see [`crate::alert_settings::of`].
        table: alert_settings,
        encoding: 37,
    }
    notification::Notification {
        /// The id of a message in the outbox.
        id: NotificationId = "notification",
        /// The outbox.
        table: notifications,
        encoding: 38,
    }
    archive::Archive {
        /// The id of an archive.
        id: ArchiveId = "archive",
        table: archives,
        encoding: 39,
    }
    archive_move::Move {
        /// The id of a move.
        id: MoveId = "move",
        /// Includes recently finished moves.
        table: moves,
        encoding: 40,
    }
    drain::Drain {
        /// The id of a drain.
        id: DrainId = "drain",
        /// Includes drains that have ended.
        table: drains,
        encoding: 41,
    }
    unknown_copy::UnknownCopy {
        /// The id of an unknown copy.
        id: UnknownCopyId = "unknown copy",
        table: unknown_copies,
        encoding: 42,
    }
    identity_provider::IdentityProvider {
        /// The id of an identity provider.
        id: IdentityProviderId = "identity provider",
        table: identity_providers,
        encoding: 43,
    }
}
