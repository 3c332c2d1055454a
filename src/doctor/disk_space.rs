//! The free space on the disk of an authority node, by the rule of its alert.

use std::path::Path;

use bursar_domain::{authority_node::disk_shortage, store_point::Shortage};
use bursar_net::Space;
use bursar_wire::sizes;

use super::report::{Finding, Report};
use crate::World;

/// Adds a finding only if space is short. Other checks report a directory that cannot be read.
pub(super) fn examine(world: &World, directory: &Path, report: &mut Report) {
    let space = world.volumes.canonical(directory).and_then(|path| world.volumes.open(&path)?.space());
    let Ok(Space { total, free, .. }) = space else { return };
    let (free_text, total_text) = (sizes::display(free), sizes::display(total));
    let detail = format!("{free_text} of {total_text} are free. A node that cannot write stops: free space, or enlarge the disk");
    match disk_shortage(free, total) {
        Some(Shortage::Warning) => report.add(Finding::warning("disk space", detail)),
        Some(Shortage::Critical) => report.add(Finding::failed("disk space", detail)),
        None => {}
    }
}
