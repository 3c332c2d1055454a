//! Initialisation of a storage server: `bursar storage-server init`.

use std::{path::Path, sync::Arc, time::Duration};

use bursar_domain::server::ProgramFacts;
use bursar_installer::UpgradeSettings;
use bursar_net::{
    CertificateError, CheckedSettings, Entropy, Files, MasterLicenseKey, NodeKey, SelfSignedCertificate, WallClock,
};
use bursar_protocol::connection_string::license_subject;

use crate::{
    connection_string::{Issued, random_secret},
    directory::{DataDirectory, DirectoryError, Server},
    identity::Identity,
    settings::{Settings, SettingsFault},
    valid_connection_string::ValidConnectionString,
};

/// Validity of the self-signed certificate. Clients check its fingerprint and the expiry of the connection string instead.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// Options for a new storage server.
pub struct InitOptions<'o> {
    /// The data directory.
    pub directory: &'o Path,
    pub settings: Settings,
    /// The fleet's master license key. It is not stored.
    pub license_key: &'o MasterLicenseKey,
    /// The running program.
    pub program: &'o ProgramFacts,
    pub files: Arc<dyn Files>,
    pub clock: &'o dyn WallClock,
    pub entropy: &'o dyn Entropy,
}

/// Why a storage server could not be created. The last file completes the server; until then the initialisation can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    #[error(transparent)]
    Settings(#[from] SettingsFault),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// Creates a storage server in an empty directory and issues its first connection string.
pub fn init(options: InitOptions<'_>) -> Result<Issued, InitError> {
    let InitOptions { directory, settings, license_key, program, files, clock, entropy } = options;
    settings.check()?;
    let (directory, _lock) = DataDirectory::create(files, directory)?;
    let (guid, store) = Identity::generate_ids(entropy);
    let key = NodeKey::generate()?;
    let certificate =
        SelfSignedCertificate::create(&format!("storage server {guid}"), &key, CERTIFICATE_LIFETIME, clock, entropy)?;
    let license = license_key.prove(&license_subject(guid, &key.public_key()));
    let identity = Identity { guid, store, certificate: certificate.fingerprint(), license };
    let server = Server { identity, settings, upgrades: UpgradeSettings::default(), key, certificate };
    let issued = Issued::new(&server, program, clock, random_secret(entropy));
    directory.write(&server, &ValidConnectionString::of(&issued.says))?;
    Ok(issued)
}
