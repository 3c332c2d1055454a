//! The cluster: authority nodes, join tokens, leadership, feature level and provider.

use bursar_domain::{
    AuthorityNodeId, Command, DestinationId, Hash, JoinTokenId, Level, SiteId, State, Timestamp,
    authority_node::{self, AuthorityNode, Intent, Profile},
    cluster::{self, installed::candidate},
    join_token, site,
    upgrade::Machine,
};
use bursar_wire_macros::{AsStr, omit_none};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    FieldError, Secret,
    objects::{NamedObject, Stamp, etag},
    times::rfc3339,
};

/// The default lifetime of a join token, in seconds: one day.
pub const INVITATION_SECONDS: u64 = 86_400;
/// The minimum lifetime of a join token, in seconds: one minute.
pub const INVITATION_SECONDS_MIN: u64 = 60;
/// The maximum lifetime of a join token, in seconds: 30 days.
pub const INVITATION_SECONDS_MAX: u64 = 30 * 86_400;

/// An authority node that belongs or belonged to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Member {
    /// ID of the authority node.
    pub id: u64,
    /// Name of the node; null if not set.
    #[serde(default)]
    pub name: Option<String>,
    /// Whether the node stays a learner. It serves clients and storage servers, but does not count for the quorum.
    #[serde(default)]
    pub non_voting: bool,
    /// Identity of the data directory, 32 hexadecimal digits.
    pub store: String,
    /// ID of the node's site; null if not set.
    pub site: Option<u64>,
    /// Address for other authority nodes, `host:port`.
    pub peer_address: String,
    /// Address of the API, `host:port`.
    pub api_address: String,
    /// Address for storage servers, `host:port`.
    pub control_address: String,
    /// Version of Bursar on the node.
    pub version: String,
    /// Version of the installed program, if it is newer than the one that runs; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub installed_version: Option<String>,
    /// Highest feature level that the node supports.
    pub supported_level: u16,
    /// Target state of the node.
    pub intent: MemberIntent,
    /// ID of the operation that adds or removes the node; null if there is none.
    pub operation: Option<u64>,
    /// Role in the Raft group, as observed by the responding node; null if the node does not belong to it.
    pub role: Option<MemberRole>,
    /// When and by whom the node was admitted.
    pub created: Stamp,
    /// When and by whom the node was last changed.
    pub changed: Stamp,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the node only if it has not changed since.
    pub etag: String,
}

/// Target state of an authority node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MemberIntent {
    /// The node is being added and will become a voter.
    Joining,
    /// The node has joined. It is a voter unless it is `non_voting`.
    Voting,
    /// The node is being removed.
    Leaving,
    /// The node was removed. Its ID and data directory are never accepted again.
    Removed,
}

impl MemberIntent {
    /// The intent for people.
    pub const fn described(self, non_voting: bool) -> &'static str {
        if non_voting && matches!(self, Self::Voting) { "non-voting" } else { self.as_str() }
    }
}

/// Role of an authority node in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// The leader.
    Leader,
    /// A voter other than the leader.
    Voter,
    /// Receives the log, but has no vote.
    Learner,
}

impl Member {
    pub fn of(state: &State, node: &AuthorityNode, role: Option<MemberRole>) -> Self {
        let (intent, operation) = intent(node.intent);
        Self {
            id: node.id.0,
            name: node.name.as_ref().map(ToString::to_string),
            non_voting: node.non_voting,
            store: node.store.to_string(),
            site: node.site.map(|site| site.0),
            peer_address: node.peer_address.to_string(),
            api_address: node.api_address.to_string(),
            control_address: node.control_address.to_string(),
            version: node.version.to_string(),
            installed_version: candidate(state, Machine::AuthorityNode(node.id)).map(ToString::to_string),
            supported_level: node.supported.0,
            intent,
            operation,
            role,
            created: Stamp::of(state, node.created),
            changed: Stamp::of(state, node.changed),
            etag: etag(state, node.changed),
        }
    }
}

/// Converts the target state of a node, and returns the ID of the operation that brings it about.
pub(crate) const fn intent(intent: Intent) -> (MemberIntent, Option<u64>) {
    match intent {
        Intent::Joining { operation } => (MemberIntent::Joining, Some(operation.0)),
        Intent::Voting => (MemberIntent::Voting, None),
        Intent::Leaving { operation } => (MemberIntent::Leaving, Some(operation.0)),
        Intent::Removed => (MemberIntent::Removed, None),
    }
}

