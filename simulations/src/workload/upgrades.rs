//! The operator who adds releases, and upgrades the fleet to them.

use std::collections::BTreeSet;
use std::time::Duration;

use bursar_wire::client::ClientError;
use bursar_wire::page::Page;
use bursar_wire::query::{ListQuery, ReadQuery};
use bursar_wire::release_keys::AddReleaseKey;
use bursar_wire::releases::SignedManifest;
use bursar_wire::upgrades::{AcceptCheck, ExcludeServer, Plan, PlanUpgrade, StartOptions, StartUpgrade, Upgrade, UpgradeSummary};
use serde::Serialize;
use serde_json::json;
use tokio::time::sleep;

use super::{OperationOutcome, Worker};
use crate::system::releases::{self, NewRelease, Publisher};

/// The number of attempts to start an upgrade, and the delay between them.
const STARTS_MAX: u32 = 5;
const START_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The problem codes after which another attempt may succeed: the machines have changed since the plan, or the node does not have
/// the file of the release yet.
const RETRIED: [&str; 2] = ["plan_stale", "upgrade_blocked"];
/// The check that fails during the waiting period after an upgrade.
const WAITING_PERIOD: &str = "waiting_period";
/// The checks that are accepted during an upgrade, by whether the subject of the operation is odd.
const ACCEPTED: [&str; 2] = ["nodes_respond", "server_online"];
/// Every second release is finalized automatically, after this time.
const FINALIZED_AFTER_S: u64 = 5;

