//! Devices that check in, and install the releases that they are offered.

use bursar_wire::client::{Change, Client};
use bursar_wire::device_groups::{CreateDeviceGroup, EditUpgradeRules, SetEnrollmentKey};
use bursar_wire::devices::{App, CheckIn, CheckInAnswer, EnrollDevice, EnrolledDevice};
use bursar_wire::{ClientError, Secret};

use super::{OperationOutcome, Worker};
use crate::system::releases::{self, APP};

/// The group of the devices. All devices may upgrade at once after the first one, but only two at a time.
pub(crate) const GROUP: u64 = 1;
const PARALLEL: u32 = 2;
/// Low enough that failed installations pause an upgrade.
const FAILURE_PERCENT: u8 = 10;
pub(crate) const ENROLLMENT_KEY: &str = "a simulated enrollment key with many characters";

impl Worker {
    /// A device enrolls if it has not, checks in, and installs what it is offered. Every third installation fails.
    pub(super) async fn check_in_device(&mut self, number: u32) -> OperationOutcome {
        if !self.devices.contains_key(&number) {
            let outcome = self.open_enrollment(number).await;
            if outcome != OperationOutcome::Done {
                return outcome;
            }
        }
        match self.use_device(number).await {
            Ok(()) => OperationOutcome::Done,
            Err(error) => OperationOutcome::of(error),
        }
    }

    /// Creates the group unless it exists, sets its enrollment key, and installs the first release on a device.
    pub(crate) async fn open_enrollment(&mut self, number: u32) -> OperationOutcome {
        let rules = EditUpgradeRules {
            automatic: Some(true),
            waves: Some(vec![100]),
            wave_seconds: Some(0),
            parallel: Some(PARALLEL),
            failure_percent: Some(FAILURE_PERCENT),
            ..EditUpgradeRules::default()
        };
        let group = CreateDeviceGroup { name: "devices".to_owned(), upgrade_rules: rules };
        self.send_write(async |client, change| client.post("device-groups", &group, change).await).await;
        let set_key = SetEnrollmentKey { key: Some(Secret::new(ENROLLMENT_KEY)) };
        let path = format!("device-groups/{GROUP}/enrollment-key");
        let outcome = self.send_write(async |client, change| client.put(&path, &set_key, change).await).await;
        if outcome == OperationOutcome::Done {
            self.devices.insert(number, releases::version(0).to_string());
        }
        outcome
    }

    /// Returns the ID of the device, and a client that sends its secret.
    pub(super) async fn enroll(&self, number: u32) -> Result<(u64, Client), ClientError> {
        let secret = Secret::new(format!("a simulated secret with many characters {number}"));
        let enroll = EnrollDevice {
            key: Secret::new(ENROLLMENT_KEY),
            guid: number.to_string(),
            name: format!("device {number}"),
            platform: bursar_host::program::facts().platform,
            apps: self.apps_of(number),
            secret: secret.clone(),
        };
        let enrolled = self.clients.client_with(None).post("devices/enroll", &enroll, Change::default()).await;
        self.shared.check_response(&enrolled);
        let EnrolledDevice { id, .. } = enrolled?.json()?;
        Ok((id, self.clients.client_with(Some(Secret::new(format!("{id}.{}", secret.expose()))))))
    }

    async fn use_device(&mut self, number: u32) -> Result<(), ClientError> {
        let (_, client) = self.enroll(number).await?;
        let (mut failure, mut has_failed) = (None, false);
        // The second check-in reports the result of the installation.
        for _ in 0..2 {
            let report = CheckIn { apps: self.apps_of(number), failure: failure.take() };
            let answer = client.post("devices/check-in", &report, Change::default()).await;
            self.shared.check_response(&answer);
            let Some(offer) = answer?.json::<CheckInAnswer>()?.upgrade else { break };
            self.installations += 1;
            if self.installations.is_multiple_of(3) {
                (failure, has_failed) = (Some("simulated".to_owned()), true);
            } else {
                self.devices.insert(number, offer.version);
            }
        }
        if has_failed {
            // The failure may have paused the upgrade.
            let _ = self.act(&format!("device-groups/{GROUP}/resume")).await;
        }
        Ok(())
    }

    fn apps_of(&self, number: u32) -> Vec<App> {
        self.devices.get(&number).map(|version| App { component: APP.to_owned(), version: version.clone() }).into_iter().collect()
    }
}
