//! `bursar upgrade start`

use bursar_domain::upgrade::Check;
use bursar_net::shell::quoted;
use bursar_wire::{
    Client, durations,
    numbers::parse_whole_number,
    servers::Server,
    upgrades::{AcceptCheck, ExcludeServer, Plan, StartOptions, StartUpgrade, Upgrade},
};
use clap::Args;

use super::{
    plan::{check_startable, display, make_plan},
    reasons::{self, WithReason},
    show_upgrade,
    watch::watch,
};
use crate::{
    commands::releases::find_release,
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, VersionOptions},
    session::{Confirmation, Session},
};

/// The maximum number of plans to make. In a fleet that changes all the time, each plan may be out of date at once.
const PLANS_MAX: u32 = 10;

/// `bursar upgrade start`
#[derive(Args, Clone, Debug)]
pub struct Start {
    /// Version or ID of the release
    #[arg(value_name = "VERSION")]
    release: String,
    /// Maximum number of storage servers of a destination that switch at the same time [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = parse_whole_number::<u32>)]
    parallel: Option<u32>,
    /// Pause after each storage server in seconds, or with a unit as in 10m [default: none]
    #[arg(long, value_name = "SPAN", value_parser = durations::parse)]
    pause: Option<u64>,
    /// Finalize the upgrade automatically this long after the installation, as in 24h [default: never]
    #[arg(long, value_name = "SPAN", value_parser = durations::parse)]
    finalize_after: Option<u64>,
    /// Failed check to accept, with the reason; repeatable
    #[arg(long, value_name = "CHECK=REASON", value_parser = reasons::parse)]
    accept: Vec<WithReason>,
    /// ID or name of a storage server that keeps its version, with the reason; repeatable
    #[arg(long, value_name = "SERVER=REASON", value_parser = reasons::parse)]
    exclude: Vec<WithReason>,
    /// Watch the upgrade until it ends or needs a decision, as `bursar upgrade show --watch`
    #[arg(long, conflicts_with = "dry_run")]
    watch: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Dry run: show the resulting events, change nothing
    #[arg(long)]
    dry_run: bool,
}

