//! The cluster: members, leader, feature level and provider.

use axum::extract::State;
use bursar_domain::{
    self as domain, AuthorityNodeId, Command, Cursor, ObjectRef, Permission,
    authority_node::{AuthorityNode, Intent},
    table::Table,
};
use bursar_wire::{
    cluster::{
        self, AgreedLevel, EditMember, LeaderSites, Leadership, Member, MemberRole, Provider, RaiseLevel, SetLeaderSites,
        SetProvider, TransferLeadership,
    },
    operations::Operation,
    page::{DryRun, Page, Warning},
    query::{ListQuery, ReadQuery},
    status::FaultTolerance,
};
use utoipa_axum::{router::OpenApiRouter, routes};

use crate::{
    api::Service,
    auth::authentication::Caller,
    backends::authority::NodeStatus,
    http::{
        failure::Failure,
        parameters::Id,
        response::{self, HandlerResult, Representation},
    },
    read::resource::{Field, ReadRequest, Resource, View},
    write::{
        mutation::{Bodiless, Call, Mutation},
        mutation_handler::Edit,
    },
};

/// Warning of a dry run: the cluster would tolerate fewer failures after the change.
const FAULT_TOLERANCE_REDUCED: &str = "fault_tolerance_reduced";

/// The routes of the cluster itself.
pub(super) fn routes() -> OpenApiRouter<Service> {
    OpenApiRouter::new()
        .routes(routes!(transfer_leadership))
        .routes(routes!(read_leader_sites, set_leader_sites))
        .routes(routes!(read_level, raise_level))
        .routes(routes!(read_provider, set_provider))
}

/// The feature level as JSON, or `None` if the cluster is not founded yet.
pub(super) fn show_level(view: &View) -> Option<Vec<u8>> {
    view.cluster().map(|_| response::encode(&AgreedLevel { level: view.level().0 }))
}

impl Resource for AuthorityNode {
    type Representation = Member;

    const COLLECTION: &'static str = "cluster/members";

    const READ: Permission = Permission::ClusterRead;

    // Clients connect to the nodes of all sites.
    const IS_SHARED: bool = true;

    const FIELDS: &'static [Field<Self>] = &[
        Field::number("id", |node| node.id.0.to_string()),
        Field::number("site", |node| node.site.map(|site| site.0.to_string()).unwrap_or_default()),
        Field::flag("present", |node| node.intent.is_present().to_string()),
    ];

    fn routes() -> OpenApiRouter<Service> {
        OpenApiRouter::new().routes(routes!(list_members)).routes(routes!(read_member, edit_member, remove_member))
    }

    fn table(state: &domain::State) -> &Table<Self> {
        state.authority_nodes()
    }

    fn show(&self, view: &View) -> Self::Representation {
        Member::of(view, self, view.observed().and_then(|status| role(&status, self.id)))
    }
}

/// The role of a member, as observed by this node.
pub(crate) fn role(status: &NodeStatus, id: AuthorityNodeId) -> Option<MemberRole> {
    match id {
        id if status.leader == Some(id) => Some(MemberRole::Leader),
        id if status.voters.contains(&id) => Some(MemberRole::Voter),
        id if status.learners.contains(&id) => Some(MemberRole::Learner),
        _ => None,
    }
}

/// List authority nodes, including removed ones.
///
/// Supported `filter` fields: `id`, `site` (site ID), `present` (`true` or `false`). Supported `sort` field: `id`.
#[utoipa::path(get, path = "/api/v1/cluster/members", tag = "cluster", operation_id = "list_members", params(ListQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "A page of authority nodes.", body = Page<Member>)))]
async fn list_members(read_request: ReadRequest<ListQuery>) -> HandlerResult {
    read_request.list::<AuthorityNode>().await
}

/// Get an authority node.
#[utoipa::path(get, path = "/api/v1/cluster/members/{id}", tag = "cluster", operation_id = "read_member",
    params(("id" = u64, Path), ReadQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The authority node.", body = Member)))]
async fn read_member(Id(id): Id, read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(AuthorityNodeId(id)).await
}

/// Change the name or the site of an authority node.
#[utoipa::path(patch, path = "/api/v1/cluster/members/{id}", tag = "cluster", operation_id = "edit_member",
    params(("id" = u64, Path)), request_body = EditMember,
    security(("token" = ["cluster.member.edit"])),
    responses((status = 200, description = "The updated authority node.", body = Member)))]
