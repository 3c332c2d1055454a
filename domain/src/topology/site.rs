//! A site: a location that fails independently of others.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    access::{Place, Required},
    actor::Actor,
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    encoding::{Encoded, Kind},
    excerpt::Excerpt,
    level::Level,
    noun::{Noun, NounCommand, NounEvent, event_kinds},
    nouns::{ObjectRef, SiteId},
    permission::Permission,
    rejection::{Blocker, FieldFault, Rejection},
    server::Server,
    state::{Stamp, State, advance_past},
    table::Row,
    text::Name,
    wording,
};

/// The maximum for [`Site::expected_latency_ms`].
pub const EXPECTED_LATENCY_MS_MAX: u32 = 60_000;

/// The maximum number of sites that are preferred for the leader.
pub const LEADER_SITES_MAX: u32 = 16;

/// The name of the site that is created with the first destination if there is none.
const DEFAULT_NAME: &str = "Default";

/// A location that fails independently of others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Site {
    pub id: SiteId,
    pub name: Name,
    /// The expected one-way latency between the site's machines and the authority, in milliseconds.
    pub expected_latency_ms: u32,
    /// Its position among the sites that are preferred for the leader, from 1. From feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_rank: Option<u32>,
    /// The time and actor of the creation.
    pub created: Stamp,
    /// The time and actor of the last change.
    pub changed: Stamp,
}

impl Encoded for Site {
    const KIND: Kind = Kind::Site;
}

impl Row for Site {
    type Id = SiteId;
    type Key = String;
    fn id(&self) -> SiteId {
        self.id
    }
    fn key(&self) -> Option<String> {
        Some(self.name.folded())
    }
    fn name_key(&self) -> Option<String> {
        Some(self.name.comparison_key())
    }
}

impl Noun for Site {
    fn display_name(&self) -> Option<String> {
        Some(self.name.to_string())
    }

    fn place(&self, _: &State) -> Place {
        Place::of_site(self.id)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    Create {
        /// Not validated yet.
        name: String,
        /// See [`Site::expected_latency_ms`].
        expected_latency_ms: u32,
    },
    /// Change its settings.
    Edit {
        site: SiteId,
        /// Not validated yet.
        name: Option<String>,
        expected_latency_ms: Option<u32>,
    },
    /// Fails while anything uses it.
    Remove { site: SiteId },
    /// Prefer these sites for the leader, in this order, and no others. From feature level 6 on.
    PreferForLeader { sites: Vec<SiteId> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Event {
    Created {
        site: SiteId,
        name: Name,
        /// See [`Site::expected_latency_ms`].
        expected_latency_ms: u32,
    },
    /// Its settings were changed.
    Edited {
        site: SiteId,
        name: Option<Name>,
        expected_latency_ms: Option<u32>,
    },
    Removed {
        site: SiteId,
    },
    /// From feature level 6 on.
    LeaderRankSet {
        site: SiteId,
        rank: Option<u32>,
    },
}

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Create { name, expected_latency_ms } => {
            let name = unused_name(draft.state(), name, None)?;
            let expected_latency_ms = checked_latency(*expected_latency_ms)?;
            let site = SiteId(draft.state().next().site);
            draft.emit(Event::Created { site, name, expected_latency_ms }.into());
            Ok(Reply::created(site))
        }
        Command::Edit { site, name, expected_latency_ms } => {
            let state = draft.state();
            let current = existing(state, *site)?;
            let name = name.as_deref().map(|name| unused_name(state, name, Some(*site))).transpose()?;
            let name = name.filter(|name| *name != current.name);
            let expected_latency_ms = expected_latency_ms.map(checked_latency).transpose()?;
            let expected_latency_ms = expected_latency_ms.filter(|latency| *latency != current.expected_latency_ms);
            if name.is_none() && expected_latency_ms.is_none() {
                return Ok(Reply::unchanged(*site));
            }
            draft.emit(Event::Edited { site: *site, name, expected_latency_ms }.into());
            Ok(Reply::changed(*site))
        }
        Command::Remove { site } => {
            existing(draft.state(), *site)?;
            let blockers = blockers(draft.state(), *site);
            if !blockers.is_empty() {
                return Err(Rejection::InUse { object: (*site).into(), blockers });
            }
            draft.emit(Event::Removed { site: *site }.into());
            Ok(Reply::removed(*site))
        }
        Command::PreferForLeader { sites } => prefer_for_leader(draft, sites),
    }
}

/// A site that is named twice keeps its first position.
fn prefer_for_leader(draft: &mut Draft<'_>, sites: &[SiteId]) -> Outcome {
    if sites.len() > LEADER_SITES_MAX as usize {
        let fault = FieldFault::TooMany { entries_max: LEADER_SITES_MAX };
        return Err(Rejection::InvalidField { field: "sites".into(), fault });
    }
    let state = draft.state();
    sites.iter().try_for_each(|site| checked(state, "sites", *site).map(drop))?;
    let rank_of = |site| sites.iter().zip(1..).find(|(preferred, _)| **preferred == site).map(|(_, rank)| rank);
    let changed: Vec<_> = state.sites().iter().filter(|row| row.leader_rank != rank_of(row.id)).map(|row| row.id).collect();
    for site in changed {
        draft.emit(Event::LeaderRankSet { site, rank: rank_of(site) }.into());
    }
    Ok(Reply::of(draft, ObjectRef::Cluster))
}

/// The sites that are preferred for the leader, the most preferred first.
pub fn preferred_for_leader(state: &State) -> Vec<SiteId> {
    let mut ranked: Vec<_> = state.sites().iter().filter_map(|row| Some((row.leader_rank?, row.id))).collect();
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, site)| site).collect()
}

