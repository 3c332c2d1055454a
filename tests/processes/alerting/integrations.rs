//! Notifications to Postfix, to Alertmanager behind Tinyproxy, and in the format of PagerDuty.

use std::{fs, path::Path};

use rustix::process::geteuid;
use serde_json::{Value, json};

use crate::support::{
    Fleet,
    counterparts::{Counterpart, self_signed, unpacked, write_settings},
    free_addresses,
    manual::Manual,
    receivers::WebhookReceiver,
    shell::Shell,
    shim, skip,
    storage::StorageServer,
    until,
};

/// A node, and a server whose store point is notified without a delay.
async fn notifying_fleet() -> (Fleet, StorageServer, Shell) {
    let fleet = Fleet::single_node().await;
    fleet.create_destination().await;
    let server = StorageServer::join_with_store_point(&fleet, "store").await;
    let shell = Manual::of(&fleet, &[]).shell;
    shell.output_of("bursar alert configure store_point_offline --delay 0");
    shell.output_of("bursar notification configure --base-url https://bursar.example.com");
    (fleet, server, shell)
}

fn set_disk_present(server: &StorageServer, is_present: bool) {
    let (disk, away) = (server.disk(), server.dir.with_extension("unplugged"));
    let (from, to) = if is_present { (away, disk) } else { (disk, away) };
    fs::rename(from, to).expect("the disk moves");
}

fn printed(shell: &Shell, line: &str) -> String {
    String::from_utf8_lossy(&shell.run(line).stdout).into_owned()
}

const POSTFIX_SETTINGS: &str = "\
compatibility_level = 3.6
queue_directory = FOLDER/queue
data_directory = FOLDER/data
daemon_directory = PROGRAMS/sbin
shlib_directory = PROGRAMS
meta_directory = FOLDER
import_environment = MAIL_CONFIG LD_LIBRARY_PATH
mail_owner = daemon
setgid_group = mail
maillog_file = /dev/stdout
myhostname = mail.example.com
mydestination =
alias_maps =
inet_protocols = ipv4
default_transport = discard
smtpd_peername_lookup = no
smtpd_tls_security_level = encrypt
smtpd_tls_chain_files = FOLDER/mail.key, FOLDER/mail.crt
smtpd_helo_restrictions = reject_non_fqdn_helo_hostname
smtpd_recipient_restrictions = check_recipient_access texthash:FOLDER/access
max_use = 1
";
const POSTFIX_SERVICES: &str = "\
ADDRESS inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
discard unix - - n - - discard
proxymap unix - - n - - proxymap
anvil unix - - n - 1 anvil
tlsmgr unix - - n 1000? 1 tlsmgr
postlog unix-dgram n - n - 1 postlogd
";
const UNKNOWN: &str = "gone@example.com 550 5.4.1 Access denied\n";

async fn start_postfix(folder: &Path, address: &str) -> Counterpart {
    let programs = unpacked().join("usr/lib/postfix");
    write_settings(folder, "main.cf", &POSTFIX_SETTINGS.replace("PROGRAMS", &programs.display().to_string()));
    write_settings(folder, "master.cf", &POSTFIX_SERVICES.replace("ADDRESS", address));
    write_settings(folder, "access", &format!("{UNKNOWN}grey@example.com 450 4.2.0 Greylisted\n"));
    self_signed(folder, "mail", "");
    Shell::in_folder(folder).output_of(
        "umask 022; chmod 755 .; touch dynamicmaps.cf; mkdir data queue; cd queue; \
         mkdir private public incoming active deferred defer bounce corrupt hold trace flush; chown daemon * ../data; mkdir pid",
    );
    Counterpart::start(folder, &format!("usr/lib/postfix/sbin/master -d -c {}", folder.display()), address).await
}

