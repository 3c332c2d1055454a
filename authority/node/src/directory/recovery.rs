//! Files of the commands for emergencies: the mark of an unfinished restore, and the request for a new setup secret.

use std::path::PathBuf;

use bursar_domain::Hash;

use super::{DataDirectory, DirectoryError, FOUNDING_FILE, NewNode, RESTORING_FILE, SETUP_REQUEST_FILE, SETUP_SECRET_FILE};

impl DataDirectory {
    /// Marks the stores as leftovers that may be replaced, and deletes those of an interrupted `init` or `join`.
    pub fn begin_restore(&self) -> Result<(), DirectoryError> {
        self.write_file(RESTORING_FILE, b"A restore has begun. Run it again if this directory has no identity.toml.\n")?;
        // Otherwise, a master license key in the directory may be the only copy of the restored cluster's.
        if self.base.contains(FOUNDING_FILE)? {
            self.delete_founding_leftovers()?;
        }
        self.delete_joining_leftovers()
    }

    /// Writes the files of a node whose stores are complete.
    pub fn finish_restore(&self, node: &NewNode<'_>) -> Result<(), DirectoryError> {
        self.write_settings_and_keys(node)?;
        self.write_identity(&node.identity)?;
        self.delete_restore_mark()
    }

    /// With the mark, the stores of a node that has lost its identity could be replaced.
    pub fn delete_restore_mark(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(RESTORING_FILE)
    }

    /// Writes a setup secret that the node submits at its next start, and returns its path.
    pub fn request_setup_secret(&self, secret: &str) -> Result<PathBuf, DirectoryError> {
        let path = self.write_setup_secret(secret)?;
        self.write_file(SETUP_REQUEST_FILE, b"The node submits the setup secret at its next start.\n")?;
        Ok(path)
    }

    /// The hash of the setup secret, if it may not be in the ledger yet.
    pub fn requested_setup_secret(&self) -> Result<Option<Hash>, DirectoryError> {
        if self.base.contains(SETUP_REQUEST_FILE)? { self.hash_of_secret(SETUP_SECRET_FILE) } else { Ok(None) }
    }

    pub fn delete_setup_request(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(SETUP_REQUEST_FILE)
    }
}
