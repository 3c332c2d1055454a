//! Shared behaviour of all object kinds: where objects are stored, how they are shown, listed and read.
//!
//! Each kind implements [`Resource`] once, so that its handlers are one-liners.

use std::{
    ops::Deref,
    sync::{Arc, OnceLock},
};

use axum::{
    extract::FromRequestParts,
    http::{HeaderMap, request::Parts},
};
use bursar_domain::{
    Actor, Cursor, LedgerTime, ObjectRef, Permission, ServerId, State, Timestamp, Wording,
    device_protection::{AddressFaults, Grader, Protection},
    table::{Row, Table},
    text::Name,
};
use bursar_wire::{
    FieldError,
    query::{Filter, ListQuery, ReadQuery},
    servers::{PortProbes, ServerObservations},
    times::rfc3339,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;
use utoipa_axum::router::OpenApiRouter;

use crate::{
    api::{OBSERVATION_TIMEOUT, Service},
    auth::{
        authentication::Caller,
        visibility::{Visibility, Visible, can_see},
    },
    backends::authority::{Authority, NodeStatus},
    http::{
        failure::Failure,
        parameters::Parameters,
        parsing::abridged,
        response::{self, HandlerResult, Representation, encode},
    },
    read::listing::Selection,
    routes,
};

/// An object kind with its own routes. Each is registered in [`crate::routes`].
pub(crate) trait Resource:
    Row<Id: Into<ObjectRef> + From<u64> + Send + Sync, Key: Send + Sync> + Send + Sync + 'static
{
    /// The representation in responses.
    type Representation: Serialize;

    /// The path of the list below the base path of the API, for instance `sites`.
    const COLLECTION: &'static str;

    /// The fields supported by `filter`.
    const FIELDS: &'static [Field<Self>];

    /// The name for `sort=name`, or `None` if objects of this kind have no names. The filter field `name` must have the same
    /// value, because lists search an index of these names.
    const NAME: Option<NameOf<Self>> = None;

    /// The permission to see the objects.
    const READ: Permission;

    /// Whether all objects are visible with the permission at any scope. Set for kinds that every client needs.
    const IS_SHARED: bool = false;

    /// Whether the object belongs to the caller, who can then see it without a permission.
    fn is_own(&self, _: Caller) -> bool {
        false
    }

    /// Whether lists include the object by default. Others are listed only by a filter on [`PRESENT`].
    fn is_current(&self) -> bool {
        true
    }

    /// The filter of a list whose request has none.
    const DEFAULT_FILTER: Option<&'static str> = None;

    /// Whether a list whose request has no filter includes the object.
    fn is_in_overview(&self, _: &State) -> bool {
        true
    }

    /// The flag of objects that lists omit, unless the filter begins with a condition on it. Another condition can follow after a
    /// comma.
    const OMITTED: Option<&'static str> = None;

    /// The id of the object that a path names.
    fn id_in_path(name: &str, _: &State) -> Option<Self::Id> {
        name.parse::<u64>().ok().map(Self::Id::from)
    }

    /// The routes that need a token.
    fn routes() -> OpenApiRouter<Service>;

    fn table(state: &State) -> &Table<Self>;

    fn show(&self, view: &View) -> Self::Representation;
}

/// Returns the name of an object.
pub(crate) type NameOf<R> = fn(&R) -> &Name;

/// The filter field that tells existing objects from removed ones, whose rows are kept.
pub(crate) const PRESENT: &str = "present";

/// A field that lists can be filtered by.
pub(crate) struct Field<R> {
    pub(crate) name: &'static str,
    source: Source<R>,
    values: Values,
}

enum Source<R> {
    Row(fn(&R) -> String),
    TextInState(fn(&R, &State) -> String),
    FlagInState(fn(&R, &State) -> bool),
    /// The position among the fixed values.
    Rank(fn(&R, &View) -> usize),
}

#[derive(Clone, Copy)]
enum Values {
    Texts,
    Numbers,
    Fixed(&'static [&'static str]),
}

impl<R> Field<R> {
    /// A field with arbitrary text.
    pub(crate) const fn text(name: &'static str, value: fn(&R) -> String) -> Self {
        Self { name, source: Source::Row(value), values: Values::Texts }
    }

    /// A text that also depends on the rest of the state.
    pub(crate) const fn text_in_state(name: &'static str, value: fn(&R, &State) -> String) -> Self {
        Self { name, source: Source::TextInState(value), values: Values::Texts }
    }

