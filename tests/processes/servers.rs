//! Storage servers and their store points: joining, failures and replacement.

mod failure_detection;
mod file_systems;
mod joining_refused;
mod namespaces;
mod operations;
mod servers_replaced;
mod storage_server;
mod storage_server_run;
mod storage_server_without_authority;
mod store_points;
mod token_join;
