//! Adoption of a storage server by a cluster.

use std::{fs, sync::Arc, time::Duration};

use bursar_agent::{DirectoryError, Environment, issue};
use bursar_domain::{Hash, ServerId};
use bursar_net::{SystemClock, SystemEntropy};
use bursar_protocol::{Introduced, JoinResponse, PROBED_MAX, connection_string::LIFETIME_MS, secret::Secret};
use tokio::time::sleep;

use crate::support::*;

#[tokio::test(start_paused = true)]
async fn joining_server_answers_callers_with_its_connection_string() {
    let machine = Machine::new(&MemoryNetwork::default());
    let _joining = machine.start_joining().await;
    let _there = machine.listen("authority-1.example:4288").await;
    let (there, nowhere) = (control_of(1), control_of(2));
    let request = machine.introduce_request(machine.connection_string.secret.hash(), vec![nowhere.clone(), there.clone()]);
    let JoinResponse::Introduced(introduced) = machine.send(request).await else { panic!("the server did not introduce itself") };
    let Introduced { guid, program, certificate_request, probed, .. } = *introduced;
    assert_eq!((guid, program.version.as_str()), (machine.connection_string.guid, machine.connection_string.version.as_str()));
    assert_eq!(certificate_request.public_key().unwrap(), machine.connection_string.public_key.as_der());
    let results: Vec<_> = probed.into_iter().map(|probed| (probed.address, probed.outcome.is_reached())).collect();
    assert_eq!(results, [(nowhere, false), (there, true)], "in the order of the request");

    let too_many = machine.introduce_request(machine.connection_string.secret.hash(), vec![control_of(1); PROBED_MAX + 1]);
    assert!(matches!(machine.send(too_many).await, JoinResponse::Failed { .. }));
}

#[tokio::test(start_paused = true)]
async fn only_the_last_connection_string_is_accepted() {
    let machine = Machine::new(&MemoryNetwork::default());
    let _joining = machine.start_joining().await;
    let first = machine.connection_string.secret.hash();
    let wrong = Secret::new("another").hash();
    assert_eq!(machine.send(machine.introduce_request(wrong, Vec::new())).await, JoinResponse::Voided);
    assert!(matches!(machine.send(machine.introduce_request(first, Vec::new())).await, JoinResponse::Introduced(_)));
    let second = machine.issue().says.secret.hash();
    assert_eq!(machine.send(machine.introduce_request(first, Vec::new())).await, JoinResponse::Voided);
    assert!(matches!(machine.send(machine.introduce_request(second, Vec::new())).await, JoinResponse::Introduced(_)));
}

#[tokio::test(start_paused = true)]
async fn server_is_adopted_once_and_refusals_have_no_effect() {
    let (machine, other_machine) = (Machine::new(&MemoryNetwork::default()), Machine::new(&MemoryNetwork::default()));
    let cluster = Cluster::new(&machine.network);
    let joining = machine.start_joining().await;
    let membership = || cluster.membership(ME, &machine, nodes(&[1, 2]));

    let wrong_secret = machine.adopt_request_with(Hash([1; 32]), membership());
    assert_eq!(machine.send(wrong_secret).await, JoinResponse::Voided);
    let of_another_key = cluster.membership(ME, &other_machine, nodes(&[1]));
    let of_another_number = bursar_protocol::Membership { server: ServerId(9), ..membership() };
    let of_another_authority = bursar_protocol::Membership {
        ca_certificate: Cluster::new(&machine.network).membership(ME, &machine, nodes(&[1])).ca_certificate,
        ..membership()
    };
    let alone = cluster.membership(ME, &machine, nodes(&[]));
    for invalid in [of_another_key, of_another_number, of_another_authority, alone] {
        let answer = machine.send(machine.adopt_request(invalid)).await;
        assert!(matches!(answer, JoinResponse::Failed { .. }), "{answer:?}");
        assert!(machine.directory().membership(&machine.server()).unwrap().is_none(), "a refusal changes nothing");
        assert!(!machine.root().join("server.crt").exists(), "a refusal writes nothing");
    }

    assert_eq!(machine.send(machine.adopt_request(membership())).await, JoinResponse::Adopted);
    joining.ended().await.unwrap();
    let adopted = machine.directory().membership(&machine.server()).unwrap().unwrap();
    assert_eq!((adopted.cluster, adopted.server, adopted.authority), (CLUSTER, ME, nodes(&[1, 2])));

    let refused = issue(&machine.directory(), &server_program(), &SystemClock, &SystemEntropy::new()).unwrap_err();
    assert!(matches!(refused, DirectoryError::AlreadyMember(_)), "a member needs no connection string: {refused}");
}

#[tokio::test(start_paused = true)]
async fn joining_server_can_be_adopted_after_a_restart() {
    let machine = Machine::new(&MemoryNetwork::default());
    let cluster = Cluster::new(&machine.network);
    let introduced = machine.introduce_request(machine.connection_string.secret.hash(), Vec::new());
    let joining = machine.start_joining().await;
    assert!(matches!(machine.send(introduced.clone()).await, JoinResponse::Introduced(_)));
    drop(joining);
    let joining = machine.start_joining().await;
    assert!(matches!(machine.send(introduced).await, JoinResponse::Introduced(_)));
    let membership = cluster.membership(ME, &machine, nodes(&[1]));
    assert_eq!(machine.send(machine.adopt_request(membership)).await, JoinResponse::Adopted);
    joining.ended().await.unwrap();

    let mut node = cluster.node(1).await;
    let _running = machine.run().await;
    let (call, follow) = node.follower().await;
    assert_eq!((call.hello.from, call.hello.from_store), (Some(bursar_net::Member::server(ME.0)), machine.store()));
    assert_eq!(follow.since, None);
}

