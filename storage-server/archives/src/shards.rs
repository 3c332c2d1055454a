//! Where the file of an object is. All functions block.
//!
//! A file system is slow with millions of names in one directory, and ext4 refuses them. So a large repository puts its new files
//! into 256 *shards*, by the first byte of their IDs. The files that it had until then stay where they are.
//!
//! ```text
//! <copy>/object.data.3f…             is tried first
//! <copy>/shard.3f/object.data.3f…
//! ```
//!
//! In a shard that cannot be listed, each known file is tried by its name. If the shard cannot be opened either, its objects are
//! damaged. Their repairs, and new objects, then go into the directory of the copy.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, io,
};

use bursar_net::Folder;
use bursar_protocol::{ObjectKind, ObjectName};
use tracing::warn;

use crate::{
    layout::{OBJECT, SHARD, file_name, object_names, sync_copy},
    object::is_unreadable,
    state::{Object, State, Stored},
};

/// A repository has only a few objects of the other kinds.
const SHARDED_KINDS: [ObjectKind; 3] = [ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shard(u8);

/// The name of its directory.
impl fmt::Display for Shard {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{SHARD}{:02x}", self.0)
    }
}

impl Shard {
    /// The only one that can have the file of an object.
    pub(crate) fn of(name: &ObjectName) -> Option<Self> {
        Self::of_file(Stored::parse(name)?)
    }

    pub(crate) fn of_file(file: Stored) -> Option<Self> {
        SHARDED_KINDS.contains(&file.kind()).then_some(Self(file.key.id.0[0]))
    }

    pub(crate) fn parse(directory: &str) -> Option<Self> {
        let shard = Self(u8::from_str_radix(directory.strip_prefix(SHARD)?, 16).ok()?);
        (shard.to_string() == directory).then_some(shard)
    }

    pub(crate) fn open(self, folder: &dyn Folder) -> io::Result<Box<dyn Folder>> {
        folder.open(&self.to_string())
    }
}

pub(crate) fn sync_shards(folder: &dyn Folder, shards: &BTreeSet<Shard>) -> io::Result<()> {
    for shard in shards {
        shard.open(folder)?.sync()?;
    }
    Ok(())
}

enum Lookup<T> {
    Found(T),
    Absent,
    Unreadable,
}

/// A failed access is repeated, so that a single error does not give an object a second file.
fn look_up<T>(access: impl Fn() -> io::Result<T>) -> io::Result<Lookup<T>> {
    match access().or_else(|error| if is_unreadable(&error) { access() } else { Err(error) }) {
        Ok(found) => Ok(Lookup::Found(found)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Lookup::Absent),
        Err(error) if is_unreadable(&error) => Ok(Lookup::Unreadable),
        Err(error) => Err(error),
    }
}

/// Also if it cannot be opened.
fn has_file(directory: &dyn Folder, file: &str) -> io::Result<bool> {
    Ok(!matches!(look_up(|| directory.open_file(file))?, Lookup::Absent))
}

/// Calls `work` with the directory and the name of an object's file. It must fail with "not found" if there is no such file.
pub(crate) fn with_file<T>(
    folder: &dyn Folder,
    name: &ObjectName,
    work: impl Fn(&dyn Folder, &str) -> io::Result<T>,
) -> io::Result<T> {
    let file = file_name(OBJECT, name);
    match work(folder, &file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let shard = Shard::of(name).ok_or(error)?;
            work(&*shard.open(folder)?, &file)
        }
        result => result,
    }
}

/// A name in the directory of a copy, or in one of its shards.
pub(crate) struct FilePath {
    pub(crate) shard: Option<Shard>,
    pub(crate) file: String,
}

impl fmt::Display for FilePath {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shard {
            Some(shard) => write!(formatter, "{shard}/{}", self.file),
            None => formatter.write_str(&self.file),
        }
    }
}

impl FilePath {
    pub(crate) const fn unsharded(file: String) -> Self {
        Self { shard: None, file }
    }

    pub(crate) fn of_object(name: &ObjectName) -> Self {
        Self::unsharded(file_name(OBJECT, name))
    }

    /// `None` if no directory that can be opened has a file of the object.
    pub(crate) fn find(folder: &dyn Folder, name: &ObjectName) -> io::Result<Option<Self>> {
        let path = Self::of_object(name);
        if has_file(folder, &path.file)? {
            return Ok(Some(path));
        }
        let Some(shard) = Shard::of(name) else { return Ok(None) };
        let Lookup::Found(directory) = look_up(|| shard.open(folder))? else { return Ok(None) };
        Ok(has_file(&*directory, &path.file)?.then_some(Self { shard: Some(shard), ..path }))
    }

