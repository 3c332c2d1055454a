//! A join token: a single-use credential with which an authority node joins the cluster, or a storage server a destination.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    authority_node::Profile,
    cluster::existing_cluster,
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    ids::ServerGuid,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{AuthorityNodeId, DestinationId, JoinTokenId, ObjectRef},
    permission::Permission,
    rejection::{Blocker, FieldFault, Rejection},
    server::{self, Server},
    state::{Stamp, State, advance_past},
    table::Row,
    text::Name,
    time::Timestamp,
    token,
};

/// A single-use credential for a new machine. Its secret is shown once, and only the hash is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinToken {
    pub id: JoinTokenId,
    /// The hash of the secret.
    pub secret: Hash,
    /// The expiry time.
    pub expires_at: Timestamp,
    /// The node that used it.
    pub used_by: Option<AuthorityNodeId>,
    /// From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Set if it admits a storage server instead of a node. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<InvitedServer>,
    /// The time and actor of the issue.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

/// The storage server that a token admits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InvitedServer {
    pub destination: DestinationId,
    /// `None` if the machine chooses its name.
    pub name: Option<Name>,
    /// The machine that used the token. If its join fails and leaves no record, it can use the token again.
    pub used_by: Option<ServerGuid>,
}

impl JoinToken {
    pub fn has_expired(&self, now: Timestamp) -> bool {
        now >= self.expires_at
    }

    /// Whether it has added a node or a storage server, so that it can add no other.
    pub fn is_used(&self, state: &State) -> bool {
        self.used_by.is_some() || self.added_server(state).is_some()
    }

    /// The storage server that was added with it.
    pub fn added_server<'s>(&self, state: &'s State) -> Option<&'s Server> {
        server::with_identity(state, self.server.as_ref()?.used_by?)
    }
}

impl Encoded for JoinToken {
    const KIND: Kind = Kind::JoinToken;
}

impl Row for JoinToken {
    type Id = JoinTokenId;
    type Key = Hash;
    fn id(&self) -> JoinTokenId {
        self.id
    }
    fn key(&self) -> Option<Hash> {
        Some(self.secret)
    }
}

