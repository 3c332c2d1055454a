//! Changes that make up for messages that did not arrive, or no longer say enough.

use std::{collections::BTreeMap, iter, sync::Arc};

use super::{Content, Notification, Status, attempt::forget_oldest, of_channel, pending};
use crate::{
    access::Place,
    alert::Severity,
    channel::Recipients,
    nouns::{AlertId, ChannelId},
    state::State,
    text::Email,
};

/// Gives the pending messages of a channel its new recipients, and drops those that have none.
pub(crate) fn readdress_pending(state: &mut State, channel: ChannelId, recipients: &Recipients) {
    let messages: Vec<_> = pending(state, channel).cloned().collect();
    let mut by_place: BTreeMap<Place, Vec<Email>> = BTreeMap::new();
    let mut dropped = Vec::new();
    for message in messages {
        let mut places = places(state, &message.content);
        places.sort_unstable();
        places.dedup();
        let at_places =
            places.into_iter().map(|place| by_place.entry(place).or_insert_with(|| recipients.at(state, place)).clone());
        let common = at_places.reduce(|mut common, others| {
            common.retain(|address| others.contains(address));
            common
        });
        if let Some(common) = common.filter(|common| !common.is_empty()) {
            state.tables.notifications.change(message.id, |row| {
                row.recipients = common;
                row.status = row.status_by_recipients();
            });
        } else {
            state.tables.notifications.remove(message.id);
            dropped.push(message);
        }
    }
    mark_lost(state, channel, &dropped);
    forget_oldest(state, channel);
}

/// The places whose alerts a recipient of the message must be allowed to get. Unlisted alerts can be anywhere.
fn places(state: &State, content: &Content) -> Vec<Place> {
    let listed = iter::once(&content.cause).chain(content.others.listed()).map(|alert| state.place_of(alert.subject));
    listed.chain((content.others.unlisted() > 0).then_some(Place::FLEET)).collect()
}

/// Makes the firing alerts due again whose last message the channel has refused.
pub(crate) fn repeat_refused(state: &mut State, channel: ChannelId) {
    let refused: Vec<_> = of_channel(state, channel).filter(|row| row.status == Status::Refused).cloned().collect();
    mark_lost(state, channel, &refused);
}

/// The alerts stay notified, because an earlier message may have arrived, and its receiver needs the resolution.
fn mark_lost(state: &mut State, channel: ChannelId, messages: &[Arc<Notification>]) {
    if messages.is_empty() {
        return;
    }
    // The unlisted alerts of a summary are known only by the time of their message.
    let is_about = |content: &Content, id: AlertId| {
        content.cause.id == id || content.others.unlisted() > 0 || content.others.listed().iter().any(|other| other.id == id)
    };
    let alerts = &state.tables.alerts;
    state.tables.channels.change(channel, |channel| {
        for (id, notified) in &mut channel.notified {
            let is_lost = messages.iter().any(|message| message.created.at == notified.at && is_about(&message.content, *id));
            if is_lost && alerts.get(*id).is_some_and(|alert| alert.is_firing()) {
                notified.occurrences = 0;
            }
        }
    });
}

/// Makes a rise of an alert above this severity due, also on the channels that have reported a higher one before.
pub(crate) fn repeat_above(state: &mut State, alert: AlertId, severity: Severity) {
    let notified = state.channels().iter().filter(|channel| channel.notified.contains_key(&alert));
    let channels: Vec<_> = notified.map(|channel| channel.id).collect();
    for channel in channels {
        state.tables.channels.change(channel, |channel| {
            if let Some(impact) = channel.notified.get_mut(&alert).and_then(|notified| notified.impact.as_mut()) {
                impact.severity = impact.severity.min(severity);
            }
        });
    }
}
