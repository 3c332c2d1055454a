//! `bursar archive failback` and `bursar destination failback`

use std::collections::BTreeSet;

use bursar_wire::{
    Client,
    archives::Archive,
    client::Change,
    destinations::Destination,
    mirrors::{ArchiveFailback, MirrorState},
    page::DryRun,
    query::ReadQuery,
    wording::counted,
};
use clap::Args;
use serde_json::json;

use super::{
    lookup::{ArchiveReference, matching},
    refusals::{Refusal, outcome},
};
use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ConfirmedOptions, VersionOptions},
    session::{Confirmation, Progress, Session},
};

const HELP: &str = "The archive that has taken over becomes the mirror again, and the former home takes all backups that it lacks. \
                    The URL and the credentials from before the promotion work again. Those issued since are revoked.";
const AWAITING: &str = "awaits_failback=true";

/// `bursar archive failback`
#[derive(Args, Clone, Debug)]
#[command(after_help = HELP)]
pub struct FailBackArchive {
    #[command(flatten)]
    archive: ArchiveReference,
    /// Wait until the home has all backups, and its mirror is in sync
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    options: ConfirmedOptions,
}

/// `bursar destination failback`
#[derive(Args, Clone, Debug)]
#[command(after_help = format!("{HELP} A refusal does not stop the other archives."))]
pub struct FailBackAll {
    /// ID or name of the destination that has returned
    destination: String,
    /// Wait until the homes have all backups, and their mirrors are in sync
    #[arg(long)]
    wait: bool,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
    /// Dry run: show the effects for each device, change nothing
    #[arg(long)]
    dry_run: bool,
}

fn path(archive: &Archive) -> String {
    format!("{}/failback", archive.api_path())
}

/// `None` unless another archive has the backups since a promotion in place.
pub(super) async fn describe(
    session: &mut Session<'_>,
    archive: &Archive,
    version: &VersionOptions,
) -> Result<Option<String>, Failure> {
    let ArchiveFailback { successor, running, .. } = session.read_if_supported(&path(archive), version).await?;
    Ok(successor.map(|successor| {
        if running {
            format!("running: the home is taking the backups of archive {successor}")
        } else {
            format!("the backups since the promotion are in archive {successor}")
        }
    }))
}

async fn awaiting(session: &Session<'_>) -> Result<Vec<Archive>, Failure> {
    matching(session, &VersionOptions::default(), AWAITING.to_owned()).await
}

fn confirmation(archives: &str, command: String, waits: bool) -> Confirmation {
    Confirmation::permanent(format!("Fail back {archives}"), command).with_run_options(if waits { " --wait" } else { "" })
}

impl FailBackArchive {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let awaiting = BTreeSet::from_iter(awaiting(session).await?.iter().map(|archive| archive.id));
        let rank = |row: &Archive| (awaiting.contains(&row.id), !row.is_removed());
        let archive = self.archive.find_by(session, &VersionOptions::default(), rank).await?;
        let preview = session.client.act(&path(&archive), self.options.as_dry_run()).await?;
        if self.options.dry_run() {
            return session.show_dry_run(&preview);
        }
        let DryRun { warnings, .. } = preview.json()?;
        if self.options.yes {
            session.show_warnings(&warnings)?;
        } else {
            let command = format!("bursar archive failback {}", archive.guid);
            session.confirm(confirmation(&archive.described(), command, self.wait), &warnings)?;
        }
        let mut archive = start(session, &archive, self.options.change()).await?;
        if self.wait {
            archive = wait(session, &archive).await?;
        }
        session.show_one(&archive)?;
        next_steps(session, &[archive])
    }
}

impl FailBackAll {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let destination: Destination = session.find(&self.destination).await?;
        let mut planned = Vec::new();
        let mut refusals = Vec::new();
        let mut warnings = Vec::new();
        for archive in awaiting(session).await?.into_iter().filter(|archive| archive.destination == destination.id) {
            match session.client.act(&path(&archive), Change { dry_run: true, ..Change::default() }).await {
                Ok(preview) => {
                    warnings.extend(preview.json::<DryRun>()?.warnings);
                    planned.push(archive);
                }
                Err(error) => refusals.push(Refusal::of(&archive, error.into())?),
            }
        }
        let mut shown = BTreeSet::new();
        warnings.retain(|warning| shown.insert(warning.detail.clone()));
        session.show_warnings(&warnings)?;
        if planned.is_empty() && refusals.is_empty() {
            let described = destination.described();
            session
                .console
                .eprintln(&format!("No archive of {described} awaits a failback. Name the destination that was lost."))?;
        }
        let list = format!("{} --filter {AWAITING}", Archive::LIST);
        let count = counted(planned.len() as u64, "archive");
        if self.dry_run {
            session.console.eprintln("dry run, nothing was changed")?;
            let result = json!({ "items": planned, "refused": refusals, "warnings": warnings });
            session.show(&result, || format!("{count} would fail back"))?;
            return outcome(refusals, "cannot fail back", list);
        }
        if !self.yes && !planned.is_empty() {
            for refusal in &refusals {
                session.console.eprintln(&format!("skipping {}", refusal.detail))?;
            }
            session.confirm(confirmation(&count, format!("bursar destination failback {}", destination.id), self.wait), &[])?;
        }
        let archives = self.carry_out(session, &planned, &mut refusals).await?;
        let count = counted(archives.len() as u64, "archive");
        let state = if self.wait { "failed back" } else { "failing back" };
        session.show(&json!({ "items": archives, "refused": refusals }), || format!("{count} {state}"))?;
        next_steps(session, &archives)?;
        outcome(refusals, "not failed back", list)
    }

    async fn carry_out(
        &self,
        session: &mut Session<'_>,
        planned: &[Archive],
        refusals: &mut Vec<Refusal>,
    ) -> Result<Vec<Archive>, Failure> {
        let mut started = Vec::new();
        for archive in planned {
            match start(session, archive, Change::default()).await {
                Ok(archive) => started.push(archive),
                Err(failure) => refusals.push(Refusal::of(archive, failure)?),
            }
        }
        if !self.wait {
            return Ok(started);
        }
        let mut complete = Vec::new();
        for archive in &started {
            match wait(session, archive).await {
                Ok(archive) => complete.push(archive),
                Err(failure) => refusals.push(Refusal::of(archive, failure)?),
            }
        }
        Ok(complete)
    }
}

