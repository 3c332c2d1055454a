//! Tables, as HTML and as CSV.

use std::fmt::Display;

use bursar_wire::csv;
use maud::{Markup, html};

use super::{Button, Cell};
use crate::{context::Context, list::Controls, routes::Action};

#[derive(Default)]
pub(crate) struct Table {
    columns: Vec<Column>,
    /// Identify the rows across updates of the page.
    keys: Vec<String>,
    controls: Controls,
    /// The actions on selected rows. Their dialogs get the keys as parameters `id`.
    bulk_actions: Vec<Button>,
    when_empty: &'static str,
    /// What to do about an empty table, for users who have the button.
    suggestion: Option<(Button, &'static str)>,
}

#[derive(Default)]
struct Column {
    heading: String,
    cells: Vec<Cell>,
    sort_field: Option<&'static str>,
    classes: Vec<&'static str>,
    hides_heading: bool,
}

/// Builds a table column by column. Options apply to the last column.
pub(crate) struct TableBuilder<'r, T> {
    rows: &'r [T],
    table: Table,
}

impl Table {
    /// `key` must be unique in the table, and stay the same when the row changes.
    pub(crate) fn of<T, K: Display>(rows: &[T], key: impl Fn(&T) -> K) -> TableBuilder<'_, T> {
        let keys = rows.iter().map(|row| key(row).to_string()).collect();
        TableBuilder { rows, table: Self { keys, when_empty: "None.", ..Self::default() } }
    }

    pub(super) fn has_rows(&self) -> bool {
        !self.keys.is_empty()
    }

    pub(super) fn csv(&self) -> String {
        let has_data = |column: &&Column| !column.hides_heading && !column.cells.iter().any(Cell::is_decoration);
        let columns: Vec<_> = self.columns.iter().filter(has_data).collect();
        let line = |value: &dyn Fn(&Column) -> String| {
            columns.iter().map(|column| csv::cell(&value(column))).collect::<Vec<_>>().join(",") + "\r\n"
        };
        let rows = (0..self.keys.len()).map(|row| line(&|column| column.cells[row].exported()));
        std::iter::once(line(&|column| column.heading.clone())).chain(rows).collect()
    }

    /// `id` and `title` are those of its section.
    pub(super) fn render(&self, context: &Context, id: &str, title: &str) -> Markup {
        let Controls { toolbar, pager, is_filtered, .. } = &self.controls;
        let bulk_actions: Vec<_> = self.bulk_actions.iter().filter(|button| button.is_available(context)).collect();
        let selection = (self.has_rows() && !bulk_actions.is_empty()).then(|| format!("{id}-selection"));
        let export = context.url.clone().without(&["page"]).with("csv", id);
        let suggestion = self.suggestion.as_ref().filter(|(button, _)| button.is_available(context));
        let suggestion = html! { @if let Some((_, text)) = suggestion { " " (text) } };
        html! {
            @if !toolbar.0.is_empty() || selection.is_some() {
                div.toolbar id={ (id) "-toolbar" } {
                    (toolbar)
                    @if let Some(selection) = &selection {
                        form.actions id=(selection) {
                            @for button in bulk_actions { button formaction=(button.url.href()) { (button.label) } }
                        }
                    }
                }
            }
            @if self.has_rows() {
                div.table id={ (id) "-table" } role="group" aria-label=(title) tabindex="0" {
                    table { (self.head(context, selection.is_some())) (self.body(context, id, selection.as_deref())) }
                }
            } @else {
                p.empty { @if *is_filtered { "Nothing matches." } @else if context.as_of().is_some() { "None at that time." } @else { (self.when_empty) (suggestion) } }
            }
            @if self.has_rows() || !pager.0.is_empty() {
                div.pager id={ (id) "-pager" } {
                    (pager)
                    @if self.has_rows() && context.route.is_some() { a.export href=(export.href()) { "Export CSV" } }
                }
            }
        }
    }

    fn head(&self, context: &Context, is_selectable: bool) -> Markup {
        html! {
            thead { tr {
                @if is_selectable {
                    th.select { span.unseen { "Selected" } input.scripted type="checkbox" data-select-all aria-label="Select all"; }
                }
                @for column in &self.columns { (column.heading(context, self.controls.sort.as_deref())) }
            } }
        }
    }

    fn body(&self, context: &Context, id: &str, selection: Option<&str>) -> Markup {
        html! {
            tbody {
                @for (row, key) in self.keys.iter().enumerate() {
                    tr id={ (id) "-" (key.replace(char::is_whitespace, "_")) } {
                        @if let Some(selection) = selection {
                            td.select { input type="checkbox" form=(selection) name="id" value=(key) aria-label={ "Select " (key) }; }
                        }
                        @for column in &self.columns { td class=[column.class()] { (column.cells[row].render(context)) } }
                    }
                }
            }
        }
    }
}

