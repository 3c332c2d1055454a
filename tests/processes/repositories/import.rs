//! `bursar archive import`, with repositories that restic has written.

use bursar_testing::scaled;
use bursar_wire::{moves::MoveStage, repositories::CredentialList};
use rustix::process::Signal;

use crate::support::{
    archives::read,
    mirrors::file_names,
    restic::{Laptop, restic},
    until,
};

const IMPORT: &str = "bursar archive import laptop --from source";

/// A device with an empty archive, and its former repository in `source`.
async fn laptop_with_source() -> Laptop {
    let laptop = Laptop::new().await;
    laptop.shell.output_of("mkdir files && head -c 300000 /dev/urandom >files/first");
    laptop.shell.output_of("restic --no-cache -r source init && restic --no-cache -r source backup files");
    laptop
}

async fn valid_credentials(laptop: &Laptop) -> usize {
    read::<CredentialList>(&laptop.vault.client, "archives/1/credentials").await.items.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn import_yields_the_same_files_after_a_kill_and_a_move() {
    let laptop = laptop_with_source().await;
    // Packs that no index lists, as after an interrupted backup. They make the import last.
    let write = "d = str(n).encode(); id = hashlib.sha256(d).hexdigest(); open(f'source/data/{id[:2]}/{id}', 'wb').write(d)";
    laptop.shell.output_of(&format!("python3 -c \"import hashlib\nfor n in range({}): {write}\"", scaled(300, 3_000)));
    let home = laptop.vault.directory_of(&laptop.until_in_force().await);
    let mut import = laptop.shell.start(IMPORT, "import.log");
    until("the first packs arrive", async || {
        import.expect_running();
        (file_names(&home).len() > 10).then_some(())
    })
    .await;
    drop(import);
    assert_eq!(valid_credentials(&laptop).await, 2, "the import was killed before its end");

    // The archive moves, and the source gets another snapshot, while the second attempt is paused.
    let uploaded = file_names(&home).len();
    let mut import = laptop.shell.start(IMPORT, "import.log");
    until("it continues", async || (file_names(&home).len() > uploaded + 10).then_some(())).await;
    import.signal(Signal::STOP);
    laptop.shell.output_of("echo later >files/second && restic --no-cache -r source backup files");
    laptop.move_away(MoveStage::Switched).await;
    import.expect_running();
    import.signal(Signal::CONT);
    assert_eq!(import.ended().await.code(), Some(5), "{}", import.messages());
    assert!(import.messages().contains("has changed during the import"), "{}", import.messages());

    let mut import = laptop.shell.start(IMPORT, "import.log");
    assert!(import.ended().await.success(), "{}", import.messages());
    assert!(import.messages().contains("count as a backup of today"), "{}", import.messages());
    assert_eq!(valid_credentials(&laptop).await, 1);

    let home = laptop.vault.directory_of(&laptop.until_in_force().await);
    laptop.shell.output_of(&format!("bursar archive export {} --out exported", home.display()));
    let files = |directory| laptop.shell.output_of(&format!("cd {directory} && find . -type f | sort | xargs sha256sum"));
    assert_eq!(files("exported"), files("source"));
    assert!(laptop.shell.output_of(IMPORT).contains("uploaded 0 objects"));
    laptop.restic("laptop", "restore latest --target restored");
    laptop.shell.output_of("diff -r files restored/files");
}

#[tokio::test(flavor = "multi_thread")]
async fn import_refuses_what_would_not_restore() {
    let laptop = laptop_with_source().await;
    let shell = &laptop.shell;
    shell.assert_fails(2, "bursar archive import laptop --from .", &["not a restic repository", "./source"]);

    shell.output_of("touch source/locks/$(printf %064d 0)");
    shell.assert_fails(5, IMPORT, &["is locked", "unlock"]);
    shell.output_of("rm source/locks/*");

    shell.output_of("bursar archive quota laptop 100kB");
    shell.assert_fails(5, IMPORT, &["but the quota is"]);
    shell.output_of("bursar archive quota laptop unlimited");
    laptop.until_in_force().await;

    shell.output_of("for pack in source/data/*/*; do chmod u+w $pack; echo >>$pack; done");
    shell.assert_fails(1, IMPORT, &["is damaged"]);
    assert!(!shell.run(&restic("laptop", "snapshots")).status.success(), "an incomplete import cannot be opened");

    shell.output_of("restic --no-cache -r other init");
    shell.assert_fails(5, "bursar archive import laptop --from other", &["has another repository"]);
    assert_eq!(valid_credentials(&laptop).await, 1);
}
