//! `bursar notification`

use bursar_wire::notifications::{ConfigureNotifications, Notification, NotificationSettings, NotificationStatus, NotifiedAlert};
use clap::Subcommand;

use super::{on_or_off, short_name, switch_parser};
use crate::{
    failure::{Failure, Next},
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ListOptions, VersionOptions},
    output::{self, or_dash},
    session::Session,
};

/// The path of the settings in the API.
const SETTINGS: &str = "notifications";

/// Commands for notifications.
#[derive(Subcommand, Clone, Debug)]
pub enum NotificationCommand {
    /// List pending and recent messages
    #[command(after_help = list_help(Notification::FIELDS))]
    List(ListOptions),
    /// Show a message and the last response of the server
    Show {
        /// ID of the message
        notification: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Show the settings of all notifications
    Settings,
    /// Change the settings of all notifications
    Configure {
        /// Whether messages are sent; alerts are recorded in any case
        #[arg(long, value_name = "on|off", value_parser = switch_parser())]
        enabled: Option<bool>,
        /// API URL for the links in messages; an empty text removes it
        #[arg(long, value_name = "URL")]
        base_url: Option<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

impl NotificationCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Notification>(&options).await.map(drop),
            Self::Show { notification, version } => session.show_found::<Notification>(&version, &notification).await,
            Self::Settings => {
                let settings = session.read(SETTINGS).await?;
                show(session, &settings)
            }
            Self::Configure { enabled: None, base_url: None, .. } => {
                Err(Failure::usage("Nothing to change: set at least one option.", Next::Help))
            }
            Self::Configure { enabled, base_url, options } => {
                let answer =
                    session.client.put(SETTINGS, &ConfigureNotifications { enabled, base_url }, options.change()).await?;
                if options.dry_run { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
            }
        }
    }
}

fn show(session: &mut Session<'_>, settings: &NotificationSettings) -> Result<(), Failure> {
    let details = [("enabled", on_or_off(settings.enabled).to_owned()), ("base URL", or_dash(settings.base_url.as_ref()))];
    session.show(settings, || output::details(details))
}

/// One line for each alert, and the number of those that are not listed.
fn lines(alerts: &[NotifiedAlert], total: u64) -> String {
    let unlisted = total.saturating_sub(alerts.len() as u64);
    let listed = alerts.iter().map(|alert| format!("alert {} “{}”", alert.id, alert.text));
    let lines: Vec<_> = listed.chain((unlisted > 0).then(|| format!("and {unlisted} more"))).collect();
    or_dash((total > 0).then(|| lines.join("\n")))
}

fn recipients(message: &Notification) -> String {
    let lines = message.deliveries.iter().map(|delivery| {
        let reason = delivery.answer.as_ref().map(|answer| format!(" ({answer})")).unwrap_or_default();
        format!("{}: {}{reason}", delivery.address, delivery.status.as_str())
    });
    let text = if message.deliveries.is_empty() { message.recipients.join(", ") } else { lines.collect::<Vec<_>>().join("\n") };
    or_dash((!text.is_empty()).then_some(text))
}

impl ApiObject for Notification {
    const NOUN: &'static str = "notification";
    const PATH: &'static str = "notifications/messages";
    const LIST: &'static str = "bursar notification list";
    const SHOW: Option<&'static str> = Some("bursar notification show");
    const HEADING: &'static [&'static str] = &["id", "channel", "topic", "alert", "status", "attempts", "enqueued", "answer"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::reference(&["channel"]).hint(""),
        Fields::plain(&["alert"]),
        Fields::one_of(&["status"], NotificationStatus::NAMES),
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["answer", "enqueued", "attempts", "topic"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.alert.text
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.channel.name.clone().unwrap_or_else(|| short_name(&self.channel)),
            self.topic.clone(),
            match self.others_total {
                0 => self.alert.text.clone(),
                more => format!("{}, and {more} more", self.alert.text),
            },
            self.status.as_str().into(),
            self.attempts.to_string(),
            self.created.at.clone(),
            or_dash(self.answer.as_ref()),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![
            ("id", self.id.to_string()),
            ("channel", self.channel.to_string()),
            ("recipients", recipients(self)),
            ("topic", self.topic.clone()),
            ("alert", lines(std::slice::from_ref(&self.alert), 1)),
            ("covers", lines(&self.covered, self.covered_total)),
            ("further alerts", lines(&self.others, self.others_total)),
            ("status", self.status.as_str().into()),
            ("attempts", self.attempts.to_string()),
            ("last attempt", or_dash((self.attempts > 0).then_some(&self.changed.at))),
            ("answer", or_dash(self.answer.as_ref())),
            ("next attempt", or_dash(self.retry_at.as_ref())),
            ("enqueued", self.created.at.clone()),
            ("key", self.key.clone()),
        ]
    }
}
