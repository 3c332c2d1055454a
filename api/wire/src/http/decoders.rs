//! Compiles the JSON decoders of the largest responses once, for all clients.
//!
//! Below optimisation level 2, and at "s", a crate reuses the generic code that its dependencies have instantiated. A type that is
//! missing here works too: each client then compiles its decoder.

use serde::de::DeserializeOwned;

use crate::page::Page;

fn decode<T: DeserializeOwned>(json: &[u8]) -> bool {
    serde_json::from_slice::<T>(json).is_ok()
}

/// No code reads this list. It is public so that it is compiled, and the linker drops it.
pub static SHARED_DECODERS: &[fn(&[u8]) -> bool] = &[
    decode::<Page<crate::alerts::Alert>>,
    decode::<Page<crate::archives::Archive>>,
    decode::<Page<crate::channels::Channel>>,
    decode::<Page<crate::cluster::Member>>,
    decode::<Page<crate::destinations::Destination>>,
    decode::<Page<crate::device_groups::DeviceGroup>>,
    decode::<Page<crate::devices::Device>>,
    decode::<Page<crate::drains::Drain>>,
    decode::<Page<crate::identity_providers::IdentityProviderDetails>>,
    decode::<Page<crate::moves::Move>>,
    decode::<Page<crate::notifications::Notification>>,
    decode::<Page<crate::operations::Operation>>,
    decode::<Page<crate::releases::Release>>,
    decode::<Page<crate::roles::Role>>,
    decode::<Page<crate::servers::Server>>,
    decode::<Page<crate::sites::Site>>,
    decode::<Page<crate::store_points::StorePoint>>,
    decode::<Page<crate::tokens::Token>>,
    decode::<Page<crate::unknown_copies::UnknownCopy>>,
    decode::<Page<crate::users::User>>,
    decode::<crate::backups::Backups>,
    decode::<crate::balance::BalancePlan>,
    decode::<crate::certificates::Certificates>,
    decode::<crate::page::DryRun>,
    decode::<crate::protection::Protection>,
    decode::<crate::servers::ServerDetails>,
    decode::<crate::status::Status>,
    decode::<crate::store_points::StorePointDetails>,
    decode::<crate::upgrades::Plan>,
    decode::<crate::upgrades::Upgrade>,
];
