//! `bursar archive promote`, and what it shares with the commands that promote many archives.

mod bulk;

use bursar_wire::{
    Client,
    archives::Archive,
    client::Change,
    mirrors::{Promote, PromotionPlan},
    page::DryRun,
    query::ReadQuery,
    repositories::CredentialAccess,
    store_points::StorePoint,
};
use clap::Args;

use super::lookup::ArchiveReference;
use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ConfirmedOptions, VersionOptions},
    session::{Confirmation, Progress, Session},
};

pub use bulk::PromoteAll;

const HELP: &str = "The home is rebuilt on the best store point of its destination, and the URL of a repository stays. If that \
                    destination has no server online, the mirror takes over in place, and the URL changes. The credentials that \
                    can write are revoked. A home that returns is merged or kept.";

/// `bursar archive promote`
#[derive(Args, Clone, Debug)]
#[command(after_help = HELP)]
pub struct PromoteArchive {
    #[command(flatten)]
    archive: ArchiveReference,
    #[command(flatten)]
    how: PromotionOptions,
    #[command(flatten)]
    options: ConfirmedOptions,
}

#[derive(Args, Clone, Debug)]
struct PromotionOptions {
    /// ID or name of the store point on which the home is rebuilt [default: the best one of its destination]
    #[arg(long = "to", value_name = "STORE_POINT")]
    target_store_point: Option<String>,
    /// Make the mirror the device's archive in the mirror's destination
    #[arg(long, conflicts_with = "target_store_point")]
    in_place: bool,
    /// Wait until the new home is rebuilt and checked, and serves clients
    #[arg(long)]
    wait: bool,
}

impl PromotionOptions {
    async fn request(&self, session: &Session<'_>) -> Result<Promote, Failure> {
        let store_point = session.find_optional::<StorePoint>(self.target_store_point.as_deref()).await?;
        Ok(Promote { store_point, in_place: self.in_place.then_some(true) })
    }

    /// `command` is the command to repeat, without these options.
    fn confirmation(&self, what: String, mut command: String, request: Promote) -> Confirmation {
        command.extend(request.store_point.map(|id| format!(" --to {id}")));
        command.extend(self.in_place.then_some(" --in-place"));
        Confirmation::permanent(what, command).with_run_options(if self.wait { " --wait" } else { "" })
    }
}

/// A server that goes offline or returns meanwhile must not turn the plan that was shown into another one.
fn as_planned(request: Promote, plan: &PromotionPlan) -> Promote {
    Promote { in_place: Some(plan.in_place), ..request }
}

fn path(archive: &Archive) -> String {
    format!("{}/promote", archive.api_path())
}

/// Whether an operator may have to promote the archive. The record of a lost archive without a mirror is only history.
fn has_lost_home(archive: &Archive) -> bool {
    let has_mirror = archive.awaits_promotion || archive.mirror.is_some();
    archive.home_unreadable && !archive.superseded && (has_mirror || !archive.is_removed())
}

impl PromoteArchive {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let Self { archive, how, options } = self;
        // A repetition with a key must name the same archive as the first request.
        let has_key = options.change().request_id.is_some();
        let rank = |row: &Archive| (has_lost_home(row), row.superseded == has_key, !row.is_removed());
        let archive = archive.find_by(session, &VersionOptions::default(), rank).await?;
        let (path, mut request) = (path(&archive), how.request(session).await?);
        let preview = session.client.post(&path, &request, options.as_dry_run()).await?;
        if options.dry_run() {
            return session.show_dry_run(&preview);
        }
        let DryRun { warnings, promotion, .. } = preview.json()?;
        if options.yes {
            session.show_warnings(&warnings)?;
        } else {
            let what = format!("Give up the home of {}, and promote the mirror", archive.described());
            session.confirm(how.confirmation(what, format!("bursar archive promote {}", archive.guid), request), &warnings)?;
        }
        if let Some(plan) = promotion.filter(|_| !has_key) {
            request = as_planned(request, &plan);
        }
        let mut promoted = send(session, &path, request, options.change()).await?;
        session.console.eprintln(&format!("promoted {}", promoted.described()))?;
        if how.wait {
            promoted = wait(session, &promoted).await?;
        }
        session.show_one(&promoted)?;
        next_steps(session, &[promoted])
    }
}

