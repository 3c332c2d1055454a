//! The name of the file of an object in a repository.
//!
//! ```text
//! data.<ID>.<arrived>              an object; the configuration has no ID
//! data.<ID>.<arrived>.<deleted>    the same object in the trash of a copy without a journal
//! ```
//!
//! Both times are in milliseconds since 1970. In a copy with a journal, a file keeps its name, and only its
//! [periods](super::Periods) say when it is visible.

use std::fmt::Write;

use bursar_domain::{Hash, Timestamp};
use bursar_protocol::{ObjectKey, ObjectKind, ObjectName};

const NAME_BYTES_MAX: usize = 116;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stored {
    pub(crate) key: ObjectKey,
    pub(crate) arrived: Timestamp,
    pub(crate) deleted: Option<Timestamp>,
}

impl Stored {
    /// An empty object that clients neither see nor can upload. It is named like a lock, so mirrors and exports leave it out.
    pub(crate) const MERGE_MARKER: Self =
        Self { key: ObjectKey { kind: ObjectKind::Locks, id: Hash::ZERO }, arrived: Timestamp(1), deleted: None };

    /// `None` unless the name is exactly as [`name`](Self::name) writes it.
    pub(crate) fn parse(name: &ObjectName) -> Option<Self> {
        let mut parts = name.as_str().split('.');
        let key = match parts.next()? {
            "config" => ObjectKey::CONFIG,
            kind => ObjectKey::parse(kind, parts.next()?)?,
        };
        let time = |digits: &str| digits.parse().ok().filter(|_| !digits.starts_with('0')).map(Timestamp);
        let arrived = time(parts.next()?)?;
        let deleted = parts.next().map_or(Some(None), |digits| time(digits).map(Some))?;
        parts.next().is_none().then_some(Self { key, arrived, deleted })
    }

    pub(crate) fn name(self) -> ObjectName {
        let mut name = String::with_capacity(NAME_BYTES_MAX);
        name.push_str(self.kind().name());
        if self.kind() != ObjectKind::Config {
            name.push('.');
            name.push_str(&blake3::Hash::from(self.key.id.0).to_hex());
        }
        for time in [self.arrived].into_iter().chain(self.deleted) {
            write!(name, ".{}", time.0).expect("a string takes any text");
        }
        ObjectName::parse(&name).expect("it is short, and has only letters, digits and dots")
    }

    pub(crate) const fn kind(self) -> ObjectKind {
        self.key.kind
    }

    pub(crate) const fn is_lock(self) -> bool {
        matches!(self.kind(), ObjectKind::Locks)
    }

    /// What identifies the object in all copies.
    pub(crate) const fn upload(self) -> Self {
        Self { deleted: None, ..self }
    }

    /// Whether a name is neither that of a lock nor in the trash. A mirror must follow the changes of these objects.
    pub(crate) fn is_lasting(name: &ObjectName) -> bool {
        Self::parse(name).is_none_or(|stored| stored.deleted.is_none() && !stored.is_lock())
    }

    /// Like [`is_lasting`](Self::is_lasting), where the format of the archive is unknown. People also give a name like
    /// `config.2024.10` to an object, but none with a hash and times.
    pub(crate) fn may_be_lasting(name: &ObjectName) -> bool {
        Self::is_lasting(name) || name.as_str().starts_with("config.")
    }

    /// Whether only a repository has such a name. People also name an object `config.2024`.
    pub(crate) fn is_of_repository(name: &ObjectName) -> bool {
        Self::parse(name).is_some_and(|stored| stored.key != ObjectKey::CONFIG || begins_with_time(&stored.arrived.0.to_string()))
    }

    /// Whether a person or a tool has derived the name from that of an object, as in `data.ID.TIME.bak`.
    pub(crate) fn is_derived(name: &ObjectName) -> bool {
        let rest = match name.as_str().splitn(3, '.').collect::<Vec<_>>()[..] {
            ["config", time, ..] => time,
            [kind, id, rest] if ObjectKey::parse(kind, id).is_some() => rest,
            _ => return false,
        };
        begins_with_time(rest) && Self::parse(name).is_none()
    }
}

/// A time has 13 digits, unlike a year or a number that people would choose.
fn begins_with_time(text: &str) -> bool {
    text.bytes().take_while(u8::is_ascii_digit).count() == 13
}
