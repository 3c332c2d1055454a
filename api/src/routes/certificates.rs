//! Certificates of machines: their list, their renewal, and the rotation of the certificate authority.

use std::time::Duration;

use axum::extract::State;
use bursar_domain::{
    self as domain, Actor, Command, Level, ObjectRef, Timestamp,
    cluster::{self, Cluster, certificates::CA_LIFETIME_MS},
    repository::lockout,
};
use bursar_net::{AuthorityFacts, CertificateAuthority, SEALED_CA_KEY};
use bursar_wire::{
    certificates::{Certificates, RenewCertificates, RetireCa, RetireDeviceCa, RotateCa, RotateKey},
    page::Warning,
    query::ReadQuery,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::{
        authentication::Caller,
        visibility::{Visibility, can_see},
    },
    http::{
        failure::Failure,
        response::{self, HandlerResult, Representation},
    },
    read::resource::ReadRequest,
    write::{
        lockouts,
        mutation::{Call, Mutation},
    },
};

pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new()
        .routes(routes!(read))
        .routes(routes!(renew))
        .routes(routes!(rotate))
        .routes(routes!(retire))
        .routes(routes!(retire_for_devices))
        .routes(routes!(rotate_key))
}

/// List the certificates of all machines, and the certificate authority.
#[utoipa::path(get, path = "/api/v1/cluster/certificates", tag = "cluster", operation_id = "read_certificates", params(ReadQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The certificates.", body = Certificates)))]
async fn read(State(service): State<Service>, caller: Caller, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    // The permission of the route is for the cluster, so each kind of machine is visible by its own.
    let visibility = Visibility::of(Caller { permission: None, ..caller }, service.authority.latest());
    read_request.shown(|view| show(view, |object| visibility.within(view).includes_object(object))).await
}

/// Request new certificates.
///
/// Machines renew within a minute, or when they run again. A storage server gets one even if its certificate has expired.
#[utoipa::path(post, path = "/api/v1/cluster/certificates/renew", tag = "cluster", operation_id = "renew_certificates",
    request_body = RenewCertificates,
    security(("token" = ["cluster.certificate.renew"])),
    responses((status = 200, description = "The certificates, before their renewal.", body = Certificates)))]
async fn renew(State(service): State<Service>, mutation: Mutation<RenewCertificates>) -> HandlerResult {
    change(&service, mutation.call, mutation.body.command()?).await
}

/// Replace the certificate authority.
///
/// The former one cross-signs the new one, and is retired when all machines have new certificates. From feature level 7 on, devices
/// with restic keep getting certificates from it, until `retire_device_ca`.
#[utoipa::path(post, path = "/api/v1/cluster/certificates/rotate-ca", tag = "cluster", operation_id = "rotate_ca",
    request_body = RotateCa,
    security(("token" = ["cluster.certificate.rotate"])),
    responses((status = 200, description = "The new certificate authority.", body = Certificates)))]
async fn rotate(State(service): State<Service>, caller: Caller, mutation: Mutation<RotateCa>) -> HandlerResult {
    let state = service.read_for_change(mutation.call.deadline).await?;
    caller.check_for_fleet(&state)?;
    let cluster = state.cluster().ok_or_else(|| Failure::not_founded(&state))?;
    let command = rotation(&service, cluster, state.time()).map_err(|error| Failure::unusable_ca(&*error))?;
    let actor = mutation.call.actor;
    let mut result = service.submit_or_dry_run(mutation.call, command).await?;
    result.warn(level_warning);
    service.respond_with(result, |state| Ok(response::updated(state, show(state, |object| can_see(actor, object, state))?)))
}

fn level_warning(actor: Actor, state: &domain::State) -> Option<Warning> {
    let devices = lockout::with_credentials(state).filter(|_| state.level() < Level::SEVENTH);
    let cause = "below feature level 7, their certificate authority cannot be kept";
    lockouts::warning(actor, state, devices, cause, "Finalize the upgrade, or raise the level first.")
}

