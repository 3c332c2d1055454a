//! A history of authority nodes at several sites, at the sixth level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Cursor, Duty, Epoch, Hash, Revision, SiteId,
    authority_node::{self, Profile, Stall},
    join_token, site,
};
use bursar_testing::{ADMINISTRATOR, Fleet, node_facts};

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    use authority_node::Command::{Admit, Describe, Introduce, ReportElections, ReportLeftBehind, ReportStall, Settle};
    let (mut fleet, [first, node], secret) = (Fleet::new(0, 0), [1, 2].map(AuthorityNodeId), Hash::of(b"join"));
    fleet.run(Fleet::NODE, Introduce { node: first, name: Some("ber-1".into()), site: Some("Bern".into()) });
    let profile = Profile { name: Some("dub-1".into()), site: Some(SiteId(1)), non_voting: true };
    fleet.run(ADMINISTRATOR, join_token::Command::IssueWithProfile { secret, expires_at: fleet.now.plus_ms(3_600_000), profile });
    fleet.run(Actor::Joiner, Admit { secret, public_key: secret, facts: node_facts(2) });
    fleet.run(Actor::Duty(Duty::Membership), Settle { node });
    fleet.run(ADMINISTRATOR, Describe { node, name: None, site: Some(SiteId(2)) });
    fleet.run(ADMINISTRATOR, site::Command::PreferForLeader { sites: vec![SiteId(2), SiteId(1)] });
    fleet.run(Actor::Duty(Duty::FailureDetection), ReportStall { node, stall: Some(Stall::Disk) });
    fleet.run(Fleet::NODE, ReportElections { node: first, count: 5 });
    let [common, reached] = [7, 9].map(|revision| Cursor { epoch: Epoch::FIRST, revision: Revision(revision) });
    fleet.run(Fleet::NODE, ReportLeftBehind { node, common, reached });
    fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect()
}