async fn edit_member(State(service): State<Service>, Id(id): Id, mutation: Mutation<EditMember>) -> HandlerResult {
    let edit = |current: &AuthorityNode| {
        Ok(Edit { command: mutation.body.clone().command(current), depends_on_current: mutation.body.site.is_none() })
    };
    service.edit(mutation.call, AuthorityNodeId(id), edit).await
}

/// Remove an authority node.
///
/// Fails with `too_few_voters` if the remaining reachable nodes would not form a quorum. Unreachable nodes can be removed.
#[utoipa::path(delete, path = "/api/v1/cluster/members/{id}", tag = "cluster", operation_id = "remove_member",
    params(("id" = u64, Path)),
    security(("token" = ["cluster.member.remove"])),
    responses(
        (status = 200, description = "The operation that is already removing the node.", body = Operation),
        (status = 202, description = "The operation that removes the node.", body = Operation)))]
async fn remove_member(State(service): State<Service>, Id(id): Id, Bodiless(call): Bodiless) -> HandlerResult {
    let node = AuthorityNodeId(id);
    service.remove_node(call, cluster::remove(node), node).await
}

impl Service {
    /// Submits a command that removes an authority node, unless the remaining reachable voters would not form a quorum.
    pub(crate) async fn remove_node(&self, call: Call, command: Command, node: AuthorityNodeId) -> HandlerResult {
        if let Some(response) = self.precheck(&call, command.clone(), |_| Ok(())).await? {
            return Ok(response);
        }
        let state = self.authority.latest();
        let is_leaving = state.authority_nodes().get(node).is_some_and(|node| matches!(node.intent, Intent::Leaving { .. }));
        if !is_leaving
            && let Some(shortage) = self.authority.check_removal(node, call.deadline).await.map_err(Failure::undecided)?
        {
            return Err(Failure::too_few_voters(node, &shortage, &state));
        }
        if call.dry_run {
            let warnings = reduced_tolerance(&state, node).into_iter().collect();
            return self.respond_to_dry_run(call, command, warnings).await;
        }
        self.change(call, command).await
    }
}

/// A warning if the cluster tolerates fewer failures after the removal of `node`.
fn reduced_tolerance(state: &domain::State, node: AuthorityNodeId) -> Option<Warning> {
    let voters = || state.authority_nodes().iter().filter(|voter| voter.is_voter());
    let tolerance = |voters: usize| FaultTolerance::of(u32::try_from(voters).unwrap_or(u32::MAX), None);
    let (before, after) = (tolerance(voters().count()), tolerance(voters().filter(|voter| voter.id != node).count()));
    if after.failures_tolerated >= before.failures_tolerated {
        return None;
    }
    let failures = |tolerance: FaultTolerance| match tolerance.failures_tolerated {
        0 => "no failure".to_owned(),
        1 => "1 failure".to_owned(),
        more => format!("{more} failures"),
    };
    let detail = format!(
        "With the remaining {} voters, the cluster tolerates {} instead of {}. Add a member with `bursar cluster invite`.",
        after.voters,
        failures(after),
        failures(before)
    );
    Some(Warning { code: FAULT_TOLERANCE_REDUCED.into(), detail })
}

/// Transfer the leadership to another authority node.
///
/// The transfer is not recorded in the history: a dry run shows no events, and a retry transfers the leadership again, even with
/// the same `Idempotency-Key`.
#[utoipa::path(post, path = "/api/v1/cluster/transfer-leadership", tag = "cluster", operation_id = "transfer_leadership",
    request_body = TransferLeadership,
    security(("token" = ["cluster.member.edit"])),
    responses((status = 200, description = "The new leader.", body = Leadership)))]