pub(crate) fn find_or_create(draft: &mut Draft<'_>, name: &str) -> Result<SiteId, Rejection> {
    let state = draft.state();
    let name = Name::parse_at(state.level(), "site", name, None)?;
    if let Some(holder) = state.sites().holder(state.level(), &name, None, |key| key) {
        return Ok(holder.id);
    }
    let site = SiteId(state.next().site);
    draft.emit(Event::Created { site, name, expected_latency_ms: 0 }.into());
    Ok(site)
}

pub(crate) fn existing(state: &State, site: SiteId) -> Result<&Site, Rejection> {
    state.sites().get(site).map(|site| &**site).ok_or(Rejection::NotFound { object: site.into() })
}

/// The site in a field of the request.
pub(crate) fn checked(state: &State, field: &'static str, site: SiteId) -> Result<SiteId, Rejection> {
    let unknown = || Rejection::InvalidField { field: field.into(), fault: FieldFault::Unknown { object: site.into() } };
    state.sites().get(site).map(|site| site.id).ok_or_else(unknown)
}

/// The site in a field of the request. If it is missing, the only site, or a new one with its creation event if there is none.
/// A missing site needs the second feature level.
pub(crate) fn checked_or_only(
    state: &State,
    field: &'static str,
    site: Option<SiteId>,
) -> Result<(SiteId, Option<Event>), Rejection> {
    if let Some(site) = site {
        return Ok((checked(state, field, site)?, None));
    }
    if state.level() < Level::SECOND {
        return Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::Empty });
    }
    let Some(first) = state.sites().first() else {
        let site = SiteId(state.next().site);
        let created = Event::Created { site, name: Name::parse("name", DEFAULT_NAME)?, expected_latency_ms: 0 };
        return Ok((site, Some(created)));
    };
    if state.sites().len() == 1 {
        return Ok((first.id, None));
    }
    Err(Rejection::InvalidField { field: field.into(), fault: FieldFault::NotChosen { among: listed(state) } })
}

/// The sites and their names, for an error that asks the caller to choose one.
pub fn listed(state: &State) -> Excerpt<Blocker> {
    state.sites().iter().map(|site| Blocker { object: site.id.into(), name: site.name.to_string() }).collect()
}

fn unused_name(state: &State, name: &str, own: Option<SiteId>) -> Result<Name, Rejection> {
    let current = own.and_then(|own| state.sites().get(own)).map(|site| &site.name);
    let name = Name::parse_at(state.level(), "name", name, current)?;
    match state.sites().holder(state.level(), &name, own, |key| key) {
        Some(holder) if current != Some(&name) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        _ => Ok(name),
    }
}

