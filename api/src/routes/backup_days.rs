//! On which days devices were backed up.

use std::{collections::BTreeSet, sync::Arc};

use axum::extract::State;
use bursar_domain::{
    DeviceId, Revision, Timestamp,
    archive::{self, DAY_MS},
    device::Device,
};
use bursar_wire::{
    backup_days::{BackupDay, BackupDays, BackupDaysQuery, DAYS, DeviceDays},
    query::CurrentQuery,
    times::rfc3339,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{authentication::Caller, visibility::can_see},
    backends::authority::{JournalError, JournalIndex},
    http::{
        failure::Failure,
        parameters::Parameters,
        response::{self, HandlerResult},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(read))
}

/// Get the days with a backup of some devices.
#[utoipa::path(get, path = "/api/v1/backup-days", tag = "devices", operation_id = "read_backup_days", params(BackupDaysQuery),
    security(("token" = ["device.read"])),
    responses((status = 200, description = "The last 30 days.", body = BackupDays)))]
async fn read(State(service): State<Service>, caller: Caller, Parameters(query): Parameters<BackupDaysQuery>) -> HandlerResult {
    let ids = query.ids().map_err(Failure::malformed_part)?;
    let state = service.read_current(caller, &CurrentQuery { consistency: query.consistency, min_revision: None }).await?;
    let has_repository = |id: &DeviceId| archive::of_device(&state, *id).any(|row| row.repository.is_some());
    let ids = ids.into_iter().map(DeviceId).filter(|id| has_repository(id) && can_see(caller.actor(), (*id).into(), &state));
    let devices: Vec<_> = ids.filter_map(|id| state.devices().get(id).cloned()).collect();
    let first_day = (service.now().0 / DAY_MS + 1).saturating_sub(DAYS);

    let (upto, wanted) = (state.revision(), Vec::from_iter(devices.iter().map(|device| device.id)));
    let read = move |index: JournalIndex| wanted.iter().map(|id| index.backup_days(*id, first_day, upto)).collect();
    let found: Vec<_> = service.read_index(read).await?.unwrap_or_default();
    let first_retained_day = first_retained_day(&service, upto).await?;

    let days_of = |(index, device): (usize, &Arc<Device>)| {
        let known_from = first_retained_day.max(device.created.at.0 / DAY_MS);
        let backups: Option<&BTreeSet<u64>> = found.get(index).and_then(Option::as_ref);
        let grade = |day| match backups {
            Some(backups) if backups.contains(&day) => BackupDay::BackedUp,
            Some(_) if day >= known_from => BackupDay::NoBackup,
            _ => BackupDay::Unknown,
        };
        DeviceDays { device: device.id.0, days: (first_day..first_day + DAYS).map(grade).collect() }
    };
    let (since, devices) = (rfc3339(Timestamp(first_day * DAY_MS)), devices.iter().enumerate().map(days_of).collect());
    Ok(response::json(&state, &BackupDays { since, devices }))
}

/// The first day of which the journal has all events.
async fn first_retained_day(service: &Service, head: Revision) -> Result<u64, JournalError> {
    let floor = service.authority.floor();
    if floor == Revision::ZERO {
        return Ok(0);
    }
    let oldest = service.records(floor, head, 1).await?.first().map_or_else(|| service.now(), |record| record.time);
    Ok(oldest.0 / DAY_MS + 1)
}
