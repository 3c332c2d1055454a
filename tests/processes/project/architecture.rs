//! Checks the dependencies between the crates against docs/architecture.md, and the names in docs/guarantees.md.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

/// Each crate of the workspace with the workspace crates on which it may depend, besides `bursar-macros`.
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("bursar-macros", &[]),
    ("bursar-msgpack", &[]),
    ("bursar-domain", &["bursar-msgpack"]),
    ("bursar-net", &["bursar-msgpack"]),
    ("bursar-releases", &["bursar-domain"]),
    ("bursar-protocol", &["bursar-domain", "bursar-net", "bursar-wire-macros"]),
    ("bursar-backup", &["bursar-domain", "bursar-net"]),
    ("bursar-outbound", &["bursar-domain", "bursar-net"]),
    ("bursar-notify", &["bursar-domain", "bursar-net", "bursar-outbound"]),
    ("bursar-oidc", &["bursar-domain", "bursar-net"]),
    ("bursar-archives", &["bursar-domain", "bursar-net", "bursar-protocol"]),
    ("bursar-restic", &["bursar-domain", "bursar-net", "bursar-protocol", "bursar-archives"]),
    ("bursar-artifacts", &["bursar-domain", "bursar-net", "bursar-protocol"]),
    ("bursar-installer", &["bursar-domain", "bursar-net", "bursar-protocol", "bursar-artifacts", "bursar-releases"]),
    ("bursar-storage", &["bursar-msgpack", "bursar-domain", "bursar-net"]),
    ("bursar-raft", &["bursar-msgpack", "bursar-domain", "bursar-net", "bursar-storage"]),
    ("bursar-test-features", &["bursar", "bursar-raft", "bursar-testing"]),
    ("bursar-testing", &["bursar-domain", "bursar-net", "bursar-storage", "bursar-raft"]),
    ("bursar-fleet", &["bursar-domain", "bursar-net", "bursar-protocol", "bursar-raft"]),
    ("bursar-wire-macros", &[]),
    ("bursar-wire", &["bursar-domain", "bursar-net", "bursar-protocol", "bursar-wire-macros"]),
    (
        "bursar-api",
        &[
            "bursar-domain",
            "bursar-net",
            "bursar-protocol",
            "bursar-backup",
            "bursar-notify",
            "bursar-oidc",
            "bursar-storage",
            "bursar-raft",
            "bursar-releases",
            "bursar-wire",
        ],
    ),
    (
        "bursar-agent",
        &[
            "bursar-domain",
            "bursar-net",
            "bursar-protocol",
            "bursar-archives",
            "bursar-restic",
            "bursar-artifacts",
            "bursar-installer",
        ],
    ),
    ("bursar-host", &["bursar-domain", "bursar-net", "bursar-notify", "bursar-installer", "bursar-storage", "bursar-releases"]),
    ("bursar-storage-server", &["bursar-net", "bursar-protocol", "bursar-installer", "bursar-host", "bursar-agent"]),
    (
        "bursar-node",
        &[
            "bursar-domain",
            "bursar-net",
            "bursar-protocol",
            "bursar-artifacts",
            "bursar-backup",
            "bursar-notify",
            "bursar-oidc",
            "bursar-installer",
            "bursar-storage",
            "bursar-raft",
            "bursar-fleet",
            "bursar-wire",
            "bursar-api",
            "bursar-host",
        ],
    ),
    ("bursar-device", &["bursar-domain", "bursar-net", "bursar-releases", "bursar-wire"]),
    (
        "bursar-cli",
        &[
            "bursar-archives",
            "bursar-backup",
            "bursar-device",
            "bursar-domain",
            "bursar-net",
            "bursar-protocol",
            "bursar-releases",
            "bursar-wire",
        ],
    ),
    ("bursar-console", &["bursar-device", "bursar-domain", "bursar-net", "bursar-releases", "bursar-wire"]),
    (
        "bursar",
        &[
            "bursar-domain",
            "bursar-net",
            "bursar-backup",
            "bursar-installer",
            "bursar-storage",
            "bursar-raft",
            "bursar-releases",
            "bursar-wire",
            "bursar-api",
            "bursar-cli",
            "bursar-console",
            "bursar-agent",
            "bursar-host",
            "bursar-node",
            "bursar-storage-server",
        ],
    ),
    (
        "bursar-simulations",
        &[
            "bursar-domain",
            "bursar-net",
            "bursar-protocol",
            "bursar-archives",
            "bursar-artifacts",
            "bursar-backup",
            "bursar-notify",
            "bursar-installer",
            "bursar-storage",
            "bursar-raft",
            "bursar-releases",
            "bursar-wire",
            "bursar-agent",
            "bursar-host",
            "bursar-node",
            "bursar-storage-server",
        ],
    ),
];

