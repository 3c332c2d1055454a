//! The state shared by all request handlers.

use std::{
    ops::Deref,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::http::HeaderMap;
use bursar_domain::{Cursor, ObjectRef, Permission, Place, Rejection, Revision, State, Timestamp, server::ProgramFacts};
use bursar_macros::boxed;
use bursar_net::{Blocking, ClusterKey, Entropy, PasswordHasher, Shutdown, WallClock};
use bursar_notify::Sender;
use bursar_protocol::{TicketSigner, cluster_key_at};
use bursar_raft::DecisionReader;
use bursar_wire::{
    FieldError,
    header::{TIMEOUT_MS, TIMEOUT_MS_FORMER},
    limits::{Quota, QuotaLimits},
    query::{self as wire, CurrentQuery, ReadQuery, Version},
    servers::ObservationsError,
};
use bytes::Bytes;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};

use crate::{
    auth::{
        authentication::{Caller, TokenRefresh},
        passwords::Passwords,
        refusals::Refusals,
        route_permissions::RoutePermissions,
        session::Sessions,
        single_sign_on::SingleSignOn,
        visibility::Visibility,
    },
    backends::{
        authority::{Authority, Consistency},
        fleet::Fleet,
        release_files::ReleaseFiles,
    },
    config::Config,
    events::RecentEvents,
    http::{
        failure::Failure,
        parameters::{self, Moment},
    },
    limits::{computations::Computations, transfers::Transfers},
    metrics::Metrics,
    read::{listing::NameIndexes, past_versions::PastVersions, resource::View},
    routes::{devices::Contacts, support_bundle::Diagnostics, test_messages::CHANNEL_TESTS_MAX},
    write::request_ids::RequestIds,
};

/// The dependencies of the API.
pub struct Api {
    pub authority: Arc<dyn Authority>,
    pub fleet: Arc<dyn Fleet>,
    pub release_files: Arc<dyn ReleaseFiles>,
    pub diagnostics: Arc<dyn Diagnostics>,
    /// Sends test messages, and requests to identity providers.
    pub sender: Arc<dyn Sender>,
    /// The running program.
    pub program: ProgramFacts,
    pub clock: Arc<dyn WallClock>,
    pub entropy: Arc<dyn Entropy>,
    /// Runs the password hasher, and the encryption of backups.
    pub blocking: Arc<dyn Blocking>,
    pub password_hasher: Arc<PasswordHasher>,
    /// The keys in the data directory. The ledger can have newer ones.
    pub cluster_key: ClusterKey,
    /// Ends the event streams.
    pub shutdown: Shutdown,
    pub config: Config,
}

/// Timeout for the leader's observations, which are optional in a response.
pub(crate) const OBSERVATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for confirming with a quorum that no newer revision existed at the requested time.
const LATEST_REVISION_TIMEOUT: Duration = Duration::from_millis(1_500);

/// [`Api`] with counters and limits, shared by all requests.
#[derive(Clone)]
pub(crate) struct Service(Arc<Shared>);

pub(crate) struct Shared {
    api: Api,
    pub(crate) request_ids: RequestIds,
    pub(crate) token_refresh: TokenRefresh,
    pub(crate) passwords: Passwords,
    pub(crate) sessions: Sessions,
    pub(crate) single_sign_on: SingleSignOn,
    pub(crate) metrics: Metrics,
    /// Permits for requests of authenticated clients.
    pub(crate) permits: Semaphore,
    /// Permits for requests of unauthenticated clients.
    pub(crate) unauthenticated_permits: Semaphore,
    /// Permits for requests of devices.
    pub(crate) device_permits: Semaphore,
    /// Permits for test messages of channels.
    pub(crate) channel_tests: Semaphore,
    /// Permits for computing the balance plan of a destination.
    pub(crate) balance_plans: Computations,
    /// Permits for finding what devices would lose.
    pub(crate) protection_scans: Computations,
    /// Permits for the map, the forecast, the report and the protection of devices.
    pub(crate) summaries: Computations,
    /// Permits for the metrics, which must not wait for those.
    pub(crate) scrapes: Computations,
    /// Open event streams.
    pub(crate) streams: Arc<Quota<ObjectRef>>,
    pub(crate) recent_events: RecentEvents,
    /// Reads the journal for streams. Searches of the history share its limit.
    pub(crate) decisions: DecisionReader,
    /// Bytes of request bodies and unread responses.
    pub(crate) buffers: Arc<Quota<ObjectRef>>,
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) route_permissions: RoutePermissions,
    pub(crate) refusals: Refusals,
    pub(crate) contacts: Contacts,
    pub(crate) name_indexes: NameIndexes,
    /// The OpenAPI document, once it was requested.
    pub(crate) openapi_document: OnceLock<Bytes>,
    past_versions: PastVersions,
}

