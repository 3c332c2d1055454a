//! The commands of upgrades, the provider of the environment, and migrations.

use bursar_domain::{
    AbsolutePath, Actor, AlertId, AuthorityNodeId, Blocker, Command, Cursor, Duty, Effect, Epoch, Event, FieldFault, Grant,
    Level, ObjectRef, Permission, Place, Rejection, ReleaseId, ReleaseKeyId, Revision, RoleId, Scope, ServerId, State, Text,
    TokenId, UpgradeId, Version,
    alert::{self, Kind, Raised, Reason},
    authority_node::{self, CheckedFacts, Facts},
    cluster, migration,
    permission::{self, PermissionSet},
    release::{self, File, Terms},
    release_key, role,
    server::{self, Program},
    store_point,
    upgrade::{self, Accepted, Check, Failure, Finding, Machine, Observed, Options, PARALLEL_MAX, Pause, Phase, Report, Step},
};

use super::{access::token_of, fleet::*, notation::*};

const FOURTH: Level = Level::FOURTH;
const UPGRADE: UpgradeId = UpgradeId(1);
const RELEASE: ReleaseId = ReleaseId(1);
const LEADER: Actor = Actor::Duty(Duty::Upgrade);
const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const SERVER: Actor = Actor::Server(FIRST);
const FIRST_NODE: Machine = Machine::AuthorityNode(AuthorityNodeId(1));
const FIRST_SERVER: Machine = Machine::Server(FIRST);
/// The first role that is not built in.
const CUSTOM_ROLE: RoleId = RoleId(7);

fn version(text: &str) -> Version {
    text.parse().expect("valid version")
}

/// The facts of the first node with another version, and support for all levels in these tests.
fn node_with(version: &str) -> CheckedFacts {
    let platform = Some(name("x86_64-linux"));
    CheckedFacts { version: name(version), supported: FOURTH, platform, ..checked_facts(1) }
}

fn node_announced(version: &str) -> Event {
    authority_node::Event::Announced { node: AuthorityNodeId(1), facts: node_with(version) }.into()
}

fn server_announced(version: &str, supported: Level) -> Event {
    let program = Program { version: name(version), supported, ..checked_program(&program("0.1.0")) };
    server::Event::Announced { server: FIRST, program }.into()
}

/// A node and a storage server with version 0.1.0, and release 0.2.0, which supports this level and names a migration.
fn a_release(level: Level) -> Given {
    let key = ReleaseKeyId(1);
    let file = File {
        component: name("server"),
        platform: name("x86_64-linux"),
        name: name("bursar.tar.gz"),
        bytes: 41_000_000,
        sha256: secret(1),
    };
    let terms = Terms {
        minimum_version: version("0.1.0"),
        level,
        waiting_ms: 60 * MINUTE_MS,
        expires_at: None,
        migrations: vec![name("restore-permission"), name("archive index")],
        files: vec![file],
    };
    let (manifest, signature) = ("{}".into(), "signature".into());
    servers(1).at_level(Level::THIRD).and([
        node_announced("0.1.0"),
        release_key::Event::Added { release_key: key, name: name("publisher"), public_key: "RW".into() }.into(),
        release::Event::Added { release: RELEASE, version: version("0.2.0"), manifest, signature, key, terms }.into(),
    ])
}

fn start() -> upgrade::Command {
    upgrade::Command::Start {
        release: RELEASE,
        options: Options::default(),
        accept: vec![(Check::FaultTolerance, "a test".into())],
        exclude: Vec::new(),
        observed: Observed { responding: vec![AuthorityNodeId(1)], ..Observed::default() },
        plan: Revision(u64::MAX),
    }
}

/// The start with other options, accepted checks and excluded servers.
fn start_with(options: Options, accept: &[Check], exclude: &[ServerId]) -> Command {
    let upgrade::Command::Start { release, observed, plan, .. } = start() else { panic!("expected a start") };
    let accept = accept.iter().map(|check| (*check, "a test".to_owned())).collect();
    let exclude = exclude.iter().map(|server| (*server, "new disks".to_owned())).collect();
    Command::Upgrade(upgrade::Command::Start { release, options, accept, exclude, observed, plan })
}

