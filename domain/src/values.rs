//! Validated values that objects and commands consist of.

pub mod excerpt;
pub mod hash;
pub mod ids;
pub mod path;
pub mod text;
pub mod time;
pub(crate) mod unicode;
pub mod version;
