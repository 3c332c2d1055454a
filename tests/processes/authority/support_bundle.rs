//! A support bundle has no secret, and lists the nodes that do not answer.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf};

use base64::{
    Engine,
    engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD},
};
use bursar_domain::{Hash, hash::hex};
use bursar_net::MasterLicenseKey;
use bursar_wire::{ConnectionString, client::Change, invitation::Invitation};
use serde_json::{Value, json};

use crate::support::{Fleet, manual::Manual, shell::Shell, stderr_of, storage::StorageServer, traffic::settled, until};

const PAGE: &str = include_str!("../../../docs/guides/support-bundle.md");
const ENROLLMENT_KEY: &str = "the-enrollment-key-of-the-laptops";

/// Creates a secret of each kind. Returns them, with those that the cluster has already.
async fn secrets(fleet: &mut Fleet, shell: &Shell, server: &StorageServer) -> Vec<Vec<u8>> {
    fleet.stop(3);
    shell.output_of(&format!("bursar authority new-setup-secret --dir {}", fleet.node(3).dir.display()));
    fleet.restart(3);
    until("the setup secret is submitted", async || (!fleet.node(3).dir.join("setup-request").exists()).then_some(())).await;
    fleet.wait_until_ready(3).await;
    shell.output_of("bursar token add monitoring --service --grant Auditor --out monitoring.token");
    shell.output_of("umask 077 && echo 'the long password of a test user' > ada.password");
    shell.output_of("bursar user add ada --grant Auditor --password-file ada.password");
    let url = &fleet.node(1).api;
    shell.output_of(&format!("BURSAR_CONFIG=$HOME/ada.toml bursar login --url {url} --user ada --password-file ada.password"));
    let client = fleet.client();
    client.post("device-groups", &json!({ "name": "laptops" }), Change::default()).await.expect("a group");
    client.put("device-groups/1/enrollment-key", &json!({ "key": ENROLLMENT_KEY }), Change::default()).await.expect("a key");
    let invitation: Invitation = fleet.invite(3_600).parse().expect("a join token");

    let text = |path: PathBuf| fs::read_to_string(path).expect("a file with a secret").trim().to_owned();
    let context = text(fleet.folder().join("ada.toml"));
    let session = context.split('"').find(|value| value.starts_with("bursar_")).expect("the token of the session");
    let license = text(fleet.node(1).dir.join("license.key"));
    let mut secrets = vec![
        fs::read(fleet.node(1).dir.join("cluster.key")).expect("the cluster key"),
        // It could be used to verify a guess.
        MasterLicenseKey::parse(&license).expect("a license key").public_key(),
    ];
    let mut texts = vec![
        fleet.token.clone(),
        text(fleet.folder().join("monitoring.token")),
        text(fleet.folder().join("ada.password")),
        session.to_owned(),
        text(fleet.node(3).dir.join("setup-secret")),
        license,
        invitation.secret,
        server.string.clone(),
        ConnectionString::decode(&server.string).expect("a connection string").secret.expose().to_owned(),
        ENROLLMENT_KEY.to_owned(),
        // Every hash of a password, and every key in the PEM format.
        "$argon2".to_owned(),
        "PRIVATE KEY".to_owned(),
    ];
    for directory in [&fleet.node(1).dir, &fleet.node(2).dir, &fleet.node(3).dir, &server.dir] {
        texts.push(text(directory.join("node.key")).lines().nth(1).expect("a key").to_owned());
    }
    secrets.extend(texts.into_iter().map(String::into_bytes));
    secrets
}

/// A secret and its hash, in the encodings of the program and of `Debug`.
fn encodings(secret: &[u8]) -> Vec<String> {
    let hash = Hash::of(secret).0;
    let encoded = |bytes: &[u8]| {
        let numbers = format!("{bytes:?}");
        let text = String::from_utf8_lossy(bytes).into_owned();
        [
            text,
            hex::encode(bytes),
            STANDARD_NO_PAD.encode(bytes),
            URL_SAFE_NO_PAD.encode(bytes),
            numbers.replace(' ', ""),
            numbers,
        ]
    };
    [encoded(secret), encoded(&hash)].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn bundle_has_no_secret_and_needs_no_quorum() {
    let mut fleet = Fleet::start();
    fleet.create_destination().await;
    let server = StorageServer::join_with_store_point(&fleet, "store").await;
    let mut manual = Manual::of(&fleet, &[]);
    let secrets = secrets(&mut fleet, &manual.shell, &server).await;
    settled(&fleet).await;

    manual.run_page(PAGE);
    let (shell, printed) = (&manual.shell, manual.outputs_of("bursar support-bundle")[0]);
    assert!(printed.contains("Nothing is missing.") && printed.contains("names and addresses"), "{printed}");
    let archive = fs::metadata(fleet.folder().join("support.tar.gz")).expect("the archive");
    assert_eq!(archive.permissions().mode() & 0o777, 0o600);
    let again = shell.run("bursar support-bundle --out support.tar.gz");
    assert!(again.status.code() == Some(2) && stderr_of(&again).contains("already exists"), "{}", stderr_of(&again));
    for (file, expected) in [
        ("node-3/log.txt", "authority node started"),
        ("node-2/settings.toml", "probation_seconds = "),
        ("node-1/doctor.json", "accepts requests"),
        ("node-1/events.ndjson", "device_group.key_changed"),
        ("cluster/servers.json", "\"store\""),
    ] {
        let text = shell.output_of(&format!("cat bursar-support-*/{file}"));
        assert!(text.contains(expected), "{file}: {text}");
    }
    let unpacked = shell.output_of("tar -xzOf support.tar.gz");
    for secret in secrets.iter().flat_map(|secret| encodings(secret)) {
        assert!(!unpacked.contains(&secret), "the bundle contains {secret}");
    }

    // The only URL leads to the other members, of which one hangs and one is down.
    fleet.pause(2);
    fleet.kill(3);
    let url = &fleet.node(1).api;
    let printed = shell.output_of(&format!("bursar support-bundle --url {url} --token-file demo/token --timeout 4 -o json"));
    let written: Value = serde_json::from_str(&printed).expect("JSON");
    assert_eq!(written["has_quorum"], false, "{printed}");
    let missing = written["missing"].as_array().expect("the missing parts");
    let [hanging, down] = &missing[..] else { panic!("{printed}") };
    assert!(hanging["path"] == "node-2/" && hanging["reason"].to_string().contains("no response within"), "{printed}");
    assert!(down["path"] == "node-3/" && down["reason"].to_string().contains("cannot connect"), "{printed}");
    assert!(printed.contains("node-1/log.txt") && printed.contains("cluster/servers.json"), "{printed}");
}
