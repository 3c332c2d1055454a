//! The operator who configures channels and the settings of alerts, and mutes alerts.

use bursar_domain::alert::Kind;
use bursar_wire::{
    Password, Secret,
    alert_settings::{ConfigureAlerts, MuteAlerts, UnmuteAlerts},
    channels::{Channel, ChannelValues},
    client::{Answer, ClientError},
    page::Page,
    query::ListQuery,
    report::SetWeeklyReport,
};

use super::{OperationOutcome, Worker};
use crate::system::receivers::{MAIL_PASSWORD, RECIPIENTS, WEBHOOK_SECRET, WEBHOOK_URL};

/// The numbers of the channels in a plan.
const MAIL: u32 = 0;
const WEBHOOK: u32 = 1;
/// The duration of a mute, in seconds.
const MUTE_S: u64 = 10;
/// The kinds of alerts that faults cause.
const KINDS: [Kind; 8] = [
    Kind::StorePointOffline,
    Kind::ServerOffline,
    Kind::DestinationOffline,
    Kind::FreeSpaceLow,
    Kind::AuthorityNodeDown,
    Kind::NoFailureTolerance,
    Kind::ClockSkew,
    Kind::ChannelFailing,
];

impl Worker {
    /// The request is refused if the channel exists.
    pub(super) async fn add_channel(&mut self, number: u32) -> OperationOutcome {
        let named = ChannelValues { name: Some(name_of(number).to_owned()), ..ChannelValues::default() };
        let body = if number == MAIL {
            ChannelValues {
                host: Some("mail.invalid".to_owned()),
                user: Some("bursar".to_owned()),
                password: Some(Password::new(MAIL_PASSWORD)),
                from: Some("bursar@example.com".to_owned()),
                addresses: Some(RECIPIENTS.map(str::to_owned).into()),
                ..named
            }
        } else {
            let url = Some(Secret::new(WEBHOOK_URL));
            ChannelValues { url, secret: Some(Secret::new(WEBHOOK_SECRET)), ..named }
        };
        self.send_write(async |client, change| client.post("channels", &body, change).await).await
    }

    /// The mail channel also gets the weekly report when it is enabled.
    pub(super) async fn enable_channel(&mut self, number: u32, enabled: bool) -> OperationOutcome {
        let path = match self.channel_path(number).await {
            Ok(path) => path,
            Err(outcome) => return outcome,
        };
        if number == MAIL && enabled {
            let (path, body) = (format!("{path}/weekly-report"), SetWeeklyReport { enabled });
            // An older feature level refuses it.
            let _optional = self.send_write(async |client, change| client.put(&path, &body, change).await).await;
        }
        let body = ChannelValues { enabled: Some(enabled), ..ChannelValues::default() };
        self.send_write(async |client, change| client.patch(&path, &body, change).await).await
    }

    pub(super) async fn remove_channel(&mut self, number: u32) -> OperationOutcome {
        match self.channel_path(number).await {
            Ok(path) => self.delete(&path).await,
            Err(outcome) => outcome,
        }
    }

    pub(super) async fn set_alert_delay(&mut self, delay_s: u32) -> OperationOutcome {
        let body = ConfigureAlerts { delay_ms: Some(u64::from(delay_s) * 1_000), ..ConfigureAlerts::default() };
        for kind in KINDS {
            let outcome = self.configure_alerts(kind, body).await;
            if outcome != OperationOutcome::Done {
                return outcome;
            }
        }
        OperationOutcome::Done
    }

    pub(super) async fn set_node_threshold(&mut self, threshold_s: u32) -> OperationOutcome {
        let body = ConfigureAlerts { threshold_ms: Some(u64::from(threshold_s) * 1_000), ..ConfigureAlerts::default() };
        self.configure_alerts(Kind::AuthorityNodeDown, body).await
    }

    pub(super) async fn route_alerts(&mut self, number: u32) -> OperationOutcome {
        let body =
            ConfigureAlerts { email: Some(number != WEBHOOK), webhook: Some(number != MAIL), ..ConfigureAlerts::default() };
        self.configure_alerts(Kind::StorePointOffline, body).await
    }

    pub(super) async fn mute_alert(&mut self, alert: u32) -> OperationOutcome {
        let body = MuteAlerts { ids: vec![alert.into()], for_seconds: MUTE_S };
        self.send_write(async |client, change| client.post("alerts/mute", &body, change).await).await
    }

    pub(super) async fn unmute_alert(&mut self, alert: u32) -> OperationOutcome {
        let body = UnmuteAlerts { ids: vec![alert.into()] };
        self.send_write(async |client, change| client.post("alerts/unmute", &body, change).await).await
    }

    pub(super) async fn read_outbox(&self) -> OperationOutcome {
        for path in ["channels", "notifications/messages"] {
            if let Err(error) = self.read_list(path).await {
                return OperationOutcome::of(error);
            }
        }
        OperationOutcome::Done
    }

    async fn configure_alerts(&mut self, kind: Kind, body: ConfigureAlerts) -> OperationOutcome {
        let path = format!("alert-settings/{}", kind.code());
        self.send_write(async |client, change| client.put(&path, &body, change).await).await
    }

    /// Looks a channel up by its name, because the response to its creation may have been lost.
    async fn channel_path(&self, number: u32) -> Result<String, OperationOutcome> {
        let listed = self.read_list("channels").await;
        let page: Page<Channel> = listed.and_then(|answer| answer.json()).map_err(OperationOutcome::of)?;
        let channel = page.items.iter().find(|channel| channel.name == name_of(number)).ok_or(OperationOutcome::Skipped)?;
        Ok(format!("channels/{}", channel.id))
    }

    async fn read_list(&self, path: &str) -> Result<Answer, ClientError> {
        let response = self.client.get(path, &ListQuery::default()).await;
        self.shared.check_response(&response);
        response
    }
}

const fn name_of(number: u32) -> &'static str {
    if number == MAIL { "mail" } else { "webhook" }
}
