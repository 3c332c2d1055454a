//! The sender against scripted servers in memory, with paused time.

#![allow(clippy::unwrap_used, reason = "a failed test may panic")]

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use bursar_domain::{
    channel::{OAuthClient, Security},
    notification::AttemptResult,
};
use bursar_net::{Address, BoxedStream, Listener, Network, SystemClock, ThreadBlocking};
use bursar_notify::{
    ATTEMPT_TIMEOUT, Attempt, Mail, Message, NetworkSender, Options, Payload, Secret, SendError, Sender, Webhook,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};

/// A network with prepared connections. A further one, as after a redirect, fails the test.
struct Connections(Mutex<VecDeque<DuplexStream>>);

#[async_trait]
impl Network for Connections {
    async fn connect(&self, _address: &Address) -> io::Result<BoxedStream> {
        Ok(Box::new(self.0.lock().unwrap().pop_front().expect("no further connection")))
    }

    async fn bind(&self, _address: &Address) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

async fn attempt(payload: Payload, options: &Options, connections: impl Into<VecDeque<DuplexStream>>) -> Attempt {
    let network = Arc::new(Connections(Mutex::new(connections.into())));
    let sender = NetworkSender { network, clock: Arc::new(SystemClock), blocking: Arc::new(ThreadBlocking) };
    sender.attempt(&Message { key: "key-7".into(), ca_certificate: None, payload }, options).await
}

/// Sends a message to `server`. Returns the outcome and the result of the server.
async fn send<T>(payload: Payload, server: impl AsyncFnOnce(DuplexStream) -> T) -> (Result<String, SendError>, T) {
    let ((near, far), options) = (duplex(64 << 10), Options::default());
    let (attempt, result) = tokio::join!(attempt(payload, &options, [near]), server(far));
    (attempt.outcome, result)
}

fn retry(outcome: Result<String, SendError>) -> String {
    let Err(SendError::Retry(text)) = outcome else { panic!("expected a retry: {outcome:?}") };
    text
}

/// Reads until the client closes the connection.
async fn stay_silent(mut stream: DuplexStream) {
    stream.read_to_end(&mut Vec::new()).await.unwrap();
}

/// Writes without a line break until the client closes the connection.
async fn flood(mut stream: DuplexStream) {
    while stream.write_all(&[b'2'; 4_096]).await.is_ok() {}
}

fn webhook() -> Payload {
    let url = Secret::new("http://127.0.0.1:8080/hooks/token");
    Payload::Webhook(Webhook { url, secret: Secret::new("secret"), body: "{}".into() })
}

/// Reads the request of [`webhook`], and writes `response`.
async fn respond(stream: &mut DuplexStream, response: &str) -> String {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n{}") {
        request.push(stream.read_u8().await.unwrap());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    String::from_utf8(request).unwrap()
}

async fn post(status: &str, body: &str) -> (Result<String, SendError>, String) {
    let response = format!("HTTP/1.1 {status}\r\nlocation: /elsewhere\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    send(webhook(), async |mut stream: DuplexStream| respond(&mut stream, &response).await).await
}

#[tokio::test(start_paused = true)]
async fn webhook_has_its_key_and_signature() {
    let (outcome, request) = post("200 OK", "stored\r\n\u{1b}[0m").await;
    assert_eq!(outcome.unwrap(), "200 OK: stored [0m");
    assert!(request.starts_with("POST /hooks/token HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("\r\nhost: 127.0.0.1:8080\r\n"), "{request}");
    for header in ["webhook-id: key-7\r\n", "idempotency-key: key-7\r\n", "webhook-timestamp: ", "webhook-signature: v1,"] {
        assert!(request.contains(header), "{header}: {request}");
    }
}

#[tokio::test(start_paused = true)]
async fn answer_does_not_reveal_the_path() {
    let text = retry(post("404 Not Found", "Cannot POST /hooks/token").await.0);
    assert!(text.contains("404 Not Found: Cannot POST /…/…"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn webhook_status_decides_about_a_retry() {
    for (status, remedy) in
        [("307 Temporary Redirect", "not followed"), ("401 Unauthorized", "secret"), ("502 Bad Gateway", "log")]
    {
        let text = retry(post(status, "").await.0);
        assert!(text.contains(status) && text.contains(remedy) && !text.contains("token"), "{text}");
    }
    assert!(matches!(post("422 Unprocessable", "").await.0, Err(SendError::Refused(_))));
}

#[tokio::test(start_paused = true)]
async fn slow_or_endless_body_does_not_change_the_outcome() {
    const HEAD: &str = "HTTP/1.1 200 OK\r\n\r\n";
    let slow = async |mut stream: DuplexStream| {
        respond(&mut stream, HEAD).await;
        stay_silent(stream).await;
    };
    assert_eq!(send(webhook(), slow).await.0.unwrap(), "200 OK");
    let endless = async |mut stream: DuplexStream| {
        respond(&mut stream, HEAD).await;
        flood(stream).await;
    };
    assert_eq!(send(webhook(), endless).await.0.unwrap().chars().count(), 200);
}

fn mail(to: &[&str]) -> Mail {
    Mail {
        host: "127.0.0.1".into(),
        port: 25,
        security: Security::None,
        login: None,
        from: "bursar@example.com".into(),
        to: to.iter().map(|address| (*address).to_owned()).collect(),
        subject: "Offline\r\nBcc: other@example.com".into(),
        text: "first\n.\nlast\n".into(),
        html: "<p>first</p>".into(),
    }
}

/// A mail server without STARTTLS. `special` has its replies by the start of a line; the greeting is that for an empty start.
/// Returns all that it has received.
async fn serve_mail(stream: DuplexStream, special: &[(&str, &[u8])]) -> String {
    const USUAL: [(&str, &[u8]); 10] = [
        ("DATA", b"354 go on"),
        ("EHLO", b"250-mail.test\r\n250 AUTH PLAIN"),
        ("AUTH", b"535 5.7.8 Wrong password"),
        ("RCPT TO:<unknown", b"550 5.1.1 No such mailbox"),
        ("RCPT TO:<gone", b"550 5.4.1 Recipient address rejected: Access denied"),
        ("RCPT TO:<full", b"452 4.2.2 Mailbox full"),
        ("RCPT TO:<crowded", b"552 Mailbox full"),
        ("RCPT TO:<foreign", b"550 5.7.1 Not allowed"),
        ("RCPT TO:<left", b"550 5.1.1 User unknown in relay recipient table"),
        ("RCPT TO:<innocent", b"550 Sender verify failed"),
    ];
    let (mut stream, mut received, mut in_data) = (BufReader::new(stream), String::new(), false);
    let greeting = special.iter().find(|(start, _)| start.is_empty()).map_or(&b"220 ready"[..], |(_, greeting)| greeting);
    stream.write_all(&[greeting, b"\r\n"].concat()).await.unwrap();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await.unwrap() == 0 {
            return received;
        }
        received += &line;
        if in_data && line != ".\r\n" {
            continue;
        }
        let known = special.iter().chain(&USUAL).find(|(start, _)| !start.is_empty() && line.starts_with(start));
        let answer = known.map_or(&b"250 OK"[..], |(_, answer)| answer);
        in_data = answer.starts_with(b"354");
        stream.write_all(&[answer, b"\r\n"].concat()).await.unwrap();
    }
}

/// Sends a mail to a server that answers the content with `stored`. Returns the outcome and all that the server received.
async fn submit(mail: Mail, stored: &str) -> (Result<String, SendError>, String) {
    send(Payload::Mail(mail), async |stream| serve_mail(stream, &[(".", stored.as_bytes())]).await).await
}

fn with_login() -> Mail {
    Mail { login: Some(("bursar".into(), Secret::new("hunter2"))), ..mail(&["vera@example.com"]) }
}

#[tokio::test(start_paused = true)]
async fn all_valid_forms_of_replies_are_accepted() {
    let quirks: [(&str, &[u8]); 4] = [
        (".", b"250"),
        ("", b"220-Gr\xfc\xdfe\r\n220 ready"),
        ("EHLO", b"502 command not implemented"),
        ("EHLO", b"250-mail.test\r\n250- \r\n250 HELP"),
    ];
    for quirk in quirks {
        let (outcome, received) =
            send(Payload::Mail(mail(&["vera@example.com"])), async |stream| serve_mail(stream, &[quirk]).await).await;
        assert!(outcome.is_ok(), "{outcome:?}");
        assert_eq!(received.contains("HELO "), quirk.1.starts_with(b"502"), "{received}");
    }
}

#[tokio::test(start_paused = true)]
async fn extensions_are_read_in_any_case_and_form() {
    let login: [(&str, &[u8]); 4] = [
        ("EHLO", b"250-mail.test\r\n250-starttls\r\n250 AUTH=LOGIN"),
        ("AUTH LOGIN", b"334 VXNlcm5hbWU6"),
        ("YnVyc2Fy", b"334 UGFzc3dvcmQ6"),
        ("aHVudGVyMg==", b"235 welcome"),
    ];
    let (outcome, received) = send(Payload::Mail(with_login()), async |stream| serve_mail(stream, &login).await).await;
    assert!(outcome.is_ok() && received.contains("aHVudGVyMg=="), "{outcome:?} {received}");

    let refusing = [login[0], ("STARTTLS", b"454 TLS not available")];
    let secured = Payload::Mail(Mail { security: Security::StartTls, ..with_login() });
    assert!(retry(send(secured, async |stream| serve_mail(stream, &refusing).await).await.0).contains("454 TLS not available"));

    let others: [(&str, &[u8]); 1] = [("EHLO", b"250-mail.test\r\n250 AUTH XOAUTH2 NTLM")];
    let text = retry(send(Payload::Mail(with_login()), async |stream| serve_mail(stream, &others).await).await.0);
    assert!(text.contains("it offers NTLM, XOAUTH2, and the channel needs PLAIN or LOGIN"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn each_recipient_has_its_own_result() {
    let ((near, far), options) = (duplex(64 << 10), Options { node_host: Some("auth-1.example".into()), ..Options::default() });
    let payload = Payload::Mail(mail(&["gone@example.com", "full@example.com", "vera@example.com"]));
    let (attempt, received) = tokio::join!(attempt(payload, &options, [near]), serve_mail(far, &[]));
    let results: Vec<_> = attempt.details.recipients.iter().map(|recipient| recipient.result).collect();
    assert_eq!(results, [AttemptResult::Refused, AttemptResult::Failed, AttemptResult::Delivered]);
    assert!(received.starts_with("EHLO auth-1.example\r\n"), "{received}");
}

#[tokio::test(start_paused = true)]
async fn access_token_is_requested_and_sent_with_xoauth2() {
    let oauth = OAuthClient { token_url: "http://127.0.0.1/token".into(), client_id: "id".into(), scope: "a/.default".into() };
    let options = Options { oauth: Some(oauth), ..Options::default() };
    let ((to_issuer, mut issuer), (to_server, server)) = (duplex(64 << 10), duplex(64 << 10));
    let issue = async {
        let mut request = Vec::new();
        while !request.ends_with(b".default") {
            request.push(issuer.read_u8().await.unwrap());
        }
        issuer.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 24\r\n\r\n{\"access_token\":\"token\"}").await.unwrap();
        String::from_utf8(request).unwrap()
    };
    // `user=bursar^Aauth=Bearer token^A^A`
    let replies: [(&str, &[u8]); 3] = [
        ("EHLO", b"250-mail.test\r\n250 AUTH LOGIN XOAUTH2"),
        ("AUTH XOAUTH2", b"334"),
        ("dXNlcj1idXJzYXIBYXV0aD1CZWFyZXIgdG9rZW4BAQ==", b"235"),
    ];
    let sending = attempt(Payload::Mail(with_login()), &options, [to_issuer, to_server]);
    let (attempt, request, received) = tokio::join!(sending, issue, serve_mail(server, &replies));
    assert!(
        request.ends_with("grant_type=client_credentials&client_id=id&client_secret=hunter2&scope=a%2F.default"),
        "{request}"
    );
    assert!(attempt.outcome.is_ok() && received.contains(replies[2].0), "{attempt:?} {received}");
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_read_as_seconds_or_as_a_date() {
    for (value, expected_ms) in [("120", 120_000..120_001), ("Fri, 01 Jan 2100 00:00:00 GMT", 3_600_000..u64::MAX)] {
        let ((near, mut far), options) = (duplex(64 << 10), Options::default());
        let response = format!("HTTP/1.1 429 Too Many Requests\r\nretry-after: {value}\r\ncontent-length: 0\r\n\r\n");
        let (attempt, _) = tokio::join!(attempt(webhook(), &options, [near]), respond(&mut far, &response));
        assert!(attempt.details.retry_after_ms.is_some_and(|ms| expected_ms.contains(&ms)), "{attempt:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_recipients_do_not_block_the_others() {
    let to = ["unknown@example.com", "a@example.com>\r\nRSET", "vera@example.com"];
    let (outcome, received) = submit(mail(&to), "250 Stored").await;
    let answer = outcome.unwrap();
    assert!(answer.starts_with("250 Stored; 2 of 3 recipients refused: unknown@example.com: 550 5.1.1 No such"), "{answer}");
    for expected in ["\r\nTo: vera@example.com\r\n", "\r\nMessage-ID: <key-7@bursar.invalid>\r\n", "\r\nfirst\r\n..\r\nlast\r\n"]
    {
        assert!(received.contains(expected), "{expected}: {received}");
    }
    assert!(!received.contains("\nBcc:") && !received.contains("\nRSET"), "{received}");
}

#[tokio::test(start_paused = true)]
async fn mail_is_given_up_only_if_it_is_the_cause() {
    for (to, stored) in [
        ("unknown@example.com", "250 Stored"),
        ("left@example.com", "250 Stored"),
        ("vera@example.com", "554 5.6.0 Spam"),
        ("vera@example.com", "552 5.2.3 Message exceeds the size limit of the sender"),
    ] {
        let (outcome, _) = submit(mail(&[to]), stored).await;
        assert!(matches!(outcome, Err(SendError::Refused(_))), "{outcome:?}");
    }
    for (to, code) in [
        ("full@example.com", "452"),
        ("crowded@example.com", "552"),
        ("foreign@example.com", "550"),
        ("innocent@example.com", "550"),
        ("vera@example.com", "451"),
    ] {
        let text = retry(submit(mail(&[to]), "451 Try later").await.0);
        assert!(text.contains(code), "{text}");
    }
    let text = retry(submit(mail(&["vera@example.com"]), "554 5.2.252 SendAsDenied").await.0);
    assert!(text.contains("sender address"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn password_is_not_sent_without_starttls() {
    let (outcome, received) = submit(Mail { security: Security::StartTls, ..with_login() }, "250 Stored").await;
    assert!(retry(outcome).contains("does not offer STARTTLS"));
    assert_eq!(received, "EHLO [127.0.0.1]\r\n");
    let text = retry(submit(with_login(), "250 Stored").await.0);
    assert!(text.starts_with("authentication failed at 127.0.0.1:25: 535 5.7.8 Wrong password. Check"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn silent_or_endless_server_ends_the_attempt() {
    for payload in [webhook(), Payload::Mail(mail(&["vera@example.com"]))] {
        assert_eq!(send(payload.clone(), stay_silent).await.0, Err(SendError::timeout(ATTEMPT_TIMEOUT)));
        let text = retry(send(payload, flood).await.0);
        assert!(text.starts_with("no HTTP response from") || text.starts_with("no SMTP greeting from"), "{text}");
    }
}
