//! Warnings about a path for a store point that can be used but is probably a mistake.

use std::path::Path;

use bursar_net::Volumes;
use bursar_protocol::PathWarning;

/// The table of configured mounts.
const FSTAB: (&str, &str) = ("/etc", "fstab");
const FSTAB_BYTES_MAX: usize = 256 * 1024;

/// Finds warnings for `path`, which must have no symbolic links. `data` is the server's data directory.
pub(super) fn path_warnings(volumes: &dyn Volumes, path: &Path, data: &Path) -> Vec<PathWarning> {
    let data = volumes.canonical(data).unwrap_or_else(|_| data.to_owned());
    if path.starts_with(&data) || data.starts_with(path) {
        return vec![PathWarning::DataDirectory { data_directory: data.display().to_string() }];
    }
    let space = |path: &Path| volumes.open(path).and_then(|folder| folder.space()).ok();
    let Some(path_space) = space(path) else { return Vec::new() };
    if path_space.in_memory {
        return vec![PathWarning::InMemory];
    }
    if let Some(mount_point) = find_unmounted(volumes, path) {
        return vec![PathWarning::Unmounted { mount_point }];
    }
    match space(Path::new("/")) {
        Some(root) if root.device == path_space.device => vec![PathWarning::RootFileSystem],
        _ => Vec::new(),
    }
}

/// The innermost mount point at or above `path`, if it is in the fstab but not mounted.
fn find_unmounted(volumes: &dyn Volumes, path: &Path) -> Option<String> {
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
    use std::fs;

    use bursar_net::DiskVolumes;

    use super::*;

    #[test]
    fn path_in_or_around_the_data_directory_is_reported() {
        let around = tempfile::tempdir().expect("a directory");
        let root = around.path().canonicalize().expect("its path");
        let [data, disk] = ["data", "disk"].map(|name| root.join(name));
        for path in [&data.join("inner"), &disk] {
            fs::create_dir_all(path).expect("a directory");
        }
        let expected = vec![PathWarning::DataDirectory { data_directory: data.display().to_string() }];
        for path in [&root, &data, &data.join("inner")] {
            assert_eq!(path_warnings(&DiskVolumes, path, &data), expected, "{}", path.display());
        }
        assert!(!path_warnings(&DiskVolumes, &disk, &data).contains(&expected[0]));
    }

    #[test]
    fn mount_points_are_read_from_fstab() {
        let table = "# a comment\nUUID=1 / ext4 defaults 0 1\n/dev/sdb1\t/srv/my\\040disk xfs nofail 0 2\nUUID=2 none swap sw 0 0\n\
                     /srv/a /srv/b none bind 0 0\n\nbroken";
        assert_eq!(mount_points(table).collect::<Vec<_>>(), ["/", "/srv/my disk"]);
    }
}