/// Retire the former certificate authority that is kept for devices.
///
/// Devices whose `ca.crt` lacks the present one can no longer connect. A dry run names them in a warning with the code
/// `devices_locked_out`. The rotation must have ended. Requires feature level 7.
#[utoipa::path(post, path = "/api/v1/cluster/certificates/retire-device-ca", tag = "cluster", operation_id = "retire_device_ca",
    request_body = RetireDeviceCa,
    security(("token" = ["cluster.certificate.rotate"])),
    responses((status = 200, description = "The certificates.", body = Certificates)))]
async fn retire_for_devices(State(service): State<Service>, mutation: Mutation<RetireDeviceCa>) -> HandlerResult {
    change(&service, mutation.call, cluster::Command::RetireDeviceCa.into()).await
}

/// Retire the former certificate authority, and leave storage servers behind.
#[utoipa::path(post, path = "/api/v1/cluster/certificates/retire-ca", tag = "cluster", operation_id = "retire_ca",
    request_body = RetireCa,
    security(("token" = ["cluster.certificate.rotate"])),
    responses((status = 200, description = "The certificates.", body = Certificates)))]
async fn retire(State(service): State<Service>, mutation: Mutation<RetireCa>) -> HandlerResult {
    change(&service, mutation.call, mutation.body.command()).await
}

/// Replace the cluster key, and with it the key that signs tickets.
///
/// The key is replaced as soon as all authority nodes are ready; `cluster_key` shows the progress. Removed nodes do not get it.
/// Tickets that were issued before become invalid. Needs feature level 6.
#[utoipa::path(post, path = "/api/v1/cluster/certificates/rotate-key", tag = "cluster", operation_id = "rotate_key",
    request_body = RotateKey,
    security(("token" = ["cluster.certificate.rotate"])),
    responses((status = 200, description = "The certificates, with the requested rotation.", body = Certificates)))]
async fn rotate_key(State(service): State<Service>, mutation: Mutation<RotateKey>) -> HandlerResult {
    change(&service, mutation.call, cluster::Command::RequestKeyRotation.into()).await
}

/// Creates a certificate authority, and the command that replaces the current one with it.
fn rotation(
    service: &Service,
    cluster: &Cluster,
    ledger_time: Timestamp,
) -> Result<Command, Box<dyn std::error::Error + Send + Sync>> {
    let (clock, entropy) = (&*service.clock, &*service.entropy);
    // This node's clock may be behind.
    let lifetime = Duration::from_millis(CA_LIFETIME_MS + ledger_time.since_ms(Timestamp(clock.now_unix_ms())));
    let key = service.current_key().open(SEALED_CA_KEY, &cluster.sealed_ca_key)?;
    let current = CertificateAuthority::from_pem(&cluster.ca_certificate, &String::from_utf8_lossy(&key))?;
    let successor = CertificateAuthority::create(current.cluster(), lifetime, clock, entropy)?;
    let command = cluster::Command::RotateCa {
        replaces: cluster.certificates.ca(),
        ca_certificate: successor.certificate_pem().to_owned(),
        cross_certificate: current.cross_sign(&successor, lifetime, clock, entropy)?,
        sealed_ca_key: service.current_key().seal(SEALED_CA_KEY, successor.key_pem().as_bytes(), entropy),
        expires_at: Timestamp(AuthorityFacts::from_pem(successor.certificate_pem())?.not_after_unix_s * 1_000),
    };
    Ok(command.into())
}

async fn change(service: &Service, call: Call, command: Command) -> HandlerResult {
    let actor = call.actor;
    service.change_settings(call, command, |state| show(state, |object| can_see(actor, object, state))).await
}

fn show(state: &domain::State, is_visible: impl Fn(ObjectRef) -> bool) -> Result<Representation, Failure> {
    Representation::of_cluster(state, |cluster| Certificates::of(state, cluster, is_visible))
}
