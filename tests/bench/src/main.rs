//! Benchmarks Bursar, etcd and ZooKeeper: throughput, latency, resource usage, and the gap in acknowledged writes after the
//! leader fails. Also benchmarks restic with Bursar and with rclone. docs/benchmarks.md explains the figures.

mod arguments;
mod bursar;
mod certificates;
mod cluster;
mod demo;
mod environment;
mod etcd;
mod failover;
mod goals;
mod http;
mod load;
mod markdown;
mod processes;
mod report;
mod restic;
mod results;
mod stages;
mod system;
mod values;
mod zookeeper;

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    arguments::{Arguments, StageKind},
    environment::Environment,
    markdown::write_between_markers,
};

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if arguments.print_programs {
        println!("{}", arguments.programs().join("\n"));
        return ExitCode::SUCCESS;
    }
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            error.chain().skip(1).for_each(|cause| eprintln!("bench: caused by: {cause}"));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    // Only the main task waits for processes and reads /proc; the clients have their own threads.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(arguments.client_threads.max(1))
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    runtime.block_on(async {
        // However this ends, the systems are dropped, which kills their processes.
        tokio::select! {
            // Install the signal handlers before starting any process.
            biased;
            signal = stop_signal() => bail!("stopped by {}", signal?),
            measured = measure(arguments) => measured,
        }
    })
}

/// The clusters and restic each have their own part of the document, so that a run of one keeps the figures of the other.
async fn measure(arguments: &Arguments) -> Result<()> {
    if arguments.includes_clusters() {
        let environment = Environment::collect(&arguments.data)?;
        publish(arguments, "figures", &report::to_markdown(&environment, &stages::run(arguments).await?))?;
    }
    if arguments.includes(StageKind::Restic) {
        let environment = Environment::collect(&arguments.data)?;
        publish(arguments, "restic figures", &restic::report::to_markdown(&environment, &restic::run(arguments).await?))?;
    }
    Ok(())
}

fn publish(arguments: &Arguments, part: &str, figures: &str) -> Result<()> {
    println!("{figures}");
    if let Some(document) = &arguments.write {
        write_between_markers(document, part, figures)?;
        println!("updated {}", document.display());
    }
    Ok(())
}

/// Waits for a signal that stops the program.
async fn stop_signal() -> Result<&'static str> {
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot listen for signals")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot listen for signals")?;
    let mut hang_up = signal(SignalKind::hangup()).context("cannot listen for signals")?;
    Ok(tokio::select! {
        _ = interrupt.recv() => "an interrupt",
        _ = terminate.recv() => "a request to terminate",
        _ = hang_up.recv() => "a hang-up",
    })
}
