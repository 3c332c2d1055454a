//! The operations of the clients, and their responses.

use std::fmt;

use bursar_domain::{Actor, Effect, ObjectRef, RequestId, Revision};

/// The problem code for an object that does not exist.
pub const NOT_FOUND: &str = "not_found";

/// A time in nanoseconds since the simulation began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client(pub u64);

/// A write, including all retries with the same idempotency key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    pub client: Client,
    /// When it was first sent.
    pub called: Moment,
    pub actor: Actor,
    /// The idempotency key.
    pub request: RequestId,
    pub change: Change,
    pub end: WriteEnd,
}

/// The requested change. Each name is used once in a run, so that a name identifies its write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Make {
        name: String,
    },
    Rename {
        object: ObjectRef,
        name: String,
    },
    Remove {
        object: ObjectRef,
    },
    /// Any other change, with a short description. It does not affect names.
    Other(String),
}

/// The outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteEnd {
    Done(WriteResponse),
    /// The write was refused and had no effect. If an earlier attempt got no response, and the retry was refused because of
    /// the credential, the outcome is [`WriteEnd::Unknown`] instead.
    Refused {
        /// When the response arrived.
        at: Moment,
        /// The problem code.
        code: String,
        /// The revision of the state in the response, if it has one.
        shown: Option<Revision>,
    },
    /// There was no response. The write may have taken effect, or may still do so.
    Unknown,
}

/// The response to a successful write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteResponse {
    /// When it arrived.
    pub at: Moment,
    /// The effect. [`Effect::Changed`] also stands for [`Effect::Unchanged`], because both have the same HTTP status.
    pub effect: Effect,
    /// The changed object, or the operation that was started.
    pub object: ObjectRef,
    /// The revision of the state that the response shows.
    pub shown: Revision,
    /// The object at that revision, if the response contains it.
    pub returned: Option<ReturnedObject>,
}

/// A read of one object, with its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    pub client: Client,
    /// When it was sent.
    pub called: Moment,
    pub object: ObjectRef,
    /// The requested consistency.
    pub consistency: ReadConsistency,
    /// When the response arrived.
    pub at: Moment,
    /// The revision of the state that the response shows.
    pub shown: Revision,
    /// The object at that revision, or `None` if it did not exist.
    pub returned: Option<ReturnedObject>,
}

/// The consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadConsistency {
    /// At least as new as every earlier response to any client.
    Linearizable,
    /// Possibly outdated, but not older than this revision.
    Stale { min_revision: Option<Revision> },
}

/// An object in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReturnedObject {
    /// The revision of its last change, from the entity tag.
    pub version: Revision,
    /// `None` for kinds of objects without a name.
    pub name: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    Write(Box<Write>),
    Read(Box<Read>),
}

impl From<&Write> for Operation {
    fn from(write: &Write) -> Self {
        Self::Write(Box::new(write.clone()))
    }
}

impl From<&Read> for Operation {
    fn from(read: &Read) -> Self {
        Self::Read(Box::new(read.clone()))
    }
}

/// In seconds, with nanoseconds.
impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SECOND_NS: u64 = 1_000_000_000;
        write!(f, "{}.{:09} s", self.0 / SECOND_NS, self.0 % SECOND_NS)
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Make { name } => write!(f, "make “{name}”"),
            Self::Rename { object, name } => write!(f, "rename {object} to “{name}”"),
            Self::Remove { object } => write!(f, "remove {object}"),
            Self::Other(what) => f.write_str(what),
        }
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, called, actor, request, change, end } = self;
        write!(f, "client {} at {called}: {change} (request {request} of {actor})", client.0)?;
        match end {
            WriteEnd::Done(WriteResponse { at, effect, object, shown, returned }) => {
                write!(f, ", done at {at}: {effect:?} {object}, revision {shown} shown")?;
                returned.iter().try_for_each(|returned| write!(f, ", {returned}"))
            }
            WriteEnd::Refused { at, code, .. } => write!(f, ", refused at {at}: {code}"),
            WriteEnd::Unknown => f.write_str(", outcome unknown"),
        }
    }
}

impl fmt::Display for Read {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { client, called, object, consistency, at, shown, returned } = self;
        write!(f, "client {} at {called}: read {object}", client.0)?;
        match consistency {
            ReadConsistency::Linearizable => {}
            ReadConsistency::Stale { min_revision: None } => f.write_str(", stale")?,
            ReadConsistency::Stale { min_revision: Some(least) } => write!(f, ", stale, from revision {least} on")?,
        }
        write!(f, ", answered at {at}: revision {shown} shown")?;
        match returned {
            Some(returned) => write!(f, ", {returned}"),
            None => f.write_str(", no such object"),
        }
    }
}

impl fmt::Display for ReturnedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "“{name}” of revision {}", self.version),
            None => write!(f, "of revision {}", self.version),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write(write) => write.fmt(f),
            Self::Read(read) => read.fmt(f),
        }
    }
}
