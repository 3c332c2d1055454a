//! The script syntax for channels, mutes and notifications.

use bursar_domain::{
    AlertId, ChannelId, Command, NotificationId, alert,
    channel::{self, Change, Medium, SealedSecret, SealedUrl, Url},
    notification::{self, AttemptResult},
};

use super::{Arguments, number};

/// Parses a command on channels, mutes or notifications. `None` if it is about another object type.
pub fn command(verb: &[&str], arguments: &Arguments) -> Option<Command> {
    let command: Command = match *verb {
        ["create", "webhook", name] => {
            let values = Box::new(Change { name: Some(name.to_owned()), ..change(arguments) });
            channel::Command::Create { medium: Medium::Webhook, values }.into()
        }
        ["edit", "channel", channel] => {
            channel::Command::Edit { channel: ChannelId(number(channel)), change: Box::new(change(arguments)) }.into()
        }
        ["remove", "channel", channel] => channel::Command::Remove { channel: ChannelId(number(channel)) }.into(),
        ["mute", alert] => {
            let duration_seconds = arguments.number("seconds").expect("seconds=<number>");
            alert::Command::Mute { alerts: vec![AlertId(number(alert))], duration_seconds }.into()
        }
        ["enqueue"] => notification::Command::Enqueue.into(),
        [result @ ("deliver" | "fail"), "notification", notification] => notification::Command::RecordAttempt {
            notification: NotificationId(number(notification)),
            attempt: arguments.number("attempt").unwrap_or(1),
            result: if result == "deliver" { AttemptResult::Delivered } else { AttemptResult::Failed },
            answer: arguments.get("answer").unwrap_or("200 OK").to_owned(),
            details: Default::default(),
        }
        .into(),
        _ => return None,
    };
    Some(command)
}

fn change(arguments: &Arguments) -> Change {
    let sealed_secret = arguments.get("secret").map(|secret| SealedSecret(secret.into()));
    let url = arguments.get("url").map(|url| SealedUrl {
        origin: Url::parse("url", url).expect("valid URL").origin().to_owned(),
        sealed: SealedSecret(url.into()),
    });
    Change { url, sealed_secret, ..Change::default() }
}
