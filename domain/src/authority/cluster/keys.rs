//! The rotation of the cluster key, which must reach the present authority nodes and no removed one. From feature level 6 on.
//!
//! An administrator requests the rotation. Each node then reports a public key, its *recipient*. When all have done so, the leader
//! creates the new key, and encrypts it for each recipient. The ledger never has the key in a form that a former key opens.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Cluster, Event, change, existing_cluster};
use crate::{
    archive::{self, TicketKey},
    authority_node::{self, Intent},
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::{AuthorityNodeId, ObjectRef},
    rejection::Rejection,
    state::{Stamp, State},
    time::Timestamp,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    /// How often the cluster key was replaced.
    pub rotations: u32,
    /// The rotation that waits for nodes.
    pub request: Option<Request>,
    /// The result of the last rotation.
    pub current: Option<NewKey>,
    /// The credentials of repositories keep the signatures of these keys. Tickets need the current one.
    pub former_ticket_keys: Vec<TicketKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub since: Timestamp,
    pub recipients: BTreeMap<AuthorityNodeId, Recipient>,
}

/// An X25519 public key of an authority node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Recipient(#[serde(with = "crate::hash::hex")] pub [u8; 32]);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    /// One for each node that was present. Later nodes get the keys when they join.
    pub envelopes: Vec<Envelope>,
    /// The key for tickets that is derived from the new key.
    pub ticket_key: TicketKey,
}

/// The new key and all former ones, encrypted for one recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Envelope {
    pub recipient: Recipient,
    #[serde(with = "serde_bytes")]
    pub sealed: Vec<u8>,
}

impl Keys {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Request {
    /// The nodes that have not reported yet, and those that are being removed and must not get the key.
    pub fn awaited<'r>(&'r self, state: &'r State) -> impl Iterator<Item = AuthorityNodeId> {
        let present = state.authority_nodes().iter().filter(|node| node.intent.is_present());
        let stays = |intent| matches!(intent, Intent::Joining { .. } | Intent::Voting);
        present.filter(move |node| !stays(node.intent) || !self.recipients.contains_key(&node.id)).map(|node| node.id)
    }

    /// The recipients of the new key. `None` while a node is awaited.
    pub fn complete_recipients(&self, state: &State) -> Option<Vec<Recipient>> {
        let present = state.authority_nodes().iter().filter(|node| node.intent.is_present());
        let recipients = present.filter_map(|node| self.recipients.get(&node.id).copied());
        self.awaited(state).next().is_none().then(|| recipients.collect())
    }
}

impl Cluster {
    /// The event that sets the key for tickets, unless it is set. After a rotation, `offered` may come from a node that lags.
    pub(crate) fn ticket_key_event(&self, offered: TicketKey) -> Option<archive::Event> {
        let key = self.keys.current.as_ref().map_or(offered, |current| current.ticket_key);
        let former = self.keys.former_ticket_keys.iter().copied().chain(self.ticket_key.filter(|_| self.keys.rotations > 0));
        (self.ticket_key != Some(key)).then(|| archive::Event::TicketKeySet { key, former: former.collect() })
    }
}

pub(super) fn request(draft: &mut Draft<'_>) -> Outcome {
    if existing_cluster(draft.state())?.keys.request.is_some() {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    draft.emit(Event::KeyRotationRequested.into());
    Ok(Reply::changed(ObjectRef::Cluster))
}

pub(super) fn report(draft: &mut Draft<'_>, node: AuthorityNodeId, recipient: Recipient) -> Outcome {
    authority_node::existing(draft.state(), node)?;
    let request = existing_cluster(draft.state())?.keys.request.as_ref();
    if request.is_none_or(|request| request.recipients.get(&node) == Some(&recipient)) {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    draft.emit(Event::KeyRecipientReported { node, recipient }.into());
    Ok(Reply::changed(ObjectRef::Cluster))
}

/// Changes nothing if the nodes or the key have changed since the leader has planned it.
pub(super) fn rotate(draft: &mut Draft<'_>, rotations: u32, key: &NewKey) -> Outcome {
    let state = draft.state();
    let cluster = existing_cluster(state)?;
    let recipients = cluster.keys.request.as_ref().and_then(|request| request.complete_recipients(state));
    let addressed = key.envelopes.iter().map(|envelope| envelope.recipient).collect();
    if cluster.keys.rotations != rotations || recipients != Some(addressed) {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    let has_tickets = cluster.ticket_key.is_some();
    draft.emit(Event::KeyRotated { key: key.clone() }.into());
    let cluster = draft.state().cluster().ok_or(Rejection::NotFounded)?;
    if let Some(event) = cluster.ticket_key_event(key.ticket_key).filter(|_| has_tickets) {
        draft.emit(event.into());
    }
    Ok(Reply::changed(ObjectRef::Cluster))
}

pub(super) fn requested(state: &mut State, stamp: Stamp) {
    change(state, stamp, |cluster| cluster.keys.request = Some(Request { since: stamp.at, recipients: BTreeMap::new() }));
}

pub(super) fn reported(state: &mut State, node: AuthorityNodeId, recipient: Recipient, stamp: Stamp) {
    change(state, stamp, |cluster| {
        if let Some(request) = &mut cluster.keys.request {
            request.recipients.insert(node, recipient);
        }
    });
}

pub(super) fn rotated(state: &mut State, key: &NewKey, stamp: Stamp) {
    change(state, stamp, |cluster| {
        let keys = &mut cluster.keys;
        (keys.rotations, keys.request, keys.current) = (keys.rotations + 1, None, Some(key.clone()));
    });
}
