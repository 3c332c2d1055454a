//! The command line.

#[doc(hidden)]
pub mod additions;
mod overview;

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use bursar_domain::{Level, text::Name};
use bursar_net::Address;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind, value_parser};

use crate::{authority::SetPeers, directory_owner::Owner, logging::LogFormat, man_pages::ManPages, program};

/// Replicated authority of a private backup-storage fleet
#[derive(Parser, Debug)]
#[command(name = "bursar", version = program::version(), propagate_version = true, disable_help_subcommand = true)]
#[command(after_help = bursar_cli::exit_codes_help())]
#[command(subcommands = [additions::Setup::command()], mut_subcommand("storage-server", additions::with_join))]
pub struct Arguments {
    /// Options of API commands, given before the subcommand
    #[command(flatten)]
    pub options: bursar_cli::LeadingOptions,
    #[command(subcommand)]
    pub command: Command,
}

impl Arguments {
    /// Parses a command line. Also returns the clap matches.
    pub fn parse_command_line<W: Into<OsString> + Clone>(
        args: impl IntoIterator<Item = W>,
    ) -> Result<(Self, ArgMatches), clap::Error> {
        let mut program = Self::command();
        let matches = program.try_get_matches_from_mut(args)?;
        let arguments = Self::from_arg_matches(&matches)?;
        if !matches!(arguments.command, Command::Operator(_)) {
            refuse_api_options(&mut program, &matches)?;
        }
        Ok((arguments, matches))
    }
}

/// For a command that does not use the API.
fn refuse_api_options(program: &mut clap::Command, matches: &ArgMatches) -> Result<(), clap::Error> {
    let options = bursar_cli::LeadingOptions::from_arg_matches(matches)?;
    let Some(flag) = options.given() else { return Ok(()) };
    let name = matches.subcommand_name().unwrap_or_default();
    let reason = format!("{flag} before the subcommand is for commands that use the API, and `bursar {name}` does not");
    Err(program.error(ErrorKind::ArgumentConflict, reason))
}

/// The subcommands.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Initialise, join, run and restore authority nodes
    #[command(subcommand)]
    Authority(Authority),
    /// Initialise, join and run storage servers
    #[command(subcommand)]
    StorageServer(StorageServer),
    /// Run a complete fleet on this machine for testing
    Demo(Demo),
    /// Check an authority node or a storage server, running or stopped
    Doctor(Doctor),
    /// Make the version of this program the one that runs a stopped authority node or storage server
    SelectVersion(SelectVersion),
    /// Check that this version works with a data directory, before a machine switches to it
    #[command(hide = true)]
    SelfTest(SelfTest),
    /// Write a man page for each command; used to build packages
    #[command(hide = true)]
    ManPages(ManPages),
    /// Commands that use the API
    #[command(flatten)]
    Operator(bursar_cli::Command),
}

impl Command {
    /// The data directory that the command uses, and the owner that it must have.
    pub fn data_directory(&self) -> Option<(Owner, &Path)> {
        Some(match self {
            Self::Authority(
                Authority::Init(Init { dir, .. })
                | Authority::Join(Join { dir, .. })
                | Authority::Run(Run { dir, .. })
                | Authority::Restore(Restore { dir, .. })
                | Authority::Recover(Recover { dir, .. })
                | Authority::SetPeers(SetPeers { dir, .. })
                | Authority::NewSetupSecret { dir },
            ) => (Owner::AuthorityNode, dir),
            Self::StorageServer(StorageServer::Init(init)) => (Owner::StorageServer, &init.dir),
            Self::StorageServer(
                StorageServer::ConnectionString(ConnectionString { dir, .. }) | StorageServer::Run(Run { dir, .. }),
            ) => (Owner::StorageServer, dir),
            Self::Demo(_)
            | Self::Doctor(_)
            | Self::SelectVersion(_)
            | Self::SelfTest(_)
            | Self::ManPages(_)
            | Self::Operator(_) => return None,
        })
    }
}

