//! An archive: the backups of one device in one destination.
//!
//! It has exactly one home at every revision: a copy on a store point. A [move](crate::archive_move) creates another copy and
//! switches the home. Each copy has its own [`Generation`], so a copy that was given up is never confused with a later one.
//!
//! ```text
//! creating ──> active <──> cold ──> expired ──> deleting ──> (removed)
//!                 ^────────────────────┘
//! any status ──> lost ──> (removed)          if its store point is abandoned
//! ```

mod access;
mod display;
mod index;
mod lifecycle;
mod noun;
mod placing;
mod policy;
mod reports;
mod tasks;

use serde::{Deserialize, Serialize};

use crate::{
    archive_move,
    cursor::Cursor,
    decision::Outcome,
    draft::Draft,
    encoding::{Encoded, Kind},
    ids::ArchiveGuid,
    level::Level,
    mirror::{self, IssuedLink, Mirror, Promotion, failback::Takeover},
    nouns::{ArchiveId, DestinationId, DeviceId, MoveId, ServerId, StorePointId},
    rejection::{Blocker, Rejection},
    repository::{self, Issuance, Repository},
    state::{Stamp, State, advance_past},
    table::Row,
    text::Text,
    time::Timestamp,
};

pub use access::{AccessSummary, ObjectSummary};
pub use index::{
    Amount, Holdings, awaiting_link, awaiting_receipt, by_size, holdings, mirrors_of_device, of_device, on_store_point,
    past_deadline, pending_tasks, repositories, with_guid, with_mirroring, with_repository_name, with_task,
};
pub(crate) use index::{ArchiveIndex, lost_of_device, of_key, possible_successors};
pub use lifecycle::{ADVANCED_MAX, TASKS_MAX, can_advance};
pub(crate) use lifecycle::{
    check_may_purge_mirrors, device_changed, epoch_started, forget, give_up, is_deletion_blocked, purge_now,
    store_point_abandoned,
};
pub(crate) use placing::place;
pub use placing::{ARCHIVES_PER_DEVICE_MAX, PlacementReason, placed};
pub use policy::{DAY_MS, Policy};
pub(crate) use reports::repository_at_home;
pub use reports::{REPORTS_MAX, Report};
pub use tasks::{Action, ArchiveTask, CleanupTask, MoveTask, Tasks};

/// The maximum number of objects in an archive. It bounds the memory of a listing.
pub const OBJECTS_MAX: u64 = 250_000;

/// The backups of one device in one destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Archive {
    pub id: ArchiveId,
    pub guid: ArchiveGuid,
    /// The device can have been removed if the archive is [`Status::Deleting`] or [`Status::Lost`].
    pub device: DeviceId,
    pub destination: DestinationId,
    pub home: Location,
    pub status: Status,
    /// Why its first store point was chosen.
    pub placement: Vec<PlacementReason>,
    /// As its server last reported it. A report is not a change of the archive.
    pub size: Size,
    pub damage: Option<Damage>,
    /// The move that has not switched the home yet.
    pub moving: Option<MoveId>,
    /// When its last move failed, or was cancelled by an operator. The planner leaves it in place for a while.
    pub move_failed_at: Option<Timestamp>,
    /// Whether its server has yet to compare an adopted home with its inventory. From feature level 6 on, like the fields below.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_audit: bool,
    /// Why its server keeps failing to create, audit or delete the directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job_error: Option<Text>,
    /// Set if its format is `restic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<Box<Repository>>,
    /// Set if it is the [mirror] of another archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_mirror: Option<Box<Mirror>>,
    /// Set if it has a mirror, or is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<Box<IssuedLink>>,
    /// Until when the alert about its damage waits for a repair from the other copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair_until: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promotion: Option<Box<Promotion>>,
    /// When the scrub last finished reading it, to within an hour. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Timestamp>,
    /// Set if it was a mirror, and has taken over in place. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Box<Takeover>>,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// The position in the journal at which a copy was planned. It rises with each move, also after a restore of the authority.
pub type Generation = Cursor;

