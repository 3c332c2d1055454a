//! `bursar protection`

use bursar_wire::{
    archives::ArchiveAmount,
    destinations::Destination,
    protection::{DeviceLoss, Exposure, PlaceAtRisk, ProtectionDetails, ProtectionQuery},
    query::ReadQuery,
    servers::Server,
    sites::Site,
    sizes,
    store_points::StorePoint,
    wording::counted,
};
use clap::Args;

use crate::{
    commands::archives::views::name_or_id,
    failure::Failure,
    object::ApiObject,
    options::{Options, VersionOptions},
    output,
    session::Session,
};

/// `bursar protection`
#[derive(Args, Clone, Debug)]
#[command(after_help = "It goes by the last reports of the servers. A copy that cannot be read now counts as lost.\n\n\
                        `bursar device list` shows which devices are protected now.")]
pub struct ProtectionCommand {
    /// ID or name of the store point whose loss is assumed
    #[arg(long, group = "scope")]
    store_point: Option<String>,
    /// ID or name of the storage server whose loss is assumed
    #[arg(long, group = "scope")]
    server: Option<String>,
    /// ID or name of the destination whose loss is assumed
    #[arg(long, group = "scope")]
    destination: Option<String>,
    /// ID or name of the site whose loss is assumed
    #[arg(long, group = "scope")]
    site: Option<String>,
    #[command(flatten)]
    version: VersionOptions,
    #[command(flatten)]
    pub(crate) options: Options,
}

impl ProtectionCommand {
    pub(crate) async fn run(&self, session: &mut Session<'_>) -> Result<(), Failure> {
        let ReadQuery { consistency, min_revision, as_of } = self.version.query();
        let query = ProtectionQuery {
            store_point: self.id_of::<StorePoint>(session, &self.store_point).await?,
            server: self.id_of::<Server>(session, &self.server).await?,
            destination: self.id_of::<Destination>(session, &self.destination).await?,
            site: self.id_of::<Site>(session, &self.site).await?,
            consistency,
            min_revision,
            as_of,
        };
        let protection: ProtectionDetails = session.client.get("protection", &query).await?.json()?;
        session.show(&protection, || text(&protection))?;
        session.show_version(&self.version)
    }

    async fn id_of<N: ApiObject>(&self, session: &Session<'_>, reference: &Option<String>) -> Result<Option<u64>, Failure> {
        let Some(reference) = reference else { return Ok(None) };
        Ok(Some(session.find_in::<N>(&self.version, reference).await?.id()))
    }
}

fn text(ProtectionDetails { protection, unreachable_mirrors }: &ProtectionDetails) -> String {
    let mut summary = vec![("archives", protection.archives.described(*unreachable_mirrors))];
    let ArchiveAmount { archives, bytes } = protection.mirrors;
    summary.extend((archives > 0).then(|| ("mirrors stored", format!("{archives} ({})", sizes::display(bytes)))));
    let mut sections = vec![output::details(summary)];
    if let Some((scope, exposure)) = protection.scope.as_ref().zip(protection.exposure.as_ref()) {
        sections.push(exposure_text(&scope.to_string(), exposure));
    }
    if !protection.places.is_empty() {
        let row = |PlaceAtRisk { place, totals }: &PlaceAtRisk| {
            vec![
                place.to_string(),
                totals.devices.to_string(),
                totals.devices_losing_all.to_string(),
                sizes::display(totals.bytes),
            ]
        };
        let table = output::table(
            &["if lost", "devices that lose data", "devices that lose all", "size"],
            protection.places.iter().map(row),
        );
        sections.push(table + &more(protection.unlisted_places, "more place"));
    }
    sections.join("\n\n")
}

pub(crate) fn exposure_text(scope: &str, exposure: &Exposure) -> String {
    let summary = format!("If {scope} were lost now, {}.", exposure.totals);
    if exposure.losses.is_empty() {
        return summary;
    }
    let row = |DeviceLoss { device, device_name, archive, loss, cause }: &DeviceLoss| {
        vec![name_or_id(*device, device_name), archive.to_string(), loss.to_string(), cause.detail.clone()]
    };
    let table = output::table(&["device", "archive", "would lose", "cause"], exposure.losses.iter().map(row));
    format!("{summary}\n\n{table}{}", more(exposure.unlisted_losses, "more archive"))
}

fn more(count: u64, noun: &str) -> String {
    if count == 0 { String::new() } else { format!("\nand {}", counted(count, noun)) }
}
