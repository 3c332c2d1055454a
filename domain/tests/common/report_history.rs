//! A history of the weekly report of a channel.

use bursar_domain::{
    Actor, ChannelId, Command, Duty,
    channel::{self, Change, Medium},
};
use bursar_testing::{ADMINISTRATOR, Fleet};

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    let mut fleet = Fleet::new(0, 0);
    let channel = ChannelId(1);
    let values = Box::new(Change {
        name: Some("mail".into()),
        host: Some("smtp.example".into()),
        from: Some("bursar@example.com".into()),
        addresses: Some(vec!["ops@example.com".into()]),
        ..Change::default()
    });
    fleet.run(ADMINISTRATOR, channel::Command::Create { medium: Medium::Mail, values });
    fleet.run(ADMINISTRATOR, channel::Command::SetWeeklyReport { channel, enabled: true });
    let mut commands: Vec<_> =
        fleet.proposals.into_iter().map(|proposal| (proposal.submission.actor, proposal.submission.command)).collect();
    for error in [Some("try later".to_owned()), None] {
        commands.push((
            Actor::Duty(Duty::Notification),
            channel::Command::RecordReport { channel, reached: Vec::new(), error }.into(),
        ));
    }
    commands
}
