//! The promotion of a mirror, which replaces the lost home of an archive.

use bursar_domain::{
    ArchiveId, Command, Event, LedgerTime, Record, State, StorePointId,
    archive::{self, Archive},
    mirror::{self, Target},
    repository,
    server::Condition,
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{FieldError, archives::ArchiveLocation, page::Warning, protection::Loss, wording::counted};

const URL_STAYS: &str =
    " The URL of the repository stays. Unless the destination has an address, a new credential names the new server.";

/// The request for a promotion. By default, the home is rebuilt on the best store point of its destination. If that has no
/// server online, the mirror takes over in place.
#[omit_none(refuse_null)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Promote {
    /// ID of the store point on which the home is rebuilt, in the archive's destination.
    pub store_point: Option<u64>,
    /// Whether the mirror becomes the device's archive in the mirror's destination. `false` rules that out.
    pub in_place: Option<bool>,
}

impl Promote {
    /// `None` if the request leaves the choice to the node.
    pub fn target(self) -> Result<Option<Target>, FieldError> {
        match (self.store_point, self.in_place) {
            (Some(_), Some(true)) => Err(FieldError::new("/in_place", "cannot be combined with store_point")),
            (Some(id), _) => Ok(Some(Target::StorePoint(StorePointId(id)))),
            (None, in_place) => Ok((in_place == Some(true)).then_some(Target::InPlace)),
        }
    }
}

pub fn promote(archive: ArchiveId, target: Target) -> Command {
    archive::Command::Mirror(mirror::Command::Promote { archive, target }).into()
}

/// What a promotion would do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PromotionPlan {
    /// ID of the archive that the request names.
    pub archive: u64,
    /// ID of its device.
    pub device: u64,
    /// Name of its device; null if it was removed.
    pub device_name: Option<String>,
    /// What the device loses; null if it loses nothing that is known.
    pub loss: Option<Loss>,
    /// Why the device may lose more than that, for example because the server of the home is offline; otherwise null.
    pub uncertainty: Option<String>,
    /// Whether the mirror takes over in place. Then the URL of a repository changes.
    pub in_place: bool,
    /// ID of the destination to which the device backs up afterwards.
    pub destination: u64,
    /// Name of that destination.
    pub destination_name: Option<String>,
    /// The new home.
    pub home: ArchiveLocation,
    /// Number of credentials that are revoked; null if the format is `objects`.
    pub revoked_credentials: Option<u64>,
}

impl PromotionPlan {
    /// `records` are those of a dry run on `state`. `None` if they contain no promotion.
    pub fn of(state: &State, named: &Archive, records: &[Record], now: LedgerTime) -> Option<Self> {
        let copy = mirror::promotable(state, named)?;
        let (in_place, destination, home) = records.iter().find_map(|record| match record.event {
            Event::Archive(archive::Event::Mirror { event: mirror::Event::Promoted { destination, home, .. }, .. }) => {
                Some((false, destination, home))
            }
            Event::Archive(archive::Event::Mirror { event: mirror::Event::TookOver { .. }, .. }) => {
                Some((true, copy.destination, copy.home))
            }
            _ => None,
        })?;
        let source = if named.is_mirror() { mirror::source_of(state, named) } else { Some(named) };
        let revoked = records.iter().map(|record| match &record.event {
            Event::Archive(archive::Event::Repository {
                event: repository::Event::CredentialsRevoked { credentials }, ..
            }) => credentials.len() as u64,
            _ => 0,
        });
        Some(Self {
            archive: named.id.0,
            device: named.device.0,
            device_name: state.name_of(named.device.into()),
            loss: source.and_then(|source| mirror::loss_of_home(state, source)).map(|loss| Loss::of(loss, now)),
            uncertainty: uncertainty(state, source, copy),
            in_place,
            destination: destination.0,
            destination_name: state.name_of(destination.into()),
            home: ArchiveLocation::of(state, home),
            revoked_credentials: copy.repository.is_some().then(|| revoked.sum()),
        })
    }

    /// What the device loses, as the object of a sentence.
    pub fn described_loss(&self) -> String {
        match &self.loss {
            Some(loss) => loss.to_string(),
            None if self.uncertainty.is_some() => "nothing that was reported".to_owned(),
            None => "nothing".to_owned(),
        }
    }

    /// The plan in sentences, with the codes `data_lost`, `new_home` and `credentials_revoked`.
    pub fn warnings(&self) -> Vec<Warning> {
        let name = |name: &Option<String>| name.clone().unwrap_or_default();
        let mut loss = format!("Device “{}” loses {}.", name(&self.device_name), self.described_loss());
        loss.extend(self.uncertainty.as_ref().map(|why| format!(" {why}")));
        let (destination, is_repository) = (name(&self.destination_name), self.revoked_credentials.is_some());
        let at = format!("{} / {}", name(&self.home.server_name), name(&self.home.store_point_name));
        let home = if self.in_place {
            let url = if is_repository { " The URL of the repository changes." } else { "" };
            format!("The mirror on {at} becomes the home. The device must back up to destination “{destination}”.{url}")
        } else {
            let url = if is_repository { URL_STAYS } else { "" };
            format!("The home is rebuilt from the mirror on {at} in destination “{destination}”.{url}")
        };
        let revoked = self.revoked_credentials.filter(|count| self.in_place || *count > 0).map(|count| {
            let count = counted(count, "credential");
            format!("Credentials are revoked ({count}), so that running backups end. The device needs a new one.")
        });
        [("data_lost", Some(loss)), ("new_home", Some(home)), ("credentials_revoked", revoked)]
            .into_iter()
            .filter_map(|(code, detail)| Some(Warning { code: code.to_owned(), detail: detail? }))
            .collect()
    }
}

/// The ledger knows the lag only from the reports of the source's server.
fn uncertainty(state: &State, source: Option<&Archive>, copy: &Archive) -> Option<String> {
    let Some(source) = source.filter(|source| mirror::promotable(state, source).is_some_and(|best| best.id == copy.id)) else {
        return Some("This mirror no longer follows the archive, so it may lack any later backup.".to_owned());
    };
    let server = state.servers().get(source.home.server);
    server.is_none_or(|server| server.condition != Condition::Online).then(|| {
        let name = server.map(|server| format!(" “{}”", server.name)).unwrap_or_default();
        format!("The server{name} is offline: whatever it has received since its last report may be lost too.")
    })
}
