//! The commands in the remedies of all kinds of alerts, run against a fleet with the references that `alert show` fills in.

use std::collections::BTreeSet;

use bursar_domain::{
    ArchiveId, AuthorityNodeId, ChannelId, DestinationId, DeviceGroupId, DeviceId, IdentityProviderId, ObjectRef, ServerId,
    StorePointId, UpgradeId,
    alert::{Kind, Situation},
};
use bursar_testing::scaled;
use serde_json::json;

use crate::support::{
    Fleet,
    archives::{Vault, create_archive},
    manual::Manual,
    receivers::WebhookReceiver,
    restic::Laptop,
    stderr_of,
};

/// Commands that need a situation which no fleet here is in, and how they say so. The tests of upgrades, replaced
/// servers, adoption, promotions and single sign-on run them in that situation.
const NOT_APPLICABLE: &[(&str, &str)] = &[
    ("bursar upgrade exclude", "No upgrade is in progress"),
    ("bursar upgrade", "Not found: upgrade"),
    ("bursar release download", "Not found: release"),
    ("bursar store-point attach", "must be the directory of a former store point"),
    ("bursar archive promote", "its home is readable"),
    ("bursar identity-provider test", "The test has failed"),
    ("bursar select-version", "Stop it"),
    ("bursar server replace", "connection string"),
];

