//! Faults that change the members of the cluster: authority nodes that join late, leave, or lose their data, and how operators
//! handle them.

use std::time::Duration;

use bursar_storage::engine::Engine;
use bursar_wire::client::{Change, Client};
use bursar_wire::cluster::{InviteMember, IssuedInvitation, Member, MemberIntent};
use bursar_wire::invitation::Invitation;
use bursar_wire::query::ReadQuery;
use tokio::time::{sleep, timeout};

use super::authority_nodes::Initialisation;
use super::servers::STOP_DELAY;
use super::{AuthorityNode, Fleet, ProcessLocation, SetUpError, checked, lock, until, until_repaired};
use crate::checks::invariants::InvariantViolation;
use crate::faults::nemesis::DueFault;
use crate::plan::{FaultKind, Loss};
use crate::simulation::Simulation;

/// A node that never catches up with the writes also makes progress.
const CATCH_UP_STEPS_MAX: u32 = 3;
/// Some client writes within this time, unless other faults prevent that.
const BARE_MAJORITY_FOR: Duration = Duration::from_secs(5);
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Fleet {
    /// Adds a node that is not a member, and returns when it has joined. Retries every step that fails.
    pub(super) async fn add_node(&self, client: &Client, node: &AuthorityNode) -> Result<(), SetUpError> {
        let former = node.id();
        let invite = match node.votes {
            true => InviteMember::default(),
            false => {
                InviteMember { non_voting: Some(true), name: Some(node.location.process.clone()), ..InviteMember::default() }
            }
        };
        let invited = until("a node is invited", async || client.post("cluster/members", &invite, Change::default()).await.ok());
        let invited: IssuedInvitation = checked("inviting a node", invited.await?.json())?;
        let token = invited.join_token.expose();
        let invitation: Invitation = token.parse().expect("the API issues valid join tokens");
        self.secrets.text(format_args!("a join token for {}", node.location.process), token, &[]);
        self.secrets.text(format_args!("the secret of a join token for {}", node.location.process), &invitation.secret, &[]);
        node.invitation.send_replace(Some(invitation));
        lock(&node.lifecycle).lost = None;
        node.location.host.enable(&node.location.process);
        let id = until("a node has joined", async || Some(node.id()).filter(|id| *id != former)).await?;
        let votes = async || (member(client, id).await?.intent == MemberIntent::Voting).then_some(());
        let progress =
            || node.running().map(|(_, running)| (running.latest().revision(), running.counters().snapshot_records_received));
        // Over a slow link, a long history takes more than one step.
        let mut steps = 1;
        loop {
            let before = progress();
            match until("a node is a voter", votes).await {
                Err(_) if progress() > before && steps < CATCH_UP_STEPS_MAX => steps += 1,
                joined => return joined,
            }
        }
    }

    /// Adds a node for the first time, unless it is a member already.
    ///
    /// # Errors
    /// If it does not join.
    pub async fn join_late(&self, client: &Client, process: &str, due_fault: &mut DueFault<'_>) -> Result<(), SetUpError> {
        let node = self.node_of(process);
        let _guard = self.membership_change.lock().await;
        if node.id() > 0 {
            return Ok(());
        }
        due_fault.record_injection();
        self.add_node(client, node).await
    }

    /// Makes an authority node lose data, and runs it with the rest for `duration`. Then removes it from the cluster, erases
    /// the rest, and adds it again with a new id. Does nothing if the plan's duration has passed while another node was being
    /// replaced, or if the node is no member yet.
    ///
    /// # Errors
    /// If it does not become a voter again, or continued as if nothing was lost.
    pub async fn lose_data(
        &self,
        simulation: &Simulation,
        client: &Client,
        process: &str,
        loss: Loss,
        duration: Duration,
        due_fault: &mut DueFault<'_>,
    ) -> Result<(), InvariantViolation> {
        let node = self.node_of(process);
        let (host, root) = (&node.location.host, node.location.root());
        let _guard = self.membership_change.lock().await;
        if simulation.elapsed() >= simulation.plan.duration() || node.id() == 0 {
            return Ok(());
        }
        let active_fault = simulation.fault_log.begin(&FaultKind::NodeDataLoss { process: process.to_owned(), loss });
        lock(&node.lifecycle).lost = Some(loss);
        host.disable(process);
        sleep(STOP_DELAY).await;
        let starts = {
            let mut lifecycle = lock(&node.lifecycle);
            lifecycle.node = None;
            lifecycle.starts
        };
        let lost = match loss {
            Loss::Everything => {
                host.disks().erase(&root);
                "everything".to_owned()
            }
            Loss::Stores => {
                host.disks().erase_stores(&root);
                "its stores".to_owned()
            }
            Loss::AllButKeys => {
                host.disks().erase(&root);
                self.restore_keys(node);
                "all but its keys".to_owned()
            }
            Loss::Bit { place, bit } => host.disks().flip_stored_bit(&root, place, bit).unwrap_or_default(),
        };
        if !lost.is_empty() {
            due_fault.record_injection();
        }
        simulation.trace.record("fault", format_args!("{process} lost {lost}"));
        // An operator tries to start it anyway, possibly with its original invitation.
        host.enable(process);
        sleep(duration).await;
        self.erase(node).await;
        // The next node has lost nothing, and must not end by itself.
        drop(active_fault);
        // The flipped bit may never be read. A node that has only its keys may start: `ReusedIds` checks that it is rejected.
        let may_start = matches!(loss, Loss::Bit { .. } | Loss::AllButKeys);
        if lock(&node.lifecycle).starts > starts && !may_start {
            return Err(InvariantViolation::new(
                "no-node-id-reuse",
                format_args!("{process} lost {lost}, and continued as node {}", node.id()),
            ));
        }
        let not_repaired = |error: SetUpError| InvariantViolation::new("repair", format_args!("{process} lost {lost}: {error}"));
        self.remove(simulation, client, node.id()).await.map_err(not_repaired)?;
        self.add_node(client, node).await.map_err(not_repaired)
    }

    /// Kills an authority node for `duration`, and damages the last write to its log. Returns when the node has repaired it: if two
    /// nodes lost the same write, it could be lost for good. Does nothing in the same cases as [`lose_data`](Self::lose_data).
    /// For [`FaultKind::DamagedLogOfMajority`], the node runs meanwhile, and the other nodes with its write are down.
    ///
    /// # Errors
    /// If the node does not repair its log.
    pub async fn damage_log_tail(
        &self,
        simulation: &Simulation,
        client: &Client,
        process: &str,
        duration: Duration,
        due_fault: &mut DueFault<'_>,
    ) -> Result<(), SetUpError> {
        let node = self.node_of(process);
        let host = &node.location.host;
        let log = || host.disks().store(&node.location.root().join("log")).expect("a member has a log");
        let _guard = self.membership_change.lock().await;
        if simulation.elapsed() >= simulation.plan.duration() || node.id() == 0 {
            return Ok(());
        }
        let _active_fault = simulation.fault_log.begin(&due_fault.fault.kind);
        let is_aimed = matches!(due_fault.fault.kind, FaultKind::DamagedLogOfMajority { .. });
        let mut stop_and_damage = async || {
            host.disable(process);
            sleep(STOP_DELAY).await;
            lock(&node.lifecycle).has_damaged_log = true;
            log().damage_last_write();
            due_fault.record_injection();
        };
        if is_aimed {
            let others = self.other_voters(node);
            let (without_write, with_write) = others.split_at(others.len() / 2);
            disable_all(without_write);
            let _unless_there_is_no_quorum = timeout(BARE_MAJORITY_FOR, self.until_new_commit(node)).await;
            stop_and_damage().await;
            disable_all(with_write);
            enable_all(without_write);
            host.enable(process);
            sleep(duration).await;
            enable_all(with_write);
        } else {
            stop_and_damage().await;
            sleep(duration).await;
            host.enable(process);
        }
        let repaired = until("a node has repaired its log", async || (!log().needs_repair()).then_some(())).await;
        let removes = |kind: &FaultKind| matches!(kind, FaultKind::NodeDataLoss { .. } | FaultKind::RetiredNode { .. });
        match repaired {
            // Its log may still name a voter that was removed. Operators then follow the remedy in the status.
            Err(_) if simulation.fault_log.occurred(u64::from(u32::MAX), removes) => {
                self.erase(node).await;
                self.remove(simulation, client, node.id()).await?;
                self.add_node(client, node).await?;
            }
            repaired => repaired?,
        }
        lock(&node.lifecycle).has_damaged_log = false;
        Ok(())
    }

    /// Returns when the node has applied a change that was not in flight at the call, and no node has applied a later one. The last
    /// write to its log is then most likely an acknowledged one.
    async fn until_new_commit(&self, node: &AuthorityNode) {
        let revision_of = |node: &AuthorityNode| node.running().map(|(_, running)| running.latest().revision());
        let newest = || self.authority_nodes.iter().filter_map(revision_of).max();
        sleep(STOP_DELAY).await;
        let before = newest();
        while newest() <= before || revision_of(node) < newest() {
            sleep(COMMIT_POLL_INTERVAL).await;
        }
    }

    /// The voters that have joined, except for one. The leader is the last of them.
    fn other_voters(&self, except: &AuthorityNode) -> Vec<&ProcessLocation> {
        let mut voters =
            Vec::from_iter(self.authority_nodes.iter().filter(|node| node.votes && ![0, except.id()].contains(&node.id())));
        voters.sort_by_key(|node| self.leader().is_some_and(|leader| leader.id() == node.id()));
        voters.into_iter().map(|node| &node.location).collect()
    }

    /// Removes an authority node from the cluster while it runs, and waits for `duration`: it must end, and stay down after
    /// restarts. Then erases its data, and adds it again with a new id. Does nothing if the plan's duration has passed while
    /// another node was being replaced, or if the node is no member yet.
    ///
    /// # Errors
    /// If it does not become a voter again.
    pub async fn retire(
        &self,
        simulation: &Simulation,
        client: &Client,
        process: &str,
        duration: Duration,
        due_fault: &mut DueFault<'_>,
    ) -> Result<(), SetUpError> {
        let node = self.node_of(process);
        let _guard = self.membership_change.lock().await;
        if simulation.elapsed() >= simulation.plan.duration() || node.id() == 0 {
            return Ok(());
        }
        due_fault.record_injection();
        let active_fault = simulation.fault_log.begin(&due_fault.fault.kind);
        self.remove(simulation, client, node.id()).await?;
        sleep(duration).await;
        self.erase(node).await;
        drop(active_fault);
        self.add_node(client, node).await
    }

    /// Stops the process of a node and erases all its data. The new node joins once it is invited.
    pub(super) async fn erase(&self, node: &AuthorityNode) {
        let location = &node.location;
        node.stop_for_good();
        sleep(STOP_DELAY).await;
        lock(&node.lifecycle).node = None;
        location.host.disks().erase(&location.root());
        node.invitation.send_replace(None);
    }

    /// Makes a node start from the backup of its keys, with the current addresses of the other members.
    fn restore_keys(&self, node: &AuthorityNode) {
        let running = self.authority_nodes.iter().filter_map(|other| other.running()).map(|(_, other)| other.latest());
        let newest = running.max_by_key(|state| state.revision()).unwrap_or_default();
        let mut lifecycle = lock(&node.lifecycle);
        let backup = lifecycle.backup.clone().expect("a node that is a member has started");
        let members = backup.others_in(&newest);
        lifecycle.initialisation = Initialisation::Restore(backup, members);
    }

    /// Removes a member, and returns when it has left.
    async fn remove(&self, simulation: &Simulation, client: &Client, id: u64) -> Result<(), SetUpError> {
        until_repaired(simulation, "a node is removed", async || match member(client, id).await?.intent {
            MemberIntent::Removed => Some(()),
            MemberIntent::Leaving => None,
            MemberIntent::Joining | MemberIntent::Voting => {
                // The next poll shows the result.
                let _ = client.delete(&path_of(id), Change::default()).await;
                None
            }
        })
        .await
    }

    pub(super) fn node_of(&self, process: &str) -> &AuthorityNode {
        let found = self.authority_nodes.iter().find(|node| node.location.process == process);
        found.expect("the plan contains the authority node")
    }
}

fn disable_all(nodes: &[&ProcessLocation]) {
    for node in nodes {
        node.host.disable(&node.process);
    }
}

fn enable_all(nodes: &[&ProcessLocation]) {
    for node in nodes {
        node.host.enable(&node.process);
    }
}

async fn member(client: &Client, id: u64) -> Option<Member> {
    client.get(&path_of(id), &ReadQuery::default()).await.ok()?.json().ok()
}

pub(super) fn path_of(id: u64) -> String {
    format!("cluster/members/{id}")
}
