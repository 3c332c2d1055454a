//! The retention policy.

use bursar_wire::retention::SetRetention;

use super::{OperationOutcome, Worker};

impl Worker {
    pub(super) async fn set_retention(&mut self, age_s: u32) -> OperationOutcome {
        let body = SetRetention { max_age_seconds: (age_s > 0).then_some(age_s.into()), max_bytes: None };
        self.send_write(async |client, change| client.put("cluster/retention", &body, change).await).await
    }
}
