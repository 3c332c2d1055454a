//! On which days devices were backed up.

use std::collections::BTreeSet;

use axum::extract::State;
use bursar_domain::{
    DeviceId, Revision, Timestamp,
    archive::{self, DAY_MS},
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
    let created = |id| archive::of_device(&state, id).filter(|row| row.repository.is_some()).map(|row| row.created.at).min();
    let ids = ids.into_iter().map(DeviceId).filter(|id| can_see(caller.actor(), (*id).into(), &state));
    let devices: Vec<_> = ids.filter_map(|id| Some((id, created(id)?))).collect();
    // Backups have the times of clocks, which can be behind the ledger.
    let today = service.authority.time().clock.0 / DAY_MS;
    let first_day = (today + 1).saturating_sub(DAYS);

    let (upto, wanted) = (state.revision(), Vec::from_iter(devices.iter().map(|(id, _)| *id)));
    let read = move |index: JournalIndex| wanted.iter().map(|id| index.backup_days(*id, first_day, upto)).collect();
    let found: Vec<_> = service.read_index(read).await?.unwrap_or_default();
    let first_retained_day = first_retained_day(&service, upto).await?;

    let days_of = |(index, (device, created)): (usize, &(DeviceId, Timestamp))| {
        let known_from = first_retained_day.max(created.0 / DAY_MS);
        let backups: Option<&BTreeSet<u64>> = found.get(index).and_then(Option::as_ref);
        let grade = |day| match backups {
            Some(backups) if backups.contains(&day) => BackupDay::BackedUp,
            Some(_) if (known_from..today).contains(&day) => BackupDay::NoBackup,
            _ => BackupDay::Unknown,
        };
        DeviceDays { device: device.0, days: (first_day..first_day + DAYS).map(grade).collect() }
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
