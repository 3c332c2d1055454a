//! Texts for people.
//!
//! An event or a rejection has one text, its `Display`. By default that is exact: `archive 3 placed on store point 1`,
//! `6291456 bytes`. Logs and exports use this form. [`Wording::describe`] writes the same text for people: `archive of carla placed
//! on store-1 / Disk 1`, `6 MiB`.
//!
//! `Display` has no parameter for the names, so they are in a thread-local variable while `describe` runs. Only texts are written
//! during that time, and never a decision.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fmt::{self, Display},
};

use crate::{
    cursor::Revision,
    label::{FormerLabels, Label},
    nouns::ObjectRef,
    state::State,
    text::escape_control,
};

/// The objects that a text mentions, each with its name once that is known.
type Mentions = BTreeMap<ObjectRef, Option<String>>;

thread_local! {
    /// `Some` while a text for people is written.
    static MENTIONS: RefCell<Option<Mentions>> = const { RefCell::new(None) };
}

/// The names that a reader gets.
#[derive(Clone, Copy)]
pub struct Wording<'w> {
    state: &'w State,
    past: Option<(&'w FormerLabels, Revision)>,
    is_visible: &'w (dyn Fn(ObjectRef) -> bool + Sync),
}

impl<'w> Wording<'w> {
    /// The names of all objects in `state`.
    pub fn of(state: &'w State) -> Self {
        Self { state, past: None, is_visible: &|_| true }
    }

    /// Uses the names that the objects had at the event with this revision.
    #[must_use]
    pub const fn at(self, former: &'w FormerLabels, revision: Revision) -> Self {
        Self { past: Some((former, revision)), ..self }
    }

    /// Keeps the IDs of the objects that the reader may not see.
    #[must_use]
    pub const fn limited_to(self, is_visible: &'w (dyn Fn(ObjectRef) -> bool + Sync)) -> Self {
        Self { is_visible, ..self }
    }

    /// Writes a text for people.
    pub fn describe(&self, text: impl Display) -> String {
        let (numbered, mut mentions) = write_with(Mentions::new(), &text);
        for (object, name) in mentions.iter_mut().filter(|(object, _)| (self.is_visible)(**object)) {
            *name = self.label(*object).map(|label| label.text(*object, |parent| self.label(parent)));
        }
        if mentions.values().all(Option::is_none) { numbered } else { write_with(mentions, &text).0 }
    }

    /// The own name of an object, without its kind. An archive has that of its device.
    pub fn name(&self, object: ObjectRef) -> Option<String> {
        match self.label(object).filter(|_| (self.is_visible)(object))? {
            Label::Archive { device, .. } | Label::Mirror { device, .. } => self.label(device.into())?.into_name(),
            label => label.into_name(),
        }
    }

    fn label(&self, object: ObjectRef) -> Option<Label> {
        match self.past {
            Some((former, revision)) => former.label_at(self.state, object, revision),
            None => Label::of(self.state, object),
        }
    }
}

/// Writes a text for people that has no names: only its times, sizes and durations change.
pub fn without_names(text: impl Display) -> String {
    write_with(Mentions::new(), &text).0
}

fn write_with(mentions: Mentions, text: &dyn Display) -> (String, Mentions) {
    /// Restores the variable, also after a panic.
    struct Scope(Option<Mentions>);

    impl Drop for Scope {
        fn drop(&mut self) {
            MENTIONS.set(self.0.take());
        }
    }

    let _scope = Scope(MENTIONS.replace(Some(mentions)));
    (text.to_string(), MENTIONS.take().unwrap_or_default())
}

pub(crate) fn is_for_people() -> bool {
    MENTIONS.with_borrow(Option::is_some)
}

/// The name of an object in a text for people. The first pass over a text only collects the objects.
fn name_of(object: ObjectRef) -> Option<String> {
    MENTIONS.with_borrow_mut(|mentions| mentions.as_mut()?.entry(object).or_default().clone())
}

/// Writes an ID. The name of a store point lacks its noun, so a sentence that begins with one uses `{:#}` to add it.
pub(crate) fn mention(f: &mut fmt::Formatter<'_>, object: ObjectRef) -> fmt::Result {
    match name_of(object) {
        Some(name) if f.alternate() && matches!(object, ObjectRef::StorePoint(_)) => write!(f, "{} {name}", object.noun()),
        Some(name) => f.write_str(&name),
        None => Numbered(object).fmt(f),
    }
}

