//! The time to list a repository with many objects.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;

use super::{
    fleet::Fleet,
    rclone::Rclone,
    repository::{Connection, Repository},
    results::{LISTINGS, Listing, Listings},
};
use crate::{arguments::Arguments, results::median, stages::progress};

/// As many uploads as one archive takes at a time.
const UPLOADERS: usize = 8;

/// Measures Bursar, then rclone.
pub async fn measure(arguments: &Arguments) -> Result<Listings> {
    let objects = arguments.restic_objects.get();
    let bursar = {
        let (mut fleet, repositories) = Fleet::start(&arguments.bursar, &arguments.data, 1, 1).await?;
        measure_server("Bursar", &repositories[0], objects, || fleet.restart()).await?
    };
    let (mut rclone, repository) = Rclone::start(&arguments.rclone, &arguments.data).await?;
    let rclone = measure_server("rclone", &repository, objects, || rclone.restart()).await?;
    Ok(Listings { objects, bursar, rclone })
}

async fn measure_server(
    name: &str,
    repository: &Repository,
    objects: usize,
    restart: impl FnOnce() -> Result<()>,
) -> Result<Listing> {
    progress(&format!("uploading {objects} objects to {name}"));
    fill(repository, objects).await?;
    let list = async |connection: &mut Connection, began: Instant| {
        let listed = connection.list("data").await?;
        ensure!(listed.objects == objects, "{name} lists {} of {objects} objects", listed.objects);
        Ok(listed.received - began)
    };
    let (mut connection, mut times) = (repository.connect().await?, Vec::new());
    for _ in 0..LISTINGS {
        times.push(list(&mut connection, Instant::now()).await?);
    }
    restart()?;
    let restarted = Instant::now();
    let after_restart = list(&mut repository.connect().await?, restarted).await?;
    progress(&format!("{name} lists them in {times:.2?}, and {after_restart:.2?} after a restart"));
    Ok(Listing { warm: median(&times).unwrap_or_default(), after_restart })
}

async fn fill(repository: &Repository, objects: usize) -> Result<()> {
    repository.connect().await?.create().await?;
    let mut uploaders = JoinSet::new();
    for first in 0..UPLOADERS {
        let mut connection = repository.connect().await?;
        uploaders.spawn(async move {
            for number in (first..objects).step_by(UPLOADERS) {
                connection.put("data", format!("object {number}").into()).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(uploader) = uploaders.join_next().await {
        uploader.context("a client panicked")??;
    }
    Ok(())
}
