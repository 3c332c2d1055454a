//! The remedy of an alert, with the results of its checks.

use bursar_wire_macros::AsStr;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The remedy of an alert, checked at the time of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertRemedy {
    /// When alerts of this kind fire.
    pub cause: String,
    /// What does not work, or is at risk.
    pub effects: String,
    /// Steps in order. The last one is the acknowledgement.
    pub steps: Vec<CheckedStep>,
}

/// A step of a remedy, with the result of its check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckedStep {
    /// What to check or do.
    pub text: String,
    /// Result of the check.
    pub status: CheckedStepStatus,
    /// What the check found, or why its result is unknown; null if the status says everything.
    pub finding: Option<String>,
    /// Command that fixes the problem or shows its details; null if there is none. Objects are given by ID, and words in
    /// capitals are placeholders.
    pub command: Option<String>,
}

/// Result of the check of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, AsStr)]
#[serde(rename_all = "snake_case")]
pub enum CheckedStepStatus {
    /// The step is not necessary.
    Passed,
    /// The step is necessary.
    Failed,
    /// The step cannot be checked at present.
    Unknown,
    /// Only an operator can tell whether the step is necessary.
    Manual,
}
