//! The content of a page: a heading with buttons, and sections.

use bursar_wire::Problem;
use maud::{Markup, html};

use super::{Bar, Button, Cell, Table, Tone, Trend, chart, notice, problem};
use crate::context::Context;

#[derive(Default)]
pub(crate) struct Page {
    pub(super) title: String,
    /// The state of the object, beside the title.
    state: Cell,
    buttons: Vec<Button>,
    sections: Vec<Section>,
}

impl Page {
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self { title: title.into(), ..Self::default() }
    }

    pub(crate) fn of_error(error: &Problem) -> Self {
        Self::new(&error.title).section(Section::untitled("problem").markup(problem(error)))
    }

    pub(crate) fn state(self, state: Cell) -> Self {
        Self { state, ..self }
    }

    pub(crate) fn button(self, button: Button) -> Self {
        self.button_if(true, button)
    }

    pub(crate) fn button_if(mut self, applies: bool, button: Button) -> Self {
        self.buttons.extend(applies.then_some(button));
        self
    }

    pub(crate) fn section(self, section: Section) -> Self {
        self.optional_section(Some(section))
    }

    pub(crate) fn optional_section(mut self, section: Option<Section>) -> Self {
        self.sections.extend(section);
        self
    }

    /// The table of a section as CSV.
    pub(crate) fn csv(&self, section: &str) -> Option<String> {
        self.sections.iter().find(|found| found.id == section)?.blocks.iter().find_map(|block| match block {
            Block::Table(table) | Block::TableView(table) => Some(table.csv()),
            _ => None,
        })
    }

    pub(super) fn render(&self, context: &Context) -> Markup {
        html! {
            div.heading #heading {
                h1 { bdi { (self.title) } }
                @if !self.state.is_empty() { span { (self.state.render(context)) } }
                (buttons(context, &self.buttons))
            }
            @for section in &self.sections { (section.render(context, &self.title)) }
        }
    }
}

fn buttons(context: &Context, buttons: &[Button]) -> Markup {
    html! { div.actions { @for button in buttons { (button.render(context)) } } }
}

/// A part of a page, with at most one table.
pub(crate) struct Section {
    /// Unique on the page. It is also the name of the exported file.
    id: &'static str,
    title: Option<String>,
    is_card: bool,
    buttons: Vec<Button>,
    blocks: Vec<Block>,
}

/// A line of a short list: what it is about, and its value.
pub(crate) type Row = (Cell, Cell);

enum Block {
    Text(Cell),
    Verdict(Tone, Cell),
    Rows(Vec<Row>),
    Trend(Trend),
    Notice(Tone, Cell),
    Facts(Facts),
    Table(Table),
    /// The numbers of a chart, shown on request.
    TableView(Table),
    Bars(Vec<(Cell, Bar, Cell)>),
    Steps(Vec<(Cell, Cell)>),
    Markup(Markup),
}

impl Section {
    pub(crate) fn new(id: &'static str, title: impl Into<String>) -> Self {
        Self { title: Some(title.into()), ..Self::untitled(id) }
    }

    /// The first section of a page, which the page's title describes.
    pub(crate) const fn untitled(id: &'static str) -> Self {
        Self { id, title: None, is_card: false, buttons: Vec::new(), blocks: Vec::new() }
    }

    /// A section that answers one question, beside other cards. It begins with the answer.
    pub(crate) fn card(id: &'static str, title: &str, (tone, verdict): (Tone, Cell)) -> Self {
        Self { is_card: true, ..Self::new(id, title) }.with(Block::Verdict(tone, verdict))
    }

    /// Adds a button beside the title.
    pub(crate) fn button(self, button: Button) -> Self {
        self.button_if(true, button)
    }

    pub(crate) fn button_if(mut self, applies: bool, button: Button) -> Self {
        self.buttons.extend(applies.then_some(button));
        self
    }

    /// Adds a paragraph, unless the cell is empty.
    pub(crate) fn text(self, text: impl Into<Cell>) -> Self {
        self.with(Block::Text(text.into()))
    }

    /// Adds a message that stands out, unless the cell is empty.
    pub(crate) fn notice(self, tone: Tone, text: impl Into<Cell>) -> Self {
        self.with(Block::Notice(tone, text.into()))
    }

