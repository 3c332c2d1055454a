//! `bursar archive copies` and `adopt`

use bursar_wire::{
    archives::{Archive, ArchiveLocation},
    client::Change,
    device_groups::DeviceGroup,
    device_protection::DeviceDetails,
    moves::{Move, MoveReason, MoveStage},
    page::DryRun,
    sizes,
    store_points::StorePoint,
    unknown_copies::{AdoptCopy, UnknownCopy},
    wording::counted,
};
use clap::Args;
use serde::Serialize;

use super::{
    lookup::{ArchiveReference, mirrors_of},
    views::short_location,
};
use crate::{
    failure::{Exit, Failure, Invocation},
    fields::Fields,
    object::ApiObject,
    options::{ChangeOptions, ListOptions, VersionOptions},
    output::{self, or_dash},
    session::Session,
};

const LIST: &str = "bursar archive copies";

/// `bursar archive copies`
#[derive(Args, Clone, Debug)]
pub struct Copies {
    /// GUID or ID of the archive, or its device; without it, the unknown copies of all store points are listed
    archive: Option<String>,
    /// ID or name of the destination, if the device has archives in several
    #[arg(long, requires = "archive")]
    destination: Option<String>,
}

/// `bursar archive adopt`
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The former home and the other copies are merged into the new home. Objects that none of them has any more \
                        are reported as damaged."
)]
pub struct Adopt {
    /// Directory of the copy, as `bursar archive copies` lists it
    #[arg(required_unless_present = "all")]
    directory: Option<String>,
    /// Adopt all unknown copies
    #[arg(long, conflicts_with_all = ["directory", "device", "idempotency_key"])]
    all: bool,
    /// ID or name of the device that gets the archive, instead of the one on the copy's label
    #[arg(long)]
    device: Option<String>,
    /// ID or name of the group for devices that are known only from a label, if there are several groups
    #[arg(long)]
    group: Option<String>,
    /// ID or name of the store point, if several have a copy with this directory
    #[arg(long)]
    store_point: Option<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

/// A copy of an archive.
#[derive(Serialize)]
struct Listed {
    /// `home`, `mirror`, `leftover`, `merging`, `unknown` or `unfinished`.
    kind: &'static str,
    device_name: Option<String>,
    location: ArchiveLocation,
    bytes: u64,
}

impl From<Archive> for Listed {
    fn from(Archive { mirror_of, device_name, home, bytes, .. }: Archive) -> Self {
        Self { kind: if mirror_of.is_some() { "mirror" } else { "home" }, device_name, location: home, bytes }
    }
}

impl From<UnknownCopy> for Listed {
    fn from(UnknownCopy { complete, device_name, location, bytes, .. }: UnknownCopy) -> Self {
        Self { kind: if complete { "unknown" } else { "unfinished" }, device_name, location, bytes }
    }
}

impl From<Move> for Listed {
    fn from(Move { stage, reason, from, to, device_name, bytes, .. }: Move) -> Self {
        let kind = if reason == MoveReason::Recovery { "merging" } else { "leftover" };
        Self { kind, device_name, location: if stage == MoveStage::Switched { from } else { to }, bytes }
    }
}

async fn matching<N: ApiObject>(session: &Session<'_>, filter: Option<String>) -> Result<Vec<N>, Failure> {
    Ok(session.list(&ListOptions { filter, ..ListOptions::default() }).await?.0)
}

/// The unknown copies with a GUID, and the leftovers of an archive.
async fn other_copies(session: &Session<'_>, guid: &str, archive: Option<u64>) -> Result<Vec<Listed>, Failure> {
    let unknown = matching::<UnknownCopy>(session, Some(format!("guid={guid}"))).await?;
    let moves = match archive {
        Some(archive) => matching::<Move>(session, Some(format!("archive={archive}"))).await?,
        None => Vec::new(),
    };
    Ok(moves
        .into_iter()
        .filter(|row| row.cleanup_pending)
        .map(Listed::from)
        .chain(unknown.into_iter().map(Listed::from))
        .collect())
}

impl Copies {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let copies: Vec<_> = match self.archive {
            None => matching::<UnknownCopy>(session, None).await?.into_iter().map(Listed::from).collect(),
            Some(archive) => {
                let reference = ArchiveReference { archive, destination: self.destination };
                let archive = reference.find(session, &VersionOptions::default()).await?;
                let others = other_copies(session, &archive.guid, Some(archive.id)).await?;
                let mirrors = mirrors_of(session, &VersionOptions::default(), &archive).await?;
                [archive].into_iter().chain(mirrors).map(Listed::from).chain(others).collect()
            }
        };
        let row = |copy: &Listed| {
            let (device, location) = (or_dash(copy.device_name.as_ref()), short_location(&copy.location));
            vec![copy.kind.to_owned(), device, location, sizes::display(copy.bytes), copy.location.directory.clone()]
        };
        session.show(&serde_json::json!({ "items": copies }), || match copies.as_slice() {
            [] => "no unknown copies".to_owned(),
            copies => output::table(&["kind", "device", "store point", "size", "directory"], copies.iter().map(row)),
        })
    }
}

