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

#[tokio::test(start_paused = true)]
async fn home_decides_about_a_credential_of_an_unknown_key() {
    let home = Server::start().await;
    let mut terms = terms(HOME, Access::Backup);
    terms.credentials[0].secret = secret_of_new_key(1).hash();
    home.terms.store(terms).await.unwrap();

    assert_eq!(authenticate(&home, secret_of_new_key(1)).await, Ok(()));
    assert_eq!(authenticate(&home, secret_of_new_key(2)).await, Err(Code::TicketInvalid));
}

#[tokio::test(start_paused = true)]
async fn only_an_unknown_key_needs_the_home() {
    let without_terms = Server::start().await;
    let incomplete = RepositorySecret::new(secret().as_str()[..60].to_owned());
    let began = Instant::now();

    assert_eq!(authenticate(&without_terms, secret()).await, Ok(()));
    assert_eq!(authenticate(&without_terms, incomplete).await, Err(Code::TicketInvalid));
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert_eq!(authenticate(&without_terms, secret_of_new_key(1)).await, Err(Code::ServerBusy));
    assert_eq!(began.elapsed(), Duration::from_secs(10));
}
