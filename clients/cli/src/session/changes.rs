//! Creates, changes and removes objects, and shows the result.

use bursar_wire::{
    Client,
    client::{Answer, Change},
    objects::{Done, Effect, ObjectRef},
    page::{DryRun, Warning},
};
use serde::Serialize;
use serde_json::json;

use super::Session;
use crate::{
    Console,
    failure::{Exit, Failure, Next},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, EditOptions, Format},
    output,
};

impl Session<'_> {
    /// Creates an object in the list at `path` and shows it.
    pub async fn create<N: ApiObject>(
        &mut self,
        path: &str,
        request: &impl Serialize,
        options: &ChangeOptions,
    ) -> Result<(), Failure> {
        let answer = self.client.post(path, request, options.change()).await?;
        self.show_changed::<N>(&answer, options.dry_run, "created")
    }

    /// Finds, edits and shows an object. Rejects a request that contains no changes.
    pub async fn edit<N: ApiObject>(
        &mut self,
        reference: &str,
        request: &(impl Serialize + Default + PartialEq),
        options: &EditOptions,
    ) -> Result<(), Failure> {
        if is_default(request) {
            return Err(Failure::usage("Nothing to change: set at least one option.", Next::Help));
        }
        let before: N = self.find(reference).await?;
        self.edit_found(&before, request, options).await
    }

    /// Edits an object that was found already, and shows it.
    pub async fn edit_found<N: ApiObject>(
        &mut self,
        before: &N,
        request: &impl Serialize,
        options: &EditOptions,
    ) -> Result<(), Failure> {
        let answer = self.client.patch(&before.api_path(), request, options.change()).await?;
        self.show_edited(before, &answer, options.change.dry_run)
    }

    /// Finds an object, runs `action` on it, and shows it.
    pub async fn run_action<N: ApiObject>(
        &mut self,
        reference: &str,
        action: &str,
        options: &EditOptions,
    ) -> Result<(), Failure> {
        self.run_action_with_effect::<N>(reference, action, "changed", options).await
    }

    /// Finds an object, cancels it, and shows it.
    pub async fn cancel<N: ApiObject>(&mut self, reference: &str, options: &EditOptions) -> Result<(), Failure> {
        self.run_action_with_effect::<N>(reference, "cancel", "cancelled", options).await
    }

    async fn run_action_with_effect<N: ApiObject>(
        &mut self,
        reference: &str,
        action: &str,
        effect: &str,
        options: &EditOptions,
    ) -> Result<(), Failure> {
        let before: N = self.find(reference).await?;
        let answer = self.client.act(&format!("{}/{action}", before.api_path()), options.change()).await?;
        self.show_changed::<N>(&answer, options.change.dry_run, effect_of_edit(&before, &answer, effect))
    }

    /// Edits an object with a request that was computed from it, if it has not changed since.
    pub async fn edit_computed<N: ApiObject>(
        &mut self,
        before: &N,
        request: &impl Serialize,
        etag: &str,
        options: EditOptions,
    ) -> Result<(), Failure> {
        let options = EditOptions { if_match: options.if_match.or_else(|| Some(etag.to_owned())), ..options };
        self.edit_found(before, request, &options).await.map_err(|failure| match failure.exit {
            // A repetition would be computed anew, so it would be another request.
            Exit::OutcomeUnknown => {
                failure.with_hint("Check whether it was applied. If not, repeat the command without --idempotency-key.")
            }
            _ => failure,
        })
    }

    /// Finds an object and removes it after confirmation. `verb` begins the prompt, and `command` is the command to repeat with
    /// `--yes`.
    pub async fn remove<N: ApiObject>(
        &mut self,
        reference: &str,
        verb: &str,
        command: &str,
        options: &ConfirmedOptions,
    ) -> Result<(), Failure> {
        let object: N = self.find(reference).await?;
        let question = Confirmation::new(format!("{verb} {}", object.described()), format!("{command} {}", object.id()));
        self.remove_found(&object, question, options).await
    }

    /// Removes an object that was found already, after this confirmation.
    pub async fn remove_found<N: ApiObject>(
        &mut self,
        object: &N,
        question: Confirmation,
        options: &ConfirmedOptions,
    ) -> Result<(), Failure> {
        let path = object.api_path();
        let answer = self.confirmed(question, options, async |client, change| Ok(client.delete(&path, change).await?)).await?;
        if options.dry_run() {
            return self.show_dry_run(&answer);
        }
        self.show_removed(object, &answer, "removed")
    }

    /// Shows that an object no longer exists.
    pub fn show_removed<N: ApiObject>(&mut self, object: &N, answer: &Answer, effect: &str) -> Result<(), Failure> {
        self.console.eprintln(&format!("{effect} {}", object.described()))?;
        if self.format == Format::Json {
            let done = Done { effect: Effect::Removed, object: ObjectRef { kind: N::KIND.into(), id: object.id() } };
            self.console.line(&output::json(&json!({ "outcome": done, "revision": answer.revision })))?;
        }
        Ok(())
    }

    /// Makes a change after confirmation, unless `--yes` was given. A dry run comes first, so that there is no prompt for a
    /// change that would be rejected.
    pub async fn confirmed(
        &mut self,
        question: Confirmation,
        options: &ConfirmedOptions,
        change: impl AsyncFn(&Client, Change) -> Result<Answer, Failure>,
    ) -> Result<Answer, Failure> {
        if !options.yes && !options.dry_run() {
            let DryRun { warnings, .. } = change(&self.client, options.as_dry_run()).await?.json()?;
            self.confirm(question, &warnings)?;
        }
        change(&self.client, options.change()).await
    }

    pub fn show_warnings(&mut self, warnings: &[Warning]) -> Result<(), Failure> {
        output::warnings(warnings).iter().try_for_each(|warning| self.console.eprintln(warning))
    }

    /// For a change without a prompt: names the devices that its dry run would lock out.
    pub(crate) fn warn_of_lockouts(&mut self, dry_run: &Answer) -> Result<(), Failure> {
        self.show_warnings(&dry_run.json::<DryRun>()?.into_lockouts())
    }

    pub fn confirm(&mut self, mut question: Confirmation, warnings: &[Warning]) -> Result<(), Failure> {
        if question.is_permanent {
            question.what.push_str(&format!(" ({})", self.described_cluster()));
        }
        question.ask(self.console, warnings)
    }

    /// Shows the result of an edit, and whether it has changed anything.
    pub fn show_edited<N: ApiObject>(&mut self, before: &N, answer: &Answer, dry_run: bool) -> Result<(), Failure> {
        self.show_changed::<N>(answer, dry_run, effect_of_edit(before, answer, "changed"))
    }

    /// Shows the result of a change: the object after it, or the events of a dry run.
    pub fn show_changed<N: ApiObject>(&mut self, answer: &Answer, dry_run: bool, effect: &str) -> Result<(), Failure> {
        if dry_run {
            return self.show_dry_run(answer);
        }
        let object: N = answer.json()?;
        self.console.eprintln(&format!("{effect} {}", object.described()))?;
        self.show_one(&object)
    }

    pub fn show_dry_run(&mut self, answer: &Answer) -> Result<(), Failure> {
        self.show_dry_run_result(&answer.json()?)
    }

    pub(crate) fn show_dry_run_result(&mut self, dry_run: &DryRun) -> Result<(), Failure> {
        self.console.eprintln("dry run, nothing was changed; resulting events:")?;
        self.show(dry_run, || {
            let rows = dry_run.events.iter().map(|event| vec![event.cursor.clone(), event.kind.clone(), event.summary.clone()]);
            let mut text =
                format!("{}\noutcome: {}", output::table(&["cursor", "kind", "summary"], rows), predicted(&dry_run.outcome));
            if !dry_run.warnings.is_empty() {
                text.push_str("\n\n");
                text.push_str(&output::warnings(&dry_run.warnings).join("\n"));
            }
            text
        })
    }
}

