//! Joining a cluster: `bursar authority join`

use std::{path::Path, sync::Arc, time::Duration};

use bursar_domain::{AuthorityNodeId, authority_node::Facts};
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{Address, CertificateError, ClusterKey, JoinDialer, SealError};
use bursar_raft::net_store;
use bursar_wire::invitation::Invitation;
use tokio::time::{Instant, sleep};

use super::init::facts;
use crate::{
    FRAME_BYTES_MAX,
    config::Config,
    directory::{DataDirectory, DirectoryError, NewNode, identity::Identity, joiner::Joiner},
    services::admission::{NodeJoinRequest, NodeJoinResponse, Welcome},
};

/// Timeout of one node's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Pause after all nodes were tried without success.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Parameters of a join.
pub struct Joining<'j> {
    pub world: &'j World,
    /// Data directory of the new node.
    pub directory: &'j Path,
    pub config: Config,
    pub invitation: Invitation,
    /// Total timeout.
    pub timeout: Duration,
}

/// Why a node could not join.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The received cluster key is not valid.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The authority rejected the machine.
    #[error("{reason} ({code}). {remedy}")]
    Refused {
        /// A stable error code.
        code: String,
        reason: String,
        /// What to do next.
        remedy: String,
    },
    /// No node accepted the machine in time.
    #[error(
        "no authority node admitted this machine within {} s: {}. Check that one of them runs and that this machine can reach \
         it, then join again with the same token", waited.as_secs(), attempts.join("; ")
    )]
    Unreachable {
        /// The timeout.
        waited: Duration,
        /// Each address with its last error.
        attempts: Vec<String>,
    },
}

/// Joins this machine to a cluster as an authority node. Tries the nodes that the invitation names until one admits it. After an
/// interruption it can be repeated with the same invitation.
#[boxed]
pub async fn join(joining: Joining<'_>) -> Result<AuthorityNodeId, JoinError> {
    let directory = DataDirectory::create(joining.world, joining.directory)?;
    let joiner = directory.prepare_joining(&*joining.world.entropy)?;
    let deadline = Instant::now() + joining.timeout;
    loop {
        let mut attempts = Vec::new();
        for address in &joining.invitation.addresses {
            match send_request(&joining, address, &joiner).await? {
                Ok(NodeJoinResponse::Welcome(welcome)) => {
                    return write_node(&directory, joining.config.clone(), &joiner, *welcome);
                }
                Ok(NodeJoinResponse::Refused { code, reason, remedy, retryable: false }) => {
                    return Err(JoinError::Refused { code, reason, remedy });
                }
                Ok(NodeJoinResponse::Refused { reason, .. }) => attempts.push(format!("{address}: {reason}")),
                Err(attempt) => attempts.push(attempt),
            }
        }
        if Instant::now() + RETRY_DELAY >= deadline {
            return Err(JoinError::Unreachable { waited: joining.timeout, attempts });
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn send_request(
    joining: &Joining<'_>,
    address: &Address,
    joiner: &Joiner,
) -> Result<Result<NodeJoinResponse, String>, CertificateError> {
    let request = NodeJoinRequest {
        secret: joining.invitation.secret.clone(),
        // The node may run an older version, or the cluster have a lower level. The node announces its platform when it runs.
        facts: Facts { platform: None, ..facts(&joining.world.program, joiner.store, &joining.config) },
        certificate_request: joiner.key.request()?,
    };
    let dialer = JoinDialer {
        network: Arc::clone(&joining.world.network),
        connector: joining.world.transport.connect_to_pinned(),
        store: net_store(joiner.store),
        frame_bytes_max: FRAME_BYTES_MAX,
    };
    Ok(dialer.call(address, joining.invitation.certificate_authority, &request, RESPONSE_TIMEOUT).await)
}

fn write_node(
    directory: &DataDirectory,
    config: Config,
    joiner: &Joiner,
    welcome: Welcome,
) -> Result<AuthorityNodeId, JoinError> {
    let Welcome { cluster, node, certificate, ca_certificate, cluster_key, members } = welcome;
    directory.delete_founding_leftovers()?;
    directory.write_members(&members)?;
    bursar_net::point!("join.accepted");
    directory.write(&NewNode {
        identity: Identity::new(cluster, joiner.store, node),
        config,
        ca_certificate: &ca_certificate,
        certificate: &certificate,
        key: &joiner.key,
        cluster_key: &ClusterKey::from_bytes(&cluster_key)?,
    })?;
    directory.delete_joining()?;
    Ok(node)
}
