//! Alerts.

mod export;
mod kinds;
mod remedy;

use std::sync::Arc;

use axum::extract::State;
use bursar_domain::{
    self as domain, Actor, AlertId, Effect, FieldFault, ObjectRef as DomainRef, Permission, Rejection, Reply, Rights,
    alert::{Alert, Kind, Reason},
    table::Table,
};
use bursar_wire::{
    FieldError,
    alerts::{self, AcknowledgeAlerts, Acknowledged, Acknowledgement, AlertSelection},
    objects::ObjectRef,
    page::{Page, Warning},
    query::{ListQuery, ReadQuery},
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult},
    },
    read::{
        listing,
        resource::{Field, ReadRequest, Resource, View},
    },
    write::{
        mutation::Mutation,
        mutation_handler::{MutationResult, OutcomeSource},
    },
};

/// The default filter of the list.
const DEFAULT_FILTER: &str = "open=true";

impl Resource for Alert {
    type Representation = alerts::Alert;

    const COLLECTION: &'static str = "alerts";

    const READ: Permission = Permission::AlertRead;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |alert| alert.id.0.to_string()),
        Field::one_of("kind", Kind::CODES, |alert| alert.kind.code().to_owned()),
        Field::one_of("reason", Reason::CODES, |alert| alert.reason.code().to_owned()),
        Field::one_of("severity", &["critical", "warning"], |alert| alert.severity.to_string()),
        Field::one_of("condition", &["firing", "resolved"], |alert| {
            alerts::AlertCondition::from(alert.condition).as_str().to_owned()
        }),
        Field::flag("open", |alert| alert.is_open().to_string()),
        Field::flag("acknowledged", |alert| alert.acknowledgement.is_some().to_string()),
        Field::flag_in_state("muted", |alert, state| alert.is_muted(state.time())),
        Field::flag("needs_attention", |alert| {
            (alert.is_firing() && alert.acknowledgement.is_none() && alert.inhibited_by.is_none()).to_string()
        }),
        Field::text("subject", |alert| {
            let ObjectRef { kind, id } = alert.subject.into();
            format!("{kind}:{id}")
        }),
        Field::text("text", |alert| alert.text.clone()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new()
            .routes(routes!(list))
            .routes(routes!(read))
            .routes(routes!(acknowledge))
            .merge(kinds::routes())
            .merge(remedy::routes())
            .merge(export::routes())
    }

    const DEFAULT_FILTER: Option<&'static str> = Some(DEFAULT_FILTER);

    fn is_in_overview(&self, state: &domain::State) -> bool {
        domain::alert_settings::of(state, self.kind).overview
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.alerts()
    }

    fn show(&self, view: &View) -> Self::Representation {
        alerts::Alert::of(view, self)
    }
}

/// The description of the list, with the codes of the catalogue.
fn list_description() -> String {
    format!(
        "Supported `filter` fields: `id`, `kind` (`{}`), `reason` (`{}`), `severity` (`critical` or `warning`), `condition` \
         (`firing` or `resolved`), `open`, `acknowledged`, `muted` and `needs_attention` (`true` or `false`; the last \
         means firing, unacknowledged and not suppressed), `subject` (for instance `server:3`) and \
         `text`. The default is `{DEFAULT_FILTER}`. Supported `sort` field: `id`.",
        Kind::CODES.join("`, `"),
        Reason::CODES.join("`, `"),
    )
}

/// List alerts. By default only open ones; a `filter` selects from all alerts, including closed ones.
#[utoipa::path(get, path = "/api/v1/alerts", tag = "alerts", operation_id = "list_alerts", params(ListQuery),
    description = list_description(),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "A page of alerts.", body = Page<alerts::Alert>)))]
async fn list(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<Alert>().await
}

/// Get an alert.
#[utoipa::path(get, path = "/api/v1/alerts/{id}", tag = "alerts", operation_id = "read_alert",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["alert.read"])),
    responses((status = 200, description = "The alert.", body = alerts::Alert)))]
async fn read(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(AlertId(id)).await
}

/// Acknowledge alerts.
///
/// Acknowledging a resolved alert closes it. A firing alert stays open and acknowledged until it gets worse, or fires again after
/// it was resolved: then it must be acknowledged again.
///
/// An existing note cannot be replaced. A note can be added later to an alert that was acknowledged without one; its author and
/// time then replace those of the acknowledgement. If no alert matches the filter, nothing changes. Alerts that have been
/// acknowledged in the meantime are listed in the response, and the others are acknowledged.
#[utoipa::path(post, path = "/api/v1/alerts/acknowledge", tag = "alerts", operation_id = "acknowledge_alerts",
    request_body = AcknowledgeAlerts,
    security(("token" = ["alert.acknowledge"])),
    responses((status = 200, description = "The updated alerts.", body = Acknowledged)))]
