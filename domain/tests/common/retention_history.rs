//! A history of retention, in a cluster at the fifth level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, Duty, Level, Revision, Timestamp,
    authority_node::{self, Facts},
    cluster::{self, retention::Policy},
};
use bursar_testing::{ADMINISTRATOR, Founding, admission, first_token, node_facts};

/// The commands of the history, with their actors. An hour passes between them.
pub fn commands() -> Vec<(Actor, Command)> {
    let facts = |number| Facts { supported: Level::FIFTH, ..node_facts(number) };
    let founding = Founding { level: Some(Level::FIFTH), ..Founding::by(facts(1)) };
    let policy = Policy { max_age_seconds: Some(3_600), max_bytes: Some(1 << 30) };
    let mut commands: Vec<(Actor, Command)> = vec![(Actor::Founder, founding.command()), (Actor::Founder, first_token())];
    // The join token is still valid when it is used.
    commands.extend(admission(facts(2), Timestamp(1_760_000_000_000).plus_ms(4 * 3_600_000)));
    commands.push((Actor::Duty(Duty::Membership), authority_node::Command::Settle { node: AuthorityNodeId(2) }.into()));
    commands.push((ADMINISTRATOR, cluster::Command::SetRetention { policy }.into()));
    commands.push((Actor::Duty(Duty::Retention), cluster::Command::ApplyRetention { floor: Revision(11) }.into()));
    commands
}
