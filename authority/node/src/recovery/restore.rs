//! Creates the only node of a cluster from a backup.

use std::{
    io::{self, BufReader, Read},
    path::Path,
};

use bursar_backup::{BackupReader, Contents, Header, SecretKeys};
use bursar_domain::{AuthorityNodeId, Revision, State, Version, cluster};
use bursar_fleet::IssueError;
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{Files, Member, NodeKey};
use bursar_raft::StoppedNode;
use bursar_storage::ledger::{Applied, Recovered};

use super::{NewEpoch, RecoveryError, open_stores, start_epoch};
use crate::{
    config::Config,
    directory::{
        DataDirectory, NewNode,
        identity::{Identity, new_store},
        stores::{Stores, create_stores},
    },
    issuer::{first_names, issuer},
    setup::init::facts,
};

const READ_BYTES: usize = 1 << 20;

/// Parameters of a restore.
pub struct Restoring<'r> {
    pub backup: &'r Path,
    pub keys: &'r SecretKeys,
    /// Data directory of the new node.
    pub directory: &'r Path,
    /// Settings of the new node.
    pub config: Config,
    pub with_setup_secret: bool,
}

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    pub backup: Header,
    pub started: NewEpoch,
    /// The addresses at which storage servers look for the authority. Empty if there are no storage servers.
    pub expected_addresses: Vec<String>,
}

/// Creates a node with the base and all records of a backup, in a new epoch. The node exists only once the whole backup is verified and stored,
/// so an attempt that fails or is interrupted can be repeated.
#[boxed]
pub async fn restore(world: &World, restoring: Restoring<'_>) -> Result<Restored, RecoveryError> {
    Ok(restore_with_state(world, restoring).await?.0)
}

/// Like [`restore`]. It also returns the state of the new node.
#[doc(hidden)]
#[boxed]
pub async fn restore_with_state(world: &World, restoring: Restoring<'_>) -> Result<(Restored, State), RecoveryError> {
    let Restoring { backup, keys, directory: root, config, with_setup_secret } = restoring;
    let unusable = |source| RecoveryError::Backup { file: backup.to_owned(), source };
    let file = BufReader::with_capacity(READ_BYTES, FileReader { files: &*world.files, path: backup, offset: 0 });
    let mut reader = BackupReader::open(file, keys, world.program.supported).map_err(unusable)?;
    let (written_by, running) = (reader.header().version.clone(), world.program.version.clone());
    if Version::of_program(&written_by) > Version::of_program(&running) {
        return Err(RecoveryError::NewerBackup { file: backup.to_owned(), written_by, running });
    }

    let directory = DataDirectory::create(world, root)?;
    directory.begin_restore()?;
    // The id of the node is known only after the last record.
    let mut identity = Identity::new(reader.header().cluster, new_store(&*world.entropy), AuthorityNodeId(0));
    create_stores(&directory, identity.store)?;
    let Stores { log, ledger, .. } = open_stores(world, &directory, &identity)?;
    if reader.header().floor > Revision::ZERO {
        ledger.start_at(reader.state())?;
    }
    loop {
        let records = reader.next_records().map_err(unusable)?;
        let Some(last) = records.last() else { break };
        ledger.commit(&records, &Applied { revision: last.record.revision, head: last.hash, ..Applied::default() })?;
    }
    let Contents { header, cluster_key, state } = reader.finish().map_err(unusable)?;
    let has_servers = state.servers().iter().any(|server| server.is_present());
    let former_nodes = state.authority_nodes().iter().filter(|node| has_servers && node.intent.is_present());
    let expected_addresses = former_nodes.map(|node| node.control_address.to_string()).collect();

    let recovered = Recovered { state, applied: ledger.applied() };
    let mut node = StoppedNode::open(log, ledger, recovered, world.program.supported).map_err(RecoveryError::Unusable)?;
    let facts = facts(&world.program, identity.store, &config);
    let command = |epoch, setup_secret| cluster::Command::Restore { epoch, node: facts, setup_secret };
    let started = start_epoch(world, &directory, &mut node, with_setup_secret, command)?;
    identity.node = started.node;
    let state = node.lead_alone(identity.node).await?;

    let (key, member) = (NodeKey::generate()?, Member::authority(identity.node.0));
    let issued = issuer(world, cluster_key.clone()).certify(&state, member, first_names(&config.advertised), &key.request()?);
    let files = issued.map_err(|error| match error {
        IssueError::Certificate(error) => error,
        IssueError::Sealed(_) | IssueError::NotFounded => unreachable!("a verified backup has a cluster and the right key"),
    })?;
    directory.finish_restore(&NewNode {
        identity,
        config,
        ca_certificate: &files.ca_certificate,
        certificate: &files.certificate,
        key: &key,
        cluster_key: &cluster_key,
    })?;
    Ok((Restored { backup: header, started, expected_addresses }, state))
}

/// Reads a file from its start to its end.
struct FileReader<'f> {
    files: &'f dyn Files,
    path: &'f Path,
    offset: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.files.read_at(self.path, self.offset, buffer.len()).map_err(io::Error::other)?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        self.offset += bytes.len() as u64;
        Ok(bytes.len())
    }
}
