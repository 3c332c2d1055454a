//! The authority nodes of a simulated fleet.

use std::future::pending;
use std::sync::{Arc, Mutex};

use bursar_domain::{State, Version};
use bursar_net::MasterLicenseKey;
use bursar_node::{Config, DataDirectory, Founding, JoinError, Joining, Listen, Members};
use bursar_raft::Node;
use bursar_wire::invitation::Invitation;
use tokio::sync::watch;

use super::backup::Backup;
use super::environment::program;
use super::programs::shorten_probation;
use super::{
    API_PORT, CONTROL_PORT, PEER_PORT, ProcessLocation, STEP_TIMEOUT, SharedSettings, VERSION_DIFFERS, error_text, lock,
};
use crate::checks::secrets::Secrets;
use crate::machine::host::Program;
use crate::plan::Loss;

/// An authority node. After it has lost its data, the process continues as a new member of the cluster.
pub struct AuthorityNode {
    pub location: ProcessLocation,
    pub(super) votes: bool,
    /// The invitation to join the cluster. The first node needs none.
    pub(super) invitation: Arc<watch::Sender<Option<Invitation>>>,
    pub(super) lifecycle: Arc<Mutex<Lifecycle>>,
}

/// The state of the node over all its starts.
pub(super) struct Lifecycle {
    /// The id of its latest membership.
    pub id: Option<u64>,
    /// How to initialise its data directory if there is none.
    pub initialisation: Initialisation,
    /// The data that it has lost. Its state is then not compared with that of the others until it is a new member.
    pub lost: Option<Loss>,
    pub has_damaged_log: bool,
    pub starts: u32,
    pub node: Option<Node>,
    /// The backup taken at the last start.
    pub backup: Option<Arc<Backup>>,
}

/// How a data directory is initialised.
#[derive(Clone)]
pub(super) enum Initialisation {
    /// By founding the cluster.
    Found,
    /// By joining with an invitation.
    Join,
    /// From a backup, with the current addresses of the other members.
    Restore(Arc<Backup>, Members),
}

impl AuthorityNode {
    /// The id of its current or latest membership, or 0 if it never was a member.
    pub fn id(&self) -> u64 {
        lock(&self.lifecycle).id.unwrap_or(0)
    }

    /// The running node and the number of its start. `None` if it has lost data.
    pub fn running(&self) -> Option<(u32, Node)> {
        self.running_if(|lost| lost.is_none())
    }

    /// The running node and the number of its start, if it runs under its old id with new stores.
    pub fn with_reused_id(&self) -> Option<(u32, Node)> {
        self.running_if(|lost| lost == Some(Loss::AllButKeys))
    }

    /// The running node and the number of its start, if a bit of its data was flipped.
    pub fn damaged(&self) -> Option<(u32, Node)> {
        self.running_if(|lost| matches!(lost, Some(Loss::Bit { .. })))
    }

    fn running_if(&self, matches: impl Fn(Option<Loss>) -> bool) -> Option<(u32, Node)> {
        let ProcessLocation { process, host, programs, .. } = &self.location;
        // While a version is stuck, the node of the last start is still known.
        if !host.is_running(process) || programs.is_stuck() {
            return None;
        }
        let Lifecycle { starts, node, lost, .. } = &*lock(&self.lifecycle);
        node.clone().filter(|_| matches(*lost)).map(|node| (*starts, node))
    }

    /// Reports whether the disk of its data directory can be read.
    pub fn is_readable(&self) -> bool {
        self.location.host.disks().is_readable(&self.location.root())
    }

    /// Reports whether it ends, or has ended, to continue with another version.
    pub fn is_switching(&self) -> bool {
        self.location.programs.is_switching()
    }

    /// Reports whether it was started with this version, and may still return to its former one.
    pub fn is_on_trial(&self, version: &Version) -> bool {
        self.location.programs.is_on_trial(version)
    }

    /// Reports whether it has lost data, and is not a new member yet.
    pub fn has_lost_data(&self) -> bool {
        lock(&self.lifecycle).lost.is_some()
    }

    /// Reports whether the last write to its log was lost, and is not repaired yet.
    pub fn has_damaged_log(&self) -> bool {
        lock(&self.lifecycle).has_damaged_log
    }

    /// Stops its process. It runs again only as a new member.
    pub(crate) fn stop_for_good(&self) {
        {
            let mut lifecycle = lock(&self.lifecycle);
            (lifecycle.lost, lifecycle.initialisation) = (lifecycle.lost.or(Some(Loss::Everything)), Initialisation::Join);
        }
        self.location.host.disable(&self.location.process);
    }

