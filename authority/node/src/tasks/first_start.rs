//! One-time tasks after a start: initialise the cluster, submit a new setup secret or the name and site of the node, and
//! delete files that are no longer needed.

use std::time::Duration;

use bursar_domain::{Actor, Hash, Rejection, RequestId, State, Submission, authority_node, cluster};
use bursar_macros::boxed;
use bursar_raft::{AddressOverride, Applied, Node, StartError, internal_submission};
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use crate::{
    directory::{DataDirectory, Introduction},
    run::RunError,
};

/// Timeout of one attempt to commit a command.
const SUBMIT_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Runs the remaining tasks. Returns only if the cluster cannot be initialised.
#[boxed]
pub(crate) async fn finish_initialisation(
    directory: &DataDirectory,
    founding: Option<Submission>,
    overrides: &[AddressOverride],
    node: &Node,
) -> Result<!, RunError> {
    if let Some(founding) = founding {
        initialise_cluster(directory, founding, node).await?;
    }
    if let Some(setup_secret) = directory.requested_setup_secret()? {
        issue_setup_secret(directory, setup_secret, node).await?;
    }
    tokio::join!(
        introduce(directory, node),
        delete_setup_secret(directory, node),
        delete_address_overrides(directory, overrides, node)
    );
    std::future::pending().await
}

/// Commits the command that initialises the cluster, unless that happened before.
async fn initialise_cluster(directory: &DataDirectory, submission: Submission, node: &Node) -> Result<(), RunError> {
    match node.found().await {
        // `NotEmpty`: an earlier start was interrupted after this step.
        Ok(()) | Err(StartError::NotEmpty) => {}
        Err(error) => return Err(error.into()),
    }
    match submit_until_decided(node, submission).await.outcome {
        Ok(_) | Err(Rejection::AlreadyFounded) => {}
        Err(rejection) => return Err(RunError::ClusterInit(rejection)),
    }
    directory.delete_founding()?;
    info!("cluster initialised");
    Ok(())
}

/// Commits the setup secret that `bursar authority new-setup-secret` has written.
async fn issue_setup_secret(directory: &DataDirectory, setup_secret: Hash, node: &Node) -> Result<(), RunError> {
    // The request is public, so it must not contain the hash that the ledger compares.
    let fingerprint = Hash::of(&setup_secret.0);
    let submission = Submission {
        actor: Actor::AuthorityNode(node.id()),
        request: RequestId::minted(&format!("setup-secret-{fingerprint}")).expect("an id of visible characters"),
        fingerprint,
        expected: None,
        planned_on: None,
        command: cluster::Command::IssueSetupSecret { setup_secret }.into(),
    };
    let Applied { outcome, revision, .. } = submit_until_decided(node, submission).await;
    // Before, this node would take the new secret for a used one. If the node stops meanwhile, its next start continues.
    if node.revisions().wait_for(|applied| *applied >= revision).await.is_ok() {
        directory.delete_setup_request()?;
    }
    match outcome {
        Ok(_) => warn!("new setup secret issued"),
        Err(rejection) => warn!(%rejection, "new setup secret rejected"),
    }
    Ok(())
}

/// Commits the name and the site that `init` or `join` has written.
async fn introduce(directory: &DataDirectory, node: &Node) {
    let Introduction { name, site } = match directory.introduction() {
        Ok(Some(introduction)) => introduction,
        Ok(None) => return,
        Err(error) => return warn!(%error, "cannot read the name and the site of this node, continuing without them"),
    };
    let (id, revision) = (node.id(), node.latest().revision());
    let command = authority_node::Command::Introduce { node: id, name, site };
    let planned = internal_submission(Actor::AuthorityNode(id), revision, id.into(), command.into());
    let request = RequestId::minted(&format!("introduce.{}", planned.fingerprint)).expect("an id of visible characters");
    if let Err(rejection) = submit_until_decided(node, Submission { request, planned_on: None, ..planned }).await.outcome {
        warn!(%rejection, "name and site of this node refused, set them with `bursar cluster edit`");
    }
    if let Err(error) = directory.delete_introduction() {
        warn!(%error, "cannot delete the file with the name and the site of this node");
    }
}

async fn submit_until_decided(node: &Node, submission: Submission) -> Applied {
    loop {
        match node.submit(submission.clone(), Instant::now() + SUBMIT_TIMEOUT).await {
            Ok(applied) => return applied,
            // Errors are temporary, or stop the node with their own message.
            Err(error) => debug!(command = %submission.command, %error, "command not decided yet, retrying"),
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Deletes the setup secret once the first administrator exists, whichever node created it. The secret is useless then, and
/// should not remain on disk.
async fn delete_setup_secret(directory: &DataDirectory, node: &Node) {
    let was_used = || node.latest().cluster().is_some_and(|cluster| cluster.setup_secret.is_none());
    let mut revisions = node.revisions();
    if revisions.wait_for(|_| was_used()).await.is_err() {
        // The node has stopped. The next start checks again.
        return;
    }
    match directory.delete_setup_secret() {
        Ok(true) => info!("deleted the file of the used setup secret"),
        Ok(false) => {}
        Err(error) => warn!(%error, "cannot delete the file of the used setup secret, delete it manually"),
    }
}

/// Deletes the addresses from `bursar authority set-peers` once none of them applies.
async fn delete_address_overrides(directory: &DataDirectory, overrides: &[AddressOverride], node: &Node) {
    let have_ended = |state: &State| (!overrides.iter().any(|moved| moved.applies_in(state))).then_some(());
    if overrides.is_empty() || node.wait_for_state(have_ended).await.is_none() {
        return;
    }
    match directory.delete_address_overrides() {
        Ok(()) => info!("addresses of moved nodes recorded in the ledger"),
        Err(error) => warn!(%error, "cannot delete the file with the addresses of moved nodes, which has no effect any more"),
    }
}
