//! A destination: the set of storage servers at one site, which users choose for their backups.

mod display;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::{Actor, Duty},
    alert,
    archive::Policy,
    archive_move,
    audience::Audience,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    excerpt::Excerpt,
    level::Level,
    mirror::{self, Findings, Mirroring},
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{DestinationId, ObjectRef, SiteId},
    permission::Permission,
    rejection::{Blocker, FieldFault, Rejection, check_range},
    repository::{self, DestinationSettings, RestorePolicy, Safeguards, SettingsChanges, TrashLock, addresses::FormerAddress},
    server::{self, DestinationTotals, Server, ServerKey},
    site,
    state::{Stamp, State, advance_past},
    table::Row,
    text::{Name, Text},
    time::Timestamp,
};

/// A set of storage servers at one site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Destination {
    pub id: DestinationId,
    pub name: Name,
    pub description: Text,
    /// The site of all its servers.
    pub site: SiteId,
    /// Whether users can choose it for new backups.
    pub offered: bool,
    /// How archives are balanced across its store points.
    pub balancing: Balancing,
    pub free_space: FreeSpaceThresholds,
    /// From feature level 5 on.
    #[serde(default, skip_serializing_if = "Policy::is_default")]
    pub archive_policy: Policy,
    /// From feature level 6 on, like the field below.
    #[serde(default, skip_serializing_if = "DestinationSettings::is_default")]
    pub restic: DestinationSettings,
    #[serde(default, skip_serializing_if = "Mirroring::is_default")]
    pub mirroring: Mirroring,
    /// From feature level 7 on, like the fields below.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_addresses: Vec<FormerAddress>,
    #[serde(default, skip_serializing_if = "SettingsChanges::is_default")]
    pub restic_changes: SettingsChanges,
    #[serde(default, skip_serializing_if = "Safeguards::is_default")]
    pub safeguards: Safeguards,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// How archives are balanced across the store points of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Balancing {
    pub enabled: bool,
    /// The allowed difference in usage between store points, in percent of their size.
    pub allowed_variance_percent: u8,
    /// When archives may move. `None` means always.
    pub window: Option<DailyWindow>,
    /// The total rate limit for moves. `None` means unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// The number of archives that may move at the same time.
    pub concurrency: u16,
}

/// A daily time window, in minutes after midnight UTC. It crosses midnight if it ends before it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DailyWindow {
    pub from_minute: u16,
    /// Exclusive.
    pub to_minute: u16,
}

impl DailyWindow {
    pub const fn includes(&self, time: Timestamp) -> bool {
        let minute = time.0 / 60_000 % MINUTES_PER_DAY as u64;
        let (from, to) = (self.from_minute as u64, self.to_minute as u64);
        if from < to { from <= minute && minute < to } else { from <= minute || minute < to }
    }

    /// The minutes of each day for which it is closed.
    pub const fn closed_minutes(&self) -> u16 {
        (self.from_minute + MINUTES_PER_DAY - self.to_minute) % MINUTES_PER_DAY
    }

    pub(crate) fn check(self, from_field: &'static str, to_field: &'static str) -> Result<(), Rejection> {
        check_range(from_field, self.from_minute.into(), 0, u64::from(MINUTES_PER_DAY) - 1)?;
        check_range(to_field, self.to_minute.into(), 1, MINUTES_PER_DAY.into())
    }
}

/// Thresholds for low free space, in percent of the size of a store point's file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FreeSpaceThresholds {
    pub warning_percent: u8,
    pub critical_percent: u8,
}

impl Default for Balancing {
    fn default() -> Self {
        Self { enabled: true, allowed_variance_percent: 20, window: None, rate_bytes_per_second: None, concurrency: 2 }
    }
}

impl Default for FreeSpaceThresholds {
    fn default() -> Self {
        Self { warning_percent: 10, critical_percent: 5 }
    }
}

impl Encoded for Destination {
    const KIND: Kind = Kind::Destination;
}

impl Row for Destination {
    type Id = DestinationId;
    type Key = String;
    fn id(&self) -> DestinationId {
        self.id
    }
    fn key(&self) -> Option<String> {
        Some(self.name.folded())
    }
    fn name_key(&self) -> Option<String> {
        Some(self.name.comparison_key())
    }
}

