//! Archives as tables and details.

use bursar_wire::{
    archives::{Archive, ArchiveLocation, ArchiveState, ArchiveTotals},
    mirrors::ArchiveMirror,
    objects::in_sentence,
    repositories::{ArchiveFormat, Repository},
    sizes,
    wording::counted,
};

use crate::{commands::stamped, fields::Fields, object::ApiObject, output::or_dash};

/// For instance `3 archives (4 GB)`.
pub(crate) fn amount(archives: u64, bytes: u64) -> String {
    format!("{} ({})", counted(archives, "archive"), sizes::display(bytes))
}

/// For instance `3 (4 GB), 1 GB cold, 1 damaged`.
pub(crate) fn totals(ArchiveTotals { count, stored_bytes, cold_bytes, damaged }: ArchiveTotals) -> String {
    let mut text = if count == 0 { "0".to_owned() } else { format!("{count} ({})", sizes::display(stored_bytes)) };
    text.extend((cold_bytes > 0).then(|| format!(", {} cold", sizes::display(cold_bytes))));
    text.extend((damaged > 0).then(|| format!(", {damaged} damaged")));
    text
}

/// For instance `ark/shelf`.
pub(crate) fn short_location(at: &ArchiveLocation) -> String {
    format!("{}/{}", name_or_id(at.server, &at.server_name), name_or_id(at.store_point, &at.store_point_name))
}

pub(crate) fn location(at: &ArchiveLocation) -> String {
    match (&at.server_name, &at.store_point_name) {
        (Some(server), Some(store_point)) => format!("{server} / {store_point}"),
        _ => format!(
            "{} of {}",
            named("store point", at.store_point, &at.store_point_name),
            named("server", at.server, &at.server_name)
        ),
    }
}

/// An archive in the details of its device.
pub(crate) fn summary(archive: &Archive) -> String {
    let destination = name_or_id(archive.destination, &archive.destination_name);
    let deletion = archive.deletes_at.as_ref().map_or_else(String::new, |at| format!(", deleted after {at}"));
    let (size, home) = (sizes::display(archive.bytes), short_location(&archive.home));
    let backup = archive.repository.as_ref().map(|_| format!(", last backup {}", last_backup(archive)));
    let mirror = archive.mirror.as_ref().map(|mirror| format!(", mirror {mirror}")).unwrap_or_default();
    format!(
        "{} in {destination} on {home}: {size}, {}{deletion}{}{mirror}",
        archive.id,
        state(archive),
        backup.unwrap_or_default()
    )
}

pub(crate) fn name_or_id(id: u64, name: &Option<String>) -> String {
    name.clone().unwrap_or_else(|| id.to_string())
}

fn named(noun: &str, id: u64, name: &Option<String>) -> String {
    name.as_ref().map_or_else(|| format!("{noun} {id}"), |name| in_sentence(noun, id, name))
}

fn state(archive: &Archive) -> String {
    let (damaged, moving) = (archive.damage.as_ref().map(|_| "damaged"), archive.moving.map(|_| "moving"));
    let of_repository = archive.repository.iter().flat_map(|repository| {
        let flags =
            [(repository.overdue.is_some(), "overdue"), (repository.trash_held, "trash held"), (repository.pending, "pending")];
        flags.into_iter().filter_map(|(is_set, word)| is_set.then_some(word))
    });
    let words = [archive.state.as_str()].into_iter().chain(archive.promotion_state()).chain(damaged).chain(moving);
    words.chain(of_repository).collect::<Vec<_>>().join(", ")
}

fn mirror_cell(archive: &Archive) -> String {
    match &archive.mirror_of {
        Some(source) => format!("of archive {}", source.archive.map_or_else(|| source.guid.clone(), |id| id.to_string())),
        None => archive.mirror.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string),
    }
}

fn mirror_details(mirror: &ArchiveMirror) -> impl Iterator<Item = (&'static str, String)> {
    let details = [
        ("  destination", Some(name_or_id(mirror.destination, &mirror.destination_name))),
        ("  archive", mirror.archive.map(|id| id.to_string())),
        ("  home", mirror.home.as_ref().map(location)),
        ("  behind since", mirror.behind_since.clone()),
        ("  damage", mirror.damage.as_ref().map(|damage| damage.detail.clone())),
        ("  error", mirror.error.clone()),
    ];
    details.into_iter().filter_map(|(name, value)| Some((name, value?)))
}

fn last_backup(archive: &Archive) -> &str {
    archive.last_backup_at.as_deref().unwrap_or(if archive.damage.is_some() { "none that counts" } else { "never" })
}

/// The cells of LAST BACKUP and RECEIVED. Only repositories have `received_bytes`.
pub(crate) fn backup_cells(time: Option<&str>, received_bytes: Option<u64>) -> [String; 2] {
    [or_dash(received_bytes.map(|_| time.unwrap_or("never"))), or_dash(time.and(received_bytes).map(sizes::display))]
}

