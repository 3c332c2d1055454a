//! The description at the start of a backup.

use bursar_domain::{ClusterId, Cursor, Hash, Level, Revision, State, Timestamp};
use serde::{Deserialize, Serialize};

/// The format of a backup with all records from the first.
const FORMAT_WITHOUT_BASE: u32 = 1;
/// The format of a backup with a base, and the newest that this program can read.
pub(crate) const FORMAT: u32 = 2;

/// What a backup contains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    pub format: u32,
    pub cluster: ClusterId,
    /// The feature level of the cluster.
    pub level: Level,
    /// The version of the program that wrote it.
    pub version: String,
    pub taken_at: Timestamp,
    /// The revision of the base, after which the records begin. 0 if there is no base.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub floor: Revision,
    /// The last record.
    pub cursor: Cursor,
    /// The hash of the last record.
    pub head: Hash,
    /// The digest of the state after the last record.
    pub digest: String,
}

impl Header {
    /// The header for a backup of `state`. `None` if the cluster does not exist yet.
    pub fn of(state: &State, version: &str, taken_at: Timestamp) -> Option<Self> {
        Some(Self {
            format: FORMAT_WITHOUT_BASE,
            cluster: state.cluster()?.id,
            level: state.level(),
            version: version.to_owned(),
            taken_at,
            floor: Revision::ZERO,
            cursor: state.cursor(),
            head: state.head(),
            digest: state.digest().to_string(),
        })
    }

    /// The header for a history that begins after `floor`. Without a base, older programs can read the backup.
    pub(crate) fn with_floor(self, floor: Revision) -> Self {
        if is_zero(&floor) { self } else { Self { format: FORMAT, floor, ..self } }
    }

    /// The name for its file. The names of one epoch sort by time.
    pub fn file_name(&self) -> String {
        let time: String = self.taken_at.to_string().chars().filter(|character| !matches!(character, '-' | ':')).collect();
        format!("{}{time}-r{}{FILE_SUFFIX}", self.file_prefix(), self.cursor.revision)
    }

    /// Whether [`file_name`](Self::file_name) gives this name to a backup of the same cluster and epoch.
    pub fn is_name_of_same_epoch(&self, name: &str) -> bool {
        let rest = name.strip_prefix(&self.file_prefix()).and_then(|rest| rest.strip_suffix(FILE_SUFFIX));
        rest.and_then(|rest| rest.split_once("Z-r")).is_some_and(|(time, revision)| {
            time.bytes().all(|byte| byte.is_ascii_digit() || b"T.".contains(&byte)) && revision.parse::<u64>().is_ok()
        })
    }

    fn file_prefix(&self) -> String {
        format!("bursar-{}-e{}-", &self.cluster.to_string()[..8], self.cursor.epoch)
    }
}

const FILE_SUFFIX: &str = ".backup";

fn is_zero(revision: &Revision) -> bool {
    *revision == Revision::ZERO
}
