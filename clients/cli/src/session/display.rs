//! Shows objects and lists.

use std::collections::BTreeMap;

use bursar_net::{SystemClock, WallClock};
use bursar_wire::{device_groups::DeviceGroup, page::PAGE_ITEMS_MAX, query::ListQuery, sites::Site};
use serde::Serialize;

use super::Session;
use crate::{
    failure::Failure,
    object::{ApiObject, ObservedObject, Referenced},
    options::{Format, ListOptions, VersionOptions},
    output,
};

impl Session<'_> {
    /// Shows a document as JSON or as text.
    pub fn show(&mut self, document: &impl Serialize, text: impl FnOnce() -> String) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.console.line(&output::json(document)),
            Format::Table => self.console.text(&text()),
        }
    }

    /// Like `show`, for text with colour codes. Control characters in its values must be escaped already.
    pub fn show_styled(&mut self, document: &impl Serialize, text: &str) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.console.line(&output::json(document)),
            Format::Table => self.console.line(text),
        }
    }

    /// Replaces the contents of the terminal that standard output goes to, with as much of the text as fits. Control characters in
    /// its values must be escaped already. `is_first` is true if the contents are those of former commands.
    pub fn replace_screen(&mut self, text: &str, is_first: bool) -> Result<(), Failure> {
        match self.screen_rows {
            Some(rows) => self.console.replace_screen(&output::first_rows(text, self.width, rows), is_first),
            None => self.console.replace_screen(text, is_first),
        }
    }

    /// Shows a list as JSON, or as a table that fits the terminal. `spare` lists the columns that a narrow table omits.
    pub fn show_table(
        &mut self,
        document: &impl Serialize,
        heading: &[&'static str],
        rows: impl IntoIterator<Item = Vec<String>>,
        spare: &[&'static str],
    ) -> Result<(), Failure> {
        if self.format == Format::Json {
            return self.console.line(&output::json(document));
        }
        let mut rows: Vec<_> = rows.into_iter().collect();
        // Programs and --wide get the exact times.
        if matches!(self.console.output_target, crate::OutputTarget::Terminal) && self.width.is_some() {
            output::replace_times_by_ages(heading, &mut rows, bursar_domain::Timestamp(SystemClock.now_unix_ms()));
        }
        let fitted = output::fitted_table(heading, rows, self.width, spare);
        self.console.text(&fitted.text)?;
        fitted.notice().map_or(Ok(()), |notice| self.console.eprintln(&notice))
    }

    /// Prints which version was shown if that is not obvious: a stale read may be outdated, and a time is mapped to the last
    /// revision before it. Consecutive reads from one node return the same version or a newer one.
    pub fn show_version(&mut self, version: &VersionOptions) -> Result<(), Failure> {
        if let Some((time, revision)) = version.time().zip(self.client.newest_revision()) {
            return self.console.eprintln(&format!("notice: at {time} the cluster was at revision {revision}"));
        }
        if !version.stale {
            return Ok(());
        }
        let (node, revision) = (self.client.last_node(), self.client.newest_revision());
        let revision = revision.map_or_else(String::new, |revision| format!(" at revision {revision}"));
        self.console.eprintln(&format!("notice: stale data from {node}{revision}, not confirmed by a quorum"))
    }

    /// All items of a list, page by page, each as of the first page or later; and whether there are more items than the limit.
    pub async fn list<N: ApiObject>(&self, options: &ListOptions) -> Result<(Vec<N>, bool), Failure> {
        let wanted = options.limit.unwrap_or(usize::MAX);
        let mut items = Vec::new();
        let filter = self.condition::<N>(&options.version, options.filter.clone()).await?;
        let (sort, observed) = (options.sort.clone(), N::IS_OBSERVED.then_some(true));
        let mut query = ListQuery { filter, sort, observed, ..options.version.list_query() };
        while items.len() < wanted {
            let rest = u32::try_from(wanted - items.len()).unwrap_or(u32::MAX);
            query.limit = Some(rest.min(PAGE_ITEMS_MAX));
            let page = self.client.page::<N>(N::PATH, &query).await?;
            items.extend(page.items);
            query.page_token = page.next_page_token;
            if query.page_token.is_none() {
                break;
            }
        }
        let has_more = items.len() > wanted || query.page_token.is_some();
        items.truncate(wanted);
        Ok((items, has_more))
    }

    /// Reads and shows a list.
    pub async fn show_list<N: ApiObject>(&mut self, options: &ListOptions) -> Result<Vec<N>, Failure> {
        let (items, has_more) = self.list::<N>(options).await?;
        let mut rows: Vec<_> = items.iter().map(N::row).collect();
        if let (Some((column, kind)), Format::Table, false) = (N::REFERENCE_COLUMN, self.format, rows.is_empty()) {
            let names = match kind {
                Referenced::Site => self.names::<Site>(options).await?,
                Referenced::DeviceGroup => self.names::<DeviceGroup>(options).await?,
            };
            for id in rows.iter_mut().filter_map(|row| row.get_mut(column)) {
                if let Some(name) = names.get(id) {
                    *id = format!("{id} {name}");
                }
            }
        }
        self.show_table(&items, N::HEADING, rows, N::OPTIONAL_COLUMNS)?;
        if self.format == Format::Table {
            for reason in unknown_reasons(&items) {
                self.console.eprintln(&reason)?;
            }
        }
        self.show_list_end(items.len(), has_more, options)?;
        Ok(items)
    }

    /// The notes after a list of `count` items.
    pub fn show_list_end(&mut self, count: usize, has_more: bool, options: &ListOptions) -> Result<(), Failure> {
        if has_more {
            self.console.eprintln(&format!("output truncated at --limit {count}, there are more items"))?;
        }
        self.show_version(&options.version)
    }

    /// The names of all objects of a kind by their IDs, in the same version as a list.
    async fn names<N: ApiObject>(&self, options: &ListOptions) -> Result<BTreeMap<String, String>, Failure> {
        let all = ListOptions { version: options.version.clone(), ..ListOptions::default() };
        let (objects, _) = self.list::<N>(&all).await?;
        Ok(objects.iter().map(|object| (object.id().to_string(), object.name().to_owned())).collect())
    }

    pub fn show_one<N: ApiObject>(&mut self, object: &N) -> Result<(), Failure> {
        self.show(object, || output::details(object.details()))
    }

    /// Finds and shows an object.
    pub async fn show_found<N: ApiObject>(&mut self, version: &VersionOptions, reference: &str) -> Result<(), Failure> {
        let object: N = self.find_in(version, reference).await?;
        self.show_one(&object)?;
        self.show_version(version)
    }

    /// Finds and shows an object together with its observed state.
    pub async fn show_observed<O: ObservedObject>(&mut self, version: &VersionOptions, reference: &str) -> Result<(), Failure> {
        let found: O::Object = self.find_in(version, reference).await?;
        let observed: O = self.client.get(&found.api_path(), &version.query()).await?.json()?;
        self.show_one(&observed)?;
        self.show_version(version)
    }
}

/// The maximum number of objects to list for each reason.
const UNKNOWN_NAMED_MAX: usize = 8;

/// Why cells of a list are unknown, one line for each reason.
fn unknown_reasons<N: ApiObject>(items: &[N]) -> Vec<String> {
    let mut reasons: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for item in items {
        if let Some(why) = item.unknown_reason() {
            reasons.entry(why).or_default().push(item.id());
        }
    }
    let value = |(why, ids): (String, Vec<u64>)| {
        let named: Vec<_> = ids.iter().take(UNKNOWN_NAMED_MAX).map(u64::to_string).collect();
        let more = match ids.len().saturating_sub(UNKNOWN_NAMED_MAX) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        format!("{}, {} {}{more}: {why}", output::UNKNOWN, N::NOUN, named.join(", "))
    };
    reasons.into_iter().map(value).collect()
}