    /// A field with whole numbers. An object without a value has an empty text.
    pub(crate) const fn number(name: &'static str, value: fn(&R) -> String) -> Self {
        Self { name, source: Source::Row(value), values: Values::Numbers }
    }

    /// A field with a fixed set of values.
    pub(crate) const fn one_of(name: &'static str, values: &'static [&'static str], value: fn(&R) -> String) -> Self {
        Self { name, source: Source::Row(value), values: Values::Fixed(values) }
    }

    /// Like [`one_of`](Self::one_of), for a value that also depends on the rest of the state.
    pub(crate) const fn one_of_in_state(
        name: &'static str,
        values: &'static [&'static str],
        value: fn(&R, &State) -> String,
    ) -> Self {
        Self { name, source: Source::TextInState(value), values: Values::Fixed(values) }
    }

    pub(crate) const fn flag(name: &'static str, value: fn(&R) -> String) -> Self {
        Self::one_of(name, &["true", "false"], value)
    }

    /// A flag that also depends on the rest of the state, such as its time.
    pub(crate) const fn flag_in_state(name: &'static str, value: fn(&R, &State) -> bool) -> Self {
        Self { name, source: Source::FlagInState(value), values: Values::Fixed(&["true", "false"]) }
    }

    /// A field with fixed values, in whose order lists can also be sorted. It may be slow: such lists take a thread of their own.
    pub(crate) const fn ranked(name: &'static str, values: &'static [&'static str], rank: fn(&R, &View) -> usize) -> Self {
        Self { name, source: Source::Rank(rank), values: Values::Fixed(values) }
    }

    pub(crate) const fn is_ranked(&self) -> bool {
        matches!(self.source, Source::Rank(_))
    }

    pub(crate) fn rank(&self, row: &R, view: &View) -> Option<usize> {
        if let Source::Rank(rank) = self.source { Some(rank(row, view)) } else { None }
    }

    pub(crate) fn value(&self, row: &R, view: &View) -> String {
        match self.source {
            Source::Row(value) => value(row),
            Source::TextInState(value) => value(row, view),
            Source::FlagInState(value) => value(row, view).to_string(),
            Source::Rank(rank) => self.fixed_values()[rank(row, view)].to_owned(),
        }
    }

    const fn fixed_values(&self) -> &'static [&'static str] {
        if let Values::Fixed(values) = self.values { values } else { &[] }
    }

    /// An example condition for error messages, or `None` if the field has no fixed values.
    pub(crate) fn example(&self) -> Option<String> {
        match self.values {
            Values::Fixed([first, ..]) => Some(format!("{}={first}", self.name)),
            Values::Fixed([]) | Values::Texts | Values::Numbers => None,
        }
    }

    /// The name of the field, and its values if they are fixed.
    #[cfg(test)]
    pub(crate) fn documented_terms(&self) -> Vec<&'static str> {
        self.fixed_values().iter().copied().chain([self.name]).collect()
    }

    /// Rejects a condition that no object can ever meet: it is a typing error, and an empty list would hide it.
    pub(crate) fn check_value(&self, filter: &Filter) -> Result<(), FieldError> {
        let reason = match self.values {
            Values::Texts => return Ok(()),
            Values::Numbers if filter.value().bytes().all(|byte| byte.is_ascii_digit()) => return Ok(()),
            Values::Fixed(values) if values.iter().any(|value| filter.matches(value)) => return Ok(()),
            Values::Numbers => format!("requires a number for {}, not {}", self.name, abridged(filter.value())),
            Values::Fixed(values) => {
                format!("has the invalid value {} for {}; use one of {}", abridged(filter.value()), self.name, values.join(", "))
            }
        };
        Err(FieldError::new("?filter", reason))
    }
}

/// The version of the state that a response is created from.
pub(crate) struct View {
    state: Arc<State>,
    /// The source of the nodes' current status. `None` for a past version: past status is not recorded.
    observer: Option<Arc<dyn Authority>>,
    visibility: Visibility,
    /// Who has made the change that the response is for.
    changed_by: Option<Actor>,
    /// Made on first use, so that all devices of a response are graded at one time.
    grading: OnceLock<(Timestamp, AddressFaults)>,
}

impl View {
    /// Shows everything, for the response to a change: the caller may see the result.
    pub(crate) fn current(state: Arc<State>, service: &Service) -> Self {
        Self { observer: Some(Arc::clone(&service.authority)), ..Self::past(state) }
    }