/// Identifies a copy of an archive, and its directory on a store point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopyId {
    pub guid: ArchiveGuid,
    pub generation: Generation,
}

/// Where a copy of an archive is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Location {
    pub server: ServerId,
    pub store_point: StorePointId,
    pub copy: CopyId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Status {
    /// Its server has not created its directory yet.
    Creating,
    Active,
    /// Its device is deactivated. It can be restored, but accepts no backups.
    Cold {
        until: Timestamp,
    },
    /// The last period in which it can be restored or reactivated.
    Expired {
        until: Timestamp,
    },
    /// Its server deletes it. There is no way back.
    Deleting,
    /// Its store point was abandoned. The record is kept for a while, and with it any copy that a move has left behind.
    Lost {
        until: Timestamp,
    },
}

/// The objects of an archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Size {
    pub bytes: u64,
    pub objects: u64,
}

/// What a server has found wrong with an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Damage {
    /// Its directory does not exist.
    Missing,
    /// Objects cannot be read, or do not match their hashes. `first` is the name of one of them.
    Objects { count: u64, first: String },
}

/// The Ed25519 public key that verifies tickets for archives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TicketKey(#[serde(with = "crate::hash::hex")] pub [u8; 32]);

impl Encoded for Archive {
    const KIND: Kind = Kind::Archive;
}

impl Row for Archive {
    type Id = ArchiveId;
    type Key = (DeviceId, DestinationId);
    fn id(&self) -> ArchiveId {
        self.id
    }
    /// A device can get a new archive while its former one is deleted or lost, and beside a mirror.
    fn key(&self) -> Option<(DeviceId, DestinationId)> {
        (!matches!(self.status, Status::Deleting | Status::Lost { .. }) && !self.is_mirror())
            .then_some((self.device, self.destination))
    }
}

impl Status {
    /// Whether the archive exists on its store point, and can be restored and moved.
    pub const fn is_stored(self) -> bool {
        matches!(self, Self::Active | Self::Cold { .. } | Self::Expired { .. })
    }

    /// When the status ends.
    pub const fn until(self) -> Option<Timestamp> {
        match self {
            Self::Cold { until } | Self::Expired { until } | Self::Lost { until } => Some(until),
            Self::Creating | Self::Active | Self::Deleting => None,
        }
    }
}

impl Archive {
    /// Its server has yet to create the directory.
    pub(crate) fn new(id: ArchiveId, device: DeviceId, destination: DestinationId, home: Location, stamp: Stamp) -> Self {
        Self {
            id,
            guid: home.copy.guid,
            device,
            destination,
            home,
            status: Status::Creating,
            placement: Vec::new(),
            size: Size::default(),
            damage: None,
            moving: None,
            move_failed_at: None,
            awaits_audit: false,
            job_error: None,
            repository: None,
            as_mirror: None,
            link: None,
            repair_until: None,
            promotion: None,
            verified_at: None,
            takeover: None,
            created: stamp,
            changed: stamp,
        }
    }

    /// The fencing token for its tickets: all moves with a lower generation have ended without switching its present home. A
    /// server accepts a write unless a move with this or a higher generation has sealed the copy.
    pub fn fence(&self, state: &State) -> Generation {
        let moving = self.moving.and_then(|id| state.moves().get(id));
        moving.map_or_else(|| next_generation(state), |moving| moving.route.to.copy.generation)
    }

    /// Whether its store point is readable, and has its directory.
    pub fn is_home_readable(&self, state: &State) -> bool {
        self.damage != Some(Damage::Missing) && crate::store_point::is_readable(state, self.home.store_point)
    }

    /// Whether its objects can be read now, except for damaged ones.
    pub(crate) fn is_available(&self, state: &State) -> bool {
        self.status.is_stored() && self.is_home_readable(state)
    }

    /// Forgets what was issued to a home that the archive no longer has.
    pub(crate) fn forget_issued(&mut self) {
        (self.link, self.repair_until) = (None, None);
        self.repository.iter_mut().for_each(|repository| repository.forget_terms());
    }

    pub(crate) fn as_blocker(&self) -> Blocker {
        Blocker { object: self.id.into(), name: self.guid.to_string() }
    }