fn checked_latency(latency_ms: u32) -> Result<u32, Rejection> {
    if latency_ms <= EXPECTED_LATENCY_MS_MAX {
        return Ok(latency_ms);
    }
    let fault = FieldFault::OutOfRange { min: 0, max: EXPECTED_LATENCY_MS_MAX.into() };
    Err(Rejection::InvalidField { field: "expected_latency_ms".into(), fault })
}

fn blockers(state: &State, site: SiteId) -> Excerpt<Blocker> {
    let at_site = || state.destinations().iter().filter(|destination| destination.site == site);
    let destinations = at_site().map(|destination| Blocker { object: destination.id.into(), name: destination.name.to_string() });
    let servers = at_site().flat_map(|destination| destination::servers(state, destination.id)).map(Server::as_blocker);
    let nodes = state.authority_nodes().iter().filter(|node| node.site == Some(site) && node.intent.is_present());
    let nodes = nodes.map(|node| Blocker { object: node.id.into(), name: node.display_name().unwrap_or_default() });
    destinations.chain(servers).chain(nodes).collect()
}

pub(crate) fn evolve(state: &mut State, event: &Event, stamp: Stamp) {
    match event {
        Event::Created { site, name, expected_latency_ms } => {
            advance_past(&mut state.header.next.site, site.0);
            state.tables.sites.put(Site {
                id: *site,
                name: name.clone(),
                expected_latency_ms: *expected_latency_ms,
                leader_rank: None,
                created: stamp,
                changed: stamp,
            });
        }
        Event::Edited { site, name, expected_latency_ms } => state.tables.sites.change(*site, |site| {
            if let Some(name) = name {
                site.name = name.clone();
            }
            if let Some(latency) = expected_latency_ms {
                site.expected_latency_ms = *latency;
            }
            site.changed = stamp;
        }),
        Event::LeaderRankSet { site, rank } => {
            state.tables.sites.change(*site, |site| (site.leader_rank, site.changed) = (*rank, stamp))
        }
        Event::Removed { site } => state.tables.sites.remove(*site),
    }
}

impl NounCommand for Command {
    fn subject(&self) -> Option<ObjectRef> {
        match self {
            Self::Create { .. } | Self::PreferForLeader { .. } => None,
            Self::Edit { site, .. } | Self::Remove { site } => Some((*site).into()),
        }
    }

    fn required(&self, _: &State, _: Actor) -> Required {
        match self {
            Self::Create { .. } => Required::permission(Permission::SiteAdd, Place::FLEET),
            Self::Edit { site, .. } => Required::permission(Permission::SiteEdit, Place::of_site(*site)),
            Self::Remove { site } => Required::permission(Permission::SiteRemove, Place::of_site(*site)),
            Self::PreferForLeader { .. } => Required::permission(Permission::ClusterMemberEdit, Place::FLEET),
        }
    }

    fn level(&self) -> Level {
        if matches!(self, Self::PreferForLeader { .. }) { Level::SIXTH } else { Level::FIRST }
    }
}

impl NounEvent for Event {
    event_kinds! {
        Created => "site.created",
        Edited => "site.edited",
        Removed => "site.removed",
        LeaderRankSet => "site.leader_rank_set",
    }

    fn subject(&self) -> ObjectRef {
        match self {
            Self::Created { site, .. }
            | Self::Edited { site, .. }
            | Self::Removed { site }
            | Self::LeaderRankSet { site, .. } => (*site).into(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { name, .. } => write!(f, "create site “{name}”"),
            Self::Edit { site, .. } => write!(f, "edit {site}"),
            Self::Remove { site } => write!(f, "remove {site}"),
            Self::PreferForLeader { .. } => f.write_str("set the preferred sites of the leader"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { site, name, expected_latency_ms } => {
                write!(f, "{} created, expected latency {expected_latency_ms} ms", wording::named(*site, name))
            }
            Self::Edited { site, name, expected_latency_ms } => {
                write!(f, "{site} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if let Some(latency) = expected_latency_ms {
                    write!(f, ", expected latency {latency} ms")?;
                }
                Ok(())
            }
            Self::Removed { site } => write!(f, "{site} removed"),
            Self::LeaderRankSet { site, rank: Some(rank) } => write!(f, "{site} is choice {rank} for the leader"),
            Self::LeaderRankSet { site, rank: None } => write!(f, "{site} is no longer preferred for the leader"),
        }
    }
}
