//! The HTML of a dialog.

use maud::{Markup, html};

use super::{
    Dialog, Preview,
    input::{Input, ORIGINAL},
    kind::{Kind, ON, plain},
};
use crate::{
    context::Context,
    error::Error,
    routes::Action,
    url::segment,
    view::{self, Cell, Facts, Tone},
};

/// The name of the submit buttons, and the value of the one that makes the change.
pub(super) const STEP: &str = "step";
pub(super) const APPLY: &str = "apply";
/// The hidden input with the idempotency key.
pub(super) const KEY: &str = "key";
/// The hidden input with the digest of the conflict that the form shows.
pub(super) const SEEN: &str = "seen";

pub(super) struct Form<'f> {
    pub(super) context: &'f Context,
    pub(super) action: &'f Action,
    pub(super) dialog: &'f Dialog,
    pub(super) inputs: Vec<Input<'f>>,
    pub(super) conflict: Option<String>,
    /// A refusal that belongs to no field.
    pub(super) problem: Option<Error>,
    pub(super) preview: Option<Markup>,
    pub(super) command: Option<String>,
    pub(super) key: &'f str,
}

impl Form<'_> {
    pub(super) fn render(&self) -> Markup {
        let Self { context, dialog, .. } = self;
        let (hidden, visible): (Vec<_>, Vec<_>) = self.inputs.iter().partition(|input| input.field.is_hidden);
        let (advanced, basic): (Vec<_>, Vec<_>) = visible.into_iter().partition(|input| input.field.is_advanced);
        let has_preview = !matches!(dialog.preview, Preview::None);
        let label = if self.conflict.is_some() { "Save anyway" } else { dialog.submit.unwrap_or(self.action.label) };
        html! {
            form.dialog #dialog-form method="post" action=(context.url.href()) novalidate autocomplete="off" {
                h1 #dialog-title { (dialog.title) }
                @if !dialog.description.is_empty() { p.muted { (dialog.description.render(context)) } }
                @for input in basic { (field(input)) }
                @if !advanced.is_empty() {
                    details #advanced open[advanced.iter().any(|input| input.error.is_some())] {
                        summary { "More settings" }
                        @for input in advanced { (field(input)) }
                    }
                }
                div #dialog-state {
                    input type="hidden" name=(KEY) value=(self.key);
                    @if let Some(conflict) = &self.conflict { input type="hidden" name=(SEEN) value=(conflict); }
                    @for input in hidden {
                        @let value = if self.preview.is_some() { input.field.initial_text() } else { input.text.clone() };
                        input type="hidden" name=(input.field.pointer) value=(value);
                    }
                    @for input in self.inputs.iter().filter(|_| dialog.is_edit) {
                        input type="hidden" name={ (ORIGINAL) (input.field.pointer) } value=(input.original);
                    }
                }
                div #dialog-messages aria-live="polite" {
                    @if self.conflict.is_some() { (self.conflict_notice()) }
                    @if let Some(problem) = &self.problem { (view::problem(problem)) }
                }
                @if has_preview && (self.problem.is_none() || self.preview.is_some()) {
                    div #preview {
                        h2 { "Effect" }
                        @if let Some(preview) = &self.preview { (preview) } @else { p.muted { "Shown when all fields are valid." } }
                    }
                }
                @if let Some(command) = &self.command { div #command { h2 { "Command line" } (view::copyable("command", command)) } }
                div.actions #dialog-actions {
                    button.primary.destructive[dialog.is_destructive] #apply name=(STEP) value=(APPLY) { (label) }
                    @if has_preview && !self.inputs.is_empty() { button.unscripted name=(STEP) value="preview" { "Preview" } }
                    a.button href=(dialog.back.href()) data-close { "Cancel" }
                }
            }
        }
    }

    fn conflict_notice(&self) -> Markup {
        let current = |input: &Input<'_>| {
            let text = input.field.initial_text();
            let label = |text: &str| match &input.field.kind {
                Kind::Choice(choices) | Kind::Choices(choices) => {
                    Cell::from(choices.iter().find(|choice| plain(&choice.value) == text).map(|choice| &choice.label))
                }
                _ => Cell::text(text),
            };
            match input.field.kind {
                Kind::Switch => Cell::yes_or_no(text == ON),
                _ if text.is_empty() => Cell::muted(input.field.placeholder.unwrap_or("Empty")),
                _ => Cell::lines(text.lines().map(label)),
            }
        };
        let outdated = self.inputs.iter().filter(|input| input.is_outdated());
        let facts = outdated.fold(Facts::new(), |facts, input| facts.fact(&input.field.label, current(input)));
        let text = html! {
            p { "This was changed after you opened the dialog. It now has these values:" }
            (facts.render(self.context))
            p { "Saving replaces only the fields that you have changed." }
        };
        view::notice(Tone::Warning, text)
    }
}

/// What a dialog shows after its change.
pub(super) fn result(dialog: &Dialog, content: &Markup) -> Markup {
    html! {
        div.dialog #dialog-result {
            h1 #dialog-title { (dialog.title) }
            (content)
            div.actions { a.button href=(dialog.back.href()) data-close { "Close" } }
        }
    }
}

