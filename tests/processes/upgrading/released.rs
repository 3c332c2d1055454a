//! This version opens all data of released versions, and keeps their interfaces.
//!
//! `tests/released/` has a directory for each released commit:
//!
//! | file | content |
//! |---|---|
//! | `fleet.tar.xz` | the data of a fleet: three authority nodes, storage servers and their disks. From 2c1c360 on, also what an operator keeps, in `operator/` |
//! | `lists.json` | the lists of its API at the end of the run; `objects` has the SHA-256 of each object in its archives, and `repositories` that of each restic snapshot |
//! | `events.ndjson.xz` | its events, unless the operator has an export of them |
//! | `cli.txt` | each command with its arguments and flags |
//! | `openapi.json` | the document of the API, which the tests of the API compare |
//! | `corpus.txt`, `command_levels.txt` | of the newest release: the frozen feature levels, which the tests of the domain compare |
//! | `program.rs` | a program for its Rust libraries, which the tests of the simulator compile |
//!
//! All secrets in these files were created for the tests.

mod commands;
mod data;
mod fleet;
mod operator;
mod repositories;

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
    /// `None` if the fleet has no directory `operator/`.
    operator: Option<OperatorFacts>,
}

/// The facts about the archives of a fleet, and about the files of its operator.
#[derive(Clone, Copy)]
struct OperatorFacts {
    /// The copy that the move of `laptop-1` has left on its source.
    leftover_copy: &'static str,
    /// The last revision in the backup. The export has one more event, which records the backup.
    backup_revision: u64,
    /// The hash of the last event in the export.
    export_head: &'static str,
}

const FIRST: Release = Release {
    commit: "578b3ce",
    level: Level::FIRST,
    // 2026-12-18T22:20:00Z
    stopped_at_s: 1_797_632_400,
    events: "xz -dc \"$RELEASE/events.ndjson.xz\"",
    healthy_servers: &["store-2"],
    operator: None,
};

const SECOND: Release = Release {
    commit: "2c1c360",
    level: Level::FIFTH,
    // 2026-12-26T20:20:00Z
    stopped_at_s: 1_798_316_400,
    events: "cat operator/history.export",
    healthy_servers: &["store-1", "store-2"],
    operator: Some(OperatorFacts {
        leftover_copy: "disk-1/CrashPlanArchive_m1x1/9f878465e7aa55e885860cc34a29dea9.1-60",
        backup_revision: 86,
        export_head: "9297680d700a254e3e574e560ed0b2a814c4d251cf61b7028e3ea8b7f484eaf1",
    }),
};

const THIRD: Release = Release {
    commit: "713f71b",
    level: Level::SIXTH,
    // 2027-01-01T19:35:00Z
    stopped_at_s: 1_798_832_100,
    events: "cat operator/history.export",
    healthy_servers: &["store-1", "store-2", "store-offsite"],
    operator: Some(OperatorFacts {
        leftover_copy: "disk-2/CrashPlanArchive_m2x2/888274b16d19797b4048d432f3046148.1-132",
        backup_revision: 318,
        export_head: "b93f52c62f15a352f8197473facb1d06841482dfad85608f76a3e0f32268e4a3",
    }),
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
    of_713f71b: THIRD [
        operator::objects_are_read_back,
        operator::credentials_still_work,
        operator::backup_is_verified,
        operator::backup_is_restored,
        operator::export_is_verified,
        repositories::devices_restore_with_their_files,
        repositories::files_outlast_a_rotation_of_the_ca,
        repositories::revoked_credential_stays_revoked,
        repositories::mirrors_have_all_snapshots,
        repositories::new_backup_reaches_the_mirror,
        repositories::rollback_restores_pruned_snapshots,
        repositories::journals_keep_snapshots_trash_and_mirrors,
        repositories::bare_disk_is_recovered_with_and_without_bursar,
        repositories::trash_expires_and_snapshots_stay,
    ],
}

#[test]
fn every_released_commit_is_tested() {
    let entries = fs::read_dir(released_directory()).expect("the directory of the releases");
    let commits: BTreeSet<_> = entries.map(|entry| entry.expect("an entry").file_name()).collect();
    assert_eq!(commits, RELEASES.iter().map(|release| release.commit.into()).collect());
}

impl Release {
    fn operator(&self) -> OperatorFacts {
        self.operator.expect("the release has the files of an operator")
    }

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
