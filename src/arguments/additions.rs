//! The commands and options that came after release 0.2.0.
//!
//! [`Arguments`] and its enums are released, so they get no further fields or variants. Its definition includes the commands of
//! this module, and [`Invocation`] decodes all of them.

use std::{ffi::OsString, path::PathBuf};

use bursar_net::Address;
use clap::{Arg, ArgAction, ArgMatches, CommandFactory, FromArgMatches, Parser, value_parser};

use super::{Arguments, Authority, Command, Join, Listening, overview, parse_name, refuse_api_options};
use crate::service::{FIRST_PORT, Ports, STORAGE_DIRECTORY};

const RUN: &str = "run";

/// What a command line asks for.
#[derive(Debug)]
pub enum Invocation {
    Setup(Setup),
    JoinServer(JoinServer),
    /// `bursar authority join --run`
    JoinAndRunNode(Join),
    Released(Command),
}

impl Invocation {
    /// Parses a command line. Also returns the clap matches.
    pub fn parse(args: impl IntoIterator<Item = OsString>) -> Result<(Self, ArgMatches), clap::Error> {
        let args: Vec<_> = args.into_iter().collect();
        if args.get(1).is_some_and(|first| first == overview::HELP_ALL) {
            return Err(Arguments::command()
                .try_get_matches_from(["bursar", "--help"])
                .expect_err("help is reported as an error"));
        }
        let mut program = Arguments::command().help_template(overview::TEMPLATE);
        let matches = program.try_get_matches_from_mut(args)?;
        let nested = |group: &str, command: &str| matches.subcommand_matches(group)?.subcommand_matches(command);
        let invocation = if let Some(setup) = matches.subcommand_matches("setup") {
            Self::Setup(Setup::from_arg_matches(setup)?)
        } else if let Some(join) = nested("storage-server", "join") {
            Self::JoinServer(JoinServer::from_arg_matches(join)?)
        } else {
            let runs = nested("authority", "join").is_some_and(|join| join.get_flag(RUN));
            match Arguments::from_arg_matches(&matches)?.command {
                Command::Authority(Authority::Join(join)) if runs => Self::JoinAndRunNode(join),
                command => Self::Released(command),
            }
        };
        if !matches!(invocation, Self::Released(Command::Operator(_))) {
            refuse_api_options(&mut program, &matches)?;
        }
        Ok((invocation, matches))
    }
}

pub(super) fn with_join(storage_server: clap::Command) -> clap::Command {
    storage_server.subcommand(JoinServer::command())
}

pub(super) fn run_flag(machine: &str) -> Arg {
    let help = format!("Join only if necessary, then run the {machine} in the foreground; for containers");
    Arg::new(RUN).long(RUN).action(ArgAction::SetTrue).help(help)
}

/// Make this machine a working fleet, ready for `bursar device add`
#[derive(Parser, Debug)]
#[command(name = "setup", display_order = 0)]
#[command(
    after_help = "It starts an authority node and a storage server, and creates a destination, a store point and the first \
                        administrator. It asks for what is missing, and can be repeated.\n\n\
                        Example: bursar setup --address backup.example.com --store-point /mnt/disk-1"
)]
pub struct Setup {
    /// Host name or IP address at which devices and further machines reach this one
    #[arg(long, value_name = "HOST", value_parser = parse_host)]
    pub(crate) address: Option<String>,
    /// Directory for the backups, on a disk with enough space
    #[arg(long, value_name = "PATH")]
    pub(crate) store_point: Option<PathBuf>,
    /// Directory for the data and the logs of both processes, which then run without systemd [default: the package's services]
    #[arg(long, value_name = "DIRECTORY")]
    pub dir: Option<PathBuf>,
    /// Name of the destination
    #[arg(long, value_name = "NAME", default_value = "Main", value_parser = parse_name)]
    pub(crate) destination: String,
    /// Name of the first user of the web console
    #[arg(long, value_name = "NAME", default_value = "admin", value_parser = parse_name)]
    pub(crate) user: String,
    /// First of the seven consecutive ports that the machine uses
    #[arg(long, value_name = "PORT", default_value_t = FIRST_PORT, value_parser = value_parser!(u16).range(1..=i64::from(Ports::FIRST_MAX)))]
    pub(crate) first_port: u16,
    /// Print one JSON document
    #[arg(long)]
    pub(crate) json: bool,
}

/// Add this machine to a fleet with a join token, and start its service
#[derive(Parser, Debug)]
#[command(name = "join")]
#[command(after_help = "Beside an authority node, or if 4283 or 4288 is in use, the default ports are 4284 and 4289 instead.")]
pub struct JoinServer {
    /// Data directory of the server
    #[arg(long, value_name = "DIRECTORY", default_value = STORAGE_DIRECTORY)]
    pub dir: PathBuf,
    /// Join token file, written by `bursar server invite`
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: PathBuf,
    /// Name of the server, unless the join token has one [default: the host name]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) name: Option<String>,
    /// Address at which the authority and other servers reach its control port, host:port [default: the IP address of this
    /// machine towards the authority, port 4288]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) primary_address: Option<Address>,
    /// Second address of its control port, used when the primary one does not answer, host:port
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) secondary_address: Option<Address>,
    /// Address at which devices reach its device port, host:port [default: the primary host, the port of --listen-devices]
    #[arg(long, value_name = "ADDRESS", requires = "listen_devices")]
    pub(crate) device_address: Option<Address>,
    #[command(flatten)]
    pub(crate) listening: Listening,
    /// Timeout for joining, in seconds
    #[arg(long = "timeout", value_name = "SECONDS", default_value_t = 60, value_parser = value_parser!(u64).range(1..=86_400))]
    pub(crate) timeout_s: u64,
    /// Join only if necessary, then run the server in the foreground; for containers
    #[arg(long)]
    pub(crate) run: bool,
}

/// Accepts a host as people type it, also an IPv6 address in brackets.
pub(crate) fn parse_host(text: &str) -> Result<String, String> {
    let text = text.trim().to_ascii_lowercase();
    let host = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(&text);
    let address = Address::new(host, FIRST_PORT).ok().filter(|address| !address.is_unspecified());
    let is_host = !host.contains([':', '/']) || host.parse::<std::net::Ipv6Addr>().is_ok();
    match address {
        Some(address) if is_host => Ok(address.host().to_owned()),
        _ => Err("must be a host name or an IP address of this machine, without a port".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Invocation, clap::Error> {
        Invocation::parse(line.split(' ').map(OsString::from)).map(|(invocation, _)| invocation)
    }

    #[test]
    fn run_selects_another_invocation_of_join() {
        let join = "bursar authority join --dir d --token-file t --peer-address a:1 --api-address a:2";
        assert!(matches!(parse(join), Ok(Invocation::Released(Command::Authority(Authority::Join(_))))));
        assert!(matches!(parse(&format!("{join} --run")), Ok(Invocation::JoinAndRunNode(_))));
        assert!(matches!(parse("bursar storage-server join --token-file t"), Ok(Invocation::JoinServer(_))));
        assert!(parse("bursar --context c setup").is_err());
    }

    #[test]
    fn host_is_read_as_people_type_it() {
        for (typed, host) in [("Backup.Example.com\r\n", "backup.example.com"), ("[::1]", "::1"), ("10.0.0.4", "10.0.0.4")] {
            assert_eq!(parse_host(typed).as_deref(), Ok(host));
        }
        for wrong in ["", "backup:4286", "https://backup", "0.0.0.0", "two words"] {
            assert!(parse_host(wrong).is_err(), "{wrong}");
        }
    }
}
