//! File ownership. A command that root runs on a service's data directory must leave files that the service can use.

use std::{
    fs::{self, File},
    io,
    os::{
        fd::{AsFd, BorrowedFd},
        unix::fs::{MetadataExt, fchown, lchown},
    },
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Access, AtFlags, Dir, FileType, Gid, Mode, OFlags, Uid, accessat, chownat, openat, statat},
    io::Errno,
    path::Arg,
};

use super::{FileError, disk::parent_of};
use crate::shell::quoted_path;

/// A user and a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owner {
    user: u32,
    group: u32,
}

impl Owner {
    fn of(metadata: &fs::Metadata) -> Self {
        Self { user: metadata.uid(), group: metadata.gid() }
    }

    fn of_process() -> Self {
        Self { user: rustix::process::geteuid().as_raw(), group: rustix::process::getegid().as_raw() }
    }

    /// The owner that a new entry in the parent directory of `path` should get, or `None` if this process need not or cannot
    /// change it.
    fn to_inherit(path: &Path) -> Option<Self> {
        let owner = Self::of(&fs::metadata(parent_of(path).unwrap_or(Path::new("."))).ok()?);
        (rustix::process::geteuid().is_root() && owner.user != 0).then_some(owner)
    }

    /// The argument for `chown`, with names if this machine knows them.
    fn as_argument(self) -> String {
        format!("{}:{}", user_name(self.user), name_of("/etc/group", self.group))
    }
}

fn user_name(id: u32) -> String {
    name_of("/etc/passwd", id)
}

/// Looks up the name of an id in a file with lines `name:password:id:…`. Returns the number if it has no name.
fn name_of(file: &str, id: u32) -> String {
    let names = fs::read_to_string(file).unwrap_or_default();
    let named = names.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)?.parse() == Ok(id)).then(|| name.to_owned())
    });
    named.unwrap_or_else(|| id.to_string())
}

/// Changes the owner of a file that this process created, or found owned by root, to the owner of its directory. If the system
/// refuses that, as in some containers, the file stays with root and the command still succeeds.
pub(super) fn chown_file(file: &File, path: &Path) {
    if let Some(owner) = Owner::to_inherit(path)
        && is_root_owned_with_one_link(file, path)
        && let Err(error) = fchown(file, Some(owner.user), Some(owner.group))
    {
        warn_still_root_owned(path, &error);
    }
}

/// Whether root owns the file and `path` is its only name. The directory's owner may have planted a link to another file of root.
fn is_root_owned_with_one_link(file: &File, path: &Path) -> bool {
    let (Ok(opened), Ok(at_path)) = (file.metadata(), fs::symlink_metadata(path)) else { return false };
    opened.uid() == 0 && opened.nlink() == 1 && (opened.dev(), opened.ino()) == (at_path.dev(), at_path.ino())
}

/// Like [`chown_file`], for a directory.
pub(super) fn chown_directory(path: &Path) {
    if let Some(owner) = Owner::to_inherit(path)
        && let Err(error) = lchown(path, Some(owner.user), Some(owner.group))
    {
        warn_still_root_owned(path, &error);
    }
}

/// Like [`chown_file`], for a file, or a directory with all its contents.
pub(super) fn chown_tree(path: &Path) {
    let (Some(owner), Some(name)) = (Owner::to_inherit(path), path.file_name()) else { return };
    let given = File::open(parent_of(path).unwrap_or(Path::new(".")))
        .and_then(|directory| Ok(chown_entry(directory.as_fd(), name, owner)?));
    if let Err(error) = given {
        warn_still_root_owned(path, &error);
    }
}

fn warn_still_root_owned(path: &Path, error: &io::Error) {
    tracing::warn!(path = %path.display(), %error, "cannot give the file to the owner of its directory");
}

/// Does not follow links and skips files with several hard links: the directory's owner may have planted them.
fn chown_entry<Name: Arg + Copy>(directory: BorrowedFd<'_>, name: Name, owner: Owner) -> Result<(), Errno> {
    let stat = match statat(directory, name, AtFlags::SYMLINK_NOFOLLOW) {
        // A running storage engine removes files at any time.
        Err(Errno::NOENT) => return Ok(()),
        stat => stat?,
    };
    let is_directory = FileType::from_raw_mode(stat.st_mode).is_dir();
    if stat.st_uid == 0 && (is_directory || stat.st_nlink == 1) {
        let (user, group) = (Uid::from_raw(owner.user), Gid::from_raw(owner.group));
        chownat(directory, name, Some(user), Some(group), AtFlags::SYMLINK_NOFOLLOW)?;
    }
    if !is_directory {
        return Ok(());
    }
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let inner = openat(directory, name, flags, Mode::empty())?;
    for entry in Dir::read_from(&inner)? {
        let entry = entry?;
        if entry.file_name() != c"." && entry.file_name() != c".." {
            chown_entry(inner.as_fd(), entry.file_name(), owner)?;
        }
    }
    Ok(())
}

