//! A connection to a mail server: greeting, encryption and authentication.

use std::net::IpAddr;

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_domain::channel::Security;
use bursar_net::{Address, BoxedStream};
use bursar_outbound::{connect, quote, secure};
use tokio::io::{AsyncWriteExt, BufReader};
use zeroize::Zeroizing;

use super::reply::Reply;
use crate::{Secret, SendError, network_sender::Sending};

const CHECK_PROTOCOL: &str = "Check the channel's port and security";

/// A connection that has the security that the channel demands.
pub(super) struct Session {
    stream: BufReader<BoxedStream>,
    pub(super) server: Address,
    /// The words of each extension that the server offers, in upper case.
    extensions: Vec<Vec<String>>,
}

/// What proves the identity of a user.
pub(super) enum Proof {
    Password(Secret),
    AccessToken(Secret),
}

impl Session {
    pub(super) async fn open(sending: Sending<'_>, server: Address, security: Security) -> Result<Self, SendError> {
        let mut stream = connect(sending.route(), &server).await?;
        if security == Security::Tls {
            stream = secure(sending.route(), &server, stream).await?;
        }
        let mut session = Self { stream: BufReader::new(stream), server, extensions: Vec::new() };
        let greeting = Reply::read(&mut session.stream)
            .await
            .map_err(|error| SendError::Retry(format!("no SMTP greeting from {}: {error}. {CHECK_PROTOCOL}", session.server)))?;
        if !greeting.is_positive() {
            return Err(session.failed("the greeting", &greeting, "Check that the server accepts connections from this node"));
        }
        let name = client_name(sending.options.node_host.as_deref());
        session.hello(&name).await?;
        if security != Security::StartTls {
            return Ok(session);
        }
        if session.parameters("STARTTLS").is_none() {
            return Err(SendError::Retry(format!("{} does not offer STARTTLS. {CHECK_PROTOCOL}", session.server)));
        }
        session.expect("STARTTLS", "STARTTLS", CHECK_PROTOCOL).await?;
        // The buffer is dropped, so that text from before the handshake cannot pass for an encrypted reply.
        let stream = secure(sending.route(), &session.server, session.stream.into_inner()).await?;
        let mut session = Self { stream: BufReader::new(stream), server: session.server, extensions: Vec::new() };
        session.hello(&name).await?;
        Ok(session)
    }

    async fn hello(&mut self, name: &str) -> Result<(), SendError> {
        const REMEDY: &str = "Check that the server accepts the host name of this node";
        let reply = self.command("EHLO", &format!("EHLO {name}")).await?;
        if reply.is_permanent() {
            return self.expect("HELO", &format!("HELO {name}"), REMEDY).await;
        }
        if !reply.is_positive() {
            return Err(self.failed("EHLO", &reply, REMEDY));
        }
        // Some servers write `AUTH=LOGIN`, as a draft of the standard did.
        let words = |line: &String| line.split([' ', '=']).filter(|word| !word.is_empty()).map(str::to_ascii_uppercase).collect();
        self.extensions = reply.lines.iter().skip(1).map(words).collect();
        Ok(())
    }

    /// The parameters of an extension, if the server offers it.
    fn parameters(&self, extension: &str) -> Option<Vec<&str>> {
        let mut lines = self.extensions.iter().filter(|words| words.first().is_some_and(|word| word == extension)).peekable();
        lines.peek()?;
        let mut parameters: Vec<_> = lines.flat_map(|words| &words[1..]).map(String::as_str).collect();
        parameters.sort_unstable();
        parameters.dedup();
        Some(parameters)
    }

    pub(super) async fn authenticate(&mut self, user: &str, proof: &Proof) -> Result<(), SendError> {
        const STEP: &str = "authentication";
        let offered = self.parameters("AUTH").unwrap_or_default();
        let offers = if offered.is_empty() { "no authentication".to_owned() } else { quote(&offered.join(", ")) };
        let encode = |text: String| Zeroizing::new(STANDARD.encode(Zeroizing::new(text)));
        let (mechanism, responses) = match proof {
            Proof::Password(password) if offered.contains(&"PLAIN") => {
                ("PLAIN", vec![encode(format!("\0{user}\0{}", password.expose()))])
            }
            Proof::Password(password) if offered.contains(&"LOGIN") => {
                ("LOGIN", vec![encode(user.to_owned()), encode(password.expose().to_owned())])
            }
            // A server sends its reason for a refusal as a challenge, which needs an empty response.
            Proof::AccessToken(token) if offered.contains(&"XOAUTH2") => {
                ("XOAUTH2", vec![encode(format!("user={user}\x01auth=Bearer {}\x01\x01", token.expose())), encode(String::new())])
            }
            _ => {
                let needed = if matches!(proof, Proof::Password(_)) { "PLAIN or LOGIN" } else { "XOAUTH2" };
                return Err(SendError::Retry(format!(
                    "cannot authenticate at {}: it offers {offers}, and the channel needs {needed}. Check the channel's user, \
                     security and OAuth settings",
                    self.server
                )));
            }
        };
        let mut reply = self.command(STEP, &format!("AUTH {mechanism}")).await?;
        for response in responses {
            if reply.code == 334 {
                reply = self.command(STEP, &response).await?;
            }
        }
        if reply.is_positive() {
            return Ok(());
        }
        let secret = if matches!(proof, Proof::Password(_)) { "password" } else { "the permissions of its OAuth client" };
        Err(self.failed(STEP, &reply, &format!("Check the channel's user and {secret}. The server offers {offers}")))
    }

    /// Sends a line and reads the reply, which can be negative.
    pub(super) async fn command(&mut self, step: &str, line: &str) -> Result<Reply, SendError> {
        self.exchange(step, Zeroizing::new(format!("{line}\r\n")).as_bytes()).await
    }

    pub(super) async fn exchange(&mut self, step: &str, bytes: &[u8]) -> Result<Reply, SendError> {
        let exchange = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await?;
            Reply::read(&mut self.stream).await
        };
        let reply = exchange.await;
        reply.map_err(|error| self.failed(step, &error, "Check the server's log"))
    }

    /// Sends a line that must get a positive reply.
    pub(super) async fn expect(&mut self, step: &str, line: &str, remedy: &str) -> Result<(), SendError> {
        let reply = self.command(step, line).await?;
        if reply.is_positive() { Ok(()) } else { Err(self.failed(step, &reply, remedy)) }
    }

    /// Even a permanent error of these steps is retried: it affects all messages, and ends when the settings are corrected.
    pub(super) fn failed(&self, step: &str, cause: &impl ToString, remedy: &str) -> SendError {
        SendError::Retry(format!("{step} failed at {}: {}. {remedy}", self.server, quote(&cause.to_string())))
    }
}

/// The argument of `EHLO`: a host name, or an address literal (RFC 5321, 4.1.3).
fn client_name(host: Option<&str>) -> String {
    let host = host.unwrap_or("127.0.0.1");
    match host.parse() {
        Ok(IpAddr::V4(address)) => format!("[{address}]"),
        Ok(IpAddr::V6(address)) => format!("[IPv6:{address}]"),
        Err(_) => host.to_owned(),
    }
}
