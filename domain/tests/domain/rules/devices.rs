//! Devices, their groups and upgrades, from the fourth feature level on. The script `devices` shows a whole upgrade.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, DeviceGroupId, DeviceId, Effect, Event, FieldFault, Hash, Level, Rejection, ReleaseId,
    ReleaseKeyId, Version,
    alert::{self, Kind, Severity},
    authority_node::{self, CheckedFacts},
    destination::DailyWindow,
    device::{self, APPS_INTERVAL_MS, App, CONTACTS_MAX, SEEN_MS},
    device_group::{self, Change, OFFER_MS, Pause, QUIET_MS, ReleaseObstacle, Settings},
    release::{self, Terms},
    release_key,
};

use super::notation::*;

const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const GROUP: DeviceGroupId = DeviceGroupId(1);
const RELEASE: ReleaseId = ReleaseId(1);
const KEY: ReleaseKeyId = ReleaseKeyId(1);
const HOUR_MS: u64 = 60 * MINUTE_MS;

fn version(text: &str) -> Version {
    text.parse().expect("a version")
}

fn apps(text: &str) -> Vec<App> {
    vec![App { component: name("backup app"), version: version(text) }]
}

fn created(group: u64, settings: Settings) -> Event {
    let name = name(&format!("group {group}"));
    device_group::Event::Created { group: DeviceGroupId(group), name, settings }.into()
}

fn enrolled(device: u64) -> Event {
    device::Event::Enrolled {
        device: DeviceId(device),
        guid: name(&format!("guid {device}")),
        name: name(&format!("device {device}")),
        platform: name("x86_64-linux"),
        group: GROUP,
        apps: apps("0.1.0"),
        secret: Hash::of(&device.to_le_bytes()),
    }
    .into()
}

fn started(group: DeviceGroupId) -> Event {
    device_group::Event::UpgradeStarted { group, release: RELEASE, test_device: None }.into()
}

fn offered(device: u64) -> Event {
    device::Event::UpgradeOffered { device: DeviceId(device), release: RELEASE, apps: apps("0.2.0") }.into()
}

fn upgraded(device: u64) -> Event {
    device::Event::Upgraded { device: DeviceId(device) }.into()
}

fn has(device: u64, version: &str) -> Event {
    device::Event::AppsChanged { device: DeviceId(device), apps: apps(version) }.into()
}

fn failed(device: u64) -> Event {
    device::Event::UpgradeFailed { device: DeviceId(device), detail: description("disk full") }.into()
}

fn check_in(device: u64, version: &str) -> Command {
    let available = (version != "0.2.0").then(|| (RELEASE, apps("0.2.0")));
    device::Command::CheckIn { device: DeviceId(device), apps: apps(version), failure: None, available }.into()
}

fn report_failure(device: u64) -> Command {
    let failure = Some("disk\nfull\u{7}".into());
    device::Command::CheckIn { device: DeviceId(device), apps: apps("0.1.0"), failure, available: None }.into()
}

/// All devices belong to the second wave, which follows at once.
fn settings() -> Settings {
    Settings { waves: vec![100], wave_ms: 0, parallel: 2, ..Settings::default() }
}

/// A release with a file for this component.
fn released(release: ReleaseId, number: &str, component: &str) -> Event {
    let file =
        release::File { component: name(component), platform: name("Linux"), name: name("file"), bytes: 1, sha256: Hash::ZERO };
    let terms = Terms {
        minimum_version: version("0.1.0"),
        level: Level::FOURTH,
        waiting_ms: 0,
        expires_at: None,
        migrations: Vec::new(),
        files: vec![file],
    };
    release::Event::Added {
        release,
        version: version(number),
        manifest: "{}".into(),
        signature: "signature".into(),
        key: KEY,
        terms,
    }
    .into()
}