async fn acknowledge(State(service): State<Service>, mutation: Mutation<AcknowledgeAlerts>) -> HandlerResult {
    let Mutation { call, body } = mutation;
    let selection = body.selection()?;
    let mut ids = match &selection {
        AlertSelection::Ids(ids) => ids.clone(),
        AlertSelection::Filter(filter) => {
            unacknowledged_alerts(&View::current(service.read_for_change(call.deadline).await?, &service), call.actor, filter)?
        }
    };
    // Submitted even without any matching alert: it may be a retry, whose outcome the ledger knows.
    let MutationResult { outcome, source, state, actor } = service.submit_or_dry_run(call, body.command(ids.clone())).await?;
    let matches_none = matches!(&outcome, Err(Rejection::InvalidField { field, fault: FieldFault::Empty }) if field == "alerts")
        && matches!(selection, AlertSelection::Filter(_));
    match (outcome, source) {
        (Ok(reply), source @ (OutcomeSource::Decided | OutcomeSource::Repeated)) => {
            let first = AlertId(reply.object.number());
            if matches!((&selection, source), (AlertSelection::Filter(_), OutcomeSource::Repeated)) {
                // Other alerts may match the filter now than at the time of the first request.
                ids = acknowledged_together(&state, first);
            }
            if !ids.contains(&first) {
                ids.push(first);
            }
            let view = View::current(state, &service);
            let alerts: Vec<_> = ids.iter().filter_map(|id| view.alerts().get(*id)).collect();
            let acknowledged_before = acknowledged_before(&view, reply, &alerts);
            let alerts = alerts.into_iter().map(|alert| alert.show(&view)).collect();
            Ok(response::json(&view, &Acknowledged { alerts, acknowledged_before }))
        }
        (Err(_), OutcomeSource::Predicted { records, .. }) if matches_none => {
            let detail = "No alert matches the filter: there is nothing to acknowledge.".into();
            let warnings = vec![Warning { code: NOTHING_TO_ACKNOWLEDGE.into(), detail }];
            Ok(response::dry_run_response(&state, Reply::unchanged(DomainRef::Cluster), &records, warnings))
        }
        (Err(_), OutcomeSource::Decided | OutcomeSource::Repeated) if matches_none => {
            Ok(response::json(&state, &Acknowledged { alerts: Vec::new(), acknowledged_before: Vec::new() }))
        }
        (Err(rejection @ Rejection::AlreadyAcknowledged { alert, .. }), _) => {
            let detail = state.alerts().get(alert).and_then(|alert| already_acknowledged(&state, alert));
            let failure = Failure::refused(&rejection, &state);
            Err(detail.into_iter().fold(failure, Failure::detail))
        }
        (outcome, source) => service.respond(MutationResult { outcome, source, state, actor }),
    }
}

/// The warning of a dry run whose filter matches no alert.
const NOTHING_TO_ACKNOWLEDGE: &str = "nothing_to_acknowledge";

/// The open, unacknowledged alerts that match a filter and that the actor may acknowledge. An empty filter matches all.
fn unacknowledged_alerts(state: &View, actor: Actor, filter: &str) -> Result<Vec<AlertId>, Failure> {
    let condition = (!filter.is_empty()).then(|| listing::parse_condition::<Alert>(filter)).transpose();
    let condition = condition.map_err(|fault| FieldError::new("/filter", fault.detail))?;
    let matches = |alert: &Alert| condition.as_ref().is_none_or(|(field, filter)| filter.matches(&field.value(alert, state)));
    let is_unacknowledged = |alert: &Alert| alert.is_open() && alert.acknowledgement.is_none();
    let rights = Rights::of(state, actor);
    let is_allowed = |alert: &Alert| rights.allows(Permission::AlertAcknowledge, state.place_of(alert.id.into()));
    let unacknowledged = state.alerts().iter().filter(|alert| is_unacknowledged(alert) && matches(alert) && is_allowed(alert));
    Ok(unacknowledged.map(|alert| alert.id).collect())
}

/// The alerts that were acknowledged by the same request as this one, unless they have been acknowledged again since.
fn acknowledged_together(state: &domain::State, alert: AlertId) -> Vec<AlertId> {
    let Some(acknowledgement) = state.alerts().get(alert).and_then(|alert| alert.acknowledgement.clone()) else {
        return Vec::new();
    };
    state.alerts().iter().filter(|alert| alert.acknowledgement.as_ref() == Some(&acknowledgement)).map(|alert| alert.id).collect()
}

/// The alerts that were already acknowledged before this request. The request gives all its alerts the same acknowledgement, and
/// the reply names one of them.
fn acknowledged_before(state: &domain::State, reply: Reply, alerts: &[&Arc<Alert>]) -> Vec<u64> {
    let latest = state.alerts().get(AlertId(reply.object.number())).and_then(|alert| alert.acknowledgement.as_ref());
    let is_new = |alert: &Alert| reply.effect == Effect::Changed && alert.acknowledgement.as_ref() == latest;
    // An alert that has to be acknowledged again has no acknowledgement.
    alerts.iter().filter(|alert| alert.acknowledgement.is_some() && !is_new(alert)).map(|alert| alert.id.0).collect()
}

/// An error message with the author, time and note of the existing acknowledgement.
fn already_acknowledged(state: &domain::State, alert: &Alert) -> Option<String> {
    let Acknowledgement { by, at, note } = alerts::Alert::of(state, alert).acknowledgement?;
    let note = if note.is_empty() { "without a note".to_owned() } else { format!("with the note “{note}”") };
    Some(format!("Alert {} was acknowledged at {at} by {by}, {note}.", alert.id.0))
}