impl Deref for Service {
    type Target = Shared;
    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Deref for Shared {
    type Target = Api;
    fn deref(&self) -> &Api {
        &self.api
    }
}

impl Service {
    /// The cluster key with the rotations that this node knows.
    pub(crate) fn current_key(&self) -> ClusterKey {
        cluster_key_at(&self.cluster_key, &self.authority.latest())
    }

    pub(crate) fn ticket_signer(&self) -> TicketSigner {
        TicketSigner::new(&self.current_key())
    }

    pub(crate) fn new(api: Api, route_permissions: RoutePermissions) -> Self {
        Self(Arc::new(Shared {
            request_ids: RequestIds::new(&*api.entropy),
            token_refresh: TokenRefresh::default(),
            passwords: Passwords::new(Arc::clone(&api.password_hasher), Arc::clone(&api.blocking)),
            sessions: Sessions::default(),
            single_sign_on: SingleSignOn::default(),
            metrics: Metrics::default(),
            permits: Semaphore::new(api.config.requests_max),
            unauthenticated_permits: Semaphore::new(api.config.unauthenticated_requests_max),
            device_permits: Semaphore::new(api.config.device_requests_max),
            channel_tests: Semaphore::new(CHANNEL_TESTS_MAX),
            balance_plans: Computations::new("concurrent balance plans"),
            protection_scans: Computations::new("concurrent reads of the protection"),
            summaries: Computations::new("concurrent summaries of the fleet"),
            scrapes: Computations::new("concurrent reads of the metrics"),
            streams: Quota::new(QuotaLimits {
                node: api.config.streams_max,
                caller: api.config.streams_per_caller_max,
                guaranteed: 0,
            }),
            recent_events: RecentEvents::default(),
            decisions: DecisionReader::default(),
            buffers: Quota::new(QuotaLimits {
                node: api.config.buffer_bytes_max,
                caller: api.config.buffer_bytes_per_caller_max,
                guaranteed: api.config.buffer_bytes_guaranteed,
            }),
            transfers: Transfers::new(api.config.transfers_max),
            route_permissions,
            refusals: Refusals::default(),
            contacts: Contacts::default(),
            name_indexes: NameIndexes::default(),
            openapi_document: OnceLock::new(),
            past_versions: PastVersions::new(api.config.past_versions_max, api.shutdown.clone()),
            api,
        }))
    }

    /// Acquires a permit for a request of an authenticated client.
    pub(crate) fn permit(&self) -> Result<SemaphorePermit<'_>, Failure> {
        self.permits.try_acquire().map_err(|_| Failure::at_limit(self.config.requests_max, "concurrent requests"))
    }

