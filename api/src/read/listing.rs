//! Lists of objects with filters, sorting and pagination.
//!
//! A page token names the last object of the previous page, and the next page starts after it. So an object that exists during
//! the whole listing is returned exactly once, whatever changes in the meantime.

mod cache;
mod grams;
mod index;
mod names;
#[cfg(test)]
mod tests;

use std::{cmp::Ordering, fmt, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_domain::{Epoch, Hash, State, table::Table};
use bursar_wire::{
    FieldError,
    page::Page,
    query::{self, Filter, ListQuery},
};

pub(crate) use self::cache::NameIndexes;
use self::index::NameIndex;
use crate::{
    http::{failure::Failure, parsing::abridged},
    read::resource::{Field, PRESENT, Resource, View},
};

/// The filter, sort order and page of a list request.
pub(crate) struct Selection<R: Resource> {
    filter: Option<(&'static Field<R>, Filter)>,
    /// The condition on [`Resource::OMITTED`].
    subset: Option<(&'static Field<R>, Filter)>,
    /// Whether the request has no filter.
    is_overview: bool,
    sort: Sort,
    /// The [ranked](Field::ranked) field that comes before the name in the sort order.
    ranking: Option<&'static Field<R>>,
    limit: usize,
    page_token: Option<String>,
    /// The filter and sort order that page tokens are valid for, as requested.
    binding: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sort {
    by_name: bool,
    descending: bool,
}

impl Sort {
    fn parse<R: Resource>(sort: query::Sort) -> Result<Self, Failure> {
        let ranked = R::FIELDS.iter().filter(|field| field.is_ranked()).map(|field| field.name);
        let fields: Vec<_> = ["id"].into_iter().chain(R::NAME.map(|_| "name")).chain(ranked).collect();
        if !fields.contains(&sort.field.as_str()) {
            let mut orders: Vec<_> = fields.iter().flat_map(|field| [(*field).to_owned(), format!("-{field}")]).collect();
            let last = orders.pop().unwrap_or_default();
            return Err(Failure::malformed_part(FieldError::new("?sort", format!("must be {} or {last}", orders.join(", ")))));
        }
        Ok(Self { by_name: sort.field != "id", descending: sort.descending })
    }
}

impl fmt::Display for Sort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.descending { "-" } else { "" }, if self.by_name { "name" } else { "id" })
    }
}

/// The sort key of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SortKey {
    /// Empty if the list is sorted by id. With a ranking, it begins with the rank.
    name: String,
    id: u64,
}

impl<R: Resource> Selection<R> {
    pub(crate) fn of(mut query: ListQuery) -> Result<Self, Failure> {
        let is_overview = query.filter.is_none();
        query.filter = query.filter.take().or(R::DEFAULT_FILTER.map(str::to_owned));
        let sort = query.sort().map(Sort::parse::<R>).transpose()?.unwrap_or_default();
        let ranking = query.sort().and_then(|sort| R::FIELDS.iter().find(|field| field.is_ranked() && field.name == sort.field));
        let (subset, filter) = match query.filter.as_deref() {
            Some(text) if R::OMITTED.is_some_and(|flag| text.starts_with(flag)) => {
                text.split_once(',').map_or((Some(text.to_owned()), None), |(subset, rest)| (Some(subset.to_owned()), Some(rest)))
            }
            text => (R::OMITTED.map(|flag| format!("{flag}=false")), text),
        };
        let parse = |text: Option<&str>| text.map(parse_condition::<R>).transpose().map_err(Failure::malformed_part);
        let (subset, filter) = (parse(subset.as_deref())?, parse(filter)?);
        let limit = query.limit().map_err(Failure::malformed_part)?;
        let binding = format!("{}{sort} {}", ranking.map_or("", |field| field.name), query.filter.unwrap_or_default());
        Ok(Self { filter, subset, is_overview, sort, ranking, limit, page_token: query.page_token, binding })
    }

