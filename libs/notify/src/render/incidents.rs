//! The bodies for services that track each alert until it is resolved.

use std::iter;

use bursar_domain::{
    State,
    alert::{Condition, Severity},
    alert_settings,
    notification::{AlertSnapshot, Content, Topic},
};
use serde_json::{Map, Value, json};

use super::{
    cluster_id, link, page_of,
    text::{TEST_TITLE, summary},
};
use crate::Secret;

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

/// Repeats alerts, so that Alertmanager keeps them.
pub(super) fn repetition(state: &State, alerts: &[AlertSnapshot]) -> Value {
    let cluster = cluster_id(state);
    let base_url = alert_settings::general(state).base_url;
    alerts.iter().map(|alert| firing(alert, alert.severity, &cluster, base_url.as_deref())).collect()
}

/// Labels identify an alert, so a change of the severity makes another one. It must be resolved under both severities.
fn entries(content: &Content, alert: &AlertSnapshot, cluster: &str) -> Vec<Value> {
    let firing = |severity| firing(alert, severity, cluster, content.base_url.as_deref());
    let resolved = |severity| {
        let (Condition::Resolved { at, .. } | Condition::Firing { since: at }) = alert.condition;
        let mut entry = firing(severity);
        entry["startsAt"] = alert.condition.since().to_string().into();
        entry["endsAt"] = at.to_string().into();
        entry
    };
    match (content.topic, alert.severity) {
        (Topic::Resolved, _) => vec![resolved(Severity::Warning), resolved(Severity::Critical)],
        (Topic::Worsened, Severity::Critical) => vec![resolved(Severity::Warning), firing(Severity::Critical)],
        (_, severity) => vec![firing(severity)],
    }
}

/// It has no times, so Alertmanager uses its own clock, and ends it after its `resolve_timeout`. An explicit end would outrank that of
/// a resolution which is still in the future by that clock, and a start after the timeout would be refused.
fn firing(alert: &AlertSnapshot, severity: Severity, cluster: &str, base_url: Option<&str>) -> Value {
    let labels = json!({
        "alertname": alert.kind.code(),
        "severity": severity.to_string(),
        "bursar_cluster": cluster,
        "bursar_alert": alert.id.0.to_string(),
    });
    let mut annotations = details(alert);
    annotations.insert("summary".into(), summary(alert).into());
    annotations.insert("since".into(), alert.condition.since().to_string().into());
    let mut entry = json!({ "labels": labels, "annotations": annotations });
    if let Some(base_url) = base_url {
        entry["generatorURL"] = page_of(base_url, alert.id).into();
    }
    entry
}

fn details(alert: &AlertSnapshot) -> Map<String, Value> {
    let reason = alert.reason.to_string();
    let details =
        [("description", reason.as_str()), ("cause", alert.kind.entry().cause)].into_iter().chain(alert.location.parts());
    details.map(|(name, value)| (name.to_owned(), value.into())).collect()
}
