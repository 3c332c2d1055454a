//! Finds an archive by its GUID, its ID or its device.

use bursar_domain::ArchiveGuid;
use bursar_wire::{archives::Archive, destinations::Destination, devices::Device};
use clap::Args;

use crate::{
    failure::{Exit, Failure, TokenFault},
    object::ApiObject,
    options::{ListOptions, VersionOptions},
    session::{Session, ambiguous},
};

/// The arguments that name an archive.
#[derive(Args, Clone, Debug)]
pub struct ArchiveReference {
    /// GUID or ID of the archive, or its device: a name, or device:ID
    pub archive: String,
    /// ID or name of the destination, if the device has archives in several
    #[arg(long)]
    pub destination: Option<String>,
}

impl ArchiveReference {
    pub(crate) async fn find(&self, session: &Session<'_>, version: &VersionOptions) -> Result<Archive, Failure> {
        let reference = &self.archive;
        let lookup = |failure: Failure| failure.for_lookup(&format!("look up archive “{reference}”"));
        let mut found = self.candidates(session, version).await.map_err(lookup)?;
        let mut wanted = format!("archive “{reference}”");
        if let Some(destination) = &self.destination {
            let destination: Destination = session.find_in(version, destination).await.map_err(lookup)?;
            found.retain(|archive| archive.destination == destination.id);
            wanted.push_str(&format!(" in {}", destination.described()));
        }
        if found.iter().any(|archive| !archive.is_removed()) {
            found.retain(|archive| !archive.is_removed());
        }
        if found.len() > 1 {
            return Err(ambiguous(reference, &found, false).with_hint("Select one of them with --destination, or by ID."));
        }
        found.pop().ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("Not found: {wanted}."), Archive::LIST)
                .with_hint("Name an archive by its GUID, its ID or its device. `bursar device add` creates one for restic.")
        })
    }

    async fn candidates(&self, session: &Session<'_>, version: &VersionOptions) -> Result<Vec<Archive>, Failure> {
        let key = self.archive.strip_prefix("id:").unwrap_or(&self.archive);
        // A number never falls back to a device, so that a mistyped ID cannot select another archive.
        if key.parse::<ArchiveGuid>().is_ok() || key.parse::<u64>().is_ok() {
            return Ok(session.find_by_id(version, key).await?.into_iter().collect());
        }
        let device = self.archive.strip_prefix("device:").unwrap_or(&self.archive);
        match session.find_in::<Device>(version, device).await {
            Ok(device) => of_device(session, version, device.id).await,
            Err(failure) if failure.exit == Exit::NotFound => Ok(Vec::new()),
            // Devices belong to the whole fleet, but the users of a site see the names on its archives.
            Err(failure) if failure.token_fault == Some(TokenFault::Insufficient) => match device.parse() {
                Ok(id) => of_device(session, version, id).await,
                Err(_) => matching(session, version, format!("device_name={device}")).await,
            },
            Err(mut failure) if failure.exit == Exit::Usage && !failure.details.is_empty() => {
                failure.details.iter_mut().filter(|line| line.starts_with("id:")).for_each(|line| line.insert_str(0, "device:"));
                Err(failure.with_hint("Name one of them as it is listed here. Without `device:`, an ID is that of an archive."))
            }
            Err(failure) => Err(failure),
        }
    }
}

pub(crate) async fn of_device(session: &Session<'_>, version: &VersionOptions, device: u64) -> Result<Vec<Archive>, Failure> {
    matching(session, version, format!("device={device}")).await
}

async fn matching(session: &Session<'_>, version: &VersionOptions, filter: String) -> Result<Vec<Archive>, Failure> {
    let options = ListOptions { filter: Some(filter), version: version.clone(), ..ListOptions::default() };
    Ok(session.list(&options).await?.0)
}
