//! The operator who changes what nothing else in a plan depends on, and who sends requests that must be refused.

use bursar_wire::client::Client;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Claim, OperationOutcome, Worker, request};
use crate::system::releases::Publisher;

/// The numbers of the devices that chores enroll begin here.
const SPARE_DEVICES: u32 = 1_000;

#[derive(Deserialize)]
struct Created {
    id: u64,
}

impl Worker {
    /// Most chores create an object, change it and remove it. They end at the first request that fails.
    pub(super) async fn do_chore(&mut self, choice: u32) -> Result<(), OperationOutcome> {
        let name = self.next_name();
        match choice % 7 {
            0 => self.put("cluster/provider", json!({ "provider": name })).await,
            1 => self.patch("store-points/1", json!({ "notes": name })).await,
            2 => self.create_and_remove("sites", "sites", json!({ "name": name })).await,
            3 => self.create_and_remove("cluster/members", "cluster/invitations", json!({})).await,
            4 => {
                let public_key = Publisher::new().release(0).signature.public_key;
                self.create_and_remove("release-keys", "release-keys", json!({ "name": name, "public_key": public_key })).await
            }
            5 => self.use_spare_group(name).await,
            _ => self.use_spare_device(SPARE_DEVICES + choice, name).await,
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
        self.delete(&path).await.into_result()
    }

    async fn create_and_remove(&mut self, created_in: &str, listed_in: &str, body: Value) -> Result<(), OperationOutcome> {
        let Created { id } = self.create_object(created_in, &body).await?;
        self.delete(&format!("{listed_in}/{id}")).await.into_result()
    }

    pub(super) async fn send_invalid(&mut self, choice: u32) -> OperationOutcome {
        let key = self.next_key();
        self.shared.claims().push(Claim::Invalid { request: request(&key) });
        let send = async |client: &Client, change| match choice % 7 {
            0 => client.post("sites", &json!({ "name": "" }), change).await,
            1 => client.post("sites", &json!({ "name": "Home" }), change).await,
            2 => client.delete("sites/1", change).await,
            3 => client.patch("roles/1", &json!({ "permissions": [] }), change).await,
            4 => client.delete("tokens/1", change).await,
            5 => client.put("cluster/level", &json!({ "level": 99 }), change).await,
            _ => client.act(&format!("operations/{}/cancel", u32::MAX), change).await,
        };
        let outcome = self.send_write(send).await;
        self.must_be_refused(&key, outcome)
    }

    async fn put(&mut self, path: &str, body: Value) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.put(path, &body, change).await).await.into_result()
    }

    async fn patch(&mut self, path: &str, body: Value) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.patch(path, &body, change).await).await.into_result()
    }
}
