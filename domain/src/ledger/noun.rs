//! The parts that the types of every object type implement. [`crate::nouns`] lists the object types.

use crate::{
    access::{Place, Required},
    actor::Actor,
    audience::Audience,
    level::Level,
    nouns::ObjectRef,
    state::State,
    table::Row,
    time::Timestamp,
};

/// An object of the state.
pub(crate) trait Noun: Row {
    /// The text that identifies the object to people, such as its name or address, if it has one.
    fn display_name(&self) -> Option<String> {
        None
    }

    /// The site and destination that the object belongs to. Grants for them cover it.
    fn place(&self, _: &State) -> Place {
        Place::FLEET
    }
}

/// The commands of an object type.
pub(crate) trait NounCommand {
    /// The object that the command changes, unless it creates one.
    fn subject(&self) -> Option<ObjectRef>;

    /// What the command requires of its actor: a permission, or to be a certain machine or background task.
    fn required(&self, state: &State, actor: Actor) -> Required;

    /// The feature level that introduced the command. Nodes at a lower level cannot decode it.
    fn level(&self) -> Level {
        Level::FIRST
    }

    /// The deadline in the command, if any.
    fn deadline_mut(&mut self) -> Option<&mut Timestamp> {
        None
    }
}

/// The events of an object type. [`event_kinds`] defines their names.
pub(crate) trait NounEvent {
    /// The stable names of all events.
    const KINDS: &'static [&'static str];

    /// The stable name, for instance `destination.edited`.
    fn kind(&self) -> &'static str;

    /// The object that the event is about.
    fn subject(&self) -> ObjectRef;

    /// The readers of the event. An event that makes an object visible to a reader contains the whole object, so no reader
    /// depends on events that it cannot read.
    fn audience(&self) -> Audience {
        Audience::Administrators
    }

    /// The place of the object in `state`, the state before the decision, or after it if the decision creates the object.
    fn place(&self, state: &State) -> Place {
        state.place_of(self.subject())
    }
}

/// Implements [`NounEvent::KINDS`] and [`NounEvent::kind`]. An event without a name does not compile. A variant with a field
/// `event` has a name for each variant of that field.
macro_rules! event_kinds {
    ($($event:ident $(($inner:path))? => $kind:literal,)*) => {
        const KINDS: &'static [&'static str] = &[$($kind),*];

        fn kind(&self) -> &'static str {
            match self {
                $(Self::$event { $(event: $inner { .. },)? .. } => $kind,)*
            }
        }
    };
}
pub(crate) use event_kinds;
