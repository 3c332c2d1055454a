//! How an operation has ended, as far as its client knows.

use std::fmt;

use bursar_wire::client::ClientError;
use bursar_wire::problem::{Fate, Problem};

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationOutcome {
    Done,
    /// Refused, with this problem code.
    Refused(String),
    /// The outcome is unknown. Has the problem code if there was a response.
    Unknown(Option<String>),
    /// Not sent, because its object did not exist yet, or nothing had to be done.
    Skipped,
}

impl OperationOutcome {
    /// The outcomes of operations that were sent, as the first word of their `Display` form.
    pub const SENT: [&str; 3] = ["done", "refused", "unknown"];

    pub(super) fn of(error: ClientError) -> Self {
        match error {
            ClientError::Problem { problem, .. } if is_refusal(&problem) => Self::Refused(problem.code),
            ClientError::Problem { problem, .. } => Self::Unknown(Some(problem.code)),
            _ => Self::Unknown(None),
        }
    }

    pub(super) fn into_result(self) -> Result<(), Self> {
        if self == Self::Done { Ok(()) } else { Err(self) }
    }

    pub(super) fn of_result(result: Result<(), Self>) -> Self {
        result.err().unwrap_or(Self::Done)
    }
}

impl fmt::Display for OperationOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Refused(code) => write!(f, "refused {code}"),
            Self::Unknown(Some(code)) => write!(f, "unknown {code}"),
            Self::Unknown(None) => f.write_str("unknown"),
            Self::Skipped => f.write_str("skipped"),
        }
    }
}

/// Reports whether a problem means that the request was refused and will never take effect.
fn is_refusal(problem: &Problem) -> bool {
    let may_be_done = matches!(problem.fate, Some(Fate::Unknown | Fate::Done));
    (400..500).contains(&problem.status) && problem.status != 408 && problem.status != 429 && !may_be_done
}
