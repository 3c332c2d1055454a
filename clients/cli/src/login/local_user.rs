//! Logging in with a password, and with a second factor.

use bursar_net::{SystemEntropy, TotpKey};
use bursar_wire::{
    Client, ClientError, Secret,
    client::Change,
    session::{NewSecondFactor, SignInWithCode, StartedSession},
};

use crate::{
    Console,
    advice::{CODE_REQUIRED, SECOND_FACTOR_REQUIRED},
    failure::{Failure, Next},
};

const APP_CODE: &str = "Code that the app shows:";

/// Starts a session and returns its secret. On a terminal, it asks for what the authority misses.
pub(super) async fn sign_in(
    client: &Client,
    mut request: SignInWithCode,
    sets_up: bool,
    console: &mut Console,
) -> Result<Secret, Failure> {
    if sets_up {
        request.new_second_factor = Some(set_up(&request.user, console)?);
    }
    let started: StartedSession = loop {
        // A code works once, so a repetition after a lost response would be refused as a wrong one.
        let response = match request.code.is_some() || request.new_second_factor.is_some() {
            true => client.post_once("session", &request, Change::default()).await,
            false => client.post("session", &request, Change::default()).await,
        };
        match response {
            Err(ClientError::Problem { problem, .. })
                if console.interactive && problem.code == CODE_REQUIRED && request.code.is_none() =>
            {
                let question =
                    if sets_up { "Code of the former second factor, or a recovery code:" } else { "Code, or a recovery code:" };
                request.code = Some(ask(question, console)?);
            }
            Err(ClientError::Problem { problem, .. }) if console.interactive && problem.code == SECOND_FACTOR_REQUIRED => {
                console.eprintln("this cluster requires a second factor")?;
                request.new_second_factor = Some(set_up(&request.user, console)?);
            }
            // The app has the key already, so a typing error must not replace it.
            Err(ClientError::Problem { problem, .. })
                if problem.errors.iter().any(|error| error.pointer == "/new_second_factor/code") =>
            {
                console.eprintln("the code does not match the key; check the clock of the device")?;
                if let Some(new) = &mut request.new_second_factor {
                    new.code = ask(APP_CODE, console)?;
                }
            }
            answer => break answer?.json()?,
        }
    };
    // Shown first, because a later step of the login can fail.
    if let Some(codes) = &started.recovery_codes {
        let codes = codes.iter().map(|code| format!("  {}", code.expose())).collect::<Vec<_>>().join("\n");
        console.eprintln(&format!(
            "keep these recovery codes in a safe place; each works once, and they are not shown again:\n{codes}"
        ))?;
    }
    super::secret_of(Some(started))
}

fn set_up(user: &str, console: &mut Console) -> Result<NewSecondFactor, Failure> {
    let key = TotpKey::generate(&SystemEntropy::new());
    console.eprintln(&format!("add this key to an authenticator app: {}\nor use this link: {}", key.expose(), key.uri(user)))?;
    Ok(NewSecondFactor { key: Secret::new(key.expose()), code: ask(APP_CODE, console)? })
}

fn ask(question: &str, console: &mut Console) -> Result<Secret, Failure> {
    let code = Secret::pasted(&console.ask(question)?);
    if code.expose().is_empty() { Err(Failure::usage("No code was entered.", Next::Help)) } else { Ok(code) }
}
