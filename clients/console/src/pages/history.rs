//! History: all events, and those of one object.

mod event;
mod filter;
mod table;

use bursar_domain::Permission;
use bursar_wire::{page::PAGE_ITEMS_MAX, problem::code, timeline::TimelinePage};
use maud::html;

use crate::{
    context::Context,
    error::{Error, Result},
    list::{Controls, LOADED_MAX},
    routes::{Area, Route},
    url::Url,
    view::{Page, Section, Table, problem},
};

const LIST: &str = "/history";
const ROWS: u32 = 50;
/// The rows of a section on another page.
const EXCERPT_ROWS: u32 = 10;

pub(super) const AREA: Area = Area {
    routes: &[
        Route::new(LIST, |context| Box::pin(list(context))).needs(Permission::EventRead).with_past().covers(&[
            ("list_history", "event list"),
            ("list_timeline", ""),
            ("follow_events", "event watch"),
        ]),
        Route::new("/history/{id}", |context| Box::pin(event::show(context)))
            .needs(Permission::EventRead)
            .covers(&[("read_event", "event show")]),
    ],
    actions: &[],
};

async fn list(context: &Context) -> Result<Page> {
    let section = Section::untitled("events");
    let section = match filtered_table(context).await {
        Ok(table) => section.table(table),
        // Keep the form, so that the user can correct the filter.
        Err(error) if matches!(error.status, 400 | 422) => {
            section.markup(html! { div.toolbar #events-toolbar { (filter::form(context)) } (problem(&error)) })
        }
        Err(error) => return Err(error),
    };
    Ok(Page::new("History").section(section))
}

async fn filtered_table(context: &Context) -> Result<Table> {
    let request = filter::request(context).await?;
    let is_filtered = request.query.iter().any(|(name, _)| name != "routine");
    let given = |name| context.parameter(name).map(str::to_owned);
    let until = given("page").or_else(|| context.as_of()).or_else(|| given("until"));
    let TimelinePage { entries, next_until } = read(context, request, until, ROWS).await?;
    let newest = context.url.clone().without(&["page"]);
    let pager = html! {
        @if context.parameter("page").is_some() { a href=(newest.href()) { "Newest events" } }
        @if let Some(until) = &next_until { a rel="next" href=(newest.with("page", until).href()) { "Older events" } }
    };
    let is_filtered = is_filtered && next_until.is_none();
    let controls = Controls { toolbar: filter::form(context), pager, sort: None, is_filtered };
    Ok(table::with_objects(&entries, controls, when_empty(next_until.as_deref())))
}

/// The last events of an object, or `None` if the user may not read the history.
pub(crate) async fn of_object(context: &Context, kind: &str, id: u64) -> Result<Option<Section>> {
    if !context.can(Permission::EventRead) {
        return Ok(None);
    }
    let of_subject = |path: &str| Url::new(path).with("subject", format!("{kind}:{id}"));
    let page = match read(context, of_subject("timeline"), context.as_of(), EXCERPT_ROWS).await {
        Err(error) if error.code == code::GONE => TimelinePage::default(),
        page => page?,
    };
    let TimelinePage { entries, next_until } = page;
    let all = of_subject(LIST).with_optional("as_of", context.as_of().and(context.parameter("as_of")));
    let controls = match next_until {
        Some(_) => Controls::more("Show all", Some(all)),
        None => Controls::more("Show routine events too", Some(all.with("routine", true))),
    };
    Ok(Some(Section::new("history", "History").table(table::of(&entries, controls, when_empty(next_until.as_deref())))))
}

/// Reads the newest events up to `until`: `rows` of them for a page, and more if they are exported.
async fn read(context: &Context, request: Url, until: Option<String>, rows: u32) -> Result<TimelinePage> {
    let is_exported = matches!(context.exported_section(), Some("events" | "history"));
    let (limit, pages) = if is_exported { (PAGE_ITEMS_MAX, LOADED_MAX / PAGE_ITEMS_MAX as usize) } else { (rows, 1) };
    let mut all = TimelinePage { entries: Vec::new(), next_until: until };
    for _ in 0..pages {
        let url = request.clone().with("limit", limit).with_optional("until", all.next_until);
        let page: TimelinePage = context.read_current(url).await?;
        all.entries.extend(page.entries);
        all.next_until = page.next_until;
        if all.next_until.is_none() {
            return Ok(all);
        }
    }
    if is_exported { Err(Error::too_many("events", LOADED_MAX)) } else { Ok(all) }
}

/// A request searches only a part of the history, so older events may match although it found none.
const fn when_empty(next_until: Option<&str>) -> &'static str {
    if next_until.is_some() { "No events in the part of the history that was searched." } else { "No events are retained." }
}
