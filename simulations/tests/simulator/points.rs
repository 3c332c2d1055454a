//! The crash points of the production code match those that the simulation knows.
#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bursar_simulations::plan::Role;
use bursar_simulations::faults::points::{POINTS, passed_by};

/// The directories with production code that runs in simulations.
const FOLDERS: [&str; 9] = [
    "libs/net/src",
    "storage-server/archives/src",
    "libs/artifacts/src",
    "storage/src",
    "raft/src",
    "authority/fleet/src",
    "storage-server/agent/src",
    "api/src",
    "src",
];
const MARK: &str = "bursar_net::point!(\"";

#[test]
fn crash_points_are_unique_and_known_with_their_role() {
    let mut folders: Vec<PathBuf> =
        FOLDERS.iter().map(|folder| Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder)).collect();
    let mut locations: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            for rest in fs::read_to_string(&path).unwrap_or_default().split(MARK).skip(1) {
                let name = rest.split('"').next().unwrap().to_owned();
                locations.entry(name).or_default().push(path.clone());
            }
        }
    }
    let mut known = POINTS.map(str::to_owned).to_vec();
    known.sort();
    assert_eq!(locations.keys().cloned().collect::<Vec<_>>(), known);
    assert!(locations.values().all(|locations| locations.len() == 1), "{locations:?}");

    // Storage servers run the agent and archives crates. All other points belong to authority nodes, and the agent does not
    // depend on their crates.
    let agent = Path::new(env!("CARGO_MANIFEST_DIR")).join("../storage-server/agent");
    let needed = fs::read_to_string(agent.join("Cargo.toml")).unwrap();
    assert!(["bursar-storage", "bursar-raft", "bursar-fleet", "bursar-api"].iter().all(|other| !needed.contains(other)));
    for (name, locations) in &locations {
        let is_of_servers =
            [agent.join("src"), agent.with_file_name("archives")].iter().any(|root| locations[0].starts_with(root));
        let role = if is_of_servers { Role::StorageServer } else { Role::Authority };
        assert!(passed_by(role).contains(&name.as_str()), "{role:?} does not pass {name}");
    }
    let passed = [Role::Authority, Role::StorageServer].map(|role| passed_by(role).len());
    assert_eq!(passed.iter().sum::<usize>(), POINTS.len(), "each point belongs to one role");
}
