//! Replays plans that once failed. `regressions/NAME.json` was saved or shrunk by `bursar-simulate`, or written for a known bug,
//! so that it fails without the fix.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::program::{simulate, text};

macro_rules! regressions {
    ($($(#[$attribute:meta])* $name:ident: $description:literal,)*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];

        $(#[doc = $description]
        #[test]
        $(#[$attribute])*
        fn $name() {
            passes(stringify!($name));
        })*
    };
}

regressions! {
    truncated_log_is_covered_by_a_checkpoint:
        "A power loss truncated the log of a node, but not its ledger. The node did not start again.",
    paused_server_reports_its_store_points_again:
        "A server was paused for longer than the detection window, and its connection survived. The ledger no longer had \
         the state of its store points.",
    node_survives_a_failed_directory_sync:
        "The sync of a new node's directory failed, and the retry took the existing directory for durable. A power loss \
         deleted the node's data.",
    node_joining_under_load_becomes_a_voter:
        "The log was purged at each checkpoint. A node that joined under load received one snapshot after the other, and \
         never became a voter.",
    leader_grants_a_window_after_regaining_its_majority:
        "A leader without a majority rejected heartbeats. When the majority was back, all servers had been silent for a \
         whole detection window.",
    leader_without_majority_reports_no_server_offline:
        "Servers that were looking for another node were reported offline just after the majority was lost. This was \
         decided once the majority was back.",
    briefly_unconfirmed_leader_reports_no_server_offline:
        "A leader without a majority rejected heartbeats for a quarter of the detection window. A server was reported \
         offline as soon as the majority was back.",
    new_unconfirmed_leader_reports_no_server_offline:
        "A leader was cut off right after its election, and reachable again after more than a detection window. It \
         reported all servers offline, as if it had been confirmed all the time.",
    server_tries_the_next_node_without_waiting:
        "One of five nodes had lost power, and another one was paused. Servers that tried both of them in sequence were \
         reported offline.",
    retried_edit_of_a_removed_object_reports_success:
        "The response to a rename was lost, and the rename was retried after its object had been removed. The response \
         was 404, as if it had never been applied.",
    node_joining_over_a_slow_link_catches_up:
        "An append request contained up to a megabyte, and always timed out on a slow link. A node that joined there \
         never became a voter.",
    distant_node_with_a_small_window_catches_up:
        "The timeout of an append did not grow with the round trip. A node that joined 400 ms away, over a connection with a \
         window of 4 KiB, never became a voter.",
    first_restored_connection_restores_the_other:
        "One connection of a server had found the authority again, while the one for heartbeats still waited for its \
         retry. The server was reported offline.",
    server_finds_the_successors_of_replaced_nodes:
        "Both authority nodes were replaced while a server was paused. The server rejected their successors at the same \
         addresses forever.",
    distant_server_gets_its_order_to_switch:
        "A node relayed a heartbeat to a distant leader, and only then confirmed the server's order to switch. Both together \
         always exceeded the timeout, so the upgrade never ended.",
    request_sent_twice_has_an_unknown_outcome:
        "An idle connection broke after a change was sent on it, and the client sent the change again on a new one. The second \
         response said that nothing was changed, and the client passed that on, although the first request was carried out.",
    deleted_copy_leaves_no_mirror_of_its_inventory:
        "A server lost power just after it had deleted a leftover, and the mirror of its inventory came back. After a restore of \
         the authority, a merge took its objects for lost, and the next backup of restic relied on an index without packs.",
    #[ignore = "slow: runs in make test-full"]
    voter_whose_syncs_fail_adds_no_tolerance:
        "A voter stopped at each sync, started again, and answered heartbeats in between. The status counted it as working.",
    node_on_trial_has_not_switched:
        "The leader confirmed the switch of a node whose version was still on trial. After the finalization, the node lost power \
         for the third time, and returned to its former version.",
    server_leaves_the_feed_of_a_node_without_quorum:
        "The disk of a node hung, and the node kept sending its last position to a server. The server got no events any more.",
    #[ignore = "slow: runs in make test-full"]
    upgrade_of_two_voters_and_a_learner_ends:
        "The checks before an upgrade counted a non-voting member for the fault tolerance. The upgrade then waited forever.",
    truncation_is_durable_before_the_ledger_advances:
        "A former leader applied the entries that replaced the end of its log, and was killed before it had written them. Its \
         ledger contradicted its log, and it never started again.",
    archive_created_after_a_restart_has_a_label:
        "A server created an archive before its first heartbeat had told it the feature level, and wrote no label. After a \
         restore of the authority, nothing named the device of these backups.",
    purged_entries_leave_no_gap_in_a_stream:
        "The leader purged entries that a replication stream still asked for. The stream continued with the next ones.",
    #[ignore = "slow: runs in make test-full"]
    server_fetches_a_damaged_release_elsewhere:
        "The release file of a node was damaged. A server fetched it from that node after each resumption of the upgrade.",
    prune_after_a_restore_keeps_the_packs_of_other_copies:
        "A backup had its packs in one copy and its snapshot in another. After a restore of the authority, a prune in the first \
         copy moved the packs to the trash before a survey had found the second.",
    leftover_refuses_writes_after_its_seal_is_lost:
        "A read-only disk left the seal of a move in the data directory, which was then lost. The leftover accepted a write with \
         an old ticket.",
    damage_in_the_trash_of_a_mirror_expires:
        "An object in the trash of a mirror was damaged, and its source no longer had it. The simulated operator never accepted \
         the mass deletion that held this trash, so the leftover of a move stayed.",
    deleted_object_that_returns_damaged_keeps_a_leftover:
        "The mirroring was stopped before two deletions had reached a mirror in which these objects were damaged. They came \
         back as damage, and `moves-finish` demanded that the leftover of this damaged archive be deleted.",
    #[ignore = "slow: runs in make test-full"]
    prune_deletes_nothing_after_a_merge_and_a_move:
        "A home took a snapshot back from its mirror during a prune, and then moved. The new home did not know of the merge, \
         and let the prune delete the snapshot's packs.",
    #[ignore = "slow: runs in make test-full"]
    unfinished_copy_is_merged_once_its_archive_is_created:
        "A restored ledger had lost the creation of an archive and the start of its move. The unfinished copy was found before \
         the creation was reported again, and stayed unknown.",
    #[ignore = "slow: runs in make test-full"]
    restarted_node_accepts_a_user_who_was_just_confirmed:
        "A user signed in again. A node that had just restarted refused the user's token from its old state.",
    #[ignore = "slow: runs in make test-full"]
    node_that_awaits_a_snapshot_refuses_no_confirmed_user:
        "A user signed in again. A distant node could not catch up in time, and refused the user's token from its old state.",
    mirror_repeats_a_deletion_whose_sync_has_failed:
        "A mirror removed the file of a deleted object, and the sync failed. The file stayed on the disk, where no process saw it.",
    delayed_rollback_succeeds_after_its_retry_was_refused:
        "A rollback was refused because ledger time was behind. An earlier attempt arrived later and succeeded, and \
         `snapshots-intact` reported the snapshots in the trash as lost.",
    #[ignore = "slow: runs in make test-full"]
    record_that_expires_right_after_a_time_step_is_checked:
        "Years passed at once. A record still got the old time, and retention deleted it between two checks. \
         `identical-journals` reported a broken hash chain.",
    recovered_node_applies_an_old_offline_report:
        "The log of a recovered node had a correct report that a server was offline. `no-false-alarm` checked it a second \
         time, when the fault was no longer recent.",
    #[ignore = "slow: runs in make test-full"]
    record_that_expires_right_after_a_clock_correction_is_checked:
        "Most clocks were a minute behind. When they were corrected, retention deleted a new record between two checks.",
    #[ignore = "slow: runs in make test-full"]
    object_with_a_damaged_header_is_repaired_after_a_rollback:
        "A deletion renamed a file with a damaged header, and the inventory lost its hash. After a rollback, the only intact \
         copy stayed in the trash of the mirror. Later in this plan, a home takes back the trash of a mirror that had lagged, \
         and `snapshots-intact` blamed an earlier rollback for a snapshot in it.",
    leftover_whose_only_file_has_vanished_is_empty:
        "A fault removed the only file of a copy without a sync. `cleanup-confirmed` still counted that file, and required the \
         home to confirm the deletion of the empty leftover.",
    #[ignore = "slow: runs in make test-full"]
    release_that_a_recovery_has_lost_is_uploaded_again:
        "The survivor of a recovery had a damaged release file. The simulated operator did not upload it again, so the upgrade \
         never ended.",
    record_that_expires_at_a_recovery_is_checked:
        "A recovered node deleted its last old record as it started, and `history-preserved` looked for that record.",
    deletion_on_full_disks_does_not_return:
        "Both disks of a home were full. It acknowledged deletions that it could not record, and after a restart it took the \
         objects back from its mirror.",
    #[ignore = "slow: runs in make test-full"]
    snapshots_that_a_loss_has_spoilt_are_a_mass_deletion:
        "A prune deleted all snapshots after the loss of a pack. The model had dropped them, so `protection-is-true` knew no deletion.",
}

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulator/regressions")
}

fn passes(name: &str) {
    let plan = directory().join(format!("{name}.json"));
    let replayed = simulate(&["replay", text(&plan)]);
    assert!(replayed.succeeded, "{}", replayed.error);
}

#[test]
fn every_plan_has_a_test() {
    let files = fs::read_dir(directory()).unwrap().map(|file| file.unwrap().path());
    let plans: BTreeSet<String> = files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    assert_eq!(plans, NAMES.iter().map(|name| (*name).to_owned()).collect());
}
