//! The filters of the history: kind, object and actor, and whether routine events are shown.

use std::collections::BTreeSet;

use bursar_domain::Event;
use maud::{Markup, html};

use crate::{
    context::Context,
    error::{Error, Result},
    pages::search::{NAMED_KINDS, NamedKind},
    url::Url,
    view::capitalized,
};

/// The parameters that name an object, with their labels.
const REFERENCES: [(&str, &str); 2] = [("subject", "Object"), ("actor", "By")];

pub(super) fn form(context: &Context) -> Markup {
    let selected = context.parameter("kind");
    // The address can also select a single kind of event, such as `destination.edited`.
    let kinds: BTreeSet<_> = Event::kinds().filter_map(|kind| kind.split('.').next()).collect();
    let other = selected.filter(|selected| !kinds.contains(selected));
    html! {
        form.toolbar #history-filter {
            @if let Some(as_of) = context.parameter("as_of") { input type="hidden" name="as_of" value=(as_of); }
            select name="kind" aria-label="Kind" {
                option value="" { "All kinds" }
                @for kind in &kinds { option value=(kind) selected[selected == Some(kind)] { (capitalized(kind)) } }
                @if let Some(other) = other { option selected { (other) } }
            }
            @for (name, label) in REFERENCES {
                input name=(name) value=[context.parameter(name)] aria-label=(label) placeholder=(label);
            }
            label.check { input type="checkbox" name="routine" value="true" checked[with_routine(context)]; "Routine events" }
            button { "Filter" }
        }
    }
}

/// A single kind of event is shown even if it is routine.
fn with_routine(context: &Context) -> bool {
    context.parameter("routine") == Some("true") || context.parameter("kind").is_some_and(|kind| kind.contains('.'))
}

/// The request for the events that the address selects.
pub(super) async fn request(context: &Context) -> Result<Url> {
    let mut request =
        Url::new("timeline").with_optional("kind", context.parameter("kind")).with("routine", with_routine(context));
    for (name, ..) in REFERENCES {
        if let Some(reference) = context.parameter(name) {
            request = request.with(name, numbered(context, name, reference.trim()).await?);
        }
    }
    Ok(request)
}

/// Converts a name, or `<kind>:<name>`, to `<kind>:<id>`. The API checks references by number.
async fn numbered(context: &Context, parameter: &str, reference: &str) -> Result<String> {
    let (kind, name) = match reference.split_once(':') {
        Some((_, id)) if id.parse::<u64>().is_ok() => return Ok(reference.to_owned()),
        Some((kind, name)) if NAMED_KINDS.iter().any(|named| named.kind == kind) => (Some(kind), name),
        _ => (None, reference),
    };
    let can_be_meant = |named: &&NamedKind| {
        kind.is_none_or(|kind| kind == named.kind) && (parameter != "actor" || ["user", "token", "server"].contains(&named.kind))
    };
    let mut found = Vec::new();
    for named in NAMED_KINDS.iter().filter(can_be_meant) {
        let matches = named.find(context, &format!("name={name}")).await?.map(|page| page.items).unwrap_or_default();
        found.extend(matches.iter().map(|object| format!("{}:{}", named.kind, object.id)));
    }
    match &found[..] {
        [only] => Ok(only.clone()),
        [] => Err(Error::malformed(format!(
            "Nothing has the name “{name}”. For a removed or renamed object, follow its link in an event, or enter its kind and ID, as in server:3."
        ))),
        _ => Err(Error::malformed(format!("Several objects have the name “{name}”. Enter one of {}.", found.join(", ")))),
    }
}