/// Libraries on which only one crate may depend.
const EXCLUSIVE_LIBRARIES: [(&str, &str); 13] = [
    ("openidconnect", "bursar-oidc"),
    ("rmp", "bursar-msgpack"),
    ("age", "bursar-backup"),
    ("lettre", "bursar-notify"),
    ("openraft", "bursar-raft"),
    ("rocksdb", "bursar-storage"),
    ("axum", "bursar-api"),
    ("rustls", "bursar-net"),
    ("imbl", "bursar-domain"),
    ("comfy-table", "bursar-cli"),
    ("maud", "bursar-console"),
    ("minisign", "bursar-releases"),
    ("libc", "bursar-simulations"),
];

/// The crates that are not part of the product.
const TEST_CRATES: [&str; 3] = ["bursar-simulations", "bursar-test-features", "bursar-testing"];

/// The output of a cargo command.
fn cargo(arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO"));
    let output =
        command.args(arguments.split(' ')).arg("--offline").current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("a text")
}

/// The packages of the workspace.
fn packages() -> Vec<Value> {
    let metadata: Value =
        serde_json::from_str(&cargo("metadata --no-deps --format-version 1")).expect("cargo metadata prints JSON");
    metadata["packages"].as_array().expect("packages").clone()
}

fn text(value: &Value) -> String {
    value.as_str().expect("a text").to_owned()
}

/// The dependency tree of a package, with one entry in each line.
fn tree(package: &str, options: &str) -> String {
    let tree = cargo(&format!("tree --package {package} --prefix none {options}"));
    assert!(tree.starts_with(&format!("{package} v")), "{tree}");
    tree
}

/// The dependencies of each package of the workspace, without development and build dependencies.
fn dependencies_by_package() -> BTreeMap<String, BTreeSet<String>> {
    packages()
        .iter()
        .map(|package| {
            let dependencies = package["dependencies"].as_array().expect("dependencies").iter();
            let production = dependencies.filter(|dependency| dependency["kind"].is_null());
            (text(&package["name"]), production.map(|dependency| text(&dependency["name"])).collect())
        })
        .collect()
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let dependencies = dependencies_by_package();
    let known: BTreeSet<&str> = ALLOWED_DEPENDENCIES.iter().map(|(package, _)| *package).collect();
    assert_eq!(
        dependencies.keys().map(String::as_str).collect::<BTreeSet<_>>(),
        known,
        "each crate needs an entry in ALLOWED_DEPENDENCIES"
    );
    for &(package, allowed) in ALLOWED_DEPENDENCIES {
        let internal: BTreeSet<&str> =
            dependencies[package].iter().map(String::as_str).filter(|name| known.contains(name)).collect();
        let allowed: BTreeSet<&str> = allowed.iter().copied().chain(["bursar-macros"]).collect();
        let forbidden: Vec<_> = internal.difference(&allowed).collect();
        assert!(forbidden.is_empty(), "{package} must not depend on {forbidden:?}");
    }
}

/// They take long to compile, and no simulation runs them. This also covers indirect dependencies, and those of tests.
#[test]
fn simulator_is_built_without_program_cli_and_console() {
    let tree = tree("bursar-simulations", "--edges normal,build,dev");
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    let found: Vec<_> = names.filter(|name| ["bursar", "bursar-cli", "bursar-console"].contains(name)).collect();
    assert!(found.is_empty(), "the simulator must not depend on {found:?}");
}

