//! Sequels with the certificates that devices get.

use std::time::Duration;

use bursar_wire::certificates::Certificates;
use bursar_wire::client::Change;
use bursar_wire::page::DryRun;
use bursar_wire::repositories::{CredentialList, SetResticSettings};
use serde_json::json;

use super::{Attempt, NO_TARGET, Operator};
use crate::plan::clients::REPOSITORY_OPERATOR;
use crate::plan::{Action, FaultKind};
use crate::workload::OperationOutcome;
use crate::workload::restic::{TRASH_SECONDS, device_name};

/// Servers check their certificates every four detection windows.
const RENEWED_WITHIN: Duration = Duration::from_secs(600);
const RETIRE: &str = "cluster/certificates/retire-device-ca";

impl Operator<'_> {
    /// A device still works afterwards, or both the preview and the alert have named it.
    pub(super) async fn retire_device_ca(&self) -> Attempt {
        self.until_renewed().await?;
        if !self.certificates().await?.keeps_ca_for_devices() {
            self.post("cluster/certificates/rotate-ca", json!({})).await?;
            self.until_renewed().await?;
        }
        let preview: DryRun =
            self.client.post(RETIRE, &json!({}), Change { dry_run: true, ..Change::default() }).await?.json()?;
        let warnings = preview.into_lockouts();
        self.post(RETIRE, json!({})).await?;
        self.until_renewed().await?;
        let operator = self.system.special_worker(self.simulation, REPOSITORY_OPERATOR);
        let count = self.system.workload().backups().repositories.len();
        for number in 0..count {
            let is_named = warnings.iter().any(|warning| warning.detail.contains(&device_name(number)));
            let is_explained = async || {
                let works = self.run_restic(number, Action::CheckRepository).await == OperationOutcome::Done;
                Ok(works || (is_named && operator.lock().await.is_listed_as_locked_out(number).await))
            };
            self.until(&format!("repository {number} works, or was named and is in the alert"), is_explained).await?;
        }
        Ok(())
    }

    /// Files that name a server keep working, and a credential with the former address of the destination is not locked out.
    pub(super) async fn change_address(&self) -> Attempt {
        let id = self.system.workload().backups().repositories.first().ok_or(NO_TARGET)?.archive;
        let archive = self.state().archives().get(id).ok_or(NO_TARGET)?.clone();
        let set_address = async |address: Option<&str>| {
            let settings =
                SetResticSettings { address: address.map(str::to_owned), ca_certificate: None, trash_seconds: TRASH_SECONDS };
            self.client.put(&format!("destinations/{}/restic", archive.destination.0), &settings, Change::default()).await?;
            self.until_renewed().await
        };
        set_address(Some("first.example:4288")).await?;
        let request = json!({ "destination": archive.destination.0, "access": "restore" });
        let answer = self.post(&format!("devices/{}/credentials", archive.device.0), request).await?;
        let operator = self.system.special_worker(self.simulation, REPOSITORY_OPERATOR);
        let credential = operator.lock().await.note_credential(&answer);
        set_address(Some("second.example:4288")).await?;

        let credentials = format!("archives/{}/credentials", id.0);
        let known: CredentialList = serde_json::from_value(self.get(&credentials).await?)?;
        let status =
            known.items.iter().find(|status| status.credential.id == credential).ok_or("the credential is not listed")?;
        if status.locked_out.is_some() {
            return Err("the former address of the destination counts as lost".into());
        }
        let works = async || Ok(self.run_restic(0, Action::CheckRepository).await == OperationOutcome::Done);
        self.until("the device works with its files", works).await?;

        self.client.delete(&format!("{credentials}/{credential}"), Change::default()).await?;
        set_address(None).await
    }

    pub(super) async fn renew_own_certificate(&self, choice: u64) -> Attempt {
        let server = self.server(choice).ok_or(NO_TARGET)?;
        let location = self.fleet.location_of(server);
        let _active_fault = self.simulation.fault_log.begin(&FaultKind::Kill { process: location.process.clone() });
        self.fleet.install_own_certificate(server, 10)?;
        location.host.kill(&location.process);
        location.host.revive(&location.process);
        self.until_alert("own_certificate_expiring").await?;
        self.fleet.install_own_certificate(server, 20 * 365)?;
        self.until("the renewal ends the alert", async || Ok(!self.is_firing("own_certificate_expiring").await?)).await
    }

    async fn certificates(&self) -> Attempt<Certificates> {
        Ok(serde_json::from_value(self.get("cluster/certificates").await?)?)
    }

    async fn until_renewed(&self) -> Attempt {
        let is_renewed = async || {
            let Certificates { status, machines, .. } = self.certificates().await?;
            Ok(status.rotating_since.is_none() && machines.iter().all(|machine| !machine.renewal_requested))
        };
        self.until_within(RENEWED_WITHIN, "all machines have new certificates", is_renewed).await
    }
}
