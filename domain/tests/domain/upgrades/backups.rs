//! The backups that an upgrade needs.

use bursar_domain::{
    Cursor, Effect, Epoch, Rejection,
    cluster::{self, backups::Change},
    upgrade::awaits_backup,
};

use super::*;

const SCHEDULE: Actor = Actor::Duty(Duty::Backup);
const FINALIZE: upgrade::Command = upgrade::Command::Finalize { upgrade: UPGRADE };

impl Fleet {
    /// A fleet with an installed upgrade that has not accepted the check `backup`, and the cursor from before the installation.
    fn installed_with_backup(options: Options) -> (Self, Cursor) {
        let mut fleet = Self::new(1, &[]);
        fleet.record_backup(ADMINISTRATOR, fleet.state().cursor(), false);
        fleet.must(ADMINISTRATOR, fleet.start_needing_backup(options));
        fleet.announce(node(1), LATEST);
        let before = fleet.state().cursor();
        fleet.lead(upgrade::Command::Complete { upgrade: UPGRADE });
        (fleet, before)
    }

    /// A fleet whose upgrade waits for a scheduled backup, and the cursor from before the request.
    fn finalizing() -> (Self, Cursor) {
        let (mut fleet, _) = Self::installed_with_backup(Options::default());
        fleet.schedule_backups();
        let before = fleet.state().cursor();
        assert_eq!(fleet.put(ADMINISTRATOR, FINALIZE.into()).outcome.map(|reply| reply.effect), Ok(Effect::Accepted));
        (fleet, before)
    }

    fn start_needing_backup(&self, options: Options) -> Command {
        let mut start = self.start(ReleaseId(1), options, Vec::new());
        let Command::Upgrade(upgrade::Command::Start { accept, .. }) = &mut start else { panic!("expected a start") };
        accept.retain(|(check, _)| *check != Check::Backup);
        start
    }

    fn record_backup(&mut self, actor: Actor, cursor: Cursor, verified: bool) {
        self.must(actor, cluster::Command::RecordBackup { cursor, location: "a file".into(), verified }.into());
    }

    fn schedule_backups(&mut self) {
        let (recipients, directory) = (Some(vec!["age1key".into()]), Some("/mnt/backups".into()));
        self.must(
            ADMINISTRATOR,
            cluster::Command::ConfigureBackups { change: Change { recipients, directory, ..Change::default() } }.into(),
        );
    }

    fn assert_needs_backup(&mut self, command: Command) {
        let rejection: Rejection = self.put(ADMINISTRATOR, command).outcome.expect_err("a backup is missing");
        assert_eq!(rejection.remedy(), Check::Backup.remedy(), "{rejection}");
    }
}

#[test]
fn start_needs_a_recent_backup() {
    let mut fleet = Fleet::new(1, &[]);
    fleet.assert_needs_backup(fleet.start_needing_backup(Options::default()));
    fleet.record_backup(ADMINISTRATOR, fleet.state().cursor(), false);
    fleet.now = fleet.now.plus_ms(48 * 60 * MINUTE_MS);
    fleet.assert_needs_backup(fleet.start_needing_backup(Options::default()));
}

#[test]
fn finalization_needs_a_verified_backup_of_the_installation() {
    let (mut fleet, before) = Fleet::installed_with_backup(Options::default());
    assert_eq!(fleet.waits(), waiting_itself(WaitReason::BackupMissing));
    for (cursor, verified) in [(before, true), (fleet.state().cursor(), false)] {
        fleet.record_backup(ADMINISTRATOR, cursor, verified);
        fleet.assert_needs_backup(FINALIZE.into());
    }
    fleet.record_backup(ADMINISTRATOR, fleet.state().cursor(), true);
    fleet.administer(FINALIZE);
    assert_eq!(fleet.phase(), Phase::Finalized);
}

#[test]
fn automatic_finalization_pauses_until_the_check_is_accepted() {
    let (mut fleet, _) = Fleet::installed_with_backup(Options { finalize_after_ms: Some(0), ..Options::default() });
    fleet.lead(FINALIZE);
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::BackupMissing)));
    fleet.accept(Check::Backup);
    assert_eq!(fleet.plan(), propose(FINALIZE));
}

#[test]
fn leader_finalizes_after_a_fresh_backup() {
    let (mut fleet, before) = Fleet::finalizing();
    fleet.record_backup(SCHEDULE, before, true);
    assert!(awaits_backup(fleet.state()));
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::Finalizing)));
    fleet.must(SCHEDULE, cluster::Command::ReportBackupFailure { detail: "the disk is full".into() }.into());
    assert!(awaits_backup(fleet.state()));
    assert_eq!((fleet.plan(), fleet.waits()), (None, waiting_itself(WaitReason::BackupMissing)));
    fleet.record_backup(SCHEDULE, fleet.state().cursor(), true);
    assert_eq!((awaits_backup(fleet.state()), fleet.plan()), (false, propose(FINALIZE)));
    fleet.lead(FINALIZE);
    assert_eq!(fleet.phase(), Phase::Finalized);
}

#[test]
fn pause_and_new_epoch_cancel_the_finalization() {
    let recover = cluster::Command::Recover { epoch: Epoch(7), survivor: AuthorityNodeId(1), setup_secret: None };
    for (actor, command) in
        [(ADMINISTRATOR, upgrade::Command::Pause { upgrade: UPGRADE }.into()), (Actor::Founder, recover.into())]
    {
        let (mut fleet, _) = Fleet::finalizing();
        fleet.must(actor, command);
        assert!(!awaits_backup(fleet.state()));
        fleet.record_backup(SCHEDULE, fleet.state().cursor(), true);
        assert_eq!(fleet.plan(), None);
    }
}

#[test]
fn new_epoch_stops_an_automatic_finalization() {
    let (mut fleet, _) = Fleet::installed_with_backup(Options { finalize_after_ms: Some(0), ..Options::default() });
    fleet.schedule_backups();
    fleet.lead(FINALIZE);
    let reminder = fleet.state().alerts().find(&(bursar_domain::alert::Kind::UpgradeInstalled, UPGRADE.into()));
    assert!(awaits_backup(fleet.state()) && reminder.is_some_and(|alert| alert.is_firing()));
    let recover = cluster::Command::Recover { epoch: Epoch(7), survivor: AuthorityNodeId(1), setup_secret: None };
    fleet.must(Actor::Founder, recover.into());
    assert_eq!(fleet.plan(), None);
}
