//! The filters of the history: kind, object and actor.

use std::collections::BTreeSet;

use bursar_domain::Event;
use bursar_wire::FieldError;
use maud::{Markup, html};

use crate::{context::Context, error::Result, pages::search::NAMED_KINDS, url::Url, view::capitalized};

/// The parameters that name an object, with their labels and examples.
const REFERENCES: [(&str, &str, &str); 2] = [("subject", "Object", "server:store-1"), ("actor", "By", "user:ada")];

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
            @for (name, label, example) in REFERENCES {
                input name=(name) value=[context.parameter(name)] aria-label=(label) placeholder={ (label) ", e.g. " (example) };
            }
            button { "Filter" }
        }
    }
}

/// The request for the events that the address selects.
pub(super) async fn request(context: &Context) -> Result<Url> {
    let mut request = Url::new("history").with_optional("kind", context.parameter("kind"));
    for (name, ..) in REFERENCES {
        if let Some(reference) = context.parameter(name) {
            request = request.with(name, numbered(context, name, reference.trim()).await?);
        }
    }
    Ok(request)
}

/// Converts `<kind>:<name>` to `<kind>:<id>`. The API checks all other references.
async fn numbered(context: &Context, parameter: &str, reference: &str) -> Result<String> {
    let named = reference.split_once(':').filter(|(_, name)| name.parse::<u64>().is_err());
    let named = named.and_then(|(kind, name)| Some((NAMED_KINDS.iter().find(|named| named.kind == kind)?, name)));
    let Some((named, name)) = named else { return Ok(reference.to_owned()) };
    let found = named.find(context, &format!("name={name}")).await?.map(|page| page.items).unwrap_or_default();
    let [only] = &found[..] else {
        let noun = named.kind.replace('_', " ");
        let reason = format!("must name exactly one {noun}, or give its number, for example {}:3", named.kind);
        return Err(FieldError::new(format!("?{parameter}"), reason).into());
    };
    Ok(format!("{}:{}", named.kind, only.id))
}
