//! The patch with the injected bugs. `bursar-simulate inject-bugs` builds and runs them.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use bursar_simulations::injected_bugs::INJECTED_BUGS;

const PATCH: &str = include_str!("../../injected-bugs.patch");

#[test]
fn patch_applies_to_the_present_source() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace");
    let checked = Command::new("git").args(["apply", "--check", "simulations/injected-bugs.patch"]).current_dir(root).output();
    let checked = checked.expect("git is installed");
    assert!(
        checked.status.success(),
        "{}Update the patch with scripts/injected-bugs edit, then scripts/injected-bugs save",
        String::from_utf8_lossy(&checked.stderr)
    );
}

#[test]
fn patch_contains_exactly_the_known_bugs() {
    let added = PATCH.lines().filter(|line| line.starts_with('+'));
    let names = added.flat_map(|line| line.split("injected(\"").skip(1)).filter_map(|rest| rest.split('"').next());
    // `scripts/injected-bugs model` takes the names of the others from the patch.
    let names = names.filter(|name| !name.starts_with("model-"));
    let known: BTreeSet<&str> = INJECTED_BUGS.iter().map(|bug| bug.name).collect();
    assert_eq!(names.collect::<BTreeSet<_>>(), known);
    assert_eq!(known.len(), INJECTED_BUGS.len(), "names are unique");
}
