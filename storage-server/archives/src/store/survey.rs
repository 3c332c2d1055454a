//! What a store point holds, as its directories tell it without the ledger.
//!
//! The label of a copy names its device, in the format of an [inventory](crate::legacy::inventory):
//!
//! ```text
//! bursar label 1
//! device 5f0c…
//! name ann
//! platform x86_64-linux
//! ```

use std::{collections::BTreeSet, io};

use bursar_domain::{
    archive::CopyId,
    unknown_copy::{Contents, Label},
};
use bursar_net::Folder;
use bursar_protocol::{ArchiveRefusal, ObjectKind};

use super::{ArchiveStore, incoming};
use crate::{
    layout::{INCOMING, LABEL, OBJECT, UPLOAD, if_found, incoming_name, object_names, sync_copy},
    object::is_damage,
    record::{fact_of, line},
    record_file::RecordFile,
    state::{Format, Stored},
};

const FORMAT: &str = "bursar label 1";
const FIELDS: [&str; 3] = ["device ", "name ", "platform "];
const LABEL_BYTES_MAX: usize = 4 << 10;

impl ArchiveStore {
    /// The copies that have a directory, complete or not.
    pub async fn copies(&self) -> Result<BTreeSet<CopyId>, ArchiveRefusal> {
        let names = self.run(|store| Ok(store.root()?.names("")?)).await?;
        Ok(names.iter().filter_map(|name| CopyId::parse(name.strip_suffix(INCOMING).unwrap_or(name))).collect())
    }

    /// `None` if the copy has no directory.
    pub async fn describe(&self, copy: CopyId) -> Result<Option<Contents>, ArchiveRefusal> {
        self.locked(copy, move |lock| {
            if let Some(folder) = lock.try_folder()? {
                lock.load()?;
                let account = lock.store.account(|accounts| accounts.get(copy).map(|account| (account.size, account.seal)));
                let (size, seal) = account.unwrap_or_default();
                let (label, is_repository) = (read_label(&*folder)?, is_repository(&*folder)?);
                return Ok(Some(Contents { size, is_complete: true, seal, label, is_repository }));
            }
            let Some(folder) = if_found(lock.store.root()?.open(&incoming_name(copy)))? else { return Ok(None) };
            let size = incoming::size_of(&*folder)?;
            Ok(Some(Contents { size, is_complete: false, seal: None, label: None, is_repository: false }))
        })
        .await
    }

    /// Durably gives a complete copy its label. After a restore of the authority, nothing else may know its device.
    pub async fn label(&self, copy: CopyId, label: Label) -> Result<(), ArchiveRefusal> {
        self.locked(copy, move |lock| {
            let Some(folder) = lock.try_folder()? else { return Ok(()) };
            if read_label(&*folder)?.as_ref() != Some(&label) {
                let temporary = format!("{UPLOAD}{LABEL}");
                if_found(folder.remove(&temporary))?;
                let mut file = folder.append_file(&temporary)?;
                file.append(text_of(&label).as_bytes())?;
                file.sync()?;
                folder.rename(&temporary, LABEL)?;
                sync_copy(&*folder)?;
            }
            Ok(())
        })
        .await
    }
}

/// Without a journal, a repository is known by the configuration and a key of restic, if only in the trash.
fn is_repository(folder: &dyn Folder) -> io::Result<bool> {
    if let Some(format) = RecordFile::journal_format(folder)? {
        return Ok(format == Format::Restic);
    }
    let kinds: BTreeSet<_> = object_names(folder, OBJECT)?.iter().filter_map(Stored::parse).map(Stored::kind).collect();
    Ok(kinds.contains(&ObjectKind::Config) && kinds.contains(&ObjectKind::Keys))
}

fn text_of(Label { guid, name, platform }: &Label) -> String {
    let facts = FIELDS.iter().zip([guid, name, platform]).map(|(field, value)| line(&format!("{field}{value}")));
    [line(FORMAT)].into_iter().chain(facts).collect()
}

/// `None` also if the file is damaged.
fn read_label(folder: &dyn Folder) -> io::Result<Option<Label>> {
    match if_found(folder.read(LABEL, LABEL_BYTES_MAX)) {
        Err(error) if is_damage(&error) || error.kind() == io::ErrorKind::FileTooLarge => Ok(None),
        read => Ok(read?.and_then(|bytes| parse(&bytes))),
    }
}

fn parse(bytes: &[u8]) -> Option<Label> {
    let mut facts = bytes.split(|byte| *byte == b'\n').map(fact_of);
    facts.next()?.filter(|format| *format == FORMAT)?;
    let [guid, name, platform] = FIELDS.map(|field| Some(facts.next()??.strip_prefix(field)?.to_owned()));
    Some(Label { guid: guid?, name: name?, platform: platform? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_is_read_whole_or_not_at_all() {
        let label = Label { guid: "5f0c".into(), name: "Ann’s laptop".into(), platform: "x86_64-linux".into() };
        let text = text_of(&label).into_bytes();
        assert_eq!(parse(&text), Some(label));
        assert!((0..text.len() - 1).all(|length| parse(&text[..length]).is_none()));
    }
}
