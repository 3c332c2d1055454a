//! The part of a server's [projection](crate::Projection) that concerns archives.
//!
//! It lists work, not archives, so its size does not depend on how many a server holds. A task stays until the server's report
//! has ended it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    archive_move::{self, Route, Stage},
    hash::Hash,
    mirror::{self, Link, Schedule, Settings},
    nouns::{ArchiveId, MoveId, ServerId},
    repository::{self, DestinationSettings, Terms, addresses},
    server::Server,
    state::State,
    text::Address,
};

use super::{Event, Generation, Location, Status, TicketKey, awaiting_link, awaiting_receipt, of_key};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tasks {
    /// `None` until the cluster has its first archive. A server reports nothing about archives until then.
    pub ticket_key: Option<TicketKey>,
    /// The keys before rotations, which have signed credentials of repositories. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_ticket_keys: Vec<TicketKey>,
    /// The address of the server's device port, as the ledger has it.
    pub device_address: Option<Address>,
    pub archives: BTreeMap<ArchiveId, ArchiveTask>,
    /// The active moves of which the server is the source, the target, or both.
    pub moves: BTreeMap<MoveId, MoveTask>,
    /// Copies that moves have left behind, and that the server must delete.
    pub cleanups: BTreeMap<MoveId, CleanupTask>,
    /// The terms of repositories that the server must store. From feature level 6 on, like the fields below.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub terms: BTreeMap<ArchiveId, Terms>,
    /// See [`DestinationSettings::address`]. The certificate of the server needs its host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination_address: Option<Address>,
    /// The links of sources and mirrors that the server must store.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub links: BTreeMap<ArchiveId, Link>,
    #[serde(default, skip_serializing_if = "Schedule::is_default")]
    pub mirror_schedule: Schedule,
    /// The addresses in the URLs of devices that no server of the destination has any more. From feature level 7 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_addresses: Vec<Address>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ArchiveTask {
    pub action: Action,
    pub home: Location,
}

/// What a server must do with the directory of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Create,
    Delete,
    /// Compare it with its inventory, and report the result. From feature level 6 on.
    Audit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveTask {
    pub route: Route,
    /// `None` while the target must copy. Then the digest of its copy, which the source must compare with its own.
    pub verified: Option<Hash>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CleanupTask {
    pub leftover: Location,
    /// The generation of the move, for the report.
    pub generation: Generation,
}

impl Tasks {
    pub(crate) fn of(state: &State, server: &Server) -> Self {
        let index = &state.tables.archive_index;
        let archives = of_key(&index.tasks, server.id).filter_map(|id| state.archives().get(id)).map(|archive| {
            let action = match archive.status {
                Status::Creating => Action::Create,
                Status::Deleting => Action::Delete,
                _ => Action::Audit,
            };
            (archive.id, ArchiveTask { action, home: archive.home })
        });
        let moves = archive_move::active(state, server.destination).filter(|row| row.route.involves(server.id)).map(|row| {
            let verified = if let Stage::Verified { digest } = row.stage { Some(digest) } else { None };
            (row.id, MoveTask { route: row.route, verified })
        });
        let cleanups = of_key(&index.cleanup_tasks, server.id).filter_map(|id| state.moves().get(id));
        Self {
            ticket_key: state.cluster().and_then(|cluster| cluster.ticket_key),
            former_ticket_keys: state.cluster().map(|cluster| cluster.keys.former_ticket_keys.clone()).unwrap_or_default(),
            device_address: server.device_address.clone(),
            archives: archives.collect(),
            moves: moves.collect(),
            cleanups: cleanups
                .map(|row| (row.id, CleanupTask { leftover: row.leftover(), generation: row.generation() }))
                .collect(),
            terms: awaiting_receipt(state, server.id)
                .filter_map(|archive| Some((archive.id, archive.repository.as_ref()?.terms.clone()?)))
                .collect(),
            destination_address: DestinationSettings::of(state, server.destination).address.clone(),
            links: awaiting_link(state, server.id)
                .filter_map(|archive| Some((archive.id, archive.link.as_ref()?.link.clone())))
                .collect(),
            mirror_schedule: Schedule::of(Settings::of(state, server.destination)),
            lost_addresses: addresses::lost(addresses::former(state, server.destination)),
        }
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn apply_archive(&mut self, server: ServerId, event: &Event) {
        match *event {
            Event::Repository { archive, event: repository::Event::TermsIssued { ref terms } } if terms.home.server == server => {
                self.terms.insert(archive, Terms::clone(terms));
            }
            Event::Repository { archive, event: repository::Event::TermsStored { .. } } => {
                self.terms.remove(&archive);
            }
            Event::Mirror { archive, event: mirror::Event::LinkIssued { ref link } } if link.own.server == server => {
                self.links.insert(archive, Link::clone(link));
            }
            Event::Mirror { archive, event: mirror::Event::LinkStored { .. } } => {
                self.links.remove(&archive);
            }
            Event::DeletionRequested { archive, .. }
            | Event::Removed { archive, .. }
            | Event::Adopted { archive, .. }
            | Event::Mirror { archive, event: mirror::Event::Promoted { .. } } => self.forget_issued(archive),
            _ => {}
        }
        match *event {
            Event::TicketKeySet { key, ref former } => (self.ticket_key, self.former_ticket_keys) = (Some(key), former.clone()),
            Event::Placed { archive, home, .. } | Event::Mirror { archive, event: mirror::Event::Placed { home, .. } }
                if home.server == server =>
            {
                self.archives.insert(archive, ArchiveTask { action: Action::Create, home });
            }
            Event::DeletionRequested { archive, home } if home.server == server => {
                self.archives.insert(archive, ArchiveTask { action: Action::Delete, home });
            }
            Event::Adopted { archive, home, .. } | Event::Mirror { archive, event: mirror::Event::Rebuilt { home } }
                if home.server == server =>
            {
                self.archives.insert(archive, ArchiveTask { action: Action::Audit, home });
            }
            Event::Created { archive, .. }
            | Event::Removed { archive, .. }
            | Event::Adopted { archive, .. }
            | Event::Mirror { archive, event: mirror::Event::Promoted { .. } }
            | Event::Audited { archive, .. } => {
                self.archives.remove(&archive);
            }
            _ => {}
        }
    }

    /// See [`Archive::forget_issued`](super::Archive::forget_issued).
    fn forget_issued(&mut self, archive: ArchiveId) {
        self.terms.remove(&archive);
        self.links.remove(&archive);
    }

    pub(crate) fn apply_move(&mut self, server: ServerId, event: &archive_move::Event) {
        use archive_move::Event::{Cleaned, CleanupRequested, Ended, Planned, Released, Switched, Verified};
        match *event {
            Planned { id, route, .. } if route.involves(server) => {
                self.moves.insert(id, MoveTask { route, verified: None });
            }
            Verified { id, digest, size, .. } => {
                if let Some(task) = self.moves.get_mut(&id) {
                    (task.verified, task.route.bytes) = (Some(digest), size.bytes);
                }
            }
            Switched { id, archive, .. } => {
                self.moves.remove(&id);
                self.forget_issued(archive);
            }
            Ended { id, .. } => {
                self.moves.remove(&id);
            }
            CleanupRequested { id, leftover, generation } if leftover.server == server => {
                self.cleanups.insert(id, CleanupTask { leftover, generation });
            }
            Cleaned { id, .. } | Released { id, .. } => {
                self.cleanups.remove(&id);
            }
            _ => {}
        }
    }
}