/// Explains why the system denies this process access to `path`: another user owns the file or its directory. `None` if ownership
/// is not the reason.
pub(super) fn obstacle(action: &'static str, path: &Path) -> Option<FileError> {
    // The nearest ancestor with readable metadata is the one that denies access.
    let (denied, metadata) = path.ancestors().find_map(|ancestor| {
        let ancestor = if ancestor.as_os_str().is_empty() { Path::new(".") } else { ancestor };
        Some((ancestor, fs::metadata(ancestor).ok()?))
    })?;
    let (owner, process) = (Owner::of(&metadata), Owner::of_process());
    if owner.user == process.user || process.user == 0 {
        return None;
    }
    let directory = parent_of(denied).filter(|directory| is_owned_by(directory, process.user));
    let remedy = match directory {
        Some(directory) => format!("run `chown -R {} {}` as root", process.as_argument(), quoted_path(directory)),
        None if owner.user == 0 && denied == path => {
            format!("run this as root, or run `chown {} {}` as root", process.as_argument(), quoted_path(denied))
        }
        // Suggest no `chown`: it may be a system directory.
        None if owner.user == 0 => format!("run this as root, or choose a directory that {} owns", user_name(process.user)),
        None => format!("run this as {}", user_name(owner.user)),
    };
    let [owner, user] = [owner.user, process.user].map(user_name);
    let obstacle = format!("{} is owned by {owner}, and this process runs as {user}", denied.display());
    Some(FileError::Denied { action, path: path.to_owned(), obstacle, remedy })
}

/// Fails if this process runs as root and another user owns the file.
pub(super) fn require_trusted(path: &Path) -> Result<(), FileError> {
    let owner = match fs::metadata(path) {
        Ok(metadata) if rustix::process::geteuid().is_root() && metadata.uid() != 0 => metadata.uid(),
        // Reading the file reports an error.
        _ => return Ok(()),
    };
    let command: Vec<_> = std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()).collect();
    let user = user_name(owner);
    // Ids need a prefix.
    let argument = if user == owner.to_string() { format!("'#{user}'") } else { user.clone() };
    Err(FileError::Denied {
        action: "trust",
        path: path.to_owned(),
        obstacle: format!("it is owned by {user}, who could make root run any program"),
        remedy: format!("run `sudo -u {argument} {}`", command.join(" ")),
    })
}

fn is_owned_by(path: &Path, user: u32) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.uid() == user)
}

/// Returns the first entry of a directory tree that this process cannot read or write, as an error.
pub(super) fn find_obstacle(tree: &Path) -> Option<FileError> {
    let is_directory = fs::metadata(tree).is_ok_and(|metadata| metadata.is_dir());
    let needed = Access::READ_OK | Access::WRITE_OK | if is_directory { Access::EXEC_OK } else { Access::empty() };
    if accessat(rustix::fs::CWD, tree, needed, AtFlags::EACCESS) == Err(Errno::ACCESS) {
        return obstacle("open", tree);
    }
    if !is_directory {
        return None;
    }
    entries(tree).iter().find_map(|entry| find_obstacle(entry))
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut entries: Vec<_> = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    entries.sort();
    entries
}

/// Returns the first entry of a directory tree that root owns although another user owns the directory, as an error.
pub(super) fn find_root_owned(directory: &Path) -> Option<FileError> {
    let owner = Owner::of(&fs::metadata(directory).ok()?);
    let path = (owner.user != 0).then(|| first_root_owned(directory)).flatten()?;
    let (user, argument) = (user_name(owner.user), owner.as_argument());
    Some(FileError::RootOwned { path, directory: directory.to_owned(), user, argument })
}

