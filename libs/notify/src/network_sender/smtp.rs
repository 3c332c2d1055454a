//! E-mail over SMTP.

use std::{
    error::Error as _,
    time::{Duration, UNIX_EPOCH},
};

use bursar_domain::channel::Security;
use bursar_net::Address;
use lettre::{
    Address as MailAddress,
    address::Envelope,
    message::{
        Mailbox, Mailboxes, MultiPart,
        header::{HeaderName, HeaderValue, To},
    },
    transport::smtp::{
        Error,
        authentication::{Credentials, Mechanism},
        client::{AsyncSmtpConnection, Certificate, TlsParameters},
        commands::{self, Data, Rcpt},
        extension::ClientId,
    },
};
use tokio::time::timeout;

use super::{
    CLOSING_TIMEOUT, NetworkSender,
    connect::{TLS_REMEDY, connect, connect_with_tls, unusable_authorities},
    line_stream::LineStream,
    quote,
};
use crate::{Mail, Message, SendError, line::one_line};

const SUBJECT_CHARS_MAX: usize = 200;

pub(super) async fn send(sender: &NetworkSender, message: &Message, mail: &Mail) -> Result<String, SendError> {
    let invalid = |what: &str, value: &str| SendError::Retry(format!("invalid {what} “{}”. Correct the channel", quote(value)));
    let server = Address::new(&mail.host, mail.port).map_err(|_| invalid("host", &mail.host))?;
    let from = parse_address(&mail.from).ok_or_else(|| invalid("sender address", &mail.from))?;
    let mut session = Session::open(sender, message, mail.security, server, &from).await?;
    if let Some((user, password)) = &mail.login {
        let credentials = Credentials::new(user.clone(), password.expose().to_owned());
        let result = session.connection.auth(&[Mechanism::Plain, Mechanism::Login], &credentials).await;
        result.map_err(|error| session.failed("authentication", &error, "Check the channel's user, password and security"))?;
    }
    let result = session.connection.command(commands::Mail::new(Some(from.clone()), Vec::new())).await;
    result.map_err(|error| session.failed("MAIL FROM", &error, "Check the channel's sender address, user and security"))?;
    let Recipients { accepted, refusals } = session.add_recipients(&mail.to).await?;
    let content = compose(message, mail, from, accepted, sender.clock.now_unix_ms())?;
    let answer = session.transfer(&content).await?;
    // The server has accepted the message, whatever happens now.
    let _ = timeout(CLOSING_TIMEOUT, session.connection.quit()).await;
    if refusals.is_empty() {
        return Ok(answer);
    }
    Ok(format!("{answer}; {} of {} recipients refused: {}", refusals.len(), mail.to.len(), quote(&refusals.join("; "))))
}

/// A connection that has the security that the channel demands.
struct Session {
    connection: AsyncSmtpConnection,
    server: Address,
}

#[derive(Default)]
struct Recipients {
    accepted: Vec<MailAddress>,
    /// Each refused address with the reason.
    refusals: Vec<String>,
}

impl Session {
    async fn open(
        sender: &NetworkSender,
        message: &Message,
        security: Security,
        server: Address,
        from: &MailAddress,
    ) -> Result<Self, SendError> {
        let stream = match security {
            Security::Tls => connect_with_tls(sender, &server, message).await?,
            Security::StartTls | Security::None => connect(sender, &server).await?,
        };
        let name = ClientId::Domain(from.domain().to_owned());
        let greeted = AsyncSmtpConnection::connect_with_transport(Box::new(LineStream::new(stream)), &name).await;
        let connection = greeted.map_err(|error| {
            SendError::Retry(format!(
                "no SMTP greeting from {server}: {}. Check the channel's port and security",
                describe(&error)
            ))
        })?;
        let mut session = Self { connection, server };
        if matches!(security, Security::StartTls) {
            session.start_tls(sender, message, &name).await?;
        }
        Ok(session)
    }

    async fn start_tls(&mut self, sender: &NetworkSender, message: &Message, name: &ClientId) -> Result<(), SendError> {
        if !self.connection.can_starttls() {
            let server = &self.server;
            return Err(SendError::Retry(format!("{server} does not offer STARTTLS. Check the channel's port and security")));
        }
        let (host, pem) = (self.server.host().to_owned(), message.ca_certificate.clone());
        let loaded = sender.blocking.run(move || tls_parameters(host, pem.as_deref())).await;
        let parameters = loaded.map_err(unusable_authorities)?.map_err(unusable_authorities)?;
        let result = self.connection.starttls(parameters, name).await;
        result.map_err(|error| self.failed("STARTTLS", &error, TLS_REMEDY))
    }

