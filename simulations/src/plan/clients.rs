//! The clients with a special job. Their numbers count from `Knobs::clients`, the number of ordinary clients.
//!
//! A client sends one request at a time, so each feature has its own: a slow request of one must not delay the others.

use std::ops::Range;

pub const STORAGE_OPERATOR: u32 = 0;
/// Changes users and roles.
pub const ADMINISTRATOR: u32 = 1;
pub const UPGRADE_OPERATOR: u32 = 2;
pub const NOTIFICATION_OPERATOR: u32 = 3;
pub const ARCHIVE_OPERATOR: u32 = 4;
pub const REPOSITORY_OPERATOR: u32 = 5;
/// Sets the retention policy, and rotates certificates.
pub const CLUSTER_OPERATOR: u32 = 6;
pub const BACKUP_OPERATOR: u32 = 7;
pub const HOUSEKEEPER: u32 = 8;
/// Follows the events with the tokens of services, and tries revoked tokens and credentials.
pub const SERVICE_FOLLOWER: u32 = 9;
/// Devices with tickets.
pub const DEVICES: Range<u32> = 10..16;
/// Two for each repository.
pub const RESTIC_CLIENTS: Range<u32> = 16..20;
/// The last client that a plan can use.
pub const LAST: u32 = RESTIC_CLIENTS.end - 1;
/// Checks whether the fleet serves requests after the faults.
pub const PROBE: u32 = LAST + 1;
pub const EMERGENCY_OPERATOR: u32 = LAST + 2;
