//! The manual page about notifications, with a real mail server: a store point goes offline, the leader and the mail server fail,
//! and the alert is acknowledged.

use std::{fs, path::Path, process::Command};

use bursar_wire::{
    notifications::{Notification, NotificationStatus},
    query::ListQuery,
};
use serde_json::{Value, json};

use crate::support::{
    Fleet,
    manual::Manual,
    pages::fences,
    receivers::{MailServer, ReceivedWebhook, WebhookReceiver},
    shell::Shell,
    stderr_of,
    storage::{StorageServer, open_alerts, suppress_node_down_alerts},
    until,
};

const PAGE: &str = include_str!("../../../docs/guides/notifications.md");
const REPLACEMENTS: &[(&str, &str)] = &[
    ("--host smtp.example.com", "--host 127.0.0.1 --port $MAIL_PORT --server-ca-file mail/ca.crt"),
    ("smtp.password", "mail/password"),
    ("--webhook-url https://pager.example.com", "--webhook-url http://$RECEIVER"),
    (" 17", " $ALERT"),
];
const ALERT_TEXT: &str = "Store point is unavailable: <Zürich> & co";

/// The message about the store point with this channel and topic, once it satisfies `is_wanted`.
async fn until_message(fleet: &Fleet, channel: &str, topic: &str, is_wanted: fn(&Notification) -> bool) -> Notification {
    until(&format!("the {topic} message of the channel {channel} has the expected status"), async || {
        let page = fleet.client().page::<Notification>("notifications/messages", &ListQuery::default()).await.ok()?;
        let mut messages = page.items.into_iter().filter(|message| message.alert.text == ALERT_TEXT && is_wanted(message));
        messages.find(|message| message.channel.name.as_deref() == Some(channel) && message.topic == topic)
    })
    .await
}

fn is_delivered(message: &Notification) -> bool {
    message.status == NotificationStatus::Delivered
}

/// Checks a request with the code of the page.
fn is_authentic(python: &Path, folder: &Path, request: &ReceivedWebhook) -> bool {
    let (_, code) = fences(PAGE).into_iter().find(|(info, _)| info == "python").expect("the page has the code");
    let call = "import json, sys\nrequest = json.loads(sys.argv[1])\n\
                print(is_authentic(open('pager.secret').read().strip(), request['headers'], request['body'].encode()))";
    let mut command = Command::new(python);
    command.arg("-c").arg(format!("{code}\n{call}")).arg(json!(request).to_string()).current_dir(folder);
    let output = command.output().expect("Python starts");
    assert!(output.status.success(), "{}", stderr_of(&output));
    output.stdout == b"True\n"
}