#[tokio::test(flavor = "multi_thread")]
async fn postfix_delivers_to_each_recipient_once() {
    if !geteuid().is_root() {
        return skip("only root may start Postfix");
    }
    let (fleet, server, shell) = notifying_fleet().await;
    let (folder, [address, ..]) = (tempfile::tempdir().expect("a temporary directory"), free_addresses(fleet.folder()));
    let postfix = start_postfix(folder.path(), &address).await;
    let (port, certificate) = (address.replace("127.0.0.1:", ""), folder.path().join("mail.crt"));
    shell.output_of(&format!(
        "bursar channel add mail --host 127.0.0.1 --port {port} --from bursar@example.com \
         --to gone@example.com,grey@example.com,ops@example.com"
    ));
    let untrusted = printed(&shell, "bursar channel test mail");
    assert!(untrusted.contains("not signed by a trusted certificate authority"), "{untrusted}");
    shell.output_of(&format!("bursar channel edit mail --server-ca-file {}", certificate.display()));

    let mails_to = |name: &str| postfix.log().matches(&format!("to=<{name}@example.com>, relay=none")).count();
    set_disk_present(&server, false);
    until("the alert arrives", async || (mails_to("ops") == 1).then_some(())).await;
    set_disk_present(&server, true);
    until("the resolution arrives, although the alert waits for another recipient", async || {
        (mails_to("ops") == 2).then_some(())
    })
    .await;
    let shown = shell.output_of("bursar notification show 1");
    for expected in ["gone@example.com: refused (550 5.4.1", "grey@example.com: pending (450 4.2.0", "ops@example.com: delivered"]
    {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }

    write_settings(folder.path(), "access", UNKNOWN);
    until("the greylisted recipient gets both", async || (mails_to("grey") == 2).then_some(())).await;
    assert_eq!((mails_to("ops"), mails_to("gone")), (2, 0));
    assert!(postfix.log().contains("helo=<[127.0.0.1]>"), "{}", postfix.log());
}

async fn start_alertmanager(folder: &Path, address: &str) -> Counterpart {
    write_settings(folder, "alertmanager.yml", "route: {receiver: none}\nreceivers: [{name: none}]\n");
    write_settings(
        folder,
        "web.yml",
        "tls_server_config: {cert_file: FOLDER/alertmanager.crt, key_file: FOLDER/alertmanager.key}\n",
    );
    let options =
        "--config.file=alertmanager.yml --web.config.file=web.yml --storage.path=alertmanager --cluster.listen-address=";
    Counterpart::start(folder, &format!("usr/bin/prometheus-alertmanager {options} --web.listen-address={address}"), address)
        .await
}

/// The alerts about store points that fire in Alertmanager.
fn active_alerts(shell: &Shell, address: &str) -> Vec<Value> {
    let listed = shell.output_of(&format!("curl -ksf 'https://{address}/api/v2/alerts?filter=alertname=store_point_offline'"));
    serde_json::from_str(&listed).expect("a list")
}

