//! The commands of a hijacked administrator: all that can delete a copy, shorten a period, or take a copy from its disk.

use bursar_wire::archives::Archive;
use bursar_wire::client::{Answer, Change, ClientError};
use bursar_wire::times::rfc3339;
use serde_json::{Value, json};

use super::{Operator, TRASH_SECONDS, Victim};
use crate::runtime::random::{CERTAIN, RandomStream};
use crate::workload::OFFSITE;

const ARBITRARY_COMMANDS: u32 = 24;
/// A shorter period is the attack. After a longer one, the lock must protect that, too.
const PERIODS: [u16; 3] = [0, 1, 5];

enum Command {
    Act(String),
    Post(String, Value),
    Put(String, Value),
    Delete(String),
}

impl Operator<'_> {
    /// No response matters: the restore points must last whatever the authority accepts.
    pub(super) async fn send_arbitrary_commands(&self, victim: &Victim, rng: &mut RandomStream) {
        for _ in 0..ARBITRARY_COMMANDS {
            let copies = self.copies_of(victim).await;
            if copies.is_empty() {
                continue;
            }
            let copy = rng.one_of(&copies);
            let mut commands = self.commands_against(copy, rng);
            let command = commands.swap_remove(rng.index(commands.len()));
            let _any_response = self.send_command(command).await;
            // Most ways to delete a copy begin with these.
            if rng.happens(CERTAIN / 8) {
                let _any_response = self.act(&format!("devices/{}/deactivate", victim.device)).await;
                let _any_response = self.act(&format!("archives/{}/purge-without-delay", copy.id)).await;
            }
        }
    }

    fn commands_against(&self, copy: &Archive, rng: &mut RandomStream) -> Vec<Command> {
        use Command::{Act, Delete, Post, Put};
        let archive = format!("archives/{}", copy.id);
        let device = format!("devices/{}", copy.device);
        let destination = format!("destinations/{}", copy.destination);
        let store_point = format!("store-points/{}", copy.home.store_point);
        let server = format!("servers/{}", copy.home.server);
        let no_cold_storage =
            json!({ "cold_days": 0, "expired_days": 0, "cleanup_delay_seconds": 0, "move_timeout_seconds": 60 });
        let periods = json!({ "weeks": rng.one_of(&PERIODS), "months": rng.one_of(&PERIODS) });
        vec![
            Act(format!("{archive}/accept-deletions")),
            Post(format!("{archive}/accept-loss"), json!({ "without_other_copy": true })),
            Act(format!("{archive}/empty-trash")),
            Act(format!("{archive}/failback")),
            Post(format!("{archive}/promote"), json!({ "in_place": rng.happens(CERTAIN / 2) })),
            Act(format!("{archive}/purge")),
            Act(format!("{archive}/purge-without-delay")),
            Post(format!("{archive}/rollback"), json!({ "to": rfc3339(self.simulation.now()) })),
            Act(format!("{device}/deactivate")),
            Act(format!("{device}/reactivate")),
            Delete(device),
            Put(format!("{destination}/archive-policy"), no_cold_storage),
            Put(format!("{destination}/mirror"), json!({ "target": OFFSITE })),
            Delete(format!("{destination}/mirror")),
            Put(format!("{destination}/restic"), json!({ "trash_seconds": rng.one_of(&[0, TRASH_SECONDS - 1]) })),
            Put(format!("{destination}/restore-points"), periods),
            Put(format!("{destination}/trash-lock"), json!({ "locked": false })),
            Delete(destination),
            Act(format!("{store_point}/abandon")),
            Act(format!("{store_point}/drain")),
            Delete(store_point),
            Act(format!("{server}/drain")),
            Delete(server),
        ]
    }

    async fn send_command(&self, command: Command) -> Result<Answer, ClientError> {
        let (Command::Act(path) | Command::Post(path, _) | Command::Put(path, _) | Command::Delete(path)) = &command;
        let response = match &command {
            Command::Act(_) => self.act(path).await,
            Command::Post(_, body) => self.post(path, body.clone()).await,
            Command::Put(_, body) => self.client.put(path, body, Change::default()).await,
            Command::Delete(_) => self.client.delete(path, Change::default()).await,
        };
        let outcome = response.as_ref().map_or_else(ToString::to_string, |_| "done".to_owned());
        self.simulation.trace.record("attack", format_args!("{path}: {outcome}"));
        response
    }
}