    pub(crate) fn past(state: Arc<State>) -> Self {
        Self { state, observer: None, visibility: Visibility::EVERYTHING, changed_by: None, grading: OnceLock::new() }
    }

    pub(crate) fn limited_to(self, visibility: Visibility) -> Self {
        Self { visibility, ..self }
    }

    pub(crate) fn after_change_by(self, actor: Actor) -> Self {
        Self { changed_by: Some(actor), ..self }
    }

    /// Whether the representation of an object may have the name of another one, which can be at another site.
    pub(crate) fn may_name(&self, other: ObjectRef) -> bool {
        self.changed_by.map_or_else(|| self.visible().includes_object(other), |actor| can_see(actor, other, &self.state))
    }

    /// Whether the cause of a device's state may have the name of a server or a store point.
    pub(crate) fn may_name_storage(&self, storage: ObjectRef) -> bool {
        self.may_name(storage) && self.visible().has_at(Permission::StorePointRead, storage)
    }

    /// Without the cause, if that is in an archive that the caller may not see.
    pub(crate) fn told<'v>(&'v self, protection: Protection<'v>) -> Protection<'v> {
        protection.limited_to(self, |archive| self.may_name_storage(archive.id.into()))
    }

    /// Writes causes with the names that the caller may see.
    pub(crate) fn with_wording_of_causes<T>(&self, write: impl FnOnce(Wording<'_>) -> T) -> T {
        write(Wording::of(self).limited_to(&|object| self.may_name_storage(object)))
    }

    pub(crate) fn grader(&self) -> Grader<'_> {
        let (now, address_faults) = self.grading.get_or_init(|| (self.ledger_time().ledger, AddressFaults::of(self)));
        Grader { state: self, now: *now, address_faults }
    }

    pub(crate) const fn is_past(&self) -> bool {
        self.observer.is_none()
    }

    /// The objects that the view shows.
    pub(crate) fn visible(&self) -> Visible<'_> {
        self.visibility.within(&self.state)
    }

    /// An object, unless it does not exist or is not visible.
    pub(crate) fn existing<R: Resource>(&self, id: R::Id) -> Result<&Arc<R>, Failure> {
        let row = R::table(self).get(id).filter(|row| self.visible().includes::<R>(row));
        row.ok_or_else(|| Failure::not_found(id.into(), self))
    }

    /// The current status of the nodes, or `None` for a past version.
    pub(crate) fn observed(&self) -> Option<NodeStatus> {
        self.observer.as_ref().map(|observer| observer.status())
    }

    /// The current time, or that of a past version.
    pub(crate) fn ledger_time(&self) -> LedgerTime {
        let recorded = LedgerTime { clock: self.state.time(), ledger: self.state.time() };
        self.observer.as_ref().map_or(recorded, |observer| observer.time())
    }

    /// Converts a deadline from ledger time to clock time (RFC 3339). A past version shows it as recorded.
    pub(crate) fn deadline(&self, deadline: Timestamp) -> String {
        rfc3339(self.ledger_time().to_clock_time(deadline))
    }

    /// The representation of an object, or `None` if it does not exist or is not visible.
    pub(crate) fn show(&self, object: ObjectRef) -> Option<Representation> {
        let body = routes::show(self, object)?;
        let changed = Cursor { epoch: self.epoch(), revision: self.changed_at(object)? };
        Some(Representation { body, changed })
    }
}

impl Deref for View {
    type Target = State;
    fn deref(&self) -> &State {
        &self.state
    }
}

/// An authenticated read request.
pub(crate) struct ReadRequest<Q> {
    service: Service,
    caller: Caller,
    query: Q,
    headers: HeaderMap,
}

impl<Q: DeserializeOwned> FromRequestParts<Service> for ReadRequest<Q> {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, service: &Service) -> Result<Self, Failure> {
        let caller = Caller::from_request_parts(parts, service).await?;
        let Parameters(query) = Parameters::from_request_parts(parts, service).await?;
        Ok(Self { service: service.clone(), caller, query, headers: parts.headers.clone() })
    }
}

impl ReadRequest<ListQuery> {
    /// Responds with the requested page.
    pub(crate) async fn list<R: Resource>(self) -> HandlerResult {
        self.list_as(|view: &View, row: &R| row.show(view)).await
    }

