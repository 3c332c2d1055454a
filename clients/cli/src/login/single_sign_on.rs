//! The person signs in at the identity provider while the command waits: in any browser with the device flow, or in one on this
//! machine.

mod browser;

use std::time::Duration;

use bursar_domain::identity_provider::Cause;
use bursar_wire::{
    Client, ClientError, Secret,
    client::Change,
    objects::NamedObject,
    problem::code,
    single_sign_on::{
        AuthorizationDetails, AuthorizationResult, FinishAuthorization, PendingAuthorization, SignInOptions, StartAuthorization,
    },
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

/// Providers compare the whole redirect URI, so the port must be known in advance.
const BROWSER_PORT: u16 = 4290;
const BROWSER_HINT: &str = "if the provider blocks the device flow, repeat the command with --browser";

#[derive(Clone, Copy)]
pub(crate) enum Flow {
    Device,
    Browser { port: u16 },
}

impl Flow {
    /// The flow for the option `--browser[=PORT]`.
    pub(crate) fn of(browser: Option<Option<u16>>) -> Self {
        browser.map_or(Self::Device, |port| Self::Browser { port: port.unwrap_or(BROWSER_PORT) })
    }
}

/// The redirect URI of the flow for a browser. Each provider has its own, as in the console.
fn redirect_uri(port: u16, provider: u64) -> String {
    format!("http://localhost:{port}/callback/{provider}")
}

pub(crate) fn default_redirect_uri(provider: u64) -> String {
    redirect_uri(BROWSER_PORT, provider)
}

/// Starts a session and returns its secret. `wanted` is the ID or name of a provider.
pub(super) async fn sign_in(client: &Client, wanted: Option<&str>, flow: Flow, console: &mut Console) -> Result<Secret, Failure> {
    let SignInOptions { providers } = client.get("session/options", &serde_json::Map::new()).await?.json()?;
    let details = authorize(client, "session/authorize", choose(&providers, wanted)?, flow, console).await?;
    super::secret_of(details.result.session)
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
    flow: Flow,
    console: &mut Console,
) -> Result<AuthorizationDetails, Failure> {
    match flow {
        Flow::Device => authorize_device(client, path, provider, console).await,
        Flow::Browser { port } => browser::authorize(client, path, provider, port, console).await,
    }
}

async fn authorize_device(
    client: &Client,
    path: &str,
    provider: u64,
    console: &mut Console,
) -> Result<AuthorizationDetails, Failure> {
    let start = StartAuthorization { provider, redirect_uri: None };
    let started = client.post(path, &start, Change::default()).await;
    if let Err(ClientError::Problem { problem, .. }) = &started
        && problem.detail.contains(&Cause::ClientRefused.to_string())
    {
        console.eprintln(BROWSER_HINT)?;
    }
    let pending: PendingAuthorization = started?.json()?;
    let code = pending.user_code.unwrap_or_default();
    console.eprintln(&format!("open {} in a browser\nenter or confirm the code {code} there, and sign in", pending.url))?;
    // Entra ID refuses only in the browser, while the polls continue.
    console.eprintln(BROWSER_HINT)?;
    let mut interval = Duration::from_secs(pending.interval_seconds.unwrap_or(SLOW_DOWN.as_secs()));
    let expiry = Instant::now() + Duration::from_secs(pending.expires_in_seconds);
    let (poll, mut has_warned) = (FinishAuthorization::poll(provider, pending.authorization), false);
    // The authority ends the loop: it refuses an expired authorization.
    loop {
        sleep(interval).await;
        match client.post("session/finish", &poll, Change::default()).await {
            Ok(answer) => {
                let details: AuthorizationDetails = answer.json()?;
                let AuthorizationResult { session: None, test: None, slow_down } = details.result else { return Ok(details) };
                interval += SLOW_DOWN * u32::from(slow_down);
            }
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
