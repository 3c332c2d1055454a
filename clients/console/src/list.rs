//! Lists of objects: the page that the address selects, with controls to search, filter, sort and turn pages.

use bursar_domain::Permission;
use bursar_wire::page::{PAGE_ITEMS_MAX, Page};
use maud::{Markup, html};
use serde::de::DeserializeOwned;

use crate::{
    context::Context,
    error::{Error, Result},
    url::Url,
};

/// The rows on a page. With this many, the first load of the widest list stays below 100 kB.
pub(crate) const ROWS: u32 = 50;

/// The objects of one kind that a summary looks at.
pub(crate) const SUMMARIZED_MAX: u32 = 100;

/// The objects or events that an export or a dialog loads. It holds all of them in memory.
pub const LOADED_MAX: usize = 20_000;

/// A list of the API.
#[derive(Clone)]
pub(crate) struct List {
    url: Url,
    search_field: Option<&'static str>,
    views: &'static [(&'static str, &'static str)],
    sort: Option<&'static str>,
}

impl List {
    pub(crate) fn of(collection: &str) -> Self {
        Self { url: collection.into(), search_field: None, views: &[], sort: None }
    }

    /// Adds a search box for a filter field.
    pub(crate) fn search(self, field: &'static str) -> Self {
        Self { search_field: Some(field), ..self }
    }

    /// Adds links to filtered views: a label and a condition each. The first has an empty condition.
    pub(crate) fn views(self, views: &'static [(&'static str, &'static str)]) -> Self {
        Self { views, ..self }
    }

    /// Sets the order until the user selects one, for example `-id`.
    pub(crate) fn sorted_by(self, sort: &'static str) -> Self {
        Self { sort: Some(sort), ..self }
    }

    /// Includes the leader's observations.
    pub(crate) fn observed(self) -> Self {
        Self { url: self.url.with("observed", true), ..self }
    }

    fn request(&self, filter: Option<&str>, sort: Option<&str>) -> Url {
        self.url.clone().with_optional("filter", filter).with_optional("sort", sort.or(self.sort))
    }
}

/// What surrounds the table of a list.
#[derive(Clone, Default)]
pub(crate) struct Controls {
    pub(crate) toolbar: Markup,
    pub(crate) pager: Markup,
    /// The current order, if the user can change it.
    pub(crate) sort: Option<String>,
    pub(crate) is_filtered: bool,
}

impl Controls {
    /// A link below the table, to more rows.
    pub(crate) fn more(label: &str, url: Option<Url>) -> Self {
        Self { pager: html! { @if let Some(url) = url { a href=(url.href()) { (label) } } }, ..Self::default() }
    }
}

impl Context {
    /// The main list of a page, as selected by the parameters `q`, `filter`, `sort` and `page`. An export has all rows.
    pub(crate) async fn list<T: DeserializeOwned>(&self, list: List) -> Result<(Vec<T>, Controls)> {
        let filter = self.condition(&list);
        let sort = self.parameter("sort").or(list.sort).unwrap_or("id");
        let (items, next) = self.rows(list.request(filter.as_deref(), Some(sort)), self.parameter("page")).await?;
        let first = self.url.clone().without(&["page"]);
        let pager = html! {
            @if self.parameter("page").is_some() { a href=(first.href()) { "First page" } }
            @if let Some(next) = next { a rel="next" href=(first.with("page", next).href()) { "Next page" } }
        };
        Ok((items, Controls { toolbar: self.toolbar(&list), pager, sort: Some(sort.to_owned()), is_filtered: filter.is_some() }))
    }

    /// The condition that selects the rows of the main list: the search if there is one, else the parameter `filter`.
    pub(crate) fn condition(&self, list: &List) -> Option<String> {
        let searched = list.search_field.zip(self.parameter("q")).map(|(field, text)| format!("{field}~{}", text.trim()));
        searched.or_else(|| self.parameter("filter").map(str::to_owned))
    }

    /// The first rows of a list that is part of another page, with a link to all of them at the path `page`. An export has all.
    pub(crate) async fn excerpt<T: DeserializeOwned>(&self, list: List, filter: &str, page: &str) -> Result<(Vec<T>, Controls)> {
        let filter = Some(filter).filter(|filter| !filter.is_empty());
        let (items, next) = self.rows(list.request(filter, None), None).await?;
        let all = Url::new(page).with_optional("filter", filter).with_optional("as_of", self.parameter("as_of"));
        Ok((items, Controls::more("Show all", next.map(|_| all))))
    }

    /// The newest objects of a collection that meet a condition, for a summary. There are none without the permission.
    pub(crate) async fn first<T: DeserializeOwned>(
        &self,
        permission: Permission,
        collection: &str,
        filter: &str,
    ) -> Result<Vec<T>> {
        if !self.can(permission) {
            return Ok(Vec::new());
        }
        let url = List::of(collection).request(Some(filter).filter(|filter| !filter.is_empty()), Some("-id"));
        Ok(self.read::<Page<T>>(url.with("limit", SUMMARIZED_MAX)).await?.items)
    }

    /// All objects of a collection that meet a condition. An empty condition selects the default list.
    pub(crate) async fn all<T: DeserializeOwned>(&self, collection: &str, filter: &str) -> Result<Vec<T>> {
        self.all_pages(Url::new(collection).with_optional("filter", Some(filter).filter(|filter| !filter.is_empty()))).await
    }

    async fn rows<T: DeserializeOwned>(&self, url: Url, token: Option<&str>) -> Result<(Vec<T>, Option<String>)> {
        if self.exported_section().is_some() {
            return Ok((self.all_pages(url).await?, None));
        }
        let page: Page<T> = self.read(url.with("limit", ROWS).with_optional("page_token", token)).await?;
        Ok((page.items, page.next_page_token))
    }

    async fn all_pages<T: DeserializeOwned>(&self, url: Url) -> Result<Vec<T>> {
        let (mut items, mut token) = (Vec::new(), None);
        loop {
            let page: Page<T> = self.read(url.clone().with("limit", PAGE_ITEMS_MAX).with_optional("page_token", token)).await?;
            items.extend(page.items);
            token = page.next_page_token;
            if token.is_none() {
                return Ok(items);
            }
            if items.len() >= LOADED_MAX {
                return Err(Error::too_many("objects", LOADED_MAX));
            }
        }
    }

    /// The API takes one condition, so a search replaces the view.
    fn toolbar(&self, list: &List) -> Markup {
        let unfiltered = self.url.clone().without(&["q", "filter", "page"]);
        let current = self.parameter("q").is_none().then(|| self.parameter("filter").unwrap_or_default());
        let is_listed = |filter: &str| list.views.iter().any(|(_, condition)| *condition == filter);
        let other = current.filter(|filter| !filter.is_empty() && !is_listed(filter));
        let views = if list.views.is_empty() && other.is_some() { &[("All", "")] } else { list.views };
        html! {
            @if !views.is_empty() {
                div.views {
                    @for (label, condition) in views {
                        @let url = unfiltered.clone().with_optional("filter", Some(condition).filter(|text| !text.is_empty()));
                        a href=(url.href()) aria-current=[(current == Some(condition)).then_some("true")] { (label) }
                    }
                    @if let Some(filter) = other { span aria-current="true" { bdi { (filter) } } }
                }
            }
            @if let Some(field) = list.search_field {
                @let label = format!("Filter by {field}");
                form #filter {
                    @for (name, value) in unfiltered.query.iter() { input type="hidden" name=(name) value=(value); }
                    input type="search" name="q" value=[self.parameter("q")] aria-label=(label) placeholder=(label);
                }
            }
        }
    }
}
