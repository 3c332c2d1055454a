//! Writes a fleet file. It has no IDs or times, so two clusters with the same configuration yield the same text.

use std::fmt::Write;

use bursar_domain::{State, alert};
use bursar_wire::alert_settings::AlertSettings;
use serde_json::json;

use super::{
    current::{Fleet, Object},
    forms::Form,
    schema::{Key, Kind, Part, Rule},
};

const HEADER: &str = "# The configuration of a Bursar fleet, for `bursar fleet diff` and `bursar fleet apply`.\n\
                      # An omitted key or object is left alone. Files with secrets are read only when the API needs them.\n";

pub(super) struct Export {
    pub text: String,
    pub objects: u64,
    pub warnings: Vec<String>,
}

pub(super) fn write(fleet: &Fleet) -> Export {
    let mut export = Export { text: HEADER.to_owned(), objects: 0, warnings: Vec::new() };
    for kind in fleet.unreadable.iter().filter(|kind| **kind != Kind::Server) {
        let note = format!("the tables `{}` are missing, because the token may not read them", kind.name());
        writeln!(export.text, "# Note: {note}.").expect("a string has no errors");
        export.warnings.push(format!("warning: {note}"));
    }
    for object in fleet.objects.iter().filter(|object| object.is_configured()) {
        let names: Vec<_> = object.server.iter().chain([&object.name]).map(|name| table_name(name)).collect();
        export.objects += 1;
        writeln!(export.text, "\n[{}.{}]", object.kind.name(), names.join(".")).expect("a string has no errors");
        for key in object.kind.keys() {
            if let Some(value) = value_of(key, object, fleet) {
                writeln!(export.text, "{} = {value}", key.name).expect("a string has no errors");
            }
        }
    }
    export
}

/// `None` for a key that does not apply to the object.
fn value_of(key: &Key, object: &Object, fleet: &Fleet) -> Option<toml::Value> {
    let response = object.part(key.part);
    if let Form::SecretFile { is_stored, .. } = key.form {
        let name = object.name.replace('%', "%25").replace('/', "%2F");
        return (is_stored(response)? && key.rule != Rule::Initial)
            .then(|| format!("secrets/{name}.{}", key.name.trim_end_matches("-file")).into());
    }
    let is_absent = response.pointer(key.shown_at).is_none_or(serde_json::Value::is_null);
    // Mail servers and webhooks have different keys.
    let is_left_out = is_absent && matches!(key.form, Form::Text | Form::Certificates | Form::OptionalCertificates);
    if is_left_out || (response.is_null() && !matches!(key.form, Form::MirrorTarget)) {
        return None;
    }
    key.form.write(&key.current(response), &fleet.names)
}

fn table_name(name: &str) -> String {
    let is_bare = name.chars().all(|character| character.is_ascii_alphanumeric() || matches!(character, '-' | '_'));
    if is_bare { name.to_owned() } else { toml::Value::from(name).to_string() }
}

/// Whether the settings of a kind of alert are those of a new cluster.
pub(super) fn has_default_settings(settings: &Object) -> bool {
    let Some(kind) = alert::Kind::ALL.iter().find(|kind| kind.code() == settings.name) else { return true };
    let default = json!(AlertSettings::of(&State::default(), *kind));
    settings.kind.keys().iter().all(|key| key.current(&default) == key.current(settings.part(Part::Object)))
}
