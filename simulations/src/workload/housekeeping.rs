//! The operator who changes what nothing else in a plan depends on, and who sends requests that must be refused.

use bursar_domain::Level;
use bursar_wire::client::Client;
use bursar_wire::releases::SignedManifest;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{OperationOutcome, Worker, path_of};
use crate::system::releases::{NewRelease, Publisher};

/// The numbers of the devices that chores enroll begin here.
const SPARE_DEVICES: u32 = 1_000;
/// A valid name for the directory of a copy, which no disk has.
const NO_COPY: &str = "0123456789abcdef0123456789abcdef.1-1";

#[derive(Deserialize)]
struct Created {
    id: u64,
}

impl Worker {
    /// Most chores create an object, change it and remove it. They end at the first request that fails.
    pub(super) async fn do_chore(&mut self, choice: u32) -> Result<(), OperationOutcome> {
        let name = self.next_name();
        match choice % 8 {
            0 => self.put("cluster/provider", json!({ "provider": name })).await,
            1 => self.patch("store-points/1", json!({ "notes": name })).await,
            2 => self.create_and_remove("sites", "sites", json!({ "name": name })).await,
            3 => self.create_and_remove("cluster/members", "cluster/invitations", json!({})).await,
            4 => self.use_spare_key(name).await,
            5 => self.use_spare_group(name).await,
            6 => self.use_spare_destination(SPARE_DEVICES + choice, name).await,
            _ => self.use_spare_device(SPARE_DEVICES + choice, name).await,
        }
    }

    /// The key signs a release that has expired, and one that is older than the authority.
    async fn use_spare_key(&mut self, name: String) -> Result<(), OperationOutcome> {
        let releases = Publisher::new().unusable_releases();
        let key = json!({ "name": name, "public_key": releases[0].signature.public_key });
        let Created { id } = self.create_object("release-keys", &key).await?;
        for (NewRelease { manifest, signature, .. }, code) in releases.into_iter().zip(["release_expired", "release_outdated"]) {
            let body = SignedManifest { manifest, signature: signature.text };
            let outcome = self.send_refused(async |client, change| client.post("releases", &body, change).await).await;
            self.check_code(&outcome, code);
        }
        self.delete(&format!("release-keys/{id}")).await.into_result()
    }

    /// The destination is not offered, so a device gets no archive there.
    async fn use_spare_destination(&mut self, device: u32, name: String) -> Result<(), OperationOutcome> {
        self.open_enrollment(device).await.into_result()?;
        let (device, _) = self.enroll(device).await.map_err(OperationOutcome::of)?;
        let Created { id } = self.create_object("destinations", &json!({ "name": name, "site": 1, "offered": false })).await?;
        let body = json!({ "device": device, "destination": id });
        self.send_refused(async |client, change| client.post("archives", &body, change).await).await;
        self.delete(&path_of(id)).await.into_result()
    }

    fn check_code(&self, outcome: &OperationOutcome, expected: &str) {
        if matches!(outcome, OperationOutcome::Refused(code) if code != expected) {
            self.shared.report("refusals-change-nothing", format_args!("a request was {outcome}, but must be with {expected}"));
        }
    }

    async fn use_spare_group(&mut self, name: String) -> Result<(), OperationOutcome> {
        // The group of all other devices must be the first one.
        self.open_enrollment(SPARE_DEVICES).await.into_result()?;
        let Created { id } = self.create_object("device-groups", &json!({ "name": name })).await?;
        let path = format!("device-groups/{id}");
        self.patch(&path, json!({ "name": self.next_name() })).await?;
        self.put(&format!("{path}/backup-policy"), json!({ "warning_seconds": 3_600, "critical_seconds": 7_200 })).await?;
        self.delete(&path).await.into_result()
    }

    async fn use_spare_device(&mut self, number: u32, name: String) -> Result<(), OperationOutcome> {
        self.open_enrollment(number).await.into_result()?;
        let (id, _) = self.enroll(number).await.map_err(OperationOutcome::of)?;
        let path = format!("devices/{id}");
        self.patch(&path, json!({ "name": name })).await?;
        self.act(&format!("{path}/revoke-secret")).await?;
        if self.enroll(number).await.is_ok() {
            self.shared.report("refusals-change-nothing", format_args!("device {id} has enrolled with a revoked secret"));
        }
        self.delete(&path).await.into_result()
    }

    async fn create_and_remove(&mut self, created_in: &str, listed_in: &str, body: Value) -> Result<(), OperationOutcome> {
        let Created { id } = self.create_object(created_in, &body).await?;
        self.delete(&format!("{listed_in}/{id}")).await.into_result()
    }

    pub(super) async fn send_invalid(&mut self, choice: u32) -> OperationOutcome {
        let send = async |client: &Client, change| match choice % 10 {
            0 => client.post("sites", &json!({ "name": "" }), change).await,
            1 => client.post("sites", &json!({ "name": "Home" }), change).await,
            2 => client.delete("sites/1", change).await,
            3 => client.patch("roles/1", &json!({ "permissions": [] }), change).await,
            4 => client.delete("tokens/1", change).await,
            5 => client.put("cluster/level", &json!({ "level": 99 }), change).await,
            6 => client.put("cluster/level", &json!({ "level": Level::SUPPORTED.0 + 1 }), change).await,
            7 => client.post("store-points/1/adopt", &json!({ "directory": NO_COPY }), change).await,
            8 => {
                let secret = "a simulated secret with many characters that no device has";
                let device =
                    json!({ "key": secret, "guid": "0", "name": "0", "platform": "linux", "apps": [], "secret": secret });
                client.post("devices/enroll", &device, change).await
            }
            _ => client.act(&format!("operations/{}/cancel", u32::MAX), change).await,
        };
        self.send_refused(send).await
    }
}
