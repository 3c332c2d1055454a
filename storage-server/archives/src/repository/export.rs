//! Turns the directory of a copy into a local restic repository. It needs neither a server nor the authority, and blocks.

use std::{collections::BTreeMap, io};

use bursar_domain::Timestamp;
use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectKind, ObjectName};

use crate::{
    CHUNK_BYTES,
    object::{ObjectReader, is_damage},
    record_file::{Contents, RecordFile},
    shards::Sections,
    state::{Entry, Expiry, Object, State, Stored},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    pub objects: u64,
    pub bytes: u64,
    /// The objects that are left out, because their files are missing or damaged.
    pub damaged: Vec<ObjectKey>,
}

/// An export, with the reasons for which it can differ from the repository.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct CheckedExport {
    pub exported: Exported,
    /// When each exported snapshot arrived. It shows whether the copy is a stale one.
    pub snapshots: Vec<Timestamp>,
    /// The journal does not tell for all files whether they are in the trash.
    pub has_damaged_journal: bool,
    /// Objects that the repository had at the chosen time can have expired.
    pub has_expired: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error("it has no objects of restic. Name the directory of one archive: it has a file `label` that names its device")]
    NoRepository,
    #[error("the repository had no configuration at that time. Choose another time with --at")]
    NoConfiguration,
    #[error("cannot read it: {0}")]
    Read(#[source] io::Error),
    #[error("cannot write the repository: {0}")]
    Write(#[source] io::Error),
}

/// Writes the repository as it was `at` a time, or else as it is, into the empty directory `out`. Every object is verified.
pub fn export(copy: &dyn Folder, at: Option<Timestamp>, out: &dyn Folder) -> Result<Exported, ExportError> {
    Ok(export_checked(copy, at, out)?.exported)
}

/// Like [`export`], but also tells whether the result can be incomplete.
#[doc(hidden)]
pub fn export_checked(copy: &dyn Folder, at: Option<Timestamp>, out: &dyn Folder) -> Result<CheckedExport, ExportError> {
    let Contents { mut state, has_gaps, .. } = read_records(copy).map_err(ExportError::Read)?;
    add_unrecorded_files(copy, &mut state, has_gaps).map_err(ExportError::Read)?;
    let expiry = Expiry { horizon: state.horizon(), points: state.restore_points() };
    let exported = write_repository(copy, &state, at, out)?;
    let snapshots = state.catalogue().list(ObjectKind::Snapshots, at).filter(|it| !exported.damaged.contains(&it.key()));
    Ok(CheckedExport {
        snapshots: snapshots.map(Object::arrived).collect(),
        exported,
        has_damaged_journal: has_gaps,
        has_expired: at.is_some_and(|at| !expiry.has_state_at(at)),
    })
}

fn write_repository(copy: &dyn Folder, state: &State, at: Option<Timestamp>, out: &dyn Folder) -> Result<Exported, ExportError> {
    let mut objects = BTreeMap::new();
    for object in state.catalogue().all().filter(|object| object.is_shared() && object.is_visible(at)) {
        objects.entry(object.key()).or_insert(object);
    }
    if !objects.contains_key(&ObjectKey::CONFIG) {
        return Err(if state.catalogue().len() > 0 { ExportError::NoConfiguration } else { ExportError::NoRepository });
    }
    for kind in ObjectKind::ALL.into_iter().filter(|kind| *kind != ObjectKind::Config) {
        out.create(kind.name()).map_err(ExportError::Write)?;
    }
    let mut exported = Exported::default();
    // The configuration comes last, so that restic does not open an incomplete export.
    for (key, object) in objects.into_iter().rev() {
        let (folder, file) = place_of(key, out).map_err(ExportError::Write)?;
        let folder = folder.as_deref().unwrap_or(out);
        match copy_object(copy, &object.name(), object.entry, folder, &file) {
            Ok(bytes) => (exported.objects, exported.bytes) = (exported.objects + 1, exported.bytes + bytes),
            Err(ExportError::Read(error)) if is_damage(&error) || error.kind() == io::ErrorKind::NotFound => {
                let _absent_if_it_fails = folder.remove(&file);
                exported.damaged.push(key);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(exported)
}

fn read_records(copy: &dyn Folder) -> io::Result<Contents> {
    let format = RecordFile::journal_format(copy)?;
    let is_journal = format.is_some();
    let mut contents = match RecordFile::own(copy, format).read() {
        // Without it, the trash would be exported too.
        Err(error) if is_journal && !is_damage(&error) => return Err(error),
        read => read.ok().flatten().unwrap_or_default(),
    };
    contents.has_gaps |= is_journal && !contents.state.has_journal();
    Ok(contents)
}

/// The records also name the objects whose files have vanished. The files that they lack are added, as a server would do.
fn add_unrecorded_files(copy: &dyn Folder, state: &mut State, has_gaps: bool) -> io::Result<()> {
    let mut sections = Sections::of(copy)?;
    let is_unrecorded = |file: &Stored| state.catalogue().get(*file).is_none();
    let change =
        |file: Stored| state.change_of(file.name(), Entry::without_hash(0), Some(state.periods_of_unrecorded(file, has_gaps)));
    let mut changes = Vec::new();
    while let Some(section) = sections.next(copy)? {
        changes.extend(section.names.iter().filter_map(Stored::parse).filter(is_unrecorded).map(change));
    }
    changes.iter().for_each(|change| state.apply(change));
    Ok(())
}

/// The directory of an object in restic's layout, unless that is `out`, and the name of its file.
fn place_of(key: ObjectKey, out: &dyn Folder) -> io::Result<(Option<Box<dyn Folder>>, String)> {
    let id = key.id.to_string();
    let folder = match key.kind {
        ObjectKind::Config => return Ok((None, key.to_string())),
        ObjectKind::Data => {
            let data = out.open(key.kind.name())?;
            data.open(&id[..2])
                .or_else(|_| data.create(&id[..2]).and_then(|()| data.sync()).and_then(|()| data.open(&id[..2])))?
        }
        kind => out.open(kind.name())?,
    };
    Ok((Some(folder), id))
}

/// With the hash in its `entry`, the file needs no valid header.
fn copy_object(copy: &dyn Folder, name: &ObjectName, entry: Entry, folder: &dyn Folder, file: &str) -> Result<u64, ExportError> {
    let opened = match (ObjectReader::open(copy, name), entry) {
        (Err(error), Entry { size, hash: Some(hash) }) if is_damage(&error) => {
            ObjectReader::open_as(copy, ObjectInfo { name: name.clone(), size, hash })
        }
        (opened, _) => opened,
    };
    let mut reader = opened.map_err(ExportError::Read)?;
    let mut file = folder.append_file(file).map_err(ExportError::Write)?;
    while reader.remaining() > 0 {
        file.append(&reader.read(CHUNK_BYTES).map_err(ExportError::Read)?).map_err(ExportError::Write)?;
    }
    file.sync().and_then(|()| folder.sync()).map_err(ExportError::Write)?;
    Ok(reader.info.size)
}
