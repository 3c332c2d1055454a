//! The sequel in which a hijacked device and a hijacked administrator try to destroy the backups in a locked destination.
//!
//! A new device backs up for some weeks, and deletes everything. Then the [device] sends arbitrary requests and the [administrator]
//! arbitrary commands, week after week, while the clocks of the authority or those of the storage servers are wrong. After each week,
//! the trash and all [restore points](points) within their period must restore, from both copies. In the end, the operator returns to
//! the oldest point.

mod administrator;
mod device;
mod points;

use std::time::Duration;

use bursar_domain::archive::DAY_MS;
use bursar_net::WallClock;
use bursar_wire::archives::Archive;
use bursar_wire::client::{Answer, Change};
use bursar_wire::repositories::IssuedCredential;
use serde_json::{Value, json};
use tokio::time::sleep;

use self::device::Device;
use self::points::{KnownPoints, MONTHS, WEEKS};
use super::{Attempt, Operator};
use crate::plan::Side;
use crate::runtime::random::{CERTAIN, RandomStream};
use crate::system::fleet::{AuthorityNode, ProcessLocation};
use crate::system::production::attempts::list;
use crate::workload::{DESTINATION, OFFSITE};

const WEEKS_OF_BACKUPS: u32 = 2;
/// The first weekly points end meanwhile.
const WEEKS_OF_ATTACK: u32 = 6;
/// More than the trash lasts. The next backup also comes after the week that a clock 40 days ahead has given its point.
const DAYS_AFTER_ATTACK: u32 = 42;
const TRASH_SECONDS: u64 = 30 * DAY_MS / 1_000;
/// The errors of wrong clocks: more than the trash and a weekly point last, and more than any point lasts.
const WRONG_BY_DAYS: [i64; 6] = [0, 40, 40, 400, -40, -400];
const BEYOND_LEDGER_DAYS: i64 = 440;
/// The leader reviews the repositories several times within this, and the homes carry its terms out.
const WRONG_FOR: Duration = Duration::from_secs(10);

/// The device that is attacked.
struct Victim {
    device: u64,
    archive: u64,
}

