//! The figures of the stage.

use std::{
    fmt::{self, Display},
    time::Duration,
};

/// The size of each concurrent backup. It must be less than a pack of restic, which has 16 MiB.
pub const CONCURRENT_MEBIBYTES: usize = 8;
/// The number of listings of which the median is taken.
pub const LISTINGS: usize = 5;

/// The results of the stage.
pub struct ResticResults {
    /// The names and versions of the programs.
    pub versions: String,
    pub speeds: Speeds,
    pub concurrency: Concurrency,
    pub listings: Listings,
}

/// The server to which restic connects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Rclone,
    /// The storage server that has the archive.
    Home,
    /// A storage server that forwards to the home.
    OtherServer,
}

impl Target {
    pub const ALL: [Self; 3] = [Self::Rclone, Self::Home, Self::OtherServer];
}

impl Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Rclone => "rclone",
            Self::Home => "Bursar at the home",
            Self::OtherServer => "Bursar through another server",
        })
    }
}

/// Backups and restores of the same files with each target.
pub struct Speeds {
    pub mebibytes: usize,
    pub rounds: usize,
    /// In the order of [`Target::ALL`].
    pub medians: [Speed; 3],
    /// The time that SHA-256 takes for the same number of bytes.
    pub hashing: Duration,
}

impl Speeds {
    /// The median times of a target.
    pub fn of(&self, target: Target) -> Speed {
        self.medians[target as usize]
    }
}

/// The times of a backup and of its restore.
#[derive(Clone, Copy)]
pub struct Speed {
    pub backup: Duration,
    pub restore: Duration,
    /// The processor time of the servers during the backup.
    pub backup_cpu: Duration,
}

/// Concurrent backups to one storage server.
pub struct Concurrency {
    pub backups: usize,
    pub succeeded: usize,
    /// The requests that restic had to repeat.
    pub retries: usize,
    /// From the start of the uploads to the end of the last backup.
    pub time: Duration,
    /// The server's peak of resident memory, in bytes.
    pub peak_memory: u64,
}

/// Listings of the same objects by both servers.
pub struct Listings {
    pub objects: usize,
    pub bursar: Listing,
    pub rclone: Listing,
}

/// The times of one server's listings.
pub struct Listing {
    /// The median of [`LISTINGS`] after the uploads.
    pub warm: Duration,
    /// From the start of the server's process to the end of its first listing.
    pub after_restart: Duration,
}

#[cfg(test)]
pub fn example() -> ResticResults {
    let speed = |seconds: [u64; 3]| {
        let [backup, restore, backup_cpu] = seconds.map(Duration::from_secs);
        Speed { backup, restore, backup_cpu }
    };
    let listing = |warm| Listing { warm: Duration::from_millis(warm), after_restart: Duration::from_secs(3) };
    ResticResults {
        versions: "Bursar 1.0".into(),
        speeds: Speeds {
            mebibytes: 2048,
            rounds: 3,
            medians: [[16, 6, 4], [16, 8, 3], [32, 8, 8]].map(speed),
            hashing: Duration::from_secs(2),
        },
        concurrency: Concurrency {
            backups: 200,
            succeeded: 198,
            retries: 7,
            time: Duration::from_secs(9),
            peak_memory: 64 << 20,
        },
        listings: Listings { objects: 200_000, bursar: listing(250), rclone: listing(2000) },
    }
}
