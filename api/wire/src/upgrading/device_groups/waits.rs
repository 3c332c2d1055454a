//! What upgrades of devices wait for.

use bursar_domain::{
    LedgerTime, State,
    device_group::{Pause, Rollout, Settings, check_release},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::times::rfc3339;

/// The condition that an upgrade of devices waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GroupUpgradeWait {
    /// Stable code: `release`, `paused`, `failures`, `window`, `test_device`, `next_wave` or `devices`.
    pub code: String,
    /// Description of the condition.
    pub reason: String,
    /// How to resolve the condition.
    pub remedy: String,
}

impl GroupUpgradeWait {
    pub(super) fn of(state: &State, settings: &Settings, rollout: &Rollout, now: LedgerTime) -> Option<Self> {
        let wait = |code: &str, reason: &str, remedy: &str| {
            Some(Self { code: code.into(), reason: reason.into(), remedy: remedy.into() })
        };
        if rollout.completed_at.is_some() && rollout.paused.is_none() {
            return None;
        }
        if let Err(rejection) = check_release(state, rollout.release, now.ledger) {
            return wait("release", &rejection.to_string(), rejection.remedy());
        }
        match (rollout.paused, rollout.next_wave_at(settings)) {
            (Some(Pause::Requested), _) => {
                wait("paused", "an administrator has paused the upgrade", "Continue with `bursar device-group resume GROUP`.")
            }
            (Some(Pause::Failures), _) => wait(
                "failures",
                if rollout.wave == 0 {
                    "the upgrade has failed on the test device"
                } else {
                    "the upgrade has failed on too many devices"
                },
                "Find the cause with `bursar device list --filter upgrade=failed` and `bursar device show DEVICE`, then run \
                 `bursar device-group resume GROUP`.",
            ),
            _ if !settings.window.includes(now.ledger) => {
                wait("window", "the time window is closed", "Wait, or run `bursar device-group edit GROUP --window always`.")
            }
            _ if rollout.awaits_test_device() => wait(
                "test_device",
                "no test device has installed the release yet",
                "Wait for its check-in. If it is offline or needs no upgrade, choose another one with `bursar device-group \
                 upgrade GROUP VERSION --test-device DEVICE`.",
            ),
            (None, Some(at)) => wait(
                "next_wave",
                &format!("the next wave starts with the first check-in after {}", rfc3339(now.to_clock_time(at))),
                "Wait, or shorten the waves with `bursar device-group edit GROUP --wave-duration DURATION`.",
            ),
            (None, None) => wait("devices", "the remaining devices upgrade when they check in", "No action is needed."),
        }
    }
}
