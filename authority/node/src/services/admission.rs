//! The join lane: admits machines that present a join token instead of a certificate.

mod servers;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bursar_domain::{
    Actor, AuthorityNodeId, ClusterId, Command, Effect, Hash, ObjectRef, Proposal, Rejection, Reply, RequestId, State,
    Submission,
    authority_node::{self, AuthorityNode, Intent},
    decide,
    server::ProgramFacts,
};
use bursar_fleet::{Fleet, IssueError, Issuer};
use bursar_net::{
    Address, AddressError, CertificateError, CertificateRequest, FrameReader, FrameWriter, Hello, Lane, LaneHandler, Member,
    SealError, SubjectName, frame,
};
use bursar_protocol::{AdmissionRefusal, AdmissionRequest, all_cluster_keys_at};
use bursar_raft::{Consistency, Node, ReadError, SubmitError, net_store};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::directory::members::Members;

/// How long a connected machine may take to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of the authority's decision.
const DECISION_TIMEOUT: Duration = Duration::from_secs(10);

/// A request on the join lane.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeJoinRequest {
    pub secret: String,
    /// The machine's description of itself.
    pub facts: authority_node::Facts,
    /// The request for its certificate.
    pub certificate_request: CertificateRequest,
}

/// The response to a join request.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum NodeJoinResponse {
    /// The machine is a member.
    Welcome(Box<Welcome>),
    /// The machine was rejected.
    Refused {
        /// A stable error code.
        code: String,
        reason: String,
        /// What to do next.
        remedy: String,
        /// Whether another node or a later attempt may succeed.
        #[serde(rename = "passing")]
        retryable: bool,
    },
}

/// Everything that a new member needs.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Welcome {
    pub cluster: ClusterId,
    pub node: AuthorityNodeId,
    /// PEM
    pub certificate: String,
    /// PEM
    pub ca_certificate: String,
    #[serde(with = "serde_bytes")]
    pub cluster_key: Vec<u8>,
    /// The other members.
    pub members: Members,
}

/// The lanes of an authority node: those of Raft, joining and farewell, and the check for clones.
pub(crate) struct Lanes {
    pub raft: Arc<dyn LaneHandler>,
    pub instance: Arc<dyn LaneHandler>,
    pub join_handler: JoinHandler,
}

#[async_trait]
impl LaneHandler for Lanes {
    async fn serve(&self, hello: Hello, reader: FrameReader, writer: FrameWriter) {
        match hello.lane {
            Lane::Join => self.join_handler.serve(&hello, reader, writer).await,
            Lane::Append | Lane::Vote | Lane::Snapshot | Lane::Forward => self.raft.serve(hello, reader, writer).await,
            Lane::Farewell => super::farewell::serve(&self.join_handler.node, &hello, reader, writer).await,
            Lane::Instance => self.instance.serve(hello, reader, writer).await,
            // A probe ends with the welcome message.
            Lane::Probe => {}
            // Admission rejects these lanes here and names their own port.
            Lane::Follow | Lane::Control => {}
            // Only storage servers admit these lanes.
            Lane::Archive | Lane::Copy | Lane::Repository | Lane::Mirror => {}
            // `WithFiles` serves them on both ports.
            Lane::Files => {}
        }
    }
}

/// Handles join requests.
pub(crate) struct JoinHandler {
    pub node: Node,
    pub issuer: Issuer,
    pub fleet: Fleet,
    /// The running program.
    pub program: ProgramFacts,
}

