//! Continues a cluster that has lost its majority with one of its nodes.

use std::{path::Path, time::Duration};

use bursar_domain::{AuthorityNodeId, Cursor, Revision, ServerId, State, cluster};
use bursar_fleet::{ServerPosition, server_positions};
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{DialError, Dialer, Lane};
use bursar_raft::StoppedNode;
use bursar_storage::log::LogPosition;

use super::{NewEpoch, RecoveryError, open_member, start_epoch};
use crate::{directory::DataDirectory, run::dialer};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// What a survivor has, and what the other machines know.
pub struct Survey {
    pub node: AuthorityNodeId,
    /// The state that a recovery continues.
    pub state: State,
    /// The last record that the node knows to be committed. Later ones were perhaps never acknowledged.
    pub committed: Revision,
    pub last_entry: LogPosition,
    /// The other members, each with whether an authority node of the cluster answers at its address.
    pub others: Vec<(AuthorityNodeId, bool)>,
    pub servers: Vec<ServerPosition>,
}

impl Survey {
    /// The highest position of a storage server.
    pub fn furthest(&self) -> Option<(Cursor, ServerId)> {
        self.servers.iter().filter_map(|server| Some((*server.position.as_ref().ok()?.as_ref()?, server.server))).max()
    }
}

/// Options of a recovery.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecoveryOptions {
    pub with_setup_secret: bool,
    /// Recover although the cluster has continued in a later epoch, or may go on elsewhere.
    pub ignores_later_epoch: bool,
}

/// Finds out what a recovery would keep and lose. Changes nothing.
#[boxed]
pub async fn survey(world: &World, root: &Path) -> Result<Survey, RecoveryError> {
    Ok(open_and_survey(world, &DataDirectory::examine(world, root)?).await?.1)
}

/// Makes the node the only member of its cluster, in a new epoch. If this is interrupted, the node is either unchanged or recovered.
#[boxed]
pub async fn recover(world: &World, root: &Path, options: RecoveryOptions) -> Result<(Survey, NewEpoch), RecoveryError> {
    let directory = DataDirectory::open(world, root)?;
    let (mut node, survey) = open_and_survey(world, &directory).await?;
    if let Some((running, _)) = survey.others.iter().find(|(_, runs)| *runs) {
        return Err(RecoveryError::OtherNodeRuns(*running));
    }
    if let Some((reached, server)) = survey.furthest().filter(|(reached, _)| reached.epoch > survey.state.epoch())
        && !options.ignores_later_epoch
    {
        return Err(RecoveryError::LaterEpoch { server, reached });
    }
    let (silent, servers) = (survey.servers.iter().filter(|server| server.position.is_err()).count(), survey.servers.len());
    // Of two equal sites, each has half of the servers.
    if silent > 0 && silent * 2 >= servers && !survey.others.is_empty() && !options.ignores_later_epoch {
        return Err(RecoveryError::PerhapsCutOff { silent, servers });
    }
    let command = |epoch, setup_secret| cluster::Command::Recover { epoch, survivor: survey.node, setup_secret };
    let started = start_epoch(world, &directory, &mut node, options.with_setup_secret, command)?;
    node.lead_alone(survey.node).await?;
    directory.delete_left_behind()?;
    Ok((survey, started))
}

async fn open_and_survey(world: &World, directory: &DataDirectory) -> Result<(StoppedNode, Survey), RecoveryError> {
    let identity = directory.identity()?;
    // Its cluster has continued without it.
    if directory.was_removed()? {
        return Err(RecoveryError::NoMember(identity.node));
    }
    let node = open_member(world, directory, &identity)?;
    let connector = world.transport.connect_to_members(&directory.credentials()?)?;
    let (state, dialer) = (node.state().clone(), dialer(world, &identity, connector));
    let (others, servers) = tokio::join!(probe_others(&dialer, &state, identity.node), server_positions(dialer.clone(), &state));
    let survey =
        Survey { node: identity.node, state, committed: node.committed(), last_entry: node.last_entry(), others, servers };
    Ok((node, survey))
}

async fn probe_others(dialer: &Dialer, state: &State, own: AuthorityNodeId) -> Vec<(AuthorityNodeId, bool)> {
    let mut others = Vec::new();
    for other in state.authority_nodes().iter().filter(|node| node.id != own && node.intent.is_present()) {
        let runs = match other.peer_address.as_str().parse() {
            Ok(address) => {
                // A restored node has another id than its predecessor.
                let probed = dialer.dial_any_authority(&address, |_| true, Lane::Probe, PROBE_TIMEOUT).await;
                // A node that refuses this one, or its outdated certificate, runs too.
                probed.map_or_else(|error| matches!(error, DialError::Refused { .. }) || error.is_certificate_refused(), |_| true)
            }
            Err(_) => false,
        };
        others.push((other.id, runs));
    }
    others
}