    /// When it is deleted at the earliest, unless its device is reactivated.
    pub fn deletion_time(&self, state: &State) -> Option<Timestamp> {
        let end = match self.status {
            Status::Cold { until } => until.plus_ms(Policy::of(state, self.destination).expired_ms()),
            Status::Expired { until } => until,
            Status::Creating | Status::Active | Status::Deleting | Status::Lost { .. } => return None,
        };
        repository::end_of_needed_points(state, self).max(Some(end))
    }
}

/// The generation of the copies that the next decision plans.
pub(crate) const fn next_generation(state: &State) -> Generation {
    Cursor { epoch: state.epoch(), revision: state.revision().next() }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Creates the archive of a device in a destination, unless it has one. [`crate::plan::placement`] chooses the store point.
    Place {
        device: DeviceId,
        destination: DestinationId,
        guid: ArchiveGuid,
        store_point: StorePointId,
        reasons: Vec<PlacementReason>,
        /// Derived from the cluster key, which is not in the ledger.
        ticket_key: TicketKey,
    },
    /// Deletes an archive now that is cold, expired, missing, lost, or replaced by its mirror.
    Purge {
        archive: ArchiveId,
    },
    /// The leader ends the status of these archives, as far as [`can_advance`] allows it. At most [`ADVANCED_MAX`].
    Advance {
        archives: Vec<ArchiveId>,
    },
    /// A server reports on its archives and moves. Outdated reports are ignored. At most [`REPORTS_MAX`].
    Report {
        server: ServerId,
        reports: Vec<Report>,
    },
    /// From feature level 6 on, like the commands below.
    IssueCredential(Box<Issuance>),
    Repository {
        archive: ArchiveId,
        command: repository::Command,
    },
    /// The leader reviews the repositories that are [due](repository::due_for_review) `at` its time. At most [`ADVANCED_MAX`].
    Review {
        archives: Vec<ArchiveId>,
        at: Timestamp,
    },
    Mirror(mirror::Command),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// Precedes the first archive of the cluster, and follows each rotation of the cluster key.
    TicketKeySet {
        key: TicketKey,
        /// See [`Tasks::former_ticket_keys`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        former: Vec<TicketKey>,
    },
    /// Its server has yet to create the directory.
    Placed {
        archive: ArchiveId,
        device: DeviceId,
        destination: DestinationId,
        home: Location,
        reasons: Vec<PlacementReason>,
    },
    /// Its server has created the directory.
    Created {
        archive: ArchiveId,
        server: ServerId,
    },
    /// It became cold, expired, active again, or lost.
    StatusChanged {
        archive: ArchiveId,
        status: Status,
    },
    DeletionRequested {
        archive: ArchiveId,
        home: Location,
    },
    Removed {
        archive: ArchiveId,
        server: ServerId,
    },
    /// Sizes of the archives of one server.
    Measured {
        sizes: Vec<(ArchiveId, Size)>,
    },
    /// Damage was found, or is gone.
    Checked {
        archive: ArchiveId,
        damage: Option<Damage>,
    },
    /// A copy that is already on a disk becomes the home of this archive, which can be new. From feature level 6 on, like the
    /// events below.
    Adopted {
        archive: ArchiveId,
        device: DeviceId,
        destination: DestinationId,
        home: Location,
        size: Size,
    },
    /// Its server has reported the size and the damage of an adopted home.
    Audited {
        archive: ArchiveId,
        server: ServerId,
    },
    JobFailed {
        archive: ArchiveId,
        detail: Text,
    },
    Accessed {
        archive: ArchiveId,
        summary: AccessSummary,
    },
    Repository {
        archive: ArchiveId,
        event: repository::Event,
    },
    Mirror {
        archive: ArchiveId,
        event: mirror::Event,
    },
    /// See [`Archive::verified_at`].
    Verified {
        archive: ArchiveId,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Place { device, destination, guid, store_point, reasons, ticket_key } => {
            placing::place(draft, (*device, *destination), *guid, *store_point, reasons, *ticket_key)
        }
        Command::Purge { archive } => lifecycle::purge(draft, *archive),
        Command::Advance { archives } => lifecycle::advance(draft, archives),
        Command::Report { server, reports } => reports::record(draft, *server, reports),
        Command::IssueCredential(issuance) => repository::issue(draft, issuance),
        Command::Repository { archive, command } => repository::decide(draft, *archive, *command),
        Command::Review { archives, at } => repository::review(draft, archives, *at),
        Command::Mirror(command) => mirror::decide(draft, command),
    }
}

