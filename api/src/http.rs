//! The HTTP layer: the listener and the router, the parts of a request, and responses.

pub(crate) mod console;
pub(crate) mod etag;
pub(crate) mod failure;
pub(crate) mod parameters;
pub(crate) mod parsing;
pub(crate) mod response;
pub(crate) mod router;
pub(crate) mod serve;
