//! Credentials whose signature a server cannot verify.

use super::*;

/// The servers know only the key of `signer(1)`.
fn secret_of_new_key(random: u8) -> RepositorySecret {
    RepositorySecret::issue(&signer(2), NAME, DestinationId(1), [random; 32])
}

async fn authenticate(server: &Server, secret: RepositorySecret) -> Result<(), Code> {
    let request = RepositoryRequest { repository: NAME, secret, operation: RepositoryOperation::List(Snapshots) };
    server.repositories.authenticate(&request).await.map_err(|refusal| refusal.code)
}

/// Only the home has learned of the credential with `secret_of_new_key(1)`.
struct Outage {
    home: Server,
    cut_off: Server,
}

impl Outage {
    async fn begin() -> Self {
        let home = Server::start().await;
        let mut terms = terms(HOME, Access::Backup);
        terms.credentials[0].secret = secret_of_new_key(1).hash();
        home.terms.store(terms).await.unwrap();
        let cut_off = home.start_other(ROUTE.to).await;
        *cut_off.projection.reachable_peers.lock().unwrap() = Some(vec![HOME.server]);
        Self { home, cut_off }
    }
}

#[tokio::test(start_paused = true)]
async fn home_decides_about_a_credential_of_an_unknown_key() {
    let Outage { home, cut_off } = Outage::begin().await;
    for server in [&home, &cut_off] {
        assert_eq!(authenticate(server, secret_of_new_key(1)).await, Ok(()));
        assert_eq!(authenticate(server, secret_of_new_key(2)).await, Err(Code::TicketInvalid));
    }
}

#[tokio::test(start_paused = true)]
async fn credential_of_an_unknown_key_gets_its_turn_after_garbage() {
    let outage = Outage::begin().await;
    let secrets = (1..=9).rev().map(secret_of_new_key);

    let mut outcomes = futures_util::future::join_all(secrets.map(|secret| authenticate(&outage.cut_off, secret))).await;

    assert_eq!(outcomes.pop(), Some(Ok(())));
    assert_eq!(outcomes, [Err(Code::TicketInvalid); 8]);
}

#[tokio::test(start_paused = true)]
async fn unknown_key_is_wrong_if_the_authority_responds() {
    let without_terms = Server::start().await;
    let incomplete = RepositorySecret::new(secret().as_str()[..60].to_owned());
    assert_eq!(authenticate(&without_terms, secret_of_new_key(1)).await, Err(Code::TicketInvalid));

    *without_terms.projection.reachable_peers.lock().unwrap() = Some(Vec::new());

    assert_eq!(authenticate(&without_terms, secret_of_new_key(1)).await, Err(Code::ServerBusy));
    assert_eq!(authenticate(&without_terms, secret()).await, Ok(()));
    assert_eq!(authenticate(&without_terms, incomplete).await, Err(Code::TicketInvalid));
}