/// The help command to suggest for an invalid command line: that of the innermost subcommand it names.
pub fn help_for(args: impl IntoIterator<Item = OsString>) -> String {
    let program = Arguments::command();
    let (mut command, mut named) = (&program, program.get_name().to_owned());
    for arg in args {
        if let Some(inner) = command.find_subcommand(&arg) {
            named = format!("{named} {}", inner.get_name());
            command = inner;
        }
    }
    format!("{named} --help")
}

/// `bursar authority`
#[derive(Subcommand, Debug)]
pub enum Authority {
    /// Initialise the first node of a new cluster
    Init(Init),
    /// Join this machine to a cluster as an authority node
    Join(Join),
    /// Run an authority node
    Run(Run),
    /// Set the new peer addresses of the other nodes on a stopped node, after several nodes have moved at once
    SetPeers(SetPeers),
    /// Create the only node of a cluster from a backup, after all nodes were lost
    Restore(Restore),
    /// Make a stopped node the only member of its cluster, after the majority of the nodes was lost
    Recover(Recover),
    /// Write a new setup secret on a stopped node, after the credentials of all administrators were lost
    NewSetupSecret {
        /// Data directory of the node
        #[arg(long, value_name = "DIRECTORY")]
        dir: PathBuf,
    },
}

/// Listening and advertised addresses of an authority node.
#[derive(Args, Clone, Debug)]
pub struct Addresses {
    /// Address at which other authority nodes reach this node, host:port
    #[arg(long, value_name = "ADDRESS")]
    pub peer_address: Address,
    /// Address at which API clients reach this node, host:port
    #[arg(long, value_name = "ADDRESS")]
    pub api_address: Address,
    /// Address at which storage servers reach this node, host:port [default: the host of --peer-address, port 4288]
    #[arg(long, value_name = "ADDRESS")]
    pub control_address: Option<Address>,
    /// Listening address for other authority nodes [default: all interfaces, the port of --peer-address]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_peer: Option<Address>,
    /// Listening address for API clients [default: all interfaces, the port of --api-address]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_api: Option<Address>,
    /// Listening address for storage servers [default: all interfaces, the port of --control-address]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_control: Option<Address>,
}

/// The name and the site of a new authority node.
#[derive(Args, Clone, Debug, Default)]
pub struct NodeLabels {
    /// Name of the node, 1 to 128 characters
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub name: Option<String>,
    /// Name of the node's site, which is created if it does not exist
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub site: Option<String>,
}

fn parse_name(text: &str) -> Result<String, String> {
    Name::parse_at(Level::SUPPORTED, "name", text, None).map(|name| name.to_string()).map_err(|rejection| rejection.to_string())
}

/// `bursar authority init`
#[derive(Args, Debug)]
pub struct Init {
    /// Data directory of the node, empty or not existing yet
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    #[command(flatten)]
    pub addresses: Addresses,
    #[command(flatten)]
    pub labels: NodeLabels,
    /// Master license key file; without it a new key is generated
    #[arg(long, value_name = "FILE")]
    pub license_key_file: Option<PathBuf>,
}

/// `bursar authority join`
#[derive(Args, Debug)]
#[command(arg = additions::run_flag("node"))]
pub struct Join {
    /// Data directory of the node, empty or not existing yet
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Join token file, written by `bursar cluster invite`
    #[arg(long, value_name = "FILE")]
    pub token_file: PathBuf,
    #[command(flatten)]
    pub addresses: Addresses,
    #[command(flatten)]
    pub labels: NodeLabels,
    /// Timeout for joining, in seconds
    #[arg(long = "timeout", alias = "patience", value_name = "SECONDS", default_value_t = 60)]
    pub timeout_s: u64,
}

/// `bursar authority restore`
#[derive(Args, Debug)]
pub struct Restore {
    /// Backup, written by `bursar cluster backup` or by the schedule
    #[arg(long, value_name = "FILE")]
    pub from: PathBuf,
    /// File with the secret key of the backup, readable only by its owner
    #[arg(long, value_name = "FILE")]
    pub key_file: PathBuf,
    /// Data directory of the node, empty or not existing yet
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    #[command(flatten)]
    pub addresses: Addresses,
    /// Also write a new setup secret, which creates an administrator
    #[arg(long)]
    pub new_setup_secret: bool,
}

