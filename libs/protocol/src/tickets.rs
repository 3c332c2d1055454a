//! Tickets: short-lived access to one archive. An authority node signs them, and a storage server verifies them on its own.

use std::fmt;

use bursar_domain::{
    Actor, ArchiveId, Timestamp,
    archive::{Generation, Location, TicketKey},
};
use bursar_net::{ClusterKey, frame};
use data_encoding::BASE64URL_NOPAD;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, Signature, UnparsedPublicKey};
use serde::{Deserialize, Serialize};

use crate::{ArchiveRefusal, ArchiveRefusalCode};

pub const TICKET_LIFETIME_MS: u64 = 15 * 60 * 1_000;

/// Names the format of the text.
const PREFIX: &str = "bursar-ticket-1.";
/// For the format whose claims are followed by the holder. Servers read it from feature level 6 on.
const PREFIX_WITH_HOLDER: &str = "bursar-ticket-2.";
const KEY_PURPOSE: &str = "archive tickets";
const SIGNATURE_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// Put, list and delete.
    Backup,
    /// List, get and verify.
    Restore,
    /// List and verify. From feature level 6 on.
    Verify,
    /// Put and list. A node without a quorum issues it instead of [`Self::Backup`]. From feature level 6 on.
    Append,
}

impl Access {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Verify => "verify",
            Self::Append => "append",
        }
    }
}

/// The claims of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ticket {
    pub archive: ArchiveId,
    pub home: Location,
    pub access: Access,
    /// See [`Archive::fence`](bursar_domain::archive::Archive::fence).
    pub fence: Generation,
    /// The share of the file system that must stay free.
    pub reserve_percent: u8,
    /// By the wall clock.
    pub expires_at: Timestamp,
}

/// A ticket as text: a prefix, then its signature and claims in base64url. It is a secret, so it has no `Display`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SignedTicket(String);

impl SignedTicket {
    pub const fn new(text: String) -> Self {
        Self(text)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the claims if the signature is valid and the ticket has not expired.
    pub fn verify(&self, key: TicketKey, now: Timestamp) -> Result<Ticket, ArchiveRefusal> {
        self.verify_with_holder(key, now).map(|(ticket, _)| ticket)
    }

    /// Like [`Self::verify`]. Also returns the user or token that has requested the ticket, if it names one.
    pub fn verify_with_holder(&self, key: TicketKey, now: Timestamp) -> Result<(Ticket, Option<Actor>), ArchiveRefusal> {
        let invalid = || ArchiveRefusalCode::TicketInvalid.because("the ticket is malformed, or this cluster has not signed it");
        let (ticket, holder) = self.claims(key).ok_or_else(invalid)?;
        if now >= ticket.expires_at {
            let seconds = now.since_ms(ticket.expires_at) / 1_000;
            return Err(ArchiveRefusalCode::TicketExpired.because(format!("the ticket expired {seconds} s ago")));
        }
        Ok((ticket, holder))
    }

    fn claims(&self, key: TicketKey) -> Option<(Ticket, Option<Actor>)> {
        let with_holder = self.0.strip_prefix(PREFIX_WITH_HOLDER);
        let bytes = BASE64URL_NOPAD.decode(with_holder.or(self.0.strip_prefix(PREFIX))?.as_bytes()).ok()?;
        let (signature, claims) = bytes.split_at_checked(SIGNATURE_BYTES)?;
        UnparsedPublicKey::new(&ED25519, key.0).verify(claims, signature).ok()?;
        match with_holder {
            Some(_) => frame::decode(claims).ok().map(|(ticket, holder)| (ticket, Some(holder))),
            None => frame::decode(claims).ok().map(|ticket| (ticket, None)),
        }
    }
}

impl fmt::Debug for SignedTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SignedTicket(…)")
    }
}

/// Signs with an Ed25519 key that each authority node derives from the newest cluster key.
pub struct TicketSigner(Ed25519KeyPair);

impl TicketSigner {
    pub fn new(key: &ClusterKey) -> Self {
        Self(Ed25519KeyPair::from_seed_unchecked(key.newest().derive(KEY_PURPOSE).as_slice()).expect("any 32 bytes are a seed"))
    }

    pub fn public_key(&self) -> TicketKey {
        TicketKey(self.0.public_key().as_ref().try_into().expect("an Ed25519 key has 32 bytes"))
    }

    pub fn sign(&self, ticket: &Ticket) -> SignedTicket {
        self.sign_claims(PREFIX, ticket)
    }

    /// Names the holder, so that the server can report who has used the ticket.
    pub fn sign_for(&self, ticket: &Ticket, holder: Actor) -> SignedTicket {
        self.sign_claims(PREFIX_WITH_HOLDER, &(ticket, holder))
    }

    pub(crate) fn sign_bytes(&self, bytes: &[u8]) -> Signature {
        self.0.sign(bytes)
    }

    fn sign_claims(&self, prefix: &str, claims: &impl Serialize) -> SignedTicket {
        let claims = frame::encode(claims).expect("a ticket can be encoded");
        SignedTicket(format!("{prefix}{}", BASE64URL_NOPAD.encode(&[self.0.sign(&claims).as_ref(), &claims].concat())))
    }
}