/// A cluster whose node runs this version, with release 0.2.0.
fn a_cluster_with(running: &str) -> Given {
    let facts = CheckedFacts { version: name(running), supported: Level::FOURTH, ..checked_facts(1) };
    a_cluster().at_level(Level::FOURTH).and([
        release_key::Event::Added { release_key: KEY, name: name("publisher"), public_key: "RW".into() }.into(),
        released(RELEASE, "0.2.0", "backup app"),
        authority_node::Event::Announced { node: AuthorityNodeId(1), facts }.into(),
    ])
}

/// Four devices whose group is being upgraded. The first one is the test device.
fn an_upgrade() -> Given {
    a_cluster_with("0.2.0").and([created(1, settings()), enrolled(1), enrolled(2), enrolled(3), enrolled(4), started(GROUP)])
}

/// Like [`an_upgrade`], after the first wave.
fn second_wave() -> Given {
    let wave = device_group::Event::WaveStarted { group: GROUP, wave: 1 };
    an_upgrade().and([offered(1), upgraded(1), wave.into()])
}

fn wave(wave: u32) -> Event {
    device_group::Event::WaveStarted { group: GROUP, wave }.into()
}

fn paused(pause: Pause) -> Event {
    device_group::Event::UpgradePaused { group: GROUP, pause }.into()
}

fn resumed() -> Event {
    device_group::Event::UpgradeResumed { group: GROUP }.into()
}

fn edited(settings: Settings) -> Event {
    device_group::Event::Edited { group: GROUP, name: None, settings: Some(settings) }.into()
}

fn alert_raised() -> Event {
    alert::Event::Raised {
        alerts: vec![alert::Raised {
            alert: bursar_domain::AlertId(1),
            kind: Kind::DeviceUpgradePaused,
            severity: Severity::Warning,
            subject: GROUP.into(),
            text: "Upgrade of devices is paused: group 1".into(),
            reason: alert::Reason::DevicesFailed,
            extent: alert::Extent::Whole,
            inhibited_by: None,
        }],
    }
    .into()
}

