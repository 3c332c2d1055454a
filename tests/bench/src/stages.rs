//! The stages of a run. Within each, the systems take turns, so that changes in the machine's speed affect all of them.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;

use crate::{
    arguments::{Arguments, StageKind},
    bursar::{Bursar, NameFilter},
    cluster::Cluster,
    failover::Fault,
    load::{self, Load},
    processes::Server,
    results::{ListLatency, MANY_DESTINATIONS, READ_CLIENTS, Results, SystemResults},
    system::System,
};

/// Starts the systems and runs the stages.
pub async fn run(arguments: &Arguments) -> Result<Results> {
    let mut run = Run::start(arguments).await?;
    if arguments.includes(StageKind::Idle) {
        run.measure_idle_memory().await?;
    }
    run.warm_up_jit().await?;
    if arguments.includes(StageKind::Writes) {
        for clients in &arguments.clients {
            run.measure_writes(*clients).await?;
        }
    }
    if arguments.includes(StageKind::Reads) {
        run.measure_reads().await?;
    }
    if arguments.includes(StageKind::Failover) {
        for fault in Fault::ALL {
            for _ in 0..arguments.kills {
                run.fail_leaders(fault).await?;
            }
        }
    }
    // Last, because it leaves Bursar with more objects than its peers.
    let lists = match &run.clusters[..] {
        [Cluster::Bursar(bursar), ..] if arguments.includes(StageKind::Lists) => {
            measure_lists(bursar, arguments).await.context("cannot measure the filtered lists")?
        }
        _ => Vec::new(),
    };
    Ok(Results { systems: run.results, lists, span: arguments.span, warm_up: arguments.warm_up })
}

/// The running systems, and their results so far in the same order.
struct Run<'a> {
    arguments: &'a Arguments,
    clusters: Vec<Cluster>,
    results: Vec<SystemResults>,
}

impl<'a> Run<'a> {
    async fn start(arguments: &'a Arguments) -> Result<Self> {
        // Get all versions first, so that a missing program is reported at once.
        let results =
            arguments.systems().into_iter().map(|kind| Ok(SystemResults::new(kind, Cluster::version(kind, arguments)?)));
        let results: Vec<_> = results.collect::<Result<_>>()?;
        let mut clusters = Vec::new();
        for SystemResults { kind, .. } in &results {
            progress(&format!("starting {kind}"));
            clusters.push(Cluster::start(*kind, arguments).await.with_context(|| format!("cannot start {kind}"))?);
        }
        Ok(Self { arguments, clusters, results })
    }

    fn load(&self, clients: usize) -> Load {
        Load { clients, first_node: 0, warm_up: self.arguments.warm_up, span: self.arguments.span }
    }

    async fn measure_idle_memory(&mut self) -> Result<()> {
        // The system that started last has only just created its objects.
        sleep(self.arguments.warm_up).await;
        for (cluster, results) in self.clusters.iter().zip(&mut self.results) {
            results.idle_memory = cluster.servers().iter().map(Server::memory).collect::<Result<_>>()?;
        }
        Ok(())
    }

    /// A JVM interprets its code at first. The warm-up of a stage is too short for three of them to compile it.
    async fn warm_up_jit(&self) -> Result<()> {
        let load = Load { clients: 64, first_node: 0, warm_up: Duration::ZERO, span: self.arguments.jit_warm_up };
        for zookeeper in self.clusters.iter().filter(|cluster| matches!(cluster, Cluster::ZooKeeper(_)) && !load.span.is_zero()) {
            progress("warming up ZooKeeper");
            zookeeper.measure_writes(&[], load).await.context("cannot warm up ZooKeeper")?;
        }
        Ok(())
    }

    async fn measure_writes(&mut self, clients: usize) -> Result<()> {
        let load = self.load(clients);
        for (index, SystemResults { kind, writes, elections, .. }) in self.results.iter_mut().enumerate() {
            let first_term = self.clusters[index].term().await?;
            let stage = self.clusters[index].measure_writes(&other_servers(&self.clusters, index), load).await;
            let stage = stage.with_context(|| format!("cannot measure {kind} with {clients} clients"))?;
            progress(&format!("{kind} with {clients} clients: {:.0} writes/s", stage.per_second));
            writes.push(stage);
            if let Some((first, last)) = first_term.zip(self.clusters[index].term().await?) {
                *elections.get_or_insert(0) += last - first;
            }
        }
        Ok(())
    }

    async fn measure_reads(&mut self) -> Result<()> {
        let load = self.load(READ_CLIENTS);
        for (index, SystemResults { kind, reads, .. }) in self.results.iter_mut().enumerate() {
            let stage = self.clusters[index].measure_reads(&other_servers(&self.clusters, index), load).await;
            if let Some(stage) = stage.with_context(|| format!("cannot measure the reads of {kind}"))? {
                progress(&format!("{kind} with {READ_CLIENTS} clients: {:.0} reads/s", stage.per_second));
                reads.push(stage);
            }
        }
        Ok(())
    }

    async fn fail_leaders(&mut self, fault: Fault) -> Result<()> {
        for (cluster, SystemResults { kind, gaps, .. }) in self.clusters.iter_mut().zip(&mut self.results) {
            let gap = cluster.gap_after(fault).await.with_context(|| format!("cannot measure the failover of {kind}"))?;
            progress(&format!(
                "{kind} after {} to the leader: no write acknowledged for {:.2} s",
                fault.signal(),
                gap.as_secs_f64()
            ));
            gaps.entry(fault).or_default().push(gap);
        }
        Ok(())
    }
}

/// The processes of all clusters but one.
fn other_servers(clusters: &[Cluster], except: usize) -> Vec<&Server> {
    clusters.iter().enumerate().filter(|(index, _)| *index != except).flat_map(|(_, cluster)| cluster.servers()).collect()
}

/// Measures each filter before and after the creation of many destinations.
async fn measure_lists(bursar: &Bursar, arguments: &Arguments) -> Result<Vec<ListLatency>> {
    let median = async |filter: NameFilter| {
        // Always the leader: the extra round trip of a follower would hide a part of the growth.
        let load = Load { clients: 1, first_node: bursar.leader().await?, warm_up: arguments.warm_up, span: arguments.span / 4 };
        let latency = load::measure(bursar, &[], filter, load).await?.p50;
        progress(&format!("Bursar's list filtered by {}: {latency:.2?}", filter.name()));
        anyhow::Ok(latency)
    };
    let mut before = Vec::new();
    for filter in [NameFilter::Equality, NameFilter::Substring] {
        before.push((filter, median(filter).await?));
    }
    progress(&format!("growing Bursar to {MANY_DESTINATIONS} destinations"));
    bursar.connector().grow_to(MANY_DESTINATIONS).await?;
    let mut lists = Vec::new();
    for (filter, few) in before {
        lists.push(ListLatency { filter, few, many: median(filter).await? });
    }
    Ok(lists)
}

/// Reports the progress of the run.
pub fn progress(message: &str) {
    eprintln!("bench: {message}");
}
