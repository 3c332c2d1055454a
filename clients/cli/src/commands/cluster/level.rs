//! `bursar cluster raise-level`
//!
//! The ledger raises the feature level by one step at a time. `--to` sends one request for each step, after one confirmation.

use bursar_wire::{
    Client,
    client::{Answer, Change},
    cluster::{AgreedLevel, Member, MemberIntent, RaiseLevel},
    numbers::parse_whole_number,
};
use clap::Args;

use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ConfirmedOptions, ListOptions},
    session::{Confirmation, Session},
};

const PATH: &str = "cluster/level";

#[derive(Args, Clone, Debug)]
pub struct RaiseLevelCommand {
    /// The next level [default: the current level plus 1]
    #[arg(value_parser = parse_level)]
    level: Option<u16>,
    /// Level to reach in as many steps as needed, or `newest` for the highest level of the installed version; not with --idempotency-key
    // Repeating this form is safe without a key, and one key cannot identify several requests.
    #[arg(long = "to", value_name = "LEVEL|newest", value_parser = parse_target, conflicts_with_all = ["level", "idempotency_key"])]
    target: Option<Target>,
    #[command(flatten)]
    options: ConfirmedOptions,
}

#[derive(Clone, Copy, Debug)]
enum Target {
    Level(u16),
    Newest,
}

fn parse_level(text: &str) -> Result<u16, String> {
    match parse_target(text) {
        Ok(Target::Newest) => Err("use `--to newest`".to_owned()),
        _ => parse_whole_number(text).map_err(|error| error.to_string()),
    }
}

fn parse_target(text: &str) -> Result<Target, String> {
    match text.trim() {
        word if word.eq_ignore_ascii_case("newest") => Ok(Target::Newest),
        number => parse_whole_number(number)
            .map(Target::Level)
            .map_err(|_| format!("must be `newest` or a whole number up to {}", u16::MAX)),
    }
}

impl RaiseLevelCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let Self { level, target, options } = self;
        if let Some(target) = target {
            return raise_to(session, target, &options).await;
        }
        let level = match level {
            Some(level) => level,
            None => session.read::<AgreedLevel>(PATH).await?.level.saturating_add(1),
        };
        let answer = session.confirmed(question(level, ""), &options, async |client, change| step(client, level, change).await);
        let answer = answer.await?;
        if options.dry_run() { session.show_dry_run(&answer) } else { show(session, &answer.json()?) }
    }
}

async fn raise_to(session: &mut Session<'_>, target: Target, options: &ConfirmedOptions) -> Result<(), Failure> {
    let current: AgreedLevel = session.read(PATH).await?;
    let target = supported_level(session, target).await?;
    if target < current.level {
        let message = format!("Cannot raise the feature level to {target}: it is {}, and cannot be lowered.", current.level);
        return Err(Failure::new(Exit::Conflict, message, "bursar status"));
    }
    if target == current.level {
        session.console.eprintln("unchanged: the cluster already has this level")?;
        return show(session, &current);
    }

    let first = current.level + 1;
    let first_step = async |client: &Client, change| step(client, first, change).await;
    let mut answer = session.confirmed(question(target, "--to "), options, first_step).await?;
    if options.dry_run() {
        if first < target {
            session
                .console
                .eprintln(&format!("the dry run shows the first of {} steps to level {target}", target - current.level))?;
        }
        return session.show_dry_run(&answer);
    }
    for reached in first..target {
        session.console.eprintln(&format!("raised the feature level to {reached}"))?;
        answer = step(&session.client, reached + 1, Change::default()).await.map_err(|failure| match failure.exit {
            Exit::OutcomeUnknown => failure.with_hint("Repeat the command: it continues from the current level."),
            _ => failure,
        })?;
    }
    show(session, &answer.json()?)
}

/// The level that `target` names. It is compared with the nodes before the first step, so that a wrong number changes nothing. The
/// ledger checks the storage servers at each step.
async fn supported_level(session: &Session<'_>, target: Target) -> Result<u16, Failure> {
    let (mut members, _) = session.list::<Member>(&ListOptions::default()).await?;
    members.retain(|member| member.intent != MemberIntent::Removed);
    let level = match target {
        Target::Level(level) => level,
        // The highest level, not the lowest: a node that was left out of an upgrade must be reported.
        Target::Newest => members.iter().map(|member| member.supported_level).max().unwrap_or_default(),
    };
    let Some(behind) = members.iter().find(|member| member.supported_level < level) else {
        return Ok(level);
    };
    let message = format!(
        "Cannot raise the feature level to {level}: {} runs version {}, which supports level {}. Nothing was changed.",
        behind.described(),
        behind.version,
        behind.supported_level
    );
    Err(Failure::new(Exit::Conflict, message, Member::LIST).with_hint("Upgrade the node first, or choose a lower level."))
}

fn question(level: u16, option: &str) -> Confirmation {
    let what = format!("Permanently raise the feature level to {level}");
    Confirmation::permanent(what, format!("bursar cluster raise-level {option}{level}"))
}

async fn step(client: &Client, level: u16, change: Change) -> Result<Answer, Failure> {
    Ok(client.put(PATH, &RaiseLevel { level }, change).await?)
}

fn show(session: &mut Session<'_>, agreed: &AgreedLevel) -> Result<(), Failure> {
    session.show(agreed, || format!("the feature level is {}", agreed.level))
}