/// Changes to an authority node, as a JSON merge patch: absent fields are not changed.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditMember {
    /// ID of the node's site; null removes it.
    pub site: Option<Option<u64>>,
    /// Name of the node: 1 to 128 characters, unique among the nodes; null removes it.
    pub name: Option<Option<String>>,
}

impl EditMember {
    pub fn command(self, current: &AuthorityNode) -> Command {
        let site = self.site.map_or(current.site, |site| site.map(SiteId));
        Command::AuthorityNode(match self.name {
            Some(name) => authority_node::Command::Describe { node: current.id, name, site },
            None => authority_node::Command::Edit { node: current.id, site },
        })
    }
}

pub fn remove(node: AuthorityNodeId) -> Command {
    Command::AuthorityNode(authority_node::Command::Remove { node })
}

/// A request for a new join token.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteMember {
    /// Lifetime in seconds: 60 to 2,592,000 (30 days), by default 86,400 (one day). The join token cannot expire later than the
    /// token that issues it.
    pub expires_in_seconds: Option<u64>,
    /// Name of the new node: 1 to 128 characters, unique among the nodes.
    pub name: Option<String>,
    /// ID of the new node's site.
    pub site: Option<u64>,
    /// Whether the new node stays a learner; by default false.
    pub non_voting: Option<bool>,
}

impl InviteMember {
    /// `secret` is the hash of the new join token's secret.
    pub fn command(self, secret: Hash, now: Timestamp) -> Result<Command, FieldError> {
        let expires_at = invitation_expiry(self.expires_in_seconds, now)?;
        let profile = Profile { name: self.name, site: self.site.map(SiteId), non_voting: self.non_voting == Some(true) };
        Ok(Command::JoinToken(match profile == Profile::default() {
            true => join_token::Command::Issue { secret, expires_at },
            false => join_token::Command::IssueWithProfile { secret, expires_at, profile },
        }))
    }
}

/// A request for a join token that admits a storage server.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteServer {
    /// ID of the new server's destination.
    pub destination: u64,
    /// Name of the new server: 1 to 128 characters, unique among the servers. By default, the machine chooses it.
    pub name: Option<String>,
    /// Lifetime in seconds: 60 to 2,592,000 (30 days), by default 86,400 (one day). The join token cannot expire later than the
    /// token that issues it.
    pub expires_in_seconds: Option<u64>,
}

impl InviteServer {
    /// `secret` is the hash of the new join token's secret.
    pub fn command(self, secret: Hash, now: Timestamp) -> Result<Command, FieldError> {
        let expires_at = invitation_expiry(self.expires_in_seconds, now)?;
        let destination = DestinationId(self.destination);
        Ok(join_token::Command::IssueForServer { secret, expires_at, destination, name: self.name }.into())
    }
}

fn invitation_expiry(seconds: Option<u64>, now: Timestamp) -> Result<Timestamp, FieldError> {
    let seconds = seconds.unwrap_or(INVITATION_SECONDS);
    if !(INVITATION_SECONDS_MIN..=INVITATION_SECONDS_MAX).contains(&seconds) {
        let range = format!("must be from {INVITATION_SECONDS_MIN} to {INVITATION_SECONDS_MAX} seconds");
        return Err(FieldError::new("/expires_in_seconds", range));
    }
    Ok(now.plus_ms(seconds * 1_000))
}

/// A new join token. This is the only response that contains its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IssuedInvitation {
    /// ID of the join token.
    pub id: u64,
    /// Join token for `bursar authority join` or `bursar storage-server join` on the new machine. It can be used once and is shown only once.
    pub join_token: Secret,
    /// Expiry time of the join token, RFC 3339 in UTC.
    pub expires_at: String,
}

impl IssuedInvitation {
    pub fn of(token: &join_token::JoinToken, join_token: Secret) -> Self {
        Self { id: token.id.0, join_token, expires_at: rfc3339(token.expires_at) }
    }
}

