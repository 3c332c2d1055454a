//! An authority node: a member of the replicated authority.
//!
//! The intent is recorded here. A background task changes the Raft membership accordingly and reports when that is done. A
//! removed node keeps its row as a tombstone: neither its id nor its data directory is ever accepted again.

mod display;
mod health;
mod noun;
mod profile;

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::{
    alert,
    cluster::{certificates::Certificate, existing_cluster},
    cursor::Cursor,
    decision::{Outcome, Reply},
    draft::Draft,
    encoding::{Encoded, Kind},
    hash::Hash,
    ids::StoreId,
    join_token,
    level::Level,
    nouns::{AuthorityNodeId, OperationId, SiteId},
    operation::{self, Status},
    projection::NodeAddresses,
    rejection::{FieldFault, Rejection},
    site,
    state::{Stamp, State, advance_past},
    store_point::Shortage,
    table::Row,
    text::{Address, Name},
    upgrade::{self, Machine},
    version::Version,
};

pub use health::{FREQUENT_ELECTIONS, RECENT_ELECTIONS_MS, Stall, disk_shortage};
pub use profile::Profile;

/// An authority node, or the tombstone of a removed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthorityNode {
    /// Also the Raft node id.
    pub id: AuthorityNodeId,
    /// The identity of the data directory.
    pub store: StoreId,
    /// The hash of the public key that was certified when the node joined. `None` for the first node and a restored
    /// one, which issued their own certificates.
    pub public_key: Option<Hash>,
    /// The site, if an administrator has set it.
    pub site: Option<SiteId>,
    /// The peer address for other authority nodes.
    pub peer_address: Address,
    /// The address of the API for clients.
    pub api_address: Address,
    /// The address for storage servers.
    pub control_address: Address,
    pub version: Name,
    /// The highest feature level that the program supports.
    pub supported: Level,
    /// The build target, for instance `x86_64-linux`. Known from feature level 3 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<Name>,
    pub intent: Intent,
    /// `None` until it is reported or requested, from feature level 5 on. Read it with [`Certificate::of`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
    /// Whether it has stopped responding to the leader. From feature level 5 on, like the field below.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub offline: bool,
    /// Whether its clock differs from those of the other machines.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub clock_skewed: bool,
    /// Set while the disk of its data directory is nearly full. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_shortage: Option<Shortage>,
    /// Set while it runs, but makes no progress. From feature level 6 on, like the fields below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<Stall>,
    /// Unique among the nodes that are not removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// Whether it remains a learner. Its intent is [`Intent::Voting`] all the same once it has joined.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub non_voting: bool,
    /// Read it with [`crate::cluster::installed::candidate`]. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installed: Option<crate::Version>,
    /// The time and actor of the admission.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Intent {
    /// To become a voter.
    Joining {
        /// The operation that tracks the work.
        operation: OperationId,
    },
    /// It has joined. See [`AuthorityNode::is_voter`].
    Voting,
    /// Being removed from the Raft membership.
    Leaving {
        /// The operation that tracks the work.
        operation: OperationId,
    },
    Removed,
}

impl Intent {
    /// Whether it is not removed.
    pub const fn is_present(self) -> bool {
        !matches!(self, Self::Removed)
    }
}

impl Encoded for AuthorityNode {
    const KIND: Kind = Kind::AuthorityNode;
}

impl Row for AuthorityNode {
    type Id = AuthorityNodeId;
    type Key = StoreId;
    fn id(&self) -> AuthorityNodeId {
        self.id
    }
    fn key(&self) -> Option<StoreId> {
        Some(self.store)
    }
}

/// What a node reports about itself, not validated yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Facts {
    /// The identity of the data directory.
    pub store: StoreId,
    /// The peer address for other authority nodes.
    pub peer_address: String,
    /// The address of the API for clients.
    pub api_address: String,
    /// The address for storage servers.
    pub control_address: String,
    pub version: String,
    /// The highest feature level that the program supports.
    pub supported: Level,
    /// See [`AuthorityNode::platform`]. Sent from feature level 3 on, because older nodes reject unknown fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
}

