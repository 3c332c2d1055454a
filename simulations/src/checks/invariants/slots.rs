//! `no-slot-leak`: without pending requests, no submission holds a slot of an authority node, even if its caller gave up early.

use std::collections::BTreeSet;

use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "no-slot-leak";

/// Checks the nodes of the given processes. A submission that is still in progress is gone at a later check.
pub(super) fn check_final(fleet: &Fleet, core: &BTreeSet<&str>) -> Result<(), InvariantViolation> {
    let nodes = fleet.authority_nodes.iter().filter(|member| core.contains(member.location.process.as_str()));
    let running = nodes.filter_map(|member| Some((member, member.running()?.1)));
    running.map(|(member, node)| (member.location.process.as_str(), node.counters().submissions_under_way)).try_for_each(check)
}

fn check((process, under_way): (&str, u64)) -> Result<(), InvariantViolation> {
    match under_way {
        0 => Ok(()),
        _ => Err(broken(NAME, format!("{under_way} submissions hold slots of {process} without a pending request"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaked_slot_is_reported() {
        assert_eq!(check(("authority-1", 0)), Ok(()));
        let broken = check(("authority-1", 3)).unwrap_err();
        assert_eq!(broken.detail, "3 submissions hold slots of authority-1 without a pending request");
    }
}
