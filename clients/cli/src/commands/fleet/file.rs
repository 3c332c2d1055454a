//! Reads a fleet file, and remembers the line of each value.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::{Path, PathBuf},
};

use bursar_domain::text::{Name, comparison_key};
use bursar_net::{DiskFiles, Files, shell::quoted_path};
use serde_json::Value;
use toml::{
    Spanned,
    de::{DeString, DeTable, DeValue},
};

use super::schema::{Key, Kind};
use crate::{
    commands::alerts::settings::parse_kind,
    failure::{Failure, Next},
};

const FILE_BYTES_MAX: usize = 16 << 20;
const RENAMED_FROM: &str = "renamed-from";

pub(super) struct FleetFile {
    path: PathBuf,
    /// Ordered by kind, then by line.
    pub entries: Vec<Entry>,
}

/// The table of one object.
pub(super) struct Entry {
    pub kind: Kind,
    pub name: String,
    /// The server of a store point.
    pub server: Option<String>,
    pub renamed_from: Option<String>,
    pub line: usize,
    /// In the order of the schema.
    pub settings: Vec<Setting>,
}

pub(super) struct Setting {
    pub key: &'static Key,
    pub value: Value,
    /// The value as it stands in the file.
    pub written: String,
    pub line: usize,
}

struct Parser<'p> {
    text: &'p str,
    /// The offset of each line feed.
    line_ends: Vec<usize>,
    file: FleetFile,
}

type TableName<'t> = Spanned<DeString<'t>>;

impl FleetFile {
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let text = DiskFiles.read_text(path, FILE_BYTES_MAX);
        let text = text.map_err(|error| Failure::usage(error.to_string(), format!("ls -l {}", quoted_path(path))))?;
        let line_ends = text.match_indices('\n').map(|(offset, _)| offset).collect();
        let mut parser = Parser { text: &text, line_ends, file: Self { path: path.to_owned(), entries: Vec::new() } };
        parser.parse()?;
        let mut file = parser.file;
        // A failed redirection leaves an empty file, which must not pass as a fleet without differences.
        if file.entries.is_empty() {
            return Err(Failure::usage(format!("{} describes no object.", path.display()), "bursar fleet export"));
        }
        file.entries.sort_by_key(|entry| (entry.kind, entry.line));
        file.require_distinct()?;
        Ok(file)
    }

    /// A file of a secret is relative to the fleet file.
    pub fn beside(&self, name: &str) -> PathBuf {
        self.path.parent().unwrap_or(Path::new("")).join(name)
    }

    /// The beginning of a message about a line.
    pub fn place(&self, line: usize) -> String {
        format!("{}, line {line}", self.path.display())
    }

    pub fn fault(&self, line: usize, problem: impl AsRef<str>) -> Failure {
        Failure::usage(format!("{}: {}.", self.place(line), problem.as_ref()), Next::Help)
    }

    /// The ledger ignores the case of names, but TOML does not.
    fn require_distinct(&self) -> Result<(), Failure> {
        let mut lines = BTreeMap::new();
        for entry in &self.entries {
            for name in [Some(&entry.name), entry.renamed_from.as_ref()].into_iter().flatten() {
                let identity = (entry.kind, entry.server.as_deref().map(comparison_key), comparison_key(name));
                if let Some(line) = lines.insert(identity, entry.line).filter(|line| *line != entry.line) {
                    return Err(self.fault(entry.line, format!("the {} “{name}” is also in line {line}", entry.kind.noun())));
                }
            }
        }
        Ok(())
    }
}

impl Entry {
    pub fn described(&self) -> String {
        describe(self.kind, &self.name, self.server.as_deref())
    }
}

pub(super) fn describe(kind: Kind, name: &str, server: Option<&str>) -> String {
    let server = server.map(|server| format!("{server} / ")).unwrap_or_default();
    format!("{} “{server}{name}”", kind.noun())
}

