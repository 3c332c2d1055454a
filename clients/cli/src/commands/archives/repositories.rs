//! The commands of `bursar archive` for restic repositories.

use bursar_wire::{
    Client,
    archives::Archive,
    client::Answer,
    repositories::{Repository, SetQuota},
    sizes,
    times::timestamp,
};
use clap::Subcommand;

use super::{lookup::ArchiveReference, restore_points, rollback::Rollback};
use crate::{
    failure::{Exit, Failure},
    object::ApiObject,
    options::{ConfirmedOptions, EditOptions, VersionOptions, parse_as_of},
    session::{Confirmation, Session, effect_of_edit},
};

#[derive(Subcommand, Clone, Debug)]
pub enum RepositoryCommand {
    /// Set the quota of a restic repository
    Quota {
        #[command(flatten)]
        archive: ArchiveReference,
        /// A size such as 500GB, `unlimited`, or `group` for the quota of the device's group
        #[arg(value_name = "SIZE", value_parser = parse_quota)]
        quota: SetQuota,
        #[command(flatten)]
        options: EditOptions,
    },
    /// List the weekly and monthly states of a restic repository that outlast its trash
    #[command(after_help = "To read one: bursar credential add DEVICE --at TIME --out DIRECTORY\n\
                            To return to one: bursar archive rollback DEVICE --to TIME")]
    RestorePoints {
        #[command(flatten)]
        archive: ArchiveReference,
    },
    /// Return a restic repository to an earlier time or snapshot, and revoke the credentials that can change it
    #[command(after_help = "To see that time first: bursar credential add DEVICE --at TIME --out DIRECTORY")]
    Rollback {
        #[command(flatten)]
        archive: ArchiveReference,
        #[command(flatten)]
        rollback: Rollback,
    },
    /// Accept a mass deletion in a restic repository, so that its trash expires again
    AcceptDeletions {
        #[command(flatten)]
        archive: ArchiveReference,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
    /// Permanently delete the trash of a restic repository before the end of its delay
    EmptyTrash {
        #[command(flatten)]
        archive: ArchiveReference,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

pub(crate) fn parse_time(text: &str) -> Result<String, String> {
    let time = parse_as_of(text.trim())?;
    let invalid =
        |_| "must be a time with its zone, such as 2031-05-17T08:30:00Z or 2031-05-17T10:30:00+02:00, or an age such as 2h";
    timestamp("", &time).map(|time| time.to_string()).map_err(invalid).map_err(str::to_owned)
}

/// `None` for `unlimited`.
pub(crate) fn parse_limit(text: &str) -> Result<Option<u64>, String> {
    if text.eq_ignore_ascii_case("unlimited") {
        Ok(None)
    } else {
        sizes::parse(text).map(Some).map_err(|error| error.to_string())
    }
}

fn parse_quota(text: &str) -> Result<SetQuota, String> {
    let quota_inherited = text.eq_ignore_ascii_case("group");
    Ok(SetQuota { quota_inherited, quota_bytes: if quota_inherited { None } else { parse_limit(text)? } })
}

pub(crate) fn repository_of(archive: &Archive) -> Result<&Repository, Failure> {
    archive.repository.as_ref().ok_or_else(|| {
        let message = format!("The {} is not a restic repository.", archive.described());
        Failure::new(Exit::Usage, message, format!("bursar archive show {}", archive.id))
    })
}

pub(crate) fn warn_if_pending(session: &mut Session<'_>, archive: &Archive) -> Result<(), Failure> {
    if !archive.repository.as_ref().is_some_and(|repository| repository.pending) {
        return Ok(());
    }
    let server = archive.home.server_name.as_deref().unwrap_or_default();
    session.console.eprintln(&format!(
        "warning: the last change is not in force yet, because server “{server}” has not confirmed it; see `bursar archive show {}`",
        archive.id
    ))
}

impl RepositoryCommand {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let (Self::Quota { archive, .. }
        | Self::RestorePoints { archive }
        | Self::Rollback { archive, .. }
        | Self::AcceptDeletions { archive, .. }
        | Self::EmptyTrash { archive, .. }) = &self;
        let archive = archive.find(session, &VersionOptions::default()).await?;
        let (trash, described) = (sizes::display(repository_of(&archive)?.trash_bytes), archive.described());
        let command = |name: &str| format!("bursar archive {name} {}", archive.guid);
        match self {
            Self::Quota { quota, options, .. } => {
                let answer = session.client.put(&format!("{}/quota", archive.api_path()), &quota, options.change()).await?;
                show(session, &archive, &answer, options.change.dry_run, "changed")
            }
            Self::RestorePoints { .. } => restore_points::list(session, &archive).await,
            Self::Rollback { rollback, .. } => rollback.run(session, &archive).await,
            Self::AcceptDeletions { options, .. } => {
                let question = Confirmation::new(format!("Accept the deletions in {described}"), command("accept-deletions"));
                let warning = format!("The {trash} in its trash expire again. What has passed its delay is removed at once.");
                act(session, &archive, "accept-deletions", question.with_warning(Some(warning)), &options).await
            }
            Self::EmptyTrash { options, .. } => {
                let question = Confirmation::permanent(format!("Empty the trash of {described}"), command("empty-trash"));
                let warning = format!("The trash has {trash}. Only what belongs to a restore point stays.");
                act(session, &archive, "empty-trash", question.with_warning(Some(warning)), &options).await
            }
        }
    }
}

async fn act(
    session: &mut Session<'_>,
    archive: &Archive,
    action: &str,
    question: Confirmation,
    options: &ConfirmedOptions,
) -> Result<(), Failure> {
    let path = format!("{}/{action}", archive.api_path());
    let answer =
        session.confirmed(question, options, async |client: &Client, change| Ok(client.act(&path, change).await?)).await?;
    show(session, archive, &answer, options.dry_run(), "changed")
}

fn show(session: &mut Session<'_>, before: &Archive, answer: &Answer, dry_run: bool, effect: &str) -> Result<(), Failure> {
    session.show_changed::<Archive>(answer, dry_run, effect_of_edit(before, answer, effect))?;
    if dry_run { Ok(()) } else { warn_if_pending(session, &answer.json()?) }
}
