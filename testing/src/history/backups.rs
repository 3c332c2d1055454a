//! Commands for backups, epochs and setup secrets.

use bursar_domain::{
    Actor, Command, Cursor, Duty, Epoch, Hash, Revision, ServerId, State,
    cluster::{self, backups::Change},
    upgrade::Machine,
};

use super::{History, SETUP_SECRET};

impl History {
    pub(super) fn backup_or_epoch(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let (schedule, node, epoch) = (Actor::Duty(Duty::Backup), self.node_id(state), Epoch::starting_at(self.now));
        let cursor = Cursor { revision: Revision(self.dice.below(2 * state.revision().0)), ..state.cursor() };
        let record = cluster::Command::RecordBackup { cursor, location: self.name(), verified: self.dice.chance(40) };
        let setup_secret = Hash::of(SETUP_SECRET);
        let (actor, command) = match self.dice.below(16) {
            0..=2 => (administrator, cluster::Command::ConfigureBackups { change: self.backup_settings() }),
            3..=4 => (administrator, record),
            5 => (schedule, record),
            6 => (schedule, cluster::Command::ReportBackupFailure { detail: self.name() }),
            7..=9 => (schedule, cluster::Command::CheckBackups),
            10 => (Actor::AuthorityNode(node), cluster::Command::IssueSetupSecret { setup_secret }),
            11 => {
                let report =
                    cluster::Command::ReportLostHistory { epoch, head: state.cursor(), server: ServerId(1), reached: cursor };
                (Actor::AuthorityNode(node), report)
            }
            12 => (Actor::Founder, cluster::Command::Recover { epoch, survivor: node, setup_secret: None }),
            13 => {
                let (machine, address, refused_address) = (Machine::AuthorityNode(node), self.name(), self.name());
                (Actor::AuthorityNode(node), cluster::Command::ReportClone { machine, address, refused_address })
            }
            14 => (administrator, cluster::Command::ReplaceLicenseKey { license_key: [self.dice.pick(&[1, 3]); 32] }),
            _ => {
                let node = self.facts_at(state.level());
                (Actor::Founder, cluster::Command::Restore { epoch, node, setup_secret: Some(setup_secret) })
            }
        };
        (actor, command.into())
    }

    fn backup_settings(&mut self) -> Change {
        let dice = &mut self.dice;
        Change {
            recipients: dice.perhaps(80, |dice| vec!["age1key".to_owned(); dice.within(0..4)]),
            directory: dice.perhaps(50, |dice| dice.pick(&["/mnt/backups", "", "backups"]).to_owned()),
            interval_seconds: dice.perhaps(70, |dice| dice.below(600)),
            keep: dice.perhaps(30, |dice| dice.below(10)),
            verify_interval_seconds: dice.perhaps(50, |dice| dice.below(3) * 600),
        }
    }
}
