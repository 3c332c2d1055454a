//! The web console. It is a client of the API in the same process, and has no state and no rights of its own.
//!
//! ```text
//! browser ──> server ──> pages/ ──> context ──> API, with the session of the browser
//!                │         ├─ a route returns a Page      view/     tables, facts, charts ──> HTML or CSV
//!                │         └─ an action returns a Dialog  dialog/   fields ──> API request, dry run, CLI command
//!                └─ assets: one style sheet, and one script that keeps pages up to date
//! ```
//!
//! Each file in `pages/` has the routes and actions for one kind of object. `pages/sites.rs` is a short example.

mod api;
mod assets;
mod context;
mod dialog;
mod error;
mod limit;
mod list;
mod pages;
mod response;
mod routes;
mod server;
mod sign_in;
mod url;
mod view;

pub use list::LOADED_MAX;
pub use routes::{Capability, capabilities};
pub use server::{Console, EXPORTS_MAX, REQUESTS_MAX, SIGN_INS_MAX};