fn repository_details(archive: &Archive, repository: &Repository) -> [(&'static str, String); 7] {
    let received = sizes::display(repository.received_bytes);
    let backup = archive
        .last_backup_at
        .as_ref()
        .map_or_else(|| last_backup(archive).to_owned(), |time| format!("{time}, {received} received"));
    let overdue = if repository.overdue.is_some() { ", overdue" } else { "" };
    let (used, quota) = (sizes::display(repository.used_bytes), sizes::display_limit(repository.quota_bytes));
    let expiry = match &repository.trash_expires_at {
        _ if repository.trash_held => ", held after a mass deletion".to_owned(),
        Some(time) => format!(", expires from {time} on"),
        None => String::new(),
    };
    let pending = match &repository.rolling_back_to {
        Some(time) => Some(format!("rollback to {time}")),
        None => repository.pending.then(|| "the server has not confirmed the last change".to_owned()),
    };
    [
        ("last backup", format!("{backup}{overdue}")),
        ("snapshots", repository.snapshots.to_string()),
        ("quota", format!("{quota}{}, {used} used", if repository.quota_inherited { " (of the group)" } else { "" })),
        ("trash", format!("{}{expiry}", sizes::display(repository.trash_bytes))),
        ("earliest rollback", or_dash(repository.earliest_rollback.as_ref())),
        ("credentials", repository.credentials.len().to_string()),
        ("pending", or_dash(pending)),
    ]
}

impl ApiObject for Archive {
    const NOUN: &'static str = "archive";
    const PATH: &'static str = "archives";
    const LIST: &'static str = "bursar archive list";
    const SHOW: Option<&'static str> = Some("bursar archive show");
    const HEADING: &'static [&'static str] = &[
        "id",
        "device",
        "destination",
        "home",
        "state",
        "size",
        "objects",
        "deletion",
        "guid",
        "last backup",
        "received",
        "mirror",
    ];
    const NAME_FIELD: Option<&'static str> = Some("guid");
    const FIELDS: &'static [Fields] = &[
        Fields::ID,
        Fields::plain(&["guid"]),
        Fields::reference(&["device", "destination", "server", "store_point"]),
        Fields::plain(&["device_name"]),
        Fields::one_of(&["state"], ArchiveState::NAMES),
        Fields::switch(&["damaged", "moving"]),
        Fields::plain(&["bytes"]),
        Fields::plain(&["deletes_at"]),
        Fields::one_of(&["format"], ArchiveFormat::NAMES),
        Fields::switch(&["overdue", "is_mirror"]),
        Fields::one_of(&["mirror"], &["none", "copying", "in_sync", "behind", "damaged"]),
        Fields::switch(&["home_unreadable", "rebuilding", "locked_out"]),
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["guid", "objects", "deletion", "received", "home", "mirror"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.guid
    }

    /// Its device may have a new archive in the same destination.
    fn is_removed(&self) -> bool {
        matches!(self.state, ArchiveState::Deleting | ArchiveState::Lost)
    }

    fn row(&self) -> Vec<String> {
        let counts = self.last_backup_at.is_some() || self.damage.is_none();
        let received = self.repository.as_ref().filter(|_| counts).map(|repository| repository.received_bytes);
        let [last_backup, received] = backup_cells(self.last_backup_at.as_deref(), received);
        vec![
            self.id.to_string(),
            name_or_id(self.device, &self.device_name),
            name_or_id(self.destination, &self.destination_name),
            short_location(&self.home),
            state(self),
            sizes::display(self.bytes),
            self.objects.to_string(),
            or_dash(self.deletes_at.as_ref()),
            self.guid.clone(),
            last_backup,
            received,
            mirror_cell(self),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let until = self.state_until.as_ref().map_or_else(String::new, |until| format!(" until {until}"));
        let promotion = self.promotion_state().map(|state| format!(", {state}")).unwrap_or_default();
        let placement: Vec<_> = self.placement.iter().map(|reason| reason.detail.as_str()).collect();
        let mut details = vec![
            ("id", self.id.to_string()),
            ("guid", self.guid.clone()),
            ("device", name_or_id(self.device, &self.device_name)),
            ("destination", name_or_id(self.destination, &self.destination_name)),
            ("home", location(&self.home)),
            ("directory", self.home.directory.clone()),
            ("state", format!("{}{until}{promotion}", self.state.as_str())),
            ("deletion", or_dash(self.deletes_at.as_ref())),
            ("size", format!("{} in {}", sizes::display(self.bytes), counted(self.objects, "object"))),
            ("damage", or_dash(self.damage.as_ref().map(|damage| &damage.detail))),
            ("active move", or_dash(self.moving)),
            ("format", self.format.as_str().to_owned()),
        ];
        details.extend(self.repository.iter().flat_map(|repository| repository_details(self, repository)));
        details.extend(self.job_error.clone().map(|error| ("error", error)));
        details.push(("mirror", mirror_cell(self)));
        details.extend(self.mirror.iter().flat_map(mirror_details));
        details.extend([
            ("placement", placement.join("\n")),
            ("created", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
            ("etag", self.etag.clone()),
        ]);
        details
    }

    fn location(&self) -> Option<String> {
        Some(format!("in {}, {}", named("destination", self.destination, &self.destination_name), self.state.as_str()))
    }

    fn described(&self) -> String {
        let noun = if self.mirror_of.is_some() { "mirror" } else { "archive" };
        format!("{noun} {} of {}", self.id, named("device", self.device, &self.device_name))
    }
}