async fn send(session: &Session<'_>, path: &str, request: Promote, change: Change) -> Result<Archive, Failure> {
    let has_key = change.request_id.is_some();
    match session.client.post(path, &request, change).await.map_err(Failure::from) {
        Ok(answer) => Ok(answer.json()?),
        Err(failure) if failure.exit == Exit::OutcomeUnknown && !has_key => {
            Err(failure.with_hint("Repeat the command without --idempotency-key. A home that is readable is never replaced."))
        }
        Err(failure) => Err(failure),
    }
}

/// Waits until a promoted archive serves clients.
async fn wait(session: &mut Session<'_>, archive: &Archive) -> Result<Archive, Failure> {
    let (path, show) = (archive.api_path(), format!("bursar archive show {}", archive.id));
    let interrupted = Failure::new(Exit::Interrupted, "Stopped waiting. The promotion continues.", show.clone());
    let read = async |client: &Client| client.get(&path, &ReadQuery::default()).await?.json().map(Promoting);
    let first = read(&session.client).await?;
    let Promoting(after) = session.follow(first, read, interrupted).await?;
    if after.is_removed() || after.superseded {
        return Err(Failure::new(Exit::Failed, format!("The new home of {} was lost or given up.", after.described()), show));
    }
    if let Some(damage) = &after.damage {
        session.console.eprintln(&format!("warning: {} is damaged: {}", after.described(), damage.detail))?;
    }
    Ok(after)
}

fn next_steps(session: &mut Session<'_>, promoted: &[Archive]) -> Result<(), Failure> {
    let repositories: Vec<_> = promoted.iter().filter(|archive| archive.repository.is_some()).collect();
    if repositories.is_empty() {
        return Ok(());
    }
    if repositories.iter().any(|archive| archive.mirror.is_some()) {
        session.console.eprintln("Prunes are refused while the former store point is neither online nor abandoned.")?;
    }
    let can_write = |archive: &&Archive| {
        archive.repository.iter().flat_map(|repository| &repository.credentials).any(|it| it.access != CredentialAccess::Restore)
    };
    let (kept, repositories): (Vec<_>, Vec<_>) = repositories.into_iter().partition(can_write);
    if !kept.is_empty() {
        session.console.eprintln(
            "The devices keep their credentials. The alert `devices_locked_out` lists the devices that cannot back up yet, with the remedy.",
        )?;
        session.console.eprintln(&format!("next: bursar archive list --filter locked_out=on{}", session.connection))?;
    }
    if repositories.is_empty() {
        return Ok(());
    }
    session.console.eprintln("Issue a new credential to each device, and run `restic check` with it before the next backup.")?;
    repositories.iter().try_for_each(|Archive { device, destination, .. }| {
        let options = &session.connection;
        let command = format!("bursar credential add id:{device} --destination id:{destination} --out DIRECTORY{options}");
        session.console.eprintln(&format!("next: {command}"))
    })
}

struct Promoting(Archive);

impl Promoting {
    /// What the server has yet to do.
    fn step(&self) -> Option<&'static str> {
        let Self(archive) = self;
        let is_pending = archive.repository.as_ref().is_some_and(|repository| repository.pending);
        let steps = [(archive.rebuilding, "rebuild"), (archive.awaits_audit, "check"), (is_pending, "serve")];
        steps.into_iter().find_map(|(is_due, step)| is_due.then_some(step))
    }
}

impl Progress for Promoting {
    fn progress(&self) -> String {
        let Self(archive) = self;
        let Some(step) = self.step().filter(|_| !self.has_ended()) else {
            let outcome = if archive.is_removed() || archive.superseded { "was given up" } else { "is complete" };
            return format!("the promotion of {} {outcome}", archive.described());
        };
        let error = archive.job_error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        let server = archive.home.server_name.as_deref().unwrap_or_default();
        format!("waiting for server “{server}” to {step} {}{error}", archive.described())
    }

    fn has_ended(&self) -> bool {
        self.0.is_removed() || self.0.superseded || self.step().is_none()
    }
}
