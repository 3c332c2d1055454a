//! The bugs that prove that the simulator detects violations. Their code is in `injected-bugs.patch`, so that production code does
//! not contain them. `scripts/injected-bugs` changes the patch, and builds the program with the bugs.

use crate::plan::Feature;

/// The function that injects a bug into this process, in a program with the bugs. The patch changes this line.
pub const INJECT: Option<fn(&'static str)> = None;

/// A bug that can be injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InjectedBug {
    /// The name in the patch and on the command line.
    pub name: &'static str,
    /// The guarantee that the bug breaks.
    pub breaks: &'static str,
}

/// All bugs of the patch.
pub const INJECTED_BUGS: &[InjectedBug] = &[
    bug("no-sync-before-acknowledgement", "acknowledged entries are durable"),
    bug("vote-not-persisted", "a node remembers its vote"),
    bug("votes-twice", "a node grants one vote per term"),
    bug("log-before-vote", "a vote is durable before later log entries"),
    bug("non-atomic-apply", "records and the applied position are written atomically"),
    bug("purge-before-sync", "entries are purged from the log only once the journal is durable"),
    bug("snapshot-with-gap", "a snapshot contains every record"),
    bug("duplicate-request-executed", "a request is executed once"),
    bug("wall-clock-in-decide", "decisions do not depend on the clocks of the nodes"),
    bug("map-order-in-event", "decisions are identical on all nodes"),
    bug("unconfirmed-reads", "only the current leader answers reads"),
    bug("read-before-apply", "a read includes all earlier commits"),
    bug("stream-skips-at-floor", "an event stream has no gaps"),
    bug("partial-decision-published", "a node publishes whole decisions only"),
    bug("position-ahead-of-projection", "a storage server saves only positions that it has reached"),
    bug("no-grace-period-after-election", "a new leader reports no server as offline before the detection window has passed"),
    bug("leader-pause-ignored", "a leader that was paused does not report servers as offline because of the pause"),
    bug("lagging-node-promoted", "a node becomes a voter only after it has caught up"),
    bug("wiped-node-accepted", "a node that has lost its data is rejected"),
    bug("leader-without-election", "a restarted node leads only after an election"),
    bug("reused-key-accepted", "an idempotency key identifies one request"),
    bug("stale-etag-accepted", "If-Match rejects a change of an object that has changed meanwhile"),
    bug("revoked-permission-accepted", "a command is applied only if its actor still has the permission"),
    bug("removed-store-point-kept", "a storage server follows the removal of its store points"),
    bug("removed-peer-kept", "a storage server follows the removal of its peers"),
    bug("removed-server-keeps-running", "a removed storage server stops"),
    bug("partial-acknowledgement", "a rejected request changes nothing"),
    bug("missing-directory-recreated", "the directory of a store point is created once"),
    bug("abandoned-slot-leaked", "the slot of a proposal is released once its outcome is known"),
    bug("position-before-projection", "a storage server saves its projection and its position atomically"),
    bug("two-nodes-upgraded-at-once", "one authority node at a time switches to another version"),
    bug("servers-before-authority", "storage servers are upgraded after the authority nodes"),
    bug("waiting-period-ignored", "an upgrade starts only after the waiting period of the last one"),
    bug("archive-seal-ignored", "a sealed copy accepts no writes with older tickets"),
    bug("archive-copy-not-synced", "a copy is durable before it becomes the home"),
    bug("archive-cleanup-unconfirmed", "a leftover is deleted only after the home has read its objects back"),
    bug("archive-vanished-object-ignored", "an object that has vanished is not taken for a deleted one"),
    bug("archive-restic-wrong-404", "only the home of a repository says that something does not exist"),
    bug("archive-restic-late-deletion", "a deletion ends with its client, and spares a later upload"),
    bug("emergency-unknown-copy-ignored", "the copies that a restored ledger lacks are reported"),
    bug("emergency-merge-skipped", "a diverged copy is merged before it is deleted"),
    bug("emergency-vanished-object-ignored", "the loss of the last copy of an object is reported"),
    bug("user-password-keeps-sessions", "a new password ends the user's other sessions"),
    bug("archive-cleanup-while-home-offline", "a leftover stays while its home is offline"),
    bug("upgrade-excluded-server-gets-events", "a server that has missed an upgrade gets no events"),
    bug("failure-claims-not-done", "a failure says that a change was not made only if that is true"),
    bug("archive-quota-ignored", "a store point accepts no object beyond its quota"),
    bug("archive-restic-quota-ignored", "a repository accepts no backup beyond its quota"),
    bug("user-token-ignores-its-grants", "the grants of a token limit the rights of its user"),
    bug("user-stream-ignores-scope", "an event stream has only the events that its caller may see"),
    bug("notification-resolution-skipped", "the resolution of a sent alert is sent, also if the alert is silenced"),
    bug("upgrade-accepts-old-backup", "a finalization needs a backup from after the installation"),
    bug("archive-restic-stays-sealed", "a repository serves again after its move has failed"),
    bug("archive-restic-append-deletes", "a credential that may only append cannot delete"),
    bug("archive-restic-terms-not-synced", "a revocation that the home has confirmed is durable"),
    bug("retention-deletes-young-events", "events that are younger than the policy's age remain"),
    bug("certificate-ca-retired-early", "the former CA is retired only after all machines have renewed"),
    bug("emergency-keeps-join-tokens", "a restore or a recovery revokes unused join tokens"),
    bug("emergency-recovery-drops-log-tail", "a survivor keeps all entries of its log"),
    bug("site-leader-returns-at-once", "a preferred node gets the leadership only after it was healthy for 15 s"),
    bug("upgrade-confirms-node-on-trial", "an authority node has switched only when its version is permanent"),
    bug("mirror-follows-loss", "a mirror keeps what its source has lost"),
    bug("mirror-wrong-order", "a mirror adds packs before indexes and snapshots, and deletes them last"),
    bug("sequel-code-reused", "a one-time code starts one session"),
    bug("sequel-confirmation-lasts", "the tokens of a user end with the confirmation by the identity provider"),
    bug("sequel-collector-ignores-points", "the objects of a restore point outlast the trash"),
    bug("sequel-lock-ignored", "no command ends a restore point under the lock"),
    bug("sequel-point-ends-by-one-clock", "a restore point ends only when its period is over by the clock of its server, too"),
    bug("archive-restic-trash-expires-at-once", "deleted objects stay in the trash for its delay"),
    bug("archive-restic-collector-ignores-delay", "the files of deleted objects stay for the delay of the trash"),
    bug("archive-restic-rollback-keeps-objects", "a rollback takes away what was added after its time"),
    bug("archive-restic-revocation-ignored", "a revoked credential is refused"),
    bug("archive-restic-large-pack-unreadable", "an acknowledged pack can be read"),
    bug("site-damaged-log-votes", "a node with a damaged end of its log elects no leader that lacks an acknowledged change"),
    bug("user-revoked-token-reads", "a revoked token is refused"),
    bug("user-role-keeps-a-permission", "a permission that a role has lost allows no read"),
    bug("archive-false-damage", "an intact object is not reported as damaged"),
    bug("false-disk-alert", "an alert has a cause"),
    bug("archive-restic-offline-home-hidden", "a device that cannot back up is shown so"),
    bug("sequel-damage-hidden", "a device whose last backup does not restore is shown so"),
    bug("api-reads-local-state", "a read sees every acknowledged change"),
    bug("token-logged", "no log has a secret"),
    bug("maintenance-never-ends", "a maintenance ends on time"),
    bug("site-status-counts-all-voters", "the status claims no more fault tolerance than the cluster has"),
    bug("emergency-clone-accepted", "a copy of a server's data directory is refused"),
    bug("certificate-not-renewed", "a server gets a certificate from the current CA"),
    bug("archive-leftover-kept", "only the home remains after a move"),
    bug("mirror-never-copied", "a mirror catches up with its source"),
    bug("archive-restic-deletion-not-synced", "an acknowledged deletion is durable"),
];

