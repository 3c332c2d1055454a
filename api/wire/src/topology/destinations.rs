//! Destinations: groups of storage servers that users select for their backups.

use std::{fmt, str::FromStr};

use bursar_domain::{
    Command, DestinationId, SiteId, State,
    archive::Holdings,
    destination::{self, Change, DailyWindow},
    drain::Storage,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    archives::ArchiveTotals,
    mirrors::MirrorSettings,
    objects::{Stamp, etag},
    times::{minute_of_day, parse_minute_of_day},
};

/// A group of storage servers on one network that users select for their backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Destination {
    /// ID of the destination.
    pub id: u64,
    /// Name of the destination, unique among the destinations.
    pub name: String,
    /// Description of the destination.
    pub description: String,
    /// ID of the site where the destination's servers are located.
    pub site: u64,
    /// Whether users can select the destination.
    pub offered: bool,
    /// Balancing of archives between the store points.
    pub balancing: Balancing,
    /// Thresholds for low free space.
    pub free_space: FreeSpace,
    /// Summary of the servers and store points. Changes of it do not change `etag`.
    pub roll_up: RollUp,
    /// Archives in the destination, including mirrors. Changes of it do not change `etag`.
    #[serde(default)]
    pub archives: ArchiveTotals,
    /// Where and when its archives are mirrored; null if they are not.
    #[serde(default)]
    pub mirror: Option<MirrorSettings>,
    /// When and by whom the destination was created.
    pub created: Stamp,
    /// When and by whom the destination was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the destination only if it has not changed since.
    pub etag: String,
}

/// Balancing of archives between the store points of a destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Balancing {
    /// Whether balancing is enabled.
    pub enabled: bool,
    /// Allowed difference in disk usage between store points, in percent of their size.
    pub allowed_variance_percent: u8,
    /// Daily time window in which archives may be moved; null if not restricted.
    pub window: Option<Window>,
    /// Maximum total transfer rate in bytes per second; null if unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// Maximum number of archives that are moved at the same time.
    pub concurrency: u16,
}

/// A daily time window in UTC. If it ends before it starts, it spans midnight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Window {
    /// Start, `HH:MM` from `00:00` to `23:59`, UTC.
    pub from: String,
    /// End (exclusive), `HH:MM` from `00:01` to `24:00`, UTC. In a request, `00:00` means `24:00`.
    pub to: String,
}

impl Window {
    /// How people write a window that covers the whole day.
    pub const ALWAYS: &'static str = "always";
    /// Why a text is not a window.
    pub const EXPECTED: &'static str = "must be a time span such as 22:00-06:00 (in UTC), 9am-5pm or 9:00-17:00 UTC+2, or always";
    const WHOLE_DAY: &'static str = "00:00-24:00";
}

/// Parses a window as people write it, for example `22:00-06:00`, `9-17 UTC+2` or `always`.
impl FromStr for Window {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let span = if text.trim().eq_ignore_ascii_case(Self::ALWAYS) { Self::WHOLE_DAY } else { text };
        crate::format::windows::parse(span).map(Self::from).ok_or(Self::EXPECTED)
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let span = format!("{}-{}", self.from, self.to);
        f.write_str(if span == Self::WHOLE_DAY { Self::ALWAYS } else { &span })
    }
}

/// Thresholds for low free space, in percent of a store point's size. Below them, `free_space_low` alerts fire, which requires
/// feature level 2.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FreeSpace {
    /// Free space in percent below which a warning is appropriate.
    pub warning_percent: u8,
    /// Free space in percent below which the situation is critical.
    pub critical_percent: u8,
}

/// Summary of a destination's servers and store points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RollUp {
    /// Number of servers.
    pub servers: u64,
    /// Number of servers that are offline.
    pub offline_servers: u64,
    /// Number of store points.
    pub store_points: u64,
    /// Whether all, some or none of the store points currently accept backups.
    pub accepting: Accepting,
}

/// How many store points currently accept backups, which requires that they are online.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "UPPERCASE")]
pub enum Accepting {
    /// All store points.
    All,
    /// Some store points.
    Some,
    /// No store points, or there are none.
    None,
}

