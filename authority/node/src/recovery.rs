//! Commands for emergencies. They work on a data directory whose node does not run, and need no quorum.
//!
//! | command | what is lost |
//! |---|---|
//! | [`restore`] | all nodes |
//! | [`recover`] | the majority of the nodes |
//! | [`new_setup_secret`] | the credentials of all administrators |

mod error;
mod restore;
mod survey_text;
mod survivor;

use std::path::{Path, PathBuf};

use bursar_domain::{Actor, AuthorityNodeId, Cursor, Epoch, Hash, Level, Proposal, RequestId, Submission, Timestamp, cluster};
use bursar_host::World;
use bursar_raft::StoppedNode;

use crate::{
    directory::{DataDirectory, identity::Identity, stores::Stores},
    setup::init::generate_setup_secret,
};

pub use error::RecoveryError;
pub use restore::{Restored, Restoring, restore, restore_with_state};
pub use survivor::{RecoveryOptions, Survey, recover, survey};

/// The result of a restore or a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEpoch {
    /// The only member.
    pub node: AuthorityNodeId,
    /// The last record of the former epoch.
    pub after: Cursor,
    pub epoch: Epoch,
    /// The file with the new setup secret, if one was requested.
    pub setup_secret_file: Option<PathBuf>,
}

/// Writes a new setup secret, and returns its file. The node submits it at its next start.
pub fn new_setup_secret(world: &World, root: &Path) -> Result<PathBuf, RecoveryError> {
    let directory = DataDirectory::open(world, root)?;
    let level = open_member(world, &directory, &directory.identity()?)?.state().level();
    if level < Level::FIFTH {
        return Err(RecoveryError::LevelTooLow(level));
    }
    Ok(directory.request_setup_secret(&generate_setup_secret(&*world.entropy))?)
}

fn open_stores(world: &World, directory: &DataDirectory, identity: &Identity) -> Result<Stores, RecoveryError> {
    Ok(Stores::open(directory, identity, world.blocking.worker("raft-log"), 0)?)
}

/// Opens the stores of a node that is a member of its cluster, as far as it knows.
pub(crate) fn open_member(world: &World, directory: &DataDirectory, identity: &Identity) -> Result<StoppedNode, RecoveryError> {
    let Stores { log, ledger, recovered } = open_stores(world, directory, identity)?;
    let node = StoppedNode::open(log, ledger, recovered, world.program.supported).map_err(RecoveryError::Unusable)?;
    directory.check_against(node.state())?;
    let is_member = node.state().authority_nodes().get(identity.node).is_some_and(|row| row.intent.is_present());
    if is_member { Ok(node) } else { Err(RecoveryError::NoMember(identity.node)) }
}

/// Decides the command that starts an epoch, in memory. `command` gets the epoch and the hash of a new setup secret, which is
/// written first: it must not become valid without its file.
fn start_epoch(
    world: &World,
    directory: &DataDirectory,
    node: &mut StoppedNode,
    with_setup_secret: bool,
    command: impl FnOnce(Epoch, Option<Hash>) -> cluster::Command,
) -> Result<NewEpoch, RecoveryError> {
    let secret = with_setup_secret.then(|| generate_setup_secret(&*world.entropy));
    let (time, after) = (Timestamp(world.clock.now_unix_ms()), node.state().cursor());
    // If the clock is behind, two restores of one backup must still get different epochs.
    let ahead = || Epoch(after.epoch.0 + 1 + u64::from(u16::from_be_bytes(world.entropy.array())));
    let epoch = Some(Epoch::starting_at(time)).filter(|epoch| *epoch > after.epoch).unwrap_or_else(ahead);
    let request = format!("epoch-after-{after}");
    let submission = Submission {
        actor: Actor::Founder,
        request: RequestId::minted(&request).expect("an id of visible characters"),
        fingerprint: Hash::of(request.as_bytes()),
        expected: None,
        planned_on: None,
        command: command(epoch, secret.as_ref().map(|secret| Hash::of(secret.as_bytes()))).into(),
    };
    let reply = node.apply(&Proposal { time, submission }).map_err(RecoveryError::Rejected)?;
    let setup_secret_file = secret.map(|secret| directory.write_setup_secret(&secret)).transpose()?;
    Ok(NewEpoch { node: AuthorityNodeId(reply.object.number()), after, epoch: node.state().epoch(), setup_secret_file })
}
