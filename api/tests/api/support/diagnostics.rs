//! A node with a fixed report for support bundles.

use async_trait::async_trait;
use bursar_api::Diagnostics;
use bursar_wire::support_bundle::NodeReport;
use serde_json::json;
use tokio::time::Instant;

pub struct FixedDiagnostics;

#[async_trait]
impl Diagnostics for FixedDiagnostics {
    async fn report(&self, _deadline: Instant) -> NodeReport {
        NodeReport { settings: String::new(), doctor: json!({ "healthy": true }), log: Vec::new() }
    }
}
