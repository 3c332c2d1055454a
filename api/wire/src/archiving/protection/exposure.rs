//! What the loss of a disk, a server, a destination or a site would cost each device.

use std::{cmp::Reverse, collections::BTreeSet, fmt};

use bursar_domain::{
    LedgerTime, State,
    archive::Archive,
    excerpt::LISTED_MAX,
    mirror::{self, Extent, Scope},
};
use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::cause::cause;
use crate::{archives::CodedReason, durations, sizes, times::rfc3339, wording::counted};

/// What devices would lose if an object were lost now. A copy that cannot be read now counts as lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Exposure {
    /// The sum of all losses.
    pub totals: LossTotals,
    /// The 100 greatest losses, one for each archive. Total losses come first.
    pub losses: Vec<DeviceLoss>,
    /// Number of losses that are not listed.
    pub unlisted_losses: u64,
}

/// The sum of the losses of several devices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LossTotals {
    /// Number of devices that would lose data.
    pub devices: u64,
    /// Number of devices that would lose a whole archive.
    pub devices_losing_all: u64,
    /// Estimated size of the data in bytes.
    pub bytes: u64,
}

/// What a device would lose of one archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeviceLoss {
    /// ID of the device.
    pub device: u64,
    /// Name of the device; null if it was removed.
    pub device_name: Option<String>,
    /// ID of the archive.
    pub archive: u64,
    /// What would be lost.
    pub loss: Loss,
    /// Why the other copy does not prevent it. The codes are `not_mirrored`, `home_unreadable`, `home_damaged`, `same_place`,
    /// `no_room`, `mirror_offline`, `mirror_damaged`, `copy_failing`, `outside_window`, `copying` and `behind`.
    pub cause: CodedReason,
}

/// The part of an archive that is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Loss {
    /// Kind of the loss.
    pub extent: LossExtent,
    /// For `changes`: the time of the earliest lost change, RFC 3339 in UTC; otherwise null.
    pub since: Option<String>,
    /// For `changes`: the seconds since then; otherwise null.
    pub seconds: Option<u64>,
    /// For `objects`: the number of damaged objects; otherwise null.
    pub objects: Option<u64>,
    /// Size in bytes, estimated from the sizes of the two copies.
    pub bytes: u64,
}

/// Kind of a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum LossExtent {
    /// No complete copy remains.
    All,
    /// The copy that remains lacks the recent changes.
    Changes,
    /// The copy that remains has damaged objects.
    Objects,
}

/// A caller who may see one copy of an archive knows its device.
pub(super) fn visible_losses<'s>(
    state: &'s State,
    scope: Scope,
    is_visible: &impl Fn(&Archive) -> bool,
) -> Vec<mirror::Loss<'s>> {
    let is_known = |archive: &Archive| is_visible(archive) || mirror::all_of(state, archive).any(is_visible);
    mirror::losses(state, scope).filter(|loss| is_known(loss.archive)).collect()
}

impl Exposure {
    /// Visits all archives of the scope.
    pub fn of(state: &State, scope: Scope, now: LedgerTime, is_visible: &impl Fn(&Archive) -> bool) -> Self {
        let mut losses = visible_losses(state, scope, is_visible);
        losses.sort_unstable_by_key(|loss| (loss.extent != Extent::All, Reverse(loss.bytes), loss.archive.id));
        let of_device = |loss: &mirror::Loss<'_>| DeviceLoss {
            device: loss.archive.device.0,
            device_name: state.name_of(loss.archive.device.into()),
            archive: loss.archive.id.0,
            loss: Loss::of(*loss, now),
            cause: cause(state, loss.archive, scope, now.clock),
        };
        Self {
            totals: LossTotals::of(&losses),
            losses: losses.iter().take(LISTED_MAX).map(of_device).collect(),
            unlisted_losses: losses.len().saturating_sub(LISTED_MAX) as u64,
        }
    }
}

impl LossTotals {
    pub fn of(losses: &[mirror::Loss<'_>]) -> Self {
        let devices = |only_all: bool| {
            let counted = losses.iter().filter(|loss| !only_all || loss.extent == Extent::All);
            counted.map(|loss| loss.archive.device).collect::<BTreeSet<_>>().len() as u64
        };
        let bytes = losses.iter().fold(0, |sum: u64, loss| sum.saturating_add(loss.bytes));
        Self { devices: devices(false), devices_losing_all: devices(true), bytes }
    }
}

/// For instance `3 devices would lose about 4 GB, 1 of them a whole archive`.
impl fmt::Display for LossTotals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (devices, size) = (counted(self.devices, "device"), sizes::display(self.bytes));
        match self.devices_losing_all {
            _ if self.devices == 0 => f.write_str("no device would lose data"),
            0 => write!(f, "{devices} would lose about {size}"),
            all if all == self.devices => write!(f, "{devices} would lose a whole archive, {size} in total"),
            all => write!(f, "{devices} would lose about {size}, {all} of them a whole archive"),
        }
    }
}

impl Loss {
    pub fn of(loss: mirror::Loss<'_>, now: LedgerTime) -> Self {
        let (extent, since, objects) = match loss.extent {
            Extent::All => (LossExtent::All, None, None),
            Extent::Since(since) => (LossExtent::Changes, Some(since), None),
            Extent::Objects(count) => (LossExtent::Objects, None, Some(count)),
        };
        Self {
            extent,
            since: since.map(|since| rfc3339(now.to_clock_time(since))),
            seconds: since.map(|since| now.ledger.since_ms(since).div_ceil(1_000)),
            objects,
            bytes: loss.bytes,
        }
    }
}

/// The object of “loses”, for instance `2 damaged objects (about 8 MB)`.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = sizes::display(self.bytes);
        match self.extent {
            LossExtent::All => write!(f, "all backups ({size})"),
            LossExtent::Changes => {
                let (span, since) = (durations::estimate(self.seconds.unwrap_or_default()), self.since.as_deref());
                write!(f, "the last {span}, since {} (about {size})", since.unwrap_or_default())
            }
            LossExtent::Objects => write!(f, "{} (about {size})", counted(self.objects.unwrap_or_default(), "damaged object")),
        }
    }
}
