//! restic backs up and prunes in a loop, while the fleet changes and fails.

use std::fs;

use bursar_wire::{
    moves::MoveStage,
    upgrades::{StartOptions, UpgradePhase},
};

use crate::support::{
    program::Background,
    restic::{Laptop, back_up_and_prune},
    until,
    upgrades::NEXT,
};

pub struct BusyLaptop {
    pub laptop: Laptop,
    process: Background,
    /// The indexes of the servers. The URL names the one that is not the home at first.
    home: usize,
    entry: usize,
}

impl BusyLaptop {
    pub async fn start(laptop: Laptop) -> Self {
        let (home, entry) = laptop.servers().await;
        let process = laptop.repeat(&laptop.through(entry, "laptop"), &back_up_and_prune(300_000));
        Self { laptop, process, home, entry }
    }

    /// Waits until a command has its lock, and so is about to read and write.
    async fn until_locked(&mut self) {
        let raw = self.laptop.raw(&self.laptop.through(self.entry, "laptop"));
        until("restic has a lock", async || {
            self.process.expect_running();
            raw.list("locks").await.pop()
        })
        .await;
    }

    pub async fn until_next_command(&mut self) {
        let done = || fs::read_to_string(self.laptop.path("done")).unwrap_or_default();
        let before = done();
        until("restic ends a command", async || {
            self.process.expect_running();
            (done() != before).then_some(())
        })
        .await;
    }

    pub async fn finish(mut self) -> Laptop {
        self.laptop.shell.output_of("touch stop");
        assert!(self.process.ended().await.success(), "{}", self.process.messages());
        self.laptop.assert_restores("laptop");
        self.laptop
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_prunes_continue_during_moves() {
    let mut busy = BusyLaptop::start(Laptop::with_backup().await).await;
    for _ in 0..2 {
        busy.until_locked().await;
        busy.laptop.move_away(MoveStage::Cleaned).await;
        busy.until_next_command().await;
    }
    busy.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_prunes_outlast_kills_of_the_home() {
    let mut busy = BusyLaptop::start(Laptop::with_backup().await).await;
    for _ in 0..2 {
        busy.until_locked().await;
        busy.laptop.vault.servers[busy.home].kill();
        busy.laptop.vault.servers[busy.home].start();
        busy.until_next_command().await;
    }
    busy.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_prunes_need_no_authority() {
    let mut busy = BusyLaptop::start(Laptop::with_backup().await).await;
    busy.until_locked().await;
    let vault = &mut busy.laptop.vault;
    vault.fleet.kill_all();
    // Afterwards, the credential is known only from the disk of the home, and the route only to the home itself.
    for server in &mut vault.servers {
        server.kill();
        server.start();
    }
    busy.until_next_command().await;
    busy.until_next_command().await;
    busy.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_prunes_continue_during_an_upgrade() {
    let mut laptop = Laptop::with_backup().await;
    let vault = &mut laptop.vault;
    vault.fleet.speed_up_upgrades(&vault.fleet.node(1).dir);
    vault.fleet.stop(1);
    vault.fleet.restart(1);
    for server in &mut vault.servers {
        vault.fleet.speed_up_upgrades(&server.dir);
        server.kill();
        server.start();
    }
    vault.fleet.wait_until_ready(1).await;
    vault.fleet.add_copy();

    let mut busy = BusyLaptop::start(laptop).await;
    let fleet = &busy.laptop.vault.fleet;
    fleet.until_phase(fleet.start_upgrade(NEXT, &StartOptions::default(), &[]).await, UpgradePhase::Installed).await;
    fleet.assert_all_run(NEXT).await;
    busy.until_next_command().await;
    busy.finish().await;
}
