//! The bodies for services that show messages to people. Names stay text: they add no markup, links or mentions.

use bursar_domain::alert::Severity;
use serde_json::{Value, json};

use super::text::Brief;
use crate::{Secret, SendError};

/// ntfy turns a longer message into an attachment.
const NTFY_BYTES_MAX: usize = 4_000;

/// An incoming webhook of Slack.
pub(super) fn slack(brief: &Brief) -> Value {
    let escape = |text: &String| text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let lines: Vec<_> = [&brief.title].into_iter().chain(&brief.lines).chain(&brief.link).map(escape).collect();
    json!({ "text": lines.join("\n"), "mrkdwn": false, "unfurl_links": false })
}

/// An Adaptive Card for a workflow of Microsoft Teams. Unlike a `TextBlock`, a `TextRun` is not read as Markdown.
pub(super) fn teams(brief: &Brief) -> Value {
    let color = match brief.severity {
        Some(Severity::Critical) => "attention",
        Some(Severity::Warning) => "warning",
        None => "good",
    };
    let block = |run: Value| json!({ "type": "RichTextBlock", "spacing": "small", "inlines": [run] });
    let title = json!({ "type": "TextRun", "text": brief.title, "weight": "bolder", "color": color });
    let lines = brief.lines.iter().map(|line| json!({ "type": "TextRun", "text": line }));
    let actions: Vec<_> =
        brief.link.iter().map(|url| json!({ "type": "Action.OpenUrl", "title": "Open alert", "url": url })).collect();
    let body: Vec<_> = [title].into_iter().chain(lines).map(block).collect();
    let card = json!({ "type": "AdaptiveCard", "version": "1.4", "body": body, "actions": actions });
    json!({ "type": "message", "attachments": [{ "contentType": "application/vnd.microsoft.card.adaptive", "content": card }] })
}

/// ntfy takes JSON at its root, so the topic moves from the URL into the body.
pub(super) fn ntfy(url: &Secret, brief: &Brief) -> Result<(Secret, Value), SendError> {
    let (address, query) = url.expose().split_at(url.expose().find('?').unwrap_or(url.expose().len()));
    let parts = address.trim_end_matches('/').rsplit_once('/').filter(|(root, _)| root.contains("://"));
    let (root, topic) =
        parts.ok_or_else(|| SendError::Retry("the URL has no topic. Set one like https://ntfy.example.com/TOPIC".into()))?;
    let (priority, tag) = match brief.severity {
        Some(Severity::Critical) => (5, "rotating_light"),
        Some(Severity::Warning) => (4, "warning"),
        None => (3, "white_check_mark"),
    };
    let mut message = brief.lines.join("\n");
    message.truncate(message.floor_char_boundary(NTFY_BYTES_MAX));
    let mut body = json!({ "topic": topic, "title": brief.title, "message": message, "priority": priority, "tags": [tag] });
    if let Some(link) = &brief.link {
        body["click"] = json!(link);
    }
    Ok((Secret::new(format!("{root}/{query}")), body))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brief() -> Brief {
        let link = Some("https://bursar.example/console/alerts/7".into());
        Brief { title: "<!channel> & co".into(), lines: vec!["[a](b)".into()], link, severity: Some(Severity::Critical) }
    }

    #[test]
    fn slack_gets_text_without_mentions() {
        assert_eq!(slack(&brief())["text"], "&lt;!channel&gt; &amp; co\n[a](b)\nhttps://bursar.example/console/alerts/7");
    }

    #[test]
    fn teams_gets_a_card_without_markdown() {
        let card = &teams(&brief())["attachments"][0]["content"];
        assert_eq!(card["body"][1]["inlines"], json!([{ "type": "TextRun", "text": "[a](b)" }]));
        assert_eq!(card["actions"][0]["url"], "https://bursar.example/console/alerts/7");
    }

    #[test]
    fn ntfy_gets_the_topic_of_the_url() {
        let (url, body) = ntfy(&Secret::new("https://ntfy.example/backups/?auth=a/b"), &brief()).unwrap();
        assert_eq!(
            (url.expose(), &body["topic"], &body["priority"]),
            ("https://ntfy.example/?auth=a/b", &json!("backups"), &json!(5))
        );
        assert!(ntfy(&Secret::new("https://ntfy.example/"), &brief()).is_err());
    }
}
