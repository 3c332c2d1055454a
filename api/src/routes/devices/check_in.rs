//! The requests that devices send: they enroll, check in, and download releases.
//!
//! A check-in changes the ledger only if the device or its upgrade changes. Whether it does is decided on this node's state first.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use axum::{
    extract::{Path, Request, State},
    http::HeaderMap,
};
use bursar_domain::{
    Actor, Command, DeviceId, Effect, Hash, Submission,
    authority_node::Intent,
    device::{self, CONTACTS_MAX},
    would_change_at,
};
use bursar_wire::{
    API,
    devices::{App, CheckIn, CheckInAnswer, EnrollDevice, EnrolledDevice},
};
use tokio::time::sleep;
use tracing::debug;
use utoipa_axum::{router::OpenApiRouter, routes};

use super::offers::{available_release, notice, offered_upgrade};
use crate::{
    api::Service,
    http::{
        failure::Failure,
        parsing::abridged,
        response::{self, HandlerResult},
    },
    routes::releases::{Client, respond_with_file},
    write::{
        mutation::{Call, Mutation},
        mutation_handler::MutationResult,
    },
};

/// How long contacts are collected, so that one change of the ledger records many of them.
const CONTACTS_DELAY: Duration = Duration::from_secs(60);

/// The routes for devices, which authenticate themselves.
pub(crate) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new().routes(routes!(enroll)).routes(routes!(check_in)).routes(routes!(download_file))
}

/// Enroll a device, or enroll it again.
///
/// The device chooses its own secret, so it can repeat the request if it does not get the response.
#[utoipa::path(post, path = "/api/v1/devices/enroll", tag = "devices", operation_id = "enroll_device", request_body = EnrollDevice,
    security(()),
    responses(
        (status = 200, description = "The ID of the device.", body = EnrolledDevice),
        (status = 401, description = "No device group has this enrollment key.")))]
async fn enroll(State(service): State<Service>, request: Request) -> HandlerResult {
    let Mutation { call, body } = Mutation::<EnrollDevice>::receive(request, &service, Actor::Founder).await?;
    let command = body.command().map_err(Failure::malformed_part)?;
    let call = service.device_call(&call);
    // Repeated requests and those with a wrong key must not fill the log.
    let predicted = service.decide_dry_run(service.submission(&call, command.clone())?, call.deadline).await?;
    let (outcome, state) = match predicted.outcome {
        Ok(reply) if reply.effect != Effect::Unchanged => {
            let MutationResult { outcome, state, .. } = service.submit_or_dry_run(call, command).await?;
            (outcome, state)
        }
        outcome => (outcome, predicted.state),
    };
    let id = outcome.map_err(|rejection| Failure::refused(&rejection, &state))?.object.number();
    Ok(response::json(&state, &EnrolledDevice::of(&state, DeviceId(id))))
}

/// Report the apps of a device, and get the release to install, if there is one.
#[utoipa::path(post, path = "/api/v1/devices/check-in", tag = "devices", operation_id = "check_in_device", request_body = CheckIn,
    security(("device" = [])),
    responses(
        (status = 200, description = "What the device does next.", body = CheckInAnswer),
        (status = 401, description = "The device is unknown. It must be enrolled again.")))]
