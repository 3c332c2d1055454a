//! Formats the results of the stage as Markdown.

use std::time::Duration;

use super::{
    goals,
    results::{CONCURRENT_MEBIBYTES, Concurrency, LISTINGS, Listing, Listings, ResticResults, Speed, Speeds, Target},
};
use crate::{
    environment::Environment,
    markdown::{mebibytes, milliseconds, seconds},
    report::{goal_table, section},
};

/// The report of the stage.
pub fn to_markdown(environment: &Environment, results: &ResticResults) -> String {
    format!("{}\n{}", environment.to_markdown(&results.versions), figures(results))
}

fn figures(results: &ResticResults) -> String {
    let sections = [
        speeds(&results.speeds),
        concurrency(&results.concurrency),
        listings(&results.listings),
        goal_table(goals::evaluate(results)),
    ];
    sections.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

fn speeds(speeds: &Speeds) -> Option<String> {
    let Speeds { mebibytes, rounds, .. } = speeds;
    let rate = |time: Duration| format!("{:.0}", *mebibytes as f64 / time.as_secs_f64());
    let per_gibibyte = |time: Duration| seconds(time.div_f64(*mebibytes as f64 / 1024.0));
    let row = |target: Target| {
        let Speed { backup, restore, backup_cpu } = speeds.of(target);
        vec![target.to_string(), rate(backup), rate(restore), per_gibibyte(backup_cpu)]
    };
    let hashing = per_gibibyte(speeds.hashing);
    let caption = format!(
        "The speed of restic with {mebibytes} MiB of incompressible data, median of {rounds}. rclone neither syncs nor checks \
         uploads; Bursar does both before it acknowledges one. SHA-256 takes {hashing} s for each GiB:"
    );
    section(&caption, &["server", "backup MiB/s", "restore MiB/s", "servers' CPU s/GiB of backup"], Target::ALL.map(row))
}

fn concurrency(&Concurrency { backups, succeeded, retries, time, peak_memory }: &Concurrency) -> Option<String> {
    let caption = format!("Concurrent backups of {CONCURRENT_MEBIBYTES} MiB each to one storage server:");
    let header = ["backups", "succeeded", "retried requests", "s until the last ends", "server's peak memory MiB"];
    let row = vec![backups.to_string(), succeeded.to_string(), retries.to_string(), seconds(time), mebibytes(peak_memory)];
    section(&caption, &header, [row])
}

fn listings(Listings { objects, bursar, rclone }: &Listings) -> Option<String> {
    let row = |name: &str, listing: &Listing| vec![name.into(), milliseconds(listing.warm), milliseconds(listing.after_restart)];
    let header = ["server", &format!("ms, median of {LISTINGS}"), "ms from a restart"];
    section(&format!("The time to list {objects} objects:"), &header, [row("rclone", rclone), row("Bursar", bursar)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restic::results::example;

    #[test]
    fn report_has_each_figure_and_the_limits_of_rclone() {
        let text = figures(&example()).split_whitespace().collect::<Vec<_>>().join(" ");
        let parts =
            ["neither syncs nor checks", "home | 128 | 256 | 1.50 |", "| 200 | 198 | 7 | 9.00 | 64 |", "| 250.00 | 3000.00 |"];
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
}
