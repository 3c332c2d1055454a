//! Drains, and the removal of their sources.

use bursar_domain::{
    Actor, DrainId, Duty, Effect, Event, FieldFault, Level, ServerId,
    archive::DAY_MS,
    archive_move::Stage,
    cluster::{self, retention::Policy},
    drain::{self, Command, Options, Status, Storage},
    operation::End,
    server::{self, JoinFailure},
    store_point::{self, Intent},
};
use bursar_testing::Fleet;

use super::{
    archives::{ARCHIVE, SOURCE, TARGET, an_archive, when},
    fleet::{DESTINATION, FIRST, JOIN, MISSING, a_destination, added},
    notation::*,
};

const DRAIN: DrainId = DrainId(1);
const STORE_POINT: Storage = Storage::StorePoint(SOURCE);
const SERVER: Storage = Storage::Server(FIRST);
const KEEP: Options = Options { successor: None, retire: false };
const RETIRE: Options = Options { successor: None, retire: true };

fn a_drain(source: Storage, options: Options) -> Fleet {
    let mut fleet = an_archive();
    fleet.run(ADMINISTRATOR, Command::Start { source, options });
    fleet
}

fn emptied(mut fleet: Fleet) -> Fleet {
    let id = fleet.start_move(ARCHIVE, TARGET);
    fleet.advance_move(id, Stage::Cleaned);
    fleet
}

fn drain_started(source: Storage, options: Options) -> Event {
    drain::Event::Started { drain: DRAIN, source, destination: DESTINATION, options }.into()
}

fn finished() -> Event {
    drain::Event::Finished { drain: DRAIN }.into()
}

fn intended(intent: Intent) -> Event {
    store_point::Event::Intended { store_point: SOURCE, server: FIRST, intent }.into()
}

fn status(fleet: &Fleet, drain: DrainId) -> Option<Status> {
    fleet.state().drains().get(drain).map(|row| row.status)
}

rules! {
    fn drain_and_intent_start_and_end_together() {
        let fleet = an_archive();
        when(&fleet, ADMINISTRATOR, Command::Start { source: STORE_POINT, options: RETIRE })
            .then([drain_started(STORE_POINT, RETIRE), intended(Intent::Draining)]);
        when(&fleet, ADMINISTRATOR, store_point::Command::Drain { store_point: SOURCE })
            .then([intended(Intent::Draining), drain_started(STORE_POINT, KEEP)]);
        when(&a_drain(STORE_POINT, KEEP), ADMINISTRATOR, Command::Cancel { drain: DRAIN })
            .then([intended(Intent::Active), drain::Event::Cancelled { drain: DRAIN }.into()]);
    }

    fn second_start_changes_the_options() {
        let fleet = a_drain(SERVER, KEEP);
        let start = |options| when(&fleet, ADMINISTRATOR, Command::Start { source: SERVER, options });
        start(KEEP).then([]).returns(Effect::Unchanged, DRAIN);
        start(RETIRE).then([drain::Event::Edited { drain: DRAIN, options: RETIRE }.into()]);
    }

    fn successor_is_other_storage_of_the_destination() {
        let mut fleet = an_archive();
        let destination = fleet.add_destination();
        let (foreign, unknown) = (Storage::Server(fleet.add_server(destination)), Storage::Server(ServerId(9)));
        let faults = [
            (STORE_POINT, FieldFault::NoOtherStorePoint),
            (foreign, FieldFault::OtherDestination),
            (unknown, FieldFault::Unknown { object: unknown.into() }),
        ];
        for (successor, fault) in faults {
            let start = Command::Start { source: SERVER, options: Options { successor: Some(successor), ..KEEP } };
            when(&fleet, ADMINISTRATOR, start).refused("invalid_field").for_field("successor", fault);
        }
    }

    fn drain_finishes_when_its_source_is_empty() {
        let fleet = a_drain(STORE_POINT, RETIRE);
        when(&fleet, Fleet::LEADER, Command::Finish { drain: DRAIN }).then([]);
        let mut fleet = emptied(fleet);
        when(&fleet, ADMINISTRATOR, Command::Finish { drain: DRAIN }).refused("not_permitted");
        when(&fleet, Fleet::LEADER, Command::Finish { drain: DRAIN }).then([finished(), intended(Intent::Retired)]);
        fleet.run(Fleet::LEADER, Command::Finish { drain: DRAIN });
        when(&fleet, ADMINISTRATOR, Command::Cancel { drain: DRAIN }).refused("drain_finished");
        assert_eq!(fleet.state().drains().get(DRAIN).map(|row| (row.moved_archives, row.moved_bytes)), Some((1, 100)));
    }

    fn removal_of_an_empty_source_finishes_its_drain() {
        let mut fleet = a_drain(STORE_POINT, KEEP);
        fleet.run(ADMINISTRATOR, Command::Start { source: SERVER, options: RETIRE });
        let mut fleet = emptied(fleet);
        fleet.run(Fleet::LEADER, Command::Finish { drain: DrainId(2) });
        assert_eq!(status(&fleet, DRAIN), Some(Status::Finished));
    }

    fn abandoning_the_source_cancels_its_drain() {
        let mut fleet = a_drain(STORE_POINT, RETIRE);
        fleet.set_condition(SOURCE, MISSING);
        fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: SOURCE });
        assert_eq!(status(&fleet, DRAIN), Some(Status::Cancelled));
    }

    fn failed_join_ends_the_drain_of_the_server() {
        let failure = JoinFailure::Unreachable;
        let draining = server::Event::Intended { server: FIRST, intent: server::Intent::Draining };
        let given = a_destination().and(added(1)).at_level(Level::FIFTH).and([drain_started(SERVER, RETIRE), draining.into()]);
        given.when(JOIN, server::Command::JoinFailed { server: FIRST, failure }.into()).then([
            server::Event::JoinFailed { server: FIRST, failure }.into(),
            server::Event::Removed { server: FIRST, destination: DESTINATION }.into(),
            finished(),
            ended(1, End::Failed { failure }),
        ]);
    }

    fn ended_drains_expire_with_their_events() {
        let mut fleet = a_drain(STORE_POINT, KEEP);
        fleet.run(ADMINISTRATOR, Command::Cancel { drain: DRAIN });
        fleet.run(ADMINISTRATOR, Command::Start { source: SERVER, options: KEEP });
        fleet.run(ADMINISTRATOR, cluster::Command::SetRetention { policy: Policy { max_age_seconds: Some(60), max_bytes: None } });
        fleet.wait_ms(DAY_MS);
        fleet.run(Actor::Duty(Duty::Retention), cluster::Command::ApplyRetention { floor: fleet.state().revision() });
        assert_eq!([DRAIN, DrainId(2)].map(|drain| status(&fleet, drain)), [None, Some(Status::Running)]);
    }
}
