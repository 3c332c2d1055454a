//! The state machine that all object types share: proposals, decisions, records, the state and its encoding.

pub mod audience;
pub mod cursor;
pub mod decision;
pub mod digest;
pub(crate) mod draft;
pub mod encoding;
pub mod export;
pub mod invariants;
pub mod level;
pub(crate) mod noun;
pub mod projection;
pub mod proposal;
pub mod record;
pub mod rejection;
pub mod request_id;
pub mod requests;
pub mod state;
pub mod table;
