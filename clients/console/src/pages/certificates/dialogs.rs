//! The dialogs to renew certificates, and to replace the certificate authority.

use bursar_domain::Permission;
use bursar_wire::{certificates::Certificates, objects::NamedObject};
use hyper::Method;
use serde_json::json;

use super::{CERTIFICATES, PAGE};
use crate::{
    context::Context,
    dialog::{Change, Choice, Dialog, Field},
    error::Result,
    routes::Action,
    view::capitalized,
};

pub(super) const RENEW: Action = Action::new("renew-certificates", "Renew", |context| Box::pin(renew(context)))
    .needs(Permission::ClusterCertificateRenew)
    .covers(&[("renew_certificates", "cluster certificates renew")]);
pub(super) const ROTATE_CA: Action = Action::new("rotate-ca", "Rotate", |context| Box::pin(rotate_ca(context)))
    .needs(Permission::ClusterCertificateRotate)
    .covers(&[("rotate_ca", "cluster certificates rotate-ca")]);
pub(super) const ROTATE_KEY: Action = Action::new("rotate-key", "Rotate key", |context| Box::pin(rotate_key(context)))
    .needs(Permission::ClusterCertificateRotate)
    .covers(&[("rotate_key", "cluster certificates rotate-key")]);
pub(super) const RETIRE_CA: Action = Action::new("retire-ca", "Retire former CA", |context| Box::pin(retire_ca(context)))
    .needs(Permission::ClusterCertificateRotate)
    .covers(&[("retire_ca", "cluster certificates retire-ca")]);
pub(super) const RETIRE_DEVICE_CA: Action =
    Action::new("retire-device-ca", "Retire former CA for devices", |context| Box::pin(retire_device_ca(context)))
        .needs(Permission::ClusterCertificateRotate)
        .covers(&[("retire_device_ca", "cluster certificates retire-device-ca")]);

const ALL_MACHINES: &str = "all";

/// `member-1` or `server-1`. The first word is also the field of the request, and the option of the command.
pub(super) fn machine_key(machine: &NamedObject) -> String {
    format!("{}-{}", if machine.kind == "server" { "server" } else { "member" }, machine.id)
}

async fn renew(context: &Context) -> Result<Dialog> {
    let certificates: Certificates = context.read(CERTIFICATES).await?;
    let machines = certificates.machines.iter().map(|certificate| &certificate.machine);
    let choices = machines.map(|machine| Choice::new(machine_key(machine), label(machine)));
    let choices = std::iter::once(Choice::new(ALL_MACHINES, "All machines")).chain(choices).collect();
    Ok(dialog("Renew certificates", "renew")
        .description("Machines renew within a minute, or when they run again. This also replaces a server's expired certificate.")
        .field(
            Field::choice("/machine", "Machine", choices)
                .initial(context.parameter("machine").unwrap_or(ALL_MACHINES))
                .required(),
        )
        .adjust(select_machine))
}

fn select_machine(change: &mut Change) -> Result<()> {
    let key = change.take("/machine").unwrap_or_default();
    match key.as_str().and_then(|key| key.split_once('-')) {
        Some((field, id)) => {
            change.set(&format!("/{field}"), id.parse()?);
            change.command.option(&format!("--{field}"), id);
        }
        None => {
            change.set("/all", true.into());
            change.command.words(["--all"]);
        }
    }
    Ok(())
}

async fn rotate_key(_: &Context) -> Result<Dialog> {
    Ok(dialog("Rotate the cluster key", "rotate-key")
        .description(
            "The present authority nodes get a new key for secrets and tickets, which removed nodes do not have. Tickets that \
             were issued before become invalid. Afterwards, rotate the certificate authority too.",
        )
        .body(json!({}))
        .destructive())
}

async fn rotate_ca(_: &Context) -> Result<Dialog> {
    Ok(dialog("Rotate the certificate authority", "rotate-ca")
        .description(
            "All machines get certificates from a new certificate authority. The former one is then retired automatically. \
             Afterwards, give API clients the new CA certificate from this page.",
        )
        .body(json!({}))
        .destructive())
}

async fn retire_ca(context: &Context) -> Result<Dialog> {
    let certificates: Certificates = context.read(CERTIFICATES).await?;
    let waiting = certificates.machines.iter().filter(|certificate| certificate.ca != certificates.ca);
    let servers = waiting.map(|certificate| &certificate.machine).filter(|machine| machine.kind == "server");
    let choices = servers.map(|server| Choice::new(server.id, label(server))).collect();
    let leave_behind = Field::choices("/leave_behind", "Servers to leave behind", choices)
        .help("They cannot connect until you renew their certificates.")
        .refused_as(&["ca_in_use"])
        .option("--leave-behind");
    Ok(dialog("Retire the former certificate authority", "retire-ca")
        .description("Ends the rotation without waiting for the selected servers. Authority nodes cannot be left behind.")
        .field(leave_behind)
        .destructive())
}

async fn retire_device_ca(_: &Context) -> Result<Dialog> {
    Ok(dialog("Retire the former certificate authority for devices", "retire-device-ca")
        .description("Devices whose ca.crt lacks the present certificate authority can no longer connect.")
        .body(json!({}))
        .destructive())
}

fn dialog(title: &str, route: &str) -> Dialog {
    Dialog::new(title, Method::POST, format!("{CERTIFICATES}/{route}"), PAGE)
}

fn label(machine: &NamedObject) -> String {
    let numbered = format!("{} {}", capitalized(&machine.kind), machine.id);
    machine.name.as_ref().map_or(numbered.clone(), |name| format!("{numbered}: {name}"))
}
