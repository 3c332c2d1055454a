//! Values as people write and read them.

pub mod csv;
pub mod durations;
pub mod numbers;
pub mod sizes;
pub mod times;
pub(crate) mod windows;
pub mod wording;
