//! The device flow: the person signs in at the identity provider in any browser, while the command waits.

use std::time::Duration;

use bursar_wire::{
    Client, ClientError, Secret,
    client::Change,
    objects::NamedObject,
    problem::code,
    single_sign_on::{AuthorizationResult, FinishAuthorization, PendingAuthorization, SignInOptions, StartAuthorization},
};
use tokio::time::{Instant, sleep};

use crate::{
    Console,
    commands::grants::refers_to,
    failure::{Exit, Failure},
    session::polling::is_temporary,
};

/// What the standard adds to the interval when a provider asks to slow down.
const SLOW_DOWN: Duration = Duration::from_secs(5);

/// Starts a session and returns its secret. `wanted` is the ID or name of a provider.
pub(super) async fn sign_in(client: &Client, wanted: Option<&str>, console: &mut Console) -> Result<Secret, Failure> {
    let SignInOptions { providers } = client.get("session/options", &serde_json::Map::new()).await?.json()?;
    let result = authorize(client, "session/authorize", choose(&providers, wanted)?, console).await?;
    super::secret_of(result.session)
}

fn choose(providers: &[NamedObject], wanted: Option<&str>) -> Result<u64, Failure> {
    let failure = match (providers, wanted) {
        ([], _) => Failure::new(Exit::NotFound, "The cluster has no enabled identity provider.", "bursar login --user NAME"),
        ([only], None) => return Ok(only.id),
        (_, None) => Failure::usage("There are several identity providers: name one.", "bursar login --sso PROVIDER"),
        (_, Some(wanted)) => match providers.iter().find(|provider| refers_to(wanted, provider)) {
            Some(provider) => return Ok(provider.id),
            None => Failure::new(
                Exit::NotFound,
                format!("No enabled identity provider is called “{wanted}”."),
                "bursar login --sso PROVIDER",
            ),
        },
    };
    Err(Failure { details: providers.iter().filter_map(|provider| provider.name.clone()).collect(), ..failure })
}

/// Starts a sign-in or a test at `path`, and waits until the person has finished it.
pub(crate) async fn authorize(
    client: &Client,
    path: &str,
    provider: u64,
    console: &mut Console,
) -> Result<AuthorizationResult, Failure> {
    let start = StartAuthorization { provider, redirect_uri: None };
    let pending: PendingAuthorization = client.post(path, &start, Change::default()).await?.json()?;
    let code = pending.user_code.unwrap_or_default();
    console.eprintln(&format!("open {} in a browser\nenter or confirm the code {code} there, and sign in", pending.url))?;
    let mut interval = Duration::from_secs(pending.interval_seconds.unwrap_or(SLOW_DOWN.as_secs()));
    let expiry = Instant::now() + Duration::from_secs(pending.expires_in_seconds);
    let (poll, mut has_warned) = (FinishAuthorization::poll(provider, pending.authorization), false);
    // The authority ends the loop: it refuses an expired authorization.
    loop {
        sleep(interval).await;
        match client.post("session/finish", &poll, Change::default()).await {
            Ok(answer) => match answer.json()? {
                AuthorizationResult { session: None, test: None, slow_down } => interval += SLOW_DOWN * u32::from(slow_down),
                result => return Ok(result),
            },
            Err(error) if may_pass(&error) && Instant::now() < expiry => {
                if !std::mem::replace(&mut has_warned, true) {
                    console.eprintln(&format!("warning: {error}; retrying"))?;
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
}

fn may_pass(error: &ClientError) -> bool {
    is_temporary(error) || matches!(error, ClientError::Problem { problem, .. } if problem.code == code::PROVIDER_UNREACHABLE)
}
