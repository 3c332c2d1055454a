//! The part of the status that says which sites the quorum survives.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{AuthorityNodeId, SiteId, State};
use bursar_wire::status::{Check, Grade, SiteTolerance};

/// The sites with authority nodes. `working` are the voters that count now, if that is known.
pub(super) fn of(
    state: &State,
    voters: &BTreeSet<AuthorityNodeId>,
    working: Option<&BTreeSet<AuthorityNodeId>>,
    is_visible: impl Fn(SiteId) -> bool,
) -> Vec<SiteTolerance> {
    let mut by_site: BTreeMap<SiteId, BTreeSet<AuthorityNodeId>> = BTreeMap::new();
    for node in state.authority_nodes().iter().filter(|node| node.intent.is_present()) {
        if let Some(site) = node.site {
            by_site.entry(site).or_default().extend(voters.get(&node.id));
        }
    }
    // A voter without a site may be at any of them.
    let working = working.filter(|_| voters.iter().all(|voter| by_site.values().any(|own| own.contains(voter))));
    let tolerance = |(site, own): (SiteId, BTreeSet<_>)| SiteTolerance {
        site: site.0,
        name: state.name_of(site.into()).filter(|_| is_visible(site)),
        voters: u32::try_from(own.len()).unwrap_or(u32::MAX),
        loss_tolerated: working.map(|working| working.difference(&own).count() * 2 > voters.len()),
    };
    by_site.into_iter().map(tolerance).collect()
}

/// A warning if the fleet has several sites, and the loss of one would end the quorum although all other voters work.
pub(super) fn check(state: &State, sites: &[SiteTolerance], voters: usize) -> Option<Check> {
    // Fewer voters tolerate no failure by design.
    let site = sites.iter().find(|site| site.voters as usize * 2 >= voters).filter(|_| voters >= 3 && state.sites().len() > 1)?;
    Some(Check {
        code: "site_holds_majority".into(),
        severity: Grade::Warn,
        summary: format!("{} of {voters} voters are at {}: if that site fails, the quorum is lost.", site.voters, site.label()),
        remedy: "Keep fewer than half of the voters at each site. This needs three sites; one small node is enough at the third."
            .into(),
    })
}
