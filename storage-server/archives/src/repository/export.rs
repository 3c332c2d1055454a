//! Turns the directory of a copy into a local restic repository. It needs neither a server nor the authority, and blocks.

use std::{collections::BTreeMap, io};

use bursar_domain::Timestamp;
use bursar_net::Folder;
use bursar_protocol::{ObjectInfo, ObjectKey, ObjectKind, ObjectName};

use crate::{
    CHUNK_BYTES,
    inventory::InventoryFile,
    layout::{INVENTORY, OBJECT, object_names},
    object::{ObjectReader, is_damage},
    state::{Entry, Stored},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    pub objects: u64,
    pub bytes: u64,
    /// The objects that are left out, because their files are missing or damaged.
    pub damaged: Vec<ObjectKey>,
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
    let mut names = object_names(copy, OBJECT).map_err(ExportError::Read)?;
    // It names the objects whose files have vanished.
    let state = InventoryFile { folder: copy, name: INVENTORY }.read().ok().flatten().unwrap_or_default().state;
    names.extend(state.objects().map(|(name, _)| name));
    let mut objects = BTreeMap::new();
    for stored in
        names.iter().filter_map(Stored::parse).filter(|stored| stored.is_visible(at) && stored.kind() != ObjectKind::Locks)
    {
        objects.entry(stored.key).or_insert(stored);
    }
    if !objects.contains_key(&ObjectKey::CONFIG) {
        let has_objects = names.iter().any(|name| Stored::parse(name).is_some());
        return Err(if has_objects { ExportError::NoConfiguration } else { ExportError::NoRepository });
    }
    for kind in ObjectKind::ALL.into_iter().filter(|kind| *kind != ObjectKind::Config) {
        out.create(kind.name()).map_err(ExportError::Write)?;
    }
    let mut exported = Exported::default();
    // The configuration comes last, so that restic does not open an incomplete export.
    for (key, stored) in objects.into_iter().rev() {
        let (folder, file) = place_of(key, out).map_err(ExportError::Write)?;
        let folder = folder.as_deref().unwrap_or(out);
        let name = stored.name();
        match copy_object(copy, &name, state.get(&name), folder, &file) {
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
fn copy_object(
    copy: &dyn Folder,
    name: &ObjectName,
    entry: Option<Entry>,
    folder: &dyn Folder,
    file: &str,
) -> Result<u64, ExportError> {
    let opened = match (ObjectReader::open(copy, name), entry) {
        (Err(error), Some(Entry { size, hash: Some(hash) })) if is_damage(&error) => {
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
