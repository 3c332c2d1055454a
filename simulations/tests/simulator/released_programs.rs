//! Programs for the Rust libraries of each release still compile. They are here because this crate has all of these libraries.

#![allow(dead_code, deprecated, clippy::all, reason = "the programs only have to compile, and must not change")]

use std::fs;

#[path = "../../../tests/released/2c1c360/program.rs"]
mod of_2c1c360;
#[path = "../../../tests/released/578b3ce/program.rs"]
mod of_578b3ce;
#[path = "../../../tests/released/713f71b/program.rs"]
mod of_713f71b;

#[test]
fn every_release_has_a_program() {
    for release in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/released")).unwrap() {
        let program = format!("released/{}/program.rs", release.unwrap().file_name().display());
        assert!(include_str!("released_programs.rs").contains(&program), "add a module for tests/{program}");
    }
}
