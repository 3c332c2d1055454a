//! The body of webhooks in the standard format. Receivers depend on it: fields can be added, but not changed.

use bursar_domain::{
    State,
    alert::Condition,
    excerpt::Excerpt,
    notification::{AlertSnapshot, Content},
};
use serde_json::{Value, json};

use super::{cluster_id, link};

/// Without `content`, it is a test message.
pub(super) fn body(state: &State, key: &str, content: Option<&Content>) -> Value {
    let Some(content) = content else { return without_data("test", state, key) };
    let (cause, entry) = (&content.cause, content.cause.kind.entry());
    let remedy: Vec<Value> = content
        .steps()
        .map(|step| json!({ "text": step.text, "command": step.command_with(cause.subject, &content.parents) }))
        .collect();
    let mut body = json!({
        "type": format!("alert.{}", content.topic.code()),
        "id": key,
        "cluster": cluster_id(state),
        "data": {
            "alert": alert(content, cause),
            "cause": entry.cause,
            "effects": entry.effects,
            "remedy": remedy,
            "covered": alerts(content, &content.covered),
            "others": alerts(content, &content.others),
        },
    });
    if let Some(devices) = &content.affected_devices {
        body["data"]["affected_devices"] = json!(devices);
    }
    body
}

pub(super) fn without_data(kind: &str, state: &State, key: &str) -> Value {
    json!({ "type": kind, "id": key, "cluster": cluster_id(state), "data": {} })
}

fn alerts(content: &Content, excerpt: &Excerpt<AlertSnapshot>) -> Value {
    let items: Vec<Value> = excerpt.listed().iter().map(|listed| alert(content, listed)).collect();
    json!({ "total": excerpt.total(), "items": items })
}

/// The fields have the names and forms of those in the API.
fn alert(content: &Content, alert: &AlertSnapshot) -> Value {
    let condition = match alert.condition {
        Condition::Firing { since } => json!({ "state": "firing", "since": since.to_string() }),
        Condition::Resolved { since, at } => json!({ "state": "resolved", "since": since.to_string(), "at": at.to_string() }),
    };
    json!({
        "id": alert.id.0,
        "kind": alert.kind.code(),
        "severity": alert.severity.to_string(),
        "subject": { "kind": alert.subject.kind(), "id": alert.subject.number(), "name": alert.subject_name },
        "text": alert.text,
        "reason": alert.reason.code(),
        "detail": alert.reason.to_string(),
        "condition": condition,
        "occurrences": alert.occurrences,
        "location": alert.location,
        "url": link(content, alert.id),
        "api_url": content.base_url.as_ref().map(|base_url| format!("{base_url}/api/v1/alerts/{}", alert.id.0)),
    })
}
