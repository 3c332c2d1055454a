//! A history in which two mirrors take over in place. One failback ends, and the other one is still running.

use bursar_domain::{Actor, Command, StorePointId};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors. They work one second apart.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(1, 1);
    fleet.add_offsite(1);
    let archives = [(); 2].map(|()| fleet.add_repository(StorePointId(1)));
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    for archive in archives {
        fleet.promote_and_return(archive);
        fleet.run(ADMINISTRATOR, Fleet::failback(archive));
    }
    fleet.settle();
    fleet.take_back(archives[0]);
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
