//! What the user has entered, compared with the values that the dialog started with.
//!
//! The form of an edit carries those values in hidden inputs. So the console can tell the user's changes from those that another
//! user has made since, without any state of its own.

use hyper::Method;
use serde_json::Value;

use super::{Change, Dialog, Field, kind::Kind};
use crate::url::Parameters;

/// The prefix of the hidden inputs with the values that the dialog started with.
pub(super) const ORIGINAL: &str = "original";

#[derive(Clone)]
pub(super) struct Input<'d> {
    pub(super) field: &'d Field,
    pub(super) text: String,
    /// The text when the dialog was opened.
    pub(super) original: String,
    pub(super) error: Option<String>,
}

impl<'d> Input<'d> {
    /// The inputs of a submitted form, or of a new one.
    pub(super) fn all(dialog: &'d Dialog, form: Option<&Parameters>) -> Vec<Self> {
        let read = |field: &'d Field| {
            let submitted = |form: &Parameters, name: &str| field.kind.normalize(&form.all(name).collect::<Vec<_>>().join("\n"));
            let text = form.map_or_else(|| field.initial_text(), |form| submitted(form, &field.pointer));
            let original = form.filter(|_| dialog.is_edit).map(|form| submitted(form, &format!("{ORIGINAL}{}", field.pointer)));
            Self { field, text, original: original.unwrap_or_else(|| field.initial_text()), error: None }
        };
        dialog.fields.iter().map(read).collect()
    }

    pub(super) fn is_changed(&self) -> bool {
        self.text != self.original
    }

    /// Whether the object has another value than when the dialog was opened, and than the user wants.
    pub(super) fn is_outdated(&self) -> bool {
        let current = self.field.initial_text();
        current != self.original && current != self.text
    }

    pub(super) fn is_missing(&self) -> bool {
        self.text.is_empty() && self.field.is_required
    }

    /// Undoes what the user has entered. A new object needs a name, so it gets `unused_name`.
    pub(super) fn reset(&mut self, unused_name: &str) {
        let needs_name = self.field.pointer == "/name" && self.original.is_empty();
        self.text = if needs_name { unused_name.to_owned() } else { self.original.clone() };
    }

    /// An unchanged input stands for the current value, so that it cannot undo another user's change.
    fn value(&self, is_edit: bool) -> Result<Option<Value>, String> {
        let field = self.field;
        match (is_edit, self.is_changed()) {
            (true, false) if !field.initial.is_null() => Ok(Some(field.initial.clone())),
            (true, false) => field.parse(""),
            // Omitting it would keep the value that the user has just deleted.
            (true, true) if self.text.is_empty() && field.when_empty.is_none() => Err("is required".to_owned()),
            (true, true) if matches!(field.kind, Kind::Choices(_)) => field.parse(&self.merged_selection()),
            _ => field.parse(&self.text),
        }
    }

    /// The current selection, with the checkboxes that the user has changed.
    fn merged_selection(&self) -> String {
        let has = |text: &str, value: &str| text.lines().any(|line| line == value);
        let current = self.field.initial_text();
        let kept = current.lines().filter(|value| has(&self.text, value) || !has(&self.original, value));
        let added = self.text.lines().filter(|value| !has(&self.original, value) && !has(&current, value));
        kept.chain(added).collect::<Vec<_>>().join("\n")
    }
}

/// The change that the inputs describe. Invalid inputs get an error, and are left out.
pub(super) fn change(dialog: &Dialog, inputs: &mut [Input<'_>]) -> Change {
    let mut change = dialog.change.clone();
    if !inputs.is_empty() && change.body.is_null() {
        change.body = Value::Object(serde_json::Map::new());
    }
    let is_patch = dialog.is_edit && change.method == Method::PATCH;
    for input in inputs.iter_mut().filter(|input| !is_patch || input.is_changed()) {
        let field = input.field;
        match input.value(dialog.is_edit) {
            Ok(Some(value)) => {
                if input.is_changed() || (field.is_required && !dialog.is_edit) {
                    field.add_to_command(&value, &mut change);
                }
                change.set(&field.pointer, value);
            }
            Ok(None) => {}
            Err(fault) => {
                input.error = Some(field.message(&fault));
                field.add_placeholder_to_command(&mut change);
            }
        }
    }
    change
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::dialog::Choice;

    /// Submits a dialog that was opened for the name `East` and the quota 1 GB, while the object has `current`.
    fn submit(method: Method, current: &Value, entered: &str) -> (Value, String, Vec<String>) {
        let dialog = Dialog::new("Edit", method, "things/1", "/")
            .argument(1)
            .field(Field::text("/name", "Name").option("--name"))
            .field(Field::size("/limits/quota", "Quota").when_empty(Value::Null, "Unlimited").option("--quota"))
            .edits(current);
        let form = Parameters::parse(format!("original/name=East&original/limits/quota=1 GB&{entered}").as_bytes());
        let mut inputs = Input::all(&dialog, Some(&form));
        let change = change(&dialog, &mut inputs);
        (change.body, change.command.text("thing edit"), inputs.into_iter().filter_map(|input| input.error).collect())
    }

    fn thing(name: &str) -> Value {
        json!({ "name": name, "limits": { "quota": 1_000_000_000 } })
    }

    #[test]
    fn patch_has_only_the_changed_fields() {
        let (body, command, _) = submit(Method::PATCH, &thing("West"), "/name=East&/limits/quota=");
        assert_eq!(body, json!({ "limits": { "quota": null } }));
        assert_eq!(command, "bursar thing edit 1 --quota unlimited");
    }

    #[test]
    fn put_keeps_the_change_of_another_user() {
        let (body, command, _) = submit(Method::PUT, &thing("West"), "/name=East&/limits/quota=2 kB");
        assert_eq!(body, json!({ "name": "West", "limits": { "quota": 2_000 } }));
        assert_eq!(command, "bursar thing edit 1 --quota 2kB");
    }

    #[test]
    fn selection_keeps_the_changes_of_another_user() {
        let choices = ["a", "b", "c", "d"].map(|name| Choice::new(name, name)).into();
        let dialog = Dialog::new("Edit", Method::PATCH, "things/1", "/")
            .field(Field::choices("/names", "Names", choices))
            .edits(&json!({ "names": ["a", "d"] }));
        // The user has replaced a with c, while another user has replaced b with d.
        let form = Parameters::parse(b"original/names=a%0Ab&/names=b&/names=c");
        assert_eq!(change(&dialog, &mut Input::all(&dialog, Some(&form))).body, json!({ "names": ["d", "c"] }));
    }

    #[test]
    fn invalid_and_deleted_values_are_errors() {
        let (_, _, errors) = submit(Method::PATCH, &thing("East"), "/name= &/limits/quota=0 GB");
        assert_eq!(errors, ["Name is required.", "Quota must be at least one byte."]);
    }
}
