//! What surrounds each page: header, menu and status line.

use bursar_domain::Permission;
use bursar_wire::{
    API, Problem,
    status::{Grade, Status},
    times::rfc3339,
};
use maud::{DOCTYPE, Markup, html};

use super::{Cell, Page, Tone, cell::page_href, count, display_time, navigation, notice, parse_time, problem, zone};
use crate::{
    assets,
    context::Context,
    pages::{account, alerts, authority},
    sign_in,
    url::Url,
};

/// The keys of the script, and what they do.
const SHORTCUTS: [(&str, &str); 6] = [
    ("/", "Search"),
    ("j k", "Next and previous row"),
    ("x", "Select the row"),
    ("a", "Acknowledge the selected alerts"),
    ("g", "Go to the menu"),
    ("?", "Show this list"),
];

fn document(title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Bursar" }
                link rel="icon" href=(assets::href("icon.svg"));
                link rel="stylesheet" href=(assets::href("console.css"));
                script type="module" src=(assets::href("console.js")) {}
            }
            body { (body) }
        }
    }
}

/// A page for a client without a session.
pub(crate) fn standalone(title: &str, content: &Markup) -> Markup {
    document(title, &html! { main.standalone { (content) } })
}

/// The content of a standalone page with an error.
pub(crate) fn problem_page(error: &Problem) -> Markup {
    html! { h1 { (error.title) } (problem(error)) p { a href=(Url::new("/").href()) { "Open the console" } } }
}

pub(crate) fn page(context: &Context, page: &Page) -> Markup {
    around(context, &page.title, &page.render(context))
}

pub(crate) fn around(context: &Context, title: &str, content: &Markup) -> Markup {
    let body = html! {
        div #frame {
            a.skip href="#content" { "Skip to content" }
            (header(context))
            (navigation::menu(context))
            main #content tabindex="-1" { (past_notice(context)) (navigation::above_page(context)) (content) }
            (status_line(context))
        }
        dialog #dialog aria-labelledby="dialog-title" {}
        div #toast role="status" {}
        (shortcuts())
    };
    document(title, &body)
}

pub(crate) const fn tone(grade: Grade) -> Tone {
    match grade {
        Grade::Ok => Tone::Good,
        Grade::Unknown => Tone::Neutral,
        Grade::Warn => Tone::Warning,
        Grade::Err => Tone::Bad,
    }
}

fn header(context: &Context) -> Markup {
    let user = context.caller.user.as_ref().map_or(&context.caller.token.name, |user| &user.name);
    html! {
        header {
            button #menu-button popovertarget="menu" { "Menu" }
            a.brand href=(Url::new("/").href()) { "Bursar" }
            div #summary { @if let Some(status) = context.status.as_ref().filter(|_| context.as_of().is_none()) { (summary(context, status)) } }
            form #search role="search" action=(Url::new("/search").href()) {
                input type="search" name="q" aria-label="Search" placeholder="Search" required;
            }
            @if context.route.is_some_and(|route| route.has_past) { (as_of_control(context)) }
            button #account-button popovertarget="account" { bdi { (user) } }
            div.menu #account popover {
                @if let Some(user) = context.caller.user.as_ref().filter(|user| user.external.is_none()) {
                    (account::CHANGE_PASSWORD.button().render(context))
                    @let set_up = Url::new(sign_in::second_factor::SET_UP_PATH).with("user", &user.name);
                    a.button href=(set_up.with_optional("replace", user.second_factor.map(|_| 1)).href()) {
                        @if user.second_factor.is_some() { "Replace second factor" } @else { "Set up second factor" }
                    }
                }
                button.scripted popovertarget="shortcuts" { "Keyboard shortcuts" }
                form method="post" action=(Url::new(sign_in::SIGN_OUT_PATH).href()) { button { "Sign out" } }
            }
        }
    }
}

