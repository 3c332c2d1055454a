//! Finds an archive by its GUID, its ID or its device.

use bursar_domain::ArchiveGuid;
use bursar_wire::{
    archives::{Archive, ArchiveState},
    destinations::Destination,
    device_protection::DeviceDetails,
};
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
        self.find_by(session, version, |archive| {
            // After a failback, a former mirror expires beside the one that follows.
            let is_former_mirror = archive.mirror_of.is_some() && archive.state == ArchiveState::Expired;
            (!archive.superseded && !archive.is_removed(), archive.awaits_promotion, !archive.is_removed(), !is_former_mirror)
        })
        .await
    }

    /// Of several archives of a device, only those with the highest rank count.
    pub(crate) async fn find_by<R: Ord>(
        &self,
        session: &Session<'_>,
        version: &VersionOptions,
        rank: impl Fn(&Archive) -> R,
    ) -> Result<Archive, Failure> {
        let reference = &self.archive;
        let lookup = |failure: Failure| failure.for_lookup(&format!("look up archive “{reference}”"));
        let mut found = self.candidates(session, version, false).await.map_err(lookup)?;
        let mut wanted = format!("archive “{reference}”");
        if let Some(destination) = &self.destination {
            let destination: Destination = session.find_in(version, destination).await.map_err(lookup)?;
            found.retain(|archive| archive.destination == destination.id);
            if found.iter().all(|archive| archive.is_removed() && !archive.awaits_promotion) {
                let mirrors = self.candidates(session, version, true).await.map_err(lookup)?;
                found.extend(mirrors.into_iter().filter(|archive| archive.destination == destination.id));
            }
            wanted.push_str(&format!(" in {}", destination.described()));
        }
        let highest = found.iter().map(&rank).max();
        found.retain(|archive| Some(rank(archive)) == highest);
        if found.len() > 1 {
            return Err(ambiguous(reference, &found, false).with_hint("Select one of them with --destination, or by ID."));
        }
        found.pop().ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("Not found: {wanted}."), Archive::LIST)
                .with_hint("Name an archive by its GUID, its ID or its device. `bursar device add` creates one for restic.")
        })
    }

    /// Finds the archive, and then its mirror.
    pub(crate) async fn find_mirror(&self, session: &Session<'_>, version: &VersionOptions) -> Result<Archive, Failure> {
        let archive = self.find(session, version).await?;
        if archive.mirror_of.is_some() {
            return Ok(archive);
        }
        let (mut mirrors, following) = (mirrors_of(session, version, &archive).await?, archive.mirror.as_ref());
        mirrors.sort_by_key(|row| following.is_some_and(|mirror| mirror.archive == Some(row.id)));
        let message = format!("The {} has no mirror.", archive.described());
        mirrors.pop().ok_or_else(|| Failure::new(Exit::NotFound, message, "bursar archive list --mirrors"))
    }

    /// The archives that the reference names, or with `wants_mirrors` the mirrors of the device that it names.
    async fn candidates(
        &self,
        session: &Session<'_>,
        version: &VersionOptions,
        wants_mirrors: bool,
    ) -> Result<Vec<Archive>, Failure> {
        let list = async |condition: String| match wants_mirrors {
            true => matching_mirrors(session, version, &condition).await,
            false => matching(session, version, condition).await,
        };
        let key = self.archive.strip_prefix("id:").unwrap_or(&self.archive);
        // A number never falls back to a device, so that a mistyped ID cannot select another archive.
        if key.parse::<ArchiveGuid>().is_ok() || key.parse::<u64>().is_ok() {
            return Ok(if wants_mirrors { Vec::new() } else { session.find_by_id(version, key).await?.into_iter().collect() });
        }
        let device = self.archive.strip_prefix("device:").unwrap_or(&self.archive);
        match session.find_in::<DeviceDetails>(version, device).await {
            Ok(device) => list(format!("device={}", device.id)).await,
            Err(failure) if may_be_at_own_site(&failure) => match list(condition_for_device(device)).await {
                // Nodes of older releases refuse the filter.
                Err(refusal) if refusal.exit == Exit::Usage && failure.exit == Exit::NotFound => Ok(Vec::new()),
                listed => listed,
            },
            Err(mut failure) if failure.exit == Exit::Usage && !failure.details.is_empty() => {
                failure.details.iter_mut().filter(|line| line.starts_with("id:")).for_each(|line| line.insert_str(0, "device:"));
                Err(failure.with_hint("Name one of them as it is listed here. Without `device:`, an ID is that of an archive."))
            }
            Err(failure) => Err(failure),
        }
    }
}

/// Whether the lookup of a device may have failed only because devices belong to the whole fleet. The users of a site see the names on
/// its archives.
pub(crate) fn may_be_at_own_site(failure: &Failure) -> bool {
    failure.exit == Exit::NotFound || failure.token_fault == Some(TokenFault::Insufficient)
}

/// Selects the archives of a device by its ID or name.
pub(crate) fn condition_for_device(reference: &str) -> String {
    match reference.strip_prefix("id:").unwrap_or(reference).parse::<u64>() {
        Ok(id) => format!("device={id}"),
        Err(_) => format!("device_name={}", reference.strip_prefix("name:").unwrap_or(reference)),
    }
}

pub(crate) async fn of_device(session: &Session<'_>, version: &VersionOptions, device: u64) -> Result<Vec<Archive>, Failure> {
    matching(session, version, format!("device={device}")).await
}

/// The archives and the mirrors that meet a condition.
pub(crate) async fn with_mirrors(session: &Session<'_>, condition: &str) -> Result<Vec<Archive>, Failure> {
    let version = VersionOptions::default();
    let mut copies = matching(session, &version, condition.to_owned()).await?;
    copies.extend(matching_mirrors(session, &version, condition).await?);
    Ok(copies)
}

/// All mirrors of an archive, including those in a former target.
pub(crate) async fn mirrors_of(
    session: &Session<'_>,
    version: &VersionOptions,
    source: &Archive,
) -> Result<Vec<Archive>, Failure> {
    let mut mirrors = matching_mirrors(session, version, &format!("device={}", source.device)).await?;
    mirrors.retain(|row| !row.is_removed() && row.mirror_of.as_ref().is_some_and(|of| of.guid == source.guid));
    Ok(mirrors)
}

pub(crate) fn mirror_filter(condition: Option<&str>) -> String {
    condition.map_or_else(|| "is_mirror=true".to_owned(), |condition| format!("is_mirror=true,{condition}"))
}

pub(crate) async fn matching_mirrors(
    session: &Session<'_>,
    version: &VersionOptions,
    condition: &str,
) -> Result<Vec<Archive>, Failure> {
    match matching(session, version, mirror_filter(Some(condition))).await {
        // Nodes of older releases have no mirrors, and refuse the filter.
        Err(failure) if failure.exit == Exit::Usage => Ok(Vec::new()),
        mirrors => mirrors,
    }
}

pub(crate) async fn matching(session: &Session<'_>, version: &VersionOptions, filter: String) -> Result<Vec<Archive>, Failure> {
    let options = ListOptions { filter: Some(filter), version: version.clone(), ..ListOptions::default() };
    Ok(session.list(&options).await?.0)
}
