//! Dialogs: forms that make one change through the API.
//!
//! An action describes its [`Dialog`] as fields. Each [`Field`] knows its place in the request body and its option on the command
//! line, so the preview, the change and the command all come from the same input.
//!
//! ```text
//! submitted form ──> input ──> change ──┬─> dry run ──> preview
//!                                       ├─> request ──> result, or a refusal at its field
//!                                       └─> command line
//! ```

mod change;
mod field;
mod flow;
mod form;
mod input;
mod kind;
mod refusals;

use futures_util::future::BoxFuture;
use hyper::Method;
use maud::Markup;
use serde_json::Value;

pub(crate) use change::{Change, effects};
pub(crate) use field::{Choice, Field};
pub(crate) use flow::respond;
pub(crate) use kind::{exact_duration, plain};

use crate::{context::Context, error::Result, url::Url, view::Cell};

pub(crate) struct Dialog {
    title: String,
    description: Cell,
    /// The text of the button that makes the change. The default is the label of the action.
    submit: Option<&'static str>,
    is_destructive: bool,
    /// The change without the fields.
    change: Change,
    fields: Vec<Field>,
    /// Whether the fields start with the current values of an object.
    is_edit: bool,
    adjust: Option<Box<Adjust>>,
    preview: Preview,
    outcome: Outcome,
    /// Where to go after cancelling, and after a change that leads nowhere else. With the script, the user stays on the page.
    back: Url,
}

type Adjust = dyn Fn(&mut Change) -> Result<()> + Send + Sync;

type BuildPreview = for<'c> fn(&'c Context, &'c Change) -> BoxFuture<'c, Result<Markup>>;

enum Preview {
    DryRun,
    Custom(BuildPreview),
    None,
}

/// What follows a change.
enum Outcome {
    Stay,
    Go(Url),
    /// The page of the object of this kind whose `id` is in the response.
    Open(&'static str),
    Show(fn(&Context, Value) -> Result<Markup>),
}

impl Dialog {
    /// A dialog for a request to a path of the API, for example `sites/3`. `back` is the page that it belongs to.
    pub(crate) fn new(title: impl Into<String>, method: Method, path: impl Into<String>, back: impl Into<Url>) -> Self {
        Self {
            title: title.into(),
            description: Cell::default(),
            submit: None,
            is_destructive: false,
            change: Change::new(method, path.into()),
            fields: Vec::new(),
            is_edit: false,
            adjust: None,
            preview: Preview::DryRun,
            outcome: Outcome::Stay,
            back: back.into(),
        }
    }

    pub(crate) fn description(self, description: impl Into<Cell>) -> Self {
        Self { description: description.into(), ..self }
    }

    pub(crate) fn submit(self, label: &'static str) -> Self {
        Self { submit: Some(label), ..self }
    }

    /// Marks a change that cannot be undone.
    pub(crate) fn destructive(self) -> Self {
        Self { is_destructive: true, ..self }
    }

    /// Adds a positional argument to the command, usually the number of the object.
    pub(crate) fn argument(mut self, argument: impl ToString) -> Self {
        self.change.command.positional(argument.to_string());
        self
    }

    /// Adds fixed options to the command, for example `["--out", "FILE"]`.
    pub(crate) fn options(mut self, words: &[&str]) -> Self {
        self.change.command.words(words.iter().copied());
        self
    }

    /// Sets the fixed part of the request body. A request without it and without fields has no body.
    pub(crate) fn body(mut self, body: Value) -> Self {
        self.change.body = body;
        self
    }

    pub(crate) fn field(mut self, field: Field) -> Self {
        self.fields.push(field);
        self
    }

    pub(crate) fn fields(mut self, fields: impl IntoIterator<Item = Field>) -> Self {
        self.fields.extend(fields);
        self
    }

    /// Makes it a dialog that edits `current`: each field without a value of its own starts with the value at its pointer. A
    /// `PATCH` has only the fields that the user changed. If another user changes the same object, the dialog says so.
    pub(crate) fn edits(mut self, current: &impl serde::Serialize) -> Self {
        let current = serde_json::to_value(current).expect("types of the API serialize to JSON");
        self.fields.iter_mut().for_each(|field| field.start_with(&current));
        self.change.etag = current["etag"].as_str().map(str::to_owned);
        Self { is_edit: true, submit: self.submit.or(Some("Save")), ..self }
    }

    /// Changes the request or the command after the fields were applied, where they do not map one to one.
    pub(crate) fn adjust(self, adjust: impl Fn(&mut Change) -> Result<()> + Send + Sync + 'static) -> Self {
        Self { adjust: Some(Box::new(adjust)), ..self }
    }

    /// Replaces the list of events in the preview.
    pub(crate) fn preview(self, build: BuildPreview) -> Self {
        Self { preview: Preview::Custom(build), ..self }
    }

    /// For requests that have no dry run. The description must state the effect.
    pub(crate) fn without_preview(self) -> Self {
        Self { preview: Preview::None, ..self }
    }

    pub(crate) fn then_go(self, url: impl Into<Url>) -> Self {
        Self { outcome: Outcome::Go(url.into()), ..self }
    }

    /// Opens the object that the response describes.
    pub(crate) fn then_open(self, kind: &'static str) -> Self {
        Self { outcome: Outcome::Open(kind), ..self }
    }

    /// Shows a result from the response, such as a secret.
    pub(crate) fn then_show(self, show: fn(&Context, Value) -> Result<Markup>) -> Self {
        Self { outcome: Outcome::Show(show), ..self }
    }
}
