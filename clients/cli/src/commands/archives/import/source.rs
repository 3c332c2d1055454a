//! A restic repository in a local directory.

use std::{
    cmp::Reverse,
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use bursar_net::shell::quoted_path;
use bursar_protocol::{ObjectKey, ObjectKind};
use bursar_wire::wording::counted;

use super::check_command;
use crate::failure::{Exit, Failure};

const CONFIG_BYTES_MAX: u64 = 64 << 10;

/// The files of a repository at one moment.
pub(super) struct Source {
    directory: PathBuf,
    pub config: Vec<u8>,
    /// The snapshots are ordered by age, the newest first.
    pub files: Vec<SourceFile>,
    /// The number of files whose names are no IDs, such as those of interrupted uploads, and the first of them.
    skipped: Option<(u64, PathBuf)>,
}

pub(super) struct SourceFile {
    pub key: ObjectKey,
    pub size: u64,
    /// Whether it is in a directory with the first two digits of its ID.
    is_nested: bool,
    modified: SystemTime,
}

impl Source {
    pub fn read(directory: &Path) -> Result<Self, Failure> {
        let config = read_config(directory)?;
        let file =
            SourceFile { key: ObjectKey::CONFIG, size: config.len() as u64, is_nested: false, modified: SystemTime::UNIX_EPOCH };
        let mut source = Self { directory: directory.to_owned(), config, files: vec![file], skipped: None };
        // In this order, a backup that begins meanwhile adds no snapshot whose packs were not seen.
        for kind in
            [ObjectKind::Locks, ObjectKind::Snapshots, ObjectKind::Index, ObjectKind::Data, ObjectKind::Keys, ObjectKind::Locks]
        {
            source.add_files(kind, &directory.join(kind.name()), false)?;
            if source.has(ObjectKind::Locks) {
                let message = format!("The repository in {} is locked.", directory.display());
                let hint = "Wait until restic has ended. If it does not run, remove its locks with the next command.";
                return Err(
                    Failure::new(Exit::Conflict, message, format!("restic -r {} unlock", quoted_path(directory))).with_hint(hint)
                );
            }
        }
        let needed = [ObjectKind::Keys, ObjectKind::Index, ObjectKind::Data];
        let needed = if source.has(ObjectKind::Snapshots) { &needed[..] } else { &needed[..1] };
        if let Some(kind) = needed.iter().find(|kind| !source.has(**kind)) {
            let message =
                format!("The repository in {} is incomplete: it has no files in {}/.", directory.display(), kind.name());
            return Err(Failure::usage(message, check_command(directory)));
        }
        source.files.sort_by_key(|file| Reverse(file.modified));
        Ok(source)
    }

    pub fn read_again(&self) -> Result<Self, Failure> {
        Self::read(&self.directory)
    }

    pub fn of_kind(&self, kind: ObjectKind) -> impl Iterator<Item = &SourceFile> {
        self.files.iter().filter(move |file| file.key.kind == kind)
    }

    pub fn path_of(&self, file: &SourceFile) -> PathBuf {
        let of_kind = self.directory.join(file.key.kind.name());
        let id = file.key.id.to_string();
        match file.key.kind {
            ObjectKind::Config => of_kind,
            _ if file.is_nested => of_kind.join(&id[..2]).join(id),
            _ => of_kind.join(id),
        }
    }

    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some((count, first)) = &self.skipped {
            warnings.push(format!(
                "warning: skipping {} that restic does not read, such as {}",
                counted(*count, "file"),
                first.display()
            ));
        }
        if !self.has(ObjectKind::Snapshots) {
            warnings.push("warning: the source has no snapshots".to_owned());
        }
        warnings
    }

    fn has(&self, kind: ObjectKind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    fn add_files(&mut self, kind: ObjectKind, directory: &Path, is_nested: bool) -> Result<(), Failure> {
        let entries = match fs::read_dir(directory) {
            // Copies of a repository often lack the empty directories. A link that leads nowhere is no such case.
            Err(error) if error.kind() == io::ErrorKind::NotFound && directory.symlink_metadata().is_err() => return Ok(()),
            entries => entries.map_err(|error| Failure::file("read", directory, &error))?,
        };
        for entry in entries {
            let path = entry.map_err(|error| Failure::file("read", directory, &error))?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_in_place =
                !is_nested || directory.file_name().is_some_and(|prefix| name.starts_with(&*prefix.to_string_lossy()));
            if let Some(key) = ObjectKey::parse(kind.name(), &name).filter(|_| is_in_place) {
                let metadata = fs::metadata(&path).map_err(|error| Failure::file("read", &path, &error))?;
                let modified = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
                self.files.push(SourceFile { key, size: metadata.len(), is_nested, modified });
            } else if kind == ObjectKind::Data
                && !is_nested
                && name.len() == 2
                && name.bytes().all(|byte| byte.is_ascii_hexdigit())
            {
                self.add_files(kind, &path, true)?;
            } else if name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                // Skipping it would leave snapshots without their data.
                let message = format!("{} is not where restic stores it, or its name is not in lower case.", path.display());
                return Err(Failure::usage(message, check_command(&self.directory)));
            } else {
                self.skipped.get_or_insert((0, path)).0 += 1;
            }
        }
        Ok(())
    }
}

fn read_config(directory: &Path) -> Result<Vec<u8>, Failure> {
    let file = directory.join("config");
    let list = format!("ls -l {}", quoted_path(directory));
    match fs::metadata(&file) {
        Ok(metadata) if metadata.is_file() && (1..=CONFIG_BYTES_MAX).contains(&metadata.len()) => {
            return fs::read(&file).map_err(|error| Failure::file("read", &file, &error));
        }
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Err(Failure::file("read", &file, &error)),
        _ => {}
    }
    let mut inner = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let hint = if let Some(repository) = inner.find(|path| path.join("config").is_file()) {
        format!("Name one of the repositories in it, such as {}.", repository.display())
    } else if directory.to_string_lossy().contains(':') {
        "The source must be a local directory. Mount it, run the command on its machine, or use `restic copy`.".to_owned()
    } else {
        "A repository has the file config, and the directories data, index, keys and snapshots.".to_owned()
    };
    Err(Failure::usage(format!("{} is not a restic repository.", directory.display()), list).with_hint(hint))
}
