//! A task of each node: reports when the disk of its data directory is nearly full, and when it has room again.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_domain::authority_node::disk_shortage;
use bursar_host::World;
use bursar_macros::boxed;
use bursar_net::{Space, Volumes};
use bursar_raft::Node;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

#[boxed]
pub(crate) async fn run(world: &World, node: &Node, directory: &Path) -> ! {
    loop {
        sleep(CHECK_INTERVAL).await;
        let (volumes, path) = (Arc::clone(&world.volumes), PathBuf::from(directory));
        // A disk that cannot be read stops the node in any case.
        let Ok(Ok(Space { total, free, .. })) = world.detached.run(move || space_of(&*volumes, &path)).await else { continue };
        let recorded = node.latest().authority_nodes().get(node.id()).and_then(|row| row.disk_shortage);
        // A shortage lasts until there is a tenth more room, so that the alert does not flap.
        let shortage = disk_shortage(free, total).max(recorded.min(disk_shortage(free - free / 10, total)));
        if shortage != recorded {
            bursar_fleet::report_disk(node, shortage).await;
        }
    }
}

fn space_of(volumes: &dyn Volumes, directory: &Path) -> io::Result<Space> {
    volumes.open(&volumes.canonical(directory)?)?.space()
}