    /// The index of the names in `view`, if the list is filtered or sorted by name. A past version is scanned instead: it can
    /// differ from the current one in every row, so requests for both would rebuild the index in turns.
    pub(crate) async fn index(&self, indexes: &NameIndexes, view: &View) -> Option<NameIndex> {
        let name = R::NAME?;
        if view.is_past() || self.ranking.is_some() || (!self.sort.by_name && self.name_filter().is_none()) {
            return None;
        }
        Some(indexes.of(R::table(view), name).await)
    }

    pub(crate) fn uses_ranks(&self) -> bool {
        self.ranking.is_some() || self.filter.as_ref().is_some_and(|(field, _)| field.is_ranked())
    }

    /// The requested page of the visible objects, each converted by `show`. `index` must be that of `view`.
    pub(crate) fn page<S>(&self, view: &View, index: Option<&NameIndex>, show: impl Fn(&R) -> S) -> Result<Page<S>, Failure> {
        let visible = view.visible();
        self.page_of(view, index, |row| visible.includes::<R>(row), show)
    }

    /// Like [`page`](Self::page), with another rule for what is visible.
    pub(crate) fn page_of<S>(
        &self,
        view: &View,
        index: Option<&NameIndex>,
        is_visible: impl Fn(&R) -> bool,
        show: impl Fn(&R) -> S,
    ) -> Result<Page<S>, Failure> {
        let after = self.page_token.as_deref().map(|token| self.parse_token(token, view)).transpose()?;
        let is_listed = |row: &&Arc<R>| self.matches(view, row) && is_visible(row);
        let mut matching: Box<dyn Iterator<Item = &Arc<R>>> = match index {
            Some(index) => Box::new(self.indexed(R::table(view), index, after.as_ref()).filter(is_listed)),
            None if self.sort.by_name => self.sorted(view, R::table(view).iter().filter(is_listed), after.as_ref()),
            None => Box::new(self.ordered_by_id(R::table(view), after.clone()).filter(is_listed)),
        };
        let rows: Vec<_> = matching.by_ref().take(self.limit).collect();
        let has_more = matching.next().is_some();
        let next_page_token = rows.last().filter(|_| has_more).map(|last| self.token(view.epoch(), &self.sort_key(view, last)));
        let items = rows.into_iter().map(|row| show(row)).collect();
        Ok(Page { items, next_page_token, revision: view.cursor().to_string() })
    }

    fn matches(&self, view: &View, row: &R) -> bool {
        let includes_removed = self.filter.as_ref().is_some_and(|(field, _)| field.name == PRESENT);
        let meets_filter = self.filter.iter().chain(&self.subset).all(|(field, filter)| filter.matches(&field.value(row, view)));
        meets_filter && (includes_removed || row.is_current()) && (!self.is_overview || row.is_in_overview(view))
    }

    fn name_filter(&self) -> Option<&Filter> {
        self.filter.as_ref().filter(|(field, _)| field.name == "name").map(|(_, filter)| filter)
    }