/// Validated [`Facts`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckedFacts {
    /// See [`Facts::store`].
    pub store: StoreId,
    /// See [`Facts::peer_address`].
    pub peer_address: Address,
    /// See [`Facts::api_address`].
    pub api_address: Address,
    /// See [`Facts::control_address`].
    pub control_address: Address,
    /// See [`Facts::version`].
    pub version: Name,
    /// See [`Facts::supported`].
    pub supported: Level,
    /// See [`Facts::platform`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<Name>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Admit a machine that presents a join token.
    Admit {
        /// The hash of the token's secret.
        secret: Hash,
        /// The hash of the public key to certify. It distinguishes a machine that retries from another one with the same facts.
        public_key: Hash,
        facts: Facts,
    },
    /// A node reports its addresses and program.
    Announce {
        node: AuthorityNodeId,
        facts: Facts,
    },
    /// Assign it to a site.
    Edit {
        node: AuthorityNodeId,
        /// `None` removes it from its site.
        site: Option<SiteId>,
    },
    Remove {
        node: AuthorityNodeId,
    },
    /// A background task reports that the Raft membership matches the intent.
    Settle {
        node: AuthorityNodeId,
    },
    /// The leader reports that it does not respond. From feature level 5 on, like the commands below.
    WentOffline {
        node: AuthorityNodeId,
    },
    /// The leader reports that it responds again.
    CameOnline {
        node: AuthorityNodeId,
    },
    /// The leader reports whether its clock differs from those of the other machines.
    ReportClock {
        node: AuthorityNodeId,
        skewed: bool,
    },
    /// A node reports the [`disk_shortage`] of its data directory. From feature level 6 on.
    ReportDisk {
        node: AuthorityNodeId,
        shortage: Option<Shortage>,
    },
    /// A node reports that it has found damaged data, and continues to run.
    ReportCorruption {
        node: AuthorityNodeId,
        /// Not validated yet.
        detail: String,
    },
    /// Set its name and its site. From feature level 6 on, like the commands below.
    Describe {
        node: AuthorityNodeId,
        /// Not validated yet.
        name: Option<String>,
        site: Option<SiteId>,
    },
    /// A new node reports the name and the site with which it was set up. A site that does not exist is created.
    Introduce {
        node: AuthorityNodeId,
        name: Option<String>,
        site: Option<String>,
    },
    /// The leader reports why it makes no progress, or that it does again.
    ReportStall {
        node: AuthorityNodeId,
        stall: Option<Stall>,
    },
    /// A new leader reports the number of elections within [`RECENT_ELECTIONS_MS`].
    ReportElections {
        node: AuthorityNodeId,
        count: u32,
    },
    /// Another node reports that this one, which a restore or recovery has removed, has events after the end of its epoch.
    ReportLeftBehind {
        node: AuthorityNodeId,
        /// The last event of that epoch in this ledger.
        common: Cursor,
        reached: Cursor,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    /// It created the cluster.
    Founded {
        node: AuthorityNodeId,
        facts: CheckedFacts,
    },
    /// It was created from a backup, and is a voter.
    Restored {
        node: AuthorityNodeId,
        facts: CheckedFacts,
    },
    /// It was admitted, and is to become a voter.
    Admitted {
        node: AuthorityNodeId,
        public_key: Hash,
        facts: CheckedFacts,
        /// The operation that tracks the work.
        operation: OperationId,
    },
    /// It reported its addresses and program.
    Announced {
        node: AuthorityNodeId,
        facts: CheckedFacts,
    },
    /// Its site was changed.
    Edited {
        node: AuthorityNodeId,
        site: Option<SiteId>,
    },
    /// It is a voter: it has joined, or its removal was cancelled.
    Joined {
        node: AuthorityNodeId,
    },
    RemovalStarted {
        node: AuthorityNodeId,
        /// The operation that tracks the work.
        operation: OperationId,
    },
    Removed {
        node: AuthorityNodeId,
    },
    /// It no longer responds to the leader.
    WentOffline {
        node: AuthorityNodeId,
    },
    CameOnline {
        node: AuthorityNodeId,
    },
    /// Its clock differs from those of the other machines, or agrees with them again.
    ClockReported {
        node: AuthorityNodeId,
        skewed: bool,
    },
    /// Its disk is nearly full, or has room again. From feature level 6 on.
    DiskReported {
        node: AuthorityNodeId,
        shortage: Option<Shortage>,
    },
    /// It makes no progress, or does again. From feature level 6 on, like the events below.
    StallReported {
        node: AuthorityNodeId,
        stall: Option<Stall>,
    },
    Named {
        node: AuthorityNodeId,
        name: Option<Name>,
    },
    /// Like `Joined`, for a non-voting node.
    JoinedAsLearner {
        node: AuthorityNodeId,
    },
    /// It is to remain a learner, or no longer.
    VotingSet {
        node: AuthorityNodeId,
        non_voting: bool,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    existing_cluster(draft.state())?;
    match command {
        Command::Admit { secret, public_key, facts } => admit(draft, *secret, *public_key, facts),
        Command::Announce { node, facts } => announce(draft, *node, facts),
        Command::Edit { node, site } => {
            let current = existing(draft.state(), *node)?;
            if current.site == *site {
                return Ok(Reply::unchanged(*node));
            }
            if let Some(site) = *site {
                site::checked(draft.state(), "site", site)?;
            }
            draft.emit(Event::Edited { node: *node, site: *site }.into());
            Ok(Reply::changed(*node))
        }
        Command::Remove { node } => remove(draft, *node),
        Command::Settle { node } => settle(draft, *node),
        Command::WentOffline { node } => health::set_offline(draft, *node, true),
        Command::CameOnline { node } => health::set_offline(draft, *node, false),
        Command::ReportClock { node, skewed } => health::report_clock(draft, *node, *skewed),
        Command::ReportDisk { node, shortage } => health::report_disk(draft, *node, *shortage),
        Command::ReportCorruption { node, detail } => health::report_corruption(draft, *node, detail),
        Command::ReportStall { node, stall } => health::report_stall(draft, *node, *stall),
        Command::ReportElections { node, count } => health::report_elections(draft, *node, *count),
        Command::ReportLeftBehind { node, common, reached } => health::report_left_behind(draft, *node, *common, *reached),
        Command::Describe { node, name, site } => profile::describe(draft, *node, name.as_deref(), *site),
        Command::Introduce { node, name, site } => profile::introduce(draft, *node, name.as_deref(), site.as_deref()),
    }
}

fn admit(draft: &mut Draft<'_>, secret: Hash, public_key: Hash, facts: &Facts) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let token = state.join_tokens().find(&secret).ok_or(Rejection::JoinTokenUnknown)?;
    if token.server.is_some() {
        return Err(Rejection::JoinTokenForServer { token: token.id });
    }
    // A machine that lost the response retries and gets the same id. Other machines can know the identity of its data
    // directory, so only the public key proves that it is the same machine, and only until it is a voter.
    let is_retry = |node: &AuthorityNode| {
        node.store == facts.store && node.public_key == Some(public_key) && matches!(node.intent, Intent::Joining { .. })
    };
    if let Some(by) = token.used_by
        && !state.authority_nodes().get(by).is_some_and(|node| is_retry(node))
    {
        return Err(Rejection::JoinTokenUsed { token: token.id, by });
    }
    if token.has_expired(now) {
        return Err(Rejection::JoinTokenExpired { token: token.id });
    }
    if let Some(by) = token.used_by {
        return Ok(Reply::unchanged(by));
    }
    let (token, profile) = (token.id, token.profile.clone());
    let facts = checked_new_facts(state, facts)?;
    check_version(state, &facts.version)?;
    let node = next_id(state);
    draft.emit(join_token::Event::Used { token, by: node }.into());
    let operation = operation::start(draft, operation::Task::AddAuthorityNode { node });
    draft.emit(Event::Admitted { node, public_key, facts, operation }.into());
    if let Some(profile) = profile {
        profile::assign(draft, node, profile);
    }
    Ok(Reply::created(node))
}

fn announce(draft: &mut Draft<'_>, node: AuthorityNodeId, facts: &Facts) -> Outcome {
    let state = draft.state();
    let current = existing(state, node)?;
    if current.store != facts.store {
        return Err(Rejection::StoreKnown { store: current.store, node });
    }
    let facts = checked_facts(state, facts)?;
    // A restart during the probation of a new version is recorded, because the probation then begins again.
    if current.facts() == facts && !upgrade::is_on_probation(state, Machine::AuthorityNode(node)) {
        return Ok(Reply::unchanged(node));
    }
    draft.emit(Event::Announced { node, facts }.into());
    alert::authority_changed(draft);
    Ok(Reply::changed(node))
}

fn remove(draft: &mut Draft<'_>, node: AuthorityNodeId) -> Outcome {
    let state = draft.state();
    let current = existing(state, node)?;
    if let Intent::Leaving { operation } = current.intent {
        return Ok(Reply::unchanged(operation));
    }
    let others_vote = state.authority_nodes().iter().any(|other| other.id != node && other.is_voter());
    if !others_vote {
        return Err(Rejection::LastAuthorityNode { node });
    }
    let former = current.intent;
    if let Intent::Joining { operation } = former {
        draft.emit(operation::Event::Ended { operation, end: operation::End::Cancelled }.into());
    }
    let operation = operation::start(draft, operation::Task::RemoveAuthorityNode { node });
    draft.emit(Event::RemovalStarted { node, operation }.into());
    alert::authority_changed(draft);
    Ok(Reply::accepted(operation))
}

fn settle(draft: &mut Draft<'_>, node: AuthorityNodeId) -> Outcome {
    let (event, operation) = match existing(draft.state(), node)?.intent {
        Intent::Joining { operation } => (joined(draft.state(), node), operation),
        Intent::Leaving { operation } => (Event::Removed { node }, operation),
        Intent::Voting | Intent::Removed => return Ok(Reply::unchanged(node)),
    };
    draft.emit(event.into());
    draft.emit(operation::Event::Ended { operation, end: operation::End::Succeeded }.into());
    alert::authority_changed(draft);
    Ok(Reply::changed(node))
}

fn joined(state: &State, node: AuthorityNodeId) -> Event {
    let is_non_voting = state.authority_nodes().get(node).is_some_and(|row| row.non_voting);
    if is_non_voting { Event::JoinedAsLearner { node } } else { Event::Joined { node } }
}

/// Removes a node whose admission is cancelled.
pub(crate) fn cancel_admission(draft: &mut Draft<'_>, node: AuthorityNodeId) -> Outcome {
    remove(draft, node)
}

/// Cancels the removal of a node that was a voter, which makes it a voter again. If Raft has removed it already, it is added
/// again.
///
/// A node whose admission was cancelled was never a voter, so its removal continues.
pub(crate) fn cancel_removal(draft: &mut Draft<'_>, node: AuthorityNodeId, operation: OperationId) -> Outcome {
    let state = draft.state();
    let admission = operation::Task::AddAuthorityNode { node };
    let admission_cancelled = state.operations().iter().any(|other| other.task == admission && other.status == Status::Cancelled);
    if state.level() < Level::SECOND || admission_cancelled {
        return Err(Rejection::NotCancellable { operation });
    }
    let event = joined(state, node);
    draft.emit(event.into());
    draft.emit(operation::Event::Ended { operation, end: operation::End::Cancelled }.into());
    alert::authority_changed(draft);
    Ok(Reply::changed(operation))
}

/// Makes a node the only voter, and removes all others at once. Ends the operations that add or remove nodes.
pub(crate) fn keep_only(draft: &mut Draft<'_>, survivor: AuthorityNodeId) {
    use operation::End::{Cancelled, Succeeded};
    if draft.state().authority_nodes().get(survivor).is_some_and(|node| node.non_voting) {
        draft.emit(Event::VotingSet { node: survivor, non_voting: false }.into());
    }
    let present = draft.state().authority_nodes().iter().filter(|node| node.intent.is_present());
    for (node, intent) in present.map(|node| (node.id, node.intent)).collect::<Vec<_>>() {
        let stays = node == survivor;
        match (stays, intent) {
            (true, Intent::Voting) => {}
            (true, _) => draft.emit(Event::Joined { node }.into()),
            (false, _) => draft.emit(Event::Removed { node }.into()),
        }
        let (operation, has_succeeded) = match intent {
            Intent::Joining { operation } => (operation, stays),
            Intent::Leaving { operation } => (operation, !stays),
            Intent::Voting | Intent::Removed => continue,
        };
        draft.emit(operation::Event::Ended { operation, end: if has_succeeded { Succeeded } else { Cancelled } }.into());
    }
    alert::authority_changed(draft);
}

pub(crate) fn existing(state: &State, node: AuthorityNodeId) -> Result<&AuthorityNode, Rejection> {
    let found = state.authority_nodes().get(node).filter(|node| node.intent.is_present());
    found.map(|node| &**node).ok_or(Rejection::NotFound { object: node.into() })
}

/// The id of the next node.
pub(crate) const fn next_id(state: &State) -> AuthorityNodeId {
    AuthorityNodeId(state.next().authority_node)
}

/// Validates what a new machine reports, including that its data directory is not in use by another node.
pub(crate) fn checked_new_facts(state: &State, facts: &Facts) -> Result<CheckedFacts, Rejection> {
    if let Some(node) = state.authority_nodes().find(&facts.store) {
        return Err(Rejection::StoreKnown { store: facts.store, node: node.id });
    }
    checked_facts(state, facts)
}

/// From the third feature level on, a new node must not be older than all others, because storage servers may run their version.
fn check_version(state: &State, version: &Name) -> Result<(), Rejection> {
    let numbers = |version: &Name| Version::of_program(version.as_str());
    let lowest = upgrade::lowest_authority_version(state).filter(|_| state.level() >= Level::THIRD);
    if numbers(version).zip(lowest.as_ref()).is_none_or(|(version, lowest)| version >= *lowest) {
        return Ok(());
    }
    let newer = state.authority_nodes().iter().find(|node| node.intent.is_present() && numbers(&node.version) == lowest);
    newer.map_or(Ok(()), |node| {
        Err(Rejection::VersionDiffers { version: version.clone(), node: node.id, node_version: node.version.clone() })
    })
}

/// Validates what a machine reports, including that it supports the cluster's feature level.
fn checked_facts(state: &State, facts: &Facts) -> Result<CheckedFacts, Rejection> {
    let needed = state.level_of_journal();
    if facts.supported < needed {
        return Err(Rejection::LevelTooLow { needed, supported: facts.supported });
    }
    if facts.store == StoreId([0; 16]) {
        return Err(Rejection::InvalidField { field: "store".into(), fault: FieldFault::Empty });
    }
    Ok(CheckedFacts {
        store: facts.store,
        peer_address: Address::parse("peer_address", &facts.peer_address)?,
        api_address: Address::parse("api_address", &facts.api_address)?,
        control_address: Address::parse("control_address", &facts.control_address)?,
        version: Name::parse("version", &facts.version)?,
        supported: facts.supported,
        platform: facts.platform.as_deref().map(|platform| Name::parse("platform", platform)).transpose()?,
    })
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    let nodes = &mut state.tables.authority_nodes;
    match event {
        Event::Founded { node, facts } | Event::Restored { node, facts } => put(state, *node, None, facts, Intent::Voting, stamp),
        Event::Admitted { node, public_key, facts, operation } => {
            put(state, *node, Some(*public_key), facts, Intent::Joining { operation: *operation }, stamp);
        }
        Event::Announced { node, facts } => nodes.change(*node, |node| {
            let CheckedFacts { store, peer_address, api_address, control_address, version, supported, platform } = facts.clone();
            *node = AuthorityNode {
                store,
                peer_address,
                api_address,
                control_address,
                version,
                supported,
                platform,
                changed: stamp,
                ..node.clone()
            };
        }),
        Event::Edited { node, site } => nodes.change(*node, |node| {
            node.site = *site;
            node.changed = stamp;
        }),
        Event::Joined { node } | Event::JoinedAsLearner { node } => set_intent(state, *node, Intent::Voting, stamp),
        Event::RemovalStarted { node, operation } => set_intent(state, *node, Intent::Leaving { operation: *operation }, stamp),
        Event::Removed { node } => {
            upgrade::forget(state, Machine::AuthorityNode(*node), stamp);
            set_intent(state, *node, Intent::Removed, stamp);
        }
        Event::WentOffline { node } => nodes.change(*node, |node| (node.offline, node.changed) = (true, stamp)),
        Event::CameOnline { node } => nodes.change(*node, |node| (node.offline, node.changed) = (false, stamp)),
        Event::DiskReported { node, shortage } => {
            nodes.change(*node, |node| (node.disk_shortage, node.changed) = (*shortage, stamp))
        }
        Event::StallReported { node, stall } => nodes.change(*node, |node| (node.stall, node.changed) = (*stall, stamp)),
        Event::Named { node, name } => nodes.change(*node, |node| (node.name, node.changed) = (name.clone(), stamp)),
        Event::VotingSet { node, non_voting } => {
            nodes.change(*node, |node| (node.non_voting, node.changed) = (*non_voting, stamp))
        }
        Event::ClockReported { node, skewed } => nodes.change(*node, |node| (node.clock_skewed, node.changed) = (*skewed, stamp)),
    }
}

fn put(state: &mut State, id: AuthorityNodeId, public_key: Option<Hash>, facts: &CheckedFacts, intent: Intent, stamp: Stamp) {
    advance_past(&mut state.header.next.authority_node, id.0);
    let CheckedFacts { store, peer_address, api_address, control_address, version, supported, platform } = facts.clone();
    let certificate = Certificate::of_new_machine(state, stamp);
    state.tables.authority_nodes.put(AuthorityNode {
        id,
        store,
        public_key,
        site: None,
        peer_address,
        api_address,
        control_address,
        version,
        supported,
        platform,
        intent,
        certificate,
        offline: false,
        clock_skewed: false,
        disk_shortage: None,
        stall: None,
        name: None,
        non_voting: false,
        installed: None,
        created: stamp,
        changed: stamp,
    });
}

fn set_intent(state: &mut State, node: AuthorityNodeId, intent: Intent, stamp: Stamp) {
    state.tables.authority_nodes.change(node, |node| {
        node.intent = intent;
        node.changed = stamp;
    });
}

impl AuthorityNode {
    /// Whether it has joined, and votes.
    pub fn is_voter(&self) -> bool {
        self.intent == Intent::Voting && !self.non_voting
    }

    /// The addresses that storage servers use.
    pub fn addresses(&self) -> NodeAddresses {
        NodeAddresses { control: self.control_address.clone(), peer: self.peer_address.clone() }
    }

    /// What the node last reported about itself.
    pub fn facts(&self) -> CheckedFacts {
        CheckedFacts {
            store: self.store,
            peer_address: self.peer_address.clone(),
            api_address: self.api_address.clone(),
            control_address: self.control_address.clone(),
            version: self.version.clone(),
            supported: self.supported,
            platform: self.platform.clone(),
        }
    }
}