/// `bursar select-version`
#[derive(Args, Debug)]
pub struct SelectVersion {
    /// Data directory of the node or the server
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Program to select, which is copied into the data directory [default: this program]
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// Change nothing if a version is selected already
    #[arg(long)]
    pub unless_selected: bool,
}

/// `bursar authority recover`
#[derive(Args, Debug)]
pub struct Recover {
    /// Data directory of the surviving node
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Dry run: show the revision of the node and what may be missing, change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Confirm that all other nodes are permanently removed, and that changes may be lost
    #[arg(short, long)]
    pub yes: bool,
    /// Recover although at least half of the storage servers do not answer, or one of them knows a later epoch
    #[arg(long)]
    pub force: bool,
    /// Also write a new setup secret, which creates an administrator
    #[arg(long)]
    pub new_setup_secret: bool,
}

/// `bursar authority run`, `bursar storage-server run`
#[derive(Args, Debug)]
pub struct Run {
    /// Data directory
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Log format
    #[arg(long, value_enum, default_value = "text", env = "BURSAR_LOG_FORMAT")]
    pub log_format: LogFormat,
    /// Start a new session, so that the end of the parent's session does not stop the process
    #[arg(long, hide = true)]
    pub own_session: bool,
    /// How long a new version may take to prove that it works, in seconds
    #[arg(long = "trial-timeout", hide = true, value_name = "SECONDS", default_value_t = 300, env = "BURSAR_TRIAL_TIMEOUT")]
    pub trial_timeout_s: u64,
}

/// `bursar storage-server`
#[derive(Subcommand, Debug)]
pub enum StorageServer {
    /// Initialise a storage server on this machine, and print its connection string
    Init(Box<InitStorageServer>),
    /// Print a new connection string, which invalidates all former ones
    ConnectionString(ConnectionString),
    /// Run a storage server; it waits until it is added to the fleet
    Run(Run),
}

/// `bursar storage-server init`
#[derive(Args, Debug)]
pub struct InitStorageServer {
    /// Data directory of the server, empty or not existing yet
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Name of the server, 1 to 128 characters
    #[arg(long, value_name = "NAME")]
    pub name: String,
    /// Address at which the authority and other servers reach its control port, host:port; the usual port is 4288
    #[arg(long, value_name = "ADDRESS")]
    pub primary_address: Address,
    /// Second address of its control port, used when the primary one does not answer, host:port
    #[arg(long, value_name = "ADDRESS")]
    pub secondary_address: Option<Address>,
    /// Address at which devices reach its device port, host:port [default: the primary host, the port of --listen-devices]
    #[arg(long, value_name = "ADDRESS", requires = "listen_devices")]
    pub device_address: Option<Address>,
    /// Master license key file of the fleet; the key is not stored in the data directory
    #[arg(long, value_name = "FILE")]
    pub license_key_file: PathBuf,
    #[command(flatten)]
    pub listening: Listening,
    /// Output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "table")]
    pub output: Format,
}

/// Listening addresses of a storage server.
#[derive(Args, Clone, Debug)]
pub struct Listening {
    /// Listening address for reachability probes [default: all interfaces, port 4283]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_peer: Option<Address>,
    /// Listening address for archive transfers [default: all interfaces, port 4286]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_transfer: Option<Address>,
    /// Listening address for the authority [default: all interfaces, the port of --primary-address]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_control: Option<Address>,
    /// Listening address for devices; the usual port is 4287 [default: none, devices use the transfer port]
    #[arg(long, value_name = "ADDRESS")]
    pub listen_devices: Option<Address>,
}

/// `bursar storage-server connection-string`
#[derive(Args, Debug)]
pub struct ConnectionString {
    /// Data directory of the server
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "table")]
    pub output: Format,
}

/// Output format of a connection string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// The connection string only
    Table,
    /// One JSON document
    Json,
}

/// The most storage servers in a demo.
pub const STORAGE_SERVERS_MAX: u64 = 9;

