//! The script syntax for commands on archives, moves and drains.

use bursar_domain::{
    Actor, ArchiveGuid, ArchiveId, Command, DestinationId, DeviceId, DrainId, Hash, MoveId, ServerId, State, StorePointId,
    archive::{self, Damage, Policy, Report, Size},
    archive_move::{self, Failure, Progress},
    destination, device,
    drain::{self, Options, Storage},
    store_point::{self, Space},
};
use bursar_testing::Fleet;

use super::{Arguments, number};

/// Parses a command on archives, moves or drains. `None` if it is about another object type.
pub fn command(verb: &[&str], arguments: &Arguments, actor: Actor, state: &State) -> Option<Command> {
    let store_point = |key| StorePointId(arguments.number(key).expect("a store point"));
    let command = match *verb {
        ["place", "device", device] => archive::Command::Place {
            device: DeviceId(number(device)),
            destination: DestinationId(arguments.number("in").unwrap_or(1)),
            guid: ArchiveGuid(u128::from(state.next().archive).to_be_bytes()),
            store_point: store_point("on"),
            reasons: Vec::new(),
            ticket_key: Fleet::TICKET_KEY,
        }
        .into(),
        ["purge", "archive", id] => archive::Command::Purge { archive: ArchiveId(number(id)) }.into(),
        ["advance", "archives", list] => archive::Command::Advance { archives: ids(list, ArchiveId) }.into(),
        ["deactivate", "device", id] => device::Command::Deactivate { device: DeviceId(number(id)) }.into(),
        ["reactivate", "device", id] => device::Command::Reactivate { device: DeviceId(number(id)) }.into(),
        ["set-policy", "destination", id] => {
            let policy = Policy { cold_days: arguments.number("cold-days")?, ..Policy::default() };
            destination::Command::SetArchivePolicy { destination: DestinationId(number(id)), policy }.into()
        }
        ["abandon", "store-point", id] => store_point::Command::Abandon { store_point: StorePointId(number(id)) }.into(),
        ["move", "archive", id] => archive_move::Command::Create { archive: ArchiveId(number(id)), to: store_point("to") }.into(),
        ["cancel", "move", id] => archive_move::Command::Cancel { id: MoveId(number(id)) }.into(),
        ["clean", "moves", list] => archive_move::Command::Clean { moves: ids(list, MoveId) }.into(),
        ["forget", "moves", list] => archive_move::Command::Forget { moves: ids(list, MoveId) }.into(),
        ["retire", source] => {
            let options = Options { successor: arguments.get("successor").map(storage), retire: true };
            drain::Command::Start { source: storage(source), options }.into()
        }
        ["cancel", "drain", id] => drain::Command::Cancel { drain: DrainId(number(id)) }.into(),
        ["finish", "drain", id] => drain::Command::Finish { drain: DrainId(number(id)) }.into(),
        _ => {
            let Actor::Server(server) = actor else { return None };
            archive::Command::Report { server, reports: vec![report(verb, arguments, state)?] }.into()
        }
    };
    Some(command)
}

fn report(verb: &[&str], arguments: &Arguments, state: &State) -> Option<Report> {
    let bytes = arguments.number("bytes").unwrap_or(0);
    let size = Size { bytes, objects: 1 };
    let digest = Hash::of(arguments.get("digest").unwrap_or_default().as_bytes());
    let report = match *verb {
        [verb, "archive", id] => {
            let copy = state.archives().get(ArchiveId(number(id))).expect("an archive").home.copy;
            let objects = arguments.get("object").map(|first| Damage::Objects { count: 1, first: first.into() });
            match verb {
                "created" => Report::Created { copy },
                "deleted" => Report::Deleted { copy },
                "measured" => Report::Size { copy, size },
                "intact" => Report::Integrity { copy, damage: None },
                "scrubbed" => Report::Verified { copy },
                "damaged" => Report::Integrity { copy, damage: objects.or(Some(Damage::Missing)) },
                _ => return None,
            }
        }
        [verb, "move", id] => {
            let progress = match verb {
                "copied" => Progress::Copied { bytes },
                "verified" => Progress::Verified { digest, size },
                "confirmed" => Progress::Confirmed { digest },
                "out-of-space" => Progress::Failed(Failure::TargetFull),
                "cleaned" => Progress::Cleaned,
                _ => return None,
            };
            let row = state.moves().get(MoveId(number(id))).expect("a move");
            Report::Move { id: row.id, generation: row.generation(), progress }
        }
        ["space", "store-point", id] => {
            let space = Space { total_bytes: 1_000, free_bytes: arguments.number("free")?, file_system: number(id) };
            Report::Space { store_point: StorePointId(number(id)), space }
        }
        _ => return None,
    };
    Some(report)
}

fn ids<I>(list: &str, id: fn(u64) -> I) -> Vec<I> {
    list.split(',').map(number).map(id).collect()
}

/// Parses `server:1` or `store-point:1`.
fn storage(text: &str) -> Storage {
    match text.split_once(':') {
        Some(("server", id)) => Storage::Server(ServerId(number(id))),
        Some(("store-point", id)) => Storage::StorePoint(StorePointId(number(id))),
        _ => panic!("expected server:<id> or store-point:<id>: {text}"),
    }
}
