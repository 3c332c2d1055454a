//! The originators of changes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::nouns::{AuthorityNodeId, ServerId, TokenId, UserId};

/// The originator of a change. Part of every journal record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Actor {
    /// The machine that runs `bursar authority init`, `restore` or `recover`, or a client with the setup secret.
    Founder,
    /// A client with a token that belongs to no user.
    Token(TokenId),
    /// A user, with the token or session of the request.
    User { user: UserId, token: TokenId },
    /// A user who signs in with a password.
    SignIn(UserId),
    /// A machine that presents a join token.
    Joiner,
    /// An authority node that reports about itself.
    AuthorityNode(AuthorityNodeId),
    /// A storage server that reports about itself and its store points.
    Server(ServerId),
    /// A background task of the leader.
    Duty(Duty),
}

impl Actor {
    /// Whether it is a client of the API with a token, whose rights depend on the token and its user.
    pub const fn is_client(self) -> bool {
        matches!(self, Self::Token(_) | Self::User { .. })
    }

    /// The token of a client.
    pub const fn token(self) -> Option<TokenId> {
        match self {
            Self::Token(token) | Self::User { token, .. } => Some(token),
            _ => None,
        }
    }

    /// The user behind a client.
    pub const fn user(self) -> Option<UserId> {
        match self {
            Self::User { user, .. } | Self::SignIn(user) => Some(user),
            _ => None,
        }
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Founder => f.write_str("founder"),
            Self::Token(token) => token.fmt(f),
            Self::User { user, .. } | Self::SignIn(user) => user.fmt(f),
            Self::Joiner => f.write_str("joiner"),
            Self::AuthorityNode(node) => node.fmt(f),
            Self::Server(server) => server.fmt(f),
            Self::Duty(duty) => write!(f, "{duty} duty"),
        }
    }
}

/// A background task of the leader, comparable to a Kubernetes controller: it compares the state with reality and proposes
/// commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Duty {
    /// Changes the Raft membership to match the intents of the authority nodes.
    Membership,
    /// Joins servers whose connection strings were submitted.
    Join,
    /// Detects servers that do not answer, and store points that run out of space.
    FailureDetection,
    /// Upgrades one machine after another.
    Upgrade,
    /// Takes scheduled backups, and checks their age.
    Backup,
    /// Raises the floor of the journal, and removes expired objects.
    Retention,
    /// Enqueues and sends notifications.
    Notification,
    /// Plans moves, finishes drains, ends cold storage and samples capacity.
    Archives,
}

impl fmt::Display for Duty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Membership => "membership",
            Self::Join => "join",
            Self::FailureDetection => "failure detection",
            Self::Upgrade => "upgrade",
            Self::Backup => "backup",
            Self::Retention => "retention",
            Self::Notification => "notification",
            Self::Archives => "archives",
        })
    }
}
