//! The first administrator: a token for the command line, and a user for the web console.

use std::path::{Path, PathBuf};

use bursar_cli::{CommandEnvironment, saved_logins};
use bursar_domain::{hash::hex, role::SYSTEM_ADMINISTRATOR};
use bursar_net::FileError;
use bursar_wire::{
    ClientError, Password, Secret,
    access::GrantRequest,
    client::{Change, Client, ClientConfig, NodeUrl},
    query::{ListQuery, ReadQuery},
    tokens::{IssueToken, IssuedToken},
    users::{CreateUser, User},
};

use super::{Machine, SetupError};

const SETUP_SECRET_FILE: &str = "setup-secret";
/// The node deletes its file as soon as the secret is used. With this copy, an interrupted command gets the same token again.
const SECRET_COPY_FILE: &str = "setup-secret.in-use";
const PASSWORD_FILE: &str = "first-password";
const SECRET_BYTES_MAX: usize = 1024;

pub(super) struct Login {
    pub client: Client,
    /// The name of the context with the token.
    pub context: String,
}

/// Uses a saved context, or else the setup secret.
pub(super) async fn log_in(machine: &Machine<'_>, url: &NodeUrl) -> Result<Login, SetupError> {
    let environment = CommandEnvironment::real();
    let parts = machine.client_parts()?;
    let client_with = |token| Client::new(ClientConfig::new(vec![url.clone()], token), parts.clone())?.waiting_for_quorum();
    let copy = machine.node.directory.join(SECRET_COPY_FILE);

    for (context, token) in saved_logins::tokens_for(&environment, url).map_err(SetupError::Context)? {
        let client = client_with(Some(token))?;
        match client.get("whoami", &ReadQuery::default()).await {
            Ok(_) => {
                remove(machine, &copy)?;
                return Ok(Login { client, context });
            }
            // It belongs to an earlier cluster at this address, or has ended.
            Err(ClientError::Problem { problem, .. }) if problem.status == 401 => {}
            Err(error) => return Err(error.into()),
        }
    }

    let not_logged_in = || SetupError::NotLoggedIn { url: url.to_string(), ca_file: machine.ca_file() };
    let secret = read(machine, &machine.node.directory.join(SETUP_SECRET_FILE))?.or(read(machine, &copy)?);
    let secret = secret.ok_or_else(not_logged_in)?;
    machine.world.files.write_atomic(&copy, secret.expose().as_bytes())?;
    let change = Change { request_id: Some(format!("setup-{}", &secret.hash().to_string()[..16])), ..Change::default() };
    let request = IssueToken {
        name: "first administrator".into(),
        expires_at: None,
        setup_secret: Some(secret),
        service: false,
        grants: None,
    };
    let token = match client_with(None)?.post("tokens", &request, change).await {
        Err(ClientError::Problem { problem, .. }) if matches!(problem.status, 401 | 403) => return Err(not_logged_in()),
        answer => answer?.json::<IssuedToken>()?.secret,
    };
    let context = saved_logins::add(&environment, url, &machine.ca_file(), token.clone()).map_err(SetupError::Context)?;
    remove(machine, &copy)?;
    eprintln!("created the first administrator, and saved its token in the context “{context}”");
    Ok(Login { client: client_with(Some(token))?, context })
}

/// Creates a user with a random password, unless the cluster has or had users. Returns the file of the password if it exists.
pub(super) async fn ensure_user(machine: &Machine<'_>, client: &Client, name: &str) -> Result<Option<PathBuf>, SetupError> {
    let file = machine.node.directory.join(PASSWORD_FILE);
    for filter in ["present=true", "present=false"] {
        let query = ListQuery { filter: Some(filter.into()), limit: Some(1), ..ListQuery::default() };
        if let Some(first) = client.page::<User>("users", &query).await?.items.pop() {
            return Ok((first.present && first.name == name && machine.world.files.exists(&file)?).then_some(file));
        }
    }
    // The file comes first, so that an interruption leaves no user with an unknown password.
    let password = match read(machine, &file)? {
        Some(stored) => stored.expose().to_owned(),
        None => hex::encode(&machine.world.entropy.array::<12>()),
    };
    machine.world.files.write_atomic(&file, format!("{password}\n").as_bytes())?;
    let grants = vec![GrantRequest { role: SYSTEM_ADMINISTRATOR.0, site: None, destination: None }];
    let request = CreateUser { name: name.into(), email: None, password: Some(Password::new(&password)), grants, enabled: true };
    client.post("users", &request, Change::default()).await?;
    eprintln!("created the user “{name}”");
    Ok(Some(file))
}

fn read(machine: &Machine<'_>, file: &Path) -> Result<Option<Secret>, FileError> {
    match machine.world.files.read_private_text(file, SECRET_BYTES_MAX) {
        Ok(text) => Ok(Some(Secret::pasted(&text))),
        Err(FileError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

fn remove(machine: &Machine<'_>, file: &Path) -> Result<(), FileError> {
    if machine.world.files.exists(file)? { machine.world.files.remove(file) } else { Ok(()) }
}
