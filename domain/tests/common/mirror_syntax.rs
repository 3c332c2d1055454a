//! The script syntax for commands on mirrors.

use bursar_domain::{
    Actor, ArchiveId, Command, DestinationId, State, StorePointId, Timestamp,
    archive::{self, ObjectSummary},
    destination,
    mirror::{self, Progress, Report, Schedule, Settings, Target},
};
use bursar_testing::Fleet;

use super::{Arguments, number};

/// Parses a command on mirrors. `None` if it is about another object type.
pub fn command(verb: &[&str], arguments: &Arguments, actor: Actor, state: &State, now: Timestamp) -> Option<Command> {
    let command = match (verb, actor) {
        (["mirror", "destination", id], _) => {
            let schedule = Schedule { rate_bytes_per_second: arguments.number("rate"), window: None };
            let settings = arguments.number("to").map(|target| Settings { schedule, ..Settings::new(DestinationId(target)) });
            destination::Command::SetMirroring { destination: DestinationId(number(id)), settings }.into()
        }
        (["promote", "archive", id], _) => {
            let target = arguments.number("to").map_or(Target::InPlace, |id| Target::StorePoint(StorePointId(id)));
            Fleet::promotion(ArchiveId(number(id)), target).into()
        }
        (["failback", "archive", id], _) => Fleet::failback(ArchiveId(number(id))).into(),
        (["audited", "archive", id], Actor::Server(server)) => {
            let copy = state.archives().get(ArchiveId(number(id)))?.home.copy;
            archive::Command::Report { server, reports: vec![archive::Report::Audited { copy }] }.into()
        }
        ([verb, "archive", id], Actor::Server(server)) => {
            let row = state.archives().get(ArchiveId(number(id)))?;
            let caught_up = mirror::current(state, row).map(|mirror| mirror.home.copy);
            let report = match *verb {
                "linked" => Report::LinkStored { issued: row.link.as_ref().expect("a link").link.issued },
                "mirrored" => Report::Progress(Progress { caught_up, behind_since: None, error: None, taken_back: None }),
                "changed" => Report::Progress(Progress { caught_up, behind_since: Some(now), error: None, taken_back: None }),
                "repaired" => Report::Repair {
                    repaired: arguments.get("object").map(|first| ObjectSummary { count: 1, first: first.into() }),
                    is_stuck: arguments.get("stuck") == Some("yes"),
                },
                "rebuilt" => Report::Rebuilt,
                "took-back" => Fleet::taken_back(state, row),
                _ => return None,
            };
            archive::Command::Report { server, reports: vec![archive::Report::Mirror { copy: row.home.copy, report }] }.into()
        }
        _ => return None,
    };
    Some(command)
}