const NOUNS_OF_STORAGE: &[&str] = &["archive", "credential", "destination", "device", "store-point"];
const ARCHIVE_KINDS: &[Situation] = &[Situation::Objects, Situation::Restic, Situation::Mirror, Situation::HasMirror];
/// The alerts that only a restic repository can raise.
const OF_REPOSITORIES: &[Kind] = &[
    Kind::DeviceBackupOverdue,
    Kind::ArchiveQuota,
    Kind::MassDeletion,
    Kind::DevicesLockedOut,
    Kind::SnapshotsVanished,
    Kind::RollbackUndone,
];
const OF_MIRRORS: &[Kind] = &[Kind::MirrorBehind, Kind::PromotionNeeded, Kind::FailbackNeeded];

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_all_remedies_run_for_objects() {
    let vault = Vault::new(Fleet::start(), 1, 2).await;
    // The first store point stays empty, so that it could be removed.
    vault.patch("store-points/1", json!({ "accepting_new_archives": false })).await;
    create_archive(&vault.client, 1).await;
    run_remedies(&vault, &[Situation::Objects], &[OF_REPOSITORIES, OF_MIRRORS].concat()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_all_remedies_run_for_a_repository() {
    let vault = Vault::new(Fleet::start(), 1, 2).await;
    vault.patch("store-points/1", json!({ "accepting_new_archives": false })).await;
    let laptop = Laptop::in_vault(vault).await;
    laptop.make_first_backup();
    run_remedies(&laptop.vault, &[Situation::Restic], OF_MIRRORS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_all_remedies_run_for_a_mirrored_repository() {
    let vault = Vault::with_offsite(2, 1).await;
    vault.patch("store-points/1", json!({ "accepting_new_archives": false })).await;
    let laptop = Laptop::in_vault(vault).await;
    laptop.vault.mirror("");
    laptop.make_first_backup();
    laptop.vault.until_mirrored(1).await;
    let previewed = run_remedies(&laptop.vault, &[Situation::Restic, Situation::HasMirror], &[]).await;
    if scaled(false, true) {
        carry_out(&laptop, previewed).await;
    }
}

/// Carries out the remedies that can affect a repository. The device backs up and restores after each of them.
async fn carry_out(laptop: &Laptop, mut lines: Vec<String>) {
    let ends_backups = |line: &str| line.starts_with("bursar device deactivate");
    lines.retain(|line| NOUNS_OF_STORAGE.iter().any(|noun| line.starts_with(&format!("bursar {noun} "))));
    lines.sort_by_key(|line| ends_backups(line));
    for line in lines {
        println!("$ {line}");
        let asks = laptop.shell.output_of(&format!("{line} --help")).contains("--yes");
        laptop.shell.output_of(&if asks { format!("{line} --yes") } else { line.clone() });
        if line.starts_with("bursar archive rollback") {
            // It revokes the credentials, and the next step of its remedy replaces them.
            laptop.shell.output_of("rm -r laptop && bursar credential add laptop --out laptop");
        }
        laptop.until_in_force().await;
        if !ends_backups(&line) {
            laptop.restic("laptop", "backup files");
        }
        laptop.assert_restores("laptop");
    }
}

/// Runs the steps that are offered for the first archive, which is in these situations. `restic_damage` runs those for restic itself.
/// Returns the command lines that were only dry runs, and have succeeded.
async fn run_remedies(vault: &Vault, situations: &[Situation], impossible: &[Kind]) -> Vec<String> {
    vault.patch("destinations/1", json!({ "free_space": { "warning_percent": 10, "critical_percent": 5 } })).await;
    let (fleet, server) = (&vault.fleet, &vault.servers[0]);
    let (_receiver, address) = WebhookReceiver::start().await;
    let Manual { shell, .. } = Manual::of(fleet, &[]);
    shell.output_of(&format!(
        "set -e; umask 077; echo key > secret; mkdir path
         bursar channel add hook --webhook-url http://{address} --secret-file secret
         bursar identity-provider add company --issuer http://{address} --client-id bursar
         bursar cluster backup configure --recipient \"$(bursar cluster backup keygen --out backup.key)\"
         bursar cluster backup --out taken"
    ));

    // Each placeholder gets the first object of its kind, as if that were the subject of the alert or one of its parents.
    let objects: [ObjectRef; 10] = [
        ArchiveId(1).into(),
        AuthorityNodeId(1).into(),
        ChannelId(1).into(),
        DestinationId(1).into(),
        DeviceGroupId(1).into(),
        DeviceId(1).into(),
        IdentityProviderId(1).into(),
        ServerId(1).into(),
        StorePointId(1).into(),
        UpgradeId(1).into(),
    ];
    let holds = |situation: &Situation| situations.contains(situation) || !ARCHIVE_KINDS.contains(situation);
    let steps = Kind::ALL.iter().filter(|kind| !impossible.contains(kind)).flat_map(|kind| kind.entry().remedy);
    let steps = steps.filter(|step| step.situations.iter().all(holds));
    let mut commands: BTreeSet<_> = steps.filter_map(|step| step.command_with(ObjectRef::Cluster, &objects)).collect();
    commands.retain(|command| !command.starts_with("restic "));
    commands.retain(|command| fleet.ids().len() > 1 || !command.starts_with("bursar cluster remove"));
    let mut failures = Vec::new();
    let mut previewed = Vec::new();
    for (number, command) in commands.into_iter().enumerate() {
        let words = command.split(' ').map(|word| match word {
            "FILE" | "DIRECTORY" if command.contains("--out") => format!("out-{number}"),
            "FILE" if command.contains("verify") => "taken".into(),
            "FILE" => "secret".into(),
            "KEY" => "backup.key".into(),
            "DIRECTORY" => server.dir.display().to_string(),
            "PATH" => "$PWD/path".into(),
            "SIZE" | "RATE" => "1GB".into(),
            "TIME" => "1s".into(),
            "PERCENT" => "7".into(),
            "NAME" | "TEXT" => "new".into(),
            _ => word.into(),
        });
        let mut line = words.collect::<Vec<_>>().join(" ").replace("--free-space-warning 7", "--free-space-warning 9");
        if !line.contains("--out") && shell.output_of(&format!("{line} --help")).contains("--dry-run") {
            line.push_str(" --dry-run");
        }
        let output = shell.run(&line);
        if output.status.success() {
            previewed.extend(line.strip_suffix(" --dry-run").map(str::to_owned));
        }
        let reason = NOT_APPLICABLE.iter().find(|(start, _)| command.starts_with(start)).map(|(_, reason)| reason);
        if !reason.map_or(output.status.success(), |reason| stderr_of(&output).contains(reason)) {
            failures.push(format!("{line}: {}\n{}", output.status, stderr_of(&output)));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    previewed
}
