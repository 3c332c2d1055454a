//! Options shared by several commands.

use std::{
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

use bursar_domain::{Cursor, Timestamp};
use bursar_net::shell::{quoted, quoted_path};
use bursar_wire::{
    client::Change,
    durations,
    numbers::parse_whole_number,
    query::{Consistency, ListQuery, ReadQuery},
};
use clap::{ArgMatches, Args, FromArgMatches, Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::commands::switch_parser;

/// Connection and output options.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection and output")]
pub struct Options {
    /// Context to use, as named by `bursar login` [env: BURSAR_CONTEXT]
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// API URL of an authority node, instead of those in the context; repeatable [env: BURSAR_URL, separated by commas]
    #[arg(long = "url", global = true, value_name = "URL", value_delimiter = ',')]
    pub urls: Vec<String>,
    /// Token file, readable only by its owner [env: BURSAR_TOKEN_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Certificate authority of the cluster, a PEM file [env: BURSAR_CA_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Permission to send secrets to http:// URLs of other machines, for connections that are encrypted by other means
    /// [env: BURSAR_ALLOW_CLEARTEXT_TOKEN] [default: off]
    #[arg(long, global = true, value_name = "on|off", num_args = 0..=1, require_equals = true, default_missing_value = "on", value_parser = switch_parser())]
    pub allow_cleartext_token: Option<bool>,
    /// Request timeout in seconds, including retries on other nodes and the wait for a quorum [env: BURSAR_TIMEOUT]
    /// [default: 40; 2 without a quorum]
    #[arg(long, global = true, value_name = "SECONDS", value_parser = parse_timeout)]
    pub timeout: Option<u64>,
    /// Output format [env: BURSAR_OUTPUT] [default: table]
    #[arg(short, long, global = true, value_enum, value_name = "FORMAT")]
    pub output: Option<Format>,
    /// Show all columns, even if the table is wider than the terminal
    #[arg(long, global = true)]
    pub wide: bool,
}

impl Options {
    /// The given options that select the cluster, as text for another command.
    pub fn connection(&self) -> String {
        let given = [
            ("--context", self.context.as_deref().map(quoted)),
            ("--url", (!self.urls.is_empty()).then(|| quoted(&self.urls.join(",")))),
            ("--token-file", self.token_file.as_deref().map(quoted_path)),
            ("--ca-file", self.ca_file.as_deref().map(quoted_path)),
        ];
        given.into_iter().filter_map(|(option, value)| Some(format!(" {option} {}", value?))).collect()
    }
}

/// The same options before the subcommand, as in `bursar --timeout 5 status`. clap passes their values on to the subcommand,
/// which declares them as global. Options after the subcommand take precedence.
#[derive(Clone, Debug, Default)]
pub struct LeadingOptions {
    /// The first flag that was given before the subcommand.
    given: Option<String>,
}

impl LeadingOptions {
    /// The first flag that was given. Commands that do not use the API reject it.
    pub fn given(&self) -> Option<&str> {
        self.given.as_deref()
    }

    fn arguments() -> Vec<clap::Arg> {
        let options = Options::augment_args(clap::Command::new("options"));
        // As global options, they would also be accepted by commands that do not use the API.
        options.get_arguments().map(|argument| argument.clone().global(false)).collect()
    }
}

impl Args for LeadingOptions {
    fn augment_args(command: clap::Command) -> clap::Command {
        command.args(Self::arguments())
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for LeadingOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given = |argument: &clap::Arg| {
            matches.value_source(argument.get_id().as_str()) == Some(clap::parser::ValueSource::CommandLine)
        };
        let given = Self::arguments().into_iter().find(is_given);
        Ok(Self { given: given.and_then(|argument| argument.get_long().map(|long| format!("--{long}"))) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// Human-readable tables
    #[default]
    Table,
    /// JSON
    Json,
}

/// A command group together with the connection and output options.
#[derive(Args, Clone, Debug)]
pub struct WithOptions<C: Subcommand> {
    #[command(flatten)]
    pub options: Options,
    #[command(subcommand)]
    pub command: C,
}

/// Options of all changes.
#[derive(Args, Clone, Debug, Default)]
pub struct ChangeOptions {
    /// Dry run: show the resulting events, change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Idempotency key: repeating a request with the same key within an hour applies it only once [default: a new key]
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

/// Options of changes to existing objects.
#[derive(Args, Clone, Debug, Default)]
pub struct EditOptions {
    /// Fail if the ETag no longer matches
    #[arg(long, value_name = "ETAG", value_parser = parse_etag)]
    pub if_match: Option<String>,
    #[command(flatten)]
    pub change: ChangeOptions,
}

/// Options of changes that require confirmation.
#[derive(Args, Clone, Debug, Default)]
pub struct ConfirmedOptions {
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub edit: EditOptions,
}

/// Where to write a secret that is shown only once.
#[derive(Args, Clone, Debug, Default)]
pub struct SecretOptions {
    /// New file for the secret, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    pub out: Option<PathBuf>,
}

impl ChangeOptions {
    pub fn change(&self) -> Change {
        Change { if_match: None, dry_run: self.dry_run, request_id: self.idempotency_key.clone() }
    }
}

impl EditOptions {
    pub fn change(&self) -> Change {
        Change { if_match: self.if_match.clone(), ..self.change.change() }
    }
}

impl ConfirmedOptions {
    pub fn change(&self) -> Change {
        self.edit.change()
    }

    /// The same change as a dry run.
    pub fn as_dry_run(&self) -> Change {
        Change { dry_run: true, ..self.change() }
    }

    pub fn dry_run(&self) -> bool {
        self.edit.change.dry_run
    }
}

/// Parses an ETag with or without the quotes of the HTTP header.
fn parse_etag(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
    // The part after the dot covers other objects that are part of the response. `If-Match` compares only the object's own
    // revision.
    let own = bare.split_once('.').map_or(bare, |(own, _)| own);
    own.parse::<Cursor>().map(|cursor| cursor.to_string()).map_err(|_| "must be an ETag such as 1-42".to_owned())
}

/// Options of lists.
#[derive(Args, Clone, Debug, Default)]
pub struct ListOptions {
    /// Filter the list: field=value, or field~value for substrings; objects are given by ID or name
    #[arg(long, value_name = "CONDITION")]
    pub filter: Option<String>,
    /// Sort field; -field sorts in descending order
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true)]
    pub sort: Option<String>,
    /// Maximum number of items to show
    #[arg(long, value_name = "COUNT", value_parser = parse_limit)]
    pub limit: Option<usize>,
    #[command(flatten)]
    pub version: VersionOptions,
}

/// Version to read: current, stale or historical.
#[derive(Args, Clone, Debug, Default)]
pub struct VersionOptions {
    /// Allow stale reads when there is no quorum
    #[arg(long, conflicts_with = "as_of")]
    pub stale: bool,
    /// Historical version to show: a revision (number or cursor), a time (RFC 3339), or an age such as 2h
    #[arg(long, value_name = "REVISION|TIME", value_parser = parse_as_of)]
    pub as_of: Option<String>,
}

impl VersionOptions {
    pub fn query(&self) -> ReadQuery {
        ReadQuery { consistency: self.consistency(), as_of: self.as_of.clone(), ..ReadQuery::default() }
    }

    pub fn list_query(&self) -> ListQuery {
        ListQuery { consistency: self.consistency(), as_of: self.as_of.clone(), ..ListQuery::default() }
    }

    /// The value of `--as-of` if it is a time and not a revision.
    pub fn time(&self) -> Option<&str> {
        self.as_of.as_deref().filter(|as_of| as_of.parse::<u64>().is_err() && as_of.parse::<Cursor>().is_err())
    }

    fn consistency(&self) -> Option<Consistency> {
        self.stale.then_some(Consistency::Stale)
    }
}

/// Parses a timeout of at least one second.
pub(crate) fn parse_timeout(text: &str) -> Result<u64, String> {
    let seconds = parse_whole_number::<u64>(text).ok().filter(|seconds| *seconds > 0);
    seconds.ok_or_else(|| "must be a whole number of seconds of at least 1, without a unit".to_owned())
}

/// Parses a limit of at least one.
pub(crate) fn parse_limit(text: &str) -> Result<usize, String> {
    parse_whole_number(text).ok().filter(|limit| *limit > 0).ok_or_else(|| "must be a whole number of at least 1".to_owned())
}

/// Converts a value of `--as-of` for the API. An age such as `2h` or `2h ago` becomes a time; a plain number is a revision.
pub(crate) fn parse_as_of(text: &str) -> Result<String, String> {
    let span = text.strip_suffix(" ago").unwrap_or(text);
    let Some(seconds) = durations::seconds_with_unit(span) else { return Ok(text.to_owned()) };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(|_| "the system clock is before 1970")?;
    let now_ms = u64::try_from(now.as_millis()).map_err(|error| error.to_string())?;
    let then_ms = seconds.checked_mul(1_000).and_then(|ago_ms| now_ms.checked_sub(ago_ms));
    then_ms.map(|then_ms| Timestamp(then_ms).to_string()).ok_or_else(|| "is before 1970".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_of_converts_only_ages() {
        for kept in ["42", "1-42", "2031-05-17T08:30:00Z", "yesterday"] {
            assert_eq!(parse_as_of(kept).as_deref(), Ok(kept));
        }
        let (one, two) = (parse_as_of("1h").unwrap(), parse_as_of("2h ago").unwrap());
        assert!(two < one && one.ends_with('Z') && one.len() == two.len(), "{two} {one}");
        assert!(parse_as_of("999999d").is_err());
    }
}