impl Noun for JoinToken {
    fn place(&self, state: &State) -> Place {
        self.server.as_ref().map_or(Place::FLEET, |server| Place::of_destination(state, server.destination))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Issue {
        /// The hash of the secret.
        secret: Hash,
        /// The expiry time.
        expires_at: Timestamp,
    },
    /// Revoke an unused token.
    Revoke { token: JoinTokenId },
    /// Issue a token that determines the name, site or vote of its node. From feature level 6 on.
    IssueWithProfile { secret: Hash, expires_at: Timestamp, profile: Profile<String> },
    /// Issue a token for a storage server. From feature level 7 on.
    IssueForServer { secret: Hash, expires_at: Timestamp, destination: DestinationId, name: Option<String> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Issued {
        token: JoinTokenId,
        /// The hash of the secret.
        secret: Hash,
        /// The expiry time.
        expires_at: Timestamp,
    },
    /// A machine joined with it.
    Used {
        token: JoinTokenId,
        by: AuthorityNodeId,
    },
    Revoked {
        token: JoinTokenId,
    },
    /// From feature level 6 on.
    ProfileSet {
        token: JoinTokenId,
        profile: Profile,
    },
    /// It admits a storage server. From feature level 7 on.
    DestinationSet {
        token: JoinTokenId,
        destination: DestinationId,
        name: Option<Name>,
    },
    /// From feature level 7 on.
    UsedByServer {
        token: JoinTokenId,
        by: ServerGuid,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    existing_cluster(draft.state())?;
    match command {
        Command::Issue { secret, expires_at } => {
            if let Some(known) = draft.state().join_tokens().find(secret) {
                return Err(Rejection::AlreadyIssued { object: known.id.into() });
            }
            if *expires_at <= draft.now() {
                return Err(Rejection::InvalidField { field: "expires_at".into(), fault: FieldFault::InThePast });
            }
            let actor = draft.actor();
            if draft.state().level() >= Level::SECOND {
                token::issued_expiry(draft.state(), actor, "expires_at", Some(*expires_at))?;
            }
            let token = JoinTokenId(draft.state().next().join_token);
            draft.emit(Event::Issued { token, secret: *secret, expires_at: *expires_at }.into());
            Ok(Reply::created(token))
        }
        Command::IssueWithProfile { secret, expires_at, profile } => {
            let (token, profile) = (JoinTokenId(draft.state().next().join_token), profile.checked(draft.state())?);
            let reply = decide(draft, &Command::Issue { secret: *secret, expires_at: *expires_at })?;
            draft.emit(Event::ProfileSet { token, profile }.into());
            Ok(reply)
        }
        Command::IssueForServer { secret, expires_at, destination, name } => {
            destination::existing(draft.state(), *destination)?;
            let name = name.as_deref().map(|name| server::unused_name(draft.state(), name, None)).transpose()?;
            let token = JoinTokenId(draft.state().next().join_token);
            let reply = decide(draft, &Command::Issue { secret: *secret, expires_at: *expires_at })?;
            draft.emit(Event::DestinationSet { token, destination: *destination, name }.into());
            Ok(reply)
        }
        Command::Revoke { token } => {
            let object = ObjectRef::from(*token);
            let state = draft.state();
            let current = state.join_tokens().get(*token).ok_or(Rejection::NotFound { object })?;
            let server = current.added_server(state).map(|server| ObjectRef::from(server.id));
            if let Some(user) = current.used_by.map(ObjectRef::from).or(server) {
                let blocker = Blocker { object: user, name: state.name_of(user).unwrap_or_default() };
                return Err(Rejection::InUse { object, blockers: [blocker].into_iter().collect() });
            }
            draft.emit(Event::Revoked { token: *token }.into());
            Ok(Reply::removed(*token))
        }
    }
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Issued { token, secret, expires_at } => {
            advance_past(&mut state.header.next.join_token, token.0);
            state.tables.join_tokens.put(JoinToken {
                id: *token,
                secret: *secret,
                expires_at: *expires_at,
                used_by: None,
                profile: None,
                server: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Used { token, by } => state.tables.join_tokens.change(*token, |token| {
            token.used_by = Some(*by);
            token.changed = stamp;
        }),
        Event::ProfileSet { token, profile } => {
            state.tables.join_tokens.change(*token, |token| token.profile = Some(profile.clone()))
        }
        Event::DestinationSet { token, destination, name } => state.tables.join_tokens.change(*token, |token| {
            token.server = Some(InvitedServer { destination: *destination, name: name.clone(), used_by: None });
        }),
        Event::UsedByServer { token, by } => state.tables.join_tokens.change(*token, |token| {
            if let Some(server) = &mut token.server {
                server.used_by = Some(*by);
            }
            token.changed = stamp;
        }),
        Event::Revoked { token } => state.tables.join_tokens.remove(*token),
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Issue { .. } | Self::IssueWithProfile { .. } | Self::IssueForServer { .. } => None,
            Self::Revoke { token } => Some((*token).into()),
        }
    }

    fn required(&self, state: &State, _: Actor) -> Required {
        let destination = match self {
            Self::Issue { .. } | Self::IssueWithProfile { .. } => None,
            Self::IssueForServer { destination, .. } => Some(*destination),
            Self::Revoke { token } => state.join_tokens().get(*token).and_then(|row| Some(row.server.as_ref()?.destination)),
        };
        match destination {
            Some(destination) => Required::permission(Permission::ServerAdd, Place::of_destination(state, destination)),
            None => Required::permission(Permission::ClusterMemberInvite, Place::FLEET),
        }
    }

    fn level(&self) -> Level {
        match self {
            Self::Issue { .. } | Self::Revoke { .. } => Level::FIRST,
            Self::IssueWithProfile { .. } => Level::SIXTH,
            Self::IssueForServer { .. } => Level::SEVENTH,
        }
    }

    fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        match self {
            Self::Issue { expires_at, .. }
            | Self::IssueWithProfile { expires_at, .. }
            | Self::IssueForServer { expires_at, .. } => Some(expires_at),
            Self::Revoke { .. } => None,
        }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Issued => "join_token.issued",
        Used => "join_token.used",
        Revoked => "join_token.revoked",
        ProfileSet => "join_token.profile_set",
        DestinationSet => "join_token.destination_set",
        UsedByServer => "join_token.used_by_server",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Issued { token, .. }
            | Self::Used { token, .. }
            | Self::Revoked { token }
            | Self::ProfileSet { token, .. }
            | Self::DestinationSet { token, .. }
            | Self::UsedByServer { token, .. } => (*token).into(),
        }
    }

    fn place(&self, state: &State) -> Place {
        match self {
            Self::DestinationSet { destination, .. } => Place::of_destination(state, *destination),
            _ => state.place_of(self.subject()),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issue { .. } | Self::IssueWithProfile { .. } => f.write_str("issue a join token"),
            Self::IssueForServer { destination, .. } => write!(f, "issue a join token for a server of {destination}"),
            Self::Revoke { token } => write!(f, "revoke {token}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Issued { token, expires_at, .. } => write!(f, "{token} issued, expires at {expires_at}"),
            Self::Used { token, by } => write!(f, "{token} used by {by}"),
            Self::ProfileSet { token, profile: Profile { name, site, non_voting } } => {
                write!(f, "{token} is for a {} node", if *non_voting { "non-voting" } else { "voting" })?;
                name.iter().try_for_each(|name| write!(f, " “{name}”"))?;
                site.iter().try_for_each(|site| write!(f, " at {site}"))
            }
            Self::DestinationSet { token, destination, name } => {
                write!(f, "{token} is for a storage server")?;
                name.iter().try_for_each(|name| write!(f, " “{name}”"))?;
                write!(f, " of {destination}")
            }
            Self::UsedByServer { token, by } => write!(f, "{token} used by the machine {by}"),
            Self::Revoked { token } => write!(f, "{token} revoked"),
        }
    }
}
