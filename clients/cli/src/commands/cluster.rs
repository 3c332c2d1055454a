//! `bursar cluster`

mod backups;
mod certificates;
mod leader_sites;
mod level;
mod license_key;
mod provider;
mod retention;

use bursar_domain::text::comparison_key;
use bursar_wire::{
    Client, ClientError,
    cluster::{EditMember, InvitationDetails, InviteMember, Leadership, Member, MemberIntent, TransferLeadership},
    durations,
    invitation::JOIN_COMMAND,
    sites::Site,
};
use clap::Subcommand;

use super::{invitations, stamped};
use crate::{
    failure::{Exit, Failure},
    fields::{Fields, list_help},
    object::{ApiObject, Referenced},
    options::{ChangeOptions, ConfirmedOptions, EditOptions, ListOptions, SecretOptions},
    output::or_dash,
    session::{Confirmation, Session},
};
use backups::BackupCommand;
use certificates::CertificatesCommand;
use leader_sites::LeaderSitesCommand;
use level::RaiseLevelCommand;
use license_key::ReplaceLicenseKey;
use provider::ProviderCommand;
use retention::RetentionCommand;

/// Commands for authority nodes.
#[derive(Subcommand, Clone, Debug)]
pub enum ClusterCommand {
    /// List all authority nodes, including former ones
    #[command(after_help = list_help(Member::FIELDS))]
    Members(ListOptions),
    /// Issue a single-use join token for a new authority node
    Invite {
        /// Validity of the token in seconds, or with a unit as in 90m, 2h [default: 1d]
        #[arg(long, value_name = "SPAN", value_parser = durations::parse)]
        expires_in: Option<u64>,
        /// Name of the new node
        #[arg(long)]
        name: Option<String>,
        /// ID or name of the new node's site
        #[arg(long)]
        site: Option<String>,
        /// Keep the new node a learner: it serves clients and storage servers, but does not count for the quorum
        #[arg(long)]
        non_voting: bool,
        #[command(flatten)]
        secret: SecretOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// List the join tokens of authority nodes and storage servers, without their secrets
    #[command(after_help = list_help(InvitationDetails::FIELDS))]
    Invitations(ListOptions),
    /// Revoke an unused join token
    RevokeInvitation {
        /// ID of the join token
        invitation: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Set the name or the site of an authority node
    Edit {
        /// ID, name or address of the authority node
        member: String,
        /// New name; an empty text removes it
        #[arg(long)]
        name: Option<String>,
        /// ID or name of the site, or none
        #[arg(long, required_unless_present = "name")]
        site: Option<String>,
        #[command(flatten)]
        options: EditOptions,
    },
    /// Remove an authority node from the cluster
    Remove {
        /// ID, name or address of the authority node
        member: String,
        /// Wait until the node has left
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Transfer leadership to another authority node
    TransferLeadership {
        /// ID, name or address of the new leader [default: the node with the most complete log]
        #[arg(long, value_name = "MEMBER")]
        to: Option<String>,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Show or set the sites at which the leader should be
    LeaderSites(LeaderSitesCommand),
    /// Raise the feature level of the cluster; it cannot be lowered again
    RaiseLevel(RaiseLevelCommand),
    /// Show or set the provider that manages the environment; others need its consent for upgrades
    Provider(ProviderCommand),
    /// Replace the master license key; existing storage servers are not affected
    ReplaceLicenseKey(ReplaceLicenseKey),
    /// Take, schedule and verify encrypted backups of the ledger
    Backup(BackupCommand),
    /// List and renew the certificates of machines, and rotate the certificate authority
    Certificates(CertificatesCommand),
    /// Show or set how much history the cluster keeps
    Retention(RetentionCommand),
}

impl ClusterCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::Members(options) => {
                let members: Vec<Member> = session.show_list(&options).await?;
                let is_present = |member: &&Member| member.intent != MemberIntent::Removed;
                let is_complete = options.filter.is_none() && options.limit.is_none() && options.version.as_of.is_none();
                let present = members.iter().filter(is_present).map(|member| member.api_address.as_str());
                if is_complete { session.save_member_urls(present) } else { Ok(()) }
            }
            Self::Invite { expires_in, name, site, non_voting, secret, options } => {
                let site = match site {
                    Some(site) => Some(session.find::<Site>(&site).await?.id),
                    None => None,
                };
                let request = InviteMember { expires_in_seconds: expires_in, name, site, non_voting: non_voting.then_some(true) };
                invitations::issue(session, Member::PATH, &request, JOIN_COMMAND, secret, &options).await
            }
            Self::Invitations(options) => session.show_list::<InvitationDetails>(&options).await.map(drop),
            Self::RevokeInvitation { invitation, options } => {
                session.remove::<InvitationDetails>(&invitation, "Revoke", "bursar cluster revoke-invitation", &options).await
            }
            Self::Edit { member, name, site, options } => {
                let before = find_member(session, &member).await?;
                let site = match site.as_deref() {
                    None => None,
                    Some("none") => Some(None),
                    Some(site) => Some(Some(session.find::<Site>(site).await?.id)),
                };
                let name = name.map(|name| Some(name).filter(|name| !name.is_empty()));
                session.edit_found(&before, &EditMember { site, name }, &options).await
            }
            Self::Remove { member, wait, options } => remove(session, &member, wait, &options).await,
            Self::TransferLeadership { to, options } => transfer(session, to, &options).await,
            Self::LeaderSites(command) => command.run(session).await,
            Self::RaiseLevel(command) => command.run(session).await,
            Self::Provider(provider) => provider.run(session).await,
            Self::Certificates(certificates) => certificates.run(session).await,
            Self::ReplaceLicenseKey(replace) => replace.run(session).await,
            Self::Retention(retention) => retention.run(session).await,
            Self::Backup(_) => unreachable!("it opens its own session, if it needs one"),
        }
    }
}

async fn remove(session: &mut Session<'_>, member: &str, wait: bool, options: &ConfirmedOptions) -> Result<(), Failure> {
    let member = find_member(session, member).await?;
    let retry_command = format!("bursar cluster remove {}", member.id);
    let question = Confirmation::permanent(format!("Permanently remove {}", member.described()), retry_command);
    let path = member.api_path();
    let remove_member = async |client: &Client, change| Ok(client.delete(&path, change).await?);
    let answer = session.confirmed(question, options, remove_member).await?;
    session.show_started(&answer, options.dry_run(), wait, &format!("removing {}", member.described())).await
}

async fn transfer(session: &mut Session<'_>, to: Option<String>, options: &ConfirmedOptions) -> Result<(), Failure> {
    let to = match to {
        Some(member) => Some(find_member(session, &member).await?),
        None => None,
    };
    let target = to.as_ref().map_or("the member with the most complete log".to_owned(), Member::described);
    let option = to.as_ref().map_or_else(String::new, |member| format!(" --to {}", member.id));
    let retry_command = format!("bursar cluster transfer-leadership{option}");
    let question = Confirmation::new(format!("Transfer leadership to {target}"), retry_command);
    let request = TransferLeadership { to: to.map(|member| member.id) };
    let transfer_leadership = async |client: &Client, change| {
        client.post_once("cluster/transfer-leadership", &request, change).await.map_err(transfer_failure)
    };
    let answer = session.confirmed(question, options, transfer_leadership).await?;
    if options.dry_run() {
        return session.show_dry_run(&answer);
    }
    let leadership: Leadership = answer.json()?;
    session.show(&leadership, || format!("authority node {} is the leader", leadership.leader))
}

/// Leadership transfers are not recorded as events, and repeating one transfers leadership again. So the only way to find out
/// whether it was done is to check the current leader.
fn transfer_failure(error: ClientError) -> Failure {
    match error {
        ClientError::OutcomeUnknown { failures, .. } => {
            let message = "Outcome unknown: no node confirmed whether leadership was transferred.";
            let hint = "Check the current leader before you repeat the command: repeating it transfers leadership again.";
            let details = failures.iter().map(ToString::to_string).collect();
            Failure { details, ..Failure::new(Exit::OutcomeUnknown, message, "bursar status").with_hint(hint) }
        }
        error => error.into(),
    }
}

/// Finds a member by ID, by name, or by one of its addresses.
async fn find_member(session: &Session<'_>, reference: &str) -> Result<Member, Failure> {
    let (members, _) = session.list::<Member>(&ListOptions::default()).await?;
    let number = reference.strip_prefix("id:").unwrap_or(reference).parse().ok();
    let is_match = |member: &Member| {
        let addressed = member.api_address == reference || member.peer_address == reference;
        // A number is always an ID.
        let is_named =
            number.is_none() && member.name.as_ref().is_some_and(|name| comparison_key(name) == comparison_key(reference));
        // The address or the name of a former member may be in use by another one.
        Some(member.id) == number || (addressed || is_named) && member.intent != MemberIntent::Removed
    };
    let missing = || Failure::new(Exit::NotFound, format!("Not found: member “{reference}”."), Member::LIST);
    members.into_iter().find(is_match).ok_or_else(missing)
}

impl ApiObject for Member {
    const NOUN: &'static str = "authority node";
    const KIND: &'static str = "authority_node";
    const PATH: &'static str = "cluster/members";
    const LIST: &'static str = "bursar cluster members";
    const HEADING: &'static [&'static str] = &["id", "role", "intent", "version", "site", "api address", "peer address"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::reference(&["site"]), Fields::switch(&["present"])];
    const ARGUMENTS: &'static [&'static str] = &["member", "to"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["peer address", "version", "site", "intent"];
    const REFERENCE_COLUMN: Option<(usize, Referenced)> = Some((4, Referenced::Site));

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.api_address)
    }

    fn etag(&self) -> Option<&str> {
        Some(&self.etag)
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.name.as_ref().map_or_else(|| self.id.to_string(), |name| format!("{} {name}", self.id)),
            or_dash(self.role.map(|role| role.as_str())),
            self.intent.described(self.non_voting).into(),
            self.version.clone(),
            or_dash(self.site),
            self.api_address.clone(),
            self.peer_address.clone(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![
            ("id", self.id.to_string()),
            ("name", or_dash(self.name.as_ref())),
            ("role", or_dash(self.role.map(|role| role.as_str()))),
            ("intent", self.intent.described(self.non_voting).into()),
            ("operation", or_dash(self.operation)),
            ("version", super::running_and_installed(&self.version, self.installed_version.as_deref())),
            ("supported level", self.supported_level.to_string()),
            ("site", or_dash(self.site)),
            ("api address", self.api_address.clone()),
            ("peer address", self.peer_address.clone()),
            ("control address", self.control_address.clone()),
            ("store", self.store.clone()),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]
    }
}