    pub(crate) fn facts(self, facts: Facts) -> Self {
        self.with(Block::Facts(facts))
    }

    pub(crate) fn table(self, table: impl Into<Table>) -> Self {
        self.with(Block::Table(table.into()))
    }

    /// Adds a bar chart with rows of a label, a bar and its value in words, and the same data as a table.
    pub(crate) fn chart(self, rows: Vec<(Cell, Bar, Cell)>, table: impl Into<Table>) -> Self {
        self.with(Block::Bars(rows)).table_view(table)
    }

    pub(crate) fn rows(self, rows: impl IntoIterator<Item = Row>) -> Self {
        self.with(Block::Rows(rows.into_iter().collect()))
    }

    pub(crate) fn trend(self, trend: impl Into<Option<Trend>>) -> Self {
        trend.into().map(Block::Trend).into_iter().fold(self, Self::with)
    }

    /// Adds the data of a chart, which is shown on request.
    pub(crate) fn table_view(self, table: impl Into<Table>) -> Self {
        self.with(Block::TableView(table.into()))
    }

    /// Adds numbered steps, each with its state and its text.
    pub(crate) fn steps(self, steps: Vec<(Cell, Cell)>) -> Self {
        self.with(Block::Steps(steps))
    }

    pub(crate) fn markup(self, markup: Markup) -> Self {
        self.with(Block::Markup(markup))
    }

    fn with(mut self, block: Block) -> Self {
        self.blocks.push(block);
        self
    }

    /// `page_title` describes a section that has no title.
    pub(crate) fn render(&self, context: &Context, page_title: &str) -> Markup {
        let title = self.title.as_deref().unwrap_or(page_title);
        html! {
            section.card[self.is_card] id=(self.id) {
                @if self.title.is_some() { div.heading { h2 { (title) } (buttons(context, &self.buttons)) } }
                @for block in &self.blocks { (block.render(context, self.id, title)) }
            }
        }
    }
}

impl Block {
    fn render(&self, context: &Context, id: &str, title: &str) -> Markup {
        match self {
            Self::Text(text) | Self::Notice(_, text) if text.is_empty() => html! {},
            Self::Text(text) => html! { p { (text.render(context)) } },
            Self::Verdict(tone, text) => html! { p.verdict.(tone.class()) { span { (text.render(context)) } } },
            Self::Rows(rows) if rows.is_empty() => html! {},
            Self::Rows(rows) => html! {
                ul.rows {
                    @for (subject, value) in rows {
                        li { span { (subject.render(context)) } @if !value.is_empty() { span { (value.render(context)) } } }
                    }
                }
            },
            Self::Trend(trend) => trend.render(context),
            Self::Notice(tone, text) => notice(*tone, text.render(context)),
            Self::Facts(facts) => facts.render(context),
            Self::TableView(table) if table.has_rows() => {
                html! { details id={ (id) "-details" } { summary { "Show as table" } (table.render(context, id, title)) } }
            }
            Self::Table(table) | Self::TableView(table) => table.render(context, id, title),
            Self::Bars(rows) if rows.is_empty() => html! {},
            Self::Bars(rows) => chart::bars(context, rows),
            Self::Steps(steps) => html! {
                ol.steps { @for (state, text) in steps { li { div { (text.render(context)) } div { (state.render(context)) } } } }
            },
            Self::Markup(markup) => markup.clone(),
        }
    }
}

/// Labelled values of one object.
#[derive(Default)]
pub(crate) struct Facts {
    facts: Vec<(String, Cell)>,
    /// It is shown last.
    id: Option<u64>,
}

impl Facts {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Adds a fact, unless its value is empty.
    pub(crate) fn fact(mut self, label: &str, value: impl Into<Cell>) -> Self {
        self.facts.extend(Some(value.into()).filter(|value| !value.is_empty()).map(|value| (label.to_owned(), value)));
        self
    }

    pub(crate) fn id(self, id: u64) -> Self {
        Self { id: Some(id), ..self }
    }

    pub(crate) fn render(&self, context: &Context) -> Markup {
        html! {
            dl.facts {
                @for (label, value) in &self.facts { dt { (label) } dd { (value.render(context)) } }
                @if let Some(id) = self.id { dt { "ID" } dd { bdi { (id) } } }
            }
        }
    }
}
