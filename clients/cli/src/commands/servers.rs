//! `bursar server`

mod joining;
mod observed;
mod views;

use bursar_wire::{
    client::Change,
    destinations::Destination,
    drains::StartDrain,
    durations,
    servers::{EditServer, MaintainServer, OkToStop, Reachability, Server, ServerCondition, ServerDetails, ServerIntent},
};
use clap::{ArgGroup, Subcommand};

use super::{
    archives::{promotion::PromoteAll, views::totals},
    drains::{self, RetireOptions},
    stamped,
};
use crate::{
    failure::{Exit, Failure},
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, VersionOptions},
    output::or_dash,
    session::{Confirmation, Session},
};
use joining::StringSource;
pub(super) use joining::{REINIT_HINT, REINIT_REQUIRED};

/// Commands for storage servers.
#[derive(Subcommand, Clone, Debug)]
pub enum ServerCommand {
    /// List all storage servers
    #[command(after_help = format!(
        "USED is the size of the archives in its store points, FREE the free space of their disks; a disk shared by store \
         points counts once. Values in parentheses are from the last heartbeat of a server that is not online. The reason for a \
         ? is printed below the list.\n\n{}\n\nExample: bursar server list --filter destination=vault --sort name",
        list_help(Server::FIELDS)
    ))]
    List(ListOptions),
    /// Show a storage server and its observed state
    Show {
        /// ID or name of the server
        server: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    #[command(flatten)]
    Invitation(super::invitations::ServerInvitationCommand),
    /// Check a connection string and its machine without changing anything: exit code 1 if the server cannot be added
    Inspect {
        #[command(flatten)]
        string: StringSource,
        /// ID or name of the intended destination; without it, the ports between the machine and other servers are not probed
        #[arg(long)]
        destination: Option<String>,
        /// Intended name of the server [default: the name of the machine]
        #[arg(long)]
        name: Option<String>,
    },
    /// Add a storage server to a destination, by its connection string
    Add {
        #[command(flatten)]
        string: StringSource,
        /// ID or name of the destination
        #[arg(long)]
        destination: String,
        /// Name of the server; must be unique [default: the name of the machine]
        #[arg(long)]
        name: Option<String>,
        /// Wait until the server has joined
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Change the name or the addresses of a storage server
    Edit {
        /// ID or name of the server
        server: String,
        /// New name
        #[arg(long)]
        name: Option<String>,
        /// New primary address
        #[arg(long, value_name = "HOST:PORT")]
        primary_address: Option<String>,
        /// New secondary address, or none
        #[arg(long, value_name = "HOST:PORT")]
        secondary_address: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Put a storage server into maintenance: its alerts are suppressed
    #[command(group = ArgGroup::new("end").required(true))]
    Maintenance {
        /// ID or name of the server
        server: String,
        /// Duration, for instance 90m, 2h or 1d; a number without a unit means seconds
        #[arg(long = "for", value_name = "SPAN", value_parser = joining::parse_maintenance_duration, group = "end")]
        span_seconds: Option<u64>,
        /// End time (RFC 3339)
        #[arg(long, value_name = "TIME", group = "end")]
        until: Option<String>,
        /// Reason
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Drain a storage server: move its archives to other servers
    Drain {
        /// ID or name of the server
        server: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Retire a storage server: move its archives to other servers, then permanently remove it and its store points
    Retire {
        /// ID or name of the server
        server: String,
        /// ID or name of the server that receives all archives [default: they are spread over the destination]
        #[arg(long = "successor", value_name = "SERVER")]
        successor_server: Option<String>,
        #[command(flatten)]
        options: RetireOptions,
    },
    /// Activate a storage server: end its maintenance or stop draining it
    Activate {
        /// ID or name of the server
        server: String,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Replace a failed storage server by another machine
    Replace {
        /// ID or name of the server
        server: String,
        #[command(flatten)]
        string: StringSource,
        /// Wait until the new machine has joined
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Replace the lost homes of the archives on a storage server with their mirrors
    Promote {
        /// ID or name of the server, which may have been removed
        server: String,
        #[command(flatten)]
        options: PromoteAll,
    },
    /// Remove a storage server without store points
    Remove {
        /// ID or name of the server
        server: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Check whether a storage server can be stopped safely, and list the consequences: exit code 5 if not
    OkToStop {
        /// ID or name of the server
        server: String,
    },
    /// Show which ports are reachable between a storage server and its neighbours, in both directions
    Reachability {
        /// ID or name of the server
        server: String,
    },
}

impl ServerCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<ServerDetails>(&options).await.map(drop),
            Self::Show { server, version } => session.show_observed::<ServerDetails>(&version, &server).await,
            Self::Invitation(command) => command.run(session).await,
            Self::Inspect { string, destination, name } => {
                let connection_string = string.read(session.console)?;
                let destination = session.find_optional::<Destination>(destination.as_deref()).await?;
                joining::inspect(session, connection_string, destination, name).await
            }
            Self::Add { string, destination, name, wait, options } => {
                let connection_string = string.read(session.console)?;
                let destination: Destination = session.find(&destination).await?;
                joining::add(session, connection_string, &destination, name, wait, &options).await
            }
            Self::Edit { server, name, primary_address, secondary_address, options } => {
                let secondary_address = secondary_address.map(|address| (address != "none").then_some(address));
                let request = EditServer { name, primary_address, secondary_address };
                edit(session, &server, &request, &options).await
            }
            Self::Maintenance { server, span_seconds, until, reason, options } => {
                maintain(session, &server, &MaintainServer { until, for_seconds: span_seconds, reason }, &options).await
            }
            Self::Drain { server, options } => drains::drain::<Server>(session, &server, |row| row.archives, &options).await,
            Self::Retire { server, successor_server, options } => retire(session, &server, successor_server, &options).await,
            Self::Activate { server, options } => session.run_action::<Server>(&server, "activate", &options).await,
            Self::Replace { server, string, wait, options } => {
                let connection_string = string.read(session.console)?;
                let server: Server = session.find(&server).await?;
                joining::replace(session, connection_string, &server, wait, &options).await
            }
            Self::Promote { server, options } => {
                let server: Server = session.find_even_removed(&server).await?;
                options.run(session, &server).await
            }
            Self::Remove { server, options } => remove(session, &server, &options).await,
            Self::OkToStop { server } => ok_to_stop(session, &server).await,
            Self::Reachability { server } => {
                let (_, matrix): (Server, Reachability) = session.read_part(&server, "reachability").await?;
                session.show(&matrix, || views::reachability(&matrix))
            }
        }
    }
}

async fn edit(session: &mut Session<'_>, server: &str, request: &EditServer, options: &EditOptions) -> Result<(), Failure> {
    if options.change.dry_run || (request.primary_address.is_none() && request.secondary_address.is_none()) {
        return session.edit::<Server>(server, request, options).await;
    }
    let before: Server = session.find(server).await?;
    let preview = session.client.patch(&before.api_path(), request, Change { dry_run: true, ..options.change() }).await?;
    session.warn_of_lockouts(&preview)?;
    session.edit_found(&before, request, options).await
}

async fn maintain(
    session: &mut Session<'_>,
    server: &str,
    request: &MaintainServer,
    options: &EditOptions,
) -> Result<(), Failure> {
    let before: Server = session.find(server).await?;
    let answer = session.client.post(&format!("{}/maintenance", before.api_path()), request, options.change()).await?;
    session.show_edited(&before, &answer, options.change.dry_run)?;
    let Some(seconds) = request.for_seconds.filter(|_| !options.change.dry_run) else { return Ok(()) };
    match answer.json::<Server>()?.intent {
        ServerIntent::Maintenance { until, .. } => {
            session.console.eprintln(&format!("maintenance until {until} ({})", durations::display(seconds)))
        }
        _ => Ok(()),
    }
}

async fn retire(
    session: &mut Session<'_>,
    server: &str,
    successor: Option<String>,
    options: &RetireOptions,
) -> Result<(), Failure> {
    let server: Server = session.find(server).await?;
    let successor: Option<Server> = match successor {
        Some(successor) => Some(session.find(&successor).await?),
        None => None,
    };
    let successor_server = successor.as_ref().map(|successor| successor.id);
    let request = StartDrain { server: Some(server.id), successor_server, ..StartDrain::default() };
    let mut command = format!("bursar server retire {}", server.id);
    command.extend(successor_server.map(|id| format!(" --successor {id}")));
    options.retire(session, (&server, successor.as_ref()), request, command).await
}

async fn remove(session: &mut Session<'_>, server: &str, options: &ConfirmedOptions) -> Result<(), Failure> {
    let server: Server = session.find(server).await?;
    let is_joining = matches!(server.condition, ServerCondition::Joining { .. });
    let what = format!("Permanently remove {}", server.described());
    let question = Confirmation::permanent(what, format!("bursar server remove {}", server.id));
    let question = question.with_warning(is_joining.then(|| format!("The server has not joined yet, and {REINIT_REQUIRED}.")));
    session.remove_found(&server, question, options).await?;
    if is_joining && !options.dry_run() { session.console.eprintln(REINIT_HINT) } else { Ok(()) }
}

async fn ok_to_stop(session: &mut Session<'_>, server: &str) -> Result<(), Failure> {
    let (server, answer): (Server, OkToStop) = session.read_part(server, "ok-to-stop").await?;
    session.show(&answer, || views::ok_to_stop(&answer, &server))?;
    if answer.ok {
        return Ok(());
    }
    let message = format!("{} should not be stopped now.", server.described());
    let neighbours = format!("bursar server list --filter destination={}", server.destination);
    let failure = Failure::new(Exit::Conflict, message, neighbours);
    Err(match answer.remedy {
        Some(remedy) => failure.with_hint(remedy),
        None => failure,
    })
}

/// The intent, with end and reason of a maintenance.
fn intent(intent: &ServerIntent) -> String {
    match intent {
        ServerIntent::Maintenance { until, reason } if reason.is_empty() => format!("maintenance until {until}"),
        ServerIntent::Maintenance { until, reason } => format!("maintenance until {until}: {reason}"),
        _ => intent.as_str().into(),
    }
}

impl ApiObject for Server {
    const NOUN: &'static str = "server";
    const PATH: &'static str = "servers";
    const LIST: &'static str = "bursar server list";
    const SHOW: Option<&'static str> = Some("bursar server show");
    const HEADING: &'static [&'static str] =
        &["id", "name", "destination", "condition", "intent", "store points", "version", "primary address"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::NAME,
        Fields::reference(&["destination"]),
        Fields::one_of(&["condition"], ServerCondition::NAMES),
        Fields::one_of(&["intent"], ServerIntent::NAMES),
        Fields::plain(&["version"]),
        Fields::switch(&["present"]).hint("on or off; removed servers are listed only with present=off"),
    ];
    const ARGUMENTS: &'static [&'static str] = &["server", "exclude", "successor_server"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.name.clone(),
            self.destination_name.clone().unwrap_or_else(|| self.destination.to_string()),
            self.condition.as_str().into(),
            self.intent.as_str().into(),
            self.store_points.to_string(),
            self.version.clone(),
            self.primary_address.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let destination = self.destination_name.as_ref().map_or_else(String::new, |name| format!(" “{name}”"));
        let condition = match self.condition {
            ServerCondition::Joining { operation } => format!("joining (operation {operation})"),
            other => other.as_str().into(),
        };
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("destination", format!("{}{destination}", self.destination)),
            ("condition", condition),
            ("intent", intent(&self.intent)),
            ("replicated state", self.projection.as_str().into()),
            ("store points", self.store_points.to_string()),
            ("archives", totals(self.archives)),
            ("primary address", self.primary_address.clone()),
            ("secondary address", or_dash(self.secondary_address.as_ref())),
            ("device address", or_dash(self.device_address.as_ref())),
            ("version", super::running_and_installed(&self.version, self.installed_version.as_deref())),
            ("platform", self.platform.clone()),
            ("supported level", self.supported_level.to_string()),
            ("guid", self.guid.clone()),
            ("former guids", if self.former_guids.is_empty() { "-".into() } else { self.former_guids.join(", ") }),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}