/// Tests a disabled channel with TLS from the start, and the usual mistakes in its settings.
fn test_other_settings(shell: &Shell, server: &MailServer) {
    let assert_fails = |answer: &str| {
        let output = shell.run("bursar channel test other");
        let shown = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.code() == Some(1) && shown.contains(answer), "{answer}: {shown}{}", stderr_of(&output));
    };
    shell.output_of(
        "umask 077; echo wrong > wrong; bursar channel add other --enabled off --host 127.0.0.1 --port $MAIL_PORT --user bursar \
         --password-file wrong --from bursar@example.com --to unknown@example.com,vera@example.com",
    );
    assert_fails("Set the channel's CA certificate");
    shell.output_of("bursar channel edit other --server-ca-file mail/ca.crt --password-file wrong");
    assert_fails("535 5.7.8");
    shell
        .output_of(&format!("bursar channel edit other --security tls --port {} --password-file mail/password", server.tls_port));
    assert!(shell.output_of("bursar channel test other").contains("1 of 2 recipients refused: unknown@example.com: 550"));
    assert_eq!(server.mails("Test message").pop().expect("a mail").recipients, ["vera@example.com"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_store_point_is_notified_despite_failures() {
    // Otherwise the nodes would connect to the hosts of the page.
    assert!(REPLACEMENTS.iter().all(|(written, _)| PAGE.contains(written)), "the page has changed");
    let mut fleet = Fleet::start();
    suppress_node_down_alerts(&fleet).await;
    let mut mail_server = MailServer::create(fleet.folder());
    mail_server.start().await;
    let (receiver, address) = WebhookReceiver::start().await;
    fleet.create_destination().await;
    let server = StorageServer::join(&fleet, "store").await;
    let (disk, unplugged) = (server.disk(), server.dir.with_extension("unplugged"));
    let store_point = server.create_store_point(&fleet, "<Zürich> & co", &disk).await;

    let mut manual = Manual::of(&fleet, REPLACEMENTS);
    manual.shell.export(&format!("export MAIL_PORT={} RECEIVER={address}", mail_server.starttls_port));
    for section in ["Send e-mail", "Call a webhook", "Choose what is sent"] {
        manual.run_section(PAGE, section);
    }
    assert!(manual.outputs_of("bursar channel test mail").concat().contains("250 2.0.0 Stored"));
    assert_eq!((mail_server.mails("Test message").len(), receiver.requests(r#""type":"test""#).len()), (1, 1));
    test_other_settings(&manual.shell, &mail_server);
    manual.run_section(PAGE, "Mail the weekly report");
    let report = until("the first report arrives", async || mail_server.mails("Weekly report").pop()).await;
    assert_eq!(report.subject, "[Bursar] Weekly report: 0 of 0 devices protected");
    manual.shell.output_of("bursar alert configure store_point_offline --delay 0");

    // The mail is delivered while the webhook waits for its answer.
    receiver.withhold_answer(ALERT_TEXT);
    fs::rename(&disk, &unplugged).expect("the disk is removed");
    let firing = until_message(&fleet, "mail", "firing", is_delivered).await;
    let firing_requests = || {
        let mut requests = receiver.requests(ALERT_TEXT);
        requests.retain(|request| request.body.contains("alert.firing"));
        requests
    };
    until("the webhook arrives", async || firing_requests().pop()).await;
    let leader = fleet.leader().await;
    fleet.kill(leader);

    let alert = firing.alert.id;
    let mail = mail_server.mails(ALERT_TEXT).remove(0);
    assert_eq!(
        (mail.subject, mail.id),
        (format!("[Bursar] Critical: {ALERT_TEXT} on store"), format!("<{}@bursar.invalid>", firing.key))
    );
    assert_eq!(mail.recipients, ["ops@example.com"]);
    let link = format!("https://bursar.example.com:4285/console/alerts/{alert}");
    let path = format!("Path: {}", disk.display());
    for expected in [
        "Server: store",
        &path,
        "Destination: ",
        "Site: ",
        "cannot use the directory",
        "cannot back up",
        &format!("bursar store-point show id:{store_point}"),
        &link,
    ] {
        assert!(mail.text.contains(expected) && mail.html.contains(expected), "{expected}: {}{}", mail.text, mail.html);
    }
    assert!(mail.html.contains("&lt;Zürich&gt; &amp; co") && !mail.html.contains("<Zürich>"), "{}", mail.html);

    // The killed leader has not recorded its attempt, so the next one sends one duplicate.
    let repeated = until_message(&fleet, "pager", "firing", is_delivered).await;
    let [first, second] = <[ReceivedWebhook; 2]>::try_from(firing_requests()).expect("one duplicate");
    assert!(first.body == second.body && [&first, &second].iter().all(|request| request.headers["webhook-id"] == repeated.key));
    let body: Value = serde_json::from_str(&second.body).expect("JSON");
    assert!(body["id"] == repeated.key && body["data"]["alert"]["reason"] == "missing", "{body}");
    assert!(is_authentic(&mail_server.python, fleet.folder(), &second));
    assert!(!is_authentic(&mail_server.python, fleet.folder(), &ReceivedWebhook { body: "{}".into(), ..second }));

    manual.shell.export(&format!("export ALERT={alert}"));
    manual.run_section(PAGE, "Mute an alert");

    mail_server.kill();
    fs::rename(&unplugged, &disk).expect("the disk is back");
    let waiting = until_message(&fleet, "mail", "resolved", |message| message.attempts > 0).await;
    assert!(
        waiting.status == NotificationStatus::Pending && waiting.answer.is_some_and(|answer| answer.contains("cannot connect"))
    );
    manual.run_section(PAGE, "When a channel is down");
    mail_server.start().await;
    until_message(&fleet, "mail", "resolved", is_delivered).await;
    let subjects: Vec<_> = mail_server.mails(ALERT_TEXT).into_iter().map(|mail| mail.subject).collect();
    assert_eq!(subjects, ["Critical", "Resolved"].map(|label| format!("[Bursar] {label}: {ALERT_TEXT} on store")));

    manual.run_section(PAGE, "Acknowledge an alert");
    assert!(open_alerts(&fleet).await.iter().all(|open| open.id != alert));
}
