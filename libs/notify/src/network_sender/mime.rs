//! A mail in the MIME format.

use std::time::{Duration, UNIX_EPOCH};

use bursar_domain::text::one_line;
use lettre::{
    Address,
    address::Envelope,
    message::{
        Mailbox, Mailboxes, MultiPart,
        header::{HeaderName, HeaderValue, To},
    },
};

use crate::{Mail, Message, SendError};

const SUBJECT_CHARS_MAX: usize = 200;

/// Addresses that are not ASCII need SMTPUTF8 on every server along the way.
pub(super) fn parse_address(text: &str) -> Option<Address> {
    text.parse().ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_graphic()))
}

pub(super) fn compose(
    message: &Message,
    mail: &Mail,
    from: Address,
    to: Vec<Address>,
    now_ms: u64,
) -> Result<Vec<u8>, SendError> {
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