/// A join token, without its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invitation {
    /// ID of the join token.
    pub id: u64,
    /// Expiry time of the join token, RFC 3339 in UTC.
    pub expires_at: String,
    /// ID of the authority node that used the join token; null if no node has.
    pub used_by: Option<u64>,
    /// When and by whom the join token was issued.
    pub created: Stamp,
    /// When and by whom the join token was last changed.
    pub changed: Stamp,
}

impl Invitation {
    pub fn of(state: &State, token: &join_token::JoinToken) -> Self {
        Self {
            id: token.id.0,
            expires_at: rfc3339(token.expires_at),
            used_by: token.used_by.map(|node| node.0),
            created: Stamp::of(state, token.created),
            changed: Stamp::of(state, token.changed),
        }
    }
}

/// A join token for an authority node or a storage server, without its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct InvitationDetails {
    #[serde(flatten)]
    pub invitation: Invitation,
    /// The destination, if the join token admits a storage server; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub destination: Option<NamedObject>,
    /// The storage server that was added with the join token; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub server: Option<NamedObject>,
}

impl InvitationDetails {
    pub fn of(state: &State, token: &join_token::JoinToken) -> Self {
        Self {
            invitation: Invitation::of(state, token),
            destination: token.server.as_ref().map(|server| NamedObject::of(state, server.destination.into())),
            server: token.added_server(state).map(|server| NamedObject::of(state, server.id.into())),
        }
    }

    pub fn is_used(&self) -> bool {
        self.invitation.used_by.is_some() || self.server.is_some()
    }
}

pub fn revoke(token: JoinTokenId) -> Command {
    Command::JoinToken(join_token::Command::Revoke { token })
}

/// A leadership transfer.
#[omit_none(refuse_null)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferLeadership {
    /// ID of the new leader. The default is the node with the most complete log.
    pub to: Option<u64>,
}

/// The current leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Leadership {
    /// ID of the leader.
    pub leader: u64,
}

/// The sites at which the leader should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LeaderSites {
    /// The most preferred site first; empty if no site is preferred.
    pub sites: Vec<NamedObject>,
}

impl LeaderSites {
    pub fn of(state: &State) -> Self {
        Self { sites: site::preferred_for_leader(state).into_iter().map(|site| NamedObject::of(state, site.into())).collect() }
    }
}

/// A new order of the sites at which the leader should be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetLeaderSites {
    /// IDs of at most 16 sites, the most preferred first.
    pub sites: Vec<u64>,
}

impl SetLeaderSites {
    pub fn command(self) -> Command {
        Command::Site(site::Command::PreferForLeader { sites: self.sites.into_iter().map(SiteId).collect() })
    }
}

/// A new feature level. A level cannot be lowered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RaiseLevel {
    /// The new level, which must be the current level plus 1.
    pub level: u16,
}

impl RaiseLevel {
    pub fn command(self) -> Command {
        Command::Cluster(cluster::Command::RaiseLevel { level: Level(self.level) })
    }
}

/// The provider that manages the environment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Provider {
    /// Name of the provider, and how to contact it; null if no provider manages the environment.
    pub provider: Option<String>,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the provider only if the settings of the cluster have not changed
    /// since.
    pub etag: String,
}

impl Provider {
    pub fn of(state: &State, cluster: &cluster::Cluster) -> Self {
        Self { provider: cluster.provider.as_ref().map(ToString::to_string), etag: etag(state, cluster.changed) }
    }
}

/// A new provider. While there is one, upgrades can be started only by accepting the check `self_managed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetProvider {
    /// Name of the provider, and how to contact it: 1 to 4,096 characters. Null removes it.
    #[serde(deserialize_with = "Option::deserialize")]
    #[schema(required = true)]
    pub provider: Option<String>,
}

impl SetProvider {
    pub fn command(self) -> Result<Command, FieldError> {
        // The ledger treats an empty text as a removal. From a client, it is more likely a mistake.
        if self.provider.as_deref() == Some("") {
            return Err(FieldError::new("/provider", "must not be empty; use null to remove the provider"));
        }
        let provider = self.provider.unwrap_or_default();
        Ok(Command::Cluster(cluster::Command::SetProvider { provider }))
    }
}

/// The feature level of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AgreedLevel {
    /// Feature level supported by all members.
    pub level: u16,
}
