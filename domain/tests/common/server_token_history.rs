//! A history of a storage server that joins with a token.

use bursar_domain::{
    Actor, Command, Duty, Hash, ServerGuid, ServerId, join_token,
    server::{self, Facts, Introduction, Ports},
};
use bursar_testing::{ADMINISTRATOR, Fleet, server_program};

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(0, 0);
    let token = Hash::of(b"join");
    let expires_at = fleet.now.plus_ms(3_600_000);
    let name = Some("ark".into());
    fleet.run(
        ADMINISTRATOR,
        join_token::Command::IssueForServer { secret: token, expires_at, destination: Fleet::DESTINATION, name },
    );
    let facts = Facts {
        guid: ServerGuid([7; 16]),
        primary_address: "ark.example:4288".into(),
        secondary_address: None,
        ports: Ports { peer: 4283, transfer: 4286 },
        public_key: Hash::of(b"key"),
        tls_fingerprint: Hash::of(b"certificate"),
        program: server_program(),
    };
    let introduction = Introduction { facts, secret: Hash::of(b"string"), expires_at, license_key: vec![9; 32] };
    fleet.run(Actor::Joiner, server::Command::Join { token, name: "debian".into(), introduction });
    fleet.run(Actor::Duty(Duty::Join), server::Command::JoinSucceeded { server: ServerId(1) });
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
