//! The link of a source or a mirror: all that its server must know about the other copy.
//!
//! Like the terms of a repository, a link follows from the state. When it changes, an event issues it again, and it is a task of
//! the server until its receipt.

use serde::{Deserialize, Serialize};

use crate::{
    archive::{self, Archive, Generation, Location, TASKS_MAX},
    cursor::Cursor,
    draft::Draft,
    nouns::ArchiveId,
    server::Addresses,
    state::State,
    store_point, unknown_copy,
};

use super::{Event, Mirror, emit, partner};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    pub own: Location,
    /// The position of its event. A server ignores the links of an earlier epoch than its own.
    pub issued: Cursor,
    /// See [`Archive::fence`].
    pub fence: Generation,
    /// `None` if the copy has no partner any more.
    pub pairing: Option<Pairing>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pairing {
    pub role: Role,
    pub partner: Location,
    /// Of the partner's server, which is in another destination.
    pub addresses: Addresses,
    pub is_repository: bool,
    /// The share of the own file system that must stay free.
    pub reserve_percent: u8,
    /// `true` while a merge can bring objects into a mirror that need those which the source has deleted.
    pub defers_deletions: bool,
    /// The seal of the mirror in a [failback](super::failback). From feature level 7 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<Generation>,
}

/// What the own copy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Role {
    Source,
    /// A source that its server must create, and fill from the mirror.
    Rebuilding,
    Mirror,
    /// A source that must take all objects of its mirror in a [failback](super::failback). From feature level 7 on, like the role below.
    TakingBack,
    /// The mirror in a failback. Its server seals it before it stores the link. It does not follow its source yet.
    HandingBack,
}

/// The latest link that was issued to the present home of an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuedLink {
    pub link: Link,
    /// Whether the server has yet to report that it has stored it.
    pub awaits_receipt: bool,
}

impl Pairing {
    fn of(state: &State, archive: &Archive) -> Option<Self> {
        let other = partner(state, archive)?;
        let partner = other.home;
        let is_rebuilding = archive.rebuilds_from().is_some();
        let mirror = if archive.is_mirror() { archive } else { other };
        let seal = mirror.hands_back().filter(|_| !is_rebuilding);
        let role = match seal {
            Some(_) if archive.is_mirror() => Role::HandingBack,
            Some(_) => Role::TakingBack,
            None if is_rebuilding => Role::Rebuilding,
            None if archive.is_mirror() => Role::Mirror,
            None => Role::Source,
        };
        Some(Self {
            role,
            partner,
            addresses: state.servers().get(partner.server)?.facts.addresses.clone(),
            is_repository: archive.repository.is_some(),
            reserve_percent: state.destinations().get(archive.destination)?.free_space.critical_percent,
            defers_deletions: role == Role::Mirror && unknown_copy::may_have_unmerged(state, archive),
            seal,
        })
    }
}

/// Whether the archive needs another link than the one that was issued last, and its server can take it.
pub(super) fn is_due(state: &State, archive: &Archive) -> bool {
    let (pairing, issued) = (Pairing::of(state, archive), archive.link.as_deref());
    let is_outdated = match issued {
        Some(IssuedLink { link, .. }) => link.issued.epoch != state.epoch() || link.pairing != pairing,
        None => pairing.is_some(),
    };
    // Links are part of the server's projection, whose size is bounded.
    let has_room = || {
        issued.is_some_and(|issued| issued.awaits_receipt)
            || archive::awaiting_link(state, archive.home.server).nth(TASKS_MAX - 1).is_none()
    };
    is_outdated && archive.status.is_stored() && !store_point::is_retired(state, archive.home.store_point) && has_room()
}

pub(super) fn issue(draft: &mut Draft<'_>, id: ArchiveId) {
    let now = draft.now();
    let state = draft.state();
    let Some(archive) = state.archives().get(id).filter(|archive| archive.status.is_stored()) else { return };
    let (issued, fence) = (archive::next_generation(state), archive.fence(state));
    let link = Box::new(Link { own: archive.home, issued, fence, pairing: Pairing::of(state, archive) });
    // The server of a source reports no lag until it has stored the link, and has compared the copies.
    let unfed = partner(state, archive).and_then(|row| Some((row.id, row.as_mirror.as_deref()?.clone())));
    emit(draft, id, Event::LinkIssued { link });
    if let Some((mirror, Mirror { is_complete, behind_since: None, error, .. })) = unfed {
        emit(draft, mirror, Event::Progressed { is_complete, behind_since: Some(now), error });
    }
}

/// Issues the link of an archive again if it has one, even if only its fencing token changes.
pub(crate) fn reissue_link(draft: &mut Draft<'_>, id: ArchiveId) {
    if draft.state().archives().get(id).is_some_and(|archive| archive.link.is_some()) {
        issue(draft, id);
    }
}
