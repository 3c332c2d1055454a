//! The retention policy of the cluster.

use bursar_domain::{
    Command, Cursor, State,
    cluster::{self, Cluster, retention::Policy},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::objects::etag;

/// The retention policy, and the start of the retained history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Retention {
    /// Age after which events are deleted, in seconds; null if there is no limit.
    pub max_age_seconds: Option<u64>,
    /// Size of the history above which the oldest events are deleted, in bytes; null if there is no limit.
    pub max_bytes: Option<u64>,
    /// Cursor after which the retained history begins. Its revision is 0 while no event was deleted.
    pub floor: String,
    /// Entity tag. Send it as `If-Match: "<etag>"` to change the policy only if the settings of the cluster have not changed
    /// since.
    pub etag: String,
}

impl Retention {
    pub fn of(state: &State, cluster: &Cluster) -> Self {
        let Policy { max_age_seconds, max_bytes } = cluster.retention;
        let floor = Cursor { revision: state.floor(), ..state.cursor() };
        Self { max_age_seconds, max_bytes, floor: floor.to_string(), etag: etag(state, cluster.changed) }
    }
}

/// A new retention policy. A field that is absent or null sets no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetRetention {
    /// Age after which events are deleted, in seconds: 1 second to 100 years.
    #[serde(default)]
    pub max_age_seconds: Option<u64>,
    /// Size of the history above which the oldest events are deleted, in bytes: 1 MiB to 1 PiB.
    #[serde(default)]
    pub max_bytes: Option<u64>,
}

impl SetRetention {
    pub fn command(self) -> Command {
        let Self { max_age_seconds, max_bytes } = self;
        cluster::Command::SetRetention { policy: Policy { max_age_seconds, max_bytes } }.into()
    }
}