const fn bug(name: &'static str, breaks: &'static str) -> InjectedBug {
    InjectedBug { name, breaks }
}

impl InjectedBug {
    /// Finds a bug by its name, or by a former one.
    pub fn named(name: &str) -> Option<Self> {
        let name = crate::former_names::current_bug_name(name);
        INJECTED_BUGS.iter().copied().find(|bug| bug.name == name)
    }

    /// The feature that a plan needs to detect it, if the beginning of its name says so.
    pub fn feature(self) -> Option<Feature> {
        const PREFIXES: [(&str, Feature); 11] = [
            ("archive-restic-", Feature::Repositories),
            ("archive-", Feature::Archives),
            ("certificate-", Feature::Certificates),
            ("emergency-", Feature::Emergencies),
            ("mirror-", Feature::Mirrors),
            ("notification-", Feature::Notifications),
            ("retention-", Feature::Retention),
            ("sequel-", Feature::Sequels),
            ("site-", Feature::Sites),
            ("upgrade-", Feature::Upgrades),
            ("user-", Feature::Users),
        ];
        PREFIXES.into_iter().find_map(|(prefix, feature)| self.name.starts_with(prefix).then_some(feature))
    }

    /// Reports whether only plans with archives can detect it.
    pub fn needs_archives(self) -> bool {
        self.name.starts_with("archive-")
    }

    /// Reports whether only plans with emergencies can detect it.
    pub fn needs_emergencies(self) -> bool {
        self.name.starts_with("emergency-")
    }
}