impl Parser<'_> {
    fn parse(&mut self) -> Result<(), Failure> {
        let root = DeTable::parse(self.text).map_err(|error| {
            let failure = self.fault(error.span().unwrap_or_default(), error.message().trim_end_matches('.'));
            failure.with_hint("Texts, and names with spaces or dots, need straight quotes. A backslash needs single ones.")
        })?;
        let kinds = Kind::ALL.into_iter().filter(|kind| *kind != Kind::Server);
        for (table, objects) in root.get_ref() {
            let Some(kind) = kinds.clone().find(|kind| is_spelling_of(table.get_ref(), kind.name())) else {
                let known: Vec<_> = kinds.map(Kind::name).collect();
                let failure = self.fault(table.span(), format!("unknown table `{}`", table.get_ref()));
                return Err(failure.with_hint(format!("The tables are: {}.", known.join(", "))));
            };
            for (name, contents) in self.tables(kind, objects)? {
                if kind != Kind::StorePoint {
                    self.add_entry(kind, None, name, contents)?;
                    continue;
                }
                for (store_point, contents) in self.tables(kind, contents)? {
                    self.add_entry(kind, Some(name.get_ref().to_string()), store_point, contents)?;
                }
            }
        }
        Ok(())
    }

    fn tables<'v, 't>(&self, kind: Kind, value: &'v Spanned<DeValue<'t>>) -> Result<&'v DeTable<'t>, Failure> {
        let server = if kind == Kind::StorePoint { ".\"SERVER\"" } else { "" };
        let expected = format!("each {} needs its own table, as in [{}{server}.\"NAME\"]", kind.noun(), kind.name());
        value.get_ref().as_table().ok_or_else(|| self.fault(value.span(), expected))
    }

    fn add_entry(
        &mut self,
        kind: Kind,
        server: Option<String>,
        name: &TableName<'_>,
        contents: &Spanned<DeValue<'_>>,
    ) -> Result<(), Failure> {
        let parsed = match kind {
            Kind::Alert => parse_kind(name.get_ref()).map_err(|fault| format!("`{}` {fault}", name.get_ref())),
            _ => Name::parse("name", name.get_ref()).map(|name| name.to_string()).map_err(|rejection| rejection.to_string()),
        };
        let line = self.line(&name.span());
        let name = parsed.map_err(|problem| self.file.fault(line, problem))?;
        let mut entry = Entry { kind, name, server, renamed_from: None, line, settings: Vec::new() };
        for (written_key, value) in self.tables(kind, contents)? {
            let line = self.line(&written_key.span());
            if is_spelling_of(written_key.get_ref(), RENAMED_FROM) && kind != Kind::Alert {
                let former =
                    value.get_ref().as_str().ok_or_else(|| self.file.fault(line, "`renamed-from` must be a name in quotes"));
                entry.renamed_from = Some(former?.to_owned());
                continue;
            }
            let Some(key) = kind.keys().iter().find(|key| is_spelling_of(written_key.get_ref(), key.name)) else {
                let known: Vec<_> = kind.keys().iter().map(|key| key.name).collect();
                let failure = self.file.fault(line, format!("{} has no key `{}`", entry.described(), written_key.get_ref()));
                return Err(failure.with_hint(format!("The keys are: {}. A name with a dot needs quotes.", known.join(", "))));
            };
            if let Some(other) = entry.settings.iter().find(|other| (other.key.part, other.key.field) == (key.part, key.field)) {
                return Err(self.file.fault(line, format!("`{}` sets the same as line {}", key.name, other.line)));
            }
            let parsed = key.form.parse(value.get_ref());
            let parsed = parsed.map_err(|fault| self.file.fault(line, format!("`{}` {fault}", key.name)))?;
            entry.settings.push(Setting { key, value: parsed, written: self.text[value.span()].to_owned(), line });
        }
        entry.settings.sort_by_key(|setting| kind.keys().iter().position(|key| key.name == setting.key.name));
        self.file.entries.push(entry);
        Ok(())
    }

    fn line(&self, span: &Range<usize>) -> usize {
        self.line_ends.partition_point(|end| *end < span.start) + 1
    }

    fn fault(&self, span: Range<usize>, problem: impl AsRef<str>) -> Failure {
        self.file.fault(self.line(&span), problem)
    }
}

fn is_spelling_of(written: &str, name: &str) -> bool {
    written.replace('_', "-").eq_ignore_ascii_case(name)
}
