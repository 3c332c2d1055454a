//! The pages and actions, one file for each kind of object.

pub(crate) mod account;
mod alert_settings;
mod alerts;
mod channels;
pub(crate) mod history;
mod notifications;
mod sites;
mod storage;
mod store_points;

use crate::routes::Area;

pub(crate) const AREAS: &[Area] =
    &[account::AREA, alert_settings::AREA, alerts::AREA, channels::AREA, history::AREA, notifications::AREA, sites::AREA];
