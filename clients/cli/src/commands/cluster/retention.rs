//! `bursar cluster retention`

use bursar_domain::Cursor;
use bursar_wire::{
    Client, durations,
    retention::{Retention, SetRetention},
    sizes,
};
use clap::Args;

use crate::{
    failure::Failure,
    options::ConfirmedOptions,
    output,
    session::{Confirmation, Session},
};

/// The path of the policy in the API.
const PATH: &str = "cluster/retention";

/// `bursar cluster retention`
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The options replace the whole policy: a limit that is not given is removed. Without them, the policy is shown."
)]
pub struct RetentionCommand {
    /// Age after which events are deleted, as in 90d
    #[arg(long, value_name = "SPAN", value_parser = durations::parse_with_unit)]
    max_age: Option<u64>,
    /// Size of the history above which the oldest events are deleted, as in 10GiB
    #[arg(long, value_name = "SIZE", value_parser = sizes::parse)]
    max_size: Option<u64>,
    /// Keep all events from now on
    #[arg(long, conflicts_with_all = ["max_age", "max_size"])]
    off: bool,
    #[command(flatten)]
    options: ConfirmedOptions,
}

impl RetentionCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let request = SetRetention { max_age_seconds: self.max_age, max_bytes: self.max_size };
        let set = async |client: &Client, change| Ok(client.put(PATH, &request, change).await?);
        let answer = match self.question() {
            Some(question) => session.confirmed(question, &self.options, set).await?,
            None if self.off => session.client.put(PATH, &request, self.options.change()).await?,
            None => {
                let retention = session.read(PATH).await?;
                return show(session, &retention);
            }
        };
        if self.options.dry_run() { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }

    /// `None` if no limit is given.
    fn question(&self) -> Option<Confirmation> {
        let age = self.max_age.map(|age| (format!("older than {}", durations::display(age)), format!("--max-age {age}s")));
        let size = self.max_size.map(|size| (format!("beyond {}", sizes::display(size)), format!("--max-size {size}")));
        let (limits, options): (Vec<_>, Vec<_>) = age.into_iter().chain(size).unzip();
        let what = format!("Permanently delete events {}, now and in the future", limits.join(" or "));
        let warning = (limits.len() == 1).then(|| "this replaces the whole policy, and removes any other limit".to_owned());
        let command = format!("bursar cluster retention {}", options.join(" "));
        (!limits.is_empty()).then(|| Confirmation::permanent(what, command).with_warning(warning))
    }
}

fn show(session: &mut Session<'_>, retention: &Retention) -> Result<(), Failure> {
    let Retention { max_age_seconds, max_bytes, floor, .. } = retention;
    let is_complete = floor.parse::<Cursor>().is_ok_and(|floor| floor.revision.0 == 0);
    let details = vec![
        ("max age", max_age_seconds.map_or_else(|| "unlimited".to_owned(), durations::display)),
        ("max size", sizes::display_limit(*max_bytes)),
        ("history", if is_complete { "complete".to_owned() } else { format!("begins after {floor}") }),
    ];
    session.show(retention, || output::details(details))
}
