//! Compares the fields of an edit with those that it has replaced. The name of a field tells the unit of its value.

use std::collections::BTreeSet;

use bursar_domain::{Event, ObjectRef, Wording};
use serde_json::Value;

use super::FieldChange;
use crate::{durations, events::data, sizes, times::minute_of_day};

/// Fields that only group others.
const GROUPS: [&str; 9] = ["configuration", "flags", "general", "kind", "options", "policy", "schedule", "section", "settings"];
const WINDOW: &str = "window";
/// Endings of names that the value makes unnecessary.
const UNITS: [&str; 4] = ["_bytes_per_second", "_bytes", "_seconds", "_ms"];
const TEXT_CHARS_MAX: usize = 200;
/// Of a longer list, only the items that differ are shown.
const LISTED_MAX: usize = 5;

impl FieldChange {
    /// The differences between an edit and the same event with the former values.
    pub(super) fn between(former: &Event, edit: &Event, wording: &Wording<'_>) -> Vec<Self> {
        let mut changes = Vec::new();
        compare(&[], &data(former), &data(edit), wording, &mut changes);
        changes
    }
}

fn compare(path: &[&str], before: &Value, after: &Value, wording: &Wording<'_>, changes: &mut Vec<FieldChange>) {
    if before == after {
        return;
    }
    let name = path.last().copied().unwrap_or_default();
    let has_fields = |value: &Value| value.is_object() || (value.is_null() && GROUPS.contains(&name));
    if has_fields(before) && has_fields(after) && name != WINDOW {
        let fields = [before, after].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
        for name in fields.collect::<BTreeSet<_>>() {
            compare(&[path, &[name.as_str()]].concat(), &before[name], &after[name], wording, changes);
        }
        return;
    }
    let words: Vec<_> = path.iter().filter(|part| !GROUPS.contains(part) && **part != "bytes").map(|part| label(part)).collect();
    let texts = [text(name, before, after, wording), text(name, after, before, wording)];
    let [before, after] = if texts[0] == texts[1] { differences(before, after) } else { texts };
    changes.push(FieldChange { field: if words.is_empty() { label(name) } else { words.join(" ") }, before, after });
}

/// Two values that look the same when they are rounded or shortened: exactly, and from shortly before their first difference.
fn differences(before: &Value, after: &Value) -> [String; 2] {
    const CONTEXT_CHARS: usize = 30;
    let exact = [before, after].map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    let common = exact[0].chars().zip(exact[1].chars()).take_while(|(one, other)| one == other).count();
    let skipped = common.saturating_sub(CONTEXT_CHARS);
    exact.map(|text| shortened(&(skipped > 0).then_some('…').into_iter().chain(text.chars().skip(skipped)).collect::<String>()))
}

fn shortened(text: &str) -> String {
    text.char_indices().nth(TEXT_CHARS_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

fn label(name: &str) -> String {
    UNITS.iter().find_map(|unit| name.strip_suffix(unit)).unwrap_or(name).replace('_', " ")
}

/// A value in words. `other` is the value that it is compared with.
fn text(name: &str, value: &Value, other: &Value, wording: &Wording<'_>) -> String {
    let part = |name, value| text(name, value, &Value::Null, wording);
    match value {
        Value::Null if name.starts_with("max_") || name.ends_with("_per_second") => "unlimited".to_owned(),
        Value::Null if name == WINDOW => "always".to_owned(),
        Value::Object(_) if name == WINDOW => {
            let [from, to] = ["from_minute", "to_minute"].map(|name| part(name, &value[name]));
            format!("{from} to {to} UTC")
        }
        Value::Null if name == "quota" => "default".to_owned(),
        Value::Null => "none".to_owned(),
        Value::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Value::String(text) if text.is_empty() => "none".to_owned(),
        Value::String(text) => shortened(text),
        Value::Number(number) => {
            number.as_u64().and_then(|number| quantity(name, number, wording)).unwrap_or_else(|| number.to_string())
        }
        Value::Array(items) if items.is_empty() => "none".to_owned(),
        Value::Array(items) => {
            let is_kept = |item: &&Value| items.len() > LISTED_MAX && other.as_array().is_some_and(|other| other.contains(item));
            let (kept, differing): (Vec<_>, Vec<_>) = items.iter().partition(is_kept);
            let kept = (!kept.is_empty()).then(|| format!("{} unchanged", kept.len()));
            differing.into_iter().map(|item| part(name, item)).chain(kept).collect::<Vec<_>>().join(", ")
        }
        Value::Object(fields) => {
            let needs_no_name = |name: &str| name == "bytes" || ObjectRef::of_kind(name, 1).is_some();
            let field = |(name, value)| match String::as_str(name) {
                "scope" => format!("at {}", part("", value)),
                name if needs_no_name(name) => part(name, value),
                name => format!("{} {}", label(name), part(name, value)),
            };
            fields.iter().filter(|(_, value)| !value.is_null()).map(field).collect::<Vec<_>>().join(" ")
        }
    }
}

/// A number that is an ID, or has a unit.
fn quantity(name: &str, number: u64, wording: &Wording<'_>) -> Option<String> {
    let kind = match name {
        "group" => "device_group",
        "target" => "destination",
        "roles" => "role",
        name => name,
    };
    Some(match ObjectRef::of_kind(kind, number) {
        Some(object) => wording.describe(object),
        None if name.ends_with("bytes_per_second") => format!("{}/s", sizes::display(number)),
        None if name.ends_with("bytes") => sizes::display(number),
        None if name.ends_with("_seconds") => durations::display(number),
        None if name.ends_with("_ms") && number >= 1_000 && number.is_multiple_of(1_000) => durations::display(number / 1_000),
        None if name.ends_with("_ms") => format!("{number} ms"),
        None if name.ends_with("_minute") => minute_of_day(number.try_into().ok()?),
        None => return None,
    })
}
