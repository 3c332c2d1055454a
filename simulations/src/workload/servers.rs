//! The operator of storage servers, their store points and their alerts.

use bursar_domain::{State, server, store_point};
use bursar_wire::alerts::{AcknowledgeAlerts, Alert};
use bursar_wire::page::Page;
use bursar_wire::servers::{EditServer, MaintainServer};
use bursar_wire::store_points::{EditStorePoint, StorePoint};
use serde_json::json;

use super::{IN_USE, OperationOutcome, Worker};

/// The duration of a maintenance, in seconds.
const MAINTENANCE_S: u64 = 15;
/// The id of an alert that never exists.
const UNKNOWN_ALERT: u64 = u32::MAX as u64;

impl Worker {
    pub(super) async fn maintain(&mut self, id: u32) -> OperationOutcome {
        let body = MaintainServer { until: None, for_seconds: Some(MAINTENANCE_S), reason: String::new() };
        self.send_write(async |client, change| client.post(&format!("servers/{id}/maintenance"), &body, change).await).await
    }

    pub(super) async fn rename_server(&mut self, id: u32) -> OperationOutcome {
        let body = EditServer { name: Some(self.next_name()), ..EditServer::default() };
        self.send_write(async |client, change| client.patch(&format!("servers/{id}"), &body, change).await).await
    }

    pub(super) async fn accept_data(&mut self, store_point: u32, accepts: bool) -> OperationOutcome {
        let body = EditStorePoint { accepting_data: Some(accepts), ..EditStorePoint::default() };
        self.send_write(async |client, change| client.patch(&format!("store-points/{store_point}"), &body, change).await).await
    }

    /// Lets all store points accept data.
    pub(crate) async fn open_storage(&mut self, state: &State) -> Result<(), OperationOutcome> {
        for row in state.servers().iter().filter(|row| row.intent == server::Intent::Draining) {
            self.act(&format!("servers/{}/activate", row.id.0)).await?;
        }
        for row in state.store_points().iter().filter(|row| row.is_present()) {
            let path = format!("store-points/{}", row.id.0);
            if row.intent == store_point::Intent::Draining {
                self.act(&format!("{path}/activate")).await?;
            }
            if !row.flags.accepting_data || row.quota != store_point::Quota::Unlimited {
                self.patch(&path, json!({ "accepting_data": true, "quota_bytes": null })).await?;
            }
        }
        Ok(())
    }

    /// Acknowledges all open alerts for 0, or a single one, which may have been acknowledged with another note before.
    pub(super) async fn acknowledge_alerts(&mut self, id: u32) -> OperationOutcome {
        let (ids, filter) = if id == 0 { (None, Some(String::new())) } else { (Some(vec![id.into()]), None) };
        let body = AcknowledgeAlerts { ids, filter, note: self.next_name() };
        self.send_write(async |client, change| client.post("alerts/acknowledge", &body, change).await).await
    }

    pub(super) async fn acknowledge_unknown(&mut self) -> OperationOutcome {
        let unacknowledged: Page<Alert> = match self.list("alerts", "acknowledged=false").await {
            Ok(page) => page,
            Err(error) => return OperationOutcome::of(error),
        };
        if unacknowledged.items.is_empty() {
            return OperationOutcome::Skipped;
        }
        let ids = unacknowledged.items.iter().map(|alert| alert.id).chain([UNKNOWN_ALERT]).collect();
        let body = AcknowledgeAlerts { ids: Some(ids), filter: None, note: self.next_name() };
        self.send_refused(async |client, change| client.post("alerts/acknowledge", &body, change).await).await
    }

    pub(super) async fn remove_server(&mut self, id: u32) -> OperationOutcome {
        let path = format!("servers/{id}");
        let outcome = self.delete(&path).await;
        if outcome != OperationOutcome::Refused(IN_USE.to_owned()) {
            return outcome;
        }
        let store_points: Page<StorePoint> = match self.list("store-points", &format!("server={id}")).await {
            Ok(page) => page,
            Err(error) => return OperationOutcome::of(error),
        };
        for store_point in store_points.items {
            self.delete(&format!("store-points/{}", store_point.id)).await;
        }
        self.delete(&path).await
    }
}