fn first_root_owned(directory: &Path) -> Option<PathBuf> {
    entries(directory).into_iter().find_map(|entry| {
        let metadata = fs::symlink_metadata(&entry).ok()?;
        // The file system reserves this directory for root.
        if entry.ends_with("lost+found") {
            None
        } else if metadata.uid() == 0 {
            Some(entry)
        } else if metadata.is_dir() {
            first_root_owned(&entry)
        } else {
            None
        }
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::chown;

    use super::*;
    use crate::{DiskFiles, Files};

    /// A user id that no machine uses.
    const SERVICE: u32 = 54_321;

    /// A directory owned by the service user, or `None` if this process is not root and skipping is allowed.
    fn directory_of_service() -> Option<tempfile::TempDir> {
        let folder = tempfile::tempdir().unwrap();
        let is_root = rustix::process::geteuid().is_root();
        let given = is_root && chown(folder.path(), Some(SERVICE), Some(SERVICE)).is_ok();
        if !given {
            let reason = "only root can give files to another user";
            eprintln!("SKIPPED: {reason}");
            assert!(std::env::var_os("BURSAR_ALLOW_SKIP").is_some(), "{reason}; set BURSAR_ALLOW_SKIP to pass without this test");
        }
        given.then_some(folder)
    }

    fn owner(path: &Path) -> Owner {
        Owner::of(&fs::symlink_metadata(path).unwrap())
    }

    #[test]
    fn files_created_by_root_get_the_directory_owner() {
        let Some(folder) = directory_of_service() else { return };
        let service = Owner { user: SERVICE, group: SERVICE };
        let at = |name: &str| folder.path().join(name);
        DiskFiles.write_atomic(&at("file"), b"1").unwrap();
        DiskFiles.write_atomic(&at("file"), b"2").unwrap();
        drop(DiskFiles.lock(&at("lock")).unwrap());
        DiskFiles.create_directory(&at("a/b")).unwrap();
        for name in ["file", "lock", "a", "a/b"] {
            assert_eq!(owner(&at(name)), service, "{name}");
        }
        // These were written by another program. The owner of an existing lock file is corrected, too.
        fs::create_dir_all(at("store/inner")).unwrap();
        fs::write(at("store/inner/table"), "1").unwrap();
        fs::write(at("elsewhere"), "1").unwrap();
        fs::hard_link(at("elsewhere"), at("store/linked")).unwrap();
        fs::write(at("old-lock"), "1").unwrap();
        assert!(DiskFiles.find_root_owned(folder.path()).is_some());
        DiskFiles.inherit_owner(&at("store"));
        drop(DiskFiles.lock(&at("old-lock")).unwrap());
        for name in ["store", "store/inner", "store/inner/table", "old-lock"] {
            assert_eq!(owner(&at(name)), service, "{name}");
        }
        assert_eq!(owner(&at("elsewhere")).user, 0, "a file with several hard links keeps its owner");
        let roots = tempfile::NamedTempFile::new().unwrap();
        std::os::unix::fs::symlink(roots.path(), at("planted")).unwrap();
        drop(DiskFiles.lock(&at("planted")).unwrap());
        assert_eq!(owner(roots.path()).user, 0, "the target of a planted link keeps its owner");
    }

    #[test]
    fn root_owned_file_is_reported_with_chown_remedy() {
        let Some(folder) = directory_of_service() else { return };
        assert!(DiskFiles.find_root_owned(folder.path()).is_none());
        let path = folder.path().join("lock");
        fs::write(&path, "").unwrap();
        let (path, directory) = (path.display(), folder.path().display());
        let expected = format!(
            "{path} is owned by root, so user {SERVICE}, who owns {directory}, cannot use it: run `chown -R {SERVICE}:{SERVICE} {directory}`"
        );
        assert_eq!(DiskFiles.find_root_owned(folder.path()).unwrap().to_string(), expected);
    }

    #[test]
    fn root_trusts_only_its_own_files() {
        let Some(folder) = directory_of_service() else { return };
        let path = folder.path().join("file");
        DiskFiles.require_trusted(&path).unwrap();
        fs::write(&path, "").unwrap();
        DiskFiles.require_trusted(&path).unwrap();
        chown(&path, Some(SERVICE), None).unwrap();
        let refused = DiskFiles.require_trusted(&path).unwrap_err().to_string();
        assert!(refused.starts_with(&format!("cannot trust {}: it is owned by {SERVICE}", path.display())), "{refused}");
        assert!(refused.contains(&format!("run `sudo -u '#{SERVICE}' ")), "{refused}");
    }

    #[test]
    fn ids_resolve_to_names_if_known() {
        assert_eq!(name_of("/etc/passwd", 0), "root");
        assert_eq!(name_of("/etc/passwd", SERVICE), SERVICE.to_string());
        assert_eq!(name_of("/none", 0), "0");
    }
}
