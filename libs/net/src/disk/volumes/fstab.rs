//! Finds disks and shares that should be mounted, but are not. What is written there ends up on the disk below.

use std::path::Path;

use super::Volumes;

/// The table of configured mounts.
const FSTAB: (&str, &str) = ("/etc", "fstab");
const FSTAB_BYTES_MAX: usize = 256 * 1024;

/// The innermost mount point at or above `path`, if it is in the fstab but not mounted. `path` must have no symbolic links.
pub fn find_unmounted(volumes: &dyn Volumes, path: &Path) -> Option<String> {
    let (directory, file) = FSTAB;
    let table = volumes.open(Path::new(directory)).and_then(|folder| folder.read(file, FSTAB_BYTES_MAX)).ok()?;
    let table = String::from_utf8_lossy(&table);
    let device = |path: &Path| Some(volumes.open(path).ok()?.space().ok()?.device);
    let mount_points = mount_points(&table).filter(|mount_point| path.starts_with(mount_point));
    let innermost = mount_points.max_by_key(|mount_point| mount_point.len())?;
    let above = Path::new(&innermost).parent()?;
    let is_mounted = device(Path::new(&innermost)) != device(above);
    (!is_mounted).then_some(innermost)
}

/// The mount points in an fstab. Bind mounts are skipped, because they have the same device as their source.
fn mount_points(table: &str) -> impl Iterator<Item = String> {
    let lines = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.filter_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let (mount_point, _kind, options) = (fields.next()?, fields.next()?, fields.next().unwrap_or_default());
        let is_bound = options.split(',').any(|option| matches!(option, "bind" | "rbind"));
        // Blanks, tabs and backslashes in a path are written in octal.
        let mount_point = mount_point.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\");
        (mount_point.starts_with('/') && !is_bound).then_some(mount_point)
    })
}

#[cfg(test)]
mod tests {
    use std::{fs, io, path::PathBuf};

    use super::*;
    use crate::{DiskVolumes, Folder};

    /// The real disks, with another `/etc`.
    struct WithEtc(PathBuf);

    impl Volumes for WithEtc {
        fn open(&self, path: &Path) -> io::Result<Box<dyn Folder>> {
            DiskVolumes.open(if path == Path::new("/etc") { &self.0 } else { path })
        }

        fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
            DiskVolumes.canonical(path)
        }
    }

    #[test]
    fn bare_mount_point_is_found() {
        let folder = tempfile::tempdir().expect("a directory");
        let share = folder.path().join("share");
        fs::create_dir(&share).expect("a mount point");
        let table = format!("nas:/backups {} nfs nofail 0 0\nproc /proc proc defaults 0 0\n", share.display());
        fs::write(folder.path().join("fstab"), table).expect("a file");
        let volumes = WithEtc(folder.path().to_owned());
        assert_eq!(find_unmounted(&volumes, &share.join("authority")), Some(share.display().to_string()));
        assert_eq!(find_unmounted(&volumes, Path::new("/proc/sys")), None);
        assert_eq!(find_unmounted(&volumes, folder.path()), None);
    }

    #[test]
    fn mount_points_are_read_from_fstab() {
        let table = "# a comment\nUUID=1 / ext4 defaults 0 1\n/dev/sdb1\t/srv/my\\040disk xfs nofail 0 2\nUUID=2 none swap sw 0 0\n\
                     /srv/a /srv/b none bind 0 0\n\nbroken";
        assert_eq!(mount_points(table).collect::<Vec<_>>(), ["/", "/srv/my disk"]);
    }
}