fn field(input: &Input<'_>) -> Markup {
    let field = input.field;
    let id = format!("field{}", field.pointer.replace('/', "-"));
    let (help_id, error_id) = (format!("{id}-help"), format!("{id}-error"));
    let notes = [field.help.as_ref().map(|_| help_id.as_str()), input.error.as_ref().map(|_| error_id.as_str())];
    let described_by = Some(notes.into_iter().flatten().collect::<Vec<_>>().join(" ")).filter(|ids| !ids.is_empty());
    html! {
        div.field id={ (id) "-group" } {
            (control(input, &id, described_by.as_deref()))
            @if let Some(help) = &field.help { p.help id=(help_id) { (view::prose(help)) } }
            @if let Some(error) = &input.error { p.error id=(error_id) role="alert" { (view::prose(error)) } }
        }
    }
}

/// The label and the input.
fn control(input: &Input<'_>, id: &str, described_by: Option<&str>) -> Markup {
    let (field, text) = (input.field, input.text.as_str());
    let (name, invalid, required) = (&field.pointer, input.error.as_ref().map(|_| "true"), field.is_required);
    let is_time = matches!(field.kind, Kind::Time);
    let label = html! { label for=(id) { (field.label) @if is_time { " (" (view::zone()) ")" } } };
    match &field.kind {
        Kind::Switch => html! {
            label.check {
                input id=(id) type="checkbox" name=(name) value=(ON) checked[text == ON] aria-describedby=[described_by];
                (field.label)
            }
        },
        Kind::Choice(choices) => html! {
            (label)
            select id=(id) name=(name) required[required] aria-invalid=[invalid] aria-describedby=[described_by] {
                @if field.when_empty.is_some() || field.initial.is_null() { option value="" { (field.placeholder.unwrap_or("Select…")) } }
                // The user may be unable to see the current value. The browser would then select another one.
                @if !input.original.is_empty() && choices.iter().all(|choice| plain(&choice.value) != input.original) {
                    option value=(input.original) selected[input.original == text] { "Unchanged" }
                }
                @for choice in choices {
                    @let value = plain(&choice.value);
                    option id=(choice_id(id, &value)) value=(value) selected[value == text] { (choice.label) }
                }
            }
        },
        Kind::Choices(choices) => html! {
            fieldset id=(id) aria-describedby=[described_by] {
                legend { (field.label) }
                @for choice in choices {
                    @let value = plain(&choice.value);
                    label.check id=(choice_id(id, &value)) {
                        input type="checkbox" name=(name) value=(value) checked[text.lines().any(|line| line == value)];
                        bdi { (choice.label) }
                    }
                }
            }
        },
        Kind::Notes | Kind::List | Kind::Pasted => html! {
            (label)
            textarea.code[matches!(field.kind, Kind::Pasted)] id=(id) name=(name) rows="3" dir="auto" required[required]
                spellcheck=(matches!(field.kind, Kind::Notes)) placeholder=[field.placeholder] aria-invalid=[invalid]
                aria-describedby=[described_by] { (text) }
        },
        Kind::File => html! {
            (label)
            input id=(id) type="file" data-content={ (id) "-content" } aria-invalid=[invalid] aria-describedby=[described_by];
            input id={ (id) "-content" } type="hidden" name=(name) value=(text);
            p.help.unscripted { "Reading a file needs JavaScript. Use the command below instead." }
        },
        Kind::Password => html! {
            (label)
            input id=(id) type="password" name=(name) required[required] placeholder=[field.placeholder] aria-invalid=[invalid]
                autocomplete="new-password" aria-describedby=[described_by];
        },
        Kind::Text | Kind::Number | Kind::Size | Kind::Duration(_) | Kind::Time => html! {
            (label)
            input.short[!matches!(field.kind, Kind::Text)] id=(id) name=(name) value=(text) dir="auto" spellcheck="false"
                inputmode=[matches!(field.kind, Kind::Number).then_some("numeric")] required[required]
                placeholder=[field.placeholder.or(is_time.then_some("YYYY-MM-DD hh:mm"))] data-time[is_time] aria-invalid=[invalid]
                aria-describedby=[described_by];
        },
    }
}

/// Keeps the selection with its value if the choices change while the dialog is open.
fn choice_id(field: &str, value: &str) -> String {
    format!("{field}--{}", segment(value))
}

#[cfg(test)]
mod tests {
    use hyper::Method;
    use serde_json::json;

    use super::*;
    use crate::dialog::{Choice, Field};

    #[test]
    fn current_value_stays_selected_if_it_is_no_choice() {
        let site = Field::choice("/site", "Site", vec![Choice::new(1, "Dublin"), Choice::new(2, "Frankfurt")]);
        let dialog = Dialog::new("Edit", Method::PATCH, "things/1", "/").field(site).edits(&json!({ "site": 3 }));
        let html = field(&Input::all(&dialog, None)[0]).into_string();
        assert!(html.contains(r#"<option value="3" selected>Unchanged</option>"#), "{html}");
    }
}