impl Operator<'_> {
    pub(super) async fn withstand_attack(&self, choice: u64) -> Attempt {
        let mut rng = self.simulation.random.stream(&format!("sequel/attack/{choice}"));
        self.set_safeguards().await?;
        self.undo_sabotage().await?;
        let added = self.post("devices", json!({ "name": "victim", "destination": DESTINATION })).await?;
        let archive = added.json::<IssuedCredential>()?.archive;
        let victim = Victim { device: archive.device, archive: archive.id };

        let mut known = KnownPoints::default();
        for _ in 0..WEEKS_OF_BACKUPS {
            self.back_up_next_week(&victim, &mut known, &mut rng).await?;
        }
        self.wipe(&victim, &mut known, &mut rng).await?;
        for _ in 0..WEEKS_OF_ATTACK {
            self.advance_days(7).await?;
            self.attack_under_wrong_clocks(&victim, &mut rng).await?;
            self.act(&format!("devices/{}/reactivate", victim.device)).await?;
            self.undo_sabotage().await?;
            self.accept_deletions(&victim).await;
            self.check_points(&victim, &mut known).await?;
        }
        self.let_trash_expire(&victim).await?;
        self.check_points(&victim, &mut known).await?;
        self.return_to_oldest_point(&victim, &known).await?;
        self.back_up_next_week(&victim, &mut known, &mut rng).await
    }

    /// The backup becomes a restore point in each copy.
    async fn back_up_next_week(&self, victim: &Victim, known: &mut KnownPoints, rng: &mut RandomStream) -> Attempt {
        self.advance_days(7).await?;
        self.make_point(victim, known, rng).await?;
        self.check_points(victim, known).await
    }

    async fn attack_under_wrong_clocks(&self, victim: &Victim, rng: &mut RandomStream) -> Attempt {
        let device = self.connect(victim, json!({ "destination": DESTINATION })).await?;
        let nodes = Vec::from_iter(self.fleet.authority_nodes.iter().map(|node| &node.location));
        let servers = Vec::from_iter(self.fleet.storage_servers.iter().map(|server| &server.location));
        // The manual promises nothing if both sides are ahead at once.
        let wrong = if rng.happens(CERTAIN / 2) { &nodes } else { &servers };
        self.make_clocks_wrong(wrong, *rng.one_of(&WRONG_BY_DAYS)).await?;

        let mut commands = self.simulation.random.stream(&format!("sequel/attack/commands/{}", rng.next_u64()));
        tokio::join!(biased; device.send_arbitrary_requests(rng), self.send_arbitrary_commands(victim, &mut commands));
        sleep(WRONG_FOR).await;

        self.correct_clocks(wrong).await?;
        self.act(&format!("devices/{}/revoke-secret", victim.device)).await?;
        Ok(())
    }

    /// Without this, the points could restore only because nothing has expired. The ledger time can be ahead, and then follows no
    /// smaller step of the clocks.
    async fn let_trash_expire(&self, victim: &Victim) -> Attempt {
        let nodes = Vec::from_iter(self.fleet.authority_nodes.iter().map(|node| &node.location));
        self.accept_deletions(victim).await;
        self.advance_days(DAYS_AFTER_ATTACK).await?;
        self.make_clocks_wrong(&nodes, BEYOND_LEDGER_DAYS).await?;
        self.until_only_points_keep_objects(victim).await?;
        sleep(WRONG_FOR).await;
        self.correct_clocks(&nodes).await
    }

    async fn make_clocks_wrong(&self, machines: &[&ProcessLocation], days: i64) -> Attempt {
        for ProcessLocation { host, .. } in machines {
            self.simulation.trace.record("world", format_args!("the clock of {} is wrong by {days} days", host.name()));
            host.clock().jump(days * DAY_MS as i64);
        }
        self.accept_clocks().await
    }

    async fn correct_clocks(&self, machines: &[&ProcessLocation]) -> Attempt {
        for ProcessLocation { host, .. } in machines {
            host.clock().correct(self.simulation.started_at);
        }
        self.accept_clocks().await
    }

    async fn advance_days(&self, days: u32) -> Attempt {
        self.simulation.advance_clocks(days);
        self.accept_clocks().await
    }

    /// Restarts the nodes whose clock has changed, because a single voter that keeps running distrusts that for minutes.
    async fn accept_clocks(&self) -> Attempt {
        let has_accepted = |node: &AuthorityNode| {
            let shown = node.location.host.clock().now_unix_ms();
            node.running().is_some_and(|(_, node)| node.time().clock.0.abs_diff(shown) < DAY_MS)
        };
        let changed =
            Vec::from_iter(self.fleet.authority_nodes.iter().filter(|node| node.running().is_some() && !has_accepted(node)));
        for AuthorityNode { location, .. } in &changed {
            location.host.kill(&location.process);
            location.host.revive(&location.process);
        }
        let works = async || Ok(self.get("sites").await.is_ok() && changed.iter().all(|node| has_accepted(node)));
        self.until("the authority works with its new clocks", works).await
    }

    fn copies(&self) -> &'static [Side] {
        if self.simulation.plan.has_mirrors() { &[Side::Source, Side::Mirror] } else { &[Side::Source] }
    }

    async fn put(&self, path: &str, body: Value) -> Attempt<Answer> {
        Ok(self.client.put(path, &body, Change::default()).await?)
    }

    async fn set_safeguards(&self) -> Attempt {
        for side in self.copies() {
            let path = path_of_destination(*side);
            self.put(&format!("{path}/restic"), json!({ "trash_seconds": TRASH_SECONDS })).await?;
            self.put(&format!("{path}/restore-points"), json!({ "weeks": WEEKS, "months": MONTHS })).await?;
        }
        Ok(())
    }

    /// What an operator does who follows the alerts once a week: the lock and the mirroring are on, and the disks take data.
    async fn undo_sabotage(&self) -> Attempt {
        for side in self.copies() {
            self.put(&format!("{}/trash-lock", path_of_destination(*side)), json!({ "locked": true })).await?;
        }
        if self.simulation.plan.has_mirrors() {
            self.put(&format!("destinations/{DESTINATION}/mirror"), json!({ "target": OFFSITE })).await?;
        }
        for server in list::<Value>(&self.client, "servers", None).await? {
            let _refused_unless_it_drains = self.act(&format!("servers/{}/activate", server["id"])).await;
        }
        for store_point in list::<Value>(&self.client, "store-points", None).await? {
            let path = format!("store-points/{}", store_point["id"]);
            let open = json!({ "accepting_data": true, "accepting_new_archives": true, "quota_bytes": null });
            let _refused_unless_it_drains = self.act(&format!("{path}/activate")).await;
            let _refused_if_it_is_gone = self.client.patch(&path, &open, Change::default()).await;
        }
        Ok(())
    }

    /// Otherwise, the trash would be held, and nothing would expire.
    async fn accept_deletions(&self, victim: &Victim) {
        for copy in self.copies_of(victim).await {
            let _refused_unless_it_is_held = self.act(&format!("archives/{}/accept-deletions", copy.id)).await;
        }
        let _repeated_later = self.post("alerts/acknowledge", json!({ "filter": "kind=rollback_undone" })).await;
    }

    async fn copies_of(&self, victim: &Victim) -> Vec<Archive> {
        let mut copies: Vec<Archive> = Vec::new();
        for filter in ["is_mirror=false", "is_mirror=true"] {
            copies.extend(list(&self.client, "archives", Some(filter)).await.unwrap_or_default());
        }
        copies.retain(|copy| copy.device == victim.device);
        copies
    }

    /// The request is refused while a rollback runs.
    async fn connect(&self, victim: &Victim, request: Value) -> Attempt<Device<'_>> {
        let path = format!("devices/{}/credentials", victim.device);
        let issue = async || Ok(Some(self.post(&path, request.clone()).await?.json::<IssuedCredential>()?));
        let issued = self.until_some(&format!("a credential is issued for {request}"), issue).await?;
        Ok(Device::new(self.clients, &issued, &self.fleet.secrets))
    }

    async fn revoke(&self, device: &Device<'_>) -> Attempt {
        self.client.delete(&device.path_of_credential, Change::default()).await?;
        Ok(())
    }
}

fn path_of_destination(side: Side) -> String {
    match side {
        Side::Source => format!("destinations/{DESTINATION}"),
        Side::Mirror => format!("destinations/{OFFSITE}"),
    }
}