/// Otherwise `scripts/test CRATE` and `make run` would compile their own variants of the libraries.
#[test]
fn test_features_are_those_of_the_workspace() {
    let features = |selection: &str| -> BTreeSet<String> {
        let tree = cargo(&format!("tree {selection} --prefix none --format {{p}}:{{f}}"));
        tree.lines().filter(|line| !line.is_empty()).map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let missing = &features("--workspace --exclude bursar-simulations") - &features("--package bursar-test-features");
    assert!(missing.is_empty(), "add these to tests/features/Cargo.toml: {missing:?}");
}

/// The files below `path` that have a line with this pattern.
fn files_matching(pattern: &str, path: &Path) -> Vec<PathBuf> {
    let output = Command::new("grep").args(["-rlE", "--include=*.rs", pattern]).arg(path).output().expect("grep is installed");
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8").lines().map(PathBuf::from).collect()
}

/// Whether a chain of `mod` declarations leads from `root` to `file`.
fn is_module_of(root: &Path, file: &Path) -> bool {
    if file == root {
        return true;
    }
    let module = if file.ends_with("mod.rs") { file.parent().expect("a directory") } else { file };
    let folder = module.parent().expect("a directory");
    let parent = if Some(folder) == root.parent() {
        root.to_owned()
    } else if folder.join("mod.rs").exists() {
        folder.join("mod.rs")
    } else {
        folder.with_extension("rs")
    };
    let declaration = format!("mod {};", module.file_stem().expect("a name").display());
    let declares = |line: &str| line.ends_with(&declaration) && !line.contains("//");
    fs::read_to_string(&parent).is_ok_and(|source| source.lines().any(declares)) && is_module_of(root, &parent)
}

/// Cargo silently skips the tests of a target with `test = false`, and those in a file that no `mod` names.
#[test]
fn every_test_is_compiled() {
    const TEST: &str = r"^\s*#\[(\w+::)?test\b";
    for package in packages() {
        for target in package["targets"].as_array().expect("targets") {
            let root = PathBuf::from(text(&target["src_path"]));
            let folder = root.parent().expect("a file in a directory");
            let shares_folder = target["kind"][0] == "bin" || !(root.ends_with("lib.rs") || root.ends_with("main.rs"));
            let has_modules = !files_matching(r"^(pub\S* )?mod \w+;", &root).is_empty();
            let sources = if shares_folder && !has_modules { &root } else { folder };
            for file in files_matching(TEST, sources) {
                assert_eq!(target["test"], true, "{file:?} has tests, but {root:?} is not tested. Set `test = true` for it");
                assert!(is_module_of(&root, &file), "{file:?} has tests, but is not a module of {root:?}. Add it with `mod`");
            }
        }
    }
}

#[test]
fn exclusive_libraries_are_used_by_one_crate() {
    let dependencies = dependencies_by_package();
    for (library, owner) in EXCLUSIVE_LIBRARIES {
        let users: Vec<_> =
            dependencies.iter().filter(|(_, names)| names.contains(library)).map(|(package, _)| package).collect();
        assert_eq!(users, [owner], "only {owner} may depend on {library}");
    }
}

/// The sources in a directory, recursively, by their path in the project and without tests.
fn sources(folder: impl AsRef<Path>) -> Vec<(String, String)> {
    let mut sources = Vec::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a directory of the project") {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            if path.is_dir() {
                folders.push(path);
            } else if name.ends_with(".rs") && name != "tests.rs" {
                let source = fs::read_to_string(&path).expect("a source");
                let production = source.split("#[cfg(test)]\nmod tests {").next().expect("a first part").to_owned();
                sources
                    .push((path.strip_prefix(env!("CARGO_MANIFEST_DIR")).expect("within it").display().to_string(), production));
            }
        }
    }
    sources
}

