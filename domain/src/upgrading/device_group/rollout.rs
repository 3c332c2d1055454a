//! The upgrade of the devices of a group.
//!
//! ```text
//! wave 0: test device ── upgraded, and observed for the duration of a wave ──> wave 1: 10 % ──> … ──> 100 % ──> complete
//!                   └── too many failures ──> paused ── resume ──┘
//! ```
//!
//! Which wave a device belongs to follows from its id and the release. So the devices that go first differ between releases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    cursor::Revision,
    device::{self, Device, Step},
    hash::Hash,
    nouns::{DeviceId, ReleaseId},
    state::Stamp,
    time::Timestamp,
};

use super::Settings;

const HOUR_MS: u64 = 60 * 60 * 1_000;
/// The time within which a device must report the result of its upgrade. Silence counts as a failure, because a broken release
/// can make a device unreachable.
pub const OFFER_MS: u64 = 2 * HOUR_MS;
/// An upgrade is complete when no further device has needed it for this long in the last wave. It includes every daily window.
pub const QUIET_MS: u64 = 24 * HOUR_MS;
/// The delay before a device is offered the same release again. It doubles with each further failure, up to about five days.
const RETRY_MS: u64 = HOUR_MS;
const RETRY_DOUBLINGS_MAX: u32 = 7;
/// The number of failures after the test device that can pause the upgrade: fewer say little about a percentage.
const FAILURES_MIN: u32 = 3;
/// A wave with fewer results passes them on to the next wave. Otherwise small waves would never reach [`FAILURES_MIN`].
const SAMPLE_MIN: u32 = 100;

/// The upgrade of the devices of a group to a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rollout {
    pub release: ReleaseId,
    /// Earlier offers belong to other rollouts.
    pub started: Revision,
    /// Devices that have failed before this time try again at once.
    pub resumed_at: Option<Timestamp>,
    /// Devices that check in later are still upgraded.
    pub completed_at: Option<Timestamp>,
    /// Why the upgrade is offered to no further device.
    pub paused: Option<Pause>,
    /// 0 for the test device. Later waves have the percentages of [`Settings::waves`], in order.
    pub wave: u32,
    /// When the duration of the wave began: with the wave, after a pause, or when the test device succeeded.
    pub wave_since: Timestamp,
    /// When a device last began its first attempt.
    pub last_offer_at: Timestamp,
    /// The only device of wave 0. `None` allows the first one that checks in.
    pub test_device: Option<DeviceId>,
    /// The devices that are upgrading, and when the upgrade was offered to them.
    pub in_progress: BTreeMap<DeviceId, Timestamp>,
    /// The number of devices that were upgraded.
    pub upgraded: u32,
    /// The number of devices that have failed, and were not upgraded since.
    pub failed: u32,
    pub sample: FailureSample,
}

/// The results of first attempts since the wave started or the upgrade was resumed. Successes of earlier waves must not hide new
/// failures, and retries of a few broken devices must not count as many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailureSample {
    pub results: u32,
    pub failures: u32,
}

/// Why an upgrade of devices is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pause {
    /// By an administrator.
    Requested,
    /// It has failed on too many devices.
    Failures,
}

impl Rollout {
    /// The percentage of the devices that may upgrade in the current wave. `None` in that of the test device.
    pub fn percent(&self, settings: &Settings) -> Option<u8> {
        let index = self.wave.checked_sub(1)? as usize;
        // The settings may have fewer waves now.
        Some(settings.waves.get(index).copied().unwrap_or(100))
    }

    pub const fn awaits_test_device(&self) -> bool {
        self.wave == 0 && self.upgraded == 0
    }

    /// The earliest start of the next wave. `None` in the last wave, and before the test device has succeeded.
    pub fn next_wave_at(&self, settings: &Settings) -> Option<Timestamp> {
        (self.waves_left(settings) > 0 && !self.awaits_test_device()).then(|| self.wave_since.plus_ms(settings.wave_ms))
    }

    /// The earliest time at which the upgrade is complete. `None` before the test device has succeeded.
    pub fn earliest_end(&self, settings: &Settings) -> Option<Timestamp> {
        let last_wave_at = self.wave_since.plus_ms(self.waves_left(settings) * settings.wave_ms);
        (!self.awaits_test_device()).then(|| last_wave_at.max(self.last_offer_at).plus_ms(QUIET_MS))
    }

    fn waves_left(&self, settings: &Settings) -> u64 {
        (settings.waves.len() as u64).saturating_sub(self.wave.into())
    }

    pub(super) fn can_complete(&self, settings: &Settings, now: Timestamp) -> bool {
        self.completed_at.is_none() && self.waves_left(settings) == 0 && self.earliest_end(settings).is_some_and(|end| end <= now)
    }