impl Noun for Destination {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }

    fn place(&self, _: &State) -> Place {
        Place { site: Some(self.site), destination: Some(self.id) }
    }
}

/// A summary of the servers and store points of a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RollUp {
    pub servers: u64,
    pub offline_servers: u64,
    pub store_points: u64,
    /// How many of the store points accept backups now: they are online, and administrators allow it.
    pub accepting: Accepting,
}

/// How many of the store points accept backups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepting {
    All,
    Some,
    /// None of them, or there are no store points.
    None,
}

impl RollUp {
    /// Summarizes a destination, without reading its servers and store points.
    pub fn of(state: &State, destination: DestinationId) -> Self {
        let DestinationTotals { servers, offline_servers, store_points, accepting_store_points, .. } =
            state.tables.server_index.totals(destination);
        let accepting = match accepting_store_points {
            0 => Accepting::None,
            accepting if accepting == store_points => Accepting::All,
            _ => Accepting::Some,
        };
        Self { servers, offline_servers, store_points, accepting }
    }
}

/// The servers of a destination, by id.
pub fn servers(state: &State, destination: DestinationId) -> impl Iterator<Item = &Server> {
    server::with_key(state, ServerKey::Destination(destination)).filter(|server| server.is_present())
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        /// Not validated yet.
        name: String,
        /// Not validated yet.
        description: String,
        /// From feature level 2 on, `None` selects the only site, or creates one if there is none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        site: Option<SiteId>,
        /// See [`Destination::offered`].
        offered: bool,
        /// See [`Destination::balancing`]; not validated yet.
        balancing: Balancing,
        /// See [`Destination::free_space`]; not validated yet.
        free_space: FreeSpaceThresholds,
    },
    /// Change its settings.
    Edit { destination: DestinationId, change: Change },
    /// Fails while anything uses it.
    Remove { destination: DestinationId },
    /// From feature level 5 on.
    SetArchivePolicy { destination: DestinationId, policy: Policy },
    /// From feature level 6 on.
    SetResticSettings { destination: DestinationId, settings: DestinationSettings },
    /// `None` ends the mirroring. From feature level 6 on.
    SetMirroring { destination: DestinationId, settings: Option<mirror::Settings> },
    /// From feature level 7 on, like the commands below.
    SetRestorePolicy { destination: DestinationId, policy: RestorePolicy },
    /// Turning the lock off takes the delay of the trash.
    SetTrashLock { destination: DestinationId, is_on: bool },
    /// The leader ends a lock that is due `at` its time.
    EndTrashLock { destination: DestinationId, at: Timestamp },
}

