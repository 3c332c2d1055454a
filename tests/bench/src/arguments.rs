//! The command line.

use std::{num::NonZeroUsize, path::PathBuf, time::Duration};

use anyhow::{Result, anyhow};
use clap::{Parser, ValueEnum};

use crate::system::SystemKind;

/// Benchmark Bursar beside etcd, ZooKeeper and rclone
#[derive(Parser, Debug)]
#[command(name = "bursar-bench")]
pub struct Arguments {
    /// Path of the `bursar` program
    #[arg(long, value_name = "FILE", default_value = "target/release/bursar")]
    pub bursar: PathBuf,
    /// Path of the `etcd` program
    #[arg(long, value_name = "FILE", default_value = "etcd")]
    pub etcd: PathBuf,
    /// Directory with the JAR files of ZooKeeper and its libraries
    #[arg(long, value_name = "DIRECTORY", default_value = "/usr/share/java")]
    pub zookeeper: PathBuf,
    /// Path of the `restic` program
    #[arg(long, value_name = "FILE", default_value = "restic")]
    pub restic: PathBuf,
    /// Path of the `rclone` program
    #[arg(long, value_name = "FILE", default_value = "rclone")]
    pub rclone: PathBuf,
    /// Directory for the data of all systems, on the disk to be measured
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub data: PathBuf,
    /// Systems to measure; the stage `restic` belongs to Bursar [default: all]
    #[arg(long, value_enum, value_name = "SYSTEMS", value_delimiter = ',')]
    pub only: Vec<SystemKind>,
    /// Stages to skip
    #[arg(long, value_enum, value_name = "STAGES", value_delimiter = ',')]
    pub skip: Vec<StageKind>,
    /// Numbers of concurrent clients that write, one stage each
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',', default_values_t = [1, 16, 64, 256])]
    pub clients: Vec<usize>,
    /// Warm-up time before each stage, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = seconds, default_value = "2")]
    pub warm_up: Duration,
    /// Time for which ZooKeeper gets writes once after its start, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = seconds, default_value = "30")]
    pub jit_warm_up: Duration,
    /// Measured time of each stage, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = seconds, default_value = "7")]
    pub span: Duration,
    /// Number of times each leader is killed, and frozen
    #[arg(long, value_name = "NUMBER", default_value_t = 5)]
    pub kills: usize,
    /// Number of threads that run the clients
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub client_threads: usize,
    /// Size of the files that restic backs up and restores, in MiB
    #[arg(long, value_name = "NUMBER", default_value = "2048")]
    pub restic_mib: NonZeroUsize,
    /// Number of times restic backs up to each server and restores from it
    #[arg(long, value_name = "NUMBER", default_value = "3")]
    pub restic_rounds: NonZeroUsize,
    /// Number of concurrent backups to one storage server
    #[arg(long, value_name = "NUMBER", default_value = "200")]
    pub restic_backups: NonZeroUsize,
    /// Number of objects in the repository that is listed
    #[arg(long, value_name = "NUMBER", default_value = "200000")]
    pub restic_objects: NonZeroUsize,
    /// Document to update with the results, between its markers
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
    /// Print the programs that the run needs, one on each line, and exit
    #[arg(long, hide = true)]
    pub print_programs: bool,
}

/// A stage that can be skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StageKind {
    /// Memory of idle nodes
    Idle,
    /// Writes
    Writes,
    /// Linearizable reads
    Reads,
    /// Kills and freezes of the leader
    Failover,
    /// Lists filtered by name
    Lists,
    /// Backups, restores and listings of restic repositories, beside rclone
    Restic,
}

impl Arguments {
    /// The systems to measure, each once and in the order of the tables.
    pub fn systems(&self) -> Vec<SystemKind> {
        SystemKind::value_variants().iter().copied().filter(|kind| self.only.is_empty() || self.only.contains(kind)).collect()
    }

    /// Whether a stage is part of the run.
    pub fn includes(&self, stage: StageKind) -> bool {
        !self.skip.contains(&stage) && (stage != StageKind::Restic || self.systems().contains(&SystemKind::Bursar))
    }

    /// Whether the run has a stage that measures the clusters of [`Self::systems`].
    pub fn includes_clusters(&self) -> bool {
        StageKind::value_variants().iter().any(|stage| *stage != StageKind::Restic && self.includes(*stage))
    }

    /// The programs that the run needs, so that scripts/bench installs no others.
    pub fn programs(&self) -> Vec<String> {
        let clusters = self.systems().into_iter().filter(|_| self.includes_clusters());
        let restic = self.includes(StageKind::Restic).then(|| "restic".to_owned());
        let program =
            |kind: SystemKind| if kind.is_zookeeper() { SystemKind::ZooKeeper } else { kind }.to_string().to_lowercase();
        let mut programs: Vec<_> = clusters.map(program).chain(restic).collect();
        programs.dedup();
        programs
    }
}

fn seconds(text: &str) -> Result<Duration> {
    let seconds: f64 = text.parse()?;
    Duration::try_from_secs_f64(seconds).map_err(|error| anyhow!("{error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Arguments {
        Arguments::parse_from(line.split(' '))
    }

    #[test]
    fn systems_keep_their_order_and_default_to_all() {
        assert_eq!(
            parse("bench").systems(),
            [SystemKind::Bursar, SystemKind::Etcd, SystemKind::ZooKeeper, SystemKind::ZooKeeperTls]
        );
        assert_eq!(parse("bench --only zookeeper,bursar,bursar").systems(), [SystemKind::Bursar, SystemKind::ZooKeeper]);
    }

    #[test]
    fn skipped_stages_are_left_out() {
        let arguments = parse("bench --skip idle,reads,lists");
        let stages: Vec<_> = StageKind::value_variants().iter().copied().filter(|stage| arguments.includes(*stage)).collect();
        assert_eq!(stages, [StageKind::Writes, StageKind::Failover, StageKind::Restic]);
    }

    #[test]
    fn run_needs_only_the_programs_of_its_stages() {
        assert_eq!(parse("bench").programs(), ["bursar", "etcd", "zookeeper", "restic"]);
        assert_eq!(parse("bench --only etcd").programs(), ["etcd"]);
        assert_eq!(parse("bench --skip idle,writes,reads,failover,lists").programs(), ["restic"]);
    }
}
