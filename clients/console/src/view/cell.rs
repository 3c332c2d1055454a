//! A value in a table, in a list of facts or in a heading.

use std::fmt::Display;

use bursar_domain::text::escape_control_in_lines;
use bursar_wire::{
    objects::{Actor, NamedObject, Stamp},
    sizes,
    times::relative,
};
use maud::{Markup, html};

use super::{Bar, chart, display_number, display_time, parse_time, prose};
use crate::{
    context::Context,
    routes::{Action, Route, object_url},
    url::Url,
};

/// How good a state is. Each tone has its own shape and colour, and is shown with a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    /// A solid circle: working.
    Good,
    /// A half circle: in progress.
    Busy,
    /// A triangle: needs attention.
    Warning,
    /// A diamond: failed or critical.
    Bad,
    /// An open circle: offline.
    Offline,
    /// A dash: switched off, ended or unknown.
    Neutral,
}

impl Tone {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Busy => "busy",
            Self::Warning => "warning",
            Self::Bad => "bad",
            Self::Offline => "offline",
            Self::Neutral => "neutral",
        }
    }
}

/// A sequence of parts. An empty cell is shown as a dash.
#[derive(Clone, Default)]
pub(crate) struct Cell(Vec<Part>);

#[derive(Clone)]
enum Part {
    Text(String),
    Muted(String),
    Code(String),
    Prose(String),
    Status(Tone, String),
    Link(Url, String),
    /// The text, and the exact value for exports.
    Number(String, u64),
    Time(String),
    /// A time that is shown by its distance from the present.
    Relative(String),
    Bar(Bar),
    Button(Button),
    /// HTML, and the text for exports.
    Markup(Markup, String),
    /// Starts a new line.
    Break,
}

impl Cell {
    fn of(part: Part) -> Self {
        Self(vec![part])
    }

    pub(crate) fn text(text: impl Into<String>) -> Self {
        Some(text.into()).filter(|text| !text.is_empty()).map(|text| Self::of(Part::Text(text))).unwrap_or_default()
    }

    /// Secondary text.
    pub(crate) fn muted(text: impl Into<String>) -> Self {
        Self::of(Part::Muted(text.into()))
    }

    /// A path, address, hash or other text for machines.
    pub(crate) fn code(text: impl Into<String>) -> Self {
        Self::of(Part::Code(text.into()))
    }

    /// A hint or remedy of the API, which has commands between backticks.
    pub(crate) fn prose(text: impl Into<String>) -> Self {
        Self::of(Part::Prose(text.into()))
    }

    pub(crate) fn status(tone: Tone, word: impl Into<String>) -> Self {
        Self::of(Part::Status(tone, word.into()))
    }

    pub(crate) fn yes_or_no(value: bool) -> Self {
        Self::text(if value { "Yes" } else { "No" })
    }

    pub(crate) fn number(number: u64) -> Self {
        Self::of(Part::Number(display_number(number), number))
    }

    pub(crate) fn size(bytes: u64) -> Self {
        Self::of(Part::Number(sizes::display(bytes), bytes))
    }

    /// A time as the API returns it.
    pub(crate) fn time(rfc3339: &str) -> Self {
        Self::of(Part::Time(rfc3339.to_owned()))
    }

    /// Like [`time`](Self::time), as in `3 h ago`.
    pub(crate) fn relative_time(rfc3339: &str) -> Self {
        Self::of(Part::Relative(rfc3339.to_owned()))
    }

    /// A link to a page of the console. It is plain text if the user may not open the page.
    pub(crate) fn link(url: impl Into<Url>, text: impl Into<String>) -> Self {
        Self::of(Part::Link(url.into(), text.into()))
    }

    /// A link to an object. `kind` is as in the API, for example `store_point`.
    pub(crate) fn object(kind: &str, id: u64, name: impl Into<String>) -> Self {
        match object_url(kind, id) {
            Some(url) => Self::link(url, name),
            None => Self::text(name),
        }
    }

    /// A picture beside the numbers of a row. Exports omit it.
    pub(crate) fn bar(bar: Bar) -> Self {
        Self::of(Part::Bar(bar))
    }

    pub(crate) fn markup(markup: Markup, text: impl Into<String>) -> Self {
        Self::of(Part::Markup(markup, text.into()))
    }

    /// Continues the line after a space.
    pub(crate) fn and(mut self, other: impl Into<Self>) -> Self {
        self.0.extend(other.into().0);
        self
    }

    /// Continues on a new line.
    pub(crate) fn line(mut self, other: impl Into<Self>) -> Self {
        let other = other.into();
        if !self.is_empty() && !other.is_empty() {
            self.0.push(Part::Break);
        }
        self.and(other)
    }

