//! The operator who previews dangerous changes. Whether the cluster would accept them or not, a dry run leaves no record.

use bursar_wire::client::Change;
use serde_json::json;

use super::{Claim, OperationOutcome, Worker, request};

const KINDS: u32 = 9;
/// Objects of each kind have the numbers from 1 to this one. They may not exist.
const OBJECTS: u32 = 3;

impl Worker {
    pub(super) async fn try_dry_run(&mut self, choice: u32) -> OperationOutcome {
        self.shared.claims().push(Claim::NotDone { request: request(&self.next_key()) });
        let (id, change) = (1 + choice / KINDS % OBJECTS, Change { dry_run: true, ..self.next_change() });
        let post = async |path: &str, body| self.client.post(path, &body, change.clone()).await;
        let response = match choice % KINDS {
            0 => self.client.act(&format!("store-points/{id}/abandon"), change).await,
            1 => self.client.delete("cluster/members/1", change).await,
            2 => self.client.act(&format!("archives/{id}/purge-without-delay"), change).await,
            3 => self.client.act(&format!("archives/{id}/accept-deletions"), change).await,
            4 => self.client.act(&format!("operations/{id}/cancel"), change).await,
            // It needs the highest feature level, so it is refused before an upgrade.
            5 if id == 1 => post("cluster/certificates/retire-device-ca", json!({})).await,
            5 => post("cluster/certificates/retire-ca", json!({})).await,
            6 => post("upgrades/1/accept", json!({ "check": "release_valid", "reason": "a preview" })).await,
            7 => post("device-groups/1/upgrade", json!({ "release": format!("{}.0.0", id + 1) })).await,
            _ => post(&format!("devices/{id}/credentials"), json!({ "destination": 2, "access": "restore" })).await,
        };
        self.outcome_of(response)
    }
}
