//! A device with a restic repository in a destination with two servers.

mod raw;

use std::{fs, path::PathBuf};

use bursar_testing::scaled;
use bursar_wire::{archives::Archive, moves::MoveStage, repositories::Repository};

use super::{
    Fleet,
    archives::{Vault, read},
    installed,
    manual::Manual,
    program::Background,
    shell::Shell,
    storage::{StorageServer, alerts},
    until,
};

/// Each line of `done` is a command that has succeeded. restic 0.14 gives up if its first request finds no server, so only such
/// a command is repeated.
const LOOP: &str = r#"
. "$1/restic.env"
run() {
    until restic --no-cache --cacert "$RESTIC_CACERT" "$@" 2>errors; do
        grep -q 'unable to open config file.*\(connection re\|EOF\)' errors || { cat errors; exit 1; }
    done
    echo "$1" >>done
}
round=0
while [ ! -e stop ]; do
    round=$((round + 1))
    . ./round.sh
done
"#;

/// Writes `own.crt`, `own.key` and `own-ca.crt`.
pub const OWN_CERTIFICATE_FOR_LOCALHOST: &str = "
set -e; umask 077; new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
$new -subj /CN=Own -keyout ca.key -out own-ca.crt
$new -subj /CN=localhost -keyout own.key -out own.crt -CA own-ca.crt -CAkey ca.key \\
    -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE
";

/// A round for [`Laptop::repeat`].
pub fn back_up_and_prune(new_bytes: usize) -> String {
    format!("head -c {new_bytes} /dev/urandom >files/changing; run backup files; run forget --keep-last 1 --prune")
}

/// The device `laptop`. A *credential* is a directory with `restic.env`; the first one is `laptop`.
pub struct Laptop {
    pub vault: Vault,
    pub shell: Shell,
}

/// The `export` line for Debian's restic, or for a current one in the full tier.
pub fn restic_in_path() -> String {
    format!("export PATH=\"{}:$PATH\" RESTIC_PASSWORD=password", installed(scaled("restic", "current-restic")).display())
}

/// The command line of restic with a credential.
pub fn restic(credential: &str, arguments: &str) -> String {
    format!("sh -c '. {credential}/restic.env && exec restic --no-cache --cacert \"$RESTIC_CACERT\" {arguments}'")
}

impl Laptop {
    /// Its repository is empty.
    pub async fn new() -> Self {
        Self::in_vault(Vault::new(Fleet::single_node().await, 2, 1).await).await
    }

    pub async fn in_vault(vault: Vault) -> Self {
        let mut shell = Manual::of(&vault.fleet, &[]).shell;
        shell.export(&restic_in_path());
        shell.output_of("bursar device add laptop --destination 1 --out laptop");
        let laptop = Self { vault, shell };
        laptop.until_in_force().await;
        laptop
    }

    /// Its repository has one snapshot of the directory `files`.
    pub async fn with_backup() -> Self {
        let laptop = Self::new().await;
        laptop.make_first_backup();
        laptop
    }

    pub fn make_first_backup(&self) {
        self.shell.output_of("mkdir files && head -c 300000 /dev/urandom >files/first");
        self.restic("laptop", "init");
        self.restic("laptop", "backup files");
    }

    /// Repeats shell commands until the file `stop` exists. They have the number `$round`, and call restic as `run`.
    pub fn repeat(&self, credential: &str, round: &str) -> Background {
        fs::write(self.path("loop.sh"), LOOP).expect("the script");
        fs::write(self.path("round.sh"), round).expect("the script");
        self.shell.start(&format!("sh loop.sh {credential}"), "loop.log")
    }

    /// Restores a backup of the authority from before a move, and adds the credential `renewed`.
    pub async fn restore_authority_and_renew(&mut self) {
        self.vault.restore_authority().await;
        self.until_alert("devices_locked_out").await;
        self.vault.run(&format!("credential add laptop --out {}", self.path("renewed").display()));
        self.until_in_force().await;
    }

    /// The settings of a server for [`OWN_CERTIFICATE_FOR_LOCALHOST`].
    pub fn own_certificate_table(&self) -> String {
        format!("\n[device_certificate]\ncertificate_file = {:?}\nkey_file = {:?}\n", self.path("own.crt"), self.path("own.key"))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.vault.fleet.folder().join(name)
    }

    pub fn restic(&self, credential: &str, arguments: &str) -> String {
        self.shell.output_of(&restic(credential, arguments))
    }

    pub fn assert_restores(&self, credential: &str) {
        self.restic(credential, "check --read-data");
        self.restic(credential, "restore latest --target restored");
        self.shell.output_of("diff -r files restored/files && rm -r restored");
    }

    pub async fn until_in_force(&self) -> Archive {
        self.until_repository("the home has the credentials", |repository| !repository.pending).await
    }

    pub async fn until_repository(&self, what: &str, holds: impl Fn(&Repository) -> bool) -> Archive {
        until(what, async || {
            let archive: Archive = read(&self.vault.client, "archives/1").await;
            archive.repository.as_ref().is_some_and(&holds).then_some(archive)
        })
        .await
    }

    pub async fn until_alert(&self, kind: &str) {
        until(kind, async || alerts(&self.vault.fleet, Some(&format!("kind={kind}"))).await.pop()).await;
    }

    /// The indexes of the home and of the other server.
    pub async fn servers(&self) -> (usize, usize) {
        let home = self.until_in_force().await.home.server as usize - 1;
        (home, 1 - home)
    }

    pub async fn move_away(&self, stage: MoveStage) {
        let id = self.vault.start_move(1, 3 - self.until_in_force().await.home.store_point).await;
        self.vault.until_stage(id, stage).await;
    }

    /// A copy of a credential whose URL names the server with this index.
    pub fn through(&self, server: usize, credential: &str) -> String {
        let (copy, address) = (format!("{credential}-through-{server}"), self.vault.servers[server].transfer_address());
        self.shell.output_of(&format!("mkdir -p {copy} && sed 's|@[^/]*/|@{address}/|' {credential}/restic.env >{copy}/new"));
        // A client may be reading the file from an earlier call.
        self.shell.output_of(&format!("mv {copy}/new {copy}/restic.env"));
        copy
    }
}

impl StorageServer {
    pub fn transfer_address(&self) -> String {
        let settings: toml::Table =
            fs::read_to_string(self.dir.join("bursar.toml")).expect("the settings").parse().expect("TOML");
        settings["listen"]["transfer"].as_str().expect("an address").into()
    }
}
