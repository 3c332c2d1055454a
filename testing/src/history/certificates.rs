//! Commands for certificates.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, State,
    cluster::{
        self,
        certificates::{Certificate, with_former_ca},
    },
    upgrade::Machine,
};

use super::History;

const DAY_MS: u64 = 24 * 3_600_000;

impl History {
    pub(super) fn certificate(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let machines: Vec<_> = Certificate::all(state).map(|(machine, _)| machine).collect();
        let machine = self.known_or_any(&machines, |number| Machine::AuthorityNode(AuthorityNodeId(number)));
        let ca = state.cluster().map_or(1, |cluster| cluster.certificates.ca());
        let expires_at = self.now.plus_ms(self.dice.pick(&[3, 20, 700]) * DAY_MS);
        let (actor, command) = match self.dice.below(10) {
            0 => (administrator, cluster::Command::RenewCertificates { machine: self.dice.perhaps(50, |_| machine) }),
            1..=2 => {
                let (ca_certificate, cross_certificate) = (self.name(), self.name());
                // A backup is valid only if the cluster key opens it.
                let sealed_ca_key = state.cluster().map(|cluster| cluster.sealed_ca_key.clone()).unwrap_or_default();
                (
                    administrator,
                    cluster::Command::RotateCa { replaces: ca, ca_certificate, cross_certificate, sealed_ca_key, expires_at },
                )
            }
            3..=4 => {
                let leave_behind = with_former_ca(state).filter_map(Machine::server).collect();
                (administrator, cluster::Command::RetireCa { leave_behind })
            }
            5 => (Actor::AuthorityNode(AuthorityNodeId(1)), cluster::Command::CheckCertificates { ca_expires_at: expires_at }),
            _ => {
                // The nodes come first, and a rotation cannot end without them.
                let machine = with_former_ca(state).next().unwrap_or(machine);
                let actor = match machine {
                    Machine::AuthorityNode(node) => Actor::AuthorityNode(node),
                    Machine::Server(server) => Actor::Server(server),
                };
                (actor, cluster::Command::ReportCertificate { machine, ca, expires_at })
            }
        };
        (actor, command.into())
    }
}
