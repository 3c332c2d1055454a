//! `removed-servers-stop`: a removed storage server stops, and no other server stops for this reason. A server
//! that has missed the retirement of its CA cannot connect, and so does not learn that it was removed.

use std::collections::BTreeSet;

use bursar_domain::server::Server;
use bursar_domain::upgrade::Machine;
use bursar_domain::{Event, cluster};

use super::certificates::has_former_ca;
use super::{InvariantViolation, Journals, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "removed-servers-stop";

/// Checks the servers of the given processes.
pub(super) fn check_final(journals: &Journals, fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
    let servers = fleet.planned_servers(journals.state()).map(|row| (row, fleet.process_of(row.id)));
    let is_ca_retired =
        journals.records().iter().any(|sealed| matches!(sealed.record.event, Event::Cluster(cluster::Event::CaRetired { .. })));
    let is_locked_out =
        |row: &Server| !row.is_present() && is_ca_retired && has_former_ca(journals.state(), fleet, Machine::Server(row.id));
    let servers = servers.filter(|(row, process)| core.contains(process) && !is_locked_out(row));
    servers.map(|(row, process)| (process, !row.is_present(), fleet.has_stopped_as_removed(row.id))).try_for_each(check)
}

fn check((process, is_removed, has_stopped): (&str, bool, bool)) -> Result<(), InvariantViolation> {
    match (is_removed, has_stopped) {
        (true, false) => Err(broken(NAME, format!("{process} was removed, but is still running"))),
        (false, true) => Err(broken(NAME, format!("{process} stopped as a removed server, but was not removed"))),
        (true, true) | (false, false) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_removed_servers_stop() {
        assert_eq!(check(("storage-1", true, true)), Ok(()));
        assert_eq!(check(("storage-1", false, false)), Ok(()));
        assert_eq!(check(("storage-1", true, false)).unwrap_err().detail, "storage-1 was removed, but is still running");
        let broken = check(("storage-1", false, true)).unwrap_err();
        assert_eq!(broken.detail, "storage-1 stopped as a removed server, but was not removed");
    }
}
