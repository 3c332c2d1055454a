//! The name and the site from `bursar authority init` or `join`, until the ledger has them.

use bursar_net::{read_versioned_toml, to_versioned_toml};
use serde::{Deserialize, Serialize};

use super::{DataDirectory, DirectoryError};

const INTRODUCTION_FILE: &str = "introduction.toml";
const REMEDY: &str = "remove it, and set the name and the site with `bursar cluster edit`";

/// What a new node says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Introduction {
    pub name: Option<String>,
    /// The name of a site, which is created if it does not exist.
    pub site: Option<String>,
}

impl DataDirectory {
    /// The next start of the node submits it.
    pub fn write_introduction(&self, introduction: &Introduction) -> Result<(), DirectoryError> {
        self.write_file(INTRODUCTION_FILE, to_versioned_toml(introduction).as_bytes())
    }

    pub(crate) fn introduction(&self) -> Result<Option<Introduction>, DirectoryError> {
        let path = self.base.path(INTRODUCTION_FILE);
        self.base.files.exists(&path)?.then(|| read_versioned_toml(&*self.base.files, &path, REMEDY)).transpose()
    }

    pub(crate) fn delete_introduction(&self) -> Result<(), DirectoryError> {
        self.remove_if_present(INTRODUCTION_FILE)
    }
}