impl From<destination::RollUp> for RollUp {
    fn from(roll_up: destination::RollUp) -> Self {
        let destination::RollUp { servers, offline_servers, store_points, accepting } = roll_up;
        let accepting = match accepting {
            destination::Accepting::All => Accepting::All,
            destination::Accepting::Some => Accepting::Some,
            destination::Accepting::None => Accepting::None,
        };
        Self { servers, offline_servers, store_points, accepting }
    }
}

impl Destination {
    pub fn of(state: &State, destination: &destination::Destination) -> Self {
        let destination::Balancing { enabled, allowed_variance_percent, window, rate_bytes_per_second, concurrency } =
            destination.balancing.clone();
        Self {
            id: destination.id.0,
            name: destination.name.to_string(),
            description: destination.description.to_string(),
            site: destination.site.0,
            offered: destination.offered,
            balancing: Balancing {
                enabled,
                allowed_variance_percent,
                window: window.map(Window::from),
                rate_bytes_per_second,
                concurrency,
            },
            free_space: FreeSpace {
                warning_percent: destination.free_space.warning_percent,
                critical_percent: destination.free_space.critical_percent,
            },
            roll_up: destination::RollUp::of(state, destination.id).into(),
            archives: archive_totals(state, destination.id),
            mirror: MirrorSettings::of(state, destination.id),
            created: Stamp::of(state, destination.created),
            changed: Stamp::of(state, destination.changed),
            etag: etag(state, destination.changed),
        }
    }
}

fn archive_totals(state: &State, destination: DestinationId) -> ArchiveTotals {
    // The sum takes time in proportion to the store points, which a fleet without archives does not spend.
    if state.archives().is_empty() {
        return ArchiveTotals::default();
    }
    let holdings = destination::servers(state, destination).map(|server| Storage::Server(server.id).holdings(state));
    holdings.fold(Holdings::default(), Holdings::plus).into()
}

impl From<DailyWindow> for Window {
    fn from(window: DailyWindow) -> Self {
        Self { from: minute_of_day(window.from_minute), to: minute_of_day(window.to_minute) }
    }
}

impl Window {
    /// Parses the window at `pointer` in a request.
    pub(crate) fn parse(&self, pointer: &str) -> Result<DailyWindow, FieldError> {
        Ok(DailyWindow {
            from_minute: parse_minute_of_day(&format!("{pointer}/from"), &self.from)?,
            to_minute: parse_minute_of_day(&format!("{pointer}/to"), &self.to)
                .map(|minute| if minute == 0 { 24 * 60 } else { minute })?,
        })
    }
}

/// Deserializes a window that is present: an object or null.
pub(crate) fn window_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<Window>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Given(#[serde(deserialize_with = "crate::object")] Window);

    let window = Option::<Given>::deserialize(deserializer)?;
    Ok(Some(window.map(|Given(window)| window)))
}

/// A new destination.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateDestination {
    /// Name of the destination: 1 to 128 characters, without invisible characters or surrounding spaces. Must be unique among the
    /// destinations, ignoring case.
    pub name: String,
    /// Description of the destination: at most 4,096 characters, by default empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// ID of the site where the destination's servers are located. The default is the only site. If there is no site yet, a
    /// site named “Default” is created as well, which requires feature level 2.
    pub site: Option<u64>,
    /// Whether users can select the destination. The default is true.
    pub offered: Option<bool>,
    /// Balancing of archives between the store points. Absent fields have their default value.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditBalancing::is_empty")]
    pub balancing: EditBalancing,
    /// Thresholds for low free space. Absent fields have their default value. Below them, `free_space_low` alerts fire.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditFreeSpace::is_empty")]
    pub free_space: EditFreeSpace,
}

impl CreateDestination {
    pub fn command(self) -> Result<Command, FieldError> {
        Ok(Command::Destination(destination::Command::Create {
            name: self.name,
            description: self.description,
            site: self.site.map(SiteId),
            offered: self.offered.unwrap_or(true),
            balancing: self.balancing.apply_to(&destination::Balancing::default())?,
            free_space: self.free_space.apply_to(destination::FreeSpaceThresholds::default()),
        }))
    }
}

