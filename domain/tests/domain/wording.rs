//! Texts for people: names instead of IDs, and sizes with units.

use std::collections::BTreeSet;

use bursar_domain::{
    ArchiveId, DeviceId, Event, ObjectRef, Record, Revision, ServerId, State, StorePointId, Wording, archive, device,
    encoding::decode,
    index,
    label::{FormerLabels, Label},
    server, wording,
};
use bursar_testing::{ADMINISTRATOR, Fleet};

use crate::specimens;

/// The kinds of objects that people know by their IDs.
const NUMBERED: [&str; 9] =
    ["alert_settings", "cluster", "drain", "join_token", "move", "notification", "operation", "unknown_copy", "upgrade"];

/// An object of each kind that has names.
fn named_kinds() -> BTreeSet<ObjectRef> {
    let kinds = Event::kinds().filter_map(|kind| kind.split('.').next()).filter(|kind| !NUMBERED.contains(kind));
    kinds.map(|kind| ObjectRef::of_kind(kind, 1).expect("a kind of object")).collect()
}

/// The first ID without a name, or count of bytes, in a text.
fn raw_number(text: &str) -> Option<String> {
    let words: Vec<_> = text.split(' ').collect();
    let is_number = |word: &str| word.trim_end_matches([',', ':', ')', ';']).parse::<u64>().is_ok();
    let numbers = (1..words.len()).filter(|index| is_number(words[*index]));
    let mut phrases =
        numbers.map(|index| (words[..index].join(" "), words[index], words.get(index + 1).copied().unwrap_or_default()));
    let has_noun =
        |before: &str| !before.ends_with("join token") && named_kinds().iter().any(|kind| before.ends_with(kind.noun()));
    let found = phrases.find(|(before, _, after)| after.starts_with("bytes") || (has_noun(before) && !after.starts_with('“')));
    found.map(|(before, number, after)| format!("{before} {number} {after}"))
}

/// The summaries of all events of a fleet.
fn summaries(fleet: &Fleet) -> Vec<String> {
    let records: Vec<_> = fleet.ledger.journal.iter().map(|sealed| sealed.record.clone()).collect();
    let (latest, former) = index::preview(&State::default(), &records);
    records.iter().map(|record| Wording::of(&latest).at(&former, record.revision).describe(&record.event)).collect()
}

fn rename_device(fleet: &mut Fleet, device: DeviceId, name: &str) {
    fleet.run(ADMINISTRATOR, device::Command::Edit { device, name: Some(name.into()), group: None });
}

#[test]
fn no_event_has_a_bare_id_or_a_raw_byte_count() {
    // given that every object had a name
    let (state, mut former) = (State::default(), FormerLabels::default());
    let events: Vec<_> =
        specimens::events().iter().map(|specimen| decode::<Record>(&specimen.bytes).expect("valid").event).collect();
    assert!(Event::kinds().all(|kind| events.iter().any(|event| event.kind() == kind)));
    let all = events.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    for number in all.split(|character: char| !character.is_ascii_digit()).filter_map(|digits| digits.parse().ok()) {
        for object in named_kinds().iter().filter_map(|kind| ObjectRef::of_kind(kind.kind(), number)) {
            former.insert(object, Revision(u64::MAX), Some(Label::Unique("name".into())));
        }
    }
    // when
    let texts = events.iter().map(|event| Wording::of(&state).at(&former, Revision(1)).describe(event));
    // then
    assert_eq!(Vec::from_iter(texts.filter_map(|text| raw_number(&text))), [""; 0]);
    assert!(["placed on store point 1", "x has 7 bytes free"].into_iter().all(|text| raw_number(text).is_some()));
}

#[test]
fn event_has_the_names_of_its_time() {
    // given
    let mut fleet = Fleet::new(1, 1);
    let rename_server = |name: &str| server::Command::Edit {
        server: ServerId(1),
        change: server::Change { name: Some(name.into()), ..Default::default() },
    };
    fleet.run(ADMINISTRATOR, rename_server("store-1"));
    let (device, store_point) = (fleet.add_device(), fleet.state().name_of(StorePointId(1).into()).expect("a name"));
    rename_device(&mut fleet, device, "carla");
    fleet.place(device, StorePointId(1));
    // when
    rename_device(&mut fleet, device, "dora");
    fleet.run(ADMINISTRATOR, rename_server("store-2"));
    fleet.report(ServerId(1), archive::Report::Created { copy: fleet.archive(ArchiveId(1)).home.copy });
    fleet.set_size(ArchiveId(1), 6 << 20);
    // then
    let summaries = summaries(&fleet);
    for expected in [
        &format!("archive of carla placed on store-1 / {store_point}"),
        "device “carla” edited, name “dora”",
        "archive of dora has 6 MiB",
    ] {
        assert!(summaries.iter().any(|summary| summary == expected), "{expected}: {summaries:#?}");
    }
}

#[test]
fn id_remains_if_the_name_is_ambiguous_or_hidden() {
    let mut fleet = Fleet::new(1, 1);
    let archives = [0; 2].map(|bytes| fleet.add_archive(StorePointId(1), bytes));
    rename_device(&mut fleet, DeviceId(1), "laptop");
    assert_eq!(Wording::of(fleet.state()).describe(archives[0]), "archive of laptop");
    assert_eq!(Wording::of(fleet.state()).limited_to(&|_| false).describe(archives[0]), "archive 1");

    rename_device(&mut fleet, DeviceId(2), "Laptop");
    let wording = Wording::of(fleet.state());
    assert_eq!([wording.describe(archives[0]), wording.describe(DeviceId(2))], ["archive 1 of laptop", "device 2 “Laptop”"]);
}

#[test]
fn text_of_users_stays_as_it_is() {
    let mut fleet = Fleet::new(1, 1);
    let device = fleet.add_device();
    rename_device(&mut fleet, device, "server 1");
    assert_eq!(Wording::of(fleet.state()).describe(format_args!("{device}: site 1")), "device “server 1”: site 1");
    assert_eq!(device.to_string(), "device 1", "other texts stay exact");
}

#[test]
fn forgotten_name_is_not_replaced_by_a_later_one() {
    let mut fleet = Fleet::new(1, 1);
    let device = fleet.add_device();
    rename_device(&mut fleet, device, "carla");
    let (renamed, mut former) = (fleet.state().revision(), FormerLabels::default());
    former.insert(device.into(), renamed, Some(Label::Unique("first".into())));
    let at_rename = |former: &FormerLabels| Wording::of(fleet.state()).at(former, renamed).describe(device);
    assert_eq!(at_rename(&former), "device “first”");

    (1..=FormerLabels::MAX as u64).for_each(|later| former.insert(ServerId(1).into(), renamed.plus(later), None));
    assert_eq!(at_rename(&former), "device 1");
}

#[test]
fn size_has_the_largest_binary_unit() {
    let sizes = [0, 1_023, 1_024, 6_000_000, 80_187_666_432, u64::MAX].map(|bytes| wording::size(bytes).to_string());
    assert_eq!(sizes, ["0 B", "1023 B", "1 KiB", "5.7 MiB", "74.6 GiB", "15.9 EiB"]);
}