    /// Fails only if the server accepts no recipient.
    async fn add_recipients(&mut self, addresses: &[String]) -> Result<Recipients, SendError> {
        let (mut recipients, mut can_retry) = (Recipients::default(), false);
        for text in addresses {
            let Some(address) = parse_address(text) else {
                recipients.refusals.push(format!("{text}: not a valid ASCII address"));
                continue;
            };
            let result = self.connection.command(Rcpt::new(address.clone(), Vec::new())).await;
            match result {
                Ok(_) => recipients.accepted.push(address),
                Err(error) if error.status().is_some() => {
                    can_retry |= !is_unknown_mailbox(&error);
                    recipients.refusals.push(format!("{text}: {}", describe(&error)));
                }
                Err(error) => return Err(self.failed("RCPT TO", &error, "Check the server's log")),
            }
        }
        if !recipients.accepted.is_empty() {
            return Ok(recipients);
        }
        let (server, refusals) = (&self.server, quote(&recipients.refusals.join("; ")));
        let text =
            format!("{server} accepted no recipient: {refusals}. Check the addresses, and that the channel may relay mail");
        Err(if can_retry { SendError::Retry(text) } else { SendError::Refused(text) })
    }

    async fn transfer(&mut self, content: &[u8]) -> Result<String, SendError> {
        let result = self.connection.command(Data).await;
        result.map_err(|error| self.failed("DATA", &error, "Check the server's log"))?;
        let result = self.connection.message(content).await;
        match result {
            Ok(response) => Ok(quote(&format!("{} {}", response.code(), response.message().collect::<Vec<_>>().join(" ")))),
            Err(error) if error.is_permanent() => Err(SendError::Refused(format!(
                "{} refused the message: {}. Check the server's content filters and size limit",
                self.server,
                describe(&error)
            ))),
            Err(error) => Err(self.failed("DATA", &error, "Check the server's log")),
        }
    }

    /// Even a permanent error of these steps is retried: it affects all messages, and ends when the settings are corrected.
    fn failed(&self, step: &str, error: &Error, remedy: &str) -> SendError {
        SendError::Retry(format!("{step} failed at {}: {}. {remedy}", self.server, describe(error)))
    }
}

/// Trusts the authorities of the system and those in `pem`. It reads files, so it blocks.
fn tls_parameters(host: String, pem: Option<&str>) -> Result<TlsParameters, Error> {
    let mut builder = TlsParameters::builder(host);
    if let Some(pem) = pem {
        builder = builder.add_root_certificate(Certificate::from_pem(pem.trim_start_matches('\u{feff}').as_bytes())?);
    }
    builder.build_rustls()
}

/// Addresses that are not ASCII need SMTPUTF8 on every server along the way.
fn parse_address(text: &str) -> Option<MailAddress> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_graphic()))
}

/// The server's answer with its code, or the cause of another error.
fn describe(error: &Error) -> String {
    let cause = error.source().map_or_else(|| error.to_string(), ToString::to_string);
    quote(&match error.status() {
        Some(code) => format!("{code} {cause}"),
        None => cause,
    })
}

/// Whether a recipient was refused because of its address, and not because of a policy such as that for relaying.
fn is_unknown_mailbox(error: &Error) -> bool {
    let answer = describe(error).to_ascii_lowercase();
    let has_mailbox_code = matches!(error.status().map(u16::from), Some(550..=553));
    // The enhanced status code of RFC 3463, if the server sends one.
    match answer.split(' ').nth(1).filter(|word| word.starts_with("5.")) {
        Some(code) => has_mailbox_code && ["5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"].contains(&code),
        None => has_mailbox_code && !["relay", "sender", "auth"].iter().any(|word| answer.contains(word)),
    }
}

/// The message in the MIME format.
fn compose(message: &Message, mail: &Mail, from: MailAddress, to: Vec<MailAddress>, now_ms: u64) -> Result<Vec<u8>, SendError> {
    let failed =
        |error: lettre::error::Error| SendError::Refused(format!("cannot compose the message: {error}. Check the addresses"));
    let mailboxes: Mailboxes = to.iter().map(|address| Mailbox::new(None, address.clone())).collect();
    let composed = lettre::Message::builder()
        .envelope(Envelope::new(Some(from.clone()), to).map_err(failed)?)
        .from(Mailbox::new(None, from))
        .header(To::from(mailboxes))
        .subject(one_line(&mail.subject, SUBJECT_CHARS_MAX))
        .date(UNIX_EPOCH + Duration::from_millis(now_ms))
        // The domain is fixed, because the channel's sender address can change between two attempts.
        .message_id(Some(format!("<{}@bursar.invalid>", message.key)))
        // Suppresses out-of-office replies (RFC 3834).
        .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned()))
        .multipart(MultiPart::alternative_plain_html(mail.text.clone(), mail.html.clone()));
    Ok(composed.map_err(failed)?.formatted())
}
