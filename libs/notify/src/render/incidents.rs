//! The bodies for services that track each alert until it is resolved.

use std::iter;

use bursar_domain::{
    State,
    alert::{Condition, Severity},
    notification::{AlertSnapshot, Content, Topic},
};
use serde_json::{Map, Value, json};

use super::{
    cluster_id, link,
    text::{TEST_TITLE, summary},
};
use crate::Secret;

/// Alertmanager resolves an alert without an end if it is not repeated within minutes.
const NEVER: &str = "2200-01-01T00:00:00Z";

/// An event of PagerDuty's Events API v2. Without `content`, it is a test message.
pub(super) fn pagerduty(state: &State, routing_key: &Secret, key: &str, content: Option<&Content>) -> Value {
    let (routing_key, cluster) = (routing_key.expose(), cluster_id(state));
    let Some(content) = content else {
        let payload = json!({ "summary": TEST_TITLE, "source": cluster, "severity": "info" });
        return json!({ "routing_key": routing_key, "event_action": "trigger", "dedup_key": key, "payload": payload });
    };
    let alert = &content.cause;
    let dedup_key = format!("bursar-{cluster}-{}", alert.id.0);
    if content.topic == Topic::Resolved {
        return json!({ "routing_key": routing_key, "event_action": "resolve", "dedup_key": dedup_key });
    }
    let links: Vec<_> = link(content, alert.id).iter().map(|url| json!({ "href": url, "text": "Open alert" })).collect();
    json!({
        "routing_key": routing_key,
        "event_action": "trigger",
        "dedup_key": dedup_key,
        "client": "Bursar",
        "links": links,
        "payload": {
            "summary": summary(alert),
            "source": alert.location.server.as_ref().unwrap_or(&cluster),
            "severity": alert.severity.to_string(),
            "timestamp": alert.condition.since().to_string(),
            "class": alert.kind.code(),
            "custom_details": details(alert),
        },
    })
}

/// The alerts for `POST /api/v2/alerts` of Alertmanager. Without `content`, it is a test message.
pub(super) fn alertmanager(state: &State, key: &str, content: Option<&Content>) -> Value {
    let cluster = cluster_id(state);
    let Some(content) = content else {
        let labels = json!({ "alertname": "bursar_test", "severity": "info", "bursar_cluster": cluster, "test": key });
        return json!([{ "labels": labels, "annotations": { "summary": TEST_TITLE } }]);
    };
    let alerts = iter::once(&content.cause).chain(content.others.listed());
    alerts.flat_map(|alert| entries(content, alert, &cluster)).collect()
}

/// Labels identify an alert, so a change of the severity makes another one. It must be resolved under both severities.
fn entries(content: &Content, alert: &AlertSnapshot, cluster: &str) -> Vec<Value> {
    let since = alert.condition.since().to_string();
    let resolved_at = match alert.condition {
        Condition::Resolved { at, .. } => at.to_string(),
        Condition::Firing { .. } => since.clone(),
    };
    let entry = |severity: Severity, ends_at: &str| {
        let labels = json!({
            "alertname": alert.kind.code(),
            "severity": severity.to_string(),
            "bursar_cluster": cluster,
            "bursar_alert": alert.id.0.to_string(),
        });
        let mut annotations = details(alert);
        annotations.insert("summary".into(), summary(alert).into());
        let mut entry = json!({ "labels": labels, "annotations": annotations, "startsAt": since, "endsAt": ends_at });
        if let Some(url) = link(content, alert.id) {
            entry["generatorURL"] = url.into();
        }
        entry
    };
    match (content.topic, alert.severity) {
        (Topic::Resolved, _) => vec![entry(Severity::Warning, &resolved_at), entry(Severity::Critical, &resolved_at)],
        (Topic::Worsened, Severity::Critical) => vec![entry(Severity::Warning, &resolved_at), entry(Severity::Critical, NEVER)],
        (_, severity) => vec![entry(severity, NEVER)],
    }
}

fn details(alert: &AlertSnapshot) -> Map<String, Value> {
    let reason = alert.reason.to_string();
    let details =
        [("description", reason.as_str()), ("cause", alert.kind.entry().cause)].into_iter().chain(alert.location.parts());
    details.map(|(name, value)| (name.to_owned(), value.into())).collect()
}
