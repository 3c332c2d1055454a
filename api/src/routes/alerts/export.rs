//! The export of alerts as CSV.

use axum::{
    extract::State,
    http::{HeaderValue, header},
    response::IntoResponse,
};
use bursar_domain::alert::Alert;
use bursar_wire::{
    alerts::{AlertExportQuery, EXPORTED_MAX, csv},
    header::REVISION,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::DEFAULT_FILTER;
use crate::{
    api::Service,
    auth::authentication::Caller,
    http::{
        failure::Failure,
        parameters::Parameters,
        response::{self, HandlerResult},
    },
    read::{listing, resource::Resource},
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(export))
}

/// Export alerts as CSV.
///
/// The file contains the same alerts as the list, at most 10,000. It is UTF-8 and starts with a line of headings. A value that a
/// spreadsheet would evaluate as a formula is prefixed with an apostrophe.
#[utoipa::path(get, path = "/api/v1/alerts/export", tag = "alerts", operation_id = "export_alerts", params(AlertExportQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The alerts, ordered by ID.", body = String, content_type = "text/csv")))]
async fn export(
    State(service): State<Service>,
    caller: Caller,
    Parameters(query): Parameters<AlertExportQuery>,
) -> HandlerResult {
    let condition = query.filter.as_deref().unwrap_or(DEFAULT_FILTER);
    let (field, filter) = listing::parse_condition::<Alert>(condition).map_err(Failure::malformed_part)?;
    let view = service.read(caller, &query.read()).await?;
    let visible = view.visible();
    let is_listed = |alert: &Alert| visible.includes::<Alert>(alert) && (query.filter.is_some() || alert.is_in_overview(&view));
    let is_selected = |alert: &Alert| filter.matches(&field.value(alert, &view)) && is_listed(alert);
    let alerts: Vec<_> = view.alerts().iter().filter(|alert| is_selected(alert)).take(EXPORTED_MAX + 1).collect();
    if alerts.len() > EXPORTED_MAX {
        let failure = Failure::malformed(format!("More than {EXPORTED_MAX} alerts match the filter, too many for one export."));
        return Err(failure.hint("Use a narrower filter, or `bursar alert export`, which has no limit."));
    }
    let mut answer = csv(&mut alerts.into_iter().map(|alert| alert.show(&view))).into_response();
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/csv; charset=utf-8"));
    headers.insert(header::CONTENT_DISPOSITION, HeaderValue::from_static("attachment; filename=\"alerts.csv\""));
    headers.insert(REVISION, response::header_value(view.cursor()));
    Ok(answer)
}
