//! What operators decide about an authority node: its name, its site, and whether it votes. From feature level 6 on.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::{
    decision::{Outcome, Reply},
    draft::Draft,
    nouns::{AuthorityNodeId, SiteId},
    rejection::Rejection,
    site,
    state::State,
    text::Name,
};

use super::{Event, existing};

/// What the node that uses a join token is to become.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile<N = Name> {
    pub name: Option<N>,
    pub site: Option<SiteId>,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub non_voting: bool,
}

impl Profile<String> {
    pub(crate) fn checked(&self, state: &State) -> Result<Profile, Rejection> {
        Ok(Profile {
            name: self.name.as_deref().map(|name| unused_name(state, name, None)).transpose()?,
            site: self.site.map(|site| site::checked(state, "site", site)).transpose()?,
            non_voting: self.non_voting,
        })
    }
}

/// Gives a new node the profile of its join token. A name that was taken or a site that was removed since is left out.
pub(super) fn assign(draft: &mut Draft<'_>, node: AuthorityNodeId, profile: Profile) {
    let state = draft.state();
    let name = profile.name.filter(|name| holder(state, name, None).is_none());
    let site = profile.site.filter(|site| state.sites().get(*site).is_some());
    update(draft, node, name, site);
    if profile.non_voting {
        draft.emit(Event::VotingSet { node, non_voting: true }.into());
    }
}

pub(super) fn describe(draft: &mut Draft<'_>, node: AuthorityNodeId, name: Option<&str>, site: Option<SiteId>) -> Outcome {
    let state = draft.state();
    existing(state, node)?;
    let name = name.map(|name| unused_name(state, name, Some(node))).transpose()?;
    let site = site.map(|site| site::checked(state, "site", site)).transpose()?;
    update(draft, node, name, site);
    Ok(Reply::of(draft, node))
}

/// What an administrator has set, directly or in the join token, takes precedence over what a node says about itself.
pub(super) fn introduce(draft: &mut Draft<'_>, node: AuthorityNodeId, name: Option<&str>, site: Option<&str>) -> Outcome {
    let current = existing(draft.state(), node)?.clone();
    let name = name.filter(|_| current.name.is_none()).map(|name| unused_name(draft.state(), name, Some(node))).transpose()?;
    let site = site.filter(|_| current.site.is_none()).map(|name| site::find_or_create(draft, name)).transpose()?;
    update(draft, node, current.name.or(name), current.site.or(site));
    Ok(Reply::of(draft, node))
}

fn update(draft: &mut Draft<'_>, node: AuthorityNodeId, name: Option<Name>, site: Option<SiteId>) {
    let Some(current) = draft.state().authority_nodes().get(node).cloned() else { return };
    if current.name != name {
        draft.emit(Event::Named { node, name }.into());
    }
    if current.site != site {
        draft.emit(Event::Edited { node, site }.into());
    }
}

fn unused_name(state: &State, name: &str, own: Option<AuthorityNodeId>) -> Result<Name, Rejection> {
    let name = Name::parse_at(state.level(), "name", name, None)?;
    match holder(state, &name, own) {
        Some(holder) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.into() }),
        None => Ok(name),
    }
}

/// The other node with this name. The name of a removed node is free for its replacement.
fn holder(state: &State, name: &Name, own: Option<AuthorityNodeId>) -> Option<AuthorityNodeId> {
    let key = name.comparison_key();
    let mut others = state.authority_nodes().iter().filter(|node| node.intent.is_present() && Some(node.id) != own);
    others.find(|node| node.name.as_ref().is_some_and(|name| name.comparison_key() == key)).map(|node| node.id)
}
