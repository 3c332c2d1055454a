//! The connection to the authority for heartbeats and status updates, to one node at a time.

use std::sync::Arc;

use bursar_net::{Caller, Lane};
use bursar_protocol::CALLS_MAX;
use tracing::debug;

use super::{
    MemberError, Outbox,
    clone_check::CloneCheck,
    heartbeats::HeartbeatSender,
    renewal::CertificateChecks,
    search::{Excluded, Search},
};

pub(super) struct AuthorityConnection {
    pub search: Search,
    pub clone_check: CloneCheck,
    pub outbox: Arc<Outbox>,
    pub heartbeats: HeartbeatSender,
    pub certificate_checks: CertificateChecks,
}

impl AuthorityConnection {
    /// Connects to one node after another, until the server is excluded or refused as a clone.
    pub(super) async fn run(self) -> MemberError {
        let Self { mut search, mut clone_check, outbox, mut heartbeats, mut certificate_checks } = self;
        loop {
            let link = match search.connect(Lane::Control).await {
                Ok(link) => link,
                Err(Excluded) => return MemberError::Excluded,
            };
            let node = link.peer.member;
            let connected = search.last_address().map(|address| (node, address));
            let caller = Caller::new(link.reader, link.writer, CALLS_MAX);
            outbox.remove_installed();
            outbox.resend_all();
            let reason = tokio::select! {
                reason = heartbeats.run(&caller, &mut search, &outbox) => reason,
                ended = clone_check.guard(connected, outbox.deliver(&caller)) => match ended {
                    Ok(reason) => reason,
                    Err(cloned) => return MemberError::Cloned(cloned),
                },
                never = certificate_checks.run(&caller) => never,
                () = caller.closed() => "connection lost".to_owned(),
            };
            debug!(%node, reason, "disconnected from the authority node");
        }
    }
}
