//! `notifications-arrive`: a due notification is delivered at least once, always with the same content, and the ledger records a
//! delivery or a refusal only if it has happened.
//!
//! Which alerts are due is computed without the planner of the production code, and without the notes that it keeps in channels.
//! Reminders, and the messages about alerts that flap or worsen, are checked only once they are in the outbox.
//!
//! A weekly report is sent only if a channel has asked for it, counts as sent only if each recipient has got one, and is sent in the end.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{
    AlertId, ChannelId, Event, Level, NotificationId, ObjectRef, Record, State, Timestamp,
    alert::{Alert, Condition, Kind},
    alert_settings,
    archive::DAY_MS,
    channel::{self, Channel},
    notification::{self, AttemptResult, Status, Topic},
};

use super::{InvariantViolation, Journals, broken};
use crate::system::receivers::{Attempts, RECIPIENTS};

const NAME: &str = "notifications-arrive";

/// The messages according to the journal.
#[derive(Debug, Default)]
pub struct Notifications {
    /// The number of records checked so far.
    checked: usize,
    keys: BTreeMap<NotificationId, String>,
    /// The keys from before a restore or a recovery, whose records may be lost.
    former_keys: BTreeSet<String>,
    /// Set from a restore or a recovery until the next check.
    is_rewound: bool,
    /// The time and the topic of the last message about each alert.
    last_messages: BTreeMap<(ChannelId, AlertId), (Timestamp, Topic)>,
    /// The channels that have ever asked for the weekly report.
    reporting: BTreeSet<ChannelId>,
    reports_sent: BTreeMap<ChannelId, usize>,
}

impl Notifications {
    /// Starts again with the first record.
    pub(super) fn rewound(self) -> Self {
        let former_keys = self.former_keys.into_iter().chain(self.keys.into_values()).collect();
        Self { former_keys, is_rewound: true, reporting: self.reporting, ..Self::default() }
    }

    pub(super) fn check_new(&mut self, journals: &Journals, attempts: &Attempts) -> Result<(), InvariantViolation> {
        if let Some(conflict) = &attempts.conflict {
            return Err(broken(NAME, conflict));
        }
        // A node can have sent a message and lost power before this judge has read its record, which is now lost.
        if std::mem::take(&mut self.is_rewound) {
            self.former_keys.extend(attempts.contents.keys().cloned());
        }
        for sealed in &journals.records()[self.checked..] {
            self.check_record(&sealed.record, attempts).map_err(|detail| broken(NAME, detail))?;
        }
        self.checked = journals.records().len();
        Ok(())
    }

