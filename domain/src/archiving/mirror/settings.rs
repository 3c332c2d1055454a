//! What a destination sets for the mirrors of its archives, and the alerts about them.

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required, check_required},
    alert::{self, AlertStatus, Extent, Kind, Reason},
    archive::DAY_MS,
    decision::{Outcome, Reply},
    destination::{self, DailyWindow},
    draft::Draft,
    nouns::DestinationId,
    permission::Permission,
    rejection::{FieldFault, Rejection, check_range},
    state::State,
    time::Timestamp,
};

/// 30 days.
const LAG_SECONDS_MAX: u64 = 30 * DAY_MS / 1_000;

/// The part of a destination that concerns the mirrors of its archives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirroring {
    /// `None` if the destination is not mirrored.
    pub settings: Option<Settings>,
    /// When the target was last changed.
    pub since: Timestamp,
    pub findings: Findings,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The destination that holds the mirrors.
    pub target: DestinationId,
    pub schedule: Schedule,
    /// The lag of a mirror at which the alert fires.
    pub lag_limit_seconds: u32,
}

/// When and how fast the servers of a destination send their changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// For the whole destination. Each server gets an equal share. `None` means unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// `None` means always. Repairs do not wait for it.
    pub window: Option<DailyWindow>,
}

/// The causes of a destination's alerts. One failed site affects thousands of archives, so they have no alerts of their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Findings {
    /// The lag of a mirror has reached the limit.
    pub is_late: bool,
    /// See [`awaits_promotion`](super::awaits_promotion).
    pub awaits_promotion: bool,
    /// An archive has returned, and may lack the backups of its [successor](super::failback). From feature level 7 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_failback: bool,
}

impl Mirroring {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn set(&mut self, settings: Option<Settings>, now: Timestamp) {
        if settings.map(|new| new.target) != self.settings.map(|former| former.target) {
            self.since = now;
        }
        self.settings = settings;
    }
}

impl Schedule {
    /// The default without settings.
    pub fn of(settings: Option<Settings>) -> Self {
        settings.map(|settings| settings.schedule).unwrap_or_default()
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Settings {
    /// At any time and at full speed, with a lag limit of one day.
    pub fn new(target: DestinationId) -> Self {
        Self { target, schedule: Schedule::default(), lag_limit_seconds: (DAY_MS / 1_000) as u32 }
    }

    pub fn of(state: &State, destination: DestinationId) -> Option<Self> {
        state.destinations().get(destination)?.mirroring.settings
    }

    fn check(self, state: &State, own: DestinationId) -> Result<(), Rejection> {
        if self.target == own {
            return Err(Rejection::InvalidField { field: "target".into(), fault: FieldFault::SameDestination });
        }
        if state.destinations().get(self.target).is_none() {
            return Err(Rejection::InvalidField {
                field: "target".into(),
                fault: FieldFault::Unknown { object: self.target.into() },
            });
        }
        self.check_ranges()
    }

    #[doc(hidden)]
    pub fn check_ranges(self) -> Result<(), Rejection> {
        if let Some(rate) = self.schedule.rate_bytes_per_second {
            check_range("rate_bytes_per_second", rate, 1, i64::MAX as u64)?;
        }
        if let Some(window) = self.schedule.window {
            window.check("window/from_minute", "window/to_minute")?;
        }
        check_range("lag_limit_seconds", self.lag_limit_seconds.into(), 1, LAG_SECONDS_MAX)
    }
}

pub(crate) fn configure(draft: &mut Draft<'_>, id: DestinationId, settings: Option<Settings>) -> Outcome {
    let actor = draft.actor();
    let state = draft.state();
    let former = destination::existing(state, id)?.mirroring.settings;
    settings.map_or(Ok(()), |settings| settings.check(state, id))?;
    let [former_target, target] = [former, settings].map(|settings| settings.map(|settings| settings.target));
    if target != former_target {
        let check =
            |permission, at| check_required(state, actor, &Required::permission(permission, Place::of_destination(state, at)));
        if let Some(target) = target {
            check(Permission::DestinationEdit, target)?;
            // Otherwise a mirror would show the backups to someone who may restore only in the target.
            check(Permission::DeviceRestore, id)?;
        }
        // The former mirrors expire.
        former_target.map_or(Ok(()), |former_target| check(Permission::ArchivePurge, former_target))?;
    }
    if settings != former {
        draft.emit(destination::Event::MirroringSet { destination: id, settings }.into());
    }
    Ok(Reply::of(draft, id))
}

pub(super) fn record_findings(draft: &mut Draft<'_>, id: DestinationId, findings: Findings) -> Outcome {
    if destination::existing(draft.state(), id)?.mirroring.findings != findings {
        draft.emit(destination::Event::MirrorsChecked { destination: id, findings }.into());
        alert::mirrors_changed(draft, id);
    }
    Ok(Reply::of(draft, id))
}

pub(crate) fn alert_status(state: &State, kind: Kind, destination: DestinationId) -> AlertStatus {
    let findings = state.destinations().get(destination).map(|row| row.mirroring.findings).unwrap_or_default();
    let reason = match kind {
        Kind::MirrorBehind if findings.is_late => Reason::LagAboveLimit,
        Kind::PromotionNeeded if findings.awaits_promotion => Reason::Abandoned,
        Kind::FailbackNeeded if findings.awaits_failback => Reason::HomeReturned,
        _ => return AlertStatus::Inactive,
    };
    AlertStatus::Fires { reason, extent: Extent::Partial, inhibited_by: None }
}