fn accepted(checks: &[Check]) -> Vec<Accepted> {
    checks.iter().map(|check| Accepted { check: *check, reason: description("a test") }).collect()
}

fn started() -> Event {
    upgrade::Event::Started {
        upgrade: UPGRADE,
        release: RELEASE,
        from: version("0.1.0"),
        to: version("0.2.0"),
        options: Options::default(),
        accepted: accepted(&[Check::FaultTolerance]),
    }
    .into()
}

fn advanced(machine: Machine, step: Step) -> Event {
    upgrade::Event::Advanced { upgrade: UPGRADE, machine, step }.into()
}

fn excluded() -> Event {
    advanced(FIRST_SERVER, Step::Excluded { reason: description("new disks") })
}

fn reached(phase: Phase) -> Event {
    upgrade::Event::Reached { upgrade: UPGRADE, phase }.into()
}

pub fn an_upgrade() -> Given {
    a_release(Level::THIRD).and([started()])
}

fn upgrade_alert(number: u64, kind: Kind, reason: Reason, text: &str) -> Raised {
    alert(number, kind, UPGRADE, text.into(), reason)
}

fn not_finalized(number: u64) -> Event {
    let text = "Upgrade waits to be finalized: version 0.2.0";
    raised([upgrade_alert(number, Kind::UpgradeInstalled, Reason::NotFinalized, text)])
}

/// An alert was acknowledged because of the upgrade.
fn acknowledged_alert(number: u64) -> Event {
    alert::Event::Acknowledged { alerts: vec![AlertId(number)], note: Text::default() }.into()
}

/// All machines run the release, which supports the fourth level.
fn installed() -> Given {
    let machines = [node_announced("0.2.0"), server_announced("0.2.0", FOURTH)];
    a_release(FOURTH).and([started()]).and(machines.into_iter().chain([reached(Phase::Installed), not_finalized(1)]))
}

/// Like [`installed`], but the upgrade finalizes itself, and the storage server supports this level.
fn installed_to_be_finalized(supported: Level) -> Given {
    let started = upgrade::Event::Started {
        upgrade: UPGRADE,
        release: RELEASE,
        from: version("0.1.0"),
        to: version("0.2.0"),
        options: Options { finalize_after_ms: Some(0), ..Options::default() },
        accepted: accepted(&[Check::FaultTolerance]),
    };
    let machines = [node_announced("0.2.0"), server_announced("0.2.0", supported)];
    a_release(FOURTH).and([started.into()]).and(machines.into_iter().chain([reached(Phase::Installed)]))
}

/// Like [`installed`], but the storage server was excluded and runs the former version.
fn installed_without_the_server() -> Given {
    let conflict = raised([version_conflict(1, FIRST, "0.1.0")]);
    let events = [started(), excluded(), node_announced("0.2.0"), conflict, reached(Phase::Installed), not_finalized(2)];
    a_release(FOURTH).and(events)
}

fn role_created(role: RoleId, role_name: &str, permissions: &[&str]) -> Event {
    let permissions = PermissionSet::parse("permissions", permissions.iter().copied()).expect("known names");
    role::Event::Created { role, name: name(role_name), description: Text::default(), permissions }.into()
}

/// The custom role after the migration.
fn role_migrated() -> Event {
    let permissions = PermissionSet::parse("permissions", ["cpd.login", "cpd.restore"]).expect("known names");
    role::Event::Edited { role: CUSTOM_ROLE, name: None, description: None, permissions: Some(permissions) }.into()
}

fn of_upgrade(command: upgrade::Command) -> Command {
    Command::Upgrade(command)
}

fn report(machine: Machine, report: Report) -> Command {
    of_upgrade(upgrade::Command::Report { upgrade: UPGRADE, machine, report })
}

fn finalize() -> Command {
    of_upgrade(upgrade::Command::Finalize { upgrade: UPGRADE })
}

fn set_provider(provider: &str) -> Command {
    Command::Cluster(cluster::Command::SetProvider { provider: provider.into() })
}

