//! A field of a dialog: its label, its place in the request body, and its option on the command line.

use bursar_wire::Problem;
use serde_json::Value;

use super::{Change, change::CommandLine, kind::Kind};

pub(crate) struct Field {
    /// The JSON pointer of the value in the request body. It is also the name of the input.
    pub(super) pointer: String,
    pub(super) label: String,
    pub(super) help: Option<String>,
    pub(super) kind: Kind,
    pub(super) is_required: bool,
    /// Whether it is among the further settings, which are folded away.
    pub(super) is_advanced: bool,
    /// Whether it is no input of the user, but records what the preview was based on.
    pub(super) is_hidden: bool,
    /// The default, or the current value of the object.
    pub(super) initial: Value,
    /// The value to send if the input is empty. `None` omits the field.
    pub(super) when_empty: Option<Value>,
    /// What an empty input means.
    pub(super) placeholder: Option<&'static str>,
    argument: Argument,
    /// Codes of refusals that this field causes, although they do not name it.
    refusals: &'static [&'static str],
}

enum Argument {
    None,
    Positional,
    Option(&'static str),
    Fixed(&'static [&'static str]),
    Custom(Box<AddArguments>),
}

type AddArguments = dyn Fn(&Value, &mut CommandLine) + Send + Sync;

/// A value that the user can select.
#[derive(Clone)]
pub(crate) struct Choice {
    pub(crate) value: Value,
    pub(super) label: String,
}

impl Choice {
    pub(crate) fn new(value: impl Into<Value>, label: impl Into<String>) -> Self {
        Self { value: value.into(), label: label.into() }
    }
}

impl Field {
    fn new(kind: Kind, pointer: &str, label: &str) -> Self {
        let when_empty = match kind {
            Kind::Switch => Some(false.into()),
            Kind::List | Kind::Choices(_) => Some(Value::Array(Vec::new())),
            _ => None,
        };
        Self {
            pointer: pointer.to_owned(),
            label: label.to_owned(),
            help: None,
            kind,
            is_required: false,
            is_advanced: false,
            is_hidden: false,
            initial: Value::Null,
            when_empty,
            placeholder: None,
            argument: Argument::None,
            refusals: if pointer == "/name" { &["name_taken"] } else { &[] },
        }
    }