    /// The private key of the cluster's certificate authority, in PEM form. `None` before the node has joined.
    pub(super) fn authority_key(&self, state: &State) -> Option<String> {
        super::backup::authority_key(&self.location.host.disks().files(1), &self.location.root(), state)
    }

    /// Installs a node that founds the cluster or joins it.
    pub(super) fn install(
        location: ProcessLocation,
        founds: bool,
        votes: bool,
        shared: SharedSettings,
        license_key: &Arc<MasterLicenseKey>,
        secrets: &Secrets,
    ) -> Self {
        let initialisation = if founds { Initialisation::Found } else { Initialisation::Join };
        let lifecycle =
            Lifecycle { id: None, initialisation, lost: None, has_damaged_log: false, starts: 0, node: None, backup: None };
        let node = Self { location, votes, invitation: Arc::default(), lifecycle: Arc::new(Mutex::new(lifecycle)) };
        let program = node.program(shared, license_key, secrets);
        node.location.host.install(&node.location.process, Some(shared.restart_after), program);
        node
    }

    /// The program of its process.
    fn program(&self, shared: SharedSettings, license_key: &Arc<MasterLicenseKey>, secrets: &Secrets) -> Program {
        let location = &self.location;
        let config = config_of(location, shared);
        let (tls, license_key, root) = (shared.tls, Arc::clone(license_key), location.root());
        let (process, secrets, disks) = (location.process.clone(), secrets.clone(), location.host.disks().clone());
        let (invitation, lifecycle) = (Arc::clone(&self.invitation), Arc::clone(&self.lifecycle));
        program(location, tls, move |world| {
            let (config, license_key, root) = (config.clone(), Arc::clone(&license_key), root.clone());
            let (process, secrets, disks) = (process.clone(), secrets.clone(), disks.clone());
            let (invitation, lifecycle) = (Arc::clone(&invitation), Arc::clone(&lifecycle));
            async move {
                // A handle to the old node keeps its stores open.
                lock(&lifecycle).node = None;
                if !DataDirectory::exists(&world, &root).map_err(error_text)? {
                    let initialisation = lock(&lifecycle).initialisation.clone();
                    match initialisation {
                        Initialisation::Found => {
                            let license_key = MasterLicenseKey::parse(license_key.as_str()).expect("the license key is valid");
                            let license_key = Some(license_key);
                            let founding = Founding { world: &world, directory: &root, config, license_key };
                            bursar_node::found(founding).map_err(error_text)?;
                        }
                        Initialisation::Join => {
                            let mut invitation = invitation.subscribe();
                            let invitation = invitation.wait_for(Option::is_some).await.map_err(error_text)?.clone();
                            let invitation = invitation.expect("it was waited for");
                            let joining = Joining { world: &world, directory: &root, config, invitation, timeout: STEP_TIMEOUT };
                            match bursar_node::join(joining).await {
                                // The authority was upgraded meanwhile. At the next start, the machine has a current version.
                                Err(JoinError::Refused { code, .. }) if code == VERSION_DIFFERS => return Ok(()),
                                joined => joined.map(drop).map_err(error_text)?,
                            }
                        }
                        Initialisation::Restore(backup, members) => {
                            // An interrupted attempt may have left files.
                            disks.erase(&root);
                            backup.restore(&world, &root, config, &members)?;
                        }
                    }
                }
                shorten_probation(&*world.files, &root).map_err(error_text)?;
                let backup = Arc::new(Backup::of(&world, &root)?);
                backup.register_secrets(&secrets, &process, &root);
                let watch = |node: &Node| {
                    let mut lifecycle = lock(&lifecycle);
                    lifecycle.starts += 1;
                    (lifecycle.id, lifecycle.node, lifecycle.backup) = (Some(node.id().0), Some(node.clone()), Some(backup));
                    if matches!(lifecycle.initialisation, Initialisation::Found) {
                        lifecycle.initialisation = Initialisation::Join;
                    }
                };
                bursar_node::run_watched(&world, &root, pending(), watch).await.map(drop).map_err(error_text)
            }
        })
    }
}

pub(super) fn config_of(location: &ProcessLocation, shared: SharedSettings) -> Config {
    Config {
        listen: Listen {
            peer: location.listen_address(PEER_PORT),
            api: location.listen_address(API_PORT),
            control: location.listen_address(CONTROL_PORT),
            devices: None,
        },
        advertised: bursar_node::Advertised {
            peer: location.address(PEER_PORT),
            api: location.address(API_PORT),
            control: location.address(CONTROL_PORT),
        },
        plain_http_on_loopback: false,
        raft: shared.raft,
        checkpoints: shared.checkpoints,
        fleet: shared.fleet,
    }
}