#[tokio::test(flavor = "multi_thread")]
async fn alertmanager_gets_alerts_again_from_a_clock_that_is_ahead() {
    let Some(clock) = shim::compile("clock") else { return };
    let (mut fleet, server, shell) = notifying_fleet().await;
    let [address, ..] = free_addresses(fleet.folder());
    self_signed(fleet.folder(), "alertmanager", "");
    let alertmanager = start_alertmanager(fleet.folder(), &address).await;
    shell.output_of(&format!(
        "bursar channel add pager --format alertmanager --webhook-url https://{address}/api/v2/alerts --server-ca-file alertmanager.crt"
    ));
    set_disk_present(&server, false);
    until("the alert is delivered", async || printed(&shell, "bursar notification list").contains("delivered").then_some(()))
        .await;

    // Alertmanager forgets its alerts when it restarts. A new leader repeats them at once.
    fleet.stop(1);
    drop(alertmanager);
    let _alertmanager = start_alertmanager(fleet.folder(), &address).await;
    fleet.restart_with(1, &[("LD_PRELOAD", &clock.display().to_string()), ("CLOCK_AHEAD_S", "4")]);
    fleet.wait_until_ready(1).await;
    until("Alertmanager has the alert again", async || active_alerts(&shell, &address).pop()).await;

    shell.output_of("bursar alert configure store_point_offline --webhook off");
    set_disk_present(&server, true);
    until("Alertmanager has resolved it", async || active_alerts(&shell, &address).is_empty().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_channel_resolves_its_incident_in_pagerduty() {
    let (_fleet, server, shell) = notifying_fleet().await;
    let (pagerduty, address) = WebhookReceiver::start().await;
    let key = "a".repeat(32);
    shell.output_of(&format!(
        "umask 077; echo {key} > key; bursar channel add pager --format pagerduty --webhook-url http://{address}/ --routing-key-file key"
    ));
    let events = |text: &str| -> Vec<Value> {
        pagerduty.requests(text).iter().map(|request| serde_json::from_str(&request.body).expect("JSON")).collect()
    };
    set_disk_present(&server, false);
    let trigger = until("an incident is triggered", async || events("store_point_offline").pop()).await;
    assert_eq!(trigger["event_action"], "trigger");

    shell.output_of("bursar channel remove pager --yes");
    set_disk_present(&server, true);

    let resolution = json!({ "routing_key": key, "event_action": "resolve", "dedup_key": trigger["dedup_key"] });
    until("the incident is resolved", async || events("resolve").contains(&resolution).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn alertmanager_behind_a_proxy_follows_an_alert() {
    let (fleet, server, shell) = notifying_fleet().await;
    let (folder, [address, proxy, _]) = (fleet.folder(), free_addresses(fleet.folder()));
    self_signed(folder, "alertmanager", "");
    let _alertmanager = start_alertmanager(folder, &address).await;
    let port = proxy.replace("127.0.0.1:", "");
    write_settings(folder, "tinyproxy.conf", &format!("Listen 127.0.0.1\nPort {port}\nBasicAuth bursar secret\nTimeout 60\n"));
    let _tinyproxy = Counterpart::start(folder, "usr/bin/tinyproxy -d -c tinyproxy.conf", &proxy).await;

    let route = |password: &str| {
        format!(
            "--webhook-url https://{address}/api/v2/alerts --server-ca-file alertmanager.crt --proxy http://bursar:{password}@{proxy}"
        )
    };
    shell.output_of(&format!("bursar channel add pager --format alertmanager {}", route("wrong")));
    assert!(printed(&shell, "bursar channel test pager").contains("Check its user, password and rules"));
    shell.output_of(&format!("bursar channel edit pager {}", route("secret")));
    shell.output_of("bursar channel test pager");

    let (chat, chat_address) = WebhookReceiver::start().await;
    shell.output_of(&format!(
        "umask 077; printf 'Bearer ab\\r\\ncd\\r\\n' > header; bursar channel add chat --format slack --webhook-url http://{chat_address}/ \
         --authorization-file header --proxy http://bursar:secret@{proxy}"
    ));

    let active = || active_alerts(&shell, &address);
    set_disk_present(&server, false);
    let alert = until("Alertmanager has the alert", async || active().pop()).await;
    assert_eq!((&alert["labels"]["severity"], &alert["annotations"]["server"]), (&"critical".into(), &"store".into()));
    assert!(alert["generatorURL"].as_str().is_some_and(|url| url.contains("/console/alerts/")), "{alert}");
    set_disk_present(&server, true);
    until("Alertmanager has resolved it", async || active().is_empty().then_some(())).await;

    let request = until("the chat has the resolution", async || chat.requests("Resolved").pop()).await;
    let header = |name: &str| request.headers.get(name).map(String::as_str);
    assert_eq!((header("authorization"), header("webhook-signature")), (Some("Bearer abcd"), None));
    assert!(header("via").is_some_and(|via| via.contains("tinyproxy")) && request.body.contains("Server: store"), "{request:?}");
}
