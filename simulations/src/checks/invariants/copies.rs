//! Reads the durable files of a copy. Those of a repository with a journal get the names that they would have without one:
//! `object.TYPE.ID.ARRIVED` while they are visible, and `object.TYPE.ID.FROM.UNTIL` for each period that has ended.

use std::collections::BTreeMap;
use std::path::Path;

use bursar_domain::ServerId;
use bytes::Bytes;

use super::archives::{Files, OBJECT_PREFIX};
use crate::system::fleet::Fleet;

/// The directory with the duplicate of each copy's records, in the data directory of a server.
pub(crate) const DUPLICATES: &str = "inventories";

/// A file that the journal lacks is left out, and an object without a file has no contents.
pub(super) fn files_of_copy(fleet: &Fleet, server: ServerId, directory: &Path) -> Option<Files> {
    let disks = fleet.disks_of(server);
    let files = disks.durable_entries(directory)?;
    let duplicates = disks.durable_entries(&fleet.location_of(server).root().join(DUPLICATES)).unwrap_or_default();
    let duplicate = duplicates.get(directory.file_name()?.to_str()?);
    let journals = [duplicate, files.get("journal")].into_iter().flatten().flatten().filter_map(Journal::parse);
    let Some(journal) = journals.max_by_key(|journal| journal.version) else { return Some(files) };
    let mut named = Files::new();
    for (name, periods) in journal.objects {
        let file = format!("{OBJECT_PREFIX}{name}");
        let contents = files.get(&file).cloned().flatten();
        let parts = name.split('.').collect::<Vec<_>>();
        let Some(periods) = periods else {
            named.insert(file, contents);
            continue;
        };
        let (key, times) = parts.split_at(if parts[0] == "config" { 1 } else { 2 });
        for (from, until) in periods.split(',').filter_map(|period| period.split_once('-')) {
            let times = if until.is_empty() { times[0].to_owned() } else { format!("{from}.{until}") };
            named.insert(format!("{OBJECT_PREFIX}{}.{times}", key.join(".")), contents.clone());
        }
    }
    Some(named)
}

#[derive(Default)]
struct Journal {
    version: u64,
    /// Locks have no periods.
    objects: BTreeMap<String, Option<String>>,
}

impl Journal {
    fn parse(file: &Bytes) -> Option<Self> {
        let text = String::from_utf8_lossy(file);
        let mut lines =
            text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')?.split_once(' ')).map(|(_, fact)| fact);
        lines.next().filter(|format| *format == "bursar journal 1")?;
        let mut journal = Self::default();
        let mut batch = Vec::new();
        for words in lines.map(|fact| fact.split(' ').collect::<Vec<_>>()) {
            let ["commit", _, version] = words[..] else {
                batch.push(words);
                continue;
            };
            journal.version = version.parse().ok()?;
            for words in batch.drain(..) {
                match words[..] {
                    ["put", name, ..] => _ = journal.objects.insert(name.to_owned(), words.get(4).map(|it| (*it).to_owned())),
                    ["delete", name] => _ = journal.objects.remove(name),
                    _ => {}
                }
            }
        }
        Some(journal)
    }
}
