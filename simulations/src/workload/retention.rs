//! The retention policy.

use std::time::Duration;

use bursar_wire::retention::SetRetention;
use tokio::time::sleep;

use super::{OperationOutcome, Worker};

/// The problem code while the cluster has its first feature level. The first upgrade raises it.
const LEVEL_REQUIRED: &str = "level_required";
const ATTEMPTS_MAX: u32 = 150;
const RETRY_DELAY: Duration = Duration::from_secs(2);

impl Worker {
    pub(super) async fn set_retention(&mut self, age_s: u32) -> OperationOutcome {
        let body = SetRetention { max_age_seconds: Some(age_s.into()), max_bytes: None };
        let mut outcome = OperationOutcome::Skipped;
        for _ in 0..ATTEMPTS_MAX {
            outcome = self.send_write(async |client, change| client.put("cluster/retention", &body, change).await).await;
            match &outcome {
                OperationOutcome::Refused(code) if code == LEVEL_REQUIRED => {}
                OperationOutcome::Unknown(_) => {}
                _ => break,
            }
            self.follow_remedies().await;
            sleep(RETRY_DELAY).await;
        }
        outcome
    }
}
