//! The limit of open files, which includes connections.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// File descriptors reserved for other purposes than accepted connections: up to 128 for each of the two RocksDB stores, their
/// logs, outgoing connections, store points.
const RESERVED: u64 = 512;

/// Raises the limit of open files (`ulimit -n`) to the maximum that is allowed. Services usually start with a limit of 1,024 for
/// compatibility with select(2), although far more is allowed.
pub fn raise_open_files_limit() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(?limit, %error, "cannot raise the limit of open files");
    }
}

/// Maximum number of accepted connections of this process.
pub(crate) fn connections_max() -> usize {
    getrlimit(Resource::Nofile).current.map_or(usize::MAX, within)
}

/// The share of an open files limit for accepted connections. If the limit is low, half of it is reserved.
fn within(open_files: u64) -> usize {
    usize::try_from(open_files - RESERVED.min(open_files / 2)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_other_files() {
        assert_eq!([0, 256, 1_024, 524_288].map(within), [0, 128, 512, 523_776]);
    }
}
