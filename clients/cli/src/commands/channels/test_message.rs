//! `bursar channel test`

use bursar_wire::{
    channel_tests::{ChannelTest, TestChannel},
    channels::Channel,
};
use clap::Args;

use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::ChangeOptions,
    output,
    session::Session,
};

#[derive(Args, Clone, Debug)]
pub struct TestOptions {
    /// ID or name of the channel
    channel: String,
    /// Recipient of the mail [default: those that get the alerts of the whole fleet]
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
}

impl TestOptions {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let channel: Channel = session.find(&self.channel).await?;
        let request = TestChannel { channel: channel.id, to: self.to };
        let answer = session.client.post("notifications/test", &request, ChangeOptions::default().change()).await?;
        let test: ChannelTest = answer.json()?;
        let mut details = vec![("delivered", if test.delivered { "yes" } else { "no" }.to_owned())];
        details.extend((!test.recipients.is_empty()).then(|| ("to", test.recipients.join(", "))));
        details.extend([("key", test.key.clone()), ("answer", test.answer.clone())]);
        session.show(&test, || output::details(details))?;
        if test.delivered {
            return Ok(());
        }
        let message = format!("Cannot send through {}, see the answer above.", channel.described());
        Err(Failure::new(Exit::Failed, message, format!("bursar channel show id:{}", channel.id)))
    }
}
