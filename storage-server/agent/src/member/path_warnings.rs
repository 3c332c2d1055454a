//! Warnings about a path for a store point that can be used but is probably a mistake.

use std::path::Path;

use bursar_net::{Volumes, find_unmounted};
use bursar_protocol::PathWarning;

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
}
