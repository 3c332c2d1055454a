//! References to objects and actors, and outcomes of requests.

use std::fmt;

use bursar_domain::{self as domain, State};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{FieldError, times::rfc3339};

/// Reference to an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct ObjectRef {
    /// Kind of the object, as in event kinds: for instance `site`, `server` or `authority_node`.
    pub kind: String,
    /// ID of the object within its kind; 0 for the cluster.
    pub id: u64,
}

impl From<domain::ObjectRef> for ObjectRef {
    fn from(object: domain::ObjectRef) -> Self {
        Self { kind: object.kind().into(), id: object.number() }
    }
}

impl fmt::Display for ObjectRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind.as_str() {
            "cluster" => f.write_str("the cluster"),
            kind => write!(f, "{} {}", kind.replace('_', " "), self.id),
        }
    }
}

/// Reference to an object, with its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct NamedObject {
    /// Kind of the object, as in `ObjectRef`.
    pub kind: String,
    /// ID of the object within its kind.
    pub id: u64,
    /// Current name of the object; null if it has none or was removed.
    pub name: Option<String>,
}

impl NamedObject {
    pub fn of(state: &State, object: domain::ObjectRef) -> Self {
        Self { kind: object.kind().into(), id: object.number(), name: state.name_of(object) }
    }
}

impl fmt::Display for NamedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => f.write_str(&in_sentence(&self.kind, self.id, name)),
            None => ObjectRef { kind: self.kind.clone(), id: self.id }.fmt(f),
        }
    }
}

/// An object with a name, for instance `site “West”`. It has its ID only if others of its kind can have the same name.
pub fn in_sentence(kind: &str, id: u64, name: &str) -> String {
    let is_unique = domain::ObjectRef::of_kind(&kind.replace(' ', "_"), id).is_some_and(domain::ObjectRef::has_unique_name);
    let noun = kind.replace('_', " ");
    if is_unique { format!("{noun} “{name}”") } else { format!("{noun} {id} “{name}”") }
}

/// The actor that made a change.
#[omit_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Actor {
    /// Kind of the actor: `founder`, `token`, `user`, `joiner`, `authority_node`, `server` or `duty`.
    pub kind: String,
    /// ID of the token, user, authority node or server.
    pub id: Option<u64>,
    /// Name of the actor; in an event, the one that it had then. For the kind `duty`, the name of the background task. Absent if
    /// the actor has no name or no longer exists.
    pub name: Option<String>,
    /// ID of the token or session that a user made the request with.
    pub token: Option<u64>,
}

impl Actor {
    /// The actor of a change, with its name in `state`.
    pub fn of(state: &State, actor: domain::Actor) -> Self {
        let anonymous = Self::from(actor);
        Self { name: Self::object(actor).and_then(|object| state.name_of(object)).or(anonymous.name), ..anonymous }
    }

    pub(crate) fn object(actor: domain::Actor) -> Option<domain::ObjectRef> {
        match actor {
            domain::Actor::Token(token) => Some(token.into()),
            domain::Actor::User { user, .. } | domain::Actor::SignIn(user) => Some(user.into()),
            domain::Actor::AuthorityNode(node) => Some(node.into()),
            domain::Actor::Server(server) => Some(server.into()),
            domain::Actor::Founder | domain::Actor::Joiner | domain::Actor::Duty(_) => None,
        }
    }
}

impl From<domain::Actor> for Actor {
    fn from(actor: domain::Actor) -> Self {
        let (kind, id, name) = match actor {
            domain::Actor::Founder => ("founder", None, None),
            domain::Actor::Token(token) => ("token", Some(token.0), None),
            domain::Actor::User { user, .. } | domain::Actor::SignIn(user) => ("user", Some(user.0), None),
            domain::Actor::Joiner => ("joiner", None, None),
            domain::Actor::AuthorityNode(node) => ("authority_node", Some(node.0), None),
            domain::Actor::Server(server) => ("server", Some(server.0), None),
            domain::Actor::Duty(duty) => ("duty", None, Some(duty.to_string())),
        };
        let token = match actor {
            domain::Actor::User { token, .. } => Some(token.0),
            _ => None,
        };
        Self { kind: kind.into(), id, name, token }
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.kind == "duty" { "task".to_owned() } else { self.kind.replace('_', " ") };
        match (&self.id, &self.name) {
            (Some(id), None) => write!(f, "{kind} {id}"),
            (Some(id), Some(name)) => f.write_str(&in_sentence(&kind, *id, name)),
            (None, Some(name)) => write!(f, "{name} {kind}"),
            (None, None) => f.write_str(&kind),
        }
    }
}

/// Time, actor and revision of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Stamp {
    /// Time of the change, RFC 3339 in UTC with milliseconds.
    pub at: String,
    /// Actor that made the change.
    pub by: Actor,
    /// Cursor of the event, `<epoch>-<revision>`.
    pub revision: String,
}

impl Stamp {
    pub fn of(state: &State, stamp: domain::Stamp) -> Self {
        Self { at: rfc3339(stamp.at), by: Actor::of(state, stamp.by), revision: cursor_at(state, stamp.revision) }
    }
}

/// The entity tag of an object: the cursor of its last change, without the double quotes of the `If-Match` header.
pub fn etag(state: &State, changed: domain::Stamp) -> String {
    cursor_at(state, changed.revision)
}

/// The cursor of a revision in the current epoch.
pub fn cursor_at(state: &State, revision: domain::Revision) -> String {
    domain::Cursor { epoch: state.epoch(), revision }.to_string()
}

/// Parses a cursor. `pointer` names the field or parameter in the error.
pub fn parse_cursor(pointer: &str, text: &str) -> Result<domain::Cursor, FieldError> {
    text.parse().map_err(|error: domain::cursor::CursorError| FieldError::new(pointer, format!("is {error}")))
}

/// Outcome of a successful request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Done {
    /// Effect of the request.
    pub effect: Effect,
    /// Affected object. For a long-running task, the operation that carries it out.
    pub object: ObjectRef,
}

/// Effect of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The object was created.
    Created,
    /// The object was changed.
    Changed,
    /// The object already had the requested state.
    Unchanged,
    /// The object was removed.
    Removed,
    /// An operation was started.
    Accepted,
}

impl From<domain::Reply> for Done {
    fn from(reply: domain::Reply) -> Self {
        let effect = match reply.effect {
            domain::Effect::Created => Effect::Created,
            domain::Effect::Changed => Effect::Changed,
            domain::Effect::Unchanged => Effect::Unchanged,
            domain::Effect::Removed => Effect::Removed,
            domain::Effect::Accepted => Effect::Accepted,
        };
        Self { effect, object: reply.object.into() }
    }
}

impl fmt::Display for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.effect {
            Effect::Created => "created",
            Effect::Changed => "changed",
            Effect::Unchanged => "unchanged",
            Effect::Removed => "removed",
            Effect::Accepted => "accepted",
        };
        write!(f, "{effect} {}", self.object)
    }
}
