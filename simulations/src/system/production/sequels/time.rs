//! The sequel in which days pass.

use std::time::Duration;

use bursar_wire::query::ReadQuery;
use bursar_wire::times::rfc3339;
use bursar_wire::tokens::IssuedToken;
use serde_json::json;

use super::{Attempt, Operator};
use crate::plan::Action;
use crate::plan::clients::{CLUSTER_OPERATOR, UPGRADE_OPERATOR};
use crate::system::fleet::AuthorityNode;
use crate::workload::OperationOutcome;

const DAY_MS: u64 = 24 * 3_600 * 1_000;
/// A single voter distrusts a changed clock for up to ten minutes.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(660);
/// The documented ages at which alerts fire, in days.
const DEVICE_BACKUP_OVERDUE: u32 = 3;
const BACKUP_UNVERIFIED: u32 = 30;
const CA_EXPIRING: u32 = 10 * 365 - 30;
/// Every third installation fails, so these devices include a failure.
const DEVICES: u32 = 4;

impl Operator<'_> {
    /// What has expired is refused, and what is overdue has an alert.
    pub(super) async fn let_days_pass(&self, days: u32) -> Attempt {
        self.check_in_devices().await?;
        let expires_at = rfc3339(self.simulation.now().plus_ms(DAY_MS / 2));
        let issued: IssuedToken = self.post("tokens", json!({ "name": expires_at, "expires_at": expires_at })).await?.json()?;
        let expiring = self.client_with(issued.secret);
        let invited = self.invite().await?;
        self.simulation.advance_clocks(days);
        let new_time = self.simulation.now();
        let has_new_time = |node: &AuthorityNode| node.running().is_some_and(|(_, node)| node.time().ledger >= new_time);
        let all_have_it = async || Ok(self.fleet.authority_nodes.iter().all(has_new_time));
        self.until_within(CONFIRMED_WITHIN, "all nodes accept the new time", all_have_it).await?;
        if days > 0 {
            let response = expiring.get("sites", &ReadQuery::default()).await;
            self.refused(response, &["credential_expired"])?;
            // Retention may have removed it already.
            let refusal = self.fleet.join_spare_node(self.simulation, &invited.join_token).await?;
            self.refused_with(refusal.as_deref(), &["join_token_expired", "join_token_unknown"])?;
        }
        if days > DEVICE_BACKUP_OVERDUE && !self.system.workload().backups().repositories.is_empty() {
            self.until_alert("device_backup_overdue").await?;
        }
        if days > BACKUP_UNVERIFIED && self.simulation.plan.has_backups() {
            self.until_alert("backup_unverified").await?;
        }
        if days > CA_EXPIRING {
            self.until_alert("ca_expiring").await?;
            self.operate(CLUSTER_OPERATOR, Action::RotateCa, 0).await?;
            self.operate(CLUSTER_OPERATOR, Action::RenewCertificates, 0).await?;
        }
        self.check_in_devices().await
    }

    async fn check_in_devices(&self) -> Attempt {
        for device in 1..=DEVICES {
            self.operate(UPGRADE_OPERATOR, Action::CheckInDevice, device).await?;
        }
        Ok(())
    }

    async fn operate(&self, client: u32, action: Action, subject: u32) -> Attempt {
        match self.system.carry_out_special(self.simulation, client, action, subject).await {
            OperationOutcome::Done => Ok(()),
            outcome => Err(format!("the outcome of {action} is {outcome}").into()),
        }
    }
}
