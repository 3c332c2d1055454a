//! The part of the journal that can contain the events of an object.

use bursar_domain::{ObjectRef, Revision, State};

use crate::auth::authentication::Caller;

/// The revisions of the events of an object.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub(super) first: Revision,
    /// `None` if the state does not tell.
    pub(super) last: Option<Revision>,
}

/// The span of an object. `None` if it can have events anywhere, for example because it was removed.
pub(super) fn span(state: &State, caller: Caller, kind: &str, number: u64) -> Option<Span> {
    let (object, first) = creation(state, kind, number)?;
    // Otherwise `next_until` would reveal that the object exists, and when it was changed.
    caller.is_allowed_at(state, state.place_of(object)).then(|| Span { first, last: last_event(state, object) })
}

/// An existing object, and the revision that created it.
fn creation(state: &State, kind: &str, number: u64) -> Option<(ObjectRef, Revision)> {
    macro_rules! find_in {
        ($table:expr) => {
            $table.get(number.into()).map(|row| (ObjectRef::from(row.id), row.created.revision))
        };
    }
    match kind {
        "alert" => find_in!(state.alerts()),
        "archive" => find_in!(state.archives()),
        "authority_node" => find_in!(state.authority_nodes()),
        "channel" => find_in!(state.channels()),
        "destination" => find_in!(state.destinations()),
        "device" => find_in!(state.devices()),
        "device_group" => find_in!(state.device_groups()),
        "drain" => find_in!(state.drains()),
        "join_token" => find_in!(state.join_tokens()),
        "move" => find_in!(state.moves()),
        "notification" => find_in!(state.notifications()),
        "operation" => find_in!(state.operations()),
        "release" => find_in!(state.releases()),
        "release_key" => find_in!(state.release_keys()),
        "role" => find_in!(state.roles()),
        "server" => find_in!(state.servers()),
        "site" => find_in!(state.sites()),
        "store_point" => find_in!(state.store_points()),
        "token" => find_in!(state.tokens()),
        "unknown_copy" => find_in!(state.unknown_copies()),
        "upgrade" => find_in!(state.upgrades()),
        "user" => find_in!(state.users()),
        _ => None,
    }
}

/// A revision after which the object has no events, if its stamp `changed` tells.
fn last_event(state: &State, object: ObjectRef) -> Option<Revision> {
    match object {
        // `store_point.space_measured` and the samples that follow it do not update the stamp.
        ObjectRef::StorePoint(id) if state.store_points().get(id)?.inventory.space.is_some() => None,
        // Each of their events updates the stamp.
        ObjectRef::Alert(_)
        | ObjectRef::AlertSettings(_)
        | ObjectRef::AuthorityNode(_)
        | ObjectRef::Channel(_)
        | ObjectRef::Destination(_)
        | ObjectRef::DeviceGroup(_)
        | ObjectRef::Drain(_)
        | ObjectRef::JoinToken(_)
        | ObjectRef::Notification(_)
        | ObjectRef::Operation(_)
        | ObjectRef::ReleaseKey(_)
        | ObjectRef::Role(_)
        | ObjectRef::Site(_)
        | ObjectRef::StorePoint(_)
        | ObjectRef::UnknownCopy(_)
        | ObjectRef::Upgrade(_) => state.changed_at(object),
        // `server.introduced` and `server.welcomed` do not, but they directly follow an event that does.
        ObjectRef::Server(_) => state.changed_at(object).map(|changed| changed.plus(2)),
        // They have events at any time that do not, such as `archive.measured`, `device.contacted`, `token.refused` and failed
        // sign-ins.
        ObjectRef::Archive(_)
        | ObjectRef::Move(_)
        | ObjectRef::Cluster
        | ObjectRef::Device(_)
        | ObjectRef::Release(_)
        | ObjectRef::Token(_)
        | ObjectRef::User(_) => None,
    }
}
