//! The sender against scripted servers in memory, with paused time.

#![allow(clippy::unwrap_used, reason = "a failed test may panic")]

use std::{
    io,
    sync::{Arc, Mutex},
};

use async_trait::async_trait;
use bursar_domain::channel::Security;
use bursar_net::{Address, BoxedStream, Listener, Network, SystemClock, ThreadBlocking};
use bursar_notify::{ATTEMPT_TIMEOUT, Mail, Message, NetworkSender, Payload, Secret, SendError, Sender, Webhook};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};

/// A network with a single connection. A second connection, as after a redirect, fails the test.
struct OneConnection(Mutex<Option<DuplexStream>>);

#[async_trait]
impl Network for OneConnection {
    async fn connect(&self, _address: &Address) -> io::Result<BoxedStream> {
        Ok(Box::new(self.0.lock().unwrap().take().expect("one connection for each attempt")))
    }

    async fn bind(&self, _address: &Address) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Sends a message to `server`. Returns the outcome and the result of the server.
async fn send<T>(payload: Payload, server: impl AsyncFnOnce(DuplexStream) -> T) -> (Result<String, SendError>, T) {
    let (near, far) = duplex(64 << 10);
    let network = Arc::new(OneConnection(Mutex::new(Some(near))));
    let sender = NetworkSender { network, clock: Arc::new(SystemClock), blocking: Arc::new(ThreadBlocking) };
    let message = Message { key: "key-7".into(), ca_certificate: None, payload };
    tokio::join!(sender.send(&message), server(far))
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
    assert!(request.starts_with("POST /hooks/token HTTP/1.1\r\nhost: 127.0.0.1:8080\r\n"), "{request}");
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

/// Sends a mail to a server without STARTTLS that answers by the first word of each recipient, and answers the content with
/// `stored`. Returns the outcome and all that the server received.
async fn submit(mail: Mail, stored: &str) -> (Result<String, SendError>, String) {
    let server = async |stream: DuplexStream| {
        let (mut stream, mut received, mut in_data) = (BufReader::new(stream), String::new(), false);
        stream.write_all(b"220 ready\r\n").await.unwrap();
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).await.unwrap() == 0 {
                return received;
            }
            received += &line;
            let answer = match line.trim_end() {
                "." => stored,
                _ if in_data => continue,
                "DATA" => "354 go on",
                command if command.starts_with("EHLO") => "250-mail.test\r\n250 AUTH PLAIN",
                command if command.starts_with("AUTH") => "535 5.7.8 Wrong password",
                command if command.starts_with("RCPT TO:<unknown") => "550 5.1.1 No such mailbox",
                command if command.starts_with("RCPT TO:<full") => "452 4.2.2 Mailbox full",
                command if command.starts_with("RCPT TO:<foreign") => "550 5.7.1 Not allowed",
                command if command.starts_with("RCPT TO:<left") => "550 5.1.1 User unknown in relay recipient table",
                command if command.starts_with("RCPT TO:<innocent") => "550 Sender verify failed",
                _ => "250 OK",
            };
            in_data = answer.starts_with("354");
            stream.write_all(format!("{answer}\r\n").as_bytes()).await.unwrap();
        }
    };
    send(Payload::Mail(mail), server).await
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
    for (to, stored) in
        [("unknown@example.com", "250 Stored"), ("left@example.com", "250 Stored"), ("vera@example.com", "554 5.6.0 Spam")]
    {
        let (outcome, _) = submit(mail(&[to]), stored).await;
        assert!(matches!(outcome, Err(SendError::Refused(_))), "{outcome:?}");
    }
    for (to, code) in [
        ("full@example.com", "452"),
        ("foreign@example.com", "550"),
        ("innocent@example.com", "550"),
        ("vera@example.com", "451"),
    ] {
        let text = retry(submit(mail(&[to]), "451 Try later").await.0);
        assert!(text.contains(code), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn password_is_not_sent_without_starttls() {
    let with_login = Mail { login: Some(("bursar".into(), Secret::new("hunter2"))), ..mail(&["vera@example.com"]) };
    let (outcome, received) = submit(Mail { security: Security::StartTls, ..with_login.clone() }, "250 Stored").await;
    assert!(retry(outcome).contains("does not offer STARTTLS"));
    assert_eq!(received, "EHLO example.com\r\n");
    let text = retry(submit(with_login, "250 Stored").await.0);
    assert!(text.starts_with("authentication failed at 127.0.0.1:25: 535 5.7.8 Wrong password. Check"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn blank_line_in_the_extensions_is_an_error() {
    let server = async |mut stream: DuplexStream| {
        stream.write_all(b"220 ready\r\n250-mail.test\r\n250- \r\n250 HELP\r\n").await.unwrap();
        stay_silent(stream).await;
    };
    retry(send(Payload::Mail(mail(&["vera@example.com"])), server).await.0);
}

#[tokio::test(start_paused = true)]
async fn silent_or_endless_server_ends_the_attempt() {
    for payload in [webhook(), Payload::Mail(mail(&["vera@example.com"]))] {
        assert_eq!(send(payload.clone(), stay_silent).await.0, Err(SendError::timeout(ATTEMPT_TIMEOUT)));
        let text = retry(send(payload, flood).await.0);
        assert!(text.starts_with("no HTTP response from") || text.starts_with("no SMTP greeting from"), "{text}");
    }
}
