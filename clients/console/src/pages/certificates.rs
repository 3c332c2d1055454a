//! Authority > Certificates.

mod dialogs;

use bursar_domain::{Permission, cluster::certificates::Urgency};
use bursar_wire::certificates::{Certificates, ClusterKeyStatus, MachineCertificate};
use maud::html;

use super::authority;
use crate::{
    context::Context,
    error::Result,
    list::Controls,
    routes::{Area, Route},
    view::{self, Cell, Facts, Page, Section, Table, Tone, count, parse_time},
};
use dialogs::{RENEW, RETIRE_CA, RETIRE_DEVICE_CA, ROTATE_CA, ROTATE_KEY};

const PAGE: &str = "/authority/certificates";
/// The certificates in the API.
const CERTIFICATES: &str = "cluster/certificates";
/// The machines on the page. The API returns all of them at once.
const ROWS: usize = 50;

pub(super) const AREA: Area = Area {
    routes: &[Route::new(PAGE, |context| Box::pin(show(context))).needs(Permission::ClusterRead).with_past().covers(&[
        ("read_certificates", "cluster certificates"),
        ("", "cluster certificates list"),
        ("", "cluster certificates ca"),
    ])],
    actions: &[&RENEW, &ROTATE_CA, &RETIRE_CA, &RETIRE_DEVICE_CA, &ROTATE_KEY],
};

async fn show(context: &Context) -> Result<Page> {
    let certificates: Certificates = context.read(CERTIFICATES).await?;
    Ok(Page::new("Certificates")
        .section(ca_section(context, &certificates))
        .optional_section(certificates.cluster_key.as_ref().map(key_section))
        .section(machines_section(context, &certificates)))
}

fn key_section(key: &ClusterKeyStatus) -> Section {
    let rotation = key.rotating_since.as_deref().map(|since| {
        let awaited = key.waiting_for.iter().map(|node| Cell::muted("Waiting for").and(node));
        Cell::status(Tone::Busy, "In progress").and("since").and(Cell::time(since)).line(Cell::lines(awaited))
    });
    let facts = Facts::new().fact("Current", format!("Key {}", key.number)).fact("Rotation", rotation);
    Section::new("cluster-key", "Cluster key").button(ROTATE_KEY.button()).facts(facts)
}

fn ca_section(context: &Context, certificates: &Certificates) -> Section {
    let status = &certificates.status;
    let machines = count(status.with_former_ca, "machine");
    let rotation = match &status.rotating_since {
        Some(since) => {
            Cell::status(Tone::Busy, "In progress").and("since").and(Cell::time(since)).line(format!("Waiting for {machines}"))
        }
        None if status.with_former_ca > 0 => {
            Cell::status(Tone::Warning, "Finished").and(Cell::muted(format!("{machines} left behind")))
        }
        None => Cell::default(),
    };
    let facts = Facts::new()
        .fact("Current", format!("CA {}", certificates.ca))
        .fact("Expires", Cell::time(&status.ca_expires_at).and(expiry_warning(context, &status.ca_expires_at)))
        .fact("Rotation", rotation);
    let pem = view::copyable("CA certificate", certificates.ca_certificate.trim_end());
    Section::new("certificate-authority", "Certificate authority")
        .button(if status.rotating_since.is_some() { RETIRE_CA.button() } else { ROTATE_CA.button() })
        .button_if(certificates.keeps_ca_for_devices(), RETIRE_DEVICE_CA.button())
        .facts(facts)
        .markup(html! { details #ca-certificate { summary { "Show the certificate for API clients" } (pem) } })
}

fn machines_section(context: &Context, certificates: &Certificates) -> Section {
    let mut machines: Vec<_> = certificates.machines.iter().collect();
    machines.sort_by_key(|certificate| (certificate.ca, &certificate.expires_at));
    let total = machines.len();
    if context.exported_section().is_none() {
        machines.truncate(ROWS);
    }
    let pager = html! {
        @if total > ROWS {
            span.muted { "The " (ROWS) " most urgent of " (count(total as u64, "machine")) ". The export has all." }
        }
    };
    let table = Table::of(&machines, |certificate| dialogs::machine_key(&certificate.machine))
        .column("Machine", |certificate| match &certificate.machine {
            node if node.kind == "authority_node" => {
                authority::link(node.id, context.status.as_ref().and_then(|status| authority::name_in(status, node.id)))
            }
            server => server.into(),
        })
        .column("State", |certificate| state(context, certificates, certificate))
        .column("Expires", |certificate| Cell::time(&certificate.expires_at))
        .column("Signed by", |certificate| format!("CA {}", certificate.ca))
        .buttons(|certificate| {
            let renew = RENEW.button().with("machine", dialogs::machine_key(&certificate.machine));
            if certificate.renewal_requested { Vec::new() } else { vec![renew] }
        })
        .controls(Controls { pager, ..Controls::default() });
    Section::new("certificates", "Machines").button(RENEW.button().labelled("Renew certificates")).table(table)
}

fn state(context: &Context, certificates: &Certificates, certificate: &MachineCertificate) -> Cell {
    let has_former_ca = certificate.ca != certificates.ca;
    if certificate.renewal_requested {
        Cell::status(Tone::Busy, "Renewal requested")
    } else if has_former_ca && certificates.status.rotating_since.is_some() {
        Cell::status(Tone::Busy, "Renewal due")
    } else if has_former_ca {
        Cell::status(Tone::Bad, "Left behind")
    } else {
        expiry_warning(context, &certificate.expires_at).unwrap_or_else(|| Cell::status(Tone::Good, "Valid"))
    }
}

/// `None` if the expiry is far off, or if the page shows a revision, whose time is unknown.
fn expiry_warning(context: &Context, expires_at: &str) -> Option<Cell> {
    let now = context.as_of().map_or(Some(context.now), |as_of| parse_time(&as_of))?;
    let expires_at = parse_time(expires_at)?;
    Some(match Urgency::of(expires_at, now)? {
        Urgency::Imminent if expires_at <= now => Cell::status(Tone::Bad, "Expired"),
        Urgency::Imminent => Cell::status(Tone::Bad, "Expires within 7 days"),
        Urgency::Soon => Cell::status(Tone::Warning, "Expires within 30 days"),
    })
}