    /// Acquires a permit for a request whose client is not authenticated, or not yet.
    pub(crate) fn unauthenticated_permit(&self) -> Result<SemaphorePermit<'_>, Failure> {
        let permit = self.unauthenticated_permits.try_acquire();
        permit
            .map_err(|_| Failure::at_limit(self.config.unauthenticated_requests_max, "concurrent requests without a known token"))
    }

    /// The current ledger time, which deadlines in the ledger are compared with.
    pub(crate) fn now(&self) -> Timestamp {
        self.authority.time().ledger
    }

    /// The deadline of a request that arrives now.
    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.config.deadline
    }

    /// The deadline of a request, limited by the client's timeout: the client would not see a later error.
    pub(crate) fn deadline_of(&self, headers: &HeaderMap) -> Result<Instant, Failure> {
        let Some(timeout) = headers.get(TIMEOUT_MS).or_else(|| headers.get(TIMEOUT_MS_FORMER)) else {
            return Ok(self.deadline());
        };
        let timeout_ms = timeout.to_str().ok().and_then(|text| text.parse().ok()).filter(|timeout_ms| *timeout_ms > 0);
        let wrong = || Failure::malformed("X-Bursar-Timeout-Ms must be a whole number of milliseconds, at least 1.");
        let timeout = Duration::from_millis(timeout_ms.ok_or_else(wrong)?);
        Ok(Instant::now() + timeout.min(self.config.deadline))
    }

    /// The part of the requested version of the state that the caller may see.
    #[boxed]
    pub(crate) async fn read(&self, caller: Caller, query: &ReadQuery) -> Result<View, Failure> {
        let view = match query.version().map_err(Failure::malformed_part)? {
            Version::Current(query) => View::current(self.read_current(caller, &query).await?, self),
            Version::AsOf(revision) => {
                // Building a past version is expensive, so routes without a permission require this one for it.
                let (latest, permission) = (self.authority.latest(), Permission::EventRead);
                if caller.permission.is_none() && !caller.rights(&latest).allows_somewhere(permission) {
                    let missing = Rejection::PermissionMissing { actor: caller.actor(), permission, place: Place::FLEET };
                    return Err(Failure::refused_for(caller.actor(), &missing, &latest));
                }
                View::past(self.read_past(caller, revision).await?)
            }
        };
        Ok(view.limited_to(Visibility::of(caller, self.authority.latest())))
    }

    /// The current state, as fresh as requested. The token and the permission are checked in this version again, so a revocation
    /// applies to every read after it.
    #[boxed]
    pub(crate) async fn read_current(&self, caller: Caller, query: &CurrentQuery) -> Result<Arc<State>, Failure> {
        let min_revision = query.min_revision.as_deref();
        let min_revision =
            min_revision.map(|text| parameters::cursor("?min_revision", text, &self.authority.latest())).transpose()?;
        let state = match query.consistency {
            wire::Consistency::Stale => {
                let at_least = min_revision.map(|cursor| cursor.revision);
                self.authority.read(Consistency::Stale, at_least, caller.deadline).await?
            }
            wire::Consistency::Linearizable => self.read_latest(min_revision, caller.deadline).await?,
        };
        caller.check(&state, self.now())?;
        Ok(state)
    }

    /// A past version of the state. A node's own journal is sufficient for it, but the token is validated against the current
    /// state.
    async fn read_past(&self, caller: Caller, moment: &str) -> Result<Arc<State>, Failure> {
        let deadline = caller.deadline;
        let mut latest = self.authority.latest();
        let (requested, time) = match parameters::moment("?as_of", moment, &latest)? {
            Moment::Revision(cursor) => (cursor, None),
            Moment::Time(time) => (self.revision_at(time, deadline).await?, Some(time)),
        };
        if requested.revision > latest.revision() {
            // This node may lag behind the leader.
            latest = self.read_latest(Some(requested), deadline).await?;
        }
        // Checked before a version is built, which is limited. A floor that is raised later is reported as gone, too.
        let floor = Cursor { revision: self.authority.floor(), ..requested };
        if requested.revision < floor.revision {
            return Err(Failure::gone(requested, floor));
        }
        let state = if requested.revision == latest.revision() {
            latest
        } else {
            let past = self.past_versions.state_at(&self.authority, requested, deadline).await?;
            Arc::new(State::clone(&past).in_epoch(requested.epoch))
        };
        if let Some(time) = time.filter(|time| state.time() > *time) {
            return Err(Failure::gone_by(time, requested));
        }
        caller.check(&self.authority.latest(), self.now())?;
        Ok(state)
    }

    /// The last revision of the cluster at or before `time`.
    async fn revision_at(&self, time: Timestamp, deadline: Instant) -> Result<Cursor, Failure> {
        let mut latest = self.authority.latest();
        self.check_not_future("?as_of", time, &latest)?;
        if time >= latest.time() {
            // This node may lag behind the leader.
            latest = self.read_latest(None, deadline.min(Instant::now() + LATEST_REVISION_TIMEOUT)).await?;
        }
        self.revision_in(&latest, time).await
    }

    /// Rejects a time in the future. `pointer` locates it in the request.
    pub(crate) fn check_not_future(&self, pointer: &str, time: Timestamp, latest: &State) -> Result<(), Failure> {
        if time > self.now().max(latest.time()) {
            return Err(Failure::malformed_part(FieldError::new(pointer, format!("is in the future: it is {}", self.now()))));
        }
        Ok(())
    }

    /// The revision after which the retained history begins. This node deletes events some time after the decision.
    pub(crate) fn floor(&self, state: &State) -> Revision {
        state.floor().max(self.authority.floor())
    }

    /// The last revision of `latest` at or before `time`, found by bisection, as the times in the journal never decrease. If
    /// `time` is before the retained journal, returns the floor, which may be newer than `time`.
    pub(crate) async fn revision_in(&self, latest: &State, time: Timestamp) -> Result<Cursor, Failure> {
        if time >= latest.time() {
            return Ok(latest.cursor());
        }
        let floor = self.authority.floor();
        let (mut low, mut high) = (floor.0, latest.revision().0);
        while high.saturating_sub(low) > 1 {
            let middle = low + (high - low) / 2;
            let records = self.records(Revision(middle - 1), Revision(middle), 1).await?;
            let record = records.first().ok_or_else(|| Failure::gone_by(time, Cursor { revision: floor, ..latest.cursor() }))?;
            if record.time <= time { low = middle } else { high = middle }
        }
        Ok(Cursor { revision: Revision(low), ..latest.cursor() })
    }

    /// The leader's observations, or the reason why there are none. The leader is queried only for linearizable reads of the
    /// current state.
    pub(crate) async fn observed<T>(
        &self,
        query: &ReadQuery,
        request: impl Future<Output = Result<T, ObservationsError>>,
    ) -> Result<Result<T, String>, Failure> {
        let reason = match query.version().map_err(Failure::malformed_part)? {
            Version::AsOf(_) => "observations are not recorded for past revisions",
            Version::Current(CurrentQuery { consistency: wire::Consistency::Stale, .. }) => {
                "only the leader observes storage servers, and a stale read does not contact it"
            }
            Version::Current(CurrentQuery { consistency: wire::Consistency::Linearizable, .. }) => {
                return Ok(request.await.map_err(|error| error.to_string()));
            }
        };
        Ok(Err(reason.to_owned()))
    }

    /// A state that includes everything acknowledged so far. A `min_revision` beyond it does not exist yet, so the read fails
    /// instead of waiting for it.
    pub(crate) async fn read_latest(&self, min_revision: Option<Cursor>, deadline: Instant) -> Result<Arc<State>, Failure> {
        let state = self.authority.read(Consistency::Linearizable, None, deadline).await?;
        match min_revision {
            Some(cursor) if cursor.revision > state.revision() => Err(Failure::cursor_beyond_end(cursor, &state)),
            _ => Ok(state),
        }
    }

    /// A linearizable read that a change depends on. An error is reported as a failed change.
    pub(crate) async fn read_for_change(&self, deadline: Instant) -> Result<Arc<State>, Failure> {
        self.authority.read(Consistency::Linearizable, None, deadline).await.map_err(Failure::undecided)
    }
}