    pub(crate) fn lines(cells: impl IntoIterator<Item = Self>) -> Self {
        cells.into_iter().fold(Self::default(), Self::line)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether it has only buttons and bars, which exports omit.
    pub(super) fn is_decoration(&self) -> bool {
        !self.is_empty() && self.0.iter().all(|part| matches!(part, Part::Bar(_) | Part::Button(_)))
    }

    /// The value in an export: exact numbers, sizes in bytes, times as RFC 3339. A note after such a value is left out.
    pub(super) fn exported(&self) -> String {
        match &self.0[..] {
            [Part::Time(time) | Part::Relative(time), Part::Muted(_) | Part::Status(..), ..] => return time.clone(),
            [Part::Number(_, number), Part::Muted(_), ..] => return number.to_string(),
            _ => {}
        }
        let text = |part: &Part| match part {
            Part::Text(text) | Part::Muted(text) | Part::Code(text) | Part::Prose(text) | Part::Time(text) => Some(text.clone()),
            Part::Status(_, text) | Part::Link(_, text) | Part::Markup(_, text) | Part::Relative(text) => Some(text.clone()),
            Part::Number(_, number) => Some(number.to_string()),
            Part::Bar(_) | Part::Button(_) | Part::Break => None,
        };
        let lines = self.0.split(|part| matches!(part, Part::Break));
        lines.map(|line| line.iter().filter_map(text).collect::<Vec<_>>().join(" ")).collect::<Vec<_>>().join("\n")
    }

    pub(crate) fn render(&self, context: &Context) -> Markup {
        html! {
            @if self.is_empty() { span.muted { "–" } }
            @for (index, part) in self.0.iter().enumerate() {
                @if index > 0 { " " }
                (part.render(context))
            }
        }
    }
}

impl Part {
    /// Text is isolated, so that a right-to-left name does not reorder what surrounds it.
    fn render(&self, context: &Context) -> Markup {
        let plain = escape_control_in_lines;
        match self {
            Self::Text(text) => html! { bdi { (plain(text)) } },
            Self::Muted(text) => html! { bdi.muted { (plain(text)) } },
            Self::Code(text) => html! { code { (plain(text)) } },
            Self::Prose(text) => prose(&plain(text)),
            Self::Status(tone, word) => html! { span.status.(tone.class()) { (word) } },
            Self::Link(url, text) => match page_href(context, url) {
                Some(href) => html! { a href=(href) dir="auto" { (plain(text)) } },
                None => html! { bdi { (plain(text)) } },
            },
            Self::Number(text, _) => html! { span.number { (text) } },
            Self::Time(time) => html! { time { (display_time(time)) } },
            Self::Relative(time) => match parse_time(time).filter(|_| context.as_of().is_none()) {
                Some(parsed) => html! { time title={ (display_time(time)) " UTC" } { (relative(parsed, context.now)) } },
                None => html! { time { (display_time(time)) } },
            },
            Self::Bar(bar) => chart::bar(bar),
            Self::Button(button) => button.render(context),
            Self::Markup(markup, _) => markup.clone(),
            Self::Break => html! { br; },
        }
    }
}

/// The address of a page in the version that the current page shows, or `None` if the user may not open it.
pub(super) fn page_href(context: &Context, url: &Url) -> Option<String> {
    let route = Route::find(&url.path).filter(|route| context.require(route.permission).is_ok())?;
    let as_of = context.as_of().and(context.parameter("as_of")).filter(|_| route.has_past && url.query.get("as_of").is_none());
    Some(url.clone().with_optional("as_of", as_of).href())
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self::text(text)
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self::text(text)
    }
}

impl From<&String> for Cell {
    fn from(text: &String) -> Self {
        Self::text(text)
    }
}

impl<T: Into<Self>> From<Option<T>> for Cell {
    fn from(value: Option<T>) -> Self {
        value.map(Into::into).unwrap_or_default()
    }
}

impl From<&NamedObject> for Cell {
    fn from(object: &NamedObject) -> Self {
        let name = match (object.kind.as_str(), &object.name) {
            // Its name is its GUID.
            ("archive", _) => format!("Archive {}", object.id),
            (_, Some(name)) => name.clone(),
            (_, None) => object.to_string(),
        };
        Self::object(&object.kind, object.id, name)
    }
}

impl From<&Actor> for Cell {
    fn from(actor: &Actor) -> Self {
        match (actor.id, &actor.name) {
            (Some(id), Some(name)) if actor.kind == "user" => Self::object("user", id, name),
            // The noun keeps a token from looking like a user, and the link tells tokens with the same name apart.
            (Some(id), Some(name)) if actor.kind == "token" => Self::object("token", id, format!("token “{name}”")),
            _ => Self::text(actor.to_string()),
        }
    }
}

impl From<&Stamp> for Cell {
    fn from(stamp: &Stamp) -> Self {
        Self::time(&stamp.at).and(Self::muted("by")).and(&stamp.by)
    }
}

impl From<Button> for Cell {
    fn from(button: Button) -> Self {
        Self::of(Part::Button(button))
    }
}

/// Opens the dialog of an action. It is omitted if the user lacks the permission, and on read-only pages.
#[derive(Clone)]
pub(crate) struct Button {
    pub(super) action: &'static Action,
    pub(super) label: &'static str,
    pub(crate) url: Url,
    is_primary: bool,
}

impl Action {
    pub(crate) fn button(&'static self) -> Button {
        Button { action: self, label: self.label, url: self.url(), is_primary: false }
    }

    /// The button for an object.
    pub(crate) fn on(&'static self, id: u64) -> Button {
        self.button().with("id", id)
    }
}

impl Button {
    /// Adds a parameter for the dialog.
    pub(crate) fn with(self, name: &str, value: impl Display) -> Self {
        Self { url: self.url.with(name, value), ..self }
    }

    pub(crate) fn labelled(self, label: &'static str) -> Self {
        Self { label, ..self }
    }

    /// Marks the main action of a page.
    pub(crate) fn primary(self) -> Self {
        Self { is_primary: true, ..self }
    }

    pub(super) fn is_available(&self, context: &Context) -> bool {
        !context.is_read_only() && context.require(self.action.permission).is_ok()
    }

    pub(crate) fn render(&self, context: &Context) -> Markup {
        html! { @if self.is_available(context) { a.button.primary[self.is_primary] href=(self.url.href()) { (self.label) } } }
    }
}
