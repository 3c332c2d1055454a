//! The operator who moves archives, and drains store points and servers.

use bursar_wire::archives::{Archive, SetArchivePolicy};
use bursar_wire::client::ClientError;
use bursar_wire::destinations::{EditBalancing, EditDestination};
use bursar_wire::drains::{Drain, DrainState, StartDrain};
use bursar_wire::moves::{CreateMove, Move};
use bursar_wire::servers::Server;
use bursar_wire::store_points::{EditStorePoint, StorePoint};

use super::{OFFSITE, OperationOutcome, Worker, path_of};
use crate::plan::Knobs;

/// The destination of the archives of devices.
pub(crate) const DESTINATION: u64 = 1;
/// A move takes a few seconds, so that devices write and faults occur meanwhile.
const RATE_BYTES_PER_SECOND: u64 = 128 << 10;
const VARIANCE_PERCENT: u8 = 10;
/// Some faults outlast the timeout, and others do not.
const POLICY: SetArchivePolicy =
    SetArchivePolicy { cold_days: 365, expired_days: 20, cleanup_delay_seconds: 2, move_timeout_seconds: 5 };

impl Worker {
    /// Like [`configure_archives_with`](Self::configure_archives_with), with the usual quota.
    pub async fn configure_archives(&mut self, store_points: u64) -> Result<(), String> {
        self.configure_archives_with(store_points, Knobs::usual_quota_bytes()).await
    }

    /// Sets the policy and the balancing of the destinations, and the quotas of this many store points.
    pub async fn configure_archives_with(&mut self, store_points: u64, quota_bytes: u64) -> Result<(), String> {
        let balancing = EditBalancing {
            allowed_variance_percent: Some(VARIANCE_PERCENT),
            rate_bytes_per_second: Some(Some(RATE_BYTES_PER_SECOND)),
            ..EditBalancing::default()
        };
        let (paths, edit) = (self.destination_paths(), EditDestination { balancing, ..EditDestination::default() });
        let quota = EditStorePoint { quota_bytes: Some(Some(quota_bytes)), ..EditStorePoint::default() };
        let client = self.client.clone();
        let configured = async {
            for path in &paths {
                client.put(&format!("{path}/archive-policy"), &POLICY, self.next_change()).await?;
            }
            for id in 1..=store_points {
                client.patch(&format!("store-points/{id}"), &quota, self.next_change()).await?;
            }
            for path in &paths {
                client.patch(path, &edit, self.next_change()).await?;
            }
            Ok(())
        };
        configured.await.map_err(|error: ClientError| error.to_string())
    }

    /// Those of the destinations that have storage servers.
    pub(super) fn destination_paths(&self) -> Vec<String> {
        [DESTINATION].into_iter().chain(self.has_mirrors().then_some(OFFSITE)).map(path_of).collect()
    }

    fn has_mirrors(&self) -> bool {
        self.shared.backups().has_mirrors
    }

    async fn is_offsite(&self, store_point: u64) -> Result<bool, OperationOutcome> {
        let found = self.list::<StorePoint>("store-points", &format!("id={store_point}")).await.map_err(OperationOutcome::of)?;
        let servers = self.list::<Server>("servers", &format!("destination={OFFSITE}")).await.map_err(OperationOutcome::of)?;
        Ok(servers.items.iter().any(|server| found.items.iter().any(|row| row.server == server.id)))
    }

    pub(super) async fn move_archive(&mut self, to: u64) -> Result<(), OperationOutcome> {
        let filter = if self.has_mirrors() && self.is_offsite(to).await? { "is_mirror=true" } else { "state=active" };
        let mut archives = self.list::<Archive>("archives", filter).await.map_err(OperationOutcome::of)?.items;
        archives.retain(|archive| archive.home.store_point != to);
        let turn = self.writes_sent.checked_rem(archives.len() as u64).ok_or(OperationOutcome::Skipped)?;
        let body = CreateMove { archive: archives[usize::try_from(turn).expect("few")].id, to };
        self.send_write(async |client, change| client.post("moves", &body, change).await).await.into_result()
    }

    pub(super) async fn cancel_move(&mut self) -> Result<(), OperationOutcome> {
        let moves = self.list::<Move>("moves", "active=true").await.map_err(OperationOutcome::of)?.items;
        self.cancel("moves", moves.last().map(|row| row.id)).await
    }

    pub(super) async fn drain(&mut self, store_point: Option<u64>, server: Option<u64>) -> OperationOutcome {
        let body = StartDrain { store_point, server, ..StartDrain::default() };
        self.send_write(async |client, change| client.post("drains", &body, change).await).await
    }

    /// Names the next store point as the successor of one that drains.
    pub(super) async fn name_successor(&mut self, store_point: u64) -> OperationOutcome {
        let body =
            StartDrain { store_point: Some(store_point), successor_store_point: Some(store_point + 1), ..StartDrain::default() };
        self.send_write(async |client, change| client.post("drains", &body, change).await).await
    }

    /// A finished drain cannot be cancelled, so its source is activated.
    pub(super) async fn cancel_drain(&mut self) -> Result<(), OperationOutcome> {
        let filter = if self.has_mirrors() { String::new() } else { format!("destination={DESTINATION}") };
        let drains = self.list::<Drain>("drains", &filter).await.map_err(OperationOutcome::of)?;
        let newest = drains.items.iter().rfind(|drain| drain.state != DrainState::Cancelled).ok_or(OperationOutcome::Skipped)?;
        if newest.state == DrainState::Running {
            return self.cancel("drains", Some(newest.id)).await;
        }
        let collection = if newest.source.kind == "server" { "servers" } else { "store-points" };
        self.act(&format!("{collection}/{}/activate", newest.source.id)).await
    }

    async fn cancel(&mut self, collection: &str, id: Option<u64>) -> Result<(), OperationOutcome> {
        self.act(&format!("{collection}/{}/cancel", id.ok_or(OperationOutcome::Skipped)?)).await
    }
}
