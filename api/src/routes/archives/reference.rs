//! The archive that a path names.

use axum::{
    extract::{FromRequestParts, Path},
    http::request::Parts,
};
use bursar_domain::{
    ArchiveGuid, ArchiveId, State,
    archive::{self, Archive},
};

use crate::{
    api::Service,
    auth::{authentication::Caller, visibility::Visibility},
    http::{failure::Failure, parsing::abridged},
    read::resource::View,
    write::mutation::Call,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ArchiveRef {
    Number(ArchiveId),
    Guid(ArchiveGuid),
}

impl ArchiveRef {
    /// A GUID can consist of decimal digits only, so it is tried first.
    pub(super) fn parse(text: &str) -> Option<Self> {
        text.parse().ok().map(Self::Guid).or_else(|| text.parse().ok().map(ArchiveId).map(Self::Number))
    }

    pub(super) fn look_up(self, state: &State) -> Option<&Archive> {
        match self {
            Self::Number(id) => state.archives().get(id).map(|archive| &**archive),
            Self::Guid(guid) => archive::with_guid(state, guid),
        }
    }

    /// The ID for a command.
    pub(super) async fn for_change(self, service: &Service, caller: Caller, call: &Call) -> Result<ArchiveId, Failure> {
        if let Self::Number(id) = self {
            return Ok(id);
        }
        let state = service.read_for_change(call.deadline).await?;
        let view = View::current(state, service).limited_to(Visibility::of(caller, service.authority.latest()));
        // The archive of a retry can be gone. The outcome of the original request is returned, whatever the command contains.
        let is_retry = view.requests().was_executed(call.actor, &call.request, call.fingerprint, service.now());
        Ok(if is_retry { ArchiveId(0) } else { self.find(&view)?.id })
    }

    /// The archive, unless it does not exist or is not visible.
    pub(super) fn find(self, view: &View) -> Result<&Archive, Failure> {
        self.look_up(view).filter(|archive| view.visible().includes::<Archive>(archive)).ok_or_else(|| match self {
            Self::Number(id) => Failure::not_found(id.into(), view),
            Self::Guid(guid) => Failure::no_such_archive(guid, view),
        })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ArchiveRef {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Failure> {
        let path = Path::<String>::from_request_parts(parts, state).await.ok();
        path.and_then(|Path(text)| Self::parse(&text)).ok_or_else(|| Failure::no_such_path(&abridged(parts.uri.path())))
    }
}