/// The environment of a machine whose connection string has expired.
fn expired_environment(machine: &Machine) -> Environment {
    let clock = TestClock::default();
    clock.set_ahead_ms(LIFETIME_MS + 1);
    Environment { clock: Arc::new(clock), ..machine.environment() }
}

#[tokio::test(start_paused = true)]
async fn expired_connection_string_is_refused() {
    let machine = Machine::new(&MemoryNetwork::default());
    let membership = Cluster::new(&machine.network).membership(ME, &machine, nodes(&[1]));
    let _joining = machine.start_joining_in(expired_environment(&machine)).await;
    let introduced = machine.introduce_request(machine.connection_string.secret.hash(), Vec::new());
    assert_eq!(machine.send(introduced).await, JoinResponse::Expired);
    assert_eq!(machine.send(machine.adopt_request(membership)).await, JoinResponse::Expired);
}

/// The disk is slow, the caller disconnects, and the string expires before the next attempt.
#[tokio::test(start_paused = true)]
async fn adoption_completes_without_its_caller() {
    let machine = Machine::new(&MemoryNetwork::default());
    let membership = Cluster::new(&machine.network).membership(ME, &machine, nodes(&[1]));
    let blocking = Arc::new(HeldBlocking::default());
    let clock = Arc::new(TestClock::default());
    let environment =
        Environment { blocking: Arc::clone(&blocking) as _, clock: Arc::clone(&clock) as _, ..machine.environment() };
    let joining = machine.start_joining_in(environment).await;

    // The first job reads the valid connection string.
    blocking.hold_after(1);
    let adoption = tokio::spawn(Machine::send_on(machine.connect().await, machine.adopt_request(membership)));
    within_an_hour(blocking.holds()).await;
    adoption.abort();
    clock.set_ahead_ms(LIFETIME_MS + 1);
    let introduced = machine.introduce_request(machine.connection_string.secret.hash(), Vec::new());
    let second_request = tokio::spawn(Machine::send_on(machine.connect().await, introduced));
    // Paused time advances only when all tasks are idle.
    sleep(Duration::from_secs(1)).await;
    assert!(machine.directory().membership(&machine.server()).unwrap().is_none());
    assert!(!second_request.is_finished(), "it must wait for the adoption");

    blocking.release();
    let answer = within_an_hour(second_request).await.unwrap();
    assert!(matches!(&answer, JoinResponse::Failed { detail } if detail.contains("already")), "{answer:?}");
    joining.ended().await.unwrap();
    assert!(machine.directory().membership(&machine.server()).unwrap().is_some());
}

/// A new string is issued after the check of this one and before the membership is written.
#[tokio::test(start_paused = true)]
async fn string_revoked_during_the_adoption_is_refused() {
    let machine = Machine::new(&MemoryNetwork::default());
    let membership = Cluster::new(&machine.network).membership(ME, &machine, nodes(&[1]));
    let blocking = Arc::new(HeldBlocking::default());
    let joining = machine.start_joining_in(Environment { blocking: Arc::clone(&blocking) as _, ..machine.environment() }).await;

    blocking.hold_after(1);
    let adoption = tokio::spawn(Machine::send_on(machine.connect().await, machine.adopt_request(membership.clone())));
    within_an_hour(blocking.holds()).await;
    let second = machine.issue().says.secret.hash();
    blocking.release();
    assert_eq!(within_an_hour(adoption).await.unwrap(), JoinResponse::Voided);
    assert!(machine.directory().membership(&machine.server()).unwrap().is_none(), "the new string must stay valid");

    // During an adoption no new string can be issued: the second caller must retry.
    let held = machine.directory().lock_connection_string().unwrap();
    let answer = machine.send(machine.adopt_request_with(second, membership.clone())).await;
    assert!(matches!(&answer, JoinResponse::Failed { detail } if detail.contains("try again")), "{answer:?}");
    drop(held);
    assert_eq!(machine.send(machine.adopt_request_with(second, membership)).await, JoinResponse::Adopted);
    joining.ended().await.unwrap();
}

/// The membership file was renamed, but the disk failed before reporting success: the next start may find it.
#[tokio::test(start_paused = true)]
async fn adoption_with_unknown_result_can_be_repeated_late() {
    let machine = Machine::new(&MemoryNetwork::default());
    let membership = Cluster::new(&machine.network).membership(ME, &machine, nodes(&[1]));
    let joining = machine.start_joining_in(expired_environment(&machine)).await;
    fs::write(machine.root().join("membership.toml"), "").unwrap();

    assert_eq!(machine.send(machine.adopt_request_with(Hash([1; 32]), membership.clone())).await, JoinResponse::Voided);
    let introduced = machine.introduce_request(machine.connection_string.secret.hash(), Vec::new());
    assert!(matches!(machine.send(introduced).await, JoinResponse::Introduced(_)));
    assert_eq!(machine.send(machine.adopt_request(membership)).await, JoinResponse::Adopted);
    joining.ended().await.unwrap();
    assert!(machine.directory().membership(&machine.server()).unwrap().is_some());
}
