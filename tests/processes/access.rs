//! Permissions and resource limits.

mod limits;
mod open_files;
mod permission_matrix;
mod sign_in_under_attack;
mod users_manual;