rules! {
    fn settings_are_checked() {
        let cases = [
            (Change { waves: Some(vec![]), ..Change::default() }, "waves", FieldFault::WavesNotRising),
            (Change { waves: Some(vec![0, 100]), ..Change::default() }, "waves", FieldFault::WavesNotRising),
            (Change { waves: Some(vec![50, 50, 100]), ..Change::default() }, "waves", FieldFault::WavesNotRising),
            (Change { waves: Some(vec![50]), ..Change::default() }, "waves", FieldFault::WavesNotRising),
            (Change { waves: Some((80..=100).collect()), ..Change::default() }, "waves", FieldFault::TooMany { entries_max: 20 }),
            (Change { parallel: Some(1_001), ..Change::default() }, "parallel", FieldFault::OutOfRange { min: 1, max: 1_000 }),
            (
                Change { window: Some(DailyWindow { from_minute: 0, to_minute: 0 }), ..Change::default() },
                "window/to_minute",
                FieldFault::OutOfRange { min: 1, max: 1_440 },
            ),
        ];
        for (settings, field, fault) in cases {
            let create = device_group::Command::Create { name: "laptops".into(), settings };
            a_cluster_with("0.2.0").when(ADMINISTRATOR, create.into()).refused("invalid_field").for_field(field, fault);
        }
    }

    fn missing_settings_have_default_values() {
        let settings = Change { parallel: Some(7), ..Change::default() };
        let create = device_group::Command::Create { name: "group 1".into(), settings };
        let given = a_cluster_with("0.2.0").when(ADMINISTRATOR, create.into());
        given.then([created(1, Settings { parallel: 7, ..Settings::default() })]).returns(Effect::Created, GROUP);
    }

    fn unchanged_settings_cause_no_event() {
        let edit = device_group::Command::Edit { group: GROUP, name: None, settings: Change { parallel: Some(2), ..Change::default() } };
        an_upgrade().when(ADMINISTRATOR, edit.into()).then([]).returns(Effect::Unchanged, GROUP);
        let edit = device_group::Command::Edit { group: GROUP, name: None, settings: Change { parallel: Some(3), ..Change::default() } };
        let edited = device_group::Event::Edited { group: GROUP, name: None, settings: Some(Settings { parallel: 3, ..settings() }) };
        an_upgrade().when(ADMINISTRATOR, edit.into()).then([edited.into()]);
    }

    fn key_of_another_group_is_refused() {
        let key = Some(Hash::of(b"key"));
        let changed = device_group::Event::KeyChanged { group: GROUP, key };
        let given = || a_cluster_with("0.2.0").and([created(1, settings()), created(2, settings())]);
        let change = |group| device_group::Command::ChangeKey { group: DeviceGroupId(group), key }.into();
        given().when(ADMINISTRATOR, change(1)).then([changed.clone().into()]);
        given()
            .and([changed.into()])
            .when(ADMINISTRATOR, change(2))
            .refused("already_issued")
            .because(Rejection::AlreadyIssued { object: GROUP.into() });
    }

    fn devices_enroll_only_with_a_key() {
        let enroll = device::Command::Enroll {
            key: Hash::of(b"key"),
            guid: "guid 1".into(),
            name: "device 1".into(),
            platform: "x86_64-linux".into(),
            apps: apps("0.1.0"),
            secret: Hash::of(&1_u64.to_le_bytes()),
        };
        let group = || a_cluster_with("0.2.0").and([created(1, settings())]);
        group().when(NODE, enroll.clone().into()).refused("enrollment_refused").because(Rejection::EnrollmentRefused);
        let key = device_group::Event::KeyChanged { group: GROUP, key: Some(Hash::of(b"key")) };
        group().and([key.into()]).when(NODE, enroll.into()).then([enrolled(1)]).returns(Effect::Created, DeviceId(1));
    }

    fn group_with_devices_cannot_be_removed() {
        let remove = || device_group::Command::Remove { group: GROUP }.into();
        a_cluster_with("0.2.0").and([created(1, settings()), enrolled(1)]).when(ADMINISTRATOR, remove()).refused("in_use");
        let removed = [device_group::Event::Removed { group: GROUP }.into()];
        a_cluster_with("0.2.0").and([created(1, settings())]).when(ADMINISTRATOR, remove()).then(removed);
    }

    fn device_can_be_renamed_moved_and_removed() {
        let edit = device::Command::Edit { device: DeviceId(1), name: Some("ann".into()), group: Some(DeviceGroupId(2)) };
        let edited = device::Event::Edited { device: DeviceId(1), name: Some(name("ann")), group: Some(DeviceGroupId(2)) };
        an_upgrade().and([created(2, settings()), offered(1)]).when(ADMINISTRATOR, edit.clone().into()).then([edited.into()]);
        let unknown = FieldFault::Unknown { object: DeviceGroupId(2).into() };
        an_upgrade().when(ADMINISTRATOR, edit.into()).refused("invalid_field").for_field("group", unknown);
        let removed = device::Event::Removed { device: DeviceId(1) };
        an_upgrade()
            .and([offered(1)])
            .when(ADMINISTRATOR, device::Command::Remove { device: DeviceId(1) }.into())
            .then([removed.into()]);
    }

    fn contacts_are_recorded_every_six_hours() {
        let contact = || device::Command::RecordContact { devices: vec![DeviceId(1), DeviceId(9)] }.into();
        an_upgrade().later(SEEN_MS - 1).when(NODE, contact()).then([]);
        let contacted = device::Event::Contacted { devices: vec![DeviceId(1)] };
        an_upgrade().later(SEEN_MS).when(NODE, contact()).then([contacted.into()]);
        let too_many = device::Command::RecordContact { devices: vec![DeviceId(1); CONTACTS_MAX as usize + 1] };
        an_upgrade().when(NODE, too_many.into()).refused("invalid_field");
    }

    fn devices_never_run_a_newer_version_than_the_authority() {
        let upgrade = || device_group::Command::Upgrade { group: GROUP, release: RELEASE, test_device: None }.into();
        let refused = Rejection::ReleaseNotForDevices { version: version("0.2.0"), obstacle: ReleaseObstacle::AuthorityOlder(Some(version("0.1.9"))) };
        a_cluster_with("0.1.9")
            .and([created(1, settings())])
            .when(ADMINISTRATOR, upgrade())
            .refused("release_not_for_devices")
            .because(refused);
        a_cluster_with("0.2.0").and([created(1, settings())]).when(ADMINISTRATOR, upgrade()).then([started(GROUP)]);
        // The authority has returned to the former version since.
        let facts = CheckedFacts { version: name("0.1.9"), supported: Level::FOURTH, ..checked_facts(1) };
        let returned = authority_node::Event::Announced { node: AuthorityNodeId(1), facts };
        an_upgrade().and([returned.into()]).when(NODE, check_in(1, "0.1.0")).then([]);
    }

    fn release_without_apps_is_not_for_devices() {
        let only_server = ReleaseId(2);
        a_cluster_with("0.3.0")
            .and([released(only_server, "0.3.0", release::SERVER_COMPONENT), created(1, settings())])
            .when(ADMINISTRATOR, device_group::Command::Upgrade { group: GROUP, release: only_server, test_device: None }.into())
            .refused("release_not_for_devices")
            .because(Rejection::ReleaseNotForDevices { version: version("0.3.0"), obstacle: ReleaseObstacle::NoApps });
    }

    fn first_wave_has_a_single_device() {
        an_upgrade().when(NODE, check_in(1, "0.1.0")).then([offered(1)]);
        an_upgrade().and([offered(1)]).when(NODE, check_in(2, "0.1.0")).then([]);
        let wave = device_group::Event::WaveStarted { group: GROUP, wave: 1 };
        an_upgrade().and([offered(1), upgraded(1)]).when(NODE, check_in(2, "0.1.0")).then([wave.into(), offered(2)]);
    }

    fn number_of_upgrading_devices_is_limited() {
        second_wave().and([offered(2)]).when(NODE, check_in(3, "0.1.0")).then([offered(3)]);
        second_wave().and([offered(2), offered(3)]).when(NODE, check_in(4, "0.1.0")).then([]);
        let given = second_wave().and([offered(2), offered(3), has(2, "0.2.0"), upgraded(2)]);
        given.when(NODE, check_in(4, "0.1.0")).then([offered(4)]);
    }

    fn upgraded_device_reports_its_apps() {
        an_upgrade().and([offered(1)]).when(NODE, check_in(1, "0.2.0")).then([has(1, "0.2.0"), upgraded(1), wave(1)]);
    }

    fn failure_of_the_first_device_pauses_the_upgrade() {
        let paused = device_group::Event::UpgradePaused { group: GROUP, pause: Pause::Failures };
        let paused = [failed(1), paused.into(), alert_raised()];
        an_upgrade().and([offered(1)]).when(NODE, report_failure(1)).then(paused);
        // A device that was offered nothing cannot fail.
        an_upgrade().when(NODE, report_failure(1)).then([]);
    }

    fn single_failures_do_not_pause_later_waves() {
        second_wave().and([offered(2)]).when(NODE, report_failure(2)).then([failed(2)]);
        let given = || second_wave().and([offered(2), failed(2)]);
        given().later(HOUR_MS - 1).when(NODE, check_in(2, "0.1.0")).then([]);
        given().later(HOUR_MS).when(NODE, check_in(2, "0.1.0")).then([offered(2)]);
    }

    fn silent_device_counts_as_failed() {
        an_upgrade().and([offered(1)]).later(OFFER_MS - 1).when(NODE, check_in(2, "0.1.0")).then([]);
        let detail = description("no result within 2 hours: the device is offline, or cannot download the release");
        let silent = device::Event::UpgradeFailed { device: DeviceId(1), detail }.into();
        let given = an_upgrade().and([offered(1)]).later(OFFER_MS);
        given.when(NODE, check_in(2, "0.1.0")).then([silent, paused(Pause::Failures), alert_raised()]);
    }

    fn test_device_can_be_replaced() {
        let test_device = |device| Some(DeviceId(device));
        let with = |device| device_group::Event::UpgradeStarted { group: GROUP, release: RELEASE, test_device: test_device(device) };
        let choose = || device_group::Command::Upgrade { group: GROUP, release: RELEASE, test_device: test_device(2) }.into();
        let given = || an_upgrade().and([with(1).into()]);
        given().when(ADMINISTRATOR, choose()).then([with(2).into()]);
        given().and([offered(1), upgraded(1)]).when(ADMINISTRATOR, choose()).then([]);
        let removed = device::Event::Removed { device: DeviceId(1) };
        given().and([removed.into()]).when(NODE, check_in(3, "0.1.0")).then([offered(3)]);
    }

    fn earlier_waves_do_not_hide_failures() {
        let given = || {
            let successes = (5..205).flat_map(|device| [enrolled(device), offered(device), upgraded(device)]);
            second_wave().and(successes)
        };
        let failures = || [offered(2), failed(2), offered(3), failed(3), offered(4)];
        given().and(failures()).when(NODE, report_failure(4)).then([failed(4)]);
        let next_wave = given().and([wave(2)]).and(failures());
        next_wave.when(NODE, report_failure(4)).then([failed(4), paused(Pause::Failures), alert_raised()]);
    }

    /// The sample also has the test device.
    fn failures_pause_a_wave_above_five_percent() {
        let before_the_third_failure = |successes: u64| {
            let successes = (5..5 + successes).flat_map(|device| [enrolled(device), offered(device), upgraded(device)]);
            second_wave().and(successes).and([offered(2), failed(2), offered(3), failed(3), offered(4)])
        };
        before_the_third_failure(56).when(NODE, report_failure(4)).then([failed(4)]);
        before_the_third_failure(55).when(NODE, report_failure(4)).then([failed(4), paused(Pause::Failures), alert_raised()]);
    }

    fn retries_slow_down_and_count_as_one_failure() {
        let given = || second_wave().and([offered(2), failed(2), offered(2), failed(2)]);
        given().later(2 * HOUR_MS - 1).when(NODE, check_in(2, "0.1.0")).then([]);
        given().later(2 * HOUR_MS).when(NODE, check_in(2, "0.1.0")).then([offered(2)]);
        given().and([offered(2)]).when(NODE, report_failure(2)).then([failed(2)]);
        given().later(1).and([paused(Pause::Requested), resumed()]).when(NODE, check_in(2, "0.1.0")).then([offered(2)]);
    }

    fn waves_are_observed_for_their_whole_duration() {
        let slow = || edited(Settings { wave_ms: HOUR_MS, ..settings() });
        let tested_late = || an_upgrade().and([slow()]).later(HOUR_MS).and([offered(1), upgraded(1)]);
        tested_late().later(HOUR_MS - 1).when(NODE, check_in(2, "0.1.0")).then([]);
        tested_late().later(HOUR_MS).when(NODE, check_in(2, "0.1.0")).then([wave(1), offered(2)]);
        tested_late().and([paused(Pause::Requested)]).later(HOUR_MS).and([resumed()]).when(NODE, check_in(2, "0.1.0")).then([]);
        let closed = Settings { window: DailyWindow { from_minute: 777, to_minute: 778 }, ..settings() };
        tested_late().and([edited(closed)]).later(HOUR_MS).when(NODE, check_in(2, "0.1.0")).then([]);
    }

    fn upgrade_is_complete_after_a_day_without_offers() {
        let given = || second_wave().and([has(1, "0.2.0"), offered(2), failed(2)]);
        let completed = || device_group::Event::UpgradeCompleted { group: GROUP, upgraded: 1, failed: 1 }.into();
        given().later(QUIET_MS - 1).when(NODE, check_in(1, "0.2.0")).then([]);
        given().later(QUIET_MS).when(NODE, check_in(1, "0.2.0")).then([completed()]);
        given().later(QUIET_MS).and([completed()]).when(NODE, check_in(1, "0.2.0")).then([]);
        given().later(QUIET_MS).and([completed()]).when(NODE, check_in(3, "0.1.0")).then([offered(3)]);
    }

    fn new_waves_delay_the_completion() {
        let given = second_wave().and([has(1, "0.2.0"), edited(Settings { waves: vec![10, 100], ..settings() })]);
        given.later(QUIET_MS).and([edited(settings())]).when(NODE, check_in(1, "0.2.0")).then([]);
    }

    fn pause_prevents_the_first_automatic_upgrade() {
        let given = a_cluster_with("0.2.0").and([created(1, Settings { automatic: true, ..settings() })]);
        given.when(ADMINISTRATOR, device_group::Command::Pause { group: GROUP }.into()).then([edited(settings())]);
    }

    fn requested_pause_replaces_one_after_failures() {
        let given = an_upgrade().and([offered(1), failed(1), paused(Pause::Failures), alert_raised()]);
        let pause = device_group::Command::Pause { group: GROUP }.into();
        given.when(ADMINISTRATOR, pause).then([paused(Pause::Requested), super::fleet::resolved([1])]);
    }

    fn changed_apps_are_recorded_every_ten_minutes() {
        let given = || a_cluster_with("0.2.0").and([created(1, settings()), enrolled(1)]);
        given().later(APPS_INTERVAL_MS - 1).when(NODE, check_in(1, "0.1.5")).then([]);
        given().later(APPS_INTERVAL_MS).when(NODE, check_in(1, "0.1.5")).then([has(1, "0.1.5")]);
    }

    fn automatic_upgrades_respect_administrators() {
        let with_newer = |component| {
            let automatic = created(1, Settings { automatic: true, ..settings() });
            a_cluster_with("0.3.0").and([automatic, enrolled(1), released(ReleaseId(2), "0.3.0", component)])
        };
        let older = device_group::Command::Upgrade { group: GROUP, release: RELEASE, test_device: None };
        with_newer("backup app").and([started(GROUP)]).when(ADMINISTRATOR, older.clone().into()).then([edited(settings())]);
        with_newer("backup app").when(ADMINISTRATOR, older.into()).then([edited(settings()), started(GROUP)]);
        let available = Some((ReleaseId(2), apps("0.3.0")));
        let needs_newer = device::Command::CheckIn { device: DeviceId(1), apps: apps("0.1.0"), failure: None, available };
        with_newer("backup app").and([started(GROUP), paused(Pause::Requested)]).when(NODE, needs_newer.into()).then([]);
        // A release that the device does not need does not replace the upgrade.
        with_newer("share app").and([started(GROUP)]).when(NODE, check_in(1, "0.1.0")).then([offered(1)]);
        with_newer("server").and([started(GROUP)]).when(NODE, check_in(1, "0.1.0")).then([offered(1)]);
    }

    fn administrator_can_pause_and_resume() {
        let paused = || Event::from(device_group::Event::UpgradePaused { group: GROUP, pause: Pause::Requested });
        let resumed = device_group::Event::UpgradeResumed { group: GROUP };
        an_upgrade().when(ADMINISTRATOR, device_group::Command::Pause { group: GROUP }.into()).then([paused()]);
        an_upgrade().and([paused()]).when(NODE, check_in(1, "0.1.0")).then([]);
        let resume = device_group::Command::Resume { group: GROUP }.into();
        an_upgrade().and([paused()]).when(ADMINISTRATOR, resume).then([resumed.into()]);
    }

    fn automatic_upgrades_start_with_a_check_in() {
        let automatic = Settings { automatic: true, ..settings() };
        let given = a_cluster_with("0.2.0").and([created(1, automatic), enrolled(1)]);
        given.when(NODE, check_in(1, "0.1.0")).then([started(GROUP), offered(1)]);
        let given = a_cluster_with("0.2.0").and([created(1, settings()), enrolled(1)]);
        given.when(NODE, check_in(1, "0.1.0")).then([]);
    }
}
