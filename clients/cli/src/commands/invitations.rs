//! Join tokens, for `bursar cluster` and `bursar server`.

use bursar_wire::{
    Client,
    cluster::{InvitationDetails, InviteServer, IssuedInvitation},
    destinations::Destination,
    durations,
    invitation::SERVER_JOIN_COMMAND,
};
use clap::Subcommand;
use serde::Serialize;

use super::stamped;
use crate::{
    failure::Failure,
    fields::Fields,
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, SecretOptions},
    output::or_dash,
    secret_output::SecretOutput,
    session::{Confirmation, Session},
};

const SERVER_PATH: &str = "server-invitations";

/// Commands for the join tokens of storage servers.
#[derive(Subcommand, Clone, Debug)]
pub enum ServerInvitationCommand {
    /// Issue a single-use join token, with which a machine adds itself as a storage server
    #[command(after_help = "Example: bursar server invite --destination Berlin --out store-7.token")]
    Invite {
        /// ID or name of the destination
        #[arg(long)]
        destination: String,
        /// Name of the new server [default: the machine chooses it]
        #[arg(long)]
        name: Option<String>,
        /// Validity of the token in seconds, or with a unit as in 90m, 2h [default: 1d]
        #[arg(long, value_name = "SPAN", value_parser = durations::parse)]
        expires_in: Option<u64>,
        #[command(flatten)]
        secret: SecretOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Revoke an unused join token of a storage server
    RevokeInvitation {
        /// ID of the join token, as `bursar cluster invitations` lists it
        #[arg(value_name = "ID")]
        id: u64,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

impl ServerInvitationCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::Invite { destination, name, expires_in, secret, options } => {
                let destination = session.find::<Destination>(&destination).await?.id;
                let request = InviteServer { destination, name, expires_in_seconds: expires_in };
                issue(session, SERVER_PATH, &request, SERVER_JOIN_COMMAND, secret, &options).await
            }
            // The token is not read first, because that needs another permission.
            Self::RevokeInvitation { id, options } => {
                let question =
                    Confirmation::new(format!("Revoke join token {id}"), format!("bursar server revoke-invitation {id}"));
                let revoke = async |client: &Client, change| Ok(client.delete(&format!("{SERVER_PATH}/{id}"), change).await?);
                let answer = session.confirmed(question, &options, revoke).await?;
                if options.dry_run() {
                    session.show_dry_run(&answer)
                } else {
                    session.console.eprintln(&format!("revoked join token {id}"))
                }
            }
        }
    }
}

/// Requests a join token at `path`, and shows it with the command that uses it.
pub(super) async fn issue(
    session: &mut Session<'_>,
    path: &str,
    request: &impl Serialize,
    join_command: &str,
    secret: SecretOptions,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let output = SecretOutput::open(secret)?;
    let answer = session.client.post(path, request, options.change()).await?;
    if options.dry_run {
        return session.show_dry_run(&answer);
    }
    let issued: IssuedInvitation = answer.json()?;
    let details = vec![("id", issued.id.to_string()), ("expires", issued.expires_at.clone())];
    output.write(session, &issued, "join_token", &issued.join_token, details)?;
    session.console.eprintln("copy the join token to the new machine and run there:")?;
    session.console.eprintln(&format!("  {join_command}"))
}

fn purpose(details: &InvitationDetails) -> String {
    details.destination.as_ref().map_or_else(|| "authority node".to_owned(), |destination| format!("server of {destination}"))
}

fn user(details: &InvitationDetails) -> String {
    details.server.as_ref().map_or_else(|| or_dash(details.invitation.used_by), ToString::to_string)
}

impl ApiObject for InvitationDetails {
    const NOUN: &'static str = "invitation";
    const KIND: &'static str = "join_token";
    const PATH: &'static str = "cluster/invitations";
    const LIST: &'static str = "bursar cluster invitations";
    const HEADING: &'static [&'static str] = &["id", "expires", "used by", "issued", "for"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::switch(&["used"])];
    const ARGUMENTS: &'static [&'static str] = &["invitation"];

    fn id(&self) -> u64 {
        self.invitation.id
    }

    fn name(&self) -> &str {
        ""
    }

    fn row(&self) -> Vec<String> {
        let invitation = &self.invitation;
        vec![invitation.id.to_string(), invitation.expires_at.clone(), user(self), invitation.created.at.clone(), purpose(self)]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let invitation = &self.invitation;
        vec![
            ("id", invitation.id.to_string()),
            ("for", purpose(self)),
            ("expires", invitation.expires_at.clone()),
            ("used by", user(self)),
            ("issued", stamped(&invitation.created)),
            ("changed", stamped(&invitation.changed)),
        ]
    }
}