    fn check_record(&mut self, record: &Record, attempts: &Attempts) -> Result<(), String> {
        match &record.event {
            Event::Notification(event) => return self.check_message(record, event, attempts),
            Event::Channel(channel::Event::WeeklyReportSet { channel, enabled: true }) => {
                self.reporting.insert(*channel);
            }
            Event::Channel(channel::Event::ReportSent { channel }) => {
                let sent = self.reports_sent.entry(*channel).or_default();
                *sent += 1;
                let has_report = |address: &str| attempts.reports.get(channel).and_then(|got| got.get(address)) >= Some(&*sent);
                if let Some(address) = RECIPIENTS.into_iter().find(|address| !has_report(address)) {
                    return Err(format!("revision {} records a weekly report that {address} has not got", record.revision));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn check_message(&mut self, record: &Record, event: &notification::Event, attempts: &Attempts) -> Result<(), String> {
        let revision = record.revision;
        match event {
            notification::Event::Enqueued { notification, key, message } => {
                if self.keys.values().any(|used| used == key) {
                    return Err(format!("revision {revision} uses the key {key} for a second message"));
                }
                self.keys.insert(*notification, key.clone());
                for alert in &message.alerts {
                    self.last_messages.insert((message.channel, *alert), (record.time, message.content.topic));
                }
            }
            notification::Event::Attempted { notification, result, .. } => {
                let key = self.keys.get(notification).ok_or_else(|| format!("{notification} was never enqueued"))?;
                let is_true = match result {
                    AttemptResult::Delivered => attempts.arrived.contains(key),
                    AttemptResult::Refused => attempts.refused.contains(key),
                    AttemptResult::Failed => true,
                };
                if !is_true {
                    return Err(format!("revision {revision} records “{event}”, but no receiver gave this answer to {key}"));
                }
            }
        }
        Ok(())
    }

    /// Checks a fleet that had a leader and working channels for some time. `now` is the correct time.
    pub(super) fn check_final(&self, state: &State, attempts: &Attempts, now: Timestamp) -> Result<(), InvariantViolation> {
        let was_enqueued = |sent: &String| self.keys.values().chain(&self.former_keys).any(|key| key == sent);
        if let Some(key) = attempts.contents.keys().find(|sent| !was_enqueued(sent)) {
            return Err(broken(NAME, format!("a message with the key {key} was sent, but never enqueued")));
        }
        if let Some(channel) = attempts.reports.keys().find(|channel| !self.reporting.contains(channel)) {
            return Err(broken(NAME, format!("{channel} has sent a weekly report, but never asked for one")));
        }
        // The receivers refuse no single recipient, so all must have got a mail, unless the rest of it was refused.
        let delivered = state.notifications().iter().filter(|row| row.status == Status::Delivered && !row.settled.is_empty());
        for row in delivered.filter(|row| !attempts.refused.contains(&row.key)) {
            let has_mail = |address: &str| attempts.arrived_for.contains(&(row.key.clone(), address.to_owned()));
            if let Some(address) = row.recipients.iter().find(|address| !has_mail(address.as_str())) {
                return Err(broken(NAME, format!("{} counts as delivered, but {} has not got it", row.id, address.as_str())));
            }
        }
        for channel in state.channels().iter().filter(|channel| channel.enabled && alert_settings::general(state).enabled) {
            if let Some(row) = state.notifications().iter().find(|row| row.channel == channel.id && row.status == Status::Pending)
            {
                let (attempts, failure) = (row.attempts, &channel.failure);
                let detail = format!("{} of {} is pending after {attempts} attempts, failure: {failure:?}", row.id, channel.id);
                return Err(broken(NAME, detail));
            }
            if let Some(report) = &channel.weekly_report
                && report.sent_at.is_none_or(|sent_at| now.since_ms(sent_at) > 7 * DAY_MS)
            {
                return Err(broken(NAME, format!("{} has sent no report in the last week: {report:?}", channel.id)));
            }
            if let Some(alert) = state.alerts().iter().find(|alert| self.is_due(state, channel, alert, now)) {
                let last = self.last_messages.get(&(channel.id, alert.id));
                return Err(broken(NAME, format!("{} has no message about {alert:?}, its last one is {last:?}", channel.id)));
            }
        }
        Ok(())
    }

    /// Reports whether a channel certainly needs another message about an alert.
    fn is_due(&self, state: &State, channel: &Channel, alert: &Alert, now: Timestamp) -> bool {
        let settings = alert_settings::of(state, alert.kind);
        let is_about_channel = alert.kind == Kind::ChannelFailing && alert.subject == ObjectRef::from(channel.id);
        let is_switched_off = !settings.notifies(channel.endpoint.medium());
        if is_about_channel || (is_switched_off && state.level() < Level::SEVENTH) {
            return false;
        }
        let since = alert.condition.since().max(alert.uncovered_at.unwrap_or_default());
        match self.last_messages.get(&(channel.id, alert.id)) {
            Some((at, Topic::Resolved)) if *at >= since => return false,
            Some((_, Topic::Resolved)) | None => {}
            // The channel knows that the alert fires, and must learn of its end. That of a series is reported much later.
            Some(_) => return !alert.is_firing() && alert.series.is_none(),
        }
        let configured_at = state.alert_settings().iter().map(|row| row.changed.at).fold(channel.changed.at, Timestamp::max);
        let until = match alert.condition {
            Condition::Firing { .. } => now,
            Condition::Resolved { at, .. } if at > configured_at => at,
            // Other settings may have applied.
            Condition::Resolved { .. } => return false,
        };
        let is_silenced =
            alert.inhibited_by.is_some() || alert.acknowledgement.is_some() || alert.mute.is_some_and(|mute| mute.until > until);
        !is_switched_off && !is_silenced && until.since_ms(since) >= settings.delay_ms
    }
}