rules! {
    fn upgrades_need_the_third_level() {
        let needed = || Rejection::LevelRequired { needed: Level(3), current: Level(2) };
        for command in [of_upgrade(start()), finalize(), set_provider("Example Hosting")] {
            a_cluster_at_second_level().when(ADMINISTRATOR, command).refused("level_required").because(needed());
        }
    }

    fn upgrade_cannot_be_aborted_after_a_recovery() {
        let given = installed_to_be_finalized(FOURTH);
        let (after, current) = (Cursor { epoch: Epoch::FIRST, revision: given.revision() }, Level::THIRD);
        let given = given.and([cluster::Event::EpochStarted { epoch: Epoch(2), after, cause: cluster::EpochCause::Recovery }.into()]);
        let refused = given.when(ADMINISTRATOR, of_upgrade(upgrade::Command::Abort { upgrade: UPGRADE })).refused("level_required");
        refused.because(Rejection::LevelRequired { needed: Level::FIFTH, current });
    }

    fn refusal_is_recorded_only_within_the_waiting_period() {
        let record = || of_upgrade(upgrade::Command::RecordRefusal { release: RELEASE });
        let finalized = || installed_to_be_finalized(FOURTH).and([reached(Phase::Finalized)]);
        let until = finalized().into_state().time().plus_ms(60 * MINUTE_MS);
        finalized().when(ADMINISTRATOR, record()).then([release::Event::UpgradeRefused { release: RELEASE, until }.into()]);
        finalized().later(60 * MINUTE_MS).when(ADMINISTRATOR, record()).then([]);
    }

    fn provider_is_named_and_removed() {
        let set = |provider: Option<&str>| {
            Event::Cluster(cluster::Event::ProviderSet { provider: provider.map(description) })
        };
        let given = a_cluster().at_level(Level::THIRD).when(ADMINISTRATOR, set_provider("Example Hosting"));
        let given = given.then([set(Some("Example Hosting"))]).returns(Effect::Changed, ObjectRef::Cluster);
        let given = given.when(ADMINISTRATOR, set_provider("Example Hosting")).with_key("again").then([]);
        let given = given.returns(Effect::Unchanged, ObjectRef::Cluster);
        given.when(ADMINISTRATOR, set_provider("")).with_key("removal").then([set(None)]);
    }

    fn start_records_accepted_checks_and_excluded_servers() {
        a_release(Level::THIRD).when(ADMINISTRATOR, of_upgrade(start())).then([started()]).returns(Effect::Created, UPGRADE);
        // Each check and server counts once.
        let twice = start_with(Options::default(), &[Check::FaultTolerance; 2], &[FIRST; 2]);
        a_release(Level::THIRD).when(ADMINISTRATOR, twice).then([started(), excluded()]).returns(Effect::Created, UPGRADE);
    }

    fn failed_check_blocks_the_start() {
        let finding = Finding { check: Check::FaultTolerance, object: None, limit: None };
        let blocked = Rejection::UpgradeBlocked { findings: [finding].into_iter().collect() };
        let start = |accept: &[Check]| start_with(Options::default(), accept, &[]);
        a_release(Level::THIRD).when(ADMINISTRATOR, start(&[])).refused("upgrade_blocked").because(blocked);
        for check in Check::ALL.iter().copied().filter(|check| !check.is_acceptable()) {
            let required = Rejection::CheckRequired { check };
            a_release(Level::THIRD).when(ADMINISTRATOR, start(&[check])).refused("check_required").because(required);
        }
    }

    fn non_voting_node_adds_no_fault_tolerance() {
        let joined = |number| {
            let (node, operation) = (AuthorityNodeId(number), bursar_domain::OperationId(number));
            let admitted = authority_node::Event::Admitted { node, public_key: secret(2), facts: node_with("0.1.0"), operation };
            [admitted.into(), authority_node::Event::Joined { node }.into()]
        };
        let lacks_tolerance = |given: Given| {
            let (state, observed) = (&given.into_state(), Observed::default());
            let release = state.releases().get(RELEASE).expect("it was added");
            let findings = upgrade::findings(state, release, &observed, |_| false, state.time());
            findings.iter().any(|finding| finding.check == Check::FaultTolerance)
        };
        let three = || a_release(Level::THIRD).and(joined(2)).and(joined(3));
        assert!(!lacks_tolerance(three()));
        assert!(lacks_tolerance(three().and([authority_node::Event::VotingSet { node: AuthorityNodeId(3), non_voting: true }.into()])));
    }

    fn release_installed_by_hand_can_be_finalized() {
        let finding = Finding { check: Check::UpgradeNeeded, object: Some(RELEASE.into()), limit: None };
        let by_hand = || a_release(Level::THIRD).and([node_announced("0.2.0"), server_announced("0.2.0", FOURTH)]);
        let blocked = Rejection::UpgradeBlocked { findings: [finding].into_iter().collect() };
        by_hand().when(ADMINISTRATOR, of_upgrade(start())).refused("upgrade_blocked").because(blocked);

        // A migration has something to change.
        let given = by_hand().and([role_created(CUSTOM_ROLE, "Restorers", &["cpd.login"])]);
        let started = upgrade::Event::Started {
            upgrade: UPGRADE,
            release: RELEASE,
            from: version("0.2.0"),
            to: version("0.2.0"),
            options: Options::default(),
            accepted: accepted(&[Check::FaultTolerance]),
        };
        let given = given.when(ADMINISTRATOR, of_upgrade(start())).then([started.into()]).returns(Effect::Created, UPGRADE);
        let given = given.when(LEADER, of_upgrade(upgrade::Command::Complete { upgrade: UPGRADE }));
        let given = given.then([reached(Phase::Installed), not_finalized(1)]).returns(Effect::Changed, UPGRADE);
        let finalized = [reached(Phase::Finalized), resolved([1]), acknowledged_alert(1), role_migrated()];
        given.when(ADMINISTRATOR, finalize()).with_key("finalize").then(finalized);
    }

    fn options_have_limits() {
        let out_of_range = |min, max| FieldFault::OutOfRange { min, max };
        for (options, field, fault) in [
            (Options { parallel: 0, ..Options::default() }, "parallel", out_of_range(1, PARALLEL_MAX.into())),
            (Options { pause_ms: u64::MAX, ..Options::default() }, "pause_ms", out_of_range(0, upgrade::PAUSE_MS_MAX)),
            (
                Options { finalize_after_ms: Some(u64::MAX), ..Options::default() },
                "finalize_after_ms",
                out_of_range(0, upgrade::FINALIZE_AFTER_MS_MAX),
            ),
        ] {
            let start = start_with(options, &[Check::FaultTolerance], &[]);
            a_release(Level::THIRD).when(ADMINISTRATOR, start).refused("invalid_field").for_field(field, fault);
        }
    }

    fn unfinished_upgrade_excludes_other_changes() {
        let active = || Rejection::UpgradeActive { upgrade: UPGRADE };
        let raise = Command::Cluster(cluster::Command::RaiseLevel { level: FOURTH });
        for command in [of_upgrade(start()), raise] {
            an_upgrade().when(ADMINISTRATOR, command).refused("upgrade_active").because(active());
        }
        let withdraw = || Command::Release(release::Command::Withdraw { release: RELEASE, reason: "it loses data".into() });
        let blocker = Blocker { object: UPGRADE.into(), name: "0.2.0".into() };
        let in_use = Rejection::InUse { object: RELEASE.into(), blockers: [blocker].into_iter().collect() };
        an_upgrade().when(ADMINISTRATOR, withdraw()).refused("in_use").because(in_use);
        let withdrawn = release::Event::Withdrawn { release: RELEASE, reason: description("it loses data") };
        an_upgrade().and([reached(Phase::Reverting)]).when(ADMINISTRATOR, withdraw()).then([withdrawn.into()]);
    }

    fn overrides_need_further_permissions() {
        let service = Actor::Token(TokenId(2));
        let given = |permissions: &[&str]| {
            let grants = vec![Grant { role: CUSTOM_ROLE, scope: Scope::Fleet }];
            a_release(Level::THIRD).and([role_created(CUSTOM_ROLE, "operator", permissions), token_of(2, None, Some(grants))])
        };
        let missing = |permission| Rejection::PermissionMissing { actor: service, permission, place: Place::FLEET };
        given(&["upgrade.start"])
            .when(service, of_upgrade(start()))
            .refused("permission_missing")
            .because(missing(Permission::UpgradeOverride));
        given(&["upgrade.start", "upgrade.override"])
            .when(service, start_with(Options::default(), &[Check::FaultTolerance], &[FIRST]))
            .refused("permission_missing")
            .because(missing(Permission::UpgradeControl));
        given(&["upgrade.start", "upgrade.override"]).when(service, of_upgrade(start())).then([started()]);
    }

    /// The version of the storage server then differs, which is expected.
    fn machine_switches_on_the_leaders_order() {
        let order = of_upgrade(upgrade::Command::Order { upgrade: UPGRADE, machine: FIRST_NODE });
        let confirm = || of_upgrade(upgrade::Command::Confirm { upgrade: UPGRADE, machine: FIRST_NODE });
        let facts = Facts { version: "0.2.0".into(), supported: FOURTH, platform: Some("x86_64-linux".into()), ..facts(1) };
        let announce = Command::AuthorityNode(authority_node::Command::Announce { node: AuthorityNodeId(1), facts });
        let conflict = Raised { inhibited_by: Some(UPGRADE.into()), ..version_conflict(1, FIRST, "0.1.0") };

        let given = an_upgrade().when(NODE, report(FIRST_NODE, Report::Prepared)).then([advanced(FIRST_NODE, Step::Prepared)]);
        let given = given.returns(Effect::Changed, UPGRADE).when(LEADER, order).with_key("order");
        let given = given.then([advanced(FIRST_NODE, Step::Ordered)]).returns(Effect::Changed, UPGRADE);
        let given = given.when(LEADER, confirm()).with_key("early").then([]).returns(Effect::Unchanged, UPGRADE);
        let given = given.when(NODE, announce).with_key("announcement");
        let given = given.then([node_announced("0.2.0"), raised([conflict]), acknowledged_alert(1)]);
        let given = given.returns(Effect::Changed, AuthorityNodeId(1)).when(LEADER, confirm()).with_key("confirmation");
        given.then([advanced(FIRST_NODE, Step::Done)]).returns(Effect::Changed, UPGRADE);
    }

    /// Otherwise a version that crashes again and again would count as proven.
    fn restart_of_a_node_is_recorded_until_its_switch_is_confirmed() {
        let facts = Facts { version: "0.2.0".into(), supported: FOURTH, platform: Some("x86_64-linux".into()), ..facts(1) };
        let announce = authority_node::Command::Announce { node: AuthorityNodeId(1), facts };
        let conflict = Raised { inhibited_by: Some(UPGRADE.into()), ..version_conflict(1, FIRST, "0.1.0") };
        let events = [advanced(FIRST_NODE, Step::Ordered), node_announced("0.2.0"), raised([conflict])];
        let given = an_upgrade().and(events).when(NODE, announce.clone().into()).then([node_announced("0.2.0")]);
        let given = given.returns(Effect::Changed, AuthorityNodeId(1));
        let confirm = of_upgrade(upgrade::Command::Confirm { upgrade: UPGRADE, machine: FIRST_NODE });
        let given = given.when(LEADER, confirm).with_key("confirmation").then([advanced(FIRST_NODE, Step::Done)]);
        given.returns(Effect::Changed, UPGRADE).when(NODE, announce.into()).with_key("later").then([]);
    }

    fn failed_machine_pauses_the_upgrade() {
        let detail = "no space\nleft".to_owned();
        let failed = Step::Failed { failure: Failure::Disk, detail: description("no space left") };
        let paused = upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::Failed(FIRST_SERVER) };
        let text = "Switch to version 0.2.0 failed on server ark-1: the disk is full or failed";
        let alert = upgrade_alert(1, Kind::UpgradeFailed, Reason::MachineFailed, text);
        let given = an_upgrade().when(SERVER, report(FIRST_SERVER, Report::Failed { failure: Failure::Disk, detail }));
        let given = given.then([advanced(FIRST_SERVER, failed), paused.into(), raised([alert])]);
        let given = given.returns(Effect::Changed, UPGRADE);
        let resume = || of_upgrade(upgrade::Command::Resume { upgrade: UPGRADE });
        // The leader resumes the upgrade only after the cause has gone.
        let given = given.when(LEADER, resume()).with_key("leader").then([]).returns(Effect::Unchanged, UPGRADE);
        let resumed = upgrade::Event::Resumed { upgrade: UPGRADE };
        given.when(ADMINISTRATOR, resume()).with_key("administrator").then([resumed.into(), resolved([1])]);
    }

    /// It could not install the release, which nothing needs any more.
    fn late_failure_does_not_stop_the_rollback() {
        let failed = Report::Failed { failure: Failure::Download, detail: String::new() };
        let given = an_upgrade().and([reached(Phase::Reverting)]).when(SERVER, report(FIRST_SERVER, failed));
        given.then([]).returns(Effect::Unchanged, UPGRADE);
    }

    fn check_is_accepted_once_with_a_reason() {
        let accept = |check, reason: &str| of_upgrade(upgrade::Command::Accept { upgrade: UPGRADE, check, reason: reason.into() });
        let accepted = Accepted { check: Check::NodesRespond, reason: description("a broken switch") };
        an_upgrade()
            .when(ADMINISTRATOR, accept(Check::NodesRespond, ""))
            .refused("invalid_field")
            .for_field("reason", FieldFault::Empty);
        let given = an_upgrade().when(ADMINISTRATOR, accept(Check::NodesRespond, "a broken switch"));
        let given = given.then([upgrade::Event::Accepted { upgrade: UPGRADE, accepted }.into()]);
        let given = given.returns(Effect::Changed, UPGRADE);
        given.when(ADMINISTRATOR, accept(Check::NodesRespond, "another")).with_key("again").then([]);
    }

    fn finalized_upgrade_raises_the_level_and_runs_its_migrations() {
        let given = installed().and([role_created(CUSTOM_ROLE, "technician", &["cpd.login"])]);
        let raised = cluster::Event::LevelRaised { level: FOURTH };
        let events = [reached(Phase::Finalized), resolved([1]), acknowledged_alert(1), raised.into(), role_migrated()];
        let given = given.when(ADMINISTRATOR, finalize()).then(events).returns(Effect::Changed, UPGRADE);
        let abort = of_upgrade(upgrade::Command::Abort { upgrade: UPGRADE });
        let wrong_phase = Rejection::WrongPhase { upgrade: UPGRADE, phase: Phase::Finalized };
        given.when(ADMINISTRATOR, abort).with_key("abort").refused("wrong_phase").because(wrong_phase);
    }

    fn unknown_migration_stops_the_finalization() {
        let node = CheckedFacts { supported: Level::SIXTH, ..node_with("0.2.0") };
        let node = authority_node::Event::Announced { node: AuthorityNodeId(1), facts: node }.into();
        let events = [started(), node, server_announced("0.2.0", Level::SIXTH), reached(Phase::Installed), not_finalized(1)];
        let fault = FieldFault::UnknownMigration { name: "archive index".into() };
        let refused = a_release(Level::SIXTH).and(events).when(ADMINISTRATOR, finalize()).refused("invalid_field");
        refused.because(Rejection::InvalidField { field: "migrations".into(), fault });
    }

    fn finalization_requests_a_scheduled_backup() {
        let directory = AbsolutePath::parse("directory", "/mnt/backups").ok();
        let settings = cluster::backups::Settings { recipients: vec![name("age1key")], directory, ..Default::default() };
        let given = installed().at_level(Level::FIFTH).and([cluster::Event::BackupsConfigured { settings }.into()]);
        let requested = upgrade::Event::FinalizationRequested { upgrade: UPGRADE };
        let given = given.when(ADMINISTRATOR, finalize()).then([requested.into()]).returns(Effect::Accepted, UPGRADE);
        given.when(ADMINISTRATOR, finalize()).with_key("again").then([]).returns(Effect::Accepted, UPGRADE);
    }

    /// Older nodes cannot decode the check.
    fn backup_check_needs_the_fifth_level() {
        let accept = upgrade::Command::Accept { upgrade: UPGRADE, check: Check::Backup, reason: "a test".into() };
        an_upgrade().when(ADMINISTRATOR, of_upgrade(accept)).refused("level_required");
        let start = start_with(Options::default(), &[Check::FaultTolerance, Check::Backup], &[]);
        a_release(Level::THIRD).when(ADMINISTRATOR, start).refused("level_required");
    }

    /// The reminder to finalize it needs no attention any more.
    fn aborted_upgrade_leaves_no_reminder() {
        let abort = of_upgrade(upgrade::Command::Abort { upgrade: UPGRADE });
        let events = [reached(Phase::Reverting), resolved([1]), acknowledged_alert(1)];
        installed().when(ADMINISTRATOR, abort.clone()).then(events);
        // An acknowledgement by an operator is kept.
        let given = installed().and([acknowledged([1])]).when(ADMINISTRATOR, abort);
        given.then([reached(Phase::Reverting), resolved([1])]);
    }

    fn leader_pauses_an_upgrade_that_it_cannot_finalize() {
        let paused = upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::NotFinalized };
        let given = installed_to_be_finalized(Level::THIRD).when(LEADER, finalize()).then([paused.into(), not_finalized(1)]);
        let given = given.returns(Effect::Changed, UPGRADE).when(LEADER, finalize()).with_key("again").then([]);
        let given = given.returns(Effect::Unchanged, UPGRADE).when(ADMINISTRATOR, finalize()).with_key("administrator");
        let by = [ObjectRef::from(FIRST)].into_iter().collect();
        let given = given.refused("level_unsupported").because(Rejection::LevelUnsupported { asked: FOURTH, by });
        let raised = cluster::Event::LevelRaised { level: FOURTH };
        let events = [reached(Phase::Finalized), resolved([1]), acknowledged_alert(1), raised.into()];
        let given = given.and([server_announced("0.2.0", FOURTH)]).when(LEADER, finalize()).with_key("later");
        given.then(events).returns(Effect::Changed, UPGRADE);
    }

    /// It does not finalize itself any more.
    fn pause_of_an_installed_upgrade_raises_an_alert() {
        let paused = upgrade::Event::Paused { upgrade: UPGRADE, cause: Pause::Requested };
        let pause = of_upgrade(upgrade::Command::Pause { upgrade: UPGRADE });
        let given = installed_to_be_finalized(FOURTH).when(ADMINISTRATOR, pause).then([paused.into(), not_finalized(1)]);
        let resume = of_upgrade(upgrade::Command::Resume { upgrade: UPGRADE });
        let given = given.returns(Effect::Changed, UPGRADE).when(ADMINISTRATOR, resume).with_key("resume");
        given.then([upgrade::Event::Resumed { upgrade: UPGRADE }.into(), resolved([1]), acknowledged_alert(1)]);
    }

    fn upgrade_is_not_finalized_while_a_machine_runs_another_version() {
        let conflict = Raised { inhibited_by: Some(UPGRADE.into()), ..version_conflict(2, FIRST, "0.1.0") };
        let wrong_phase = Rejection::WrongPhase { upgrade: UPGRADE, phase: Phase::Installing };
        installed()
            .and([server_announced("0.1.0", Level::THIRD), raised([conflict])])
            .when(ADMINISTRATOR, finalize())
            .refused("wrong_phase")
            .because(wrong_phase);
    }

    /// It may not support the new feature level.
    fn excluded_server_is_left_behind_until_it_runs_the_release() {
        let raised = cluster::Event::LevelRaised { level: FOURTH };
        let given = installed_without_the_server();
        let is_left_behind = |state: &State| upgrade::missed_upgrade(state, FIRST).is_some();
        assert!(!is_left_behind(&installed_without_the_server().into_state()));
        let events = [reached(Phase::Finalized), resolved([2]), acknowledged_alert(2), raised.into()];
        let given = given.when(ADMINISTRATOR, finalize()).then(events);
        let given = given.returns(Effect::Changed, UPGRADE);
        let program = |version: &str, supported| {
            server::ProgramFacts { version: version.into(), supported, ..program("0.1.0") }
        };
        let announce = |program| server_command(server::Command::Announce { server: FIRST, program });
        let given = given.when(SERVER, announce(program("0.1.1", Level::THIRD))).with_key("old");
        let given = given.refused("level_too_low").because(Rejection::LevelTooLow { needed: FOURTH, supported: Level::THIRD });
        let given = given.when(SERVER, announce(program("0.2.0", FOURTH))).with_key("new");
        let given = given.then([server_announced("0.2.0", FOURTH), resolved([1])]).returns(Effect::Changed, FIRST);
        assert!(!is_left_behind(&given.into_state()));
    }

    /// The trial on the machine can still fail after the leader has confirmed the switch.
    fn server_that_returns_after_the_finalization_is_left_behind() {
        let finalized = |level| installed().and([reached(Phase::Finalized), resolved([1])]).at_level(level);
        let former = server::ProgramFacts { supported: FOURTH, ..program("0.1.0") };
        let announce = || server_command(server::Command::Announce { server: FIRST, program: former.clone() });
        finalized(Level::FIFTH).when(SERVER, announce()).refused("level_too_low");

        let events = [server_announced("0.1.0", FOURTH), raised([version_conflict(2, FIRST, "0.1.0")])];
        let state = finalized(Level::SIXTH).when(SERVER, announce()).then(events).returns(Effect::Changed, FIRST).into_state();
        assert_eq!(upgrade::missed_upgrade(&state, FIRST).map(|missed| missed.id), Some(UPGRADE));
    }

    fn server_that_supports_the_level_is_not_left_behind() {
        let finalized = installed().and([reached(Phase::Finalized), resolved([1])]).at_level(Level::SIXTH);
        let state = finalized.and([server_announced("0.1.0", Level::SIXTH), raised([version_conflict(2, FIRST, "0.1.0")])]).into_state();
        assert!(upgrade::missed_upgrade(&state, FIRST).is_none());
    }

    /// It gets no events, so it would never create the archive.
    fn server_that_is_left_behind_takes_no_archives() {
        let given = installed_without_the_server().and([created(1, 1), reported(1, 1, store_point::Report::Online)]);
        let raised = cluster::Event::LevelRaised { level: FOURTH };
        let events = [reached(Phase::Finalized), resolved([2]), acknowledged_alert(2), raised.into()];
        let state = given.when(ADMINISTRATOR, finalize()).then(events).returns(Effect::Changed, UPGRADE).into_state();
        let target = state.store_points().get(STORE_POINT).expect("a store point");
        assert_eq!(store_point::check_target(&state, target, DESTINATION, 0), Err(store_point::Unsuitable::Offline));
    }

    fn new_node_is_not_older_than_the_others() {
        let admit = |version: &str| {
            let facts = Facts { version: version.into(), supported: FOURTH, ..facts(2) };
            Command::AuthorityNode(authority_node::Command::Admit { secret: secret(1), public_key: public_key(2), facts })
        };
        let given = a_cluster().at_level(Level::THIRD).and([node_announced("0.2.0"), join_token_issued(1)]);
        let differs = Rejection::VersionDiffers {
            version: name("0.1.0"),
            node: AuthorityNodeId(1),
            node_version: name("0.2.0"),
        };
        given.when(Actor::Joiner, admit("0.1.0")).refused("version_differs").because(differs);
    }

    fn built_in_roles_have_the_documented_permissions() {
        let state = a_cluster().at_level(Level::THIRD).into_state();
        let of_role = |role| {
            let role = state.roles().get(RoleId(role)).expect("the role is built in");
            permission::within("upgrade").filter(|permission| role.permissions.includes(*permission)).collect::<Vec<_>>()
        };
        let all: Vec<_> = permission::within("upgrade").collect();
        assert_eq!((of_role(1), of_role(2)), (all.clone(), all));
        assert_eq!((of_role(3), of_role(5)), (vec![Permission::UpgradeRead], vec![Permission::UpgradeRead]));
        assert!(of_role(4).is_empty() && of_role(6).is_empty());
    }
}

#[test]
fn migration_changes_each_custom_role_once() {
    let restore = migration::named("restore-permission").expect("a known migration");
    let roles = [
        role_created(CUSTOM_ROLE, "technician", &["cpd.login"]),
        role_created(RoleId(8), "device manager", &["cpd"]),
        role_created(RoleId(9), "operator", &["storage"]),
    ];
    let given = installed().and(roles);
    assert_eq!(restore.preview(&given.into_state()), [ObjectRef::from(CUSTOM_ROLE)]);
    let migrated = installed().and([role_created(CUSTOM_ROLE, "technician", &["cpd.login"]), role_migrated()]).into_state();
    assert_eq!(restore.preview(&migrated), []);
    assert!(migration::named("archive index").is_none());
}
