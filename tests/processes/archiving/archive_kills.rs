//! Kills the machines of a move at each of its stages, while devices write.
//!
//! Devices keep a ticket until it is refused. If an archive ever had two homes, a write to the wrong one would be missing later.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bursar_testing::scaled;
use bursar_wire::{
    archives::{Archive, TicketAccess},
    client::{Change, Client},
    moves::{CreateMove, Move, MoveStage},
    query::ListQuery,
};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

use crate::support::{
    Fleet, TIMEOUT,
    archives::{Objects, Vault, assert_restorable, create_archive, fill, list, put, try_connect},
    measurement::setting,
    until,
};

const ARCHIVES: u64 = 3;
/// A device deletes its oldest object when it has more, so that moves stay short.
const WRITTEN_MAX: usize = 4;
const WRITE_INTERVAL: Duration = Duration::from_millis(40);
const STAGES: [MoveStage; 4] = [MoveStage::Planned, MoveStage::Copying, MoveStage::Verified, MoveStage::Switched];
const VICTIMS: [Victim; 4] = [Victim::Source, Victim::Target, Victim::Leader, Victim::All];

#[derive(Clone, Copy, Debug)]
enum Victim {
    Source,
    Target,
    Leader,
    All,
}

/// The objects whose put was acknowledged, and whose deletion was not requested.
#[derive(Clone, Default)]
struct Acknowledged(Arc<Mutex<BTreeMap<u64, Objects>>>);

