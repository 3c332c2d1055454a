//! Serves archives to devices and to other servers.

mod devices;
mod peers;
mod permits;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_domain::{
    ArchiveGuid, MoveId, ServerId, StorePointId,
    archive::{AccessSummary, CopyId, Generation, Location, TicketKey},
    archive_move::Route,
    store_point::Quota,
};
use bursar_net::{
    Activity, Admission, FrameError, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Refusal, RefusalCode, Role,
    VerifiedIdentity, WallClock,
};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse};
use tokio::time::timeout;
use tracing::debug;

use crate::{ArchiveStore, Mirrors, Pair, Repositories, RepositoryHost, Source, TermsFiles, channel::Channel};
use peers::Peer;
pub(crate) use permits::{ChunkSize, Permit, Permits, Unfinished};

/// How long a refused client may go on sending. Closing the connection with unread data could destroy the refusal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// What the service needs from its server's projection, and from the authority.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    fn ticket_key(&self) -> Option<TicketKey>;

    /// The keys before rotations. They are valid only for the credentials of repositories, which the home checks again.
    fn former_ticket_keys(&self) -> Vec<TicketKey> {
        Vec::new()
    }

    fn store_point(&self, id: StorePointId) -> Option<HostedStorePoint>;

    /// The refusal of a request for a store point that is not online.
    fn offline_refusal(&self, id: StorePointId) -> ArchiveRefusal {
        Code::StorePointOffline.because(format!("{id} is offline"))
    }

    /// `None` also for a move of another epoch.
    fn active_move(&self, id: MoveId) -> Option<Route>;

    /// Whether a former machine may have sealed the copy against this fence, and the seal was lost with its data directory.
    fn may_lack_seal(&self, _copy: CopyId, _fence: Generation) -> bool {
        false
    }

    /// Whether archives may get journals, because no server can return to a program that lacks them.
    #[doc(hidden)]
    fn allows_journals(&self) -> bool {
        false
    }

    /// The leftover of a move that has ended, and its home. `None` also if that cannot be found out now.
    async fn pair(&self, _id: MoveId) -> Option<Pair> {
        None
    }

    /// How to reach another copy, or why that is impossible. Successive attempts alternate between the addresses of its server.
    fn reach(&self, copy: Location, _attempt: usize) -> Result<Source, String> {
        Err(format!("this server cannot connect to {}", copy.server))
    }

    /// A client has begun to read an object, or has deleted one.
    fn record_access(&self, _guid: ArchiveGuid, _summary: AccessSummary) {}
}

#[derive(Clone)]
pub struct HostedStorePoint {
    pub store: ArchiveStore,
    pub is_online: bool,
    /// Whether inbound backup is on.
    pub accepts_backups: bool,
    pub quota: Quota,
}

/// The admission and the lanes of a server's transfer port.
#[derive(Clone)]
pub struct ArchiveService {
    server: ServerId,
    host: Arc<dyn Host>,
    clock: Arc<dyn WallClock>,
    permits: Arc<Permits>,
    serves_copies: bool,
    repositories: Option<Repositories>,
    mirrors: Option<Mirrors>,
}

/// Why a connection ends.
pub(crate) enum End {
    Refused(ArchiveRefusal),
    Connection(FrameError),
}

impl From<ArchiveRefusal> for End {
    fn from(refusal: ArchiveRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<FrameError> for End {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Malformed { .. } | FrameError::TooLarge { .. } => Code::InvalidRequest.because(error.to_string()).into(),
            error => Self::Connection(error),
        }
    }
}

impl End {
    async fn close(self, mut channel: Channel) {
        match self {
            Self::Connection(FrameError::Closed) => {}
            Self::Connection(error) => debug!(%error, "archive connection failed"),
            Self::Refused(refusal) => {
                debug!(%refusal, "archive request refused");
                if channel.sender.send(&ArchiveResponse::Refused(refusal)).await.is_ok() {
                    let _ = timeout(DRAIN_TIMEOUT, channel.receiver.drain()).await;
                }
            }
        }
    }
}

impl ArchiveService {
    pub fn new(server: ServerId, host: Arc<dyn Host>, clock: Arc<dyn WallClock>) -> Self {
        Self { server, host, clock, permits: Arc::default(), serves_copies: true, repositories: None, mirrors: None }
    }

    /// Also serves the requests for repositories that other servers forward. The repositories share the limits of the service.
    pub fn with_repositories(
        server: ServerId,
        host: Arc<dyn RepositoryHost>,
        clock: Arc<dyn WallClock>,
        terms: Arc<TermsFiles>,
    ) -> (Self, Repositories) {
        let service = Self::new(server, Arc::clone(&host) as _, Arc::clone(&clock));
        let repositories = Repositories::new(server, host, clock, terms, Arc::clone(&service.permits));
        (Self { repositories: Some(repositories.clone()), ..service }, repositories)
    }

    /// Also serves the servers that have the other copies of mirrored archives.
    #[must_use]
    pub fn with_mirrors(self, mirrors: Mirrors) -> Self {
        Self { mirrors: Some(mirrors), ..self }
    }

    /// For the device port. It shares the limits of this service, and serves no copies.
    #[must_use]
    pub fn for_devices(&self) -> Self {
        Self { serves_copies: false, ..self.clone() }
    }

    fn store_point(&self, Location { server, store_point, copy }: Location) -> Result<HostedStorePoint, ArchiveRefusal> {
        match self.host.store_point(store_point).filter(|_| server == self.server) {
            None => Err(Code::ArchiveNotHere.because(format!("archive {} is not on {}", copy.guid, self.server))),
            Some(hosted) if !hosted.is_online => Err(self.host.offline_refusal(store_point)),
            Some(hosted) => Ok(hosted),
        }
    }
}

impl Admission for ArchiveService {
    fn admit(&self, hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        let is_server = hello.from.is_some_and(|from| from.role == Role::Server);
        // The handshake has verified the certificate of a probe. Each request on the other lanes is authorized on its own.
        if matches!(hello.lane, Lane::Probe | Lane::Archive)
            || (matches!(hello.lane, Lane::Copy | Lane::Repository | Lane::Mirror) && self.serves_copies && is_server)
        {
            return Ok(());
        }
        Err(Refusal {
            code: RefusalCode::UnknownNode,
            reason: format!("this port of {} does not serve {:?} to the caller", hello.to, hello.lane),
            remedy: "check the recorded addresses and ports of the storage server".to_owned(),
        })
    }
}

#[async_trait]
impl LaneHandler for ArchiveService {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let Some(peer) = hello.from else { return };
        let (mut channel, peer) = (Channel::new(reader, writer), ServerId(peer.id));
        if let (Lane::Mirror, Some(mirrors)) = (hello.lane, &self.mirrors) {
            let Err(end) = mirrors.serve(peer, &mut channel).await;
            return end.close(channel).await;
        }
        let mut peer = Peer::new(peer);
        loop {
            let answered = match (hello.lane, &self.repositories) {
                (Lane::Copy, _) => self.answer_peer(&mut peer, &mut channel).await,
                (Lane::Repository, Some(repositories)) => repositories.answer_forwarded(&mut channel).await,
                _ => return,
            };
            if let Err(end) = answered {
                return end.close(channel).await;
            }
        }
    }

    async fn serve_device(&self, _hello: Hello, reader: FrameReader, writer: FrameWriter, activity: Activity) {
        let mut channel = Channel::new(reader, writer);
        loop {
            if let Err(end) = self.answer_device(&mut channel, &activity).await {
                return end.close(channel).await;
            }
        }
    }
}
