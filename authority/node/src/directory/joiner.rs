//! The state of a joining machine until it is a member: the file `joining`.
//!
//! ```text
//! store id, 32 hexadecimal digits
//! private key, PEM
//! ```

use bursar_domain::StoreId;
use bursar_net::NodeKey;
use zeroize::Zeroizing;

/// Store id and key of a joining node.
pub(crate) struct Joiner {
    pub(crate) store: StoreId,
    pub(crate) key: NodeKey,
}

/// The text is not a valid [`Joiner`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DamagedJoiner;

impl Joiner {
    /// Encodes it as file contents.
    pub(crate) fn to_text(&self) -> Zeroizing<String> {
        Zeroizing::new(format!("{}\n{}", self.store, *self.key.to_pem()))
    }

    /// Decodes the output of [`to_text`](Self::to_text).
    pub(crate) fn from_text(text: &str) -> Result<Self, DamagedJoiner> {
        let (store, key) = text.split_once('\n').ok_or(DamagedJoiner)?;
        let store = store.parse().map_err(|_| DamagedJoiner)?;
        let key = NodeKey::from_pem(key).map_err(|_| DamagedJoiner)?;
        Ok(Self { store, key })
    }
}
