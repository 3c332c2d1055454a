//! The working copy of the state while a proposal is decided.

use crate::{
    actor::Actor,
    nouns::Event,
    state::{Stamp, State},
    time::Timestamp,
};

/// The events of a decision so far, and the state that they lead to, so that later rules see the effect of earlier events.
/// Dropped if the decision panics.
pub(crate) struct Draft<'s> {
    base: &'s State,
    /// The state after the first `applied` events. `None` until a rule reads the state after an event.
    latest: Option<State>,
    applied: usize,
    events: Vec<Event>,
    actor: Actor,
    now: Timestamp,
}

impl<'s> Draft<'s> {
    pub(crate) const fn new(base: &'s State, actor: Actor, now: Timestamp) -> Self {
        Self { base, latest: None, applied: 0, events: Vec::new(), actor, now }
    }

    /// The state after all events so far. Most decisions read it only before their first event, which needs no copy.
    pub(crate) fn state(&mut self) -> &State {
        if self.events.is_empty() {
            return self.base;
        }
        let latest = self.latest.get_or_insert_with(|| self.base.clone());
        for (offset, event) in self.events.iter().enumerate().skip(self.applied) {
            let revision = self.base.revision().plus(offset as u64 + 1);
            latest.apply_event(event, Stamp { at: self.now, by: self.actor, revision });
        }
        self.applied = self.events.len();
        latest
    }

    /// The state before the decision.
    pub(crate) const fn base(&self) -> &'s State {
        self.base
    }

    pub(crate) fn events(&self) -> &[Event] {
        &self.events
    }

    pub(crate) const fn actor(&self) -> Actor {
        self.actor
    }

    pub(crate) const fn now(&self) -> Timestamp {
        self.now
    }

    /// The state after a further event, to check its effect before it is emitted.
    pub(crate) fn state_after(&mut self, event: &Event) -> State {
        let revision = self.base.revision().plus(self.events.len() as u64 + 1);
        let stamp = Stamp { at: self.now, by: self.actor, revision };
        let mut after = self.state().clone();
        after.apply_event(event, stamp);
        after
    }

    /// Adds an event to the decision.
    pub(crate) fn emit(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Whether the decision has no event so far.
    pub(crate) const fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(crate) const fn event_count(&self) -> usize {
        self.events.len()
    }

    pub(crate) fn into_events(self) -> Vec<Event> {
        self.events
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Name, Revision, SiteId, site};

    #[test]
    fn draft_state_includes_earlier_events() {
        let base = State::default();
        let mut draft = Draft::new(&base, Actor::Founder, Timestamp(7));
        let name = Name::parse("name", "Dublin").expect("valid name");
        for number in [1, 2] {
            assert_eq!(draft.state().next().site, number);
            let created = site::Event::Created { site: SiteId(number), name: name.clone(), expected_latency_ms: 0 };
            draft.emit(created.into());
            let stamp = Stamp { at: Timestamp(7), by: Actor::Founder, revision: Revision(2 * number - 1) };
            assert_eq!(draft.state().sites().get(SiteId(number)).map(|site| site.created), Some(stamp));
            draft.emit(site::Event::Removed { site: SiteId(number) }.into());
            assert!(draft.state().sites().is_empty());
        }
        assert_eq!(base.next().site, 1, "the base state is unchanged");
        assert_eq!(draft.into_events().len(), 4);
    }
}
