//! A release key: a public key that verifies the signatures of releases.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    excerpt::Excerpt,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, ReleaseKeyId},
    permission::Permission,
    rejection::{FieldFault, Rejection},
    state::{Stamp, State, advance_past},
    table::Row,
    text::Name,
    wording,
};

/// The length of a minisign public key in base64.
const PUBLIC_KEY_CHARACTERS: usize = 56;

/// A public key that verifies the signatures of releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReleaseKey {
    pub id: ReleaseKeyId,
    pub name: Name,
    /// In the format of minisign. Unique.
    pub public_key: String,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

impl Encoded for ReleaseKey {
    const KIND: Kind = Kind::ReleaseKey;
}

impl Row for ReleaseKey {
    type Id = ReleaseKeyId;
    type Key = String;
    fn id(&self) -> ReleaseKeyId {
        self.id
    }
    fn key(&self) -> Option<String> {
        Some(self.name.comparison_key())
    }
    fn name_key(&self) -> Option<String> {
        self.key()
    }
}

impl Noun for ReleaseKey {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Trust a key.
    Add {
        /// Not validated yet.
        name: String,
        /// A minisign public key. Its length is checked here, and the rest by the node that receives the request.
        public_key: String,
    },
    /// Fails while a release that was signed with the key is not withdrawn.
    Remove { release_key: ReleaseKeyId },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Added { release_key: ReleaseKeyId, name: Name, public_key: String },
    Removed { release_key: ReleaseKeyId },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    let state = draft.state();
    match command {
        Command::Add { name, public_key } => {
            let name = Name::parse_at(state.level(), "name", name, None)?;
            if let Some(holder) = state.release_keys().holder(state.level(), &name, None, |key| key) {
                return Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() });
            }
            if public_key.len() != PUBLIC_KEY_CHARACTERS || !public_key.bytes().all(|byte| byte.is_ascii_graphic()) {
                return Err(Rejection::InvalidField { field: "public_key".into(), fault: FieldFault::InvalidPublicKey });
            }
            if let Some(known) = state.release_keys().iter().find(|known| known.public_key == *public_key) {
                return Err(Rejection::AlreadyIssued { object: known.id.into() });
            }
            let release_key = ReleaseKeyId(state.next().release_key);
            draft.emit(Event::Added { release_key, name, public_key: public_key.clone() }.into());
            Ok(Reply::created(release_key))
        }
        Command::Remove { release_key } => {
            existing(state, *release_key)?;
            let releases = state.releases().iter().filter(|release| release.key == *release_key && release.is_offered());
            let blockers: Excerpt<_> = releases.map(|release| release.as_blocker()).collect();
            if !blockers.is_empty() {
                return Err(Rejection::InUse { object: (*release_key).into(), blockers });
            }
            draft.emit(Event::Removed { release_key: *release_key }.into());
            Ok(Reply::removed(*release_key))
        }
    }
}

fn existing(state: &State, release_key: ReleaseKeyId) -> Result<&ReleaseKey, Rejection> {
    let found = state.release_keys().get(release_key).map(|key| &**key);
    found.ok_or(Rejection::NotFound { object: release_key.into() })
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let release_keys = &mut state.tables.release_keys;
    match event {
        Event::Added { release_key, name, public_key } => {
            advance_past(&mut state.header.next.release_key, release_key.0);
            release_keys.put(ReleaseKey {
                id: *release_key,
                name: name.clone(),
                public_key: public_key.clone(),
                created: stamp,
                changed: stamp,
            });
        }
        Event::Removed { release_key } => release_keys.remove(*release_key),
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Add { .. } => None,
            Self::Remove { release_key } => Some((*release_key).into()),
        }
    }

    fn required(&self, _: &State, _: Actor) -> Required {
        let permission = match self {
            Self::Add { .. } => Permission::ReleaseKeyAdd,
            Self::Remove { .. } => Permission::ReleaseKeyRemove,
        };
        Required::permission(permission, Place::FLEET)
    }

    fn level(&self) -> Level {
        Level::THIRD
    }
}

impl NounEvent for Event {
    event_kinds! {
        Added => "release_key.added",
        Removed => "release_key.removed",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Added { release_key, .. } | Self::Removed { release_key } => (*release_key).into(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { name, .. } => write!(f, "trust release key “{name}”"),
            Self::Remove { release_key } => write!(f, "remove {release_key}"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added { release_key, name, public_key } => {
                write!(f, "{} added: {public_key}", wording::named(*release_key, name))
            }
            Self::Removed { release_key } => write!(f, "{release_key} removed"),
        }
    }
}
