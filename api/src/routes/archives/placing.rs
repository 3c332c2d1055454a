//! Places archives: this node chooses the store point, and the ledger checks the choice.

use std::time::Duration;

use bursar_domain::{
    ArchiveGuid, ArchiveId, Command, DestinationId, DeviceId, ObjectRef, Outcome, Rejection, State, StorePointId,
    archive::{self, Status},
    plan::placement::{self, Placement},
};
use tokio::time::{Instant, timeout};

use crate::{
    api::Service,
    auth::visibility::{can_see, is_foreign_device},
    http::failure::Failure,
    write::{
        mutation::Call,
        mutation_handler::{MutationResult, OutcomeSource},
    },
};

/// How often a store point is chosen, if each one becomes unsuitable before the decision.
pub(super) const PLACEMENT_ATTEMPTS: usize = 4;
/// How long a request waits for the storage server.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// Places the archive of a device unless it has one, and waits for its creation. The state of the result is linearizable.
    ///
    /// A retry is recognized by its request and not by its command, so it may have another GUID and store point.
    pub(super) async fn place_archive(
        &self,
        call: Call,
        device: DeviceId,
        destination: DestinationId,
    ) -> Result<MutationResult, Failure> {
        self.refuse_foreign_device(&call, device).await?;
        let command = |Placement { store_point, reasons }| -> Command {
            let (guid, ticket_key) = (ArchiveGuid(self.entropy.array()), self.ticket_signer().public_key());
            archive::Command::Place { device, destination, guid, store_point, reasons, ticket_key }.into()
        };
        let result = self.submit_with_placement(&call, destination, command).await?;
        let is_creating = |state: &State, id| state.archives().get(id).is_some_and(|row| row.status == Status::Creating);
        Ok(self.wait_for_server(result, &call, is_creating).await)
    }

    /// A device of another site does not exist for the client.
    pub(super) async fn refuse_foreign_device(&self, call: &Call, device: DeviceId) -> Result<(), Failure> {
        if can_see(call.actor, device.into(), &self.authority.latest()) {
            return Ok(());
        }
        let state = self.read_for_change(call.deadline).await?;
        if is_foreign_device(call.actor, device, &state) { Err(Failure::not_found(device.into(), &state)) } else { Ok(()) }
    }

    /// Submits a command that places an archive if it needs one, or runs it as a dry run.
    pub(super) async fn submit_with_placement(
        &self,
        call: &Call,
        destination: DestinationId,
        command: impl Fn(Placement) -> Command,
    ) -> Result<MutationResult, Failure> {
        // The store point is checked last. A dry run with none answers retries, invalid requests and requests for an existing
        // archive, which must neither fill the log nor fail because the destination is full.
        let nowhere = || Placement { store_point: StorePointId(0), reasons: Vec::new() };
        let mut result = self.submit_or_dry_run(Call { dry_run: true, ..call.clone() }, command(nowhere())).await?;
        let has_events = matches!(&result.source, OutcomeSource::Predicted { records, .. } if !records.is_empty());
        if result.outcome.is_ok() && has_events && !call.dry_run {
            drop(result);
            result = self.submit_or_dry_run(call.clone(), command(nowhere())).await?;
        }
        for _ in 0..PLACEMENT_ATTEMPTS {
            if !rejects_store_point(&result.outcome) {
                break;
            }
            let state = result.state;
            let placement = match placement::choose(&state, destination) {
                Ok(placement) => placement,
                Err(rejection) => {
                    return Ok(MutationResult { outcome: Err(rejection), source: result.source, state, actor: call.actor });
                }
            };
            // An old version would keep the memory of all that changes while this request waits.
            drop(state);
            result = self.submit_or_dry_run(call.clone(), command(placement)).await?;
        }
        Ok(result)
    }

    /// Waits a moment while a storage server has yet to carry out the change of an archive. The result gets the state after that.
    pub(crate) async fn wait_for_server(
        &self,
        result: MutationResult,
        call: &Call,
        is_pending: impl Fn(&State, ArchiveId) -> bool,
    ) -> MutationResult {
        let (&Ok(reply), false) = (&result.outcome, call.dry_run) else { return result };
        drop(result);
        let (archive, mut revisions) = (ArchiveId(reply.object.number()), self.authority.revisions());
        let done = async { while is_pending(&self.authority.latest(), archive) && revisions.changed().await.is_ok() {} };
        // The response must reach the client before its timeout.
        let wait = SERVER_TIMEOUT.min(call.deadline.saturating_duration_since(Instant::now()) * 3 / 4);
        tokio::select! {
            biased;
            _ = timeout(wait, done) => {}
            () = self.shutdown.requested() => {}
        }
        MutationResult { outcome: Ok(reply), source: OutcomeSource::Decided, state: self.authority.latest(), actor: call.actor }
    }
}

pub(super) const fn rejects_store_point(outcome: &Outcome) -> bool {
    matches!(outcome, Err(Rejection::StorePointUnsuitable { .. } | Rejection::NotFound { object: ObjectRef::StorePoint(_) }))
}