    pub(crate) fn text(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Text, pointer, label)
    }

    /// Text with line breaks, which can be empty.
    pub(crate) fn notes(pointer: &str, label: &str) -> Self {
        Self { when_empty: Some("".into()), ..Self::new(Kind::Notes, pointer, label) }
    }

    /// A long key or token. White space from copying is removed.
    pub(crate) fn pasted(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Pasted, pointer, label)
    }

    /// A secret that is neither shown nor sent back. Give it an option with [`Self::fixed_arguments`].
    pub(crate) fn password(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Password, pointer, label)
    }

    /// The exact content of a small text file.
    pub(crate) fn file(pointer: &str, label: &str) -> Self {
        Self::new(Kind::File, pointer, label)
    }

    pub(crate) fn number(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Number, pointer, label)
    }

    /// Bytes, entered with a unit.
    pub(crate) fn size(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Size, pointer, label)
    }

    /// A duration that the API takes in seconds, entered with a unit.
    pub(crate) fn seconds(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Duration(1), pointer, label)
    }

    /// A duration that the API takes in milliseconds, entered with a unit.
    pub(crate) fn milliseconds(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Duration(1_000), pointer, label)
    }

    pub(crate) fn time(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Time, pointer, label)
    }

    /// A checkbox. As an option, it has the value `on` or `off`.
    pub(crate) fn switch(pointer: &str, label: &str) -> Self {
        Self::new(Kind::Switch, pointer, label)
    }

    /// An array of texts, one per line.
    pub(crate) fn list(pointer: &str, label: &str) -> Self {
        Self::new(Kind::List, pointer, label)
    }

    pub(crate) fn choice(pointer: &str, label: &str, choices: Vec<Choice>) -> Self {
        Self::new(Kind::Choice(choices), pointer, label)
    }

    /// An array of the selected values.
    pub(crate) fn choices(pointer: &str, label: &str, choices: Vec<Choice>) -> Self {
        Self::new(Kind::Choices(choices), pointer, label)
    }

    /// A hidden field with the revision of the last preview that the user saw. `current` is the revision of this request.
    pub(crate) fn previewed_revision(pointer: &str, current: &str) -> Self {
        Self { is_hidden: true, ..Self::text(pointer, "Revision").initial(current) }
    }

    pub(crate) fn help(self, help: impl Into<String>) -> Self {
        Self { help: Some(help.into()), ..self }
    }

    /// Refuses an empty input. If there is only one choice, it is selected.
    pub(crate) fn required(self) -> Self {
        let initial = match &self.kind {
            Kind::Choice(choices) if choices.len() == 1 && self.initial.is_null() => choices[0].value.clone(),
            _ => self.initial,
        };
        Self { is_required: true, initial, ..self }
    }

    pub(crate) fn advanced(self) -> Self {
        Self { is_advanced: true, ..self }
    }

    /// Sets the value that the field starts with. The command omits it unless the field is required, so it must be the default of
    /// the command.
    pub(crate) fn initial(self, value: impl Into<Value>) -> Self {
        Self { initial: value.into(), ..self }
    }

    /// Says in the empty input what it means.
    pub(crate) fn placeholder(self, text: &'static str) -> Self {
        Self { placeholder: Some(text), ..self }
    }

    /// Sends `value` if the input is empty, for example `null` to remove a limit. An option then gets the placeholder, in lower
    /// case, if the value is `null`.
    pub(crate) fn when_empty(self, value: impl Into<Value>, placeholder: &'static str) -> Self {
        Self { when_empty: Some(value.into()), placeholder: Some(placeholder), ..self }
    }

    pub(crate) fn refused_as(self, codes: &'static [&'static str]) -> Self {
        Self { refusals: codes, ..self }
    }

    pub(crate) fn positional(self) -> Self {
        Self { argument: Argument::Positional, ..self }
    }

    /// Passes the value as an option of the command, for example `--name`.
    pub(crate) fn option(self, name: &'static str) -> Self {
        Self { argument: Argument::Option(name), ..self }
    }

    /// Passes these words in place of the value: a flag for a switch, or `["--password-file", "FILE"]`.
    pub(crate) fn fixed_arguments(self, words: &'static [&'static str]) -> Self {
        Self { argument: Argument::Fixed(words), ..self }
    }

    /// Passes the value in another way.
    pub(crate) fn arguments(self, add: impl Fn(&Value, &mut CommandLine) + Send + Sync + 'static) -> Self {
        Self { argument: Argument::Custom(Box::new(add)), ..self }
    }

    pub(super) fn start_with(&mut self, current: &Value) {
        if let Some(value) = current.pointer(&self.pointer).filter(|_| self.initial.is_null()) {
            self.initial = value.clone();
        }
    }

    pub(super) fn initial_text(&self) -> String {
        self.kind.normalize(&self.kind.display(&self.initial))
    }

    /// The value of a text, or what is wrong with it. `None` omits the field.
    pub(super) fn parse(&self, text: &str) -> Result<Option<Value>, String> {
        match text {
            "" if self.is_required => Err("is required".to_owned()),
            "" => Ok(self.when_empty.clone()),
            text => self.kind.parse(text).map(Some),
        }
    }

    pub(super) fn add_to_command(&self, value: &Value, change: &mut Change) {
        let values = || match (value, self.placeholder) {
            (Value::Null, Some(placeholder)) => vec![placeholder.to_lowercase()],
            _ => self.kind.arguments(value),
        };
        match &self.argument {
            Argument::None => {}
            Argument::Positional => values().into_iter().for_each(|value| change.command.positional(value)),
            Argument::Option(name) => values().iter().for_each(|value| change.command.option(name, value)),
            Argument::Fixed(words) => change.command.words(words.iter().copied()),
            Argument::Custom(add) => add(value, &mut change.command),
        }
    }

    /// Stands for a required value that is still missing, so that the command shows its form.
    pub(super) fn add_placeholder_to_command(&self, change: &mut Change) {
        let name = self.pointer.rsplit('/').next().unwrap_or_default().to_uppercase();
        match &self.argument {
            Argument::Positional => change.command.positional(name),
            Argument::Option(option) => change.command.option(option, &name),
            Argument::Fixed(words) => change.command.words(words.iter().copied()),
            Argument::None | Argument::Custom(_) => {}
        }
    }

    /// The message of a refusal, if this field has caused it.
    pub(super) fn refusal(&self, problem: &Problem) -> Option<String> {
        let contains =
            |outer: &str, inner: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        // The ledger names some fields without the object that contains them in the request.
        let is_mine = |pointer: &str| {
            !pointer.is_empty()
                && (contains(&self.pointer, pointer) || contains(pointer, &self.pointer) || self.pointer.ends_with(pointer))
        };
        let named = problem.errors.iter().find(|error| is_mine(&error.pointer)).map(|error| self.message(&error.detail));
        let hint = problem.hint.as_deref().unwrap_or_default();
        named.or_else(|| self.refusals.contains(&problem.code.as_str()).then(|| format!("{} {hint}", problem.detail)))
    }

    /// A sentence from a fault such as `must be a whole number`.
    pub(super) fn message(&self, fault: &str) -> String {
        let is_predicate = ["must ", "is ", "has ", "was ", "does ", "cannot "].iter().any(|verb| fault.starts_with(verb));
        format!("{}{} {}.", self.label, if is_predicate { "" } else { ":" }, fault.trim_end_matches('.'))
    }
}