/// New values, not validated yet. `None` keeps the current value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// See [`Destination::name`].
    pub name: Option<String>,
    /// See [`Destination::description`].
    pub description: Option<String>,
    /// See [`Destination::site`].
    pub site: Option<SiteId>,
    /// See [`Destination::offered`].
    pub offered: Option<bool>,
    /// See [`Destination::balancing`].
    pub balancing: Option<Balancing>,
    /// See [`Destination::free_space`].
    pub free_space: Option<FreeSpaceThresholds>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Created {
        destination: DestinationId,
        name: Name,
        description: Text,
        site: SiteId,
        /// See [`Destination::offered`].
        offered: bool,
        /// See [`Destination::balancing`].
        balancing: Balancing,
        /// See [`Destination::free_space`].
        free_space: FreeSpaceThresholds,
    },
    /// Its settings were changed.
    Edited {
        destination: DestinationId,
        name: Option<Name>,
        description: Option<Text>,
        site: Option<SiteId>,
        /// See [`Destination::offered`].
        offered: Option<bool>,
        /// See [`Destination::balancing`].
        balancing: Option<Balancing>,
        /// See [`Destination::free_space`].
        free_space: Option<FreeSpaceThresholds>,
    },
    Removed {
        destination: DestinationId,
    },
    ArchivePolicySet {
        destination: DestinationId,
        policy: Policy,
    },
    ResticSettingsSet {
        destination: DestinationId,
        settings: DestinationSettings,
    },
    MirroringSet {
        destination: DestinationId,
        settings: Option<mirror::Settings>,
    },
    MirrorsChecked {
        destination: DestinationId,
        findings: Findings,
    },
    /// An address that devices may name was given up, or works again. From feature level 7 on, like the events below.
    FormerAddressesSet {
        destination: DestinationId,
        addresses: Vec<FormerAddress>,
    },
    RestorePolicySet {
        destination: DestinationId,
        policy: RestorePolicy,
    },
    TrashLockSet {
        destination: DestinationId,
        lock: TrashLock,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Create { name, description, site, offered, balancing, free_space } => {
            let state = draft.state();
            let name = unused_name(state, name, None)?;
            let description = Text::parse_at(state.level(), "description", description, None)?;
            let (site, site_created) = site::checked_or_only(state, "site", *site)?;
            let destination = DestinationId(state.next().destination);
            let event = Event::Created {
                destination,
                name,
                description,
                site,
                offered: *offered,
                balancing: checked_balancing(balancing)?,
                free_space: checked_thresholds(*free_space)?,
            };
            if let Some(site_created) = site_created {
                draft.emit(site_created.into());
            }
            draft.emit(event.into());
            Ok(Reply::created(destination))
        }
        Command::Edit { destination, change } => {
            let state = draft.state();
            let current = existing(state, *destination)?;
            let Change { name, description, site, offered, balancing, free_space } = change;
            let name = name.as_deref().map(|name| unused_name(state, name, Some(*destination))).transpose()?;
            let described = |text| Text::parse_at(state.level(), "description", text, Some(&current.description));
            let description = description.as_deref().map(described).transpose()?;
            let site = site.map(|site| site::checked(state, "site", site)).transpose()?;
            let balancing = balancing.as_ref().map(checked_balancing).transpose()?;
            let free_space = free_space.map(checked_thresholds).transpose()?;
            let event = Event::Edited {
                destination: *destination,
                name: name.filter(|new| *new != current.name),
                description: description.filter(|new| *new != current.description),
                site: site.filter(|new| *new != current.site),
                offered: offered.filter(|new| *new != current.offered),
                balancing: balancing.filter(|new| *new != current.balancing),
                free_space: free_space.filter(|new| *new != current.free_space),
            };
            if event.changes_nothing() {
                return Ok(Reply::unchanged(*destination));
            }
            draft.emit(event.into());
            Ok(Reply::changed(*destination))
        }
        Command::Remove { destination } => {
            let state = draft.state();
            let has_alerts = existing(state, *destination)?.mirroring.findings != Findings::default();
            let sources =
                state.destinations().iter().filter(|row| row.mirroring.settings.is_some_and(|it| it.target == *destination));
            let sources = sources.map(|row| Blocker { object: row.id.into(), name: row.name.to_string() });
            let blockers: Excerpt<_> = servers(state, *destination).map(Server::as_blocker).chain(sources).collect();
            if !blockers.is_empty() {
                return Err(Rejection::InUse { object: (*destination).into(), blockers });
            }
            draft.emit(Event::Removed { destination: *destination }.into());
            if has_alerts {
                alert::mirrors_changed(draft, *destination);
            }
            alert::trash_lock_changed(draft, *destination);
            Ok(Reply::removed(*destination))
        }
        Command::SetMirroring { destination, settings } => mirror::configure(draft, *destination, *settings),
        Command::SetResticSettings { destination, settings } => repository::set_restic_settings(draft, *destination, settings),
        Command::SetRestorePolicy { destination, policy } => repository::set_restore_policy(draft, *destination, *policy),
        Command::SetTrashLock { destination, is_on } => repository::set_lock(draft, *destination, *is_on),
        Command::EndTrashLock { destination, at } => repository::end_lock(draft, *destination, *at),
        Command::SetArchivePolicy { destination, policy } => {
            let current = existing(draft.state(), *destination)?.archive_policy;
            policy.check()?;
            if current != *policy {
                draft.emit(Event::ArchivePolicySet { destination: *destination, policy: *policy }.into());
            }
            Ok(Reply::of(draft, *destination))
        }
    }
}

pub(crate) fn existing(state: &State, destination: DestinationId) -> Result<&Destination, Rejection> {
    let not_found = || Rejection::NotFound { object: destination.into() };
    state.destinations().get(destination).map(|destination| &**destination).ok_or_else(not_found)
}

