//! The control port: admission, and handlers of its lanes.

use std::sync::Arc;

use async_trait::async_trait;
use bursar_domain::{Hash, ServerGuid, ServerId, State, server::Server, upgrade::current};
use bursar_net::{
    Admission, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Refusal, RefusalCode, Role, StoreId, VerifiedIdentity,
};
use bursar_protocol::Assignment;
use bursar_raft::Node;

use crate::{
    clones, feed,
    fleet::Shared,
    renewal, requests,
    upgrades::{reason_without_events, server_assignment},
};

/// Admits callers by this node's state, which may lag behind. A server that is not in it yet is sent to another node.
pub(crate) struct ControlAdmission {
    pub(crate) node: Node,
}

impl Admission for ControlAdmission {
    fn admit(&self, hello: &Hello, certificate: Option<&VerifiedIdentity>) -> Result<(), Refusal> {
        // A probe exchanges no data, so a valid certificate is enough.
        if hello.lane == Lane::Probe {
            return Ok(());
        }
        if hello.lane == Lane::Join {
            let (state, guid) = (self.node.latest(), ServerGuid(hello.from_store.0));
            if let Some(server) = state.servers().find(&guid) {
                return renewal::admit_without_certificate(&state, server.id);
            }
            if let Some(server) = bursar_domain::server::with_identity(&state, guid).filter(|row| !row.is_predecessor(guid)) {
                return refuse_excluded(server.id);
            }
        }
        let caller = hello.from.filter(|caller| caller.role == Role::Server);
        let (Some(caller), Some(certificate)) = (caller, certificate) else {
            return refuse(RefusalCode::UnknownNode, "the caller is not a storage server".to_owned(), "use the peer port");
        };
        if !matches!(hello.lane, Lane::Follow | Lane::Control | Lane::Files | Lane::Instance) {
            let reason = format!("the control port does not serve the lane {:?}", hello.lane);
            return refuse(RefusalCode::Unavailable, reason, "run the same version on all machines");
        }
        let (state, server) = (self.node.latest(), ServerId(caller.id));
        admit(&state, server, hello.from_store, certificate)?;
        if hello.lane == Lane::Follow { require_no_missed_upgrade(&state, server) } else { Ok(()) }
    }
}

/// Refuses the event feed to a server that has missed an upgrade. It can still send heartbeats, fetch the version that it needs and
/// announce it.
fn require_no_missed_upgrade(state: &State, server: ServerId) -> Result<(), Refusal> {
    let Some(reason) = reason_without_events(state, server) else { return Ok(()) };
    let running = state.servers().get(server).map(|row| row.facts.program.version.as_str());
    let remedy = match running.and_then(|running| server_assignment(state, server, running)) {
        Some(Assignment { version, .. }) => {
            format!("wait until the server has installed version {version}; its log reports errors")
        }
        None if current(state).is_some() => "wait until the current upgrade has ended".to_owned(),
        None => "install that version on the server".to_owned(),
    };
    refuse(RefusalCode::Unavailable, reason, &remedy)
}

fn admit(state: &State, id: ServerId, store: StoreId, certificate: &VerifiedIdentity) -> Result<(), Refusal> {
    const TRY_ANOTHER_NODE: &str = "try another authority node, or retry later";
    let Some(server) = state.servers().get(id) else {
        return if id.0 >= state.next().server {
            refuse(RefusalCode::Unavailable, format!("{id} is not known to this node yet"), TRY_ANOTHER_NODE)
        } else {
            refuse(RefusalCode::UnknownNode, format!("{id} never existed"), "add the machine to the fleet again")
        };
    };
    let (guid, public_key) = (ServerGuid(store.0), Hash::of(certificate.public_key.as_der()));
    if server.is_present() && server.is_predecessor(guid) {
        let reason = format!("{id} is being replaced by another machine");
        refuse(RefusalCode::Unavailable, reason, "wait: if the replacement fails, this machine stays {id}")
    } else if !server.is_present() || (server.has_had_identity(guid) && server.facts.guid != guid) {
        refuse_excluded(id)
    } else if is_same_machine(server, guid, public_key) {
        Ok(())
    } else if server.facts.public_key == public_key {
        refuse(
            RefusalCode::ForeignStore,
            format!("the ledger has another GUID for {id} than {guid}"),
            "restore the server's original identity.toml",
        )
    } else {
        // The cluster certified the caller, so this node's state must be behind.
        refuse(RefusalCode::Unavailable, format!("this node's state has another machine as {id}"), TRY_ANOTHER_NODE)
    }
}

pub(crate) fn refuse_excluded(server: ServerId) -> Result<(), Refusal> {
    refuse(
        RefusalCode::RemovedNode,
        format!("{server} was removed from the fleet or replaced by another machine"),
        "to use the machine again, initialise it as a new server with `bursar storage-server init`",
    )
}

fn is_same_machine(server: &Server, guid: ServerGuid, public_key: Hash) -> bool {
    server.facts.guid == guid && server.facts.public_key == public_key
}

fn refuse(code: RefusalCode, reason: String, remedy: &str) -> Result<(), Refusal> {
    Err(Refusal { code, reason, remedy: remedy.to_owned() })
}

pub(crate) struct ControlLanes(pub(crate) Arc<Shared>);

#[async_trait]
impl LaneHandler for ControlLanes {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        if hello.lane == Lane::Join {
            return renewal::serve_without_certificate(&self.0, ServerGuid(hello.from_store.0), reader, writer).await;
        }
        let Some(caller) = hello.from.filter(|caller| caller.role == Role::Server) else { return };
        let (server, guid) = (ServerId(caller.id), ServerGuid(hello.from_store.0));
        match hello.lane {
            Lane::Follow => feed::serve(&self.0, server, guid, reader, writer).await,
            Lane::Control => requests::serve(&self.0, server, guid, reader, writer).await,
            Lane::Instance => clones::serve(&self.0, &hello, reader, writer).await,
            // A probe ends with the welcome message, the owner of the port serves files, and admission rejects other lanes.
            _ => {}
        }
    }
}
