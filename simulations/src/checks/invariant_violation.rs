//! The result of a failed check.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvariantViolation {
    /// The name of the invariant, in kebab case.
    pub invariant: String,
    /// How the violation shows.
    pub detail: String,
}

impl InvariantViolation {
    pub fn new(invariant: &str, detail: impl fmt::Display) -> Self {
        Self { invariant: invariant.to_owned(), detail: detail.to_string() }
    }
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.detail)
    }
}
