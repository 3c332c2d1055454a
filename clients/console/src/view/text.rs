//! Formats of labels and times, and small blocks of text.

use bursar_domain::Timestamp;
use bursar_wire::{Problem, problem::code, times, wording};
use maud::{Markup, html};

use super::Tone;

/// A code of the API as a label: `store_point` becomes `Store point`.
pub(crate) fn capitalized(code: &str) -> String {
    wording::with_capital(&code.replace('_', " "))
}

/// A clause of the API as a sentence. The clause may end with a full stop already.
pub(crate) fn sentence(clause: &str) -> String {
    wording::sentence(clause.trim_end_matches('.'))
}

/// A time of the API in whole seconds, for example `2031-05-17 08:30:00`. It is in UTC; the script converts the
/// text of `time` elements.
pub(crate) fn display_time(rfc3339: &str) -> String {
    rfc3339.get(..19).unwrap_or(rfc3339).replace('T', " ")
}

/// The time zone of the page. The script replaces it.
pub(crate) fn zone() -> Markup {
    html! { span.zone { "UTC" } }
}

/// Parses a time as pages show it and as browsers send it, with or without seconds, or as RFC 3339.
pub(crate) fn parse_time(text: &str) -> Option<Timestamp> {
    let text = text.trim().trim_end_matches(" UTC").replacen(' ', "T", 1);
    ["", "Z", ":00Z"].into_iter().find_map(|missing| times::timestamp("", &format!("{text}{missing}")).ok())
}

/// A hint or remedy of the API, which has commands between backticks.
pub(crate) fn prose(text: &str) -> Markup {
    if !text.matches('`').count().is_multiple_of(2) {
        return html! { (text) };
    }
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index.is_multiple_of(2) { (part) } @else { code { (part) } }
        }
    }
}

/// A message that stands out from the page.
pub(crate) fn notice(tone: Tone, content: Markup) -> Markup {
    html! { div.notice.(tone.class()) { div { (content) } } }
}

/// An error of the API, with what to do next.
pub(crate) fn problem(problem: &Problem) -> Markup {
    // These hints are for programs.
    let hint = problem.hint.as_ref().filter(|hint| problem.code != code::NOT_FOUND && !hint.contains("openapi.json"));
    let content = html! {
        p role="alert" { (problem.detail) }
        @if let Some(hint) = hint { p { (prose(hint)) } }
    };
    notice(Tone::Bad, content)
}

/// A command or a value with a button to copy it. `name` says what it is, for screen readers.
pub(crate) fn copyable(name: &str, text: &str) -> Markup {
    html! {
        div.copyable {
            code dir="ltr" { (text) }
            button.scripted type="button" data-copy aria-label={ "Copy " (name) } { "Copy" }
        }
    }
}

/// A secret that the API returns only once.
pub(crate) fn secret(name: &str, text: &str) -> Markup {
    html! {
        p { "Copy the " (name) " now. It is not shown again." }
        (copyable(name, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_parsed_as_people_enter_it() {
        for text in ["2031-05-17T08:30", "2031-05-17 08:30:00", " 2031-05-17 08:30:00 UTC", "2031-05-17T10:30:00+02:00"] {
            assert_eq!(parse_time(text).map(times::rfc3339).as_deref(), Some("2031-05-17T08:30:00.000Z"), "{text}");
        }
        assert_eq!(["42", "1-42", "2031-05-17", ""].map(parse_time), [None; 4]);
    }

    #[test]
    fn prose_marks_commands_and_escapes_all_text() {
        assert_eq!(prose("Run `a <b>` <i>").into_string(), "Run <code>a &lt;b&gt;</code> &lt;i&gt;");
        assert_eq!(prose("one ` only").into_string(), "one ` only");
    }
}
