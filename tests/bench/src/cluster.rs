//! One type for all systems, so that the stages can take turns over a list of them.

use std::{path::Path, process::Command, time::Duration};

use anyhow::Result;

use crate::{
    arguments::Arguments,
    bursar::Bursar,
    environment::output,
    etcd::Etcd,
    failover::{Fault, gap_after},
    load::{Load, Reads, Stage, Writes, measure},
    processes::Server,
    system::{System, SystemKind},
    zookeeper::ZooKeeper,
};

/// A running system.
pub enum Cluster {
    Bursar(Bursar),
    Etcd(Etcd),
    ZooKeeper(ZooKeeper),
}

impl Cluster {
    /// The version of a system's program.
    pub fn version(kind: SystemKind, arguments: &Arguments) -> Result<String> {
        let last_word = |program: &Path| {
            let line = output(Command::new(program).arg("--version"))?;
            Ok(line.rsplit(' ').next().unwrap_or_default().to_owned())
        };
        match kind {
            SystemKind::Bursar => last_word(&arguments.bursar),
            SystemKind::Etcd => last_word(&arguments.etcd),
            SystemKind::ZooKeeper | SystemKind::ZooKeeperTls => ZooKeeper::version(&arguments.zookeeper),
        }
    }

    /// Starts a system and creates its objects.
    pub async fn start(kind: SystemKind, arguments: &Arguments) -> Result<Self> {
        Ok(match kind {
            SystemKind::Bursar => Self::Bursar(Bursar::start(&arguments.bursar, &arguments.data).await?),
            SystemKind::Etcd => Self::Etcd(Etcd::start(&arguments.etcd, &arguments.data).await?),
            SystemKind::ZooKeeper | SystemKind::ZooKeeperTls => {
                let is_secure = kind == SystemKind::ZooKeeperTls;
                Self::ZooKeeper(ZooKeeper::start(&arguments.zookeeper, &arguments.data, is_secure).await?)
            }
        })
    }

    /// The process of each node.
    pub fn servers(&self) -> &[Server] {
        match self {
            Self::Bursar(system) => system.servers(),
            Self::Etcd(system) => system.servers(),
            Self::ZooKeeper(system) => system.servers(),
        }
    }

    /// Bursar's Raft term, which each election raises.
    pub async fn term(&self) -> Result<Option<u64>> {
        match self {
            Self::Bursar(system) => system.term().await.map(Some),
            Self::Etcd(_) | Self::ZooKeeper(_) => Ok(None),
        }
    }

    /// Measures writes. `idle` are the processes of the other systems.
    pub async fn measure_writes(&self, idle: &[&Server], load: Load) -> Result<Stage> {
        match self {
            Self::Bursar(system) => measure(system, idle, Writes, load).await,
            Self::Etcd(system) => measure(system, idle, Writes, load).await,
            Self::ZooKeeper(system) => measure(system, idle, Writes, load).await,
        }
    }

    /// Measures linearizable reads; `None` if the system has none.
    pub async fn measure_reads(&self, idle: &[&Server], load: Load) -> Result<Option<Stage>> {
        match self {
            Self::Bursar(system) => measure(system, idle, Reads, load).await.map(Some),
            Self::Etcd(system) => measure(system, idle, Reads, load).await.map(Some),
            Self::ZooKeeper(_) => Ok(None),
        }
    }

    /// Stops the leader under load, restarts it, and returns the longest time without an acknowledged write.
    pub async fn gap_after(&mut self, fault: Fault) -> Result<Duration> {
        match self {
            Self::Bursar(system) => gap_after(fault, system).await,
            Self::Etcd(system) => gap_after(fault, system).await,
            Self::ZooKeeper(system) => gap_after(fault, system).await,
        }
    }
}
