//! What a destination sets for the mirrors of its archives.

use bursar_domain::{
    Command, DestinationId, State, destination,
    mirror::{Schedule, Settings},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError,
    destinations::{Window, window_or_null},
};

/// Where and when the archives of a destination are mirrored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MirrorSettings {
    /// ID of the destination that holds the mirrors.
    pub target: u64,
    /// Name of that destination; null if the caller may not see it.
    pub target_name: Option<String>,
    /// Maximum total transfer rate in bytes per second; null if unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// Daily time window in which changes are copied; null if not restricted. Repairs do not wait for it.
    pub window: Option<Window>,
    /// Lag of a mirror at which the alert `mirror_behind` fires.
    pub lag_limit_seconds: u32,
}

impl MirrorSettings {
    /// `None` if the destination is not mirrored.
    pub fn of(state: &State, destination: DestinationId) -> Option<Self> {
        let Settings { target, schedule, lag_limit_seconds } = Settings::of(state, destination)?;
        Some(Self {
            target: target.0,
            target_name: state.name_of(target.into()),
            rate_bytes_per_second: schedule.rate_bytes_per_second,
            window: schedule.window.map(Window::from),
            lag_limit_seconds,
        })
    }
}

/// New settings for the mirrors of a destination. Absent fields have their default value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetMirror {
    /// ID of the destination that holds the mirrors.
    pub target: u64,
    /// Maximum total transfer rate in bytes per second, at least 1; null, the default, means unlimited.
    pub rate_bytes_per_second: Option<u64>,
    /// Daily time window in which changes are copied; null, the default, means always.
    #[serde(default, deserialize_with = "optional_window")]
    pub window: Option<Window>,
    /// Lag of a mirror at which the alert `mirror_behind` fires: 1 second to 30 days, by default one day.
    pub lag_limit_seconds: Option<u32>,
}

fn optional_window<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Window>, D::Error> {
    window_or_null(deserializer).map(Option::flatten)
}

impl SetMirror {
    pub fn settings(&self) -> Result<Settings, FieldError> {
        let default = Settings::new(DestinationId(self.target));
        let window = self.window.as_ref().map(|window| window.parse("/window")).transpose()?;
        Ok(Settings {
            schedule: Schedule { rate_bytes_per_second: self.rate_bytes_per_second, window },
            lag_limit_seconds: self.lag_limit_seconds.unwrap_or(default.lag_limit_seconds),
            ..default
        })
    }
}

/// `None` stops the mirroring.
pub fn set_mirror(destination: DestinationId, settings: Option<Settings>) -> Command {
    destination::Command::SetMirroring { destination, settings }.into()
}
