//! Changes of the state: a request becomes a submission to the ledger, and its outcome becomes the response.

pub(crate) mod lockouts;
pub(crate) mod mutation;
pub(crate) mod mutation_handler;
pub(crate) mod request_ids;
pub(crate) mod sealing;
