//! Reports of incidents that this node has noticed. Each raises an alert.

use std::time::Duration;

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Cursor, ObjectRef, RequestId, Submission, authority_node, store_point::Shortage,
    would_change,
};
use bursar_raft::{Node, internal_submission};
use tokio::time::Instant;

/// An incident may not be noticed again, so its report must outlast an election.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);

/// Raises the alert for damaged data that this node has found, unless it fires already. `detail` says what is damaged.
pub async fn report_corruption(node: &Node, detail: String) {
    let command = authority_node::Command::ReportCorruption { node: node.id(), detail };
    report(node, "corruption", node.id().into(), command.into()).await;
}

/// Raises or resolves the alert about the disk of this node. Below feature level 6, it does nothing.
pub async fn report_disk(node: &Node, shortage: Option<Shortage>) {
    report(node, "disk", node.id().into(), authority_node::Command::ReportDisk { node: node.id(), shortage }.into()).await;
}

/// Raises the alert for the events up to `reached` that only the removed node `other` has. Returns whether the report
/// needs no repetition.
pub async fn report_left_behind(node: &Node, other: AuthorityNodeId, common: Cursor, reached: Cursor) -> bool {
    let command = authority_node::Command::ReportLeftBehind { node: other, common, reached };
    report(node, "left-behind", other.into(), command.into()).await
}

/// Raises the alert for frequent elections, if this node has seen enough of them.
pub(crate) async fn report_elections(node: &Node, count: u32) {
    let command = authority_node::Command::ReportElections { node: node.id(), count };
    report(node, "elections", node.id().into(), command.into()).await;
}

/// Submits the report of an incident. `name` keeps its request id apart from those of other reports about the same subject.
/// Returns `false` if it may not be recorded.
pub(crate) async fn report(node: &Node, name: &'static str, subject: ObjectRef, command: Command) -> bool {
    let (state, actor) = (node.latest(), Actor::AuthorityNode(node.id()));
    // While the alert fires, further reports do not even enter the log.
    if !would_change(&state, actor, &command) {
        return true;
    }
    tracing::warn!(incident = name, %subject, "reporting an incident");
    let planned = internal_submission(actor, state.revision(), subject, command);
    let request = RequestId::minted(&format!("{name}.{}", planned.request.as_str())).expect("the prefix is visible ASCII");
    let submission = Submission { request, planned_on: None, ..planned };
    let submitted = node.submit(submission, Instant::now() + REPORT_TIMEOUT).await;
    submitted
        .inspect_err(|error| tracing::warn!(incident = name, %subject, %error, "cannot raise the alert for an incident"))
        .is_ok()
}
