//! PagerDuty keeps an incident open until its sender resolves it. So from feature level 7 on, a removed channel with incidents stays
//! as a row that clients neither see nor change. It sends nothing but their resolutions, each when its alert ends: another channel
//! can have the same incident. A channel that gets another routing key leaves such a row for the former one.

use super::{CHANNELS_MAX, Channel, Configuration, Format};
use crate::{
    archive::DAY_MS,
    level::Level,
    notification::{self, Status, Topic},
    nouns::ChannelId,
    rejection::Rejection,
    state::{State, advance_past},
    time::Timestamp,
};

/// How long the attempts of a removed channel may fail before it gives up.
const FAILING_MS_MAX: u64 = DAY_MS;

/// A channel that is not removed.
#[doc(hidden)]
pub fn existing(state: &State, id: ChannelId) -> Result<&Channel, Rejection> {
    let channel = state.channels().get(id).filter(|channel| !channel.removed);
    channel.map(|channel| &**channel).ok_or(Rejection::NotFound { object: id.into() })
}

fn must_resolve(state: &State, channel: &Channel) -> bool {
    state.level() >= Level::SEVENTH && channel.integration.format == Format::Pagerduty
}

pub(super) fn remove(state: &mut State, id: ChannelId, now: Timestamp) {
    if !state.channels().get(id).is_some_and(|channel| must_resolve(state, channel)) {
        return forget(state, id);
    }
    notification::discard(state, id, |message| message.status != Status::Pending || message.content.topic != Topic::Resolved);
    state.tables.channels.change(id, |channel| {
        channel.removed = true;
        channel.enabled = true;
        channel.failure = None;
    });
    finish_removal(state, id, now);
    let removed = Vec::from_iter(state.channels().iter().filter(|channel| channel.removed).map(|channel| channel.id));
    if removed.len() > CHANNELS_MAX as usize
        && let Some(other) = removed.into_iter().find(|other| *other != id)
    {
        forget(state, other);
    }
}

/// Must precede the edit. Another URL or format also changes the routing key.
pub(super) fn keep_former_receiver(state: &mut State, id: ChannelId, edited: &Configuration, now: Timestamp) {
    let Some(channel) = state.channels().get(id) else { return };
    let has_other_key = channel.integration.sealed_routing_key != edited.integration.sealed_routing_key;
    if must_resolve(state, channel) && has_other_key && has_incident(state, channel) {
        let id = ChannelId(state.next().channel);
        // Its name must never be in the index, which has it for the edited channel.
        let former = Channel { id, removed: true, ..Channel::clone(channel) };
        advance_past(&mut state.header.next.channel, id.0);
        state.tables.channels.put(former);
        remove(state, id, now);
    }
}

/// Forgets a removed channel that has nothing left to send, or that gives up.
pub(crate) fn finish_removal(state: &mut State, id: ChannelId, now: Timestamp) {
    let Some(channel) = state.channels().get(id).filter(|channel| channel.removed) else { return };
    let has_work = has_incident(state, channel) || notification::pending(state, id).next().is_some();
    let gives_up = channel.failure.as_ref().is_some_and(|failure| now.since_ms(failure.since) >= FAILING_MS_MAX);
    if !has_work || gives_up {
        forget(state, id);
    }
}

fn has_incident(state: &State, channel: &Channel) -> bool {
    channel.notified.iter().any(|(alert, last)| last.is_unresolved() && state.alerts().get(*alert).is_some())
}

fn forget(state: &mut State, id: ChannelId) {
    state.tables.channels.remove(id);
    notification::discard(state, id, |_| true);
}