    /// Responds with the requested page, with each object converted by `show`.
    pub(crate) async fn list_as<R: Resource, S: Serialize>(
        self,
        show: impl Fn(&View, &R) -> S + Send + 'static,
    ) -> HandlerResult {
        if self.query.observed == Some(true) {
            let fault = FieldError::new("?observed", "is supported only by the lists of servers and store points");
            return Err(Failure::malformed_part(fault));
        }
        let read = self.query.read();
        let selection = Selection::<R>::of(self.query)?;
        let view = self.service.read(self.caller, &read).await?;
        let index = selection.index(&self.service.name_indexes, &view).await;
        let is_slow = selection.uses_ranks();
        let work = move || Ok(response::json(&view, &selection.page(&view, index.as_ref(), |row| show(&view, row))?));
        if is_slow { self.service.compute(&self.service.summaries, self.caller.deadline, work).await } else { work() }
    }

    /// Responds with the requested page. On request, each object includes the leader's observations or the reason why there are
    /// none.
    pub(crate) async fn list_observed<R: Resource, S: Serialize>(
        self,
        show: impl Fn(&View, &R, Result<&ServerObservations, &str>) -> S,
    ) -> HandlerResult {
        let (read, is_requested) = (self.query.read(), self.query.observed.unwrap_or_default());
        let selection = Selection::<R>::of(self.query)?;
        let view = self.service.read(self.caller, &read).await?;
        let observed =
            if is_requested { observed(&self.service, self.caller, &read).await? } else { Err(NOT_REQUESTED.to_owned()) };
        let observed = observed.as_ref().map_err(String::as_str);
        let index = selection.index(&self.service.name_indexes, &view).await;
        Ok(response::json(&view, &selection.page(&view, index.as_ref(), |row| show(&view, row, observed))?))
    }
}

/// Why a list contains no observations by default.
const NOT_REQUESTED: &str = "not requested; use observed=true";

impl ReadRequest<ReadQuery> {
    /// Responds with an object.
    pub(crate) async fn object(self, object: impl Into<ObjectRef>) -> HandlerResult {
        let object = object.into();
        self.found(|_| Ok(object)).await
    }

    /// Responds with the object that `find` returns for the requested version of the state.
    pub(crate) async fn found(self, find: impl FnOnce(&View) -> Result<ObjectRef, Failure>) -> HandlerResult {
        let show = |view: &View| {
            let object = find(view)?;
            view.show(object).ok_or_else(|| Failure::not_found(object, view))
        };
        self.shown(show).await
    }

    /// Responds with what `show` returns for the requested version of the state.
    pub(crate) async fn shown(self, show: impl FnOnce(&View) -> Result<Representation, Failure>) -> HandlerResult {
        let view = self.service.read(self.caller, &self.query).await?;
        let shown = show(&view)?;
        Ok(response::object(&view, shown, &self.headers))
    }

    /// Responds with an object and the leader's observations of it, or the reason why there are none.
    pub(crate) async fn observed<R: Resource, S: Serialize>(
        self,
        id: R::Id,
        show: impl FnOnce(&View, &R, Result<&ServerObservations, &str>) -> S,
    ) -> HandlerResult {
        let object: ObjectRef = id.into();
        let view = self.service.read(self.caller, &self.query).await?;
        let observed = observed(&self.service, self.caller, &self.query).await?;
        let row = view.existing::<R>(id)?;
        let revision = view.changed_at(object).ok_or_else(|| Failure::not_found(object, &view))?;
        let body = show(&view, row, observed.as_ref().map_err(String::as_str));
        let changed = Cursor { epoch: view.epoch(), revision };
        Ok(response::object(&view, Representation { body: encode(&body), changed }, &self.headers))
    }

    /// The requested version of the state, and the leader's probe results for a server's ports, or the reason why there are none.
    pub(crate) async fn with_port_probes(self, server: ServerId) -> Result<(View, Result<PortProbes, String>), Failure> {
        let view = self.service.read(self.caller, &self.query).await?;
        let request = self.service.fleet.port_probes(server, self.caller.deadline.min(Instant::now() + OBSERVATION_TIMEOUT));
        let probes = self.service.observed(&self.query, request).await?;
        Ok((view, probes))
    }

    /// The requested version of the state.
    pub(crate) async fn view(self) -> Result<View, Failure> {
        self.service.read(self.caller, &self.query).await
    }
}

/// The leader's current observations of all storage servers, or the reason why there are none.
pub(crate) async fn observed(
    service: &Service,
    caller: Caller,
    query: &ReadQuery,
) -> Result<Result<ServerObservations, String>, Failure> {
    let request = service.fleet.observations(caller.deadline.min(Instant::now() + OBSERVATION_TIMEOUT));
    service.observed(query, request).await
}
