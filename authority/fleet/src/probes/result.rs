//! Probe results as the API shows them.

use bursar_domain::ObjectRef;
use bursar_protocol::{
    MemberId, ProbeOutcome,
    servers::{PathState, PortPath, PortProbe},
};

use super::ProbeRecord;

/// The state of a probed port, and the error message of an unexpected failure.
pub(crate) fn path_state(outcome: ProbeOutcome) -> (PathState, Option<String>) {
    match outcome {
        ProbeOutcome::Reached { .. } => (PathState::Reached, None),
        ProbeOutcome::Refused => (PathState::Refused, None),
        ProbeOutcome::TimedOut => (PathState::TimedOut, None),
        ProbeOutcome::Failed { detail } => (PathState::Failed, Some(detail)),
    }
}

impl From<ProbeRecord> for PortProbe {
    fn from(record: ProbeRecord) -> Self {
        let ProbeRecord { by, of, port, number, outcome, age_ms, at_secondary } = record;
        let (state, detail) = path_state(outcome);
        let detail = detail.or_else(|| {
            at_secondary.then(|| "reached at the secondary address only; the primary address does not answer".to_owned())
        });
        let found = PortPath { state, port: Some(number), age_ms: Some(age_ms), detail };
        Self { by: object(by), of: object(of), role: port, found }
    }
}

fn object(member: MemberId) -> ObjectRef {
    match member {
        MemberId::AuthorityNode(node) => node.into(),
        MemberId::Server(server) => server.into(),
    }
}
