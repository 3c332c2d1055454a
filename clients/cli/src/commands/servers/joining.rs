//! Adds a machine to the cluster by its connection string.

use std::{
    fmt::Display,
    fs,
    io::{self, BufRead},
    path::PathBuf,
};

use bursar_wire::{
    Client, ConnectionString, ConnectionStringError, Secret,
    connection_string::TEXT_BYTES_MAX,
    destinations::Destination,
    durations,
    servers::{AddServer, InspectServer, Inspection, MAINTENANCE_SECONDS_MAX, ReplaceServer, Server},
    text::{self, TextError},
};
use clap::Args;

use super::views;
use crate::{
    Console,
    failure::{Exit, Failure, Next},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions},
    session::{Confirmation, Session},
};

/// The consequence of not adding a machine after all: its identity is never accepted again.
pub(in crate::commands) const REINIT_REQUIRED: &str = "its machine must be initialised again before it can be added";
/// How to add such a machine again.
pub(in crate::commands) const REINIT_HINT: &str = "to add the machine again, run `bursar storage-server init` there with an empty \
                                              data directory and use the new connection string";

/// The source of a connection string. The string contains a single-use secret, and other users of the machine can read command
/// line arguments. `bursar server inspect` does not use the secret up.
#[derive(Args, Clone, Debug)]
pub struct StringSource {
    /// Connection string [default: read from standard input]
    #[arg(value_name = "CONNECTION_STRING", conflicts_with = "file")]
    string: Option<String>,
    /// File with the connection string
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl StringSource {
    /// Reads the connection string. Shows a prompt if standard input is a terminal.
    pub(super) fn read(self, console: &mut Console) -> Result<Secret, Failure> {
        let undecodable =
            |location: &dyn Display, error: TextError| Failure::usage(format!("{location} cannot be read: {error}."), Next::Help);
        let secret = match (self.string, self.file) {
            (Some(string), _) => Secret::pasted(&string),
            (None, Some(path)) => {
                let bytes = fs::read(&path).map_err(|error| Failure::file("read", &path, &error))?;
                Secret::pasted(&text::decode(&bytes).map_err(|error| undecodable(&path.display(), error))?)
            }
            (None, None) => {
                if console.interactive {
                    console.eprintln("paste the connection string (end with an empty line):")?;
                }
                let bytes = read_pasted(&mut *console.input).map_err(Failure::input)?;
                Secret::pasted(&text::decode(&bytes).map_err(|error| undecodable(&"Standard input", error))?)
            }
        };
        if secret.expose().is_empty() {
            return Err(Failure::usage("No connection string given.", Next::Help));
        }
        Ok(secret)
    }
}

/// Reads lines until the connection string is complete or invalid, because mail programs and terminals wrap it. Leaves the rest
/// of the input for confirmation prompts.
fn read_pasted(input: &mut dyn BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while bytes.len() <= TEXT_BYTES_MAX {
        let before = bytes.len();
        input.read_until(b'\n', &mut bytes)?;
        let is_cut_off = match text::decode(&bytes) {
            Ok(text) => matches!(ConnectionString::decode(&text), Err(ConnectionStringError::Truncated)),
            // UTF-16 is valid only after its last byte, which `read_until` may cut off.
            Err(_) => true,
        };
        if bytes[before..].trim_ascii().is_empty() || !is_cut_off {
            break;
        }
    }
    Ok(bytes)
}

pub(super) async fn inspect(
    session: &mut Session<'_>,
    connection_string: Secret,
    destination: Option<u64>,
    name: Option<String>,
) -> Result<(), Failure> {
    let request = InspectServer { connection_string, destination, name };
    let answer = session.client.post("servers/inspect", &request, ChangeOptions::default().change()).await?;
    let inspection: Inspection = answer.json()?;
    session.show(&inspection, || views::inspection(&inspection))?;
    if inspection.obstacles.is_empty() {
        return Ok(());
    }
    let message = format!("Cannot add {}, see the problems above.", inspection.name);
    Err(Failure::new(Exit::Failed, message, "bursar server inspect --help"))
}

pub(super) async fn add(
    session: &mut Session<'_>,
    connection_string: Secret,
    destination: &Destination,
    name: Option<String>,
    wait: bool,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let request = AddServer { connection_string, name };
    let path = format!("{}/servers", destination.api_path());
    let answer = session.client.post(&path, &request, options.change()).await?;
    let what = format!("adding the server to {}", destination.described());
    session.show_started(&answer, options.dry_run, wait, &what).await
}

pub(super) async fn replace(
    session: &mut Session<'_>,
    connection_string: Secret,
    server: &Server,
    wait: bool,
    options: &ConfirmedOptions,
) -> Result<(), Failure> {
    let what = format!("Replace {} by another machine and permanently revoke the old one", server.described());
    let question = Confirmation::permanent(what, format!("bursar server replace {} --file FILE", server.id));
    let (path, request) = (format!("{}/replace", server.api_path()), ReplaceServer { connection_string });
    let replace_server = async |client: &Client, change| Ok(client.post(&path, &request, change).await?);
    let answer = session.confirmed(question, options, replace_server).await?;
    let what = format!("replacing {}", server.described());
    session.show_started(&answer, options.dry_run(), wait, &what).await
}

/// Parses the duration of a maintenance.
pub(super) fn parse_maintenance_duration(text: &str) -> Result<u64, String> {
    let seconds = durations::seconds(text).filter(|seconds| (1..=MAINTENANCE_SECONDS_MAX).contains(seconds));
    seconds.ok_or_else(|| "must be from 1 second to 30 days, as in 90m, 2h, 1d".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maintenance_is_limited_to_30_days() {
        for (text, seconds) in [("90", 90), ("90s", 90), ("90m", 5_400), ("2h", 7_200), ("1d", 86_400), ("30d", 2_592_000)] {
            assert_eq!(parse_maintenance_duration(text), Ok(seconds), "{text}");
        }
        for wrong in ["", "h", "0", "31d", "2w", "-1h", "1h30m", "18446744073709551615d", "2ä"] {
            assert!(parse_maintenance_duration(wrong).is_err(), "{wrong}");
        }
    }
}
