//! The command line.

use std::{path::PathBuf, time::Duration};

use anyhow::{Result, anyhow};
use clap::{Parser, ValueEnum};

use crate::system::SystemKind;

/// Benchmark Bursar, etcd and ZooKeeper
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
    /// Directory for the data of all systems, on the disk to be measured
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub data: PathBuf,
    /// Systems to measure [default: all]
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
    /// Number of times each leader is killed
    #[arg(long, value_name = "NUMBER", default_value_t = 5)]
    pub kills: usize,
    /// Number of threads that run the clients
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub client_threads: usize,
    /// Document to update with the results, between its markers
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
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
    /// Kills of the leader
    Failover,
    /// Lists filtered by name
    Lists,
}

impl Arguments {
    /// The systems to measure, each once and in the order of the tables.
    pub fn systems(&self) -> Vec<SystemKind> {
        SystemKind::value_variants().iter().copied().filter(|kind| self.only.is_empty() || self.only.contains(kind)).collect()
    }

    /// Whether a stage is part of the run.
    pub fn includes(&self, stage: StageKind) -> bool {
        !self.skip.contains(&stage)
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
        assert_eq!(parse("bench").systems(), [SystemKind::Bursar, SystemKind::Etcd, SystemKind::ZooKeeper]);
        assert_eq!(parse("bench --only zookeeper,bursar,bursar").systems(), [SystemKind::Bursar, SystemKind::ZooKeeper]);
    }

    #[test]
    fn skipped_stages_are_left_out() {
        let arguments = parse("bench --skip idle,reads,lists");
        let stages: Vec<_> = StageKind::value_variants().iter().copied().filter(|stage| arguments.includes(*stage)).collect();
        assert_eq!(stages, [StageKind::Writes, StageKind::Failover]);
    }
}
