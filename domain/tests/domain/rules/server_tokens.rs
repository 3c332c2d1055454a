//! Join tokens of storage servers.

use bursar_domain::{
    Actor, Effect, Hash, JoinTokenId, Level, Timestamp, authority_node, destination, join_token,
    server::{self, Introduction, JoinFailure},
};
use bursar_testing::{ADMINISTRATOR, Fleet, node_facts, server_program};

use super::{
    archives::{restore, when},
    fleet::{DESTINATION, FIRST, JOIN, a_destination, introduction},
    notation::*,
};

const TOKEN: JoinTokenId = JoinTokenId(1);
const LIFETIME_MS: u64 = 60_000;

fn invite(fleet: &Fleet, number: u8, name: Option<&str>) -> join_token::Command {
    let expires_at = fleet.now.plus_ms(LIFETIME_MS);
    join_token::Command::IssueForServer {
        secret: secret(number),
        expires_at,
        destination: DESTINATION,
        name: name.map(Into::into),
    }
}

fn invited(name: Option<&str>) -> Fleet {
    let mut fleet = Fleet::new(0, 0);
    fleet.run(ADMINISTRATOR, invite(&fleet, 1, name));
    fleet
}

/// The machine has no proof of the cluster's license key.
fn join(token: u8, machine: u8) -> server::Command {
    let mut introduction =
        Introduction { license_key: vec![0; 32], expires_at: Timestamp::LAST_WRITABLE, ..introduction(machine) };
    introduction.facts.program = server_program();
    server::Command::Join { token: secret(token), name: "debian".into(), introduction }
}

const ADDED: [&str; 5] =
    ["operation.started", "server.added", "server.introduced", "server.welcomed", "join_token.used_by_server"];

rules! {
    fn token_adds_one_machine_without_the_license_key() {
        let mut fleet = Fleet::new(0, 0);
        when(&fleet, ADMINISTRATOR, invite(&fleet, 1, None)).then_kinds(&["join_token.issued", "join_token.destination_set"]);
        fleet.run(ADMINISTRATOR, invite(&fleet, 1, None));

        when(&fleet, Actor::Joiner, join(2, 1)).refused("join_token_unknown");
        when(&fleet, Actor::Joiner, join(1, 1)).then_kinds(&ADDED);
        fleet.run(Actor::Joiner, join(1, 1));

        assert_eq!(fleet.state().servers().get(FIRST).expect("it was added").name, name("debian"));
        when(&fleet, Actor::Joiner, join(1, 2)).refused("join_token_used_by_server");
        when(&fleet, ADMINISTRATOR, join_token::Command::Revoke { token: TOKEN }).refused("in_use");
    }

    fn name_of_the_token_takes_precedence_and_must_be_free() {
        let mut fleet = invited(Some("ark"));
        fleet.run(ADMINISTRATOR, invite(&fleet, 2, Some("ARK")));
        fleet.run(Actor::Joiner, join(1, 1));

        assert_eq!(fleet.state().servers().get(FIRST).expect("it was added").name, name("ark"));
        when(&fleet, Actor::Joiner, join(2, 2)).refused("name_taken");
        when(&fleet, ADMINISTRATOR, invite(&fleet, 3, Some("ark"))).refused("name_taken");
    }

    fn retry_of_a_join_works_after_the_expiry() {
        let mut fleet = invited(None);
        Given::of(&fleet).later(LIFETIME_MS).when(Actor::Joiner, join(1, 1).into()).refused("join_token_expired");
        fleet.run(Actor::Joiner, join(1, 1));

        Given::of(&fleet).later(LIFETIME_MS).when(Actor::Joiner, join(1, 1).into()).then([]).returns(Effect::Unchanged, FIRST);
    }

    fn withdrawn_machine_can_use_its_token_again() {
        let mut fleet = invited(None);
        fleet.run(Actor::Joiner, join(1, 1));
        fleet.run(JOIN, server::Command::JoinFailed { server: FIRST, failure: JoinFailure::VersionChanged });

        when(&fleet, Actor::Joiner, join(1, 2)).refused("join_token_used_by_server");
        when(&fleet, Actor::Joiner, join(1, 1)).then_kinds(&ADDED[..4]);
    }

    fn removed_machine_cannot_return_with_its_token() {
        let mut fleet = invited(None);
        fleet.run(Actor::Joiner, join(1, 1));
        fleet.run(ADMINISTRATOR, server::Command::Remove { server: FIRST });

        when(&fleet, Actor::Joiner, join(1, 1)).refused("connection_string_used");
    }

    fn token_admits_only_its_kind_of_machine() {
        let mut fleet = invited(None);
        fleet.run(ADMINISTRATOR, join_token::Command::Issue { secret: secret(2), expires_at: fleet.now.plus_ms(LIFETIME_MS) });
        let admit = authority_node::Command::Admit { secret: secret(1), public_key: Hash([2; 32]), facts: node_facts(2) };

        when(&fleet, Actor::Joiner, admit).refused("join_token_for_server");
        when(&fleet, Actor::Joiner, join(2, 1)).refused("join_token_for_node");
    }

    fn token_ends_by_revocation_restore_or_with_its_destination() {
        let mut revoked = invited(None);
        revoked.run(ADMINISTRATOR, join_token::Command::Revoke { token: TOKEN });
        when(&revoked, Actor::Joiner, join(1, 1)).refused("join_token_unknown");

        let mut restored = invited(None);
        restore(&mut restored);
        when(&restored, Actor::Joiner, join(1, 1)).refused("join_token_unknown");

        let mut homeless = invited(None);
        homeless.run(ADMINISTRATOR, destination::Command::Remove { destination: DESTINATION });
        when(&homeless, Actor::Joiner, join(1, 1)).refused("not_found");
    }

    fn server_tokens_need_the_seventh_level() {
        let command = invite(&Fleet::new(0, 0), 1, None);
        a_destination().at_level(Level::SIXTH).when(ADMINISTRATOR, command.into()).refused("level_required");
    }
}