impl Worker {
    /// Trusts the key of the publisher, adds a release, and uploads its file to one of the nodes. Whatever was done before is
    /// refused, and counts as done.
    pub(super) async fn add_release(&mut self, number: u32) -> OperationOutcome {
        let NewRelease { manifest, signature, file_name, file } =
            self.publisher.get_or_insert_with(Publisher::new).release(number);
        let key = AddReleaseKey { name: self.next_name(), public_key: signature.public_key };
        let trusted = self.send_write(async |client, change| client.post("release-keys", &key, change).await).await;
        if !is_done(&trusted, "already_issued") {
            return trusted;
        }
        let signed = SignedManifest { manifest, signature: signature.text };
        let added = self.send_write(async |client, change| client.post("releases", &signed, change).await).await;
        if !is_done(&added, "name_taken") {
            return added;
        }
        let (path, bytes) = (format!("releases/{}/files/{file_name}", releases::version(number)), file.len() as u64);
        match self.client.put_part(&path, file, 0, bytes).await {
            // The node has the file already.
            Err(ClientError::Problem { problem, .. }) if problem.stored_bytes == Some(bytes) => OperationOutcome::Done,
            uploaded => uploaded.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done),
        }
    }

    pub(super) async fn start_upgrade(&mut self, release: u32) -> OperationOutcome {
        // Machines that lack it need it after an abort.
        self.add_release(self.shared.first_release).await;
        let mut outcome = OperationOutcome::Skipped;
        for _ in 0..STARTS_MAX {
            outcome = self.add_release(release).await;
            if outcome == OperationOutcome::Done {
                outcome = self.plan_and_start(release, &[]).await;
            }
            match &outcome {
                OperationOutcome::Refused(code) if RETRIED.contains(&code.as_str()) => sleep(START_RETRY_DELAY).await,
                _ => break,
            }
        }
        outcome
    }

    /// Tries to start an upgrade during the waiting period after another one, which must be refused.
    pub(super) async fn start_upgrade_early(&mut self, release: u32) -> OperationOutcome {
        match self.add_release(release).await {
            OperationOutcome::Done => self.plan_and_start(release, &[WAITING_PERIOD]).await,
            outcome => outcome,
        }
    }

    pub(super) async fn withdraw_release(&mut self, release: u32) -> OperationOutcome {
        let (path, body) = (format!("releases/{}/withdraw", releases::version(release)), json!({ "reason": self.next_name() }));
        self.send_write(async |client, change| client.post(&path, &body, change).await).await
    }

    /// Plans an upgrade, and starts it. Accepts the checks that fail, except those in `unaccepted`.
    async fn plan_and_start(&mut self, release: u32, unaccepted: &[&str]) -> OperationOutcome {
        let version = releases::version(release).to_string();
        let plan = PlanUpgrade { release: version.clone(), exclude: Vec::new() };
        let Plan { revision, findings, machines, .. } = match self.create_object("upgrades/plan", &plan).await {
            Ok(plan) => plan,
            Err(outcome) => return outcome,
        };
        let acceptable = findings.into_iter().filter(|finding| finding.acceptable).map(|finding| finding.code);
        let checks: BTreeSet<String> = acceptable.filter(|code| !unaccepted.contains(&code.as_str())).collect();
        let reason = self.next_name();
        let servers = machines.iter().filter(|planned| planned.destination.is_some()).count();
        let options = StartOptions {
            // In two rounds, because servers learn of their turn only with their next heartbeat.
            parallel: Some(u32::try_from(servers.div_ceil(2).max(1)).expect("few")),
            finalize_after_seconds: release.is_multiple_of(2).then_some(FINALIZED_AFTER_S),
            ..StartOptions::default()
        };
        let start = StartUpgrade {
            release: version,
            plan_revision: revision,
            options,
            accept: checks.into_iter().map(|check| AcceptCheck { check, reason: reason.clone() }).collect(),
            exclude: Vec::new(),
        };
        self.send_write(async |client, change| client.post("upgrades", &start, change).await).await
    }

    pub(super) async fn exclude_from_upgrade(&mut self, server: u32) -> OperationOutcome {
        let body = ExcludeServer { server: server.into(), reason: self.next_name() };
        self.change_upgrade("exclude", &body).await
    }

    pub(super) async fn accept_upgrade_check(&mut self, subject: u32) -> OperationOutcome {
        let check = ACCEPTED[subject as usize % ACCEPTED.len()].to_owned();
        let body = AcceptCheck { check, reason: self.next_name() };
        self.change_upgrade("accept", &body).await
    }

    /// Pauses, resumes, aborts or finalizes the last upgrade.
    pub(super) async fn control_upgrade(&mut self, action: &str) -> OperationOutcome {
        let path = match self.last_upgrade().await {
            Ok(upgrade) => format!("{upgrade}/{action}"),
            Err(outcome) => return outcome,
        };
        self.send_write(async |client, change| client.act(&path, change).await).await
    }

    /// Does what the last upgrade waits for, if that is something that operators must do.
    pub(super) async fn follow_remedies(&mut self) -> OperationOutcome {
        let path = match self.last_upgrade().await {
            Ok(upgrade) => upgrade,
            Err(outcome) => return outcome,
        };
        let response = self.client.get(&path, &ReadQuery::default()).await;
        self.shared.check_response(&response);
        let upgrade: Upgrade = match response.and_then(|answer| answer.json()) {
            Ok(upgrade) => upgrade,
            Err(error) => return OperationOutcome::of(error),
        };
        let waits_for = |codes: &[&str]| upgrade.waiting_on.iter().any(|wait| codes.contains(&wait.code.as_str()));
        if waits_for(&["paused", "machine_failed"]) {
            // A fault may have kept the cluster from getting the release to which a machine must return.
            if let Some(former) = releases::number_of(&upgrade.summary.former_version).filter(|_| waits_for(&["machine_failed"]))
            {
                self.add_release(former).await;
            }
            self.control_upgrade("resume").await
        } else if waits_for(&["destination_at_risk"]) {
            let body = AcceptCheck { check: "ok_to_stop".to_owned(), reason: self.next_name() };
            self.change_upgrade("accept", &body).await
        } else if waits_for(&["finalization"]) {
            self.control_upgrade("finalize").await
        } else {
            OperationOutcome::Skipped
        }
    }

    async fn change_upgrade(&mut self, action: &str, body: &impl Serialize) -> OperationOutcome {
        let path = match self.last_upgrade().await {
            Ok(upgrade) => format!("{upgrade}/{action}"),
            Err(outcome) => return outcome,
        };
        let change = self.next_change();
        let response = self.client.post(&path, body, change).await;
        self.outcome_of(response)
    }

    /// The path of the last upgrade.
    async fn last_upgrade(&self) -> Result<String, OperationOutcome> {
        let query = ListQuery { limit: Some(1), sort: Some("-id".to_owned()), ..ListQuery::default() };
        let response = self.client.get("upgrades", &query).await;
        self.shared.check_response(&response);
        let page: Page<UpgradeSummary> = response.and_then(|answer| answer.json()).map_err(OperationOutcome::of)?;
        page.items.first().map(|upgrade| format!("upgrades/{}", upgrade.id)).ok_or(OperationOutcome::Skipped)
    }
}

/// Reports whether a request was carried out, or was refused with the code for one that was carried out before.
fn is_done(outcome: &OperationOutcome, done_before: &str) -> bool {
    match outcome {
        OperationOutcome::Done => true,
        OperationOutcome::Refused(code) => code == done_before,
        OperationOutcome::Unknown(_) | OperationOutcome::Skipped => false,
    }
}
