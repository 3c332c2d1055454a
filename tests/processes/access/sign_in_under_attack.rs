//! Guesses a user's password at all nodes while the leader is killed: the log stays short, and the user can still sign in.

use std::{
    iter::successors,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use bursar_domain::user::SignInFailures;
use bursar_testing::scaled;
use bursar_wire::{
    Password,
    access::GrantRequest,
    client::{Change, Client, ClientConfig, ClientError},
    problem::code,
    session::{SignIn, StartedSession},
    users::CreateUser,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::support::{
    Fleet,
    storage::suppress_node_down_alerts,
    traffic::{journal_of, settled},
    until, within_timeout,
};

const USER: &str = "vera";
const PASSWORD: &str = "correct horse battery";
/// The built-in role that sees everything.
const AUDITOR: u64 = 5;
/// The number of clients that guess at the same time, spread over all nodes.
const ATTACKERS: usize = 6;
/// The time to sign in, in addition to the maximum delay after failures.
const MARGIN: Duration = Duration::from_secs(15);
/// The maximum growth of the Raft log: reports of failures, elections and the session.
const LOG_ENTRIES_MAX: u64 = 100;

/// The number of wrong passwords that the nodes answer.
fn attempts() -> u32 {
    scaled(2_000, 10_000)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: runs in make test-full"]
async fn user_signs_in_after_thousands_of_wrong_passwords() {
    let mut fleet = Fleet::start();
    suppress_node_down_alerts(&fleet).await;
    let user = CreateUser {
        name: USER.into(),
        email: None,
        password: Some(Password::new(PASSWORD)),
        grants: vec![GrantRequest { role: AUDITOR, site: None, destination: None }],
        enabled: true,
    };
    fleet.client().post("users", &user, Change::default()).await.expect("a user");
    let revision = settled(&fleet).await;
    let log_index = last_log_index(&fleet).await;

    let began = Instant::now();
    let answered = Arc::new(AtomicU32::new(0));
    let mut attackers = JoinSet::new();
    for number in 0..ATTACKERS {
        let client = fleet.client_with(&fleet.ids_from(number), without_token);
        attackers.spawn(guess(client, Arc::clone(&answered)));
    }
    until("half of the attempts are answered", async || (answered.load(Ordering::Relaxed) >= attempts() / 2).then_some(())).await;
    let leader = fleet.leader().await;
    fleet.kill(leader);
    let mut checked = 0;
    while let Some(ended) = within_timeout("the attack ends", attackers.join_next()).await {
        checked += ended.expect("no client panics");
    }
    println!("{} attempts in {:.1?}, {checked} passwords checked", attempts(), began.elapsed());

    let began = Instant::now();
    let delay_max = Duration::from_millis(SignInFailures::DELAY_MS_MAX);
    let client = fleet.client_with(&fleet.running(), without_token);
    let session = timeout(delay_max + MARGIN, sign_in_after_delay(&client)).await.expect("the user signs in after the delay");
    println!("signed in after {:.1?}", began.elapsed());
    let secret = session.secret.expect("the response contains the secret");
    for id in fleet.running() {
        let client = fleet.client_with(&[id], |config| ClientConfig { token: Some(secret.clone()), ..config });
        client.get("sites", &()).await.unwrap_or_else(|error| panic!("node {id} must accept the session: {error}"));
    }

    settled(&fleet).await;
    let added = last_log_index(&fleet).await - log_index;
    assert!(added <= LOG_ENTRIES_MAX, "the Raft log has {added} new entries");
    let mut journal = journal_of(&fleet, fleet.running()[0]).await;
    journal.retain(|line| line.revision > revision);
    let (reports, others): (Vec<_>, Vec<_>) = journal.into_iter().partition(|line| line.kind == "user.sign_in_failed");
    let reports_max = fleet.ids().len() * reports_max(checked);
    println!("{added} log entries, {} of at most {reports_max} reports of failures", reports.len());
    assert!((1..=reports_max).contains(&reports.len()), "{checked} failures, at most {reports_max} reports: {reports:#?}");
    assert!(others.iter().all(|line| line.kind == "token.signed_in"), "only failures and the session: {others:#?}");
}

/// Sends wrong passwords until the nodes have answered enough of all clients. Returns how many were checked. The others were
/// rejected at once.
async fn guess(client: Client, answered: Arc<AtomicU32>) -> u32 {
    let mut checked = 0;
    while answered.load(Ordering::Relaxed) < attempts() {
        match sign_in(&client, "a wrong password").await {
            Ok(_) => panic!("a wrong password was accepted"),
            Err(ClientError::Problem { problem, .. }) if problem.status == 401 => checked += 1,
            Err(ClientError::Problem { problem, .. }) if problem.code == code::SIGN_IN_DELAYED => {}
            // The leader was killed.
            Err(_) => continue,
        }
        answered.fetch_add(1, Ordering::Relaxed);
    }
    checked
}

/// Signs in with the right password, and waits as long as the nodes require.
async fn sign_in_after_delay(client: &Client) -> StartedSession {
    loop {
        match sign_in(client, PASSWORD).await {
            Ok(session) => return session,
            Err(ClientError::Problem { problem, .. }) if problem.code == code::SIGN_IN_DELAYED => {
                let seconds = problem.retry_after_seconds.expect("a delay has an end");
                sleep(Duration::from_secs(seconds)).await;
            }
            Err(error) => panic!("the right password must be accepted: {error}"),
        }
    }
}

async fn sign_in(client: &Client, password: &str) -> Result<StartedSession, ClientError> {
    let request = SignIn { user: USER.into(), password: Password::new(password), cookie: false };
    client.post("session", &request, Change::default()).await?.json()
}

fn without_token(config: ClientConfig) -> ClientConfig {
    ClientConfig { token: None, ..config }
}

/// The maximum number of records with which a node reports this many failures. The first has the failures without a delay, and
/// each later one at least as many as all before it.
fn reports_max(failures: u32) -> usize {
    successors(Some(SignInFailures::FREE), |total| total.checked_mul(2)).take_while(|total| *total <= failures).count()
}

/// The index of the last entry in the leader's Raft log.
async fn last_log_index(fleet: &Fleet) -> u64 {
    let leader = fleet.leader().await;
    until("the leader reports its log", async || fleet.status_of(leader).await?.node.last_log_index).await
}
