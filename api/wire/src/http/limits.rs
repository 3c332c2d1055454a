//! Limits on what callers can keep in the memory of a node. The API and the console both use them.

mod body;
mod quota;

pub use body::{BodyError, collect, hold_until_read};
pub use quota::{Quota, QuotaLimits, QuotaPermit, Reached};