    /// The upgrade of a device, unless it is left from an earlier rollout.
    pub(crate) fn upgrade_of<'d>(&self, device: &'d Device) -> Option<&'d device::Upgrade> {
        device.upgrade.as_ref().filter(|upgrade| upgrade.offered > self.started)
    }

    /// Whether a device can begin to upgrade, if the time window is open.
    pub(super) fn admits(&self, device: &Device, settings: &Settings, now: Timestamp) -> bool {
        let has_turn = match self.percent(settings) {
            None => {
                self.upgraded == 0 && self.in_progress.is_empty() && self.test_device.is_none_or(|chosen| chosen == device.id)
            }
            Some(percent) => self.in_progress.len() < settings.parallel as usize && position(self.release, device.id) < percent,
        };
        has_turn && self.upgrade_of(device).is_none_or(|last| self.allows_retry(last, now))
    }

    fn allows_retry(&self, last: &device::Upgrade, now: Timestamp) -> bool {
        let delay_ms = RETRY_MS << last.failures.saturating_sub(1).min(RETRY_DOUBLINGS_MAX);
        last.step != Step::Offered && (now >= last.since.plus_ms(delay_ms) || self.resumed_at.is_some_and(|at| last.since < at))
    }

    /// The devices that have not reported in time.
    pub(super) fn overdue(&self, now: Timestamp) -> impl Iterator<Item = DeviceId> {
        self.in_progress.iter().filter(move |(_, since)| now >= since.plus_ms(OFFER_MS)).map(|(device, _)| *device)
    }

    /// Whether the failure that was just counted is one too many. A failed test device always is, unless the limit is 100.
    pub(super) fn has_too_many_failures(&self, settings: &Settings) -> bool {
        let FailureSample { results, failures } = self.sample;
        if self.wave == 0 {
            return settings.failure_percent < 100;
        }
        failures >= FAILURES_MIN && u64::from(failures) * 100 > u64::from(results) * u64::from(settings.failure_percent)
    }
}

/// The changes that events make. `last` is the upgrade of the device before the event.
impl Rollout {
    pub(super) fn new(release: ReleaseId, test_device: Option<DeviceId>, stamp: Stamp) -> Self {
        Self {
            release,
            started: stamp.revision,
            resumed_at: None,
            completed_at: None,
            paused: None,
            wave: 0,
            wave_since: stamp.at,
            last_offer_at: stamp.at,
            test_device,
            in_progress: BTreeMap::new(),
            upgraded: 0,
            failed: 0,
            sample: FailureSample::default(),
        }
    }

    pub(super) fn start_wave(&mut self, wave: u32, now: Timestamp) {
        (self.wave, self.wave_since) = (wave, now);
        if self.sample.results >= SAMPLE_MIN {
            self.sample = FailureSample::default();
        }
    }

    pub(super) fn resume(&mut self, now: Timestamp) {
        (self.paused, self.resumed_at, self.wave_since) = (None, Some(now), now);
        self.sample = FailureSample::default();
    }

    pub(crate) fn count_offer(&mut self, device: DeviceId, last: Option<&device::Upgrade>, now: Timestamp) {
        self.in_progress.insert(device, now);
        match last.map(|last| &last.step) {
            None => self.last_offer_at = now,
            // An older version was installed since.
            Some(Step::Upgraded) => self.upgraded = self.upgraded.saturating_sub(1),
            Some(Step::Offered | Step::Failed { .. }) => {}
        }
    }

    pub(crate) fn count_success(&mut self, device: DeviceId, last: &device::Upgrade, now: Timestamp) {
        if self.awaits_test_device() {
            self.wave_since = now;
        }
        self.in_progress.remove(&device);
        self.upgraded = self.upgraded.saturating_add(1);
        if last.failures == 0 {
            self.sample.results = self.sample.results.saturating_add(1);
        } else {
            self.failed = self.failed.saturating_sub(1);
        }
    }

    pub(crate) fn count_failure(&mut self, device: DeviceId, last: &device::Upgrade) {
        self.in_progress.remove(&device);
        if last.failures == 0 {
            for count in [&mut self.failed, &mut self.sample.results, &mut self.sample.failures] {
                *count = count.saturating_add(1);
            }
        }
    }

    /// Removes a device that leaves the group.
    pub(crate) fn remove(&mut self, device: &Device) {
        self.in_progress.remove(&device.id);
        self.test_device.take_if(|chosen| *chosen == device.id);
        if let Some(last) = self.upgrade_of(device) {
            self.failed = self.failed.saturating_sub((last.failures > 0).into());
            self.upgraded = self.upgraded.saturating_sub((last.step == Step::Upgraded).into());
        }
    }
}

/// A number below 100 that is evenly distributed over the devices.
fn position(release: ReleaseId, device: DeviceId) -> u8 {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&release.0.to_le_bytes());
    bytes[8..].copy_from_slice(&device.0.to_le_bytes());
    let [first, second, third, fourth, ..] = Hash::of(&bytes).0;
    (u32::from_le_bytes([first, second, third, fourth]) % 100) as u8
}