/// Changes to a destination, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditDestination {
    /// New name.
    pub name: Option<String>,
    /// New description.
    pub description: Option<String>,
    /// ID of the new site.
    pub site: Option<u64>,
    /// Whether users can select the destination.
    pub offered: Option<bool>,
    /// Balancing of archives between the store points.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditBalancing::is_empty")]
    pub balancing: EditBalancing,
    /// Thresholds for low free space. Below them, `free_space_low` alerts fire.
    #[serde(default, deserialize_with = "crate::object", skip_serializing_if = "EditFreeSpace::is_empty")]
    pub free_space: EditFreeSpace,
}

/// Changes to the balancing. Absent fields are not changed, or have their default value in a new destination.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditBalancing {
    /// Whether balancing is enabled. The default is true.
    pub enabled: Option<bool>,
    /// Allowed difference in disk usage between store points, in percent of their size: 1 to 100, by default 20.
    pub allowed_variance_percent: Option<u8>,
    /// Daily time window in which archives may be moved; null, the default, removes the restriction.
    #[serde(default, deserialize_with = "window_or_null", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Window>)]
    pub window: Option<Option<Window>>,
    /// Maximum total transfer rate in bytes per second, at least 1; null, the default, removes the limit.
    pub rate_bytes_per_second: Option<Option<u64>>,
    /// Maximum number of archives that are moved at the same time: 1 to 64, by default 2.
    pub concurrency: Option<u16>,
}

/// Changes to the thresholds for low free space. Absent fields are not changed, or have their default value in a new destination.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditFreeSpace {
    /// Free space in percent below which a warning is appropriate: 1 to 99, by default 10.
    pub warning_percent: Option<u8>,
    /// Free space in percent below which the situation is critical: 0 to 98 and less than the warning threshold, by default 5.
    pub critical_percent: Option<u8>,
}

impl EditDestination {
    /// Whether the command depends on the current destination. Then it must be submitted with the revision that was read, and
    /// computed again if the destination has changed since.
    pub fn depends_on_current(&self) -> bool {
        !self.balancing.is_empty() || !self.free_space.is_empty()
    }

    pub fn command(self, current: &destination::Destination) -> Result<Command, FieldError> {
        let balancing = (!self.balancing.is_empty()).then(|| self.balancing.apply_to(&current.balancing)).transpose()?;
        let free_space = (!self.free_space.is_empty()).then(|| self.free_space.apply_to(current.free_space));
        Ok(Command::Destination(destination::Command::Edit {
            destination: current.id,
            change: Change {
                name: self.name,
                description: self.description,
                site: self.site.map(SiteId),
                offered: self.offered,
                balancing,
                free_space,
            },
        }))
    }
}

impl EditBalancing {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn apply_to(self, current: &destination::Balancing) -> Result<destination::Balancing, FieldError> {
        let window = match self.window {
            None => current.window,
            Some(window) => window.map(|window| window.parse("/balancing/window")).transpose()?,
        };
        Ok(destination::Balancing {
            enabled: self.enabled.unwrap_or(current.enabled),
            allowed_variance_percent: self.allowed_variance_percent.unwrap_or(current.allowed_variance_percent),
            window,
            rate_bytes_per_second: self.rate_bytes_per_second.unwrap_or(current.rate_bytes_per_second),
            concurrency: self.concurrency.unwrap_or(current.concurrency),
        })
    }
}

impl EditFreeSpace {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn apply_to(self, current: destination::FreeSpaceThresholds) -> destination::FreeSpaceThresholds {
        destination::FreeSpaceThresholds {
            warning_percent: self.warning_percent.unwrap_or(current.warning_percent),
            critical_percent: self.critical_percent.unwrap_or(current.critical_percent),
        }
    }
}

pub fn remove(destination: DestinationId) -> Command {
    Command::Destination(destination::Command::Remove { destination })
}
