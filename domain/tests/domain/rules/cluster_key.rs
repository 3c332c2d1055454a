//! The rotation of the cluster key, and new setup secrets.

use bursar_domain::{
    Actor, AuthorityNodeId, Duty, Effect, Hash, ObjectRef, StorePointId,
    alert::Kind,
    archive::TicketKey,
    authority_node,
    cluster::{
        Command,
        keys::{Envelope, NewKey, Recipient},
    },
    join_token,
};
use bursar_testing::{ADMINISTRATOR, Fleet, node_facts};

use super::notation::{Given, rules};

const NEW_TICKET_KEY: TicketKey = TicketKey([8; 32]);

/// A fleet with an archive and two nodes.
pub(super) fn two_nodes() -> Fleet {
    let (mut fleet, secret) = (Fleet::new(1, 1), Hash::of(b"join"));
    fleet.add_archive(StorePointId(1), 0);
    fleet.run(ADMINISTRATOR, join_token::Command::Issue { secret, expires_at: fleet.now.plus_ms(3_600_000) });
    fleet.run(Actor::Joiner, authority_node::Command::Admit { secret, public_key: secret, facts: node_facts(2) });
    fleet.run(Actor::Duty(Duty::Membership), authority_node::Command::Settle { node: AuthorityNodeId(2) });
    fleet
}

fn report(fleet: &mut Fleet, number: u8) {
    let node = AuthorityNodeId(number.into());
    fleet.run(Actor::AuthorityNode(node), Command::ReportKeyRecipient { node, recipient: Recipient([number; 32]) });
}

fn rotate_for(fleet: &mut Fleet, nodes: &[u8]) -> Effect {
    let envelopes = nodes.iter().map(|number| Envelope { recipient: Recipient([*number; 32]), sealed: vec![1] }).collect();
    fleet.run(Fleet::NODE, Command::RotateKey { rotations: 0, key: NewKey { envelopes, ticket_key: NEW_TICKET_KEY } }).effect
}

rules! {
    fn single_node_rotates_in_three_steps() {
        let (node, recipient) = (AuthorityNodeId(1), Recipient([1; 32]));
        let key = NewKey { envelopes: vec![Envelope { recipient, sealed: vec![1] }], ticket_key: NEW_TICKET_KEY };
        let mut given = Given::of(&Fleet::new(0, 0));
        for (actor, command, event) in [
            (ADMINISTRATOR, Command::RequestKeyRotation, "cluster.key_rotation_requested"),
            (Fleet::NODE, Command::ReportKeyRecipient { node, recipient }, "cluster.key_recipient_reported"),
            (Fleet::NODE, Command::RotateKey { rotations: 0, key }, "cluster.key_rotated"),
        ] {
            given = given.when(actor, command.into()).with_key(event).then_kinds(&[event]).returns(Effect::Changed, ObjectRef::Cluster);
        }
    }
}

#[test]
fn rotation_waits_for_every_node() {
    let mut fleet = two_nodes();
    fleet.run(ADMINISTRATOR, Command::RequestKeyRotation);
    report(&mut fleet, 1);
    assert_eq!(rotate_for(&mut fleet, &[1]), Effect::Unchanged);
    report(&mut fleet, 2);
    assert_eq!(rotate_for(&mut fleet, &[1, 2]), Effect::Changed);

    // A node that lags offers the former key with the next archive.
    fleet.add_archive(StorePointId(1), 0);
    let cluster = fleet.state().cluster().expect("a cluster");
    assert_eq!((cluster.ticket_key, &cluster.keys.former_ticket_keys[..]), (Some(NEW_TICKET_KEY), &[Fleet::TICKET_KEY][..]));
}

#[test]
fn node_that_is_being_removed_gets_no_key() {
    let mut fleet = two_nodes();
    fleet.run(ADMINISTRATOR, Command::RequestKeyRotation);
    report(&mut fleet, 1);
    report(&mut fleet, 2);
    fleet.run(ADMINISTRATOR, authority_node::Command::Remove { node: AuthorityNodeId(2) });
    assert_eq!(rotate_for(&mut fleet, &[1, 2]), Effect::Unchanged);
    fleet.run(Actor::Duty(Duty::Membership), authority_node::Command::Settle { node: AuthorityNodeId(2) });
    assert_eq!(rotate_for(&mut fleet, &[1, 2]), Effect::Unchanged);
    assert_eq!(rotate_for(&mut fleet, &[1]), Effect::Changed);
}

#[test]
fn new_setup_secret_raises_an_alert() {
    let mut fleet = Fleet::new(0, 0);
    fleet.run(Fleet::NODE, Command::IssueSetupSecret { setup_secret: Hash::of(b"new") });
    let alert = fleet.state().alerts().find(&(Kind::SetupSecretIssued, ObjectRef::Cluster)).expect("an alert");
    assert_eq!(alert.text, "A new setup secret was issued: at authority node 1");
}