impl Adopt {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let store_point = session.find_optional::<StorePoint>(self.store_point.as_deref()).await?;
        let request = AdoptCopy {
            directory: self.directory.as_deref().map(last_component).unwrap_or_default().to_ascii_lowercase(),
            device: session.find_optional::<DeviceDetails>(self.device.as_deref()).await?,
            device_group: session.find_optional::<DeviceGroup>(self.group.as_deref()).await?,
        };
        if self.all {
            return self.adopt_all(session, store_point, request).await;
        }
        let store_point = match store_point {
            Some(store_point) => store_point,
            None => locate(session, &request.directory).await?,
        };
        let answer = session.client.post(&path(store_point), &request, self.options.change()).await?;
        session.show_changed::<Archive>(&answer, self.options.dry_run, "adopted")
    }

    /// Adopts one copy of each archive, which takes in the others. A refusal does not stop the rest.
    async fn adopt_all(&self, session: &mut Session<'_>, store_point: Option<u64>, request: AdoptCopy) -> Result<(), Failure> {
        let filter = store_point.map(|id| format!("store_point={id}"));
        let mut copies = matching::<UnknownCopy>(session, filter.clone()).await?;
        copies.sort_by_key(|copy| (copy.guid.clone(), !copy.complete, copy.device_guid.is_none()));
        copies.dedup_by(|later, first| later.guid == first.guid);
        let (mut adopted, mut refused) = (Vec::new(), 0);
        for copy in copies {
            match self.adopt_one_of_all(session, copy, &request).await {
                Ok(archive) => adopted.extend(archive),
                Err(failure) if matches!(failure.exit, Exit::Conflict | Exit::Usage) => {
                    refused += 1;
                    session.console.eprintln(&format!("error: {failure}"))?;
                    if let Some(hint) = failure.hint {
                        session.console.eprintln(&format!("hint: {}", hint.text(&Invocation::default())))?;
                    }
                }
                Err(failure) => return Err(failure),
            }
        }
        if self.options.dry_run {
            session.console.eprintln("dry run, nothing was changed")?;
            return match refused {
                0 => Ok(()),
                _ => Err(Failure::new(Exit::Failed, format!("Copies that cannot be adopted: {refused}."), LIST)),
            };
        }
        session
            .show(&serde_json::json!({ "items": adopted }), || format!("{} adopted", counted(adopted.len() as u64, "archive")))?;
        match matching::<UnknownCopy>(session, filter).await?.len() {
            0 => Ok(()),
            left => Err(Failure::new(Exit::Failed, format!("Unknown copies that remain: {left}."), LIST)),
        }
    }

    /// A dry run comes first, for its warnings. Returns `None` if that is all that the user wants.
    async fn adopt_one_of_all(
        &self,
        session: &mut Session<'_>,
        UnknownCopy { location, device_name, .. }: UnknownCopy,
        request: &AdoptCopy,
    ) -> Result<Option<Archive>, Failure> {
        let (path, request) =
            (path(location.store_point), AdoptCopy { directory: location.directory.clone(), ..request.clone() });
        let described = format!("{} of {} on {}", location.directory, or_dash(device_name.as_ref()), short_location(&location));
        let preview = Change { dry_run: true, ..Change::default() };
        let DryRun { warnings, .. } = session.client.post(&path, &request, preview).await?.json()?;
        if let Some(namesake) = warnings.iter().find(|warning| warning.code == "device_name_in_use") {
            let hint = format!(
                "If it is the same computer, run `bursar archive adopt {} --device ID`. If not, omit --device.",
                location.directory
            );
            return Err(Failure::new(Exit::Conflict, format!("Skipped {described}. {}", namesake.detail), LIST).with_hint(hint));
        }
        let archive = if self.options.dry_run {
            None
        } else {
            Some(session.client.post(&path, &request, Change::default()).await?.json()?)
        };
        session.console.eprintln(&format!("{} {described}", if archive.is_some() { "adopted" } else { "would adopt" }))?;
        session.show_warnings(&warnings)?;
        Ok(archive)
    }
}

/// Users also paste the whole path of a directory.
fn last_component(path: &str) -> &str {
    path.trim().rsplit('/').find(|name| !name.is_empty()).unwrap_or_default()
}

fn path(store_point: u64) -> String {
    format!("{}/{store_point}/adopt", StorePoint::PATH)
}

/// The store point that has a copy with this directory. The home counts if there is no other, so that a repetition succeeds.
async fn locate(session: &Session<'_>, directory: &str) -> Result<u64, Failure> {
    let Some(copy) = bursar_domain::archive::CopyId::parse(directory) else {
        return Err(Failure::usage(format!("“{directory}” is not the directory of a copy."), format!("{LIST} ARCHIVE")));
    };
    let guid = copy.guid.to_string();
    let archive = session.find_by_id::<Archive>(&VersionOptions::default(), &guid).await?;
    let others = other_copies(session, &guid, archive.as_ref().map(|archive| archive.id)).await?;
    let is_wanted = |location: &ArchiveLocation| location.directory == directory;
    let found: Vec<_> = others.into_iter().map(|copy| copy.location).filter(is_wanted).collect();
    match (found.as_slice(), archive.map(|archive| archive.home).filter(is_wanted)) {
        ([only], _) => Ok(only.store_point),
        ([], Some(home)) => Ok(home.store_point),
        ([], None) => Err(Failure::new(Exit::NotFound, format!("Not found: copy {directory}."), LIST)),
        _ => Err(Failure::usage(format!("Several store points have a copy {directory}."), LIST)
            .with_hint("Select one with --store-point.")),
    }
}

impl ApiObject for UnknownCopy {
    const NOUN: &'static str = "unknown copy";
    const KIND: &'static str = "unknown_copy";
    const PATH: &'static str = "unknown-copies";
    const LIST: &'static str = LIST;
    const HEADING: &'static [&'static str] = &["id", "directory"];
    const NAME_FIELD: Option<&'static str> = None;
    const FIELDS: &'static [Fields] =
        &[Fields::ID, Fields::plain(&["guid"]), Fields::reference(&["destination", "server", "store_point"])];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.location.directory
    }

    fn row(&self) -> Vec<String> {
        self.details().into_iter().map(|(_, value)| value).collect()
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        vec![("id", self.id.to_string()), ("directory", self.location.directory.clone())]
    }
}
