//! Text that people save, paste, or copy into a shell.

pub mod shell;
pub mod text;