async fn check_in(State(service): State<Service>, request: Request) -> HandlerResult {
    let client = service.authenticate_device(request.headers()).await?;
    let Mutation { call, body } = Mutation::<CheckIn>::receive(request, &service, Actor::Founder).await?;
    let apps = App::parse_all(&body.apps).map_err(Failure::malformed_part)?;
    let (mut state, now) = (service.authority.latest(), service.now());
    let current = client.find(&state)?;
    let available = available_release(&state, current, &apps, now);
    let needed = available.as_ref().map(|(release, _)| *release);
    let command: Command =
        device::Command::CheckIn { device: client.device, apps: apps.clone(), failure: body.failure, available }.into();
    let call = service.device_call(&call);
    if would_change_at(&state, now, call.actor, &command) {
        let decided = service.submit_or_dry_run(call, command).await?;
        decided.outcome.map_err(|rejection| Failure::refused(&rejection, &decided.state))?;
        state = decided.state;
    } else if current.is_contact_due(now) {
        service.record_contact(client.device);
    }
    let device = client.find(&state)?;
    let voting = state.authority_nodes().iter().filter(|node| node.intent == Intent::Voting);
    let upgrade = offered_upgrade(&state, device, &apps, now);
    let answer = CheckInAnswer {
        next_check_in_seconds: service.config.check_in_interval.as_secs(),
        nodes: voting.map(|node| node.api_address.to_string()).collect(),
        notice: if upgrade.is_none() { notice(&state, device, &apps, needed, now) } else { None },
        upgrade,
    };
    Ok(response::json(&state, &answer))
}

/// Download a file of the release that the device was offered. See the download of release files.
#[utoipa::path(get, path = "/api/v1/devices/files/{name}", tag = "devices", operation_id = "download_device_file",
    params(("name" = String, Path, description = "The name of the file."),
        ("Range" = Option<String>, Header, description = "A single range of bytes, for example `bytes=1048576-`.")),
    security(("device" = [])),
    responses(
        (status = 200, description = "The file.", content_type = "application/octet-stream"),
        (status = 206, description = "The requested range.", content_type = "application/octet-stream"),
        (status = 400, description = "The name or a header is invalid."),
        (status = 401, description = "The device is unknown. It must be enrolled again."),
        (status = 404, description = "The device was not offered a release with this file."),
        (status = 416, description = "The range is beyond the end of the file.")))]
async fn download_file(State(service): State<Service>, Path(name): Path<String>, headers: HeaderMap) -> HandlerResult {
    let client = service.authenticate_device(&headers).await?;
    let state = service.authority.latest();
    let release = client.find(&state)?.upgrade.as_ref().and_then(|upgrade| state.releases().get(upgrade.release));
    let release = release.ok_or_else(|| Failure::no_such_path(&format!("{API}/devices/files/{}", abridged(&name))))?;
    let file = release.terms.files.iter().find(|file| file.name.as_str() == name);
    let file = file.ok_or_else(|| Failure::no_such_file(&name, release))?;
    respond_with_file(&service, Client::Device(client), file, &headers).await
}

/// The devices whose contact is not recorded yet.
#[derive(Default)]
pub(crate) struct Contacts(Mutex<BTreeSet<DeviceId>>);

impl Contacts {
    /// Adds a device, and returns whether it is the first one.
    fn add(&self, device: DeviceId) -> bool {
        let mut devices = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first = devices.is_empty();
        devices.insert(device);
        is_first
    }

    fn take(&self) -> Vec<DeviceId> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_iter().collect()
    }
}

impl Service {
    /// The call with which this node submits what a device reports.
    pub(in crate::routes) fn device_call(&self, call: &Call) -> Call {
        let actor = Actor::AuthorityNode(self.authority.status().id);
        Call { actor, request: self.request_ids.next(), ..call.clone() }
    }

    /// Records the contact with a device soon, together with others.
    fn record_contact(&self, device: DeviceId) {
        if self.contacts.add(device) {
            bursar_net::tasks::spawn(self.clone().record_contacts());
        }
    }

    async fn record_contacts(self) {
        tokio::select! {
            () = sleep(CONTACTS_DELAY) => {}
            () = self.shutdown.requested() => return,
        }
        for devices in self.contacts.take().chunks(CONTACTS_MAX as usize) {
            let submission = Submission {
                actor: Actor::AuthorityNode(self.authority.status().id),
                request: self.request_ids.next(),
                fingerprint: Hash::ZERO,
                expected: None,
                planned_on: None,
                command: device::Command::RecordContact { devices: devices.to_vec() }.into(),
            };
            // A lost contact is recorded after the next check-in.
            if let Err(error) = self.authority.submit(submission, self.deadline()).await {
                debug!(%error, "cannot record contacts with devices");
            }
        }
    }
}
