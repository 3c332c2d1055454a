//! The Raft log under kills, pauses, partitions, distance and failing disks.

mod distances;
mod durability;
mod durability_faults;
mod durability_power_cut;
mod failover;
mod failover_history;
mod failover_members;
mod failover_pause;
mod failover_quorum;
mod high_latency;
mod leadership_transfer;
mod partition;
mod snapshot_install;
mod stalls;
