//! The crash points of the production code match those that the simulation knows.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bursar_simulations::faults::points::{POINTS, passed_by};
use bursar_simulations::plan::Role;

const MARK: &str = "bursar_net::point!(\"";

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// The source directories of all crates of the workspace, except the simulator.
fn source_directories() -> Vec<PathBuf> {
    let manifest: toml::Table = toml::from_str(&fs::read_to_string(workspace().join("Cargo.toml")).unwrap()).unwrap();
    let mut crates = vec![workspace().to_owned()];
    for member in manifest["workspace"]["members"].as_array().unwrap() {
        let member = member.as_str().unwrap();
        match member.strip_suffix("/*") {
            Some(group) => crates.extend(fs::read_dir(workspace().join(group)).unwrap().map(|entry| entry.unwrap().path())),
            None => crates.push(workspace().join(member)),
        }
    }
    crates.retain(|path| path.is_dir() && path != Path::new(env!("CARGO_MANIFEST_DIR")));
    crates.iter().map(|path| path.join("src")).collect()
}

#[test]
fn crash_points_are_unique_and_known_with_their_role() {
    let mut folders = source_directories();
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

    // Storage servers run the crates in this directory. All other points belong to authority nodes, and the agent does not depend
    // on their crates.
    let of_servers = workspace().join("storage-server");
    let needed = fs::read_to_string(of_servers.join("agent/Cargo.toml")).unwrap();
    let of_nodes = ["bursar-storage", "bursar-raft", "bursar-fleet", "bursar-api", "bursar-node"];
    assert!(of_nodes.iter().all(|other| !needed.contains(other)));
    for (name, locations) in &locations {
        let role = if locations[0].starts_with(&of_servers) { Role::StorageServer } else { Role::Authority };
        assert!(passed_by(role).contains(&name.as_str()), "{role:?} does not pass {name}");
    }
    let passed = [Role::Authority, Role::StorageServer].map(|role| passed_by(role).len());
    assert_eq!(passed.iter().sum::<usize>(), POINTS.len(), "each point belongs to one role");
}
