//! Detects that a data directory runs twice. Copies have the same id and certificate, so each process has a random instance id.
//!
//! ```text
//! process                       authority node                 the member's address in the ledger
//!    ├── Check(own id) ─────────────> ├── Identify ──────────────────> │
//!    │ <── Unique or Cloned ──────────┤ <── Identified(an id) ─────────┤
//!    └── Stopping, after Cloned ────> raises the alert
//! ```
//!
//! `Cloned` means that another process answered while the caller waited, and `Stopping` that the caller was still alive after
//! that. So both ran at the same time. Silence and errors prove nothing, and never refuse a process.

use std::time::Duration;

use bursar_macros::boxed;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::debug;

use crate::{Address, Dialer, Entropy, FrameReader, FrameWriter, Hello, Lane, Link, Member, StoreId, TaskSet};

/// The time between two checks of a running process.
pub const CLONE_CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout of a request, including the dial. It limits how long a check delays a process.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for other nodes after the first `Unique`. A node that cannot reach the recorded address answers sooner than one
/// that finds the other process.
const UNIQUE_WAIT: Duration = Duration::from_millis(500);
/// How long a caller may keep its connection.
const SERVE_TIMEOUT: Duration = Duration::from_secs(10);

/// This process, as distinct from others with a copy of its data directory.
#[derive(Clone)]
pub struct Instance {
    id: InstanceId,
    dialer: Dialer,
}

/// Two processes of one member run at the same time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data directory runs twice: the process at {address} continues, the one at {refused_address} was refused")]
pub struct Cloned {
    /// The member's address in the ledger, where the process answers that continues.
    pub address: String,
    /// The advertised address of the refused process, and the IP address that it connects from.
    pub refused_address: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct InstanceId(#[serde(with = "serde_bytes")] [u8; 16]);

/// The messages on [`Lane::Instance`]. Before them, the port sends the caller's IP address as a text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Message {
    Identify,
    Identified(InstanceId),
    Check(InstanceId),
    /// No other process has answered.
    Unique,
    /// See [`Cloned::address`].
    Cloned(String),
    /// See [`Cloned::refused_address`].
    Stopping(String),
}

struct Answer {
    message: Message,
    /// The address that has answered.
    address: Address,
    /// The IP address of this process, as the peer sees it.
    source: String,
    link: Link,
}

impl Instance {
    /// Creates the instance of this process. All its ports must use the same one.
    pub fn new(dialer: Dialer, entropy: &dyn Entropy) -> Self {
        Self { id: InstanceId(entropy.array()), dialer }
    }

    /// Asks authority nodes whether another process answers at this member's address in the ledger. One node that finds it is
    /// enough. After an error, this process must stop.
    #[boxed]
    pub async fn check(&self, advertised: &Address, nodes: Vec<(Member, Address)>) -> Result<(), Cloned> {
        let answer = self.first_answer(nodes, None, Message::Check(self.id)).await;
        let Some(Answer { message: Message::Cloned(address), source, mut link, .. }) = answer else { return Ok(()) };
        let refused_address = format!("{advertised} (connecting from {source})");
        let sent = link.writer.send(&Message::Stopping(refused_address.clone())).await;
        if let Err(error) = sent.and(link.writer.close().await) {
            debug!(%error, "cannot confirm the clone to the authority node");
        }
        Err(Cloned { address, refused_address })
    }

    /// Serves a connection on [`Lane::Instance`]. `recorded` has the caller's addresses in the ledger; storage servers check no
    /// callers and pass none. Returns the clone if the caller is one.
    pub async fn serve(
        &self,
        hello: &Hello,
        recorded: Vec<Address>,
        mut reader: FrameReader,
        mut writer: FrameWriter,
    ) -> Option<Cloned> {
        let serving = async {
            let request: Message = reader.receive().await.ok()?;
            let answer = match request {
                Message::Identify => Message::Identified(self.id),
                Message::Check(id) => self.find_other(hello, id, recorded).await.map_or(Message::Unique, Message::Cloned),
                Message::Identified(_) | Message::Unique | Message::Cloned(_) | Message::Stopping(_) => return None,
            };
            writer.send(&answer).await.ok()?;
            let Message::Cloned(address) = answer else { return None };
            // The check may come from a process that has died since, and the other id from its successor.
            let Ok(Message::Stopping(refused_address)) = reader.receive::<Message>().await else { return None };
            Some(Cloned { address, refused_address })
        };
        timeout(SERVE_TIMEOUT, serving).await.ok().flatten()
    }

    /// The address at which a process answers with the caller's identity and store, but not with the caller's instance id.
    async fn find_other(&self, hello: &Hello, caller: InstanceId, recorded: Vec<Address>) -> Option<String> {
        let member = hello.from?;
        let targets = recorded.into_iter().map(|address| (member, address)).collect();
        let answer = self.first_answer(targets, Some(hello.from_store), Message::Identify).await?;
        matches!(answer.message, Message::Identified(id) if id != caller).then(|| answer.address.to_string())
    }

    /// Sends a request to all targets at the same time, and returns the first answer other than `Unique`.
    async fn first_answer(&self, targets: Vec<(Member, Address)>, store: Option<StoreId>, request: Message) -> Option<Answer> {
        let mut calls = TaskSet::new();
        for (member, address) in targets {
            calls.spawn(call(self.dialer.clone(), member, address, store, request.clone()));
        }
        let mut deadline = Instant::now() + ANSWER_TIMEOUT;
        while let Ok(Some(ended)) = timeout_at(deadline, calls.join_next()).await {
            match ended {
                Ok(Some(Answer { message: Message::Unique, .. })) => deadline = deadline.min(Instant::now() + UNIQUE_WAIT),
                Ok(Some(answer)) => return Some(answer),
                Ok(None) | Err(_) => {}
            }
        }
        None
    }
}

async fn call(dialer: Dialer, to: Member, address: Address, store: Option<StoreId>, request: Message) -> Option<Answer> {
    let dialled = dialer.dial(&address, to, store, Lane::Instance, ANSWER_TIMEOUT).await;
    let mut link = dialled.inspect_err(|error| debug!(%to, %error, "no answer in the check for clones")).ok()?;
    let source: String = link.reader.receive().await.ok()?;
    link.writer.send(&request).await.ok()?;
    let message: Message = link.reader.receive().await.ok()?;
    Some(Answer { message, address, source, link })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use super::*;
    use crate::frame::{decode, encode};

    #[test]
    fn encodings_are_stable() {
        let id = InstanceId(*b"0123456789abcdef");
        let samples: [(Message, &[u8]); 6] = [
            (Message::Identify, b"\xa8identify"),
            (Message::Identified(id), b"\x81\xaaidentified\xc4\x100123456789abcdef"),
            (Message::Check(id), b"\x81\xa5check\xc4\x100123456789abcdef"),
            (Message::Unique, b"\xa6unique"),
            (Message::Cloned("h:1".into()), b"\x81\xa6cloned\xa3h:1"),
            (Message::Stopping("h:2".into()), b"\x81\xa8stopping\xa3h:2"),
        ];
        for (message, bytes) in samples {
            assert_eq!(encode(&message).unwrap(), bytes, "{message:?}");
            assert_eq!(decode::<Message>(bytes).unwrap(), message);
        }
    }
}
