//! Initialisation of a cluster: `bursar authority init`

use std::path::{Path, PathBuf};

use bursar_domain::{
    Actor, AuthorityNodeId, ClusterId, Command, Hash, Level, RequestId, StoreId, Submission, authority_node, cluster,
    server::ProgramFacts,
};
use bursar_host::World;
use bursar_net::{
    CertificateAuthority, CertificateError, ClusterKey, Entropy, LeafProfile, MasterLicenseKey, Member, NodeKey, PeerIdentity,
    SEALED_CA_KEY,
};

use crate::{
    AUTHORITY_LIFETIME, NODE_LIFETIME,
    config::Config,
    directory::{
        DataDirectory, DirectoryError, NewNode,
        identity::{Identity, net_cluster, new_store},
    },
    issuer::first_names,
};

/// Parameters of a new cluster.
pub struct Founding<'f> {
    pub world: &'f World,
    /// Data directory of the first node.
    pub directory: &'f Path,
    /// Settings of the first node.
    pub config: Config,
    /// The master license key; `None` to generate one.
    pub license_key: Option<MasterLicenseKey>,
}

/// The new cluster.
#[derive(Debug)]
pub struct InitialisedCluster {
    pub cluster: ClusterId,
    /// The file with the secret that creates the first administrator.
    pub setup_secret_file: PathBuf,
    /// The file with the master license key, if it was generated.
    pub license_key_file: Option<PathBuf>,
}

/// Why a cluster could not be initialised.
#[derive(Debug, thiserror::Error)]
pub enum ClusterInitError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// Creates the first node of a new cluster. The node's first start submits the command that initialises the ledger. Until then
/// the command is stored in the data directory, so that an interruption cannot lose or repeat it.
pub fn found(founding: Founding<'_>) -> Result<InitialisedCluster, ClusterInitError> {
    let Founding { world, directory, config, license_key } = founding;
    let (clock, entropy) = (&*world.clock, &*world.entropy);
    let directory = DataDirectory::create(world, directory)?;
    let is_generated = license_key.is_none();
    let license_key = license_key.unwrap_or_else(|| MasterLicenseKey::generate(entropy));
    let cluster = ClusterId(entropy.array());
    let identity = Identity::new(cluster, new_store(entropy), AuthorityNodeId(1));

    let authority = CertificateAuthority::create(&net_cluster(cluster), AUTHORITY_LIFETIME, clock, entropy)?;
    let cluster_key = ClusterKey::generate(entropy);
    let key = NodeKey::generate()?;
    let profile = LeafProfile {
        identity: PeerIdentity { member: Member::authority(identity.node.0), cluster: net_cluster(cluster) },
        further_names: first_names(&config.advertised),
        lifetime: NODE_LIFETIME,
    };
    let certificate = authority.issue(&key.request()?, &profile, clock, entropy)?;

    let setup_secret = generate_setup_secret(entropy);
    let command = cluster::Command::Found {
        cluster,
        license_key: license_key.public_key(),
        ca_certificate: authority.certificate_pem().to_owned(),
        sealed_ca_key: cluster_key.seal(SEALED_CA_KEY, authority.key_pem().as_bytes(), entropy),
        setup_secret: Hash::of(setup_secret.as_bytes()),
        level: Some(world.program.supported),
        node: facts(&world.program, identity.store, &config),
    };
    let submission = Submission {
        actor: Actor::Founder,
        request: RequestId::minted(&format!("found-{cluster}")).expect("an id of visible characters"),
        fingerprint: Hash::of(&cluster.0),
        expected: None,
        planned_on: None,
        command: Command::Cluster(command),
    };

    directory.write_founding(&submission)?;
    directory.delete_joining_leftovers()?;
    let setup_secret_file = directory.write_setup_secret(&setup_secret)?;
    let license_key_file = if is_generated {
        Some(directory.write_license_key(license_key.as_str())?)
    } else {
        directory.delete_license_key()?;
        None
    };
    directory.write(&NewNode {
        identity,
        config,
        ca_certificate: authority.certificate_pem(),
        certificate: &certificate.pem,
        key: &key,
        cluster_key: &cluster_key,
    })?;
    Ok(InitialisedCluster { cluster, setup_secret_file, license_key_file })
}

/// The node's description of itself for the ledger.
pub(crate) fn facts(program: &ProgramFacts, store: StoreId, config: &Config) -> authority_node::Facts {
    let ProgramFacts { version, platform, supported } = program.clone();
    authority_node::Facts {
        store,
        peer_address: config.advertised.peer.to_string(),
        api_address: config.advertised.api.to_string(),
        control_address: config.advertised.control.to_string(),
        version,
        supported,
        // A cluster of a lower level does not have this field.
        platform: (supported >= Level::THIRD).then_some(platform),
    }
}

pub(crate) fn generate_setup_secret(entropy: &dyn Entropy) -> String {
    use base64::Engine;
    format!("bursar-setup-{}", base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(entropy.array::<32>()))
}
