//! Debian's restic backs up to a destination with two servers.

use bursar_wire::{archives::Archive, moves::MoveStage};

use crate::support::{
    Fleet,
    archives::{Vault, read},
    installed,
    shell::Shell,
    until,
};

/// The device `laptop`, whose repository has one snapshot of the directory `files`.
struct Laptop {
    vault: Vault,
    shell: Shell,
}

impl Laptop {
    async fn with_backup() -> Self {
        let vault = Vault::new(Fleet::single_node().await, 2, 1).await;
        let mut shell = Shell::in_folder(vault.fleet.folder());
        shell.export(&format!("export PATH=\"{}:$PATH\" RESTIC_PASSWORD=password", installed("restic").display()));
        shell.output_of(&format!("bursar login --url {} --token-file token", vault.fleet.node(1).api));
        shell.output_of("bursar device add laptop --destination 1 --out laptop");
        let laptop = Self { vault, shell };
        laptop.until_in_force().await;
        laptop.shell.output_of("mkdir files && head -c 300000 /dev/urandom >files/first");
        laptop.restic("laptop", "init");
        laptop.restic("laptop", "backup files");
        laptop
    }

    async fn until_in_force(&self) -> Archive {
        until("the home has the credentials", async || {
            let archive: Archive = read(&self.vault.client, "archives/1").await;
            archive.repository.as_ref().is_some_and(|repository| !repository.pending).then_some(archive)
        })
        .await
    }

    fn command(credential: &str, arguments: &str) -> String {
        format!(". {credential}/restic.env && timeout 40 restic --no-cache --cacert \"$RESTIC_CACERT\" {arguments}")
    }

    fn restic(&self, credential: &str, arguments: &str) {
        self.shell.output_of(&Self::command(credential, arguments));
    }

    fn assert_restores(&self, credential: &str) {
        self.restic(credential, "check --read-data");
        self.restic(credential, "restore latest --target restored");
        self.shell.output_of("diff -r files restored/files");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn url_outlives_a_move_and_the_authority() {
    let mut laptop = Laptop::with_backup().await;
    let other = 3 - laptop.until_in_force().await.home.store_point;
    let id = laptop.vault.start_move(1, other).await;
    laptop.shell.output_of("head -c 300000 /dev/urandom >files/second");
    laptop.restic("laptop", "backup files");
    laptop.vault.until_stage(id, MoveStage::Cleaned).await;
    laptop.until_in_force().await;

    laptop.vault.fleet.kill_all();
    laptop.restic("laptop", "forget --keep-last 1 --prune");
    laptop.assert_restores("laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn rollback_undoes_the_deletion_of_everything() {
    let laptop = Laptop::with_backup().await;
    let before = laptop.shell.output_of("date -u +%Y-%m-%dT%H:%M:%S.%3NZ");
    laptop.restic("laptop", "forget latest --prune");
    until("the trash is held", async || laptop.until_in_force().await.repository?.trash_held.then_some(())).await;

    for command in ["accept-deletions laptop", "empty-trash laptop", "quota laptop 1GB"] {
        laptop.shell.output_of(&format!("bursar archive {command} --dry-run"));
    }
    laptop.shell.output_of(&format!("bursar archive rollback 1 --to {} --yes --wait", before.trim()));
    assert!(!laptop.shell.run(&Laptop::command("laptop", "snapshots")).status.success(), "the credential is revoked");
    laptop.shell.output_of("bursar credential add laptop --out renewed");
    let archive = laptop.until_in_force().await;
    laptop.assert_restores("renewed");

    let copy = laptop.vault.directory_of(&archive);
    laptop.shell.output_of(&format!("bursar archive export {} --out plain && restic -r plain check --read-data", copy.display()));
}