/// `bursar demo`
#[derive(Args, Debug)]
pub struct Demo {
    /// Data directory of the demo; a later start continues with its data
    #[arg(long, value_name = "DIRECTORY", default_value = "demo-data")]
    pub dir: PathBuf,
    /// Print one line of JSON when the demo is ready, and leave its processes running; stop them with `bursar demo --stop`
    #[arg(long)]
    pub json: bool,
    /// With --json: keep running, and stop the processes on exit
    #[arg(long, requires = "json")]
    pub supervise: bool,
    /// Ports to use
    #[arg(long, value_enum, default_value = "customary")]
    pub ports: Ports,
    /// Number of storage servers, each with a store point; existing ones are kept
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = value_parser!(u64).range(0..=STORAGE_SERVERS_MAX))]
    pub storage_servers: u64,
    /// Add three devices and a mirror at a second site; back the devices up if restic is installed
    #[arg(long, conflicts_with_all = ["stop", "rehearse_upgrade"])]
    pub sample: bool,
    /// Stop the processes of the demo in this directory, and keep its data
    #[arg(long, conflicts_with_all = ["json", "supervise", "ports", "storage_servers"])]
    pub stop: bool,
    /// Upgrade the running demo in this directory to a copy of this program with a higher version, and show the progress
    #[arg(long, conflicts_with_all = ["json", "supervise", "ports", "storage_servers", "stop"])]
    pub rehearse_upgrade: bool,
}

/// Ports of a new demo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Ports {
    /// 4283, 4285 and 4288 for the first authority node, and 1000 higher for each further process
    Customary,
    /// Free ports
    Auto,
}

/// `bursar doctor`
#[derive(Args, Debug)]
pub struct Doctor {
    /// Data directory of an authority node or a storage server
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
    /// Print one JSON document
    #[arg(long)]
    pub json: bool,
}

/// `bursar self-test`
#[derive(Args, Debug)]
pub struct SelfTest {
    /// Data directory of an authority node or a storage server
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: PathBuf,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clap passes the value of such an argument to the global option, without a warning.
    #[test]
    fn no_argument_has_the_id_of_a_global_option() {
        let mut commands = vec![Arguments::command()];
        commands[0].build();
        while let Some(command) = commands.pop() {
            for subcommand in command.get_subcommands() {
                for global in command.get_arguments().filter(|argument| argument.is_global_set()) {
                    let own = subcommand.get_arguments().find(|argument| argument.get_id() == global.get_id());
                    assert!(own.is_none_or(|own| own.get_long() == global.get_long()), "{command} {subcommand}: {global}");
                }
                commands.push(subcommand.clone());
            }
        }
    }

    #[test]
    fn api_options_are_accepted_before_the_subcommand() {
        let parse = |line: &str| Arguments::parse_command_line(line.split(' '));
        let (_, matches) = parse("bursar --timeout 5 -o json site --timeout 7 list").unwrap();
        let list = matches.subcommand_matches("site").and_then(|site| site.subcommand_matches("list")).unwrap();
        assert_eq!(list.get_one::<u64>("timeout"), Some(&7), "the innermost value takes precedence");
        assert_eq!(list.get_one::<bursar_cli::Format>("output"), Some(&bursar_cli::Format::Json));
        for refused in ["bursar --timeout 5 authority run --dir d", "bursar -o json doctor --dir d"] {
            let error = parse(refused).unwrap_err();
            assert!(error.use_stderr() && error.to_string().contains("before the subcommand"), "{error}");
        }
    }

    #[test]
    fn invalid_command_line_suggests_the_innermost_help() {
        for (line, help) in [
            ("site add", "bursar site add --help"),
            ("site --output json add --nonsense", "bursar site add --help"),
            ("site ad", "bursar site --help"),
            ("store-point show one two", "bursar store-point show --help"),
            ("nonsense", "bursar --help"),
            ("", "bursar --help"),
        ] {
            assert_eq!(help_for(line.split_whitespace().map(OsString::from)), help, "{line}");
        }
    }
}
