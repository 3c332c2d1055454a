//! Tests of the checks, with correct histories and with every kind of violation.

mod authority;
mod model;
mod random;
mod rules;