/// Why a machine was not admitted.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the request and the handshake have different store ids")]
    StoreMismatch,
    #[error("{0}")]
    Rejected(Rejection),
    #[error(transparent)]
    NotSubmitted(#[from] SubmitError),
    #[error(transparent)]
    NotRead(#[from] ReadError),
    #[error("cannot unseal the certificate authority's key: {0}")]
    Unseal(#[source] SealError),
    #[error("cannot issue the certificate: {0}")]
    Certificate(#[from] CertificateError),
    #[error("cannot issue a certificate for the API address: {0}")]
    ApiAddress(#[from] AddressError),
    #[error("{0} is not joining, or not with this key")]
    NotJoining(AuthorityNodeId),
}

impl JoinHandler {
    async fn serve(&self, hello: &Hello, mut reader: FrameReader, mut writer: FrameWriter) {
        let request = match timeout(REQUEST_TIMEOUT, reader.receive_raw()).await {
            Ok(Ok(request)) => request,
            Ok(Err(error)) => return warn!(%error, "invalid join request"),
            Err(_elapsed) => return warn!("no join request in time"),
        };
        // The two kinds of request have different fields.
        let sent = match (frame::decode::<NodeJoinRequest>(&request), frame::decode::<AdmissionRequest>(&request)) {
            (Ok(request), _) => writer.send(&self.respond_to_node(hello, request).await).await,
            (_, Ok(request)) => writer.send(&self.respond_to_server(&request).await).await,
            (Err(error), Err(_)) => return warn!(%error, "invalid join request"),
        };
        if let Err(error) = sent {
            warn!(%error, "cannot send the join response, the machine will retry");
        }
    }

    async fn respond_to_node(&self, hello: &Hello, join_request: NodeJoinRequest) -> NodeJoinResponse {
        match self.admit(hello, join_request).await {
            Ok(welcome) => {
                info!(node = %welcome.node, "authority node joined");
                NodeJoinResponse::Welcome(Box::new(welcome))
            }
            Err(refusal) => {
                warn!(%refusal, "join request rejected");
                let AdmissionRefusal { code, reason, remedy, retryable } = refusal.into();
                NodeJoinResponse::Refused { code, reason, remedy, retryable }
            }
        }
    }

    async fn admit(&self, hello: &Hello, join_request: NodeJoinRequest) -> Result<Welcome, Refusal> {
        let NodeJoinRequest { secret, facts, certificate_request } = join_request;
        if hello.from_store != net_store(facts.store) {
            return Err(Refusal::StoreMismatch);
        }
        let public_key = Hash::of(&certificate_request.public_key()?);
        let admit = authority_node::Command::Admit { secret: Hash::of(secret.as_bytes()), public_key, facts };
        let submission = self.submission(admit.into());
        let deadline = Instant::now() + DECISION_TIMEOUT;
        let mut reply = self.dry_run(&submission, deadline).await?;
        if reply.effect != Effect::Unchanged {
            reply = self.node.submit(submission, deadline).await?.outcome.map_err(Refusal::Rejected)?;
        }
        bursar_net::point!("join.decided");
        let ObjectRef::AuthorityNode(node) = reply.object else { unreachable!("an admission results in a node") };
        self.welcome(&self.node.latest(), node, public_key, &certificate_request)
    }

    fn submission(&self, command: Command) -> Submission {
        let attempt = Hash(self.issuer.entropy.array());
        Submission {
            actor: Actor::Joiner,
            // A new id for each attempt, so that current rules apply and no earlier response is repeated.
            request: RequestId::minted(&format!("join-{attempt}")).expect("an id of visible characters"),
            fingerprint: attempt,
            expected: None,
            planned_on: None,
            command,
        }
    }

    /// The caller has no credentials yet. Only requests that would succeed are proposed, so that guessed tokens cannot fill the
    /// log.
    async fn dry_run(&self, submission: &Submission, deadline: Instant) -> Result<Reply, Refusal> {
        let state = self.node.read(Consistency::Linearizable, None, deadline).await?;
        let proposal = Proposal { time: self.node.time().ledger, submission: submission.clone() };
        decide(&state, &proposal).outcome.map_err(Refusal::Rejected)
    }

    fn welcome(
        &self,
        state: &State,
        node: AuthorityNodeId,
        public_key: Hash,
        request: &CertificateRequest,
    ) -> Result<Welcome, Refusal> {
        let cluster = state.cluster().ok_or(Refusal::Rejected(Rejection::NotFounded))?;
        let joins_with_this_key =
            |member: &AuthorityNode| member.public_key == Some(public_key) && matches!(member.intent, Intent::Joining { .. });
        let member = state.authority_nodes().get(node).filter(|member| joins_with_this_key(member));
        let member = member.ok_or(Refusal::NotJoining(node))?;
        let api_address: Address = member.api_address.as_str().parse()?;
        // The node adds its other hosts with its first renewal.
        let names = [api_address.host(), "localhost"].map(SubjectName::from_host).to_vec();
        let files = self.issuer.certify(state, Member::authority(node.0), names, request)?;
        let keys = all_cluster_keys_at(&self.issuer.cluster_key, state).map_err(|_| Refusal::Unseal(SealError::Refused))?;
        Ok(Welcome {
            cluster: cluster.id,
            node,
            certificate: files.certificate,
            ca_certificate: files.ca_certificate,
            cluster_key: keys.all_bytes().to_vec(),
            members: Members::beside(node, state),
        })
    }
}

impl From<IssueError> for Refusal {
    fn from(error: IssueError) -> Self {
        match error {
            IssueError::Sealed(error) => Self::Unseal(error),
            IssueError::Certificate(error) => Self::Certificate(error),
            IssueError::NotFounded => Self::Rejected(Rejection::NotFounded),
        }
    }
}

impl From<Refusal> for AdmissionRefusal {
    fn from(refusal: Refusal) -> Self {
        let reason = refusal.to_string();
        let (code, remedy, retryable) = match refusal {
            Refusal::Rejected(rejection) => (rejection.code(), rejection.remedy(), false),
            Refusal::NotSubmitted(_) | Refusal::NotRead(_) => ("unavailable", "Try again once the authority has a quorum.", true),
            Refusal::StoreMismatch => ("store_mismatch", "Report this as a bug of the joining program.", false),
            Refusal::Unseal(_) => {
                ("cluster_key_wrong", "Compare cluster.key with the other nodes and restore the right one.", true)
            }
            // Either this node has not applied its own decision yet, or the joining node was removed meanwhile.
            Refusal::NotJoining(_) => {
                ("not_joining", "Try again. The response then says whether the token is still valid.", true)
            }
            Refusal::Certificate(_) | Refusal::ApiAddress(_) => {
                ("certificate_refused", "Check the advertised API address, then join with a new token.", false)
            }
        };
        Self { code: code.into(), reason, remedy: remedy.into(), retryable }
    }
}
