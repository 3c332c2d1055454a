//! Commands for channels, the settings of alerts, mutes and the outbox.

use bursar_domain::{
    Actor, AlertId, ChannelId, Command, Duty, RoleId, State,
    alert::{self, Kind, Severity},
    alert_settings,
    channel::{self, Change, Medium, SealedSecret, SealedUrl},
    notification::{self, AttemptResult},
    plan,
};

use super::History;

const DUTY: Actor = Actor::Duty(Duty::Notification);

impl History {
    pub(super) fn notification(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        if let Some((_, pending)) = plan::notification::sendable(state, self.now).next()
            && self.dice.chance(50)
        {
            let results = [AttemptResult::Delivered, AttemptResult::Failed, AttemptResult::Failed, AttemptResult::Refused];
            return (DUTY, pending.record_attempt(self.dice.pick(&results), &self.name()).into());
        }
        if plan::notification::enqueue(state, self.now).is_some() && self.dice.chance(50) {
            return (DUTY, notification::Command::Enqueue.into());
        }
        let muted: Vec<_> = state.alerts().iter().filter(|alert| alert.is_muted(self.now)).map(|alert| alert.id).collect();
        if !muted.is_empty() && self.dice.chance(25) {
            return (administrator, alert::Command::Unmute { alerts: vec![self.dice.pick(&muted)] }.into());
        }
        let channels: Vec<_> = state.channels().iter().map(|channel| channel.id).collect();
        let channel = self.known_or_any(&channels, ChannelId);
        let command: Command = match if channels.is_empty() { 0 } else { self.dice.below(10) } {
            0 => self.create_channel(state).into(),
            1..=2 => {
                let change = Change { name: Some(self.name()), enabled: Some(self.dice.chance(80)), ..Change::default() };
                channel::Command::Edit { channel, change: Box::new(change) }.into()
            }
            3 => channel::Command::Remove { channel }.into(),
            4..=5 => {
                let dice = &mut self.dice;
                let change = alert_settings::Change {
                    email: dice.perhaps(30, |dice| dice.chance(70)),
                    severity: dice.perhaps(50, |dice| dice.pick(&[Severity::Warning, Severity::Critical])),
                    delay_ms: dice.perhaps(70, |dice| dice.below(3) * 1_000),
                    reminder_ms: dice.perhaps(50, |dice| dice.below(4) * 30_000),
                    ..Default::default()
                };
                alert_settings::Command::Configure { kind: dice.pick(Kind::ALL), change }.into()
            }
            6 => {
                let base_url = Some(self.dice.pick(&["https://bursar.example/", "", "bursar"]).to_owned());
                alert_settings::Command::ConfigureGeneral { enabled: Some(self.dice.chance(85)), base_url }.into()
            }
            _ => {
                let open: Vec<_> = state.alerts().iter().filter(|alert| alert.is_open()).map(|alert| alert.id).collect();
                let alerts = vec![self.known_or_any(&open, AlertId)];
                alert::Command::Mute { alerts, duration_seconds: self.dice.below(10) * 3_600 }.into()
            }
        };
        (administrator, command)
    }

    fn create_channel(&mut self, state: &State) -> channel::Command {
        let named = Change { name: Some(self.name()), ..Change::default() };
        if self.dice.chance(50) {
            let url = SealedUrl { origin: "https://hooks.example".into(), sealed: SealedSecret(vec![2; 50]) };
            let values = Change { url: Some(url), sealed_secret: Some(SealedSecret(vec![3; 40])), ..named };
            return channel::Command::Create { medium: Medium::Webhook, values: Box::new(values) };
        }
        let roles: Vec<_> = state.roles().iter().map(|role| role.id).collect();
        let values = Change {
            host: Some("smtp.example".into()),
            from: Some("bursar@example.com".into()),
            roles: Some(vec![self.known_or_any(&roles, RoleId)]),
            addresses: self.dice.chance(70).then(|| vec!["ops@example.com".into()]),
            ..named
        };
        channel::Command::Create { medium: Medium::Mail, values: Box::new(values) }
    }
}
