//! Serves the control port and the peer port of a storage server that is a member.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use bursar_domain::{AbsolutePath, Level, store_point::Found};
use bursar_net::{
    Admission, Blocking, FrameReader, FrameWriter, Hello, Instance, Lane, LaneHandler, Network, Refusal, RefusalCode, Role,
    VerifiedIdentity, Volumes, answer, frame,
};
use bursar_protocol::{AuthorityRequest, AuthorityResponse, CALLS_MAX, Examined, PROBED_MAX};
use bytes::Bytes;
use tokio::{
    sync::{Semaphore, watch},
    time::timeout,
};
use tracing::debug;

use super::{AgreedLevel, FleetProjection, path_inspection::inspect_path, path_warnings::path_warnings};
use crate::{environment::Environment, store_points::Owner, tcp_probe::probe_addresses};

/// Timeout for inspecting a path.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent path inspections. Those on a hanging disk count until it returns.
const INSPECTIONS_MAX: usize = 4;

/// The lanes of a port.
pub(super) enum Lanes {
    /// Only port probes, which need no more than the handshake.
    ProbesOnly,
    /// Port probes and requests of the authority.
    Requests(Arc<RequestHandler>),
}

#[async_trait]
impl LaneHandler for Lanes {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        let (Self::Requests(handler), Lane::Control | Lane::Instance) = (self, hello.lane) else { return };
        if hello.lane == Lane::Instance {
            handler.instance.serve(&hello, Vec::new(), reader, writer).await;
            return;
        }
        let answering = answer(reader, writer, CALLS_MAX, |request| {
            let handler = Arc::clone(handler);
            async move { frame::encode(&handler.answer(&request).await).expect("an answer can be encoded") }
        });
        if let Err(error) = answering.await {
            debug!(from = ?hello.from, %error, "connection failed");
        }
    }
}

/// Admits cluster members for port probes, and authority nodes for requests if the port serves them.
impl Admission for Lanes {
    fn admit(&self, hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        let is_authority = hello.from.is_some_and(|from| from.role == Role::Authority);
        let is_admitted = match hello.lane {
            // The handshake has verified a certificate of the cluster.
            Lane::Probe => true,
            Lane::Control | Lane::Instance => matches!(self, Self::Requests(_)) && is_authority,
            Lane::Append | Lane::Vote | Lane::Snapshot | Lane::Forward | Lane::Join | Lane::Follow | Lane::Files => false,
            Lane::Archive | Lane::Copy | Lane::Repository | Lane::Mirror | Lane::Farewell => false,
        };
        if is_admitted {
            return Ok(());
        }
        Err(Refusal {
            code: RefusalCode::UnknownNode,
            reason: format!("this port of {} does not serve {:?} to the caller", hello.to, hello.lane),
            remedy: "check the recorded addresses and ports of the storage server".to_owned(),
        })
    }
}

/// Handles requests of the authority.
pub(super) struct RequestHandler {
    owner: Owner,
    network: Arc<dyn Network>,
    volumes: Arc<dyn Volumes>,
    detached: Arc<dyn Blocking>,
    data_directory: PathBuf,
    fleet_projection: watch::Receiver<FleetProjection>,
    level: Arc<AgreedLevel>,
    instance: Instance,
    permits: Arc<Semaphore>,
}

impl RequestHandler {
    pub(super) fn new(
        environment: &Environment,
        owner: Owner,
        data_directory: PathBuf,
        fleet_projection: watch::Receiver<FleetProjection>,
        level: Arc<AgreedLevel>,
        instance: Instance,
    ) -> Self {
        Self {
            owner,
            data_directory,
            level,
            instance,
            network: Arc::clone(&environment.network),
            volumes: Arc::clone(&environment.volumes),
            detached: Arc::clone(&environment.detached),
            fleet_projection,
            permits: Arc::new(Semaphore::new(INSPECTIONS_MAX)),
        }
    }

    async fn answer(&self, request: &Bytes) -> AuthorityResponse {
        let answered = match frame::decode(request) {
            Ok(AuthorityRequest::Examine { path }) => match timeout(INSPECTION_TIMEOUT, self.examine(&path)).await {
                Ok(inspected) => inspected,
                Err(_elapsed) => Err(format!("the disk of {path} did not answer within {} s", INSPECTION_TIMEOUT.as_secs())),
            },
            Ok(AuthorityRequest::Probe { addresses }) if addresses.len() > PROBED_MAX => {
                Err(format!("too many addresses to probe: {} (limit {PROBED_MAX})", addresses.len()))
            }
            Ok(AuthorityRequest::Probe { addresses }) => {
                Ok(AuthorityResponse::Probed(probe_addresses(&self.network, addresses).await))
            }
            Ok(AuthorityRequest::Position) => Ok(AuthorityResponse::Position(self.fleet_projection.borrow().position())),
            Err(error) => Err(error.to_string()),
        };
        answered.unwrap_or_else(|detail| AuthorityResponse::Failed { detail })
    }

    async fn examine(&self, path: &str) -> Result<AuthorityResponse, String> {
        let path = AbsolutePath::parse("path", path).map_err(|refused| refused.to_string())?;
        let permit = Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        let store_points =
            self.fleet_projection.borrow().fleet().map(|fleet| fleet.store_points.keys().copied().collect()).unwrap_or_default();
        let (volumes, owner, inspected, data_directory) =
            (Arc::clone(&self.volumes), self.owner, path.clone(), self.data_directory.clone());
        // Authority nodes of the first release do not support the longer answer.
        let reports_warnings = self.level.get() >= Level::SECOND;
        let inspecting = self.detached.run(move || {
            let found = inspect_path(&*volumes, &inspected, owner, &store_points);
            let answer = found.map(|findings| match reports_warnings {
                true => {
                    let is_directory = findings.found == Found::Directory;
                    let canonical = Path::new(&findings.canonical_path);
                    let warnings = if is_directory { path_warnings(&*volumes, canonical, &data_directory) } else { Vec::new() };
                    AuthorityResponse::Examined(Examined { findings, warnings })
                }
                false => AuthorityResponse::Found(findings),
            });
            drop(permit);
            answer
        });
        let found = inspecting.await.map_err(|lost| lost.to_string())?;
        found.map_err(|error| format!("cannot inspect {path}: {error}"))
    }
}