async fn start(session: &mut Session<'_>, archive: &Archive, change: Change) -> Result<Archive, Failure> {
    let started = session.client.act(&path(archive), change).await?.json()?;
    session.console.eprintln(&format!("failing back {}", archive.described()))?;
    Ok(started)
}

/// `started` is the response to the command, so its mirror is the archive that had taken over.
async fn wait(session: &mut Session<'_>, started: &Archive) -> Result<Archive, Failure> {
    let show = format!("bursar archive show {}", started.id);
    let interrupted = Failure::new(Exit::Interrupted, "Stopped waiting. The failback continues.", show.clone());
    let failback_path = path(started);
    let archive_path = started.api_path();
    let read = async |client: &Client| {
        // First, so that the archive is not older than the end of its failback.
        let failback = client.get(&failback_path, &ReadQuery::default()).await?.json()?;
        client.get(&archive_path, &ReadQuery::default()).await?.json().map(|archive| FailingBack { failback, archive })
    };
    let first = read(&session.client).await?;
    let FailingBack { failback, archive } = session.follow(first, read, interrupted).await?;
    let mut has_lost_successor = false;
    if let Some(id) = started.mirror.as_ref().and_then(|mirror| mirror.archive) {
        let successor: Option<Archive> = session.find_by_id(&VersionOptions::default(), &id.to_string()).await?;
        has_lost_successor = successor.is_none_or(|successor| successor.is_removed());
    }
    let problem = if archive.is_removed() || archive.superseded {
        "its home was lost or given up"
    } else if has_lost_successor {
        "the archive that had taken over was lost or deleted, so backups may be missing"
    } else if failback.successor.is_some() {
        "another mirror has taken over from it, too. Repeat the command"
    } else if archive.damage.is_some() || archive.mirror.as_ref().is_some_and(|mirror| mirror.state == MirrorState::Damaged) {
        "the home or its mirror is damaged"
    } else {
        return Ok(archive);
    };
    Err(Failure::new(Exit::Failed, format!("The failback of {} is not complete: {problem}.", archive.described()), show))
}

fn next_steps(session: &mut Session<'_>, archives: &[Archive]) -> Result<(), Failure> {
    if archives.iter().all(|archive| archive.repository.is_none()) {
        return Ok(());
    }
    session
        .console
        .eprintln("The alert `devices_locked_out` lists each device, with the remedy, until it backs up to its former home.")?;
    session.console.eprintln(&format!("next: bursar archive list --filter locked_out=on{}", session.connection))
}

struct FailingBack {
    failback: ArchiveFailback,
    archive: Archive,
}

impl FailingBack {
    /// What the server of the home has yet to do.
    fn step(&self) -> Option<&'static str> {
        let Self { failback, archive } = self;
        if archive.is_removed() || archive.superseded {
            None
        } else if failback.running {
            Some("take back the backups of")
        } else if archive.repository.as_ref().is_some_and(|repository| repository.pending) {
            Some("serve")
        } else if archive.mirror.as_ref().is_some_and(|it| matches!(it.state, MirrorState::Copying | MirrorState::Behind)) {
            Some("update the mirror of")
        } else {
            None
        }
    }
}

impl Progress for FailingBack {
    fn progress(&self) -> String {
        let archive = &self.archive;
        let Some(step) = self.step() else { return format!("the failback of {} has ended", archive.described()) };
        let error = archive.mirror.as_ref().and_then(|mirror| mirror.error.as_ref());
        let error = error.map(|error| format!(": {error}")).unwrap_or_default();
        let server = archive.home.server_name.as_deref().unwrap_or_default();
        format!("waiting for server “{server}” to {step} {}{error}", archive.described())
    }

    fn has_ended(&self) -> bool {
        self.step().is_none()
    }
}
