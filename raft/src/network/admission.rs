//! Admission of callers, in addition to the checks of their certificates.

use std::sync::Arc;

use bursar_domain::{AuthorityNodeId, authority_node::Intent};
use bursar_net::{Admission, Hello, Lane, Refusal, RefusalCode, Role, VerifiedIdentity};

use crate::{convert::net_store, state_machine::published::PublishedState};

/// Checks callers against the state: refuses removed nodes and replaced data directories.
///
/// A node that the state does not contain yet is admitted if its id is not assigned here yet. Its certificate proves that the
/// cluster has admitted it, so this node lags. If the joining node already leads, a refusal would keep this node from ever
/// learning about it.
pub(crate) struct MemberAdmission {
    pub(crate) published: Arc<PublishedState>,
}

impl Admission for MemberAdmission {
    fn admit(&self, hello: &Hello, _certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        let refuse = |code, reason: String, remedy: &str| Err(Refusal { code, reason, remedy: remedy.to_owned() });
        // A probe and the farewell of a removed node need no more than a valid certificate.
        if matches!(hello.lane, Lane::Join | Lane::Probe | Lane::Farewell) {
            return Ok(());
        }
        // These lanes belong to the control port. Nothing serves them here, not even for members.
        if matches!(hello.lane, Lane::Follow | Lane::Control) {
            return refuse(
                RefusalCode::Unavailable,
                format!("the peer port does not serve the lane {:?}", hello.lane),
                "use the control port (default 4288)",
            );
        }
        let Some(caller) = hello.from.filter(|caller| caller.role == Role::Authority) else {
            return refuse(
                RefusalCode::UnknownNode,
                "the caller is not an authority node".to_owned(),
                "join it as an authority node, with a join token",
            );
        };
        let (id, state) = (AuthorityNodeId(caller.id), self.published.state());
        match state.authority_nodes().get(id) {
            Some(node) if node.intent == Intent::Removed => refuse(
                RefusalCode::RemovedNode,
                format!("{id} was removed from the cluster"),
                "to add this machine again, start it with a new data directory and a join token",
            ),
            Some(node) if net_store(node.store) != hello.from_store => refuse(
                RefusalCode::ForeignStore,
                format!("{id} was admitted with store {}, the caller has store {}", node.store, hello.from_store),
                "its data directory was replaced: remove the node, and join the machine under a new id",
            ),
            Some(_) => Ok(()),
            None if id.0 >= state.next().authority_node => Ok(()),
            None => refuse(RefusalCode::UnknownNode, format!("{id} was never admitted"), "join the machine with a join token"),
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::State;
    use bursar_net::{ClusterId, Member, PROTOCOL, StoreId};

    use super::*;

    fn admit(role: Role, lane: Lane) -> Result<(), Refusal> {
        let admission = MemberAdmission { published: Arc::new(PublishedState::new(State::default(), None)) };
        let hello = Hello {
            protocol: PROTOCOL,
            cluster: ClusterId::new("test").expect("a valid cluster id"),
            from: Some(Member { role, id: 7 }),
            from_store: StoreId([7; 16]),
            to: Member::authority(1),
            to_store: None,
            lane,
        };
        admission.admit(&hello, None)
    }

    #[test]
    fn control_lanes_are_refused_on_the_peer_port() {
        for role in [Role::Authority, Role::Server] {
            for lane in [Lane::Follow, Lane::Control] {
                let refusal = admit(role, lane).expect_err("the lane is refused");
                assert_eq!(refusal.code, RefusalCode::Unavailable, "{refusal}");
                assert_eq!(refusal.remedy, "use the control port (default 4288)");
            }
        }
    }

    #[test]
    fn unknown_authority_node_is_admitted_but_no_storage_server() {
        for lane in [Lane::Append, Lane::Vote, Lane::Snapshot, Lane::Forward, Lane::Files] {
            assert_eq!(admit(Role::Authority, lane), Ok(()));
            assert_eq!(admit(Role::Server, lane).map_err(|refusal| refusal.code), Err(RefusalCode::UnknownNode));
        }
    }
}
