//! Sequels with machines that must not become members, and with their programs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bursar_domain::Level;
use bursar_domain::cluster::installed::candidate;
use bursar_domain::upgrade::{Machine, version_of};
use bursar_net::MasterLicenseKey;
use bursar_wire::Secret;
use bursar_wire::client::Change;
use bursar_wire::cluster::IssuedInvitation;
use bursar_wire::operations::Operation;
use serde_json::json;

use super::{Attempt, NO_TARGET, Operator, list};
use crate::system::releases;

const ADD_SERVER: &str = "destinations/1/servers";
/// A release that no authority node runs.
const FUTURE_RELEASE: u32 = 9;
/// Longer than a connection string is valid.
const TWO_DAYS_MS: i64 = 48 * 3_600 * 1_000;
/// About as many syncs as a machine needs to join.
const JOIN_SYNCS: u64 = 24;

impl Operator<'_> {
    /// A connection string works once, for a day, and only in its cluster. A later one replaces it.
    pub(super) async fn add_stray_server(&self) -> Attempt {
        let (simulation, license_key) = (self.simulation, &self.system.license_key);
        let with = |line: &Secret| json!({ "connection_string": line.expose() });
        let add = async |line: &Secret| self.post(ADD_SERVER, with(line)).await;
        for release in [0, FUTURE_RELEASE] {
            let other = self.fleet.spare_server(simulation, license_key, Some(releases::version(release))).await?;
            self.refused(add(&self.fleet.new_connection_string(simulation, &other).await?).await, &["version_differs"])?;
        }

        let server = self.fleet.spare_server(simulation, license_key, None).await?;
        let issue = async || self.fleet.new_connection_string(simulation, &server).await;
        server.host.clock().jump(-TWO_DAYS_MS);
        self.refused(add(&issue().await?).await, &["connection_string_expired"])?;
        server.host.clock().jump(TWO_DAYS_MS);
        let first = issue().await?;
        self.set_license_key(&MasterLicenseKey::parse("BURSAR-ANOTHER-SIMULATED-FLEET")?).await?;
        self.refused(add(&first).await, &["license_foreign"])?;
        self.set_license_key(license_key).await?;
        if let Some(online) = self.server(0) {
            self.refused(self.post(&format!("servers/{}/replace", online.0), with(&first)).await, &["server_not_offline"])?;
        }

        let joining: Operation = add(&first).await?.json()?;
        self.refused(add(&first).await, &["connection_string_used"])?;
        let store_points = format!("servers/{}/store-points", joining.task.object.id);
        self.refused(self.post(&store_points, json!({ "name": "early", "path": "/srv" })).await, &["server_not_online"])?;
        let second = issue().await?;
        self.refused(add(&second).await, &["server_joining"])?;
        server.host.enable(&server.process);
        self.until_field(&format!("operations/{}", joining.id), "/status", "failed").await?;
        server.host.disable(&server.process);

        let joining: Operation = add(&second).await?.json()?;
        self.act(&format!("operations/{}/cancel", joining.id)).await?;
        self.refused(add(&issue().await?).await, &["server_known"])?;
        if self.state().level() >= Level::SEVENTH { self.join_stray_servers().await } else { Ok(()) }
    }

    /// A join token admits one machine of its own kind, also if that loses power meanwhile.
    async fn join_stray_servers(&self) -> Attempt {
        let invited: IssuedInvitation = self.post("server-invitations", json!({ "destination": 1 })).await?.json()?;
        self.fleet.secrets.text("the join token of a spare server", invited.join_token.expose(), &[]);
        let join = async |token: &Secret, power_loss| self.fleet.join_spare_server(self.simulation, token, power_loss).await;
        let as_node = self.fleet.join_spare_node(self.simulation, &invited.join_token).await?;
        self.refused_with(as_node.as_deref(), &["join_token_for_server"])?;
        self.refused_with(join(&self.invite().await?.join_token, None).await?.as_deref(), &["join_token_for_node"])?;

        let power_loss_at_sync = 1 + self.state().revision().0 % JOIN_SYNCS;
        if let Some(code) = join(&invited.join_token, Some(power_loss_at_sync)).await? {
            return Err(format!("a valid join token was refused with {code}").into());
        }
        self.refused_with(join(&invited.join_token, None).await?.as_deref(), &["join_token_used_by_server"])?;
        let running = list::<Operation>(&self.client, "operations", Some("status=running")).await?;
        let joining = running.last().ok_or("no operation adds the server")?;
        self.act(&format!("operations/{}/cancel", joining.id)).await?;
        Ok(())
    }

    async fn set_license_key(&self, key: &MasterLicenseKey) -> Attempt {
        self.client
            .put("cluster/license-key", &json!({ "public_key": STANDARD.encode(key.public_key()) }), Change::default())
            .await?;
        Ok(())
    }

    /// A join token works once, unless it is revoked. A node whose admission is cancelled stays removed.
    pub(super) async fn join_stray_nodes(&self) -> Attempt {
        let join = async |invited: &IssuedInvitation| self.fleet.join_spare_node(self.simulation, &invited.join_token).await;
        let (revoked, used) = (self.invite().await?, self.invite().await?);
        self.client.delete(&format!("cluster/invitations/{}", revoked.id), Change::default()).await?;
        self.refused_with(join(&revoked).await?.as_deref(), &["join_token_unknown"])?;
        if let Some(code) = join(&used).await? {
            return Err(format!("a valid join token was refused with {code}").into());
        }
        self.refused_with(join(&used).await?.as_deref(), &["join_token_used"])?;

        let admission = list::<Operation>(&self.client, "operations", Some("status=running"))
            .await?
            .pop()
            .ok_or("no operation admits the node")?;
        self.act(&format!("operations/{}/cancel", admission.id)).await?;
        let removal = format!("operations/{}", admission.id + 1);
        // The removal can end at once.
        self.refused(self.act(&format!("{removal}/cancel")).await, &["not_cancellable", "operation_ended"])?;
        self.until_field(&format!("cluster/members/{}", admission.task.object.id), "/intent", "removed").await
    }

    pub(super) async fn invite(&self) -> Attempt<IssuedInvitation> {
        let invited: IssuedInvitation = self.post("cluster/members", json!({})).await?.json()?;
        self.fleet.secrets.text("a join token of a sequel", invited.join_token.expose(), &[]);
        Ok(invited)
    }

    /// The ledger learns of the version, and the server keeps running its own.
    pub(super) async fn install_package(&self, choice: u64) -> Attempt {
        let server = self.server(choice).ok_or(NO_TARGET)?;
        let (version, running) = (releases::version(FUTURE_RELEASE), version_of(&self.state(), Machine::Server(server)));
        self.fleet.install_package(server, version.clone());
        self.until("the ledger knows the package", async || {
            Ok(candidate(&self.state(), Machine::Server(server)) == Some(&version))
        })
        .await?;
        let is_kept = version_of(&self.state(), Machine::Server(server)) == running;
        if is_kept { Ok(()) } else { Err(format!("{server} has changed its version without an upgrade").into()) }
    }
}
