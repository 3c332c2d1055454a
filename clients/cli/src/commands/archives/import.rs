//! `bursar archive import`
//!
//! It uploads the files of a repository like restic would, with a credential of its own that can only append. So the quota, the
//! check of each hash and the mirror apply as for any backup.

mod source;
mod target;

use std::{
    fs,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use bursar_domain::repository::{LOCKS_MAX, OBJECTS_MAX};
use bursar_net::shell::quoted_path;
use bursar_protocol::ObjectKind;
use bursar_wire::{
    archives::Archive,
    client::Change,
    device_protection::DeviceDetails,
    repositories::{CredentialAccess, CredentialList, IssuedCredential, RequestCredential},
    sizes,
    wording::counted,
};
use clap::Args;
use futures_util::{StreamExt, stream};
use serde::Serialize;
use tokio::time::Instant;

use super::{lookup::ArchiveReference, repositories::repository_of};
use crate::{
    Console,
    config::import_directory,
    failure::{Exit, Failure},
    object::ApiObject,
    options::VersionOptions,
    session::{Session, polling::interrupted},
};
use source::{Source, SourceFile};
use target::Target;

/// The order of the uploads: a snapshot needs its index, and an index needs its packs. Without a key, no client can open the
/// repository. So the keys come late, and no prune can delete packs whose snapshots have not arrived.
const KINDS: [ObjectKind; 5] = [ObjectKind::Config, ObjectKind::Data, ObjectKind::Index, ObjectKind::Keys, ObjectKind::Snapshots];
const CONCURRENT_UPLOADS: usize = 5;
const REPEAT: &str = "Run the command again. It continues where it stopped.";

/// `bursar archive import`
#[derive(Args, Clone, Debug)]
#[command(after_help = "The source is only read. An interrupted import continues when it is repeated.\n\n\
                        Example: bursar archive import laptop --from /srv/restic/laptop")]
pub struct Import {
    #[command(flatten)]
    archive: ArchiveReference,
    /// Directory of the repository, as restic or rest-server wrote it
    #[arg(long, value_name = "DIRECTORY")]
    from: PathBuf,
    /// Dry run: check the source and show its size, upload nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Default, Serialize)]
struct Summary {
    snapshots: u64,
    objects: u64,
    bytes: u64,
    uploaded_objects: u64,
    uploaded_bytes: u64,
}

impl Import {
    /// `config` is the context file.
    pub(crate) async fn run(self, session: &mut Session<'_>, config: Option<&Path>) -> Result<(), Failure> {
        let archive = self.archive.find(session, &VersionOptions::default()).await?;
        repository_of(&archive)?;
        let source = Source::read(&self.from)?;
        for warning in source.warnings() {
            session.console.eprintln(&warning)?;
        }
        let mut summary = Summary {
            snapshots: source.of_kind(ObjectKind::Snapshots).count() as u64,
            objects: source.files.len() as u64,
            bytes: source.files.iter().map(|file| file.size).sum(),
            ..Summary::default()
        };
        let described = format!("{} in {}", counted(summary.snapshots, "snapshot"), sizes::display(summary.bytes));
        if self.dry_run {
            return session.show(&summary, || format!("dry run, nothing was uploaded; the source has {described}"));
        }

        let credential = ImportCredential::issue(session, &archive, config).await?;
        let copied = tokio::select! {
            copied = copy(session.console, &source, &credential.issued, &mut summary) => copied,
            () = interrupted() => Err(Failure::new(Exit::Interrupted, "The import was interrupted.", show(&archive)).with_hint(REPEAT)),
        };
        let revoked = credential.revoke(session).await;
        copied.and(revoked)?;

        session.show(&summary, || {
            format!("imported {described} into {}; uploaded {}", archive.described(), counted(summary.uploaded_objects, "object"))
        })?;
        session.console.eprintln(
            "note: the imported snapshots count as a backup of today. The password stays the same. Run `restic check` with the \
             archive before you delete the source",
        )
    }
}

fn show(archive: &Archive) -> String {
    format!("bursar archive show {}", archive.id)
}

/// A credential that exists only for one import. A file has its ID, so that the next import can revoke it after a crash.
struct ImportCredential {
    issued: IssuedCredential,
    record: Option<PathBuf>,
}

impl ImportCredential {
    async fn issue(session: &mut Session<'_>, archive: &Archive, config: Option<&Path>) -> Result<Self, Failure> {
        if archive.mirror_of.is_some() {
            let failure = Failure::usage(format!("The {} is a mirror.", archive.described()), "bursar archive list");
            return Err(failure.with_hint("Import into the archive that the device backs up to."));
        }
        let credentials: CredentialList = session.read(&format!("{}/credentials", archive.api_path())).await?;
        // The use of a new credential would count as the return of the device.
        if credentials.needs_credential {
            let message = format!("The device of {} is locked out.", archive.described());
            let next = format!("bursar credential add id:{} --out DIRECTORY", archive.device);
            return Err(Failure::new(Exit::Conflict, message, next).with_hint("Give it a new credential, and use that once."));
        }
        let record = config.map(|config| import_directory(config).join(&archive.guid));
        let recorded = record.as_ref().and_then(|record| fs::read_to_string(record).ok()).unwrap_or_default();
        // After a restore of the authority, another credential can have the same ID.
        let mut valid = credentials.items.iter().map(|status| &status.credential);
        if let Some(left) = valid.find(|credential| format!("{} {}", credential.id, credential.issued_at) == recorded) {
            session.client.delete(&format!("{}/credentials/{}", archive.api_path(), left.id), Change::default()).await?;
        }

        let request = RequestCredential {
            destination: Some(archive.destination),
            access: Some(CredentialAccess::Append),
            at: None,
            mirror: false,
        };
        let path = format!("{}/{}/credentials", DeviceDetails::PATH, archive.device);
        let issued: IssuedCredential = session.client.post(&path, &request, Change::default()).await?.json()?;
        if let Some((record, directory)) = record.as_ref().zip(config.map(import_directory)) {
            let text = format!("{} {}", issued.credential.id, issued.credential.issued_at);
            // Without the record, a crash leaves a credential whose secret is gone.
            let _unrecorded = fs::create_dir_all(directory).and_then(|()| fs::write(record, text));
        }
        Ok(Self { issued, record })
    }

    async fn revoke(self, session: &Session<'_>) -> Result<(), Failure> {
        let IssuedCredential { archive, credential, .. } = &self.issued;
        let revoked =
            session.client.delete(&format!("{}/credentials/{}", archive.api_path(), credential.id), Change::default()).await;
        revoked.map_err(|error| Failure {
            next: format!("bursar credential revoke {} {}", archive.guid, credential.id).into(),
            ..Failure::from(error).with_detail("The import is complete, but its credential is not revoked.")
        })?;
        if let Some(record) = self.record {
            let _harmless = fs::remove_file(record);
        }
        Ok(())
    }
}

async fn copy(console: &mut Console, source: &Source, issued: &IssuedCredential, summary: &mut Summary) -> Result<(), Failure> {
    let target = Target::new(issued)?;
    let missing = find_missing(source, &target, &issued.archive).await?;
    let mut progress = Progress::new(&missing);
    check_room(&issued.archive, &progress)?;
    for kind in KINDS {
        let files = missing.iter().filter(|file| file.key.kind == kind);
        // The first snapshot becomes a restore point, so it must be the newest one.
        let concurrency = if kind == ObjectKind::Snapshots { 1 } else { CONCURRENT_UPLOADS };
        let upload = async |file| target.put(&source.path_of(file), file).await.map(|()| file.size);
        let mut uploads = pin!(stream::iter(files.copied()).map(upload).buffer_unordered(concurrency));
        while let Some(size) = uploads.next().await {
            progress.advance(console, size?)?;
        }
    }
    progress.finish(console)?;
    (summary.uploaded_objects, summary.uploaded_bytes) = (progress.objects, progress.bytes);

    // The device may have backed up to the source meanwhile, or pruned the archive.
    let source = source.read_again()?;
    let lacking = find_missing(&source, &target, &issued.archive).await?;
    if !lacking.is_empty() {
        let count = counted(lacking.len() as u64, "object");
        let message = format!("The source or the archive has changed during the import: the archive lacks {count}.");
        return Err(Failure::new(Exit::Conflict, message, show(&issued.archive))
            .with_hint(format!("Stop the device's backups. {REPEAT}")));
    }
    Ok(())
}

/// The files that the archive lacks. Fails if it has another repository, or is in use.
async fn find_missing<'s>(source: &'s Source, target: &Target, archive: &Archive) -> Result<Vec<&'s SourceFile>, Failure> {
    let conflict = |problem: &str, hint: &str| {
        Failure::new(Exit::Conflict, format!("The {} {problem}.", archive.described()), show(archive)).with_hint(hint)
    };
    let another_repository = || {
        conflict("has another repository", "Import into the archive of a new device, before `restic init`. Or use `restic copy`.")
    };
    if !target.list(ObjectKind::Locks).await?.is_empty() {
        let hint = format!("Wait until restic has ended on the device. If it does not run, use `restic unlock`. {REPEAT}");
        return Err(conflict("is in use", &hint));
    }
    let config = target.config().await?;
    if config.as_ref().is_some_and(|config| *config != source.config) {
        return Err(another_repository());
    }
    let mut missing = Vec::new();
    if config.is_none() {
        missing.extend(source.of_kind(ObjectKind::Config));
    }
    for kind in KINDS.into_iter().filter(|kind| *kind != ObjectKind::Config) {
        let stored = target.list(kind).await?;
        // Without a config, these are from an interrupted `restic init`.
        if config.is_none() && !stored.is_empty() {
            return Err(another_repository());
        }
        missing.extend(source.of_kind(kind).filter(|file| !stored.contains(&file.key.id)));
    }
    Ok(missing)
}

