//! Output of the demo when it is ready, as text or JSON.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use bursar_net::shell::quoted_path;
use bursar_wire::Credentials;
use serde::Serialize;

use super::{
    console_user::ConsoleUser,
    credentials,
    fleet::Fleet,
    process::{Addresses, Description, Process},
    program,
    role::Role,
    sample::Sample,
};

/// The line of JSON for scripts.
#[derive(Serialize)]
struct Ready<'r> {
    url: &'r str,
    urls: &'r [String],
    token: &'r str,
    credentials: PathBuf,
    console: String,
    console_user: Option<&'r str>,
    console_password: Option<&'r str>,
    processes: Vec<Description<'r>>,
}

/// Prints the JSON output.
pub fn print_json(folder: &Path, credentials: &Credentials, user: Option<&ConsoleUser>, processes: &[Process]) {
    let ready = Ready {
        url: &credentials.url,
        urls: &credentials.urls,
        token: credentials.token.expose(),
        credentials: credentials::file(folder),
        console: console_url(credentials),
        console_user: user.map(|user| user.name.as_str()),
        console_password: user.map(|user| user.password.expose()),
        processes: processes.iter().map(Process::describe).collect(),
    };
    println!("{}", serde_json::to_string(&ready).expect("the description can be written as JSON"));
    // A reader may close the pipe after the first line.
    let _ = io::stdout().flush();
}

/// Prints the text output, with commands that can be copied.
pub fn print_welcome(folder: &Path, credentials: &Credentials, fleet: &Fleet) {
    let (user, processes, store_points) = (fleet.console_user(), fleet.processes(), fleet.store_points());
    let of_role = |role| processes.iter().filter(|process| process.instance().role == role).count();
    let (nodes, servers) = (of_role(Role::Authority), of_role(Role::StorageServer));
    println!(
        "
Bursar is ready: {nodes} authority nodes{with_storage}.

{processes}
  URL          {url}
  token        {token}
  credentials  {file}

Open in a browser:

  console      {console}
{sign_in}

Try in another terminal:

  export BURSAR_URL={urls}
  export BURSAR_TOKEN_FILE={token_file}

{commands}
{sample}To save the credentials for all terminals, instead of the two exports:

  {program} login --context demo --credentials-file {file}

Ctrl-C stops the demo. The next start continues with its data.",
        with_storage = with_storage(servers, store_points),
        processes = in_columns(processes.iter().map(|process| [process.instance().to_string(), process_details(process)])),
        url = credentials.url,
        console = console_url(credentials),
        sign_in = sign_in(user),
        urls = credentials.urls.join(","),
        token = credentials.token.expose(),
        token_file = quoted_path(&credentials::token_file(folder)),
        file = quoted_path(&credentials::file(folder)),
        commands = in_columns(to_try(folder, servers > 0)),
        sample = fleet.sample().map(Sample::instructions).unwrap_or_default(),
        program = program(),
    );
}

fn console_url(credentials: &Credentials) -> String {
    format!("{}/console/", credentials.url)
}

/// The lines that say how to sign in to the console.
fn sign_in(user: Option<&ConsoleUser>) -> String {
    match user {
        Some(ConsoleUser { name, password }) => format!("  user         {name}\n  password     {}", password.expose()),
        None => "  user         one of your own; `bursar user add` creates one".to_owned(),
    }
}

/// Describes the storage. Operators may have removed or added servers and store points.
fn with_storage(servers: usize, store_points: usize) -> String {
    let some = |count, what| match count {
        1 => format!("1 {what}"),
        count => format!("{count} {what}s"),
    };
    match servers {
        0 => String::new(),
        servers => format!(" and {} with {}", some(servers, "storage server"), some(store_points, "store point")),
    }
}

/// The pid, ports and log file of a process.
fn process_details(process: &Process) -> String {
    let ports = match process.addresses() {
        Addresses::Authority { api, peer, control } => {
            format!("API {}, peer {}, control {}", port_of(api), peer.port(), control.port())
        }
        Addresses::StorageServer { peer, transfer, control } => {
            format!("peer {}, transfer {}, control {}", peer.port(), transfer.port(), control.port())
        }
    };
    format!("pid {}, {ports}, {}", process.pid(), process.instance().log().display())
}

/// The port of a URL without a path.
fn port_of(api: &str) -> &str {
    api.rsplit_once(':').map_or(api, |(_, port)| port)
}

/// Example commands with their descriptions.
fn to_try(folder: &Path, has_storage: bool) -> Vec<[String; 2]> {
    let storage = [("server list", "list storage servers and their status"), ("store-point list", "list store points")];
    let first = [("status", "show the cluster status"), ("destination list", "list destinations")];
    let last = [
        ("destination add --site 2 Archive", "add a destination"),
        ("event watch", "follow all events"),
        ("cluster transfer-leadership --yes", "move leadership to another node"),
    ];
    let rehearsal = format!("demo --rehearse-upgrade --dir {}", quoted_path(folder));
    let commands = first.into_iter().chain(storage.into_iter().filter(|_| has_storage)).chain(last);
    let commands = commands.chain([(rehearsal.as_str(), "upgrade all machines to a copy of this version")]);
    commands.map(|(arguments, does)| [format!("{} {arguments}", program()), does.to_owned()]).collect()
}

/// Formats lines in two columns.
fn in_columns(lines: impl IntoIterator<Item = [String; 2]>) -> String {
    let lines: Vec<_> = lines.into_iter().collect();
    let width = lines.iter().map(|[left, _]| left.chars().count()).max().unwrap_or_default();
    lines.iter().map(|[left, right]| format!("  {left:width$}  {right}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_message_counts_servers_and_store_points() {
        assert_eq!(with_storage(0, 0), "");
        assert_eq!(with_storage(2, 2), " and 2 storage servers with 2 store points");
        assert_eq!(with_storage(1, 0), " and 1 storage server with 0 store points");
    }

    #[test]
    fn storage_commands_are_shown_only_with_storage_servers() {
        let commands = |has_storage| in_columns(to_try(Path::new("demo-data"), has_storage));
        assert!(commands(true).contains("store-point list") && !commands(false).contains("store-point list"));
        assert_eq!(commands(true).lines().count(), commands(false).lines().count() + 2);
    }
}