/// Only the command line may use the demo, so that the demo can be removed.
#[test]
fn nothing_depends_on_the_demo() {
    let allowed_files = ["src/arguments.rs", "src/lib.rs", "src/main.rs"];
    let is_dependent = |(path, source): &(String, String)| {
        source.contains("demo::") && !path.starts_with("src/demo/") && !allowed_files.contains(&path.as_str())
    };
    let dependent: Vec<_> = sources("src").into_iter().filter(is_dependent).map(|(path, _)| path).collect();
    assert!(dependent.is_empty(), "{dependent:?} depend on the demo");
}

/// A simulation pauses and ends the tasks of a machine, so all tasks must be started through one module.
#[test]
fn tasks_are_started_only_by_the_tasks_module() {
    let violations: Vec<String> = packages()
        .iter()
        .filter(|package| !TEST_CRATES.contains(&text(&package["name"]).as_str()))
        .map(|package| Path::new(&text(&package["manifest_path"])).with_file_name("src"))
        .flat_map(sources)
        .filter(|(path, source)| {
            let starts_tasks =
                ["tokio::spawn(", "task::spawn(", "JoinSet", "TokioExecutor"].iter().any(|call| source.contains(call));
            starts_tasks && !path.starts_with("libs/net/src/runtime/tasks")
        })
        .map(|(path, _)| path)
        .collect();
    assert!(violations.is_empty(), "these files must start tasks with bursar_net::tasks: {violations:?}");
}

#[test]
fn library_without_rocksdb_feature_does_not_depend_on_rocksdb() {
    let tree = tree("bursar", "--no-default-features --edges normal,build");
    let rocksdb: Vec<_> = tree.lines().filter(|line| line.contains("rocksdb")).collect();
    assert!(rocksdb.is_empty(), "{rocksdb:?} is a dependency without the feature `rocksdb`");
}

/// The program must not contain what only simulations need: task groups and faults of calls. Without the feature
/// `simulation`, a named point generates no code.
#[test]
fn program_is_built_without_simulation_features() {
    let tree = tree("bursar", "--edges features,normal,build");
    let found: Vec<_> = tree.lines().filter(|line| line.contains("feature \"simulation\"")).collect();
    assert!(found.is_empty(), "{found:?}");
}

/// A guarantee must not lose its check unnoticed when a test or an invariant is renamed or deleted.
#[test]
fn guarantees_name_existing_tests_and_invariants() {
    let grep = |pattern: &str, paths: &[&str]| {
        let mut git = Command::new("git");
        git.args(["grep", "--untracked", "-ohE", pattern, "--"]).args(paths).current_dir(env!("CARGO_MANIFEST_DIR"));
        String::from_utf8(git.output().expect("git is installed").stdout).expect("UTF-8")
    };
    let (functions, texts) = (grep("(fn|def) [a-z0-9_]+", &["*.rs", "*.py"]), grep("\"[a-z-]+\"", &["simulations/src"]));
    let tests: BTreeSet<_> = functions.lines().filter_map(|line| Some(line.split_once(' ')?.1)).collect();
    let invariants: BTreeSet<_> = texts.lines().map(|text| text.trim_matches('"')).collect();
    for row in include_str!("../../../docs/guarantees.md").lines().filter(|line| line.starts_with("| ")) {
        for (cell, known) in row.split('|').skip(2).zip([&invariants, &tests]) {
            let unknown: Vec<_> = cell.split('`').skip(1).step_by(2).filter(|name| !known.contains(name)).collect();
            assert!(unknown.is_empty(), "{unknown:?} in {row}");
        }
    }
}

/// A check that has never failed may be unable to fail.
#[test]
fn guarantees_name_only_invariants_that_detect_a_bug() {
    let simulation = include_str!("../../../docs/simulation.md");
    let (_, table_of_bugs) = simulation.split_once("### Table of bugs").expect("the heading");
    for row in include_str!("../../../docs/guarantees.md").lines() {
        let invariants = row.split('|').nth(2).unwrap_or_default();
        for name in invariants.split('`').skip(1).step_by(2) {
            assert!(table_of_bugs.contains(&format!("\n| `{name}` |")), "no injected bug makes {name} fail: {row}");
        }
    }
}