/// Describes the outcome of a dry run.
fn predicted(Done { effect, object }: &Done) -> String {
    let verb = match effect {
        Effect::Created => "create",
        Effect::Changed => "change",
        Effect::Unchanged => "not change",
        Effect::Removed => "remove",
        Effect::Accepted => "start",
    };
    format!("would {verb} {object}")
}

/// Describes whether an edit has changed anything. `effect` says what it does.
pub(crate) fn effect_of_edit<'e>(before: &impl ApiObject, answer: &Answer, effect: &'e str) -> &'e str {
    let is_unchanged = before.etag().is_some_and(|etag| answer.etag.as_deref() == Some(etag));
    if is_unchanged { "unchanged: nothing to change in" } else { effect }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A confirmation prompt.
pub(crate) struct Confirmation {
    /// The change to confirm.
    what: String,
    /// Whether the change cannot be undone. The prompt names the cluster then.
    is_permanent: bool,
    /// A warning to show before the prompt.
    warning: Option<String>,
    /// The command to repeat with `--yes`.
    retry_command: String,
    /// More options to repeat it with. They do not apply to a dry run.
    run_options: &'static str,
}

impl Confirmation {
    pub fn new(what: impl Into<String>, retry_command: impl Into<String>) -> Self {
        Self { what: what.into(), is_permanent: false, warning: None, retry_command: retry_command.into(), run_options: "" }
    }

    /// A prompt for a change that cannot be undone.
    pub fn permanent(what: impl Into<String>, retry_command: impl Into<String>) -> Self {
        Self { is_permanent: true, ..Self::new(what, retry_command) }
    }

    /// Adds options that do not apply to a dry run to the command to repeat, for instance ` --watch`.
    #[must_use]
    pub fn with_run_options(self, run_options: &'static str) -> Self {
        Self { run_options, ..self }
    }

    #[must_use]
    pub fn with_warning(self, warning: Option<String>) -> Self {
        Self { warning, ..self }
    }

    /// Asks for confirmation. Without a terminal, `--yes` is required.
    pub fn ask(self, console: &mut Console, warnings: &[Warning]) -> Result<(), Failure> {
        let Self { what, warning, retry_command, run_options, .. } = self;
        let warnings = warning.map(|warning| format!("warning: {warning}")).into_iter().chain(output::warnings(warnings));
        if !console.interactive {
            let message = format!("Confirmation required: {what}? Repeat the command with --yes.");
            return Err(Failure {
                details: warnings.collect(),
                ..Failure::usage(message, format!("{retry_command} --yes{run_options}"))
            });
        }
        for warning in warnings {
            console.eprintln(&warning)?;
        }
        if console.confirms(&format!("{what}?"))? {
            return Ok(());
        }
        Err(Failure::new(Exit::Failed, "Nothing was changed.", format!("{retry_command} --dry-run")))
    }
}
