//! Reports on the health of machines and upgrades.

use bursar_domain::{
    Actor, Command, Duty, ServerId, State, authority_node,
    server::{self, Condition},
    upgrade,
};

use super::History;

const LEADER: Actor = Actor::Duty(Duty::FailureDetection);

impl History {
    pub(super) fn health(&mut self, state: &State) -> (Actor, Command) {
        if let Some(current) = upgrade::current(state)
            && self.dice.chance(50)
        {
            return (LEADER, upgrade::Command::ReportStall { upgrade: current.id }.into());
        }
        let (node, skewed) = (self.node_id(state), self.dice.chance(60));
        let is_offline = state.authority_nodes().get(node).is_some_and(|row| row.offline);
        match self.dice.below(20) {
            0 => (Actor::AuthorityNode(node), authority_node::Command::ReportCorruption { node, detail: self.name() }.into()),
            1..=3 => (LEADER, authority_node::Command::ReportClock { node, skewed }.into()),
            4..=8 => {
                let online = state.servers().iter().filter(|row| row.condition == Condition::Online);
                let online: Vec<_> = online.map(|row| row.id).collect();
                (LEADER, server::Command::ReportClock { server: self.known_or_any(&online, ServerId), skewed }.into())
            }
            _ if is_offline => (LEADER, authority_node::Command::CameOnline { node }.into()),
            _ => (LEADER, authority_node::Command::WentOffline { node }.into()),
        }
    }
}
