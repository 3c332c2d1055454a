//! The pages and actions, one file for each kind of object.

pub(crate) mod account;
mod alert_settings;
pub(crate) mod alerts;
mod archives;
pub(crate) mod authority;
mod backups;
mod certificates;
mod channels;
mod destinations;
mod device_groups;
mod device_protection;
mod devices;
mod drains;
mod forecast;
mod grants;
pub(crate) mod history;
mod identity_providers;
mod invitations;
mod map;
mod mirrors;
mod moves;
mod notifications;
mod operations;
mod overview;
mod protection;
mod release_keys;
mod releases;
mod report;
mod repositories;
mod roles;
mod search;
mod server_settings;
mod servers;
mod sites;
mod storage;
mod store_points;
mod tokens;
mod unknown_copies;
mod upgrades;
mod users;

use crate::routes::Area;

pub(crate) const AREAS: &[Area] = &[
    account::AREA,
    alert_settings::AREA,
    alerts::AREA,
    archives::AREA,
    authority::AREA,
    backups::AREA,
    certificates::AREA,
    channels::AREA,
    destinations::AREA,
    device_groups::AREA,
    devices::AREA,
    drains::AREA,
    unknown_copies::AREA,
    history::AREA,
    identity_providers::AREA,
    invitations::AREA,
    map::AREA,
    mirrors::AREA,
    moves::AREA,
    notifications::AREA,
    operations::AREA,
    overview::AREA,
    release_keys::AREA,
    releases::AREA,
    report::AREA,
    repositories::AREA,
    roles::AREA,
    search::AREA,
    server_settings::AREA,
    servers::AREA,
    sites::AREA,
    store_points::AREA,
    tokens::AREA,
    upgrades::AREA,
    users::AREA,
];
