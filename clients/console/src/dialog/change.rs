//! The change that a dialog makes: a request to the API, and the equal command.

use bursar_net::shell::quoted;
use bursar_wire::{header::IDEMPOTENCY_KEY, page::DryRun};
use hyper::Method;
use maud::{Markup, html};
use serde_json::Value;

use crate::{
    api::ApiRequest,
    context::Context,
    error::Result,
    url::Url,
    view::{self, Cell, Tone},
};

/// The events that a preview lists.
const EFFECTS_MAX: usize = 12;

#[derive(Clone)]
pub(crate) struct Change {
    pub(crate) method: Method,
    pub(crate) path: String,
    /// `null` if the request has no body.
    pub(crate) body: Value,
    pub(crate) etag: Option<String>,
    pub(crate) command: CommandLine,
    /// Replaces the response in the result of the dialog, for a secret that the API does not return.
    pub(crate) result: Option<Value>,
    /// Values of the form that are not for the API. The result of the dialog gets them as the field `kept` of the response.
    pub(crate) kept: Option<Value>,
}

impl Change {
    pub(super) fn new(method: Method, path: String) -> Self {
        Self { method, path, body: Value::Null, etag: None, command: CommandLine::default(), result: None, kept: None }
    }

    /// Sets the value at a JSON pointer of the body, and creates the objects that lead to it.
    pub(crate) fn set(&mut self, pointer: &str, value: Value) {
        *pointer.split('/').skip(1).fold(&mut self.body, |parent, name| &mut parent[name]) = value;
    }

    /// Removes the value at a JSON pointer from the body.
    pub(crate) fn take(&mut self, pointer: &str) -> Option<Value> {
        let (parent, name) = pointer.rsplit_once('/')?;
        self.body.pointer_mut(parent)?.as_object_mut()?.remove(name)
    }

    fn request(&self, url: Url) -> ApiRequest {
        let mut request = ApiRequest::new(self.method.clone(), url);
        if let Some(etag) = &self.etag {
            request = request.header("if-match", &format!("\"{etag}\""));
        }
        if self.body.is_null() { request } else { request.json(&self.body) }
    }

    pub(crate) async fn dry_run(&self, context: &Context) -> Result<DryRun> {
        context.api.send(self.request(Url::new(&self.path).with("dry_run", true))).await?.json()
    }

    pub(super) async fn apply(&self, context: &Context, key: &str) -> Result<Value> {
        context.api.send(self.request(Url::new(&self.path)).header(IDEMPOTENCY_KEY, key)).await?.json()
    }
}

/// The events and warnings of a dry run.
pub(crate) fn effects(context: &Context, dry_run: &DryRun) -> Markup {
    let events = &dry_run.events;
    html! {
        @if events.is_empty() { p.muted { "Nothing would change." } } @else {
            ul.effects {
                @for event in events.iter().take(EFFECTS_MAX) {
                    li data-kind=(event.kind) { (Cell::text(view::with_capital(&event.summary)).render(context)) }
                }
                @if events.len() > EFFECTS_MAX { li.muted { "and " (events.len() - EFFECTS_MAX) " more" } }
            }
        }
        @for warning in &dry_run.warnings { (view::notice(Tone::Warning, view::prose(&warning.detail))) }
    }
}

/// The arguments of a command.
#[derive(Clone, Default)]
pub(crate) struct CommandLine {
    positional: Vec<String>,
    options: Vec<String>,
}

impl CommandLine {
    pub(crate) fn positional(&mut self, value: impl Into<String>) {
        self.positional.push(value.into());
    }

    /// Adds an option with its value.
    pub(crate) fn option(&mut self, name: &str, value: &str) {
        // A separate word that starts with a hyphen would be read as another option.
        self.options.push(format!("{name}{}{}", if value.starts_with('-') { "=" } else { " " }, quoted(value)));
    }

    /// Adds words as they are, for example an option without a value.
    pub(crate) fn words<'w>(&mut self, words: impl IntoIterator<Item = &'w str>) {
        self.options.extend(words.into_iter().map(quoted));
    }

    /// The text for a shell. `name` is the command without `bursar`.
    pub(super) fn text(&self, name: &str) -> String {
        let (options, positional) = (self.options.iter().cloned(), self.positional.iter().map(|value| quoted(value)));
        let arguments: Vec<_> = if self.positional.iter().any(|value| value.starts_with('-')) {
            options.chain(["--".to_owned()]).chain(positional).collect()
        } else {
            positional.chain(options).collect()
        };
        [format!("bursar {name}")].into_iter().chain(arguments).collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_values_in_a_shell() {
        let mut command = CommandLine::default();
        command.option("--notes", "it's $(x)");
        command.positional("East 1");
        assert_eq!(command.text("site add"), r"bursar site add 'East 1' --notes 'it'\''s $(x)'");

        let mut command = CommandLine::default();
        command.positional("--yes");
        command.option("--name", "-a");
        assert_eq!(command.text("site edit"), "bursar site edit --name=-a -- --yes");
    }
}
