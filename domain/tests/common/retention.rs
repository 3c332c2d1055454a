//! Specimens of retention.

use bursar_domain::{
    AlertId, JoinTokenId, OperationId,
    cluster::retention::{Expired, Policy},
};

pub(super) const POLICY: Policy = Policy { max_age_seconds: Some(86_400), max_bytes: Some(1 << 33) };

pub(super) fn expired() -> Expired {
    Expired {
        operations: vec![OperationId(1), OperationId(300)],
        join_tokens: vec![JoinTokenId(2)],
        alerts: vec![AlertId(3)],
        drains: Vec::new(),
    }
}
