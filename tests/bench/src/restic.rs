//! The stage `restic`: Bursar's storage servers beside `rclone serve restic`.
//!
//! Each measurement starts its own servers, so that none inherits the data or the memory of another one.

mod concurrency;
mod fleet;
mod goals;
mod listing;
mod program;
mod rclone;
pub mod report;
mod repository;
mod results;
mod speed;

use std::{path::Path, process::Command};

use anyhow::{Context, Result};

use self::{program::Restic, results::ResticResults};
use crate::{arguments::Arguments, cluster::Cluster, environment::output, system::SystemKind};

/// Runs the stage.
pub async fn run(arguments: &Arguments) -> Result<ResticResults> {
    // Get all versions first, so that a missing program is reported at once.
    let bursar = Cluster::version(SystemKind::Bursar, arguments)?;
    let versions = format!("Bursar {bursar}, {}, {}", version(&arguments.restic)?, version(&arguments.rclone)?);
    let restic = Restic::new(&arguments.restic, &arguments.data).await?;
    Ok(ResticResults {
        versions,
        speeds: speed::measure(&restic, arguments).await.context("cannot measure the speed of restic")?,
        concurrency: concurrency::measure(&restic, arguments).await.context("cannot measure the concurrent backups")?,
        listings: listing::measure(arguments).await.context("cannot measure the listings")?,
    })
}

/// The name and version of restic or rclone.
fn version(program: &Path) -> Result<String> {
    let line = output(Command::new(program).arg("version"))?;
    Ok(line.split(' ').take(2).map(|word| word.trim_start_matches('v')).collect::<Vec<_>>().join(" "))
}