fn check_room(archive: &Archive, needed: &Progress) -> Result<(), Failure> {
    let repository = repository_of(archive)?;
    let total = repository.used_bytes + needed.total_bytes;
    if let Some(quota) = repository.quota_bytes.filter(|quota| needed.total_bytes > 0 && total > *quota) {
        let message = format!("The import needs {}, but the quota is {}.", sizes::display(total), sizes::display(quota));
        return Err(Failure::new(Exit::Conflict, message, format!("bursar archive quota {} SIZE", archive.id)));
    }
    let objects = archive.objects + needed.total_objects;
    let limit = OBJECTS_MAX - LOCKS_MAX;
    if objects > limit {
        let message = format!("The import needs {objects} objects, but the limit is {limit}.");
        let hint = "Combine the packs of the source with `restic prune --repack-small --pack-size 128`.";
        return Err(Failure::new(Exit::Conflict, message, show(archive)).with_hint(hint));
    }
    Ok(())
}

/// The next command after a problem with a source.
fn check_command(directory: &Path) -> String {
    format!("restic -r {} check --read-data", quoted_path(directory))
}

struct Progress {
    total_objects: u64,
    total_bytes: u64,
    objects: u64,
    bytes: u64,
    shown_at: Option<Instant>,
}

impl Progress {
    fn new(files: &[&SourceFile]) -> Self {
        let total_bytes = files.iter().map(|file| file.size).sum();
        Self { total_objects: files.len() as u64, total_bytes, objects: 0, bytes: 0, shown_at: None }
    }

    /// A terminal gets one line that changes, and a log a new line now and then.
    fn advance(&mut self, console: &mut Console, size: u64) -> Result<(), Failure> {
        self.objects += 1;
        self.bytes += size;
        let interval = Duration::from_millis(if console.interactive { 200 } else { 10_000 });
        if self.objects < self.total_objects && self.shown_at.is_some_and(|at| at.elapsed() < interval) {
            return Ok(());
        }
        self.shown_at = Some(Instant::now());
        let [done, total] = [self.bytes, self.total_bytes].map(sizes::display);
        let line = format!("uploaded {done} of {total}, {} of {} objects", self.objects, self.total_objects);
        if console.interactive { console.replace_line(&line) } else { console.eprintln(&line) }
    }

    fn finish(&self, console: &mut Console) -> Result<(), Failure> {
        if console.interactive && self.shown_at.is_some() { console.eprintln("") } else { Ok(()) }
    }
}