/// An object by its ID, for people too.
pub(crate) struct Numbered(pub(crate) ObjectRef);

impl Display for Numbered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ObjectRef::Cluster => f.write_str("the cluster"),
            object => write!(f, "{} {}", object.noun(), object.number()),
        }
    }
}

/// An object with the name that the text itself has.
pub(crate) fn named(object: impl Into<ObjectRef>, name: impl Display) -> impl Display {
    let object = object.into();
    fmt::from_fn(move |f| match object {
        // How they are called depends on other objects.
        ObjectRef::Archive(_) | ObjectRef::Device(_) if name_of(object).is_some() => object.fmt(f),
        // These texts are about the server of the store point.
        ObjectRef::StorePoint(_) if is_for_people() => write!(f, "{} “{name}”", object.noun()),
        _ if is_for_people() && object.has_unique_name() => write!(f, "{} “{name}”", object.noun()),
        _ => write!(f, "{} “{name}”", Numbered(object)),
    })
}

/// A part of a text that the name of `object` makes unnecessary.
pub(crate) fn unless_named(object: impl Into<ObjectRef>, text: impl Display) -> impl Display {
    let object = object.into();
    fmt::from_fn(move |f| if name_of(object).is_some() { Ok(()) } else { text.fmt(f) })
}

/// The name of a stored object. That of a restic object is a long hash, of which people need only the beginning.
pub(crate) fn object_name(name: &str) -> impl Display {
    const SHOWN_DIGITS: usize = 8;
    let hash = name.rsplit_once('/').filter(|(_, hash)| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()));
    fmt::from_fn(move |f| match hash.filter(|_| is_for_people()) {
        Some((folder, hash)) => write!(f, "“{}/{}…”", escape_control(folder), &hash[..SHOWN_DIGITS]),
        None => write!(f, "“{}”", escape_control(name)),
    })
}

/// A size in bytes.
pub(crate) fn bytes(bytes: u64) -> impl Display {
    fmt::from_fn(move |f| if is_for_people() { size(bytes).fmt(f) } else { write!(f, "{bytes} bytes") })
}

/// A part of a size, as in `1 of 2 bytes`.
pub(crate) fn bytes_of(part: u64, whole: u64) -> impl Display {
    fmt::from_fn(move |f| match is_for_people() {
        true => write!(f, "{} of {}", size(part), size(whole)),
        false => write!(f, "{part} of {whole} bytes"),
    })
}

/// A duration in seconds.
pub(crate) fn seconds(seconds: u64) -> impl Display {
    fmt::from_fn(move |f| if is_for_people() { duration(seconds).fmt(f) } else { write!(f, "{seconds} s") })
}

/// A duration in milliseconds.
pub(crate) fn milliseconds(ms: u64) -> impl Display {
    fmt::from_fn(move |f| match is_for_people() && ms.is_multiple_of(1_000) {
        true => duration(ms / 1_000).fmt(f),
        false => write!(f, "{ms} ms"),
    })
}

/// A size in the largest binary unit. Unless it is a whole number of them, it has one decimal place, rounded down.
pub fn size(bytes: u64) -> impl Display {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = bytes.checked_ilog2().unwrap_or(0) / 10;
    let (unit, unit_bytes) = (UNITS[power as usize], 1_u64 << (10 * power));
    fmt::from_fn(move |f| match (bytes / unit_bytes, bytes % unit_bytes) {
        (whole, 0) => write!(f, "{whole} {unit}"),
        (whole, rest) => write!(f, "{whole}.{} {unit}", rest * 10 / unit_bytes),
    })
}

/// A duration in the largest unit that gives a whole number.
pub fn duration(seconds: u64) -> impl Display {
    let units = [(24 * 3_600, "d"), (3_600, "h"), (60, "min")];
    let unit = units.into_iter().find(|(unit_seconds, _)| seconds >= *unit_seconds && seconds.is_multiple_of(*unit_seconds));
    let (unit_seconds, unit) = unit.unwrap_or((1, "s"));
    fmt::from_fn(move |f| write!(f, "{} {unit}", seconds / unit_seconds))
}
