//! The part of this node in a rotation of the cluster key: it reports its recipient, and as the leader creates the new key.

use std::time::Duration;

use bursar_domain::{
    Actor, State,
    cluster::{
        Command,
        keys::{Envelope, NewKey, Recipient},
    },
};
use bursar_fleet::submit_certificate_command;
use bursar_macros::boxed;
use bursar_net::{ClusterKey, Entropy};
use bursar_protocol::{TicketSigner, all_cluster_keys_at};
use bursar_raft::Node;
use tokio::time::sleep;
use tracing::debug;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[boxed]
pub(crate) async fn run(node: &Node, stored: &ClusterKey, entropy: &dyn Entropy) -> ! {
    loop {
        sleep(CHECK_INTERVAL).await;
        let state = node.latest();
        let Some(command) = next_step(node, &state, stored, entropy) else { continue };
        if let Err(error) = submit_certificate_command(node, Actor::AuthorityNode(node.id()), &state, command).await {
            debug!(error, "step of the key rotation not applied, retrying");
        }
    }
}

fn next_step(node: &Node, state: &State, stored: &ClusterKey, entropy: &dyn Entropy) -> Option<Command> {
    let keys = &state.cluster()?.keys;
    let (request, recipient) = (keys.request.as_ref()?, Recipient(stored.recipient()?));
    if request.recipients.get(&node.id()) != Some(&recipient) {
        return Some(Command::ReportKeyRecipient { node: node.id(), recipient });
    }
    let recipients = request.complete_recipients(state).filter(|_| node.leader() == Some(node.id()))?;
    let new = all_cluster_keys_at(stored, state).ok()?.rotated(entropy);
    let envelopes =
        recipients.into_iter().map(|recipient| Envelope { recipient, sealed: new.envelope_for(recipient.0, entropy) });
    let key = NewKey { envelopes: envelopes.collect(), ticket_key: TicketSigner::new(&new).public_key() };
    Some(Command::RotateKey { rotations: keys.rotations, key })
}
