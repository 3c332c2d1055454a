//! This version opens all data of released versions, and keeps their interfaces.
//!
//! `tests/released/` has a directory for each released commit:
//!
//! | file | content |
//! |---|---|
//! | `fleet.tar.xz` | the data of a fleet: three authority nodes, two storage servers and their disks. From 2c1c360 on, also what an operator keeps, in `operator/` |
//! | `lists.json` | the lists of its API at the end of the run; `objects` has the SHA-256 of each object in its archives |
//! | `events.ndjson.xz` | its events, unless the operator has an export of them |
//! | `cli.txt` | each command with its arguments and flags |
//! | `openapi.json` | the document of the API, which the tests of the API compare |
//! | `corpus.txt`, `command_levels.txt` | the frozen feature levels, which the tests of the domain compare |
//!
//! All secrets in these files were created for the tests.

mod commands;
mod data;
mod fleet;
mod operator;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use bursar_domain::Level;

/// A released commit, and the facts about its fleet.
pub struct Release {
    commit: &'static str,
    /// The feature level of the fleet.
    level: Level,
    /// A time shortly after the fleet has stopped, in seconds since 1970.
    stopped_at_s: u64,
    /// A command that prints the events of the fleet, in the directory of the fleet. `$RELEASE` is the directory of the release.
    events: &'static str,
    /// The storage servers whose store points are intact.
    healthy_servers: &'static [&'static str],
}

const FIRST: Release = Release {
    commit: "578b3ce",
    level: Level::FIRST,
    // 2026-12-18T22:20:00Z
    stopped_at_s: 1_797_632_400,
    events: "xz -dc \"$RELEASE/events.ndjson.xz\"",
    healthy_servers: &["store-2"],
};

const SECOND: Release = Release {
    commit: "2c1c360",
    level: Level::FIFTH,
    // 2026-12-26T20:20:00Z
    stopped_at_s: 1_798_316_400,
    events: "cat operator/history.export",
    healthy_servers: &["store-1", "store-2"],
};

/// Defines a module for each release, with the tests of all releases and its further ones. Each test is a separate function, so
/// that they can run at the same time.
macro_rules! releases {
    ($($module:ident: $release:ident [$($further:tt)*],)*) => {
        const RELEASES: &[Release] = &[$($release),*];
        $(mod $module {
            releases!(@tests $release
                commands::commands_and_flags_still_parse,
                data::authority_data_is_healthy,
                data::fleet_starts_with_all_its_data,
                $($further)*
            );
        })*
    };
    (@tests $release:ident $($file:ident::$test:ident,)*) => {
        $(#[test]
        fn $test() {
            super::$file::$test(&super::$release);
        })*
    };
}

releases! {
    of_578b3ce: FIRST [],
    of_2c1c360: SECOND [
        operator::objects_are_read_back,
        operator::credentials_still_work,
        operator::backup_is_verified,
        operator::backup_is_restored,
        operator::export_is_verified,
    ],
}

#[test]
fn every_released_commit_is_tested() {
    let entries = fs::read_dir(released_directory()).expect("the directory of the releases");
    let commits: BTreeSet<_> = entries.map(|entry| entry.expect("an entry").file_name()).collect();
    assert_eq!(commits, RELEASES.iter().map(|release| release.commit.into()).collect());
}

impl Release {
    fn directory(&self) -> PathBuf {
        released_directory().join(self.commit)
    }

    fn read(&self, file: &str) -> String {
        let path = self.directory().join(file);
        fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }
}

fn released_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}
