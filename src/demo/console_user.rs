//! The user who signs in to the demo's console. Its password is stored in the demo's directory, readable only by its owner.

use std::path::Path;

use bursar_domain::{Level, hash::hex, role::SYSTEM_ADMINISTRATOR};
use bursar_net::{DiskFiles, Entropy, FileError, Files, SystemEntropy};
use bursar_wire::{
    Password,
    access::GrantRequest,
    client::{Change, Client, ClientError},
    query::ListQuery,
    status::Version,
    users::{CreateUser, User},
};
use serde::{Deserialize, Serialize};

use super::DemoError;

const NAME: &str = "admin";
const FILE: &str = "console-user.json";
const FILE_BYTES_MAX: usize = 4 * 1024;
/// Random bytes in the password.
const PASSWORD_BYTES: usize = 12;

/// What the console asks for.
pub struct ConsoleUser {
    pub name: String,
    /// The password that the demo has set. The user may have changed it.
    pub password: Password,
}

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    password: Password,
    /// `None` until the user is created.
    id: Option<u64>,
}

/// Creates the user once. `None` if it was removed or disabled, or cannot be created.
pub async fn ensure(folder: &Path, client: &Client) -> Result<Option<ConsoleUser>, DemoError> {
    match find_or_create(&folder.join(FILE), client).await {
        // An operator has replaced the demo's token with one that may not manage users.
        Err(DemoError::Client(ClientError::Problem { problem, .. })) if problem.status == 403 => Ok(None),
        result => result,
    }
}

async fn find_or_create(file: &Path, client: &Client) -> Result<Option<ConsoleUser>, DemoError> {
    let version: Version = client.get("version", &()).await?.json()?;
    if Level(version.level) < Level::THIRD {
        return Ok(None);
    }
    let stored = read(file)?;
    let filter = stored.as_ref().and_then(|stored| stored.id).map_or_else(|| format!("name={NAME}"), |id| format!("id={id}"));
    let found = client.page::<User>("users", &ListQuery { filter: Some(filter), ..ListQuery::default() }).await?.items.pop();
    let (user, password) = match (found, stored) {
        (Some(user), Some(Stored { password, .. })) => (user, password),
        // An operator has given the name to another user, or removed the demo's user.
        (Some(_), None) | (None, Some(Stored { id: Some(_), .. })) => return Ok(None),
        (None, _) => create(file, client).await?,
    };
    write(file, &password, Some(user.id))?;
    Ok(user.enabled.then_some(ConsoleUser { name: user.name, password }))
}

async fn create(file: &Path, client: &Client) -> Result<(User, Password), DemoError> {
    let mut random = [0; PASSWORD_BYTES];
    SystemEntropy::new().fill(&mut random);
    let password = Password::new(&hex::encode(&random));
    // Stored first, so that an interrupted start leaves no user with an unknown password.
    write(file, &password, None)?;
    let grants = vec![GrantRequest { role: SYSTEM_ADMINISTRATOR.0, site: None, destination: None }];
    let request = CreateUser { name: NAME.into(), email: None, password: Some(password.clone()), grants, enabled: true };
    Ok((client.post("users", &request, Change::default()).await?.json()?, password))
}

/// A damaged file counts as missing: the demo works without the user.
fn read(file: &Path) -> Result<Option<Stored>, FileError> {
    match DiskFiles.read_private_text(file, FILE_BYTES_MAX) {
        Ok(text) => Ok(serde_json::from_str(&text).ok()),
        Err(FileError::NotFound { .. }) => Ok(None),
        Err(other) => Err(other),
    }
}

fn write(file: &Path, password: &Password, id: Option<u64>) -> Result<(), FileError> {
    let json = serde_json::to_vec_pretty(&Stored { password: password.clone(), id }).expect("the user can be written as JSON");
    DiskFiles.write_atomic(file, &json)
}