impl Column {
    fn class(&self) -> Option<String> {
        (!self.classes.is_empty()).then(|| self.classes.join(" "))
    }

    fn heading(&self, context: &Context, sort: Option<&str>) -> Markup {
        let Some((field, sort)) = self.sort_field.zip(sort) else {
            return html! { th class=[self.class()] { span.unseen[self.hides_heading] { (self.heading) } } };
        };
        let (order, next) = match sort.strip_prefix('-') {
            None if sort == field => (Some("ascending"), format!("-{field}")),
            Some(sort) if sort == field => (Some("descending"), field.to_owned()),
            _ => (None, field.to_owned()),
        };
        let url = context.url.clone().without(&["sort", "page"]).with("sort", next);
        html! { th class=[self.class()] aria-sort=[order] { a href=(url.href()) { (self.heading) } } }
    }
}

impl<'r, T> TableBuilder<'r, T> {
    pub(crate) fn column<C: Into<Cell>>(mut self, heading: &str, cell: impl Fn(&'r T) -> C) -> Self {
        let cells = self.rows.iter().map(|row| cell(row).into()).collect();
        self.table.columns.push(Column { heading: heading.to_owned(), cells, ..Column::default() });
        self
    }

    /// Adds a column of buttons, without a visible heading.
    pub(crate) fn buttons(self, buttons: impl Fn(&'r T) -> Vec<Button>) -> Self {
        let cell = |row| buttons(row).into_iter().fold(Cell::markup(html! {}, ""), Cell::and);
        self.column("Actions", cell).class("buttons").last_column(|column| column.hides_heading = true)
    }

    /// Lets the user sort a list by a field of the API: `id` or `name`.
    pub(crate) fn sorts(self, field: &'static str) -> Self {
        self.last_column(|column| column.sort_field = Some(field))
    }

    /// Aligns the column to the right.
    pub(crate) fn numeric(self) -> Self {
        self.class("numeric")
    }

    /// Omits the column on narrow screens. The page of the object must show the value as well.
    pub(crate) fn minor(self) -> Self {
        self.class("minor")
    }

    /// Lets the text of the column wrap, for sentences.
    pub(crate) fn wraps(self) -> Self {
        self.class("wraps")
    }

    pub(crate) fn controls(mut self, controls: Controls) -> Self {
        self.table.controls = controls;
        self
    }

    /// Adds checkboxes, and a button for the selected rows.
    pub(crate) fn bulk_action(mut self, button: Button) -> Self {
        self.table.bulk_actions.push(button);
        self
    }

    /// Sets the sentence that replaces a table without rows.
    pub(crate) fn when_empty(mut self, text: &'static str) -> Self {
        self.table.when_empty = text;
        self
    }

    /// Continues that sentence for users who may carry out the action.
    pub(crate) fn suggests(mut self, action: &'static Action, text: &'static str) -> Self {
        self.table.suggestion = Some((action.button(), text));
        self
    }

    fn class(self, class: &'static str) -> Self {
        self.last_column(|column| column.classes.push(class))
    }

    fn last_column(mut self, change: impl FnOnce(&mut Column)) -> Self {
        change(self.table.columns.last_mut().expect("options follow their column"));
        self
    }
}

impl<T> From<TableBuilder<'_, T>> for Table {
    fn from(builder: TableBuilder<'_, T>) -> Self {
        builder.table
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::{Bar, Tone};

    #[test]
    fn export_has_exact_values_and_no_decoration() {
        let table = Table::of(&[("=cmd, \"x\"", 2_048)], |row| row.1)
            .column("Name", |row| row.0)
            .column("Free", |row| Cell::size(row.1).and(Cell::muted("on 2 disks")))
            .column("Usage", |row| Cell::bar(Bar::of_total(4_096).part(Tone::Good, row.1)))
            .buttons(|_| Vec::new());
        assert_eq!(Table::from(table).csv(), "\"Name\",\"Free\"\r\n\"'=cmd, \"\"x\"\"\",\"2048\"\r\n");
    }
}
