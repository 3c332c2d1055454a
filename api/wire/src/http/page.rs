//! Pages of lists, and results of dry runs.

use bursar_domain::{Record, Reply, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{events::EventLine, mirrors::PromotionPlan, objects::Done};

pub use bursar_protocol::servers::Warning;

/// The default number of items on a page.
pub const PAGE_ITEMS: u32 = 100;
/// The maximum number of items on a page.
pub const PAGE_ITEMS_MAX: u32 = 1_000;

/// A page of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Page<T> {
    /// Items, in the requested order.
    pub items: Vec<T>,
    /// Value of `page_token` for the next page; null on the last page.
    pub next_page_token: Option<String>,
    /// Cursor of the state that the page shows.
    pub revision: String,
}

/// Result of a dry run. If the change would fail, the response is the same error as for the change itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DryRun {
    /// Events that the change would create, with the revisions that they would have now.
    pub events: Vec<EventLine>,
    /// Outcome that the change would have.
    pub outcome: Done,
    /// Warnings that do not prevent the change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
    /// The effects of the promotion of a mirror; absent for other changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub promotion: Option<PromotionPlan>,
}

impl DryRun {
    pub fn of(state: &State, reply: Reply, records: &[Record], warnings: Vec<Warning>) -> Self {
        let events = records.iter().map(|record| EventLine::of(state, record)).collect();
        Self { events, outcome: reply.into(), warnings, promotion: None }
    }

    /// Its warnings about devices whose files would no longer work.
    pub fn into_lockouts(self) -> Vec<Warning> {
        self.warnings.into_iter().filter(|warning| warning.code == crate::repositories::DEVICES_LOCKED_OUT).collect()
    }
}
