//! The [`Terms`] of the repositories whose home is this server.

use bursar_domain::{Cursor, RepositoryName, archive::CopyId, repository::Terms};

use crate::own_files::{Issued, OwnFiles};

pub type TermsFiles = OwnFiles<Terms>;

impl Issued for Terms {
    type Name = RepositoryName;

    const FORMAT: &[u8] = b"bursar terms 1\n";

    fn name(&self) -> RepositoryName {
        self.repository
    }

    fn copy(&self) -> CopyId {
        self.home.copy
    }

    fn issued(&self) -> Cursor {
        self.issued
    }

    fn replacing(self, former: &Self) -> Self {
        self.after(former)
    }
}
