//! The coverage gate: the `check-coverage` command, and the files that `sweep --save-coverage` writes for it.

use std::fs;
use std::path::{Path, PathBuf};

use super::CommandError;
use super::output::{print, warn};
use crate::checks::coverage::{CoverageBySeed, Frequency, Uncovered};

/// The number of required items to list as the rarest.
const RAREST: usize = 25;
/// The number of seeds for which `seldom.toml` is made.
const SEEDS_NEEDED: usize = 200;
const WHAT: &str = "the coverage";

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Coverage files, written by `sweep --save-coverage`
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

/// Merges the files, and returns whether their coverage is complete.
pub(super) fn run(arguments: &Arguments) -> Result<bool, CommandError> {
    let mut merged = CoverageBySeed::default();
    for path in &arguments.files {
        merged.merge(read(path)?);
    }
    check(&merged)
}

/// Empties the file before a sweep. This finds an unusable path early, and an interrupted sweep leaves no former result behind.
pub(super) fn clear(path: &Path) -> Result<(), CommandError> {
    fs::write(path, "").map_err(CommandError::writing(WHAT, path))
}

pub(super) fn save(path: &Path, coverage: &CoverageBySeed) -> Result<(), CommandError> {
    let text = serde_json::to_string_pretty(coverage).expect("coverage can be written as JSON");
    fs::write(path, text + "\n").map_err(CommandError::writing(WHAT, path))
}

fn read(path: &Path) -> Result<CoverageBySeed, CommandError> {
    let bytes = fs::read(path).map_err(CommandError::reading(WHAT, path))?;
    serde_json::from_slice(&bytes).map_err(|source| CommandError::NotCoverage { path: path.to_owned(), source })
}

/// Prints the coverage, and returns whether it is complete.
pub(super) fn check(coverage: &CoverageBySeed) -> Result<bool, CommandError> {
    let (uncovered, total) = (Uncovered::load(), coverage.total());
    print(format_args!("\nexercised, with counts:\n{total}\nexempt from coverage, with reasons:\n{uncovered}"))?;
    print_frequencies("seldom items", &coverage.seldom_items(&uncovered))?;
    let mut required = coverage.required_items(&uncovered);
    required.truncate(RAREST);
    print_frequencies("rarest required items", &required)?;

    let gaps = coverage.gaps(&uncovered);
    for gap in &gaps {
        warn(format_args!("coverage: {gap}\n"));
    }
    if !gaps.is_empty() && coverage.seed_count() < SEEDS_NEEDED {
        warn(format_args!(
            "warning: gaps are normal with fewer than {SEEDS_NEEDED} seeds, or with a filter. Run more seeds without one\n"
        ));
    }
    let result = if gaps.is_empty() { "passed" } else { "FAILED" };
    print(format_args!("\ncoverage gate {result}; seeds: {}\n", coverage.seed_count()))?;
    Ok(gaps.is_empty())
}

fn print_frequencies(title: &str, frequencies: &[Frequency]) -> Result<(), CommandError> {
    print(format_args!("\n{title}, with the number of seeds in which each occurred:\n"))?;
    frequencies.iter().try_for_each(|Frequency { seeds, item }| print(format_args!("{seeds:>12}  {item}\n")))
}
