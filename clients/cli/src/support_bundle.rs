//! `bursar support-bundle`
//!
//! The command asks each node itself, so it needs no quorum and no connections between the nodes. What it cannot read becomes an
//! entry in the list of missing parts.

mod archive;
mod cluster_parts;
mod node_parts;
mod nodes;

use std::{path::PathBuf, time::Duration};

use bursar_domain::Timestamp;
use bursar_net::{SystemClock, WallClock};
use bursar_releases::ProgramMark;
use bursar_wire::{Client, ClientError, query::ReadQuery, sizes};
use clap::Args;
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::Value;

use crate::{
    CommandEnvironment,
    failure::Failure,
    new_file::NewFile,
    options::Options,
    out_file::{self, OutFile},
    output,
    session::Session,
};

/// The timeout of each request without `--timeout`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const NOTICE: &str = "The bundle contains names and addresses of machines, users and devices, paths, and texts that operators have \
                      entered. It contains no passwords, tokens or secret keys. Read it before you send it.";
const NO_QUORUM: &str = "Collected without a quorum: the files in cluster/ may be old, and lack the leader's observations.\n\n";

/// `bursar support-bundle`
#[derive(Args, Clone, Debug)]
pub struct SupportBundle {
    /// New file for the archive, readable only by its owner; - for standard output [default: bursar-support-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

/// A file of the bundle.
struct Part {
    path: String,
    description: &'static str,
    /// The text of the file, or why it is missing.
    text: Result<String, String>,
}

/// The table of contents.
#[derive(Serialize)]
struct Contents<'p> {
    contents: Vec<Included<'p>>,
    missing: Vec<Missing<'p>>,
    /// Whether a quorum has confirmed the objects of the cluster.
    has_quorum: bool,
    notice: &'static str,
}

#[derive(Serialize)]
struct Included<'p> {
    path: &'p str,
    description: &'static str,
}

#[derive(Serialize)]
struct Missing<'p> {
    path: &'p str,
    reason: &'p str,
}

/// The result of the command.
#[derive(Serialize)]
struct Written<'p> {
    file: String,
    bytes: u64,
    #[serde(flatten)]
    contents: Contents<'p>,
}

impl SupportBundle {
    pub(crate) async fn run(self, environment: &mut CommandEnvironment) -> Result<(), Failure> {
        let mut session = Session::open(&self.options, environment)?;
        let now = Timestamp(SystemClock.now_unix_ms());
        let name = format!("bursar-support-{}", now.to_string().replace(['-', ':'], ""));
        let out = self.out.unwrap_or_else(|| format!("{name}.tar.gz").into());
        out_file::check_binary(&out, session.console)?;
        let mut file = OutFile::open(&out, session.console, NewFile::create_new)?;

        let (parts, has_quorum) = collect(&session.client, session.timeout.unwrap_or(REQUEST_TIMEOUT)).await?;
        let contents = Contents::of(&parts, has_quorum);
        let listing = contents.text();
        let index = format!("Collected at {now} by bursar {}.\n\n{listing}\n", ProgramMark::of_this_program().version);
        let mut files = vec![("contents.txt", index.as_str())];
        files.extend(parts.iter().filter_map(|part| Some((part.path.as_str(), part.text.as_deref().ok()?))));
        let archive = archive::pack(&name, now, &files);
        file.write(&archive)?;
        file.finish()?;

        let written = Written { file: out.display().to_string(), bytes: archive.len() as u64, contents };
        session.show(&written, || {
            format!("saved the support bundle in {}, {}\n\n{listing}", out_file::shown(&out), sizes::display(written.bytes))
        })
    }
}

/// Also returns whether a quorum has answered. Fails only if no node can be asked.
async fn collect(client: &Client, timeout: Duration) -> Result<(Vec<Part>, bool), ClientError> {
    let nodes = nodes::find(client, timeout).await?;
    let of_nodes = join_all(nodes.iter().map(|(name, node)| node_parts::collect(name, node)));
    let ((mut parts, has_quorum), of_nodes) = tokio::join!(cluster_parts::collect(&nodes), of_nodes);
    parts.extend(of_nodes.into_iter().flatten());
    Ok((parts, has_quorum))
}

/// Reads a document with all its fields, also those that this version does not know.
async fn document(client: &Client, path: &str, query: &ReadQuery) -> Result<Value, ClientError> {
    client.get(path, query).await?.json()
}

/// The text of a JSON file, or why it is missing.
fn json_text(read: Result<impl Serialize, ClientError>) -> Result<String, String> {
    read.map(|document| output::json(&document) + "\n").map_err(|error| reason(&error))
}

/// Why a request to one node has failed.
fn reason(error: &ClientError) -> String {
    match error {
        ClientError::Unreachable { failures } => failures.last().map_or_else(|| error.to_string(), ToString::to_string),
        error => error.to_string(),
    }
}

impl<'p> Contents<'p> {
    fn of(parts: &'p [Part], has_quorum: bool) -> Self {
        let (mut contents, mut missing) = (Vec::new(), Vec::new());
        for Part { path, description, text } in parts {
            match text {
                Ok(_) => contents.push(Included { path, description }),
                Err(reason) => missing.push(Missing { path, reason }),
            }
        }
        Self { contents, missing, has_quorum, notice: NOTICE }
    }

    fn text(&self) -> String {
        let included = self.contents.iter().map(|part| vec![part.path.to_owned(), part.description.to_owned()]);
        let included = output::table(&["file", "content"], included);
        let missing = if self.missing.is_empty() {
            "Nothing is missing.".to_owned()
        } else {
            let rows = self.missing.iter().map(|part| vec![part.path.to_owned(), part.reason.to_owned()]);
            output::table(&["missing", "reason"], rows)
        };
        let warning = if self.has_quorum { "" } else { NO_QUORUM };
        format!("{}\n\n{}\n\n{warning}{}", included.trim_end(), missing.trim_end(), self.notice)
    }
}
