//! Connection strings of a storage server. Only the last one is valid.

use bursar_domain::{Timestamp, hash::hex, server::ProgramFacts};
use bursar_net::{Entropy, WallClock};
use bursar_protocol::{
    connection_string::{ConnectionString, LIFETIME_MS},
    secret::Secret,
};

use crate::{
    directory::{DataDirectory, DirectoryError, Server},
    valid_connection_string::ValidConnectionString,
};

/// An issued connection string.
#[derive(Debug)]
pub struct Issued {
    /// The encoded string for the operator.
    pub line: Secret,
    /// The decoded contents.
    pub says: ConnectionString,
}

/// Issues a new connection string and revokes all earlier ones. `program` is the running program.
///
/// # Errors
/// Fails if the directory cannot be used or the server is already a member; the earlier string then stays valid.
pub fn issue(
    directory: &DataDirectory,
    program: &ProgramFacts,
    clock: &dyn WallClock,
    entropy: &dyn Entropy,
) -> Result<Issued, DirectoryError> {
    issue_with_secret(directory, program, clock, random_secret(entropy))
}

pub(crate) fn random_secret(entropy: &dyn Entropy) -> Secret {
    Secret::new(hex::encode(&entropy.array::<32>()))
}

pub(crate) fn issue_with_secret(
    directory: &DataDirectory,
    program: &ProgramFacts,
    clock: &dyn WallClock,
    secret: Secret,
) -> Result<Issued, DirectoryError> {
    let _lock = directory.lock_connection_string()?;
    let server = directory.server()?;
    directory.require_not_member()?;
    let issued = Issued::new(&server, program, clock, secret);
    directory.write_connection_string(&ValidConnectionString::of(&issued.says))?;
    Ok(issued)
}

impl Issued {
    pub(crate) fn new(server: &Server, program: &ProgramFacts, clock: &dyn WallClock, secret: Secret) -> Self {
        let Server { identity, settings, key, certificate, .. } = server;
        let issued_at = Timestamp(clock.now_unix_ms());
        let ProgramFacts { version, platform, .. } = program.clone();
        let says = ConnectionString {
            guid: identity.guid,
            name: settings.name.clone(),
            primary_address: settings.advertised.primary.clone(),
            secondary_address: settings.advertised.secondary.clone(),
            peer_port: settings.listen.peer.port(),
            transfer_port: settings.listen.transfer.port(),
            platform,
            version,
            public_key: key.public_key(),
            certificate: certificate.fingerprint(),
            secret,
            issued_at,
            expires_at: issued_at.plus_ms(LIFETIME_MS),
            license: identity.license.clone(),
        };
        Self { line: says.encode(key), says }
    }
}