impl Acknowledged {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Objects>> {
        self.0.lock().expect("no writer has panicked")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_kill_during_a_move_loses_a_write() {
    // The quick tier has each stage and each victim once, and the full tier all their combinations.
    kill_during_moves(cases().step_by(scaled(VICTIMS.len() + 1, 1)).collect()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; run by `make soak`"]
async fn five_hundred_kills_lose_no_write() {
    kill_during_moves(cases().cycle().take(setting("SOAK_KILLS", 500) as usize).collect()).await;
}

fn cases() -> impl Iterator<Item = (MoveStage, Victim)> + Clone {
    STAGES.into_iter().flat_map(|stage| VICTIMS.map(|victim| (stage, victim)))
}

async fn kill_during_moves(cases: Vec<(MoveStage, Victim)>) {
    let kills = cases.len();
    let mut vault = Vault::new(Fleet::start(), 2, 1).await;
    let acknowledged = Acknowledged::default();
    let mut devices = JoinSet::new();
    for number in 1..=ARCHIVES {
        let archive = create_archive(&vault.client, number).await.id;
        let objects = fill(&vault.client, archive, &[0, 1_000, 300_000]).await;
        acknowledged.lock().insert(archive, objects);
        devices.spawn(back_up(vault.fleet.client(), archive, acknowledged.clone()));
    }

    let mut last_move = 0;
    for (stage, victim) in cases {
        let leader = vault.fleet.leader().await;
        let (caught, newest) = move_until(&vault, stage, last_move).await;
        kill_and_restart(&mut vault, victim, &caught, leader);
        last_move = newest;
        assert_on_disk(&vault, &acknowledged).await;
    }

    assert!(devices.try_join_next().is_none(), "the devices still write");
    devices.shutdown().await;
    until("all moves end", async || list::<Move>(&vault.client, "moves", Some("active=true")).await.is_empty().then_some(()))
        .await;
    vault.until_only_homes_exist().await;
    let expected = acknowledged.lock().clone();
    for (archive, objects) in &expected {
        assert!(objects.len() > 3, "the device of archive {archive} has written");
        assert_restorable(&vault.client, *archive, objects).await;
    }
    let moves = list::<Move>(&vault.client, "moves", None).await;
    let ended: Vec<_> = moves.iter().filter_map(|row| Some((row.id, &row.end.as_ref()?.code))).collect();
    println!(
        "{kills} kills, {} moves, of which these failed: {ended:?}; newest objects: {:?}",
        moves.len(),
        expected.values().filter_map(|objects| objects.keys().next_back()).collect::<Vec<_>>()
    );
    // Only an overloaded machine keeps a server away for so long that it counts as offline.
    assert!(ended.iter().all(|(_, code)| code.ends_with("_unavailable")), "moves resume after a restart: {ended:?}");
}

/// Writes and deletes objects for ever.
async fn back_up(client: Client, archive: u64, acknowledged: Acknowledged) {
    let mut pace = interval(WRITE_INTERVAL);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut connection, mut written, mut number) = (None, Vec::new(), 0);
    loop {
        pace.tick().await;
        let Some(backup) = &mut connection else {
            connection = try_connect(&client, archive, TicketAccess::Backup).await;
            continue;
        };
        // A put that has failed is repeated, so that it leaves no object behind.
        match put(backup, &format!("w{number:08}"), 2_000).await {
            Ok(object) => {
                number += 1;
                written.push(object.name.clone());
                acknowledged.lock().entry(archive).or_default().insert(object.name.clone(), object);
            }
            // The ticket stays in use if only the connection has failed.
            Err(error) if error.code().is_none() => continue,
            Err(_refused) => {
                connection = None;
                continue;
            }
        }
        while written.len() > WRITTEN_MAX {
            acknowledged.lock().entry(archive).or_default().remove(&written[0]);
            if backup
                .delete(&written[0])
                .await
                .is_err_and(|error| error.code().is_none_or(|code| code.name() != "object_not_found"))
            {
                break;
            }
            written.remove(0);
        }
    }
}

/// Keeps all archives moving until a move after `last_move` is seen at a stage. Also returns the id of the newest move.
async fn move_until(vault: &Vault, stage: MoveStage, last_move: u64) -> (Move, u64) {
    let newest = ListQuery { sort: Some("-id".into()), limit: Some(2 * ARCHIVES as u32), ..ListQuery::default() };
    let search = async {
        loop {
            // Both lists are linearizable reads, which pace this loop.
            let Ok(moves) = vault.client.page::<Move>("moves", &newest).await else { continue };
            if let Some(caught) = moves.items.iter().find(|row| row.id > last_move && row.stage == stage) {
                return (caught.clone(), moves.items[0].id);
            }
            if moves.items.iter().filter(|row| row.stage.is_active()).count() == ARCHIVES as usize {
                continue;
            }
            let Ok(archives) = vault.client.page::<Archive>("archives", &ListQuery::default()).await else { continue };
            if let Some(idle) =
                archives.items.iter().filter(|archive| archive.moving.is_none()).min_by_key(|archive| &archive.changed.at)
            {
                let request = CreateMove { archive: idle.id, to: 3 - idle.home.store_point };
                // It is refused while a store point is not online.
                let created =
                    vault.client.post("moves", &request, Change::default()).await.and_then(|answer| answer.json::<Move>());
                if let Some(created) = created.ok().filter(|created| created.stage == stage) {
                    return (created.clone(), created.id);
                }
            }
        }
    };
    tokio::time::timeout(TIMEOUT, search).await.unwrap_or_else(|_| panic!("no move reaches the stage {stage:?}"))
}

fn kill_and_restart(vault: &mut Vault, victim: Victim, caught: &Move, leader: u64) {
    let (servers, nodes) = match victim {
        Victim::Source => (vec![caught.from.server], Vec::new()),
        Victim::Target => (vec![caught.to.server], Vec::new()),
        Victim::Leader => (Vec::new(), vec![leader]),
        Victim::All => (vec![1, 2], vault.fleet.ids()),
    };
    let mut servers: Vec<_> = vault.servers.iter_mut().filter(|server| servers.contains(&server.id)).collect();
    servers.iter_mut().for_each(|server| server.kill());
    nodes.iter().for_each(|node| vault.fleet.kill(*node));
    nodes.iter().for_each(|node| vault.fleet.restart(*node));
    servers.iter_mut().for_each(|server| server.start());
}

/// Asserts that each archive has a home with the files of all acknowledged objects.
async fn assert_on_disk(vault: &Vault, acknowledged: &Acknowledged) {
    let homes = async || {
        let page =
            until("the archives are listed", async || vault.client.page::<Archive>("archives", &ListQuery::default()).await.ok());
        page.await.items.iter().map(|archive| (archive.id, vault.directory_of(archive))).collect::<BTreeMap<_, _>>()
    };
    let expected = acknowledged.lock().clone();
    let before = homes().await;
    assert!(before.keys().eq(expected.keys()), "{before:?}");
    let objects = expected.iter().flat_map(|(archive, objects)| objects.keys().map(move |name| (archive, name)));
    let missing: Vec<_> = objects.filter(|(archive, name)| !before[archive].join(format!("object.{name}")).exists()).collect();
    // Meanwhile, the archive can have moved, or the device can have deleted the object.
    let after = homes().await;
    for (archive, name) in missing {
        let is_lost = after[archive] == before[archive] && acknowledged.lock()[archive].contains_key(name);
        assert!(!is_lost, "{name} is missing in {}", before[archive].display());
    }
}