/// The health of the cluster, and what needs attention.
fn summary(context: &Context, status: &Status) -> Markup {
    let counts = &status.counts;
    let alerts = counts.alerts_critical + counts.alerts_warning;
    let tone = if counts.alerts_critical > 0 { Tone::Bad } else { Tone::Warning };
    let link = |url: Url, cell: Cell| {
        html! { @if let Some(href) = page_href(context, &url) { a href=(href) { (cell.render(context)) } } }
    };
    html! {
        (link("/".into(), Cell::status(self::tone(status.health), format!("Authority {}", status.health.as_str()))))
        @if alerts > 0 { (link(alerts::needing_attention(), Cell::status(tone, count(alerts, "alert")))) }
        @else if counts.alerts_acknowledged > 0 {
            (link("/alerts".into(), Cell::status(Tone::Warning, count(counts.alerts_acknowledged, "acknowledged alert"))))
        }
        @if counts.operations_running > 0 {
            (link("/operations".into(), Cell::status(Tone::Busy, count(counts.operations_running, "operation"))))
        }
    }
}

fn as_of_control(context: &Context) -> Markup {
    let shown = context.parameter("as_of").and_then(parse_time).map(|time| display_time(&rfc3339(time)).replace(' ', "T"));
    html! {
        button #as-of-button popovertarget="as-of" { "As of" }
        form.menu #as-of popover {
            @for (name, value) in context.url.clone().without(&["as_of", "page"]).query.iter() {
                input type="hidden" name=(name) value=(value);
            }
            label for="as-of-time" { "Show this page as of (" (zone()) ")" }
            input #as-of-time type="datetime-local" name="as_of" step="1" value=[shown] required data-time;
            button.primary { "Show" }
        }
    }
}

fn past_notice(context: &Context) -> Markup {
    let Some(as_of) = context.as_of() else { return html! {} };
    let moment =
        html! { @if parse_time(&as_of).is_some() { time { (display_time(&as_of)) } " " (zone()) } @else { "revision " (as_of) } };
    let present = context.url.clone().without(&["as_of", "page"]);
    notice(Tone::Busy, html! { "As of " bdi { (moment) } ", read-only. " a href=(present.href()) { "Back to the present" } })
}

/// The script reads the attributes, and replaces the state while it has no connection.
fn status_line(context: &Context) -> Markup {
    let stale = context.status.as_ref().and_then(|status| status.stale.as_ref()).filter(|_| !context.has_quorum);
    let confirmed = context.now.0.saturating_sub(stale.and_then(|stale| stale.age_ms).unwrap_or_default());
    let time = rfc3339(bursar_domain::Timestamp(confirmed))[11..19].to_owned();
    let is_live = context.route.is_some() && context.as_of().is_none();
    let events =
        context.can(Permission::EventRead).then(|| format!("{API}/{}", Url::new("events").with("since", &context.revision)));
    let others = context.status.iter().flat_map(|status| status.members.iter().filter(|member| member.id != status.node.id));
    html! {
        footer #status-line data-live[is_live] data-events=[events] data-time=(time) data-version=(*assets::VERSION) {
            span #connection role="status" {
                @if !context.has_quorum { span.status.bad { "No quorum: read-only" } }
                @else if is_live { span.status.good.scripted { "Live" } }
            }
            span #other-nodes hidden[context.has_quorum] {
                "Open at"
                @for member in others { " " a href={ "//" (member.api_address) (context.url.href()) } { bdi { (member.name.clone().unwrap_or_else(|| format!("Node {}", member.id))) } } }
            }
            span #position {
                @if stale.is_some() { "data as of " (time) " UTC · " }
                "revision " (context.revision)
                @if let Some(leader) = context.leader.filter(|_| context.has_quorum) {
                    " · leader "
                    @if let Some(name) = context.status.as_ref().and_then(|status| authority::name_in(status, leader)) { bdi { (name) } }
                    @else { "node " (leader) }
                }
                " · times in " (zone())
            }
        }
    }
}

fn shortcuts() -> Markup {
    html! {
        div.panel #shortcuts popover role="dialog" aria-labelledby="shortcuts-title" {
            h2 #shortcuts-title { "Keyboard shortcuts" }
            dl.facts { @for (keys, effect) in SHORTCUTS { dt { kbd { (keys) } } dd { (effect) } } }
            label.check { input #shortcuts-enabled type="checkbox" checked; "Use these shortcuts" }
        }
    }
}
