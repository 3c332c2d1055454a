//! Commands for retention.

use bursar_domain::{
    Actor, Command, Duty, Revision, State,
    cluster::{self, retention::Policy},
};

use super::History;

impl History {
    pub(super) fn retention(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        if self.dice.chance(70) {
            let floor = Revision(self.dice.below(state.revision().0 + 2));
            return (Actor::Duty(Duty::Retention), cluster::Command::ApplyRetention { floor }.into());
        }
        let max_age_seconds = self.dice.perhaps(70, |dice| dice.below(10));
        let max_bytes = self.dice.perhaps(30, |dice| dice.below(4) << 20);
        (administrator, cluster::Command::SetRetention { policy: Policy { max_age_seconds, max_bytes } }.into())
    }
}
