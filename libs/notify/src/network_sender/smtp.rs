//! E-mail over SMTP.

mod reply;
mod session;

use bursar_domain::{
    notification::{AttemptDetails, AttemptResult, RecipientResult},
    text::Email,
};
use bursar_net::Address;
use bursar_outbound::{CLOSING_TIMEOUT, quote};
use tokio::time::timeout;

use self::session::{Proof, Session};
use super::{
    Sending,
    mime::{compose, parse_address},
    oauth,
};
use crate::{Attempt, Mail, SendError};

const CHECK_SENDER: &str = "Check the channel's sender address, user and security";

/// The server's decision about one recipient.
struct Recipient<'m> {
    address: &'m str,
    result: AttemptResult,
    /// Empty if the recipient is accepted.
    reason: String,
}

pub(super) async fn send(sending: Sending<'_>, mail: &Mail) -> Result<Attempt, SendError> {
    let invalid = |what: &str, value: &str| SendError::Retry(format!("invalid {what} “{}”. Correct the channel", quote(value)));
    let server = Address::new(&mail.host, mail.port).map_err(|_| invalid("host", &mail.host))?;
    let from = parse_address(&mail.from).ok_or_else(|| invalid("sender address", &mail.from))?;
    let login = match (&mail.login, &sending.options.oauth) {
        (Some((user, secret)), Some(client)) => {
            Some((user, Proof::AccessToken(oauth::access_token(sending, client, secret).await?)))
        }
        (Some((user, password)), None) => Some((user, Proof::Password(password.clone()))),
        (None, _) => None,
    };
    let mut session = Session::open(sending, server, mail.security).await?;
    if let Some((user, proof)) = &login {
        session.authenticate(user, proof).await?;
    }
    session.expect("MAIL FROM", &format!("MAIL FROM:<{from}>"), CHECK_SENDER).await?;
    let mut recipients = Vec::new();
    for address in &mail.to {
        recipients.push(add_recipient(&mut session, address).await?);
    }
    let (accepted, others): (Vec<_>, Vec<_>) = recipients.iter().partition(|to| to.result == AttemptResult::Delivered);
    let reasons = quote(&others.iter().map(|to| format!("{}: {}", to.address, to.reason)).collect::<Vec<_>>().join("; "));
    let is_deferred = others.iter().any(|to| to.result == AttemptResult::Failed);
    let outcome = if accepted.is_empty() {
        let server = &session.server;
        let text =
            format!("{server} did not accept {reasons}. If that lasts, check the addresses, and that the channel may relay mail");
        Err(if is_deferred { SendError::Retry(text) } else { SendError::Refused(text) })
    } else {
        let to = accepted.iter().filter_map(|to| parse_address(to.address)).collect();
        let answer =
            transfer(&mut session, &compose(sending.message, mail, from, to, sending.sender.clock.now_unix_ms())?).await?;
        let verb = if is_deferred { "not accepted" } else { "refused" };
        Ok(if others.is_empty() {
            answer
        } else {
            format!("{answer}; {} of {} recipients {verb}: {reasons}", others.len(), mail.to.len())
        })
    };
    // The server has decided, whatever happens now.
    let _ = timeout(CLOSING_TIMEOUT, session.command("QUIT", "QUIT")).await;
    let result = |to: &Recipient<'_>| Some(RecipientResult::new(Email::parse("to", to.address).ok()?, to.result, &to.reason));
    Ok(Attempt {
        outcome,
        details: AttemptDetails { retry_after_ms: None, recipients: recipients.iter().filter_map(result).collect() },
    })
}

async fn add_recipient<'m>(session: &mut Session, address: &'m str) -> Result<Recipient<'m>, SendError> {
    if parse_address(address).is_none() {
        return Ok(Recipient { address, result: AttemptResult::Refused, reason: "not a valid ASCII address".into() });
    }
    let reply = session.command("RCPT TO", &format!("RCPT TO:<{address}>")).await?;
    let (result, reason) = match reply.code {
        200..=299 => (AttemptResult::Delivered, String::new()),
        // The server closes the connection.
        421 => return Err(session.failed("RCPT TO", &reply, "Check the server's log")),
        _ if reply.is_unknown_mailbox() => (AttemptResult::Refused, reply.to_string()),
        _ => (AttemptResult::Failed, reply.to_string()),
    };
    Ok(Recipient { address, result, reason })
}

async fn transfer(session: &mut Session, content: &[u8]) -> Result<String, SendError> {
    let reply = session.command("DATA", "DATA").await?;
    if reply.code != 354 {
        return Err(session.failed("DATA", &reply, "Check the server's log"));
    }
    let reply = session.exchange("DATA", &with_final_dot(content)).await?;
    match (reply.is_positive(), reply.is_permanent()) {
        (true, _) => Ok(reply.to_string()),
        (false, true) if reply.is_about_sender() => Err(session.failed("DATA", &reply, CHECK_SENDER)),
        (false, true) => Err(SendError::Refused(format!(
            "{} refused the message: {reply}. Check the server's content filters and size limit",
            session.server
        ))),
        (false, false) => Err(session.failed("DATA", &reply, "Check the server's log")),
    }
}

/// A line with one dot ends the content, so a dot at the start of a line is doubled (RFC 5321, 4.5.2).
fn with_final_dot(content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(content.len() + 16);
    for line in content.split_inclusive(|byte| *byte == b'\n') {
        bytes.extend(line.starts_with(b".").then_some(b'.'));
        bytes.extend_from_slice(line);
    }
    bytes.extend_from_slice(if bytes.ends_with(b"\r\n") { b".\r\n" } else { b"\r\n.\r\n" });
    bytes
}