impl Start {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let release = find_release(session, &VersionOptions::default(), &self.release).await?;
        let mut exclude = Vec::new();
        for WithReason { subject, reason } in &self.exclude {
            let server: Server = session.find(subject).await?;
            exclude.push(ExcludeServer { server: server.id, reason: reason.clone() });
        }
        for _ in 1..PLANS_MAX {
            match self.start(session, release.id, &exclude).await {
                Err(failure) if failure.is_plan_stale => {
                    session.console.eprintln(&format!("{failure} Planning again.\n"))?;
                }
                result => return result,
            }
        }
        self.start(session, release.id, &exclude).await
    }

    /// Makes and shows a plan, and starts the upgrade by it.
    async fn start(&self, session: &mut Session<'_>, release: u64, exclude: &[ExcludeServer]) -> Result<(), Failure> {
        let plan = make_plan(&session.client, release, exclude.iter().map(|exclude| exclude.server).collect()).await?;
        self.find_checks(&plan)?;
        // Standard output is for the upgrade.
        session.console.eprintln(&display(&plan, &self.accept, session.width))?;
        let finalization = self
            .finalize_after
            .map(|seconds| format!("is finalized automatically {} after the installation", durations::display(seconds)));
        if let Some(finalization) = &finalization {
            session.console.eprintln(&format!("  The upgrade {finalization}."))?;
        }
        let (command, watch_option) = (self.command(), if self.watch { " --watch" } else { "" });
        let refusal = match check_startable(&plan, &self.accept, &format!("{command}{watch_option}")) {
            // The authority records an early start, so it must get the request.
            Err(refusal) if !self.is_early(&plan) => return Err(refusal),
            checked => checked.err(),
        };
        let accept = self.accept.iter().cloned().map(|WithReason { subject, reason }| AcceptCheck { check: subject, reason });
        let request = StartUpgrade {
            release: release.to_string(),
            plan_revision: plan.revision,
            options: StartOptions {
                parallel: self.parallel,
                pause_seconds: self.pause,
                finalize_after_seconds: self.finalize_after,
            },
            accept: accept.collect(),
            exclude: exclude.to_vec(),
        };
        let finalization = finalization.map_or_else(String::new, |finalization| format!(", which {finalization}"));
        let question = Confirmation::new(format!("Start the upgrade to version {}{finalization}", plan.version), command)
            .with_run_options(watch_option);
        let start_upgrade = async |client: &Client, change| Ok(client.post("upgrades", &request, change).await?);
        let answer = session.confirmed(question, &self.options(), start_upgrade).await;
        let answer = answer.map_err(|failure| match refusal {
            Some(refusal) if failure.exit == Exit::Conflict && !failure.is_plan_stale => refusal,
            _ => explain_unknown_outcome(failure),
        })?;
        if self.dry_run {
            return session.show_dry_run(&answer);
        }
        let upgrade: Upgrade = answer.json()?;
        session.console.eprintln(&format!("started {}", upgrade.summary.described()))?;
        if self.watch { watch(session, upgrade).await } else { show_upgrade(session, &upgrade) }
    }

    /// Whether this is a confirmed start within the waiting period, without an override.
    fn is_early(&self, plan: &Plan) -> bool {
        let check = Check::WaitingPeriod.code();
        let is_accepted = self.accept.iter().any(|accepted| accepted.subject == check);
        self.yes && !is_accepted && plan.findings.iter().any(|finding| finding.code == check)
    }

    /// Fails if there is no check with the name of an accepted one. A newer authority has checks that this program does not know.
    fn find_checks(&self, plan: &Plan) -> Result<(), Failure> {
        let exists = |name: &str| {
            Check::ALL.iter().any(|check| check.code() == name) || plan.findings.iter().any(|finding| finding.code == name)
        };
        let Some(unknown) = self.accept.iter().find(|accepted| !exists(&accepted.subject)) else { return Ok(()) };
        let names: Vec<&str> = Check::ALL.iter().filter(|check| check.is_acceptable()).map(|check| check.code()).collect();
        let message = format!("Not found: check “{}”.", unknown.subject);
        Err(Failure::usage(message, format!("bursar upgrade plan {}", plan.version))
            .with_hint(format!("Checks that can be accepted: {}.", names.join(", "))))
    }

    /// An idempotency key would be useless: a repetition starts by another plan, so it is another request.
    fn options(&self) -> ConfirmedOptions {
        let change = ChangeOptions { dry_run: self.dry_run, idempotency_key: None };
        ConfirmedOptions { yes: self.yes, edit: EditOptions { if_match: None, change } }
    }

    /// The command line without the options of the prompt and without `--watch`, which a dry run does not have.
    fn command(&self) -> String {
        let seconds = |seconds: Option<u64>| seconds.map(|seconds| format!("{seconds}s"));
        let options = [
            ("--parallel", self.parallel.map(|parallel| parallel.to_string())),
            ("--pause", seconds(self.pause)),
            ("--finalize-after", seconds(self.finalize_after)),
        ];
        let options = options.into_iter().filter_map(|(option, value)| Some((option, value?)));
        let text = |with_reason: &WithReason| format!("{}={}", with_reason.subject, with_reason.reason);
        let accept = self.accept.iter().map(|accept| ("--accept", text(accept)));
        let exclude = self.exclude.iter().map(|exclude| ("--exclude", text(exclude)));
        let options = options.chain(accept).chain(exclude).map(|(option, value)| format!(" {option} {}", quoted(&value)));
        format!("bursar upgrade start {}{}", quoted(&self.release), options.collect::<String>())
    }
}

/// Names the command that shows whether the upgrade was started.
fn explain_unknown_outcome(failure: Failure) -> Failure {
    match failure.exit {
        Exit::OutcomeUnknown => Failure { next: "bursar upgrade show".into(), ..failure },
        _ => failure,
    }
}
