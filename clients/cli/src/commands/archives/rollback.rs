//! `bursar archive rollback`
//!
//! The ledger knows only times. The server of the repository knows its snapshots, so the command asks it for the time of a snapshot,
//! and for the preview.

use std::time::Duration;

use bursar_archives::{ArchiveClient, RollbackEffect, Snapshots};
use bursar_domain::Timestamp;
use bursar_wire::{
    Client,
    archives::{Archive, TicketAccess},
    query::ReadQuery,
    repositories::RollBack,
    times::timestamp,
    wording::counted,
};
use clap::Args;
use tokio::time::timeout;

use super::{connection::Connection, repositories::parse_time};
use crate::{
    Console,
    failure::{Exit, Failure, Next, TokenFault},
    object::ApiObject,
    options::ConfirmedOptions,
    session::{Confirmation, Progress, Session},
};

/// A rollback to a time does not need the server, and does not wait long for it.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(5);
/// As in the lists of restic.
const SHORT_ID_DIGITS: usize = 8;

#[derive(Args, Clone, Debug)]
#[group(skip)]
pub struct Rollback {
    /// Time to return to: RFC 3339, an age such as 2h, or the exact time of a restore point
    #[arg(long, value_name = "TIME", value_parser = parse_time, required_unless_present = "to_snapshot")]
    to: Option<String>,
    /// Snapshot to return to, also one that was forgotten: its ID as restic shows it
    #[arg(long, value_name = "ID", value_parser = parse_snapshot, conflicts_with = "to")]
    to_snapshot: Option<String>,
    /// Wait until the server has finished the rollback
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    options: ConfirmedOptions,
}

fn parse_snapshot(text: &str) -> Result<String, String> {
    let id = text.trim().to_ascii_lowercase();
    if (SHORT_ID_DIGITS..=64).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        Ok(id)
    } else {
        Err(format!("must be the first {SHORT_ID_DIGITS} or more digits of an ID from `restic snapshots`"))
    }
}

impl Rollback {
    pub(super) async fn run(self, session: &mut Session<'_>, archive: &Archive) -> Result<(), Failure> {
        let Self { to, to_snapshot, wait, options } = self;
        let mut snapshots = None;
        let to = match to_snapshot {
            Some(id) => time_of(&id, snapshots.insert(read_snapshots(session, archive, None).await?), archive)?,
            None => timestamp("", &to.unwrap_or_default()).map_err(|error| Failure::usage(error.to_string(), Next::Help))?,
        };
        let is_previewed = options.dry_run() || !options.yes;
        if is_previewed && snapshots.is_none() {
            snapshots =
                timeout(PREVIEW_TIMEOUT, read_snapshots(session, archive, Some(Duration::ZERO))).await.ok().and_then(Result::ok);
        }
        let effect = describe(snapshots.map(|snapshots| snapshots.effect_of_rollback(to)));
        let request = RollBack { to: to.to_string() };
        let path = archive.api_path();
        let question = Confirmation::new(
            format!("Roll {} back to {to}", archive.described()),
            format!("bursar archive rollback {} --to {to}", archive.guid),
        )
        .with_run_options(if wait { " --wait" } else { "" })
        .with_warning(Some(format!("{effect} The device needs a new credential.")));
        let post = async |client: &Client, change| Ok(client.post(&format!("{path}/rollback"), &request, change).await?);
        let answer = session.confirmed(question, &options, post).await?;
        if options.dry_run() {
            session.console.eprintln(&effect)?;
        }
        if options.dry_run() || !wait {
            return session.show_changed::<Archive>(&answer, options.dry_run(), "rolling back");
        }
        let show = format!("bursar archive show {}", archive.id);
        let interrupted = Failure::new(Exit::Failed, "Stopped waiting. The rollback continues.", show.clone());
        let read = async |client: &Client| client.get(&path, &ReadQuery::default()).await?.json().map(RollingBack);
        let RollingBack(after) = session.follow(RollingBack(answer.json()?), read, interrupted).await?;
        if after.is_removed() {
            return Err(Failure::new(Exit::Failed, "The archive was lost or deleted during the rollback.", show));
        }
        session.show_one(&after)?;
        let (device, destination) = (after.device, after.destination);
        let mut next = format!("next: bursar credential add id:{device} --destination id:{destination} --out DIRECTORY");
        if after.repository.is_some_and(|repository| repository.trash_held) {
            session
                .console
                .eprintln("Check the snapshots, and run `bursar archive accept-deletions` before the device can write again.")?;
            next.push_str(" --access restore");
        }
        session.console.eprintln(&next)
    }
}

/// Each kind of ticket can list, and the caller may have the permission for only one.
async fn read_snapshots(
    session: &mut Session<'_>,
    archive: &Archive,
    retry_timeout: Option<Duration>,
) -> Result<Snapshots, Failure> {
    let mut connection = Connection::of_operator(session, archive, TicketAccess::Verify, retry_timeout);
    let read = async |client: &mut ArchiveClient, _: &mut Console| client.snapshots().await;
    match connection.request("list the snapshots", read).await {
        Err(failure) if failure.token_fault == Some(TokenFault::Insufficient) => {
            connection.access = TicketAccess::Restore;
            connection.request("list the snapshots", read).await
        }
        listed => listed,
    }
}

fn time_of(id: &str, snapshots: &Snapshots, archive: &Archive) -> Result<Timestamp, Failure> {
    let matching = snapshots.matching(id);
    if matching.len() > 1 {
        return Err(Failure::usage(
            format!("{} snapshots begin with {id}. Give more digits of the ID.", matching.len()),
            Next::Help,
        ));
    }
    matching.first().and_then(|id| snapshots.arrival_of(*id)).ok_or_else(|| {
        let message = format!("The {} has no snapshot {id}, also not in its trash.", archive.described());
        Failure::new(Exit::NotFound, message, format!("bursar archive show {}", archive.id))
            .with_hint("Copy the ID from `restic snapshots`, or name a time with --to.")
    })
}

fn describe(effect: Option<RollbackEffect>) -> String {
    let Some(RollbackEffect { returning, leaving, staying }) = effect else {
        return "Later backups move to the trash. They are not counted, because the server of the repository could not be asked."
            .to_owned();
    };
    let snapshots = |count: usize| counted(count as u64, "snapshot");
    let afterwards = snapshots(staying + returning);
    format!(
        "The rollback brings back {}, moves {} to the trash, and leaves {afterwards} in all.",
        snapshots(returning),
        snapshots(leaving)
    )
}

struct RollingBack(Archive);

impl Progress for RollingBack {
    fn progress(&self) -> String {
        let server = self.0.home.server_name.as_deref().unwrap_or_default();
        if self.has_ended() {
            "the rollback has ended".to_owned()
        } else {
            format!("waiting for server “{server}” to roll back")
        }
    }

    fn has_ended(&self) -> bool {
        self.0.is_removed() || self.0.repository.as_ref().is_none_or(|repository| repository.rolling_back_to.is_none())
    }
}
