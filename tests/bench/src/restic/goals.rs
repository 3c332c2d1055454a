//! Bursar's goals for restic.

use super::results::{ResticResults, Target};
use crate::goals::{
    Bound::{AtLeast, AtMost},
    Goal,
};

/// The resident memory that a storage server may use for the concurrent backups, in MiB.
const PEAK_MEBIBYTES_MAX: u64 = 256;

/// The goals with their measurements.
pub fn evaluate(ResticResults { speeds, concurrency, listings, .. }: &ResticResults) -> Vec<Goal> {
    let goal = |name, reference: &str, bound, ratio| Goal { name, reference: reference.into(), bound, ratio };
    let mut goals = Vec::new();
    let rclone = speeds.of(Target::Rclone);
    for (target, backup_min, restore_min) in [(Target::Home, 0.95, 0.95), (Target::OtherServer, 0.75, 0.85)] {
        let backup = rclone.backup.div_duration_f64(speeds.of(target).backup);
        let restore = rclone.restore.div_duration_f64(speeds.of(target).restore);
        goals.push(goal(format!("backup speed, {target}"), "rclone", AtLeast(backup_min), backup));
        goals.push(goal(format!("restore speed, {target}"), "rclone", AtLeast(restore_min), restore));
    }
    let cpu = speeds.of(Target::Home).backup_cpu.div_duration_f64(rclone.backup_cpu + speeds.hashing);
    goals.push(goal("the home's CPU time for a backup".into(), "rclone and SHA-256", AtMost(1.0), cpu));
    let first_listing = listings.bursar.after_restart.div_duration_f64(listings.rclone.after_restart);
    let backups = concurrency.backups;
    let succeeded = concurrency.succeeded as f64 / backups as f64;
    let memory = concurrency.peak_memory as f64 / (PEAK_MEBIBYTES_MAX << 20) as f64;
    goals.extend([
        goal("concurrent backups that succeed".into(), &format!("all {backups}"), AtLeast(1.0), succeeded),
        goal("the server's peak memory during them".into(), &format!("{PEAK_MEBIBYTES_MAX} MiB"), AtMost(1.0), memory),
        goal(format!("listing of {} objects", listings.objects), "1 s", AtMost(1.0), listings.bursar.warm.as_secs_f64()),
        goal("first listing after a restart".into(), "rclone", AtMost(0.5), first_listing),
    ]);
    goals
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restic::results::example;

    #[test]
    fn each_goal_counts_against_its_reference() {
        let line = |goal: &Goal| format!("{}: {:.2} {} {} {}", goal.name, goal.ratio, goal.bound, goal.reference, goal.is_met());
        let expected = [
            "backup speed, Bursar at the home: 1.00 ≥ 0.95 rclone true",
            "restore speed, Bursar at the home: 0.75 ≥ 0.95 rclone false",
            "backup speed, Bursar through another server: 0.50 ≥ 0.75 rclone false",
            "restore speed, Bursar through another server: 0.75 ≥ 0.85 rclone false",
            "the home's CPU time for a backup: 0.50 ≤ 1.0 rclone and SHA-256 true",
            "concurrent backups that succeed: 0.99 ≥ 1.0 all 200 false",
            "the server's peak memory during them: 0.25 ≤ 1.0 256 MiB true",
            "listing of 200000 objects: 0.25 ≤ 1.0 1 s true",
            "first listing after a restart: 1.00 ≤ 0.5 rclone false",
        ];
        assert_eq!(evaluate(&example()).iter().map(line).collect::<Vec<_>>(), expected);
    }
}
