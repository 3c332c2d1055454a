//! The devices that an alert about a disk, a server or a destination affects.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    alert::{Alert, Kind},
    archive,
    mirror::Scope,
    nouns::{DeviceId, ObjectRef},
    repository::lockout,
    state::State,
};

use super::{Cause, Grader, Protection};

const NAMED_MAX: usize = 10;

/// The storage that an alert is about. `None` if it is about something else.
pub const fn affected_scope(alert: &Alert) -> Option<Scope> {
    match (alert.kind, alert.subject) {
        (Kind::StorePointOffline | Kind::StorePointUnwritable | Kind::FreeSpaceLow, ObjectRef::StorePoint(id)) => {
            Some(Scope::StorePoint(id))
        }
        (Kind::ServerOffline, ObjectRef::Server(id)) => Some(Scope::Server(id)),
        (Kind::DestinationOffline, ObjectRef::Destination(id)) => Some(Scope::Destination(id)),
        _ => None,
    }
}

/// The devices that have an archive or a mirror in use there.
fn stored_in(state: &State, scope: Scope) -> BTreeSet<DeviceId> {
    let held = scope.store_points(state).into_iter().flat_map(|id| archive::on_store_point(state, id));
    held.filter(|archive| lockout::is_in_use(archive)).map(|archive| archive.device).collect()
}

/// The devices with an archive or a mirror there, and those that cannot back up because their URL names the server.
pub fn affected_by(grader: Grader<'_>, scope: Scope) -> impl Iterator<Item = Protection<'_>> {
    let stored = stored_in(grader.state, scope);
    let by_address = if let Scope::Server(server) = scope { Some(Cause::AddressOffline(server)) } else { None };
    grader.all().filter(move |it| stored.contains(&it.device.id) || (it.cause.is_some() && it.cause == by_address))
}

/// The devices with backups on some storage, as a notification names them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceNames {
    /// Those of the first few.
    pub names: Vec<String>,
    pub total: u64,
}

impl DeviceNames {
    /// `None` if the alert affects no device.
    pub(crate) fn affected_by(state: &State, alert: &Alert) -> Option<Self> {
        let devices = stored_in(state, affected_scope(alert)?);
        let names = devices.iter().filter_map(|device| state.name_of((*device).into())).take(NAMED_MAX).collect();
        (!devices.is_empty()).then_some(Self { names, total: devices.len() as u64 })
    }
}

impl fmt::Display for DeviceNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names.join(", "))?;
        match self.total.saturating_sub(self.names.len() as u64) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