pub(crate) fn existing(state: &State, archive: ArchiveId) -> Result<&Archive, Rejection> {
    state.archives().get(archive).map(|row| &**row).ok_or(Rejection::NotFound { object: archive.into() })
}

impl Damage {
    /// The name of an object comes from a disk, so it can be any text.
    fn sanitized(&self) -> Self {
        match self {
            Self::Missing => Self::Missing,
            Self::Objects { count, first } => {
                Self::Objects { count: *count, first: Text::of_output(first, 200).as_str().to_owned() }
            }
        }
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::TicketKeySet { key, former } => crate::cluster::set_ticket_key(state, *key, former),
        Event::Placed { archive, device, destination, home, reasons } => {
            insert(state, Archive { placement: reasons.clone(), ..Archive::new(*archive, *device, *destination, *home, stamp) });
        }
        Event::Adopted { archive, device, destination, home, size } => {
            if state.archives().get(*archive).is_none() {
                insert(state, Archive::new(*archive, *device, *destination, *home, stamp));
            }
            change(state, *archive, stamp, |row| {
                (row.home, row.size, row.damage, row.awaits_audit, row.job_error) = (*home, *size, None, true, None);
                // The rest of a rebuild reaches an adopted home like any object that only the mirror has.
                row.promotion = None;
                row.verified_at = None;
                row.forget_issued();
                if row.status == Status::Creating {
                    row.status = Status::Active;
                }
            });
            archive_move::home_adopted(state, *archive, stamp);
        }
        Event::Audited { archive, .. } => change(state, *archive, stamp, |row| (row.awaits_audit, row.job_error) = (false, None)),
        Event::JobFailed { archive, detail } => state.tables.change_archive(*archive, |row| row.job_error = Some(detail.clone())),
        Event::Accessed { .. } => {}
        Event::Verified { archive } => state.tables.change_archive(*archive, |row| row.verified_at = Some(stamp.at)),
        Event::Created { archive, .. } => {
            change(state, *archive, stamp, |row| (row.status, row.job_error) = (Status::Active, None))
        }
        Event::StatusChanged { archive, status } => lifecycle::status_changed(state, *archive, *status, stamp),
        Event::Repository { archive, event } => repository::evolve(state, *archive, event, stamp),
        Event::Mirror { archive, event } => mirror::evolve(state, *archive, event, stamp),
        Event::DeletionRequested { archive, .. } => {
            change(state, *archive, stamp, |row| {
                (row.status, row.job_error) = (Status::Deleting, None);
                row.forget_issued();
            });
        }
        Event::Removed { archive, .. } => state.tables.remove_archive(*archive),
        Event::Measured { sizes } => {
            let tracks_growth = state.level() >= Level::SEVENTH;
            for (archive, size) in sizes {
                state.tables.change_archive(*archive, |row| {
                    if tracks_growth {
                        repository::note_size(row, stamp.at);
                    }
                    row.size = *size;
                });
            }
        }
        Event::Checked { archive, damage } => change(state, *archive, stamp, |row| {
            row.damage.clone_from(damage);
            row.repair_until = row.repair_until.filter(|_| damage.is_some());
        }),
    }
}

pub(crate) fn insert(state: &mut State, archive: Archive) {
    advance_past(&mut state.header.next.archive, archive.id.0);
    state.tables.put_archive(archive);
}

pub(crate) fn change(state: &mut State, archive: ArchiveId, stamp: Stamp, change: impl FnOnce(&mut Archive)) {
    state.tables.change_archive(archive, |row| {
        change(row);
        row.changed = stamp;
    });
}
