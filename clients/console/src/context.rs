//! One request of a signed-in user: its address, the user's rights, and reads of the state that it shows.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bursar_domain::{Permission, Timestamp};
use bursar_net::Entropy;
use bursar_wire::{
    FieldError,
    header::{LEADER, REVISION},
    status::Status,
    times,
    tokens::WhoAmI,
};
use serde::{Deserialize, de::DeserializeOwned};

use crate::{
    api::{ApiClient, ApiRequest},
    error::{Error, Result},
    routes::Route,
    url::Url,
    view::Cell,
};

/// How long a request waits for a quorum before it shows the node's own data. An election takes less.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Timeout of all further reads.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Context {
    pub(crate) api: ApiClient,
    /// The requested address.
    pub(crate) url: Url,
    /// `None` for dialogs and unknown addresses.
    pub(crate) route: Option<&'static Route>,
    pub(crate) caller: WhoAmI,
    /// Without a quorum, pages show the node's own data and offer no changes.
    pub(crate) has_quorum: bool,
    /// The cursor at the start of the request. All that the page shows is at least as new.
    pub(crate) revision: String,
    pub(crate) leader: Option<u64>,
    /// `None` for dialogs, and if the user may not read it.
    pub(crate) status: Option<Status>,
    pub(crate) now: Timestamp,
    pub(crate) entropy: Arc<dyn Entropy>,
}

impl Context {
    /// Authenticates the request, and finds out whether there is a quorum.
    pub(crate) async fn open(api: ApiClient, url: Url, now: Timestamp, entropy: Arc<dyn Entropy>) -> Result<Self> {
        if api.secret.is_none() {
            return Err(Error::signed_out());
        }
        let (response, has_quorum) = match api.send(ApiRequest::get("whoami").timeout(QUORUM_TIMEOUT)).await {
            Err(error) if matches!(error.status, 503 | 504) && error.code != bursar_wire::problem::code::OVERLOADED => {
                let stale = ApiRequest::get(Url::new("whoami").with("consistency", "stale"));
                (api.send(stale.timeout(QUORUM_TIMEOUT)).await?, false)
            }
            response => (response?, true),
        };
        Ok(Self {
            route: Route::find(&url.path),
            caller: response.json()?,
            revision: response.header(REVISION).unwrap_or_default().to_owned(),
            leader: response.header(LEADER).and_then(|leader| leader.parse().ok()),
            status: None,
            api,
            url,
            has_quorum,
            now,
            entropy,
        })
    }

    pub(crate) async fn load_status(&mut self) -> Result<()> {
        if self.can(Permission::ClusterRead) {
            self.status = Some(self.read_current(Url::new("status").with("observed", true)).await?);
        }
        Ok(())
    }

    /// Whether the user has a permission anywhere. The API checks it for each object.
    pub(crate) fn can(&self, permission: Permission) -> bool {
        self.caller.permissions.iter().any(|name| name == permission.name())
    }

    pub(crate) fn require(&self, permission: Option<Permission>) -> Result<()> {
        permission.filter(|permission| !self.can(*permission)).map_or(Ok(()), |missing| Err(Error::permission_missing(missing)))
    }

    pub(crate) fn is_read_only(&self) -> bool {
        !self.has_quorum || self.as_of().is_some()
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.url.query.get(name)
    }

    /// A parameter with the number of an object, if it is given.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>> {
        let invalid = |_| Error::from(FieldError::new(format!("?{name}"), "must be a whole number"));
        self.parameter(name).map(|text| text.parse().map_err(invalid)).transpose()
    }

    /// The number of the object: `{id}` in the path of a page, or the parameter `id` of a dialog.
    pub(crate) fn id(&self) -> Result<u64> {
        let in_path = self.url.path.split('/').find_map(|segment| segment.parse().ok());
        in_path.map_or_else(|| self.number("id")?.ok_or_else(Error::not_found), Ok)
    }

    /// The past version that the page shows, as the API expects it.
    pub(crate) fn as_of(&self) -> Option<String> {
        let text = self.parameter("as_of").filter(|_| self.route.is_some_and(|route| route.has_past))?;
        // Pages show whole seconds, so a time includes the events of its second.
        let end_of_second = |time: Timestamp| times::rfc3339(time.plus_ms(999).min(self.now.max(time)));
        Some(crate::view::parse_time(text).map_or_else(|| text.trim().to_owned(), end_of_second))
    }

    /// The section that is requested as CSV.
    pub(crate) fn exported_section(&self) -> Option<&str> {
        self.parameter("csv")
    }

    /// Reads from a route of the API that has no parameters for the version of the state.
    pub(crate) async fn get<T: DeserializeOwned>(&self, url: impl Into<Url>) -> Result<T> {
        self.api.send(ApiRequest::get(url).timeout(READ_TIMEOUT)).await?.json()
    }

    /// Reads from a route that has the parameter `consistency`, but not `as_of`.
    pub(crate) async fn read_current<T: DeserializeOwned>(&self, url: impl Into<Url>) -> Result<T> {
        self.get(url.into().with_optional("consistency", (!self.has_quorum).then_some("stale"))).await
    }

    /// Reads the version that the page shows.
    pub(crate) async fn read<T: DeserializeOwned>(&self, url: impl Into<Url>) -> Result<T> {
        match self.as_of() {
            Some(as_of) => self.get(url.into().with("as_of", as_of)).await,
            None => self.read_current(url).await,
        }
    }

    /// Looks up the names of objects that others refer to by number.
    pub(crate) async fn names(&self, kind: &'static str, collection: &str, ids: Vec<u64>) -> Names {
        #[derive(Deserialize)]
        struct Named {
            name: String,
        }

        let mut names = BTreeMap::new();
        let is_allowed = Route::of_kind(kind).is_some_and(|route| self.require(route.permission).is_ok());
        for id in ids.into_iter().filter(|_| is_allowed) {
            if names.contains_key(&id) {
                continue;
            }
            // This node has just caught up with the leader, so its own state is new enough.
            let (name, value) = self.as_of().map_or(("consistency", "stale".to_owned()), |as_of| ("as_of", as_of));
            let named = self.get::<Named>(Url::new(format!("{collection}/{id}")).with(name, value)).await;
            names.insert(id, named.ok().map(|named| named.name));
        }
        Names { kind, names }
    }
}

/// Names of objects of one kind. The user may be unable to see some of them.
pub(crate) struct Names {
    kind: &'static str,
    names: BTreeMap<u64, Option<String>>,
}

impl Names {
    /// A link with the name of the object, or its number as text.
    pub(crate) fn link(&self, id: u64) -> Cell {
        match self.names.get(&id) {
            Some(Some(name)) => Cell::object(self.kind, id, name),
            _ => Cell::text(format!("{} {id}", self.kind.replace('_', " "))),
        }
    }
}
