//! The REST protocol of restic. This crate translates between HTTP and [`bursar_archives::Repositories`], which does the work.
//!
//! ```text
//! https://USER:SECRET@HOST:PORT/restic/NAME/config
//!                                          /TYPE/        a listing
//!                                          /TYPE/ID      an object
//! https://HOST:PORT/livez, /readyz                        for load balancers
//! ```
//!
//! It speaks only HTTP/1.1: restic never shows the body of an error, but it shows the reason phrase, and HTTP/2 has none.

mod body;
mod port;
mod request;
mod response;

pub use port::SharedPort;