async fn transfer_leadership(
    State(service): State<Service>,
    caller: Caller,
    mutation: Mutation<TransferLeadership>,
) -> HandlerResult {
    let Mutation { call, body } = mutation;
    if call.if_match.is_some() {
        return Err(Failure::malformed("If-Match is not supported: this request changes no existing object."));
    }
    // No command is decided here, which would validate the token and the permission again.
    let state = service.read_for_change(call.deadline).await?;
    caller.check(&state, service.now())?;
    caller.check_for_fleet(&state)?;
    let to = body.to.map(AuthorityNodeId);
    if let Some(to) = to.filter(|to| state.authority_nodes().get(*to).is_none()) {
        return Err(Failure::not_found(to.into(), &state));
    }
    if call.dry_run {
        let outcome = domain::Reply::unchanged(ObjectRef::Cluster);
        return Ok(response::json(&state, &DryRun::of(&state, outcome, &[], Vec::new())));
    }
    let leader = service.authority.transfer_leadership(to, call.deadline).await?;
    Ok(response::json(&state, &Leadership { leader: leader.0 }))
}

/// Get the sites that are preferred for the leader.
#[utoipa::path(get, path = "/api/v1/cluster/leader-sites", tag = "cluster", operation_id = "read_leader_sites", params(ReadQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The preferred sites.", body = LeaderSites)))]
async fn read_leader_sites(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| Ok(leader_sites(view))).await
}

/// Set the sites that are preferred for the leader.
///
/// The leadership is transferred to a voter at a more preferred site once that voter has been healthy for some time.
#[utoipa::path(put, path = "/api/v1/cluster/leader-sites", tag = "cluster", operation_id = "set_leader_sites",
    request_body = SetLeaderSites,
    security(("token" = ["cluster.member.edit"])),
    responses((status = 200, description = "The preferred sites.", body = LeaderSites)))]
async fn set_leader_sites(State(service): State<Service>, mutation: Mutation<SetLeaderSites>) -> HandlerResult {
    service.change_settings(mutation.call, mutation.body.command(), |state| Ok(leader_sites(state))).await
}

fn leader_sites(state: &domain::State) -> Representation {
    let revision = state.sites().iter().map(|site| site.changed.revision).max().unwrap_or_default();
    Representation { body: response::encode(&LeaderSites::of(state)), changed: Cursor { epoch: state.epoch(), revision } }
}

/// Get the feature level of the cluster.
#[utoipa::path(get, path = "/api/v1/cluster/level", tag = "cluster", operation_id = "read_level", params(ReadQuery),
    security(("token" = ["own"])),
    responses((status = 200, description = "The feature level.", body = AgreedLevel)))]
async fn read_level(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.object(ObjectRef::Cluster).await
}

/// Raise the feature level of the cluster.
///
/// All authority nodes must support the new level. A level cannot be lowered.
#[utoipa::path(put, path = "/api/v1/cluster/level", tag = "cluster", operation_id = "raise_level", request_body = RaiseLevel,
    security(("token" = ["cluster.level.raise"])),
    responses((status = 200, description = "The new feature level.", body = AgreedLevel)))]
async fn raise_level(State(service): State<Service>, mutation: Mutation<RaiseLevel>) -> HandlerResult {
    service.change(mutation.call, mutation.body.command()).await
}

/// Get the provider that manages the environment.
#[utoipa::path(get, path = "/api/v1/cluster/provider", tag = "cluster", operation_id = "read_provider", params(ReadQuery),
    security(("token" = ["cluster.read"])),
    responses((status = 200, description = "The provider, if there is one.", body = Provider)))]
async fn read_provider(read_request: ReadRequest<ReadQuery>) -> HandlerResult {
    read_request.shown(|view| provider(view)).await
}

/// Set or remove the provider that manages the environment.
///
/// The provider carries out the upgrades. Others can start one only by accepting the check `self_managed`.
#[utoipa::path(put, path = "/api/v1/cluster/provider", tag = "cluster", operation_id = "set_provider",
    request_body = SetProvider,
    security(("token" = ["cluster.provider.edit"])),
    responses((status = 200, description = "The new provider.", body = Provider)))]
async fn set_provider(State(service): State<Service>, mutation: Mutation<SetProvider>) -> HandlerResult {
    service.change_settings(mutation.call, mutation.body.command()?, |state| provider(state)).await
}

fn provider(state: &domain::State) -> Result<Representation, Failure> {
    Representation::of_cluster(state, |cluster| Provider::of(state, cluster))
}