    /// Where the new file of an object goes: in the place of its former one, or else into its shard if the copy `uses_shards`. It
    /// durably creates that shard.
    pub(crate) fn prepare(folder: &dyn Folder, name: &ObjectName, uses_shards: bool) -> io::Result<Self> {
        let path = Self::of_object(name);
        let Some(shard) = Shard::of(name) else { return Ok(path) };
        if has_file(folder, &path.file)? {
            return Ok(path);
        }
        let goes_into_shard = match look_up(|| shard.open(folder)?.open_file(&path.file))? {
            Lookup::Found(_) => true,
            Lookup::Absent => uses_shards,
            Lookup::Unreadable => false,
        };
        if !goes_into_shard {
            return Ok(path);
        }
        match folder.create(&shard.to_string()) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => created.and_then(|()| sync_copy(folder))?,
        }
        Ok(Self { shard: Some(shard), ..path })
    }

    /// Calls `work` with the directory and the name.
    pub(crate) fn access(&self, folder: &dyn Folder, work: impl FnOnce(&dyn Folder, &str) -> io::Result<()>) -> io::Result<()> {
        match self.shard {
            Some(shard) => work(&*shard.open(folder)?, &self.file),
            None => work(folder, &self.file),
        }
    }
}

/// Lists the files of a copy in [sections](Section), so that the names of a large repository are never all in memory.
pub(crate) struct Sections {
    /// Those that have a directory, unless it has turned out to be unreadable.
    pub(crate) shards: BTreeSet<Shard>,
    /// Whether any section so far [lacks its shard](Section::lacks_shard).
    pub(crate) has_unlisted: bool,
    /// For each section that is still to come, its files in the directory of the copy itself.
    unsharded: BTreeMap<Option<Shard>, Vec<ObjectName>>,
}

/// All files for a range of objects.
pub(crate) struct Section {
    scope: Scope,
    /// They are sorted.
    pub(crate) names: Vec<ObjectName>,
    /// Whether its shard could not be listed.
    pub(crate) lacks_shard: bool,
}

enum Scope {
    Shard(Shard),
    AllExcept(BTreeSet<Shard>),
}

impl Sections {
    pub(crate) fn of(folder: &dyn Folder) -> io::Result<Self> {
        let entries = folder.names("")?;
        let shards: BTreeSet<_> = entries.iter().filter_map(|entry| Shard::parse(entry)).collect();
        let mut unsharded: BTreeMap<_, _> = shards.iter().copied().map(Some).chain([None]).map(|key| (key, Vec::new())).collect();
        for name in entries.into_iter().filter_map(|entry| ObjectName::parse(entry.strip_prefix(OBJECT)?).ok()) {
            let shard = if shards.is_empty() { None } else { Shard::of(&name).filter(|shard| shards.contains(shard)) };
            unsharded.entry(shard).or_default().push(name);
        }
        Ok(Self { shards, has_unlisted: false, unsharded })
    }

    pub(crate) fn next(&mut self, folder: &dyn Folder) -> io::Result<Option<Section>> {
        let Some((shard, mut names)) = self.unsharded.pop_first() else { return Ok(None) };
        let Some(shard) = shard else {
            return Ok(Some(Section { scope: Scope::AllExcept(self.shards.clone()), names, lacks_shard: false }));
        };
        if let Lookup::Found(files) = look_up(|| object_names(&*shard.open(folder)?, OBJECT))? {
            // No read would find a file in another shard.
            names.extend(files.into_iter().filter(|name| Shard::of(name) == Some(shard)));
            names.sort();
            names.dedup();
        } else {
            warn!(directory = %shard, "cannot list a directory of a repository");
            self.shards.remove(&shard);
            self.has_unlisted = true;
        }
        Ok(Some(Section { scope: Scope::Shard(shard), names, lacks_shard: !self.shards.contains(&shard) }))
    }
}

impl Section {
    /// Adds the objects in its range that the listing lacks.
    pub(crate) fn with_recorded_names(mut self, state: &State) -> Self {
        let recorded = Vec::from_iter(self.objects(state).map(Object::name));
        self.names.extend(recorded);
        self.names.sort();
        self.names.dedup();
        self
    }

    /// The objects in its range that have no file. The state has `known` of its files.
    pub(crate) fn vanished(&self, state: &State, known: usize) -> Vec<ObjectName> {
        let has_others = matches!(self.scope, Scope::AllExcept(_));
        let others = || state.others().map(|(name, _)| name).take(if has_others { usize::MAX } else { 0 });
        if self.objects(state).count() + others().count() == known {
            return Vec::new();
        }
        let expected = self.objects(state).map(Object::name).chain(others().cloned());
        expected.filter(|name| self.names.binary_search(name).is_err()).collect()
    }

    fn objects<'s>(&'s self, state: &'s State) -> Box<dyn Iterator<Item = Object<'s>> + 's> {
        let catalogue = state.catalogue();
        match &self.scope {
            Scope::Shard(shard) => Box::new(SHARDED_KINDS.into_iter().flat_map(|kind| catalogue.with_first_byte(kind, shard.0))),
            Scope::AllExcept(shards) => Box::new(
                catalogue.all().filter(|object| Shard::of_file(object.file).is_none_or(|shard| !shards.contains(&shard))),
            ),
        }
    }
}
