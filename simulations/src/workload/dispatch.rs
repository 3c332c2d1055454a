//! Which code carries out which action.

use std::time::Duration;

use super::{OperationOutcome, Worker, permissions};
use crate::checks::history::ReadConsistency;
use crate::plan::{Action, Operation};

impl Worker {
    /// Carries out an operation and records the responses.
    pub async fn carry_out(&mut self, Operation { action, subject, .. }: Operation) -> OperationOutcome {
        let known = self.shared.objects().get(&subject).copied();
        match (action, known) {
            (Action::Create, _) => self.create(subject).await,
            (Action::Change, Some(id)) => self.rename(id, None).await,
            (Action::ChangeImpatiently, Some(id)) => self.rename_impatiently(id).await,
            (Action::ChangeIfMatch, Some(id)) => self.rename_if_match(id).await,
            (Action::ReuseKey, Some(id)) => self.reuse_key(id).await,
            (Action::Remove, Some(id)) => self.remove(subject, id).await,
            (Action::Read, Some(id)) => self.read(id, ReadConsistency::Linearizable).await,
            (Action::ReadStale, Some(id)) => {
                self.read(id, ReadConsistency::Stale { min_revision: self.last_shown.map(|shown| shown.revision) }).await
            }
            (Action::Maintain, _) => self.maintain(subject).await,
            (Action::Activate, _) => OperationOutcome::of_result(self.act(&format!("servers/{subject}/activate")).await),
            (Action::CloseStorePoint, _) => self.accept_data(subject, false).await,
            (Action::OpenStorePoint, _) => self.accept_data(subject, true).await,
            (Action::AcknowledgeAlerts, _) => self.acknowledge_alerts(subject).await,
            (Action::AcknowledgeUnknown, _) => self.acknowledge_unknown().await,
            (Action::RenameServer, _) => self.rename_server(subject).await,
            (Action::RemoveStorePoint, _) => self.delete(&format!("store-points/{subject}")).await,
            (Action::RemoveServer, _) => self.remove_server(subject).await,
            (Action::IssueServiceToken, _) => self.issue_service_token(subject).await,
            (Action::ExtendRole, _) => self.edit_role(subject, &permissions::EXTENDED).await,
            (Action::ReduceRole, _) => self.edit_role(subject, &permissions::REDUCED).await,
            (Action::RemoveRole, _) => self.remove_role(subject).await,
            (Action::MoveDestination, _) => self.move_destination(subject.into()).await,
            (Action::UseServiceToken, _) => self.use_service_token(subject).await,
            (Action::CreateUser, _) => self.create_user(subject).await,
            (Action::ChangeGrants, _) => self.change_grants(subject).await,
            (Action::DisableUser, _) => self.disable_user(subject).await,
            (Action::RemoveUser, _) => self.remove_user(subject).await,
            (Action::ChangePassword, _) => self.change_password(subject).await,
            (Action::SignIn, _) => self.sign_in(subject).await,
            (Action::UseSession, _) => self.use_session(subject).await,
            (Action::ChangeOwnPassword, _) => self.change_own_password().await,
            (Action::UseOwnToken, _) => self.use_own_token(subject).await,
            (Action::AddRelease, _) => self.add_release(subject).await,
            (Action::StartUpgrade, _) => self.start_upgrade(subject).await,
            (Action::StartUpgradeEarly, _) => self.start_upgrade_early(subject).await,
            (Action::PauseUpgrade, _) => self.control_upgrade("pause").await,
            (Action::AbortUpgrade, _) => self.control_upgrade("abort").await,
            (Action::ExcludeFromUpgrade, _) => self.exclude_from_upgrade(subject).await,
            (Action::AcceptUpgradeCheck, _) => self.accept_upgrade_check(subject).await,
            (Action::FollowRemedies, _) => self.follow_remedies().await,
            (Action::CheckInDevice, _) => self.check_in_device(subject).await,
            (Action::SetRetention, _) => self.set_retention(subject).await,
            (Action::RenewCertificates, _) => self.renew_certificates(subject).await,
            (Action::RotateCa, _) => self.rotate_ca().await,
            (Action::AddChannel, _) => self.add_channel(subject).await,
            (Action::DisableChannel, _) => self.enable_channel(subject, false).await,
            (Action::EnableChannel, _) => self.enable_channel(subject, true).await,
            (Action::RemoveChannel, _) => self.remove_channel(subject).await,
            (Action::SetAlertDelay, _) => self.set_alert_delay(subject).await,
            (Action::SetNodeThreshold, _) => self.set_node_threshold(subject).await,
            (Action::RouteAlerts, _) => self.route_alerts(subject).await,
            (Action::MuteAlert, _) => self.mute_alert(subject).await,
            (Action::UnmuteAlert, _) => self.unmute_alert(subject).await,
            (Action::ReadOutbox, _) => self.read_outbox().await,
            (Action::PutObject, _) => OperationOutcome::of_result(self.put_object(subject).await),
            (Action::PutWithOldTicket, _) => OperationOutcome::of_result(self.put_with_old_ticket(subject).await),
            (Action::GetObject, _) => OperationOutcome::of_result(self.get_object(subject).await),
            (Action::DeleteObject, _) => OperationOutcome::of_result(self.delete_object(subject).await),
            (Action::MoveArchive, _) => OperationOutcome::of_result(self.move_archive(subject.into()).await),
            (Action::CancelMove, _) => OperationOutcome::of_result(self.cancel_move().await),
            (Action::DrainStorePoint, _) => self.drain(Some(subject.into()), None).await,
            (Action::DrainServer, _) => self.drain(None, Some(subject.into())).await,
            (Action::CancelDrain, _) => OperationOutcome::of_result(self.cancel_drain().await),
            (Action::BackUp | Action::Prune | Action::CheckRepository, _) => {
                OperationOutcome::of_result(self.run_restic(action, subject).await)
            }
            (Action::RollBack, _) => OperationOutcome::of_result(self.roll_back(subject).await),
            (Action::ReleaseTrash, _) => OperationOutcome::of_result(self.release_trash(subject).await),
            (Action::DeactivateDevice, _) => OperationOutcome::of_result(self.act_on_device("deactivate").await),
            (Action::ReactivateDevice, _) => OperationOutcome::of_result(self.act_on_device("reactivate").await),
            (Action::PurgeArchive, _) => OperationOutcome::of_result(self.purge_archive().await),
            (Action::DownloadBackup, _) => {
                OperationOutcome::of_result(self.take_backup(Duration::from_millis(subject.into())).await.map(drop))
            }
            (Action::DoChore, _) => OperationOutcome::of_result(self.do_chore(subject).await),
            (Action::SendInvalid, _) => self.send_invalid(subject).await,
            (Action::FollowAsService, _) => self.follow_as_service(subject).await,
            (Action::DeleteWithoutAccess, _) => OperationOutcome::of_result(self.exceed_access(subject).await),
            (Action::RestorePast, _) => OperationOutcome::of_result(self.restore_past(subject).await),
            (Action::UseRevoked, _) => self.use_revoked(subject).await,
            (Action::WithdrawRelease, _) => self.withdraw_release(subject).await,
            (Action::TryDryRun, _) => self.try_dry_run(subject).await,
            (Action::NameSuccessor, _) => self.name_successor(subject.into()).await,
            (Action::StartMirroring, _) => OperationOutcome::of_result(self.start_mirroring(subject).await),
            (Action::StopMirroring, _) => self.stop_mirroring().await,
            // The object does not exist yet.
            (
                Action::Change
                | Action::ChangeImpatiently
                | Action::ChangeIfMatch
                | Action::ReuseKey
                | Action::Remove
                | Action::Read
                | Action::ReadStale,
                None,
            ) => OperationOutcome::Skipped,
        }
    }
}
