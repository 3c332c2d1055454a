//! The pages and actions of the console, and what they have in common with the API and the command line.

use bursar_domain::Permission;
use futures_util::future::BoxFuture;

use crate::{context::Context, dialog::Dialog, error::Result, pages::AREAS, url::Url, view::Page};

/// The routes and actions of one file in `pages/`.
pub(crate) struct Area {
    pub(crate) routes: &'static [Route],
    pub(crate) actions: &'static [&'static Action],
}

/// Pairs of an operation of the OpenAPI document and the equal command without `bursar`. Either can be empty.
type Covers = &'static [(&'static str, &'static str)];

/// An asynchronous function that builds a page or a dialog: `|context| Box::pin(function(context))`.
type Build<T> = for<'c> fn(&'c Context) -> BoxFuture<'c, Result<T>>;

/// A page.
pub(crate) struct Route {
    /// Its path. `{id}` stands for a number.
    pub(crate) path: &'static str,
    pub(crate) build: Build<Page>,
    pub(crate) permission: Option<Permission>,
    /// Whether it can show a past version.
    pub(crate) has_past: bool,
    /// The kind of object that it shows.
    pub(crate) kind: Option<&'static str>,
    covers: Covers,
}

impl Route {
    pub(crate) const fn new(path: &'static str, build: Build<Page>) -> Self {
        Self { path, build, permission: None, has_past: false, kind: None, covers: &[] }
    }

    pub(crate) const fn needs(self, permission: Permission) -> Self {
        Self { permission: Some(permission), ..self }
    }

    pub(crate) const fn with_past(self) -> Self {
        Self { has_past: true, ..self }
    }

    /// Makes it the page of a kind of object: links to such objects lead here, and it ends with the object's history.
    pub(crate) const fn shows(self, kind: &'static str) -> Self {
        Self { kind: Some(kind), ..self }
    }

    pub(crate) const fn covers(self, covers: Covers) -> Self {
        Self { covers, ..self }
    }

    fn all() -> impl Iterator<Item = &'static Self> {
        AREAS.iter().flat_map(|area| area.routes)
    }

    pub(crate) fn find(path: &str) -> Option<&'static Self> {
        Self::all().find(|route| route.matches(path))
    }

    pub(crate) fn of_kind(kind: &str) -> Option<&'static Self> {
        Self::all().find(|route| route.kind == Some(kind))
    }

    fn matches(&self, path: &str) -> bool {
        let mut given = path.split('/');
        let fits = |part: &str, given: &str| if part == "{id}" { given.parse::<u64>().is_ok() } else { part == given };
        self.path.split('/').all(|part| given.next().is_some_and(|given| fits(part, given))) && given.next().is_none()
    }
}

/// The page of an object, if its kind has one.
pub(crate) fn object_url(kind: &str, id: u64) -> Option<Url> {
    Route::of_kind(kind).map(|route| Url::new(route.path.replace("{id}", &id.to_string())))
}

/// A change that a dialog makes.
pub(crate) struct Action {
    /// The dialog has the path `/actions/<name>`.
    pub(crate) name: &'static str,
    /// The text of the button that opens it.
    pub(crate) label: &'static str,
    pub(crate) build: Build<Dialog>,
    pub(crate) permission: Option<Permission>,
    covers: Covers,
}

impl Action {
    pub(crate) const fn new(name: &'static str, label: &'static str, build: Build<Dialog>) -> Self {
        Self { name, label, build, permission: None, covers: &[] }
    }

    pub(crate) const fn needs(self, permission: Permission) -> Self {
        Self { permission: Some(permission), ..self }
    }

    /// The first pair has the command that the dialog shows.
    pub(crate) const fn covers(self, covers: Covers) -> Self {
        Self { covers, ..self }
    }

    pub(crate) fn command(&self) -> &'static str {
        self.covers.first().map_or("", |(_, command)| command)
    }

    fn all() -> impl Iterator<Item = &'static Self> {
        AREAS.iter().flat_map(|area| area.actions).copied()
    }

    pub(crate) fn find(path: &str) -> Option<&'static Self> {
        Self::named(path.strip_prefix("/actions/")?)
    }

    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        Self::all().find(|action| action.name == name)
    }

    pub(crate) fn url(&self) -> Url {
        Url::new(format!("/actions/{}", self.name))
    }
}

/// Something that the console can show or do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capability {
    /// The path of the page or dialog. `{id}` stands for the number of an object.
    pub path: String,
    /// The operation of the OpenAPI document that it uses.
    pub operation: Option<&'static str>,
    /// The equal command, without `bursar`.
    pub command: Option<&'static str>,
}

/// All that the console can show or do.
pub fn capabilities() -> Vec<Capability> {
    let pages = Route::all().map(|route| (Url::new(route.path), route.covers));
    let given = |text: &'static str| Some(text).filter(|text| !text.is_empty());
    let mut capabilities = Vec::new();
    for (url, covers) in pages.chain(Action::all().map(|action| (action.url(), action.covers))) {
        let capability =
            |&(operation, command)| Capability { path: url.href(), operation: given(operation), command: given(command) };
        capabilities.extend(covers.iter().map(capability));
    }
    capabilities
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn paths_and_kinds_are_unique() {
        let paths = Route::all().map(|route| route.path.to_owned()).chain(Action::all().map(|action| action.url().path));
        let mut seen = BTreeSet::new();
        for name in paths.chain(Route::all().filter_map(|route| route.kind.map(str::to_owned))) {
            assert!(seen.insert(name.clone()), "{name} is used twice");
        }
    }

    #[test]
    fn subject_of_every_event_has_a_page() {
        let nouns: BTreeSet<_> = bursar_domain::Event::kinds().filter_map(|kind| Some(kind.split_once('.')?.0)).collect();
        let missing: Vec<_> = nouns.into_iter().filter(|noun| Route::of_kind(noun).is_none()).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn id_matches_only_numbers() {
        assert_eq!(Route::find("/storage/sites/7").and_then(|route| route.kind), Some("site"));
        for unknown in ["/storage/sites/x", "/storage/sites/7/8", "/storage/sites/", "/storage/sites/-1"] {
            assert!(Route::find(unknown).is_none(), "{unknown}");
        }
    }
}