fn unused_name(state: &State, name: &str, own: Option<DestinationId>) -> Result<Name, Rejection> {
    let current = own.and_then(|own| state.destinations().get(own)).map(|destination| &destination.name);
    let name = Name::parse_at(state.level(), "name", name, current)?;
    match state.destinations().holder(state.level(), &name, own, |key| key) {
        Some(holder) if current != Some(&name) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        _ => Ok(name),
    }
}

const MINUTES_PER_DAY: u16 = 24 * 60;
const CONCURRENCY_MAX: u16 = 64;

fn checked_balancing(balancing: &Balancing) -> Result<Balancing, Rejection> {
    check_range("balancing/allowed_variance_percent", balancing.allowed_variance_percent.into(), 1, 100)?;
    check_range("balancing/concurrency", balancing.concurrency.into(), 1, CONCURRENCY_MAX.into())?;
    if let Some(rate) = balancing.rate_bytes_per_second {
        check_range("balancing/rate_bytes_per_second", rate, 1, u64::MAX)?;
    }
    if let Some(window) = balancing.window {
        window.check("balancing/window/from_minute", "balancing/window/to_minute")?;
    }
    Ok(balancing.clone())
}

fn checked_thresholds(thresholds: FreeSpaceThresholds) -> Result<FreeSpaceThresholds, Rejection> {
    check_range("free_space/warning_percent", thresholds.warning_percent.into(), 1, 99)?;
    check_range("free_space/critical_percent", thresholds.critical_percent.into(), 0, 98)?;
    if thresholds.critical_percent >= thresholds.warning_percent {
        return Err(Rejection::InvalidField {
            field: "free_space/critical_percent".into(),
            fault: FieldFault::ThresholdsCrossed,
        });
    }
    Ok(thresholds)
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event.clone() {
        Event::Created { destination, name, description, site, offered, balancing, free_space } => {
            advance_past(&mut state.header.next.destination, destination.0);
            let restore_policy = if state.level() >= Level::SEVENTH { RestorePolicy::INITIAL } else { RestorePolicy::NONE };
            state.tables.destinations.put(Destination {
                id: destination,
                name,
                description,
                site,
                offered,
                balancing,
                free_space,
                archive_policy: Policy::default(),
                restic: DestinationSettings::default(),
                mirroring: Mirroring::default(),
                former_addresses: Vec::new(),
                restic_changes: SettingsChanges::default(),
                safeguards: Safeguards { restore_policy, ..Safeguards::default() },
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { destination, name, description, site, offered, balancing, free_space } => {
            state.tables.destinations.change(destination, |current| {
                replace(&mut current.name, name);
                replace(&mut current.description, description);
                replace(&mut current.site, site);
                replace(&mut current.offered, offered);
                replace(&mut current.balancing, balancing);
                replace(&mut current.free_space, free_space);
                current.changed = stamp;
            });
        }
        Event::Removed { destination } => state.tables.destinations.remove(destination),
        Event::ResticSettingsSet { destination, settings } => {
            let knows_device_files = state.level() >= Level::SEVENTH;
            state.tables.destinations.change(destination, |current| {
                if knows_device_files {
                    current.restic_changes.record(&current.restic, &settings, stamp.at);
                }
                current.restic = settings;
                current.changed = stamp;
            });
        }
        Event::RestorePolicySet { destination, policy } => state.tables.destinations.change(destination, |current| {
            current.safeguards.restore_policy = policy;
            current.changed = stamp;
        }),
        Event::TrashLockSet { destination, lock } => state.tables.destinations.change(destination, |current| {
            current.safeguards.lock = lock;
            current.changed = stamp;
        }),
        Event::FormerAddressesSet { destination, addresses } => {
            state.tables.destinations.change(destination, |current| current.former_addresses = addresses);
        }
        Event::MirroringSet { destination, settings } => {
            state.tables.destinations.change(destination, |current| {
                current.mirroring.set(settings, stamp.at);
                current.changed = stamp;
            });
        }
        Event::MirrorsChecked { destination, findings } => {
            state.tables.destinations.change(destination, |current| current.mirroring.findings = findings);
        }
        Event::ArchivePolicySet { destination, policy } => {
            state.tables.destinations.change(destination, |current| (current.archive_policy, current.changed) = (policy, stamp));
            archive_move::policy_changed(state, destination, stamp);
        }
    }
}

fn replace<T>(current: &mut T, new: Option<T>) {
    if let Some(new) = new {
        *current = new;
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } => None,
            Self::Edit { destination, .. }
            | Self::Remove { destination }
            | Self::SetArchivePolicy { destination, .. }
            | Self::SetMirroring { destination, .. }
            | Self::SetRestorePolicy { destination, .. }
            | Self::SetTrashLock { destination, .. }
            | Self::EndTrashLock { destination, .. }
            | Self::SetResticSettings { destination, .. } => Some((*destination).into()),
        }
    }

    fn required(&self, state: &State, actor: Actor) -> Required {
        match self {
            Self::Create { site, .. } => {
                // Without a site, it belongs to the only one, or a new site is created.
                let site = site.or_else(|| state.sites().first().filter(|_| state.sites().len() == 1).map(|site| site.id));
                Required::permission(Permission::DestinationAdd, site.map_or(Place::FLEET, Place::of_site))
            }
            Self::Edit { destination, change } => {
                let place = Place::of_destination(state, *destination);
                match change.site {
                    Some(site) => Required::Permission(Permission::DestinationEdit, vec![place, Place::of_site(site)]),
                    None => Required::permission(Permission::DestinationEdit, place),
                }
            }
            Self::Remove { destination } => {
                Required::permission(Permission::DestinationRemove, Place::of_destination(state, *destination))
            }
            Self::SetMirroring { destination, .. } => {
                Required::permission(Permission::DestinationEdit, Place::of_destination(state, *destination))
            }
            Self::EndTrashLock { .. } => Required::Actor(actor == Actor::Duty(Duty::Archives)),
            // Short periods delete archives early.
            Self::SetArchivePolicy { destination, .. }
            | Self::SetResticSettings { destination, .. }
            | Self::SetRestorePolicy { destination, .. }
            | Self::SetTrashLock { destination, .. } => Required::All(
                vec![Permission::DestinationEdit, Permission::ArchivePurge],
                Place::of_destination(state, *destination),
            ),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Create { .. } | Self::Edit { .. } | Self::Remove { .. } => Level::FIRST,
            Self::SetArchivePolicy { .. } => Level::FIFTH,
            Self::SetResticSettings { .. } | Self::SetMirroring { .. } => Level::SIXTH,
            Self::SetRestorePolicy { .. } | Self::SetTrashLock { .. } | Self::EndTrashLock { .. } => Level::SEVENTH,
        }
    }
}

impl Event {
    const fn changes_nothing(&self) -> bool {
        matches!(
            self,
            Self::Edited {
                destination: _,
                name: None,
                description: None,
                site: None,
                offered: None,
                balancing: None,
                free_space: None
            }
        )
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "destination.created",
        Edited => "destination.edited",
        Removed => "destination.removed",
        ArchivePolicySet => "destination.archive_policy_set",
        ResticSettingsSet => "destination.restic_settings_set",
        FormerAddressesSet => "destination.former_addresses_set",
        MirroringSet => "destination.mirroring_set",
        MirrorsChecked => "destination.mirrors_checked",
        RestorePolicySet => "destination.restore_policy_set",
        TrashLockSet => "destination.trash_lock_set",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Created { destination, .. }
            | Self::Edited { destination, .. }
            | Self::Removed { destination }
            | Self::ResticSettingsSet { destination, .. }
            | Self::FormerAddressesSet { destination, .. }
            | Self::MirroringSet { destination, .. }
            | Self::MirrorsChecked { destination, .. }
            | Self::RestorePolicySet { destination, .. }
            | Self::TrashLockSet { destination, .. }
            | Self::ArchivePolicySet { destination, .. } => (*destination).into(),
        }
    }

    fn audience(&self) -> Audience {
        match self {
            Self::ResticSettingsSet { destination, .. }
            | Self::MirroringSet { destination, .. }
            | Self::FormerAddressesSet { destination, .. } => Audience::Destination(*destination),
            _ => Audience::Administrators,
        }
    }

    /// A destination that moves belongs to its new site.
    fn place(&self, state: &State) -> Place {
        match self {
            Self::Edited { destination, site: Some(site), .. } => Place { site: Some(*site), destination: Some(*destination) },
            _ => state.place_of(self.subject()),
        }
    }
}