    /// The rows in the order of the list, without those that a filter by name excludes.
    fn indexed<'t>(
        &'t self,
        table: &'t Table<R>,
        index: &'t NameIndex,
        after: Option<&'t SortKey>,
    ) -> Box<dyn Iterator<Item = &'t Arc<R>> + 't> {
        let after = after.map(|after| (if self.sort.by_name { after.name.as_str() } else { "" }, after.id));
        Box::new(index.search(self.name_filter(), self.sort, after).filter_map(move |id| table.get(R::Id::from(id))))
    }

    fn ordered_by_id<'t>(&self, table: &'t Table<R>, after: Option<SortKey>) -> Box<dyn Iterator<Item = &'t Arc<R>> + 't> {
        match (self.sort.descending, after) {
            (false, None) => Box::new(table.iter()),
            (false, Some(sort_key)) => Box::new(table.after(R::Id::from(sort_key.id))),
            (true, None) => Box::new(table.iter().rev()),
            (true, Some(sort_key)) => Box::new(table.iter().rev().skip_while(move |row| number(row.as_ref()) >= sort_key.id)),
        }
    }

    /// The rows of a page, and one more.
    fn sorted<'t>(
        &self,
        view: &View,
        rows: impl Iterator<Item = &'t Arc<R>>,
        after: Option<&SortKey>,
    ) -> Box<dyn Iterator<Item = &'t Arc<R>> + 't> {
        let descending = self.sort.descending;
        let compare = move |one: &SortKey, other: &SortKey| {
            let ascending = (&one.name, one.id).cmp(&(&other.name, other.id));
            if descending { ascending.reverse() } else { ascending }
        };
        let mut sort_keys: Vec<_> = rows.map(|row| (self.sort_key(view, row), row)).collect();
        if let Some(after) = after {
            sort_keys.retain(|(sort_key, _)| compare(sort_key, after) == Ordering::Greater);
        }
        if sort_keys.len() > self.limit {
            sort_keys.select_nth_unstable_by(self.limit, |(one, _), (other, _)| compare(one, other));
            sort_keys.truncate(self.limit + 1);
        }
        sort_keys.sort_unstable_by(|(one, _), (other, _)| compare(one, other));
        Box::new(sort_keys.into_iter().map(|(_, row)| row))
    }

    fn sort_key(&self, view: &View, row: &R) -> SortKey {
        let mut name = R::NAME.filter(|_| self.sort.by_name).map(|name| name(row).folded()).unwrap_or_default();
        if let Some(rank) = self.ranking.and_then(|field| field.rank(row, view)) {
            name.insert(0, char::from(u8::try_from(rank).unwrap_or(u8::MAX)));
        }
        SortKey { name, id: number(row) }
    }

    /// `<epoch>-<checksum, id and name in base64url>`.
    fn token(&self, epoch: Epoch, sort_key: &SortKey) -> String {
        let mut bytes = self.checksum(sort_key).to_vec();
        bytes.extend_from_slice(&sort_key.id.to_be_bytes());
        bytes.extend_from_slice(sort_key.name.as_bytes());
        format!("{epoch}-{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    fn parse_token(&self, token: &str, state: &State) -> Result<SortKey, Failure> {
        let sort_key = || {
            let (epoch, payload) = token.split_once('-')?;
            let bytes = URL_SAFE_NO_PAD.decode(payload).ok()?;
            let (checksum, rest) = bytes.split_first_chunk::<CHECKSUM_BYTES>()?;
            let (id, name) = rest.split_first_chunk::<8>()?;
            let sort_key = SortKey { name: String::from_utf8(name.to_vec()).ok()?, id: u64::from_be_bytes(*id) };
            (epoch == state.epoch().to_string() && *checksum == self.checksum(&sort_key)).then_some(sort_key)
        };
        sort_key().ok_or_else(Failure::invalid_page_token)
    }

    /// Binds a token to its list. This only detects mistakes: a forged token cannot show anything that the client may not read.
    fn checksum(&self, sort_key: &SortKey) -> [u8; CHECKSUM_BYTES] {
        let mut bytes = vec![R::KIND as u8];
        for part in [self.binding.as_bytes(), &sort_key.id.to_be_bytes(), sort_key.name.as_bytes()] {
            bytes.extend_from_slice(&(part.len() as u64).to_be_bytes());
            bytes.extend_from_slice(part);
        }
        *Hash::of(&bytes).0.first_chunk().expect("a hash is longer than a checksum")
    }
}

const CHECKSUM_BYTES: usize = 8;

/// Parses a filter condition.
///
/// # Errors
/// Lists the supported fields with an example, or the values of the field.
pub(crate) fn parse_condition<R: Resource>(text: &str) -> Result<(&'static Field<R>, Filter), FieldError> {
    let wrong = |what: String| {
        let names: Vec<_> = R::FIELDS.iter().map(|field| field.name).collect();
        let example = R::FIELDS.iter().find_map(Field::example).unwrap_or_else(|| "name~east".to_owned());
        FieldError::new("?filter", format!("{what}; supported fields: {}, for example {example}", names.join(", ")))
    };
    let filter = Filter::parse(text).map_err(|error| wrong(error.detail))?;
    let field = R::FIELDS.iter().find(|field| field.name == filter.field);
    let field = field.ok_or_else(|| wrong(format!("names the unknown field {}", abridged(&filter.field))))?;
    field.check_value(&filter)?;
    Ok((field, filter))
}

fn number<R: Resource>(row: &R) -> u64 {
    row.id().into().number()
}
