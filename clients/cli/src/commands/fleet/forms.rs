//! The values of keys: as people write them, and as the API has them.
//!
//! A value is held in the JSON form of a request. Only references differ: they are names until [`Form::resolve`] finds their IDs.

use std::path::Path;

use bursar_domain::permission::PermissionSet;
use bursar_wire::{
    destinations::Window,
    durations,
    numbers::parse_whole_number,
    repositories::{SetRestorePolicy, normalized_pem},
    sizes,
};
use serde_json::{Value, json};
use toml::de::DeValue;

use super::{current::Names, schema::Kind};
use crate::{
    commands::{
        archives::repositories::parse_limit,
        channels::{read_authorization, read_signing_secret},
        grants::TypedGrant,
        parse_span, parse_switch,
    },
    config::{read_password, read_secret},
    failure::Failure,
    window::TypedWindow,
};

const NONE: &str = "none";

#[derive(Clone, Copy)]
pub(super) enum Form {
    Text,
    Path,
    Host,
    /// `HOST:PORT`, or `none`.
    Address,
    Mailbox,
    Mailboxes,
    Word(&'static [&'static str]),
    Switch,
    /// A switch. A lock that is ending counts as off.
    Lock,
    Number,
    Numbers,
    Seconds,
    Milliseconds,
    /// Bytes, or `unlimited`.
    Size,
    /// A size per second.
    Rate,
    Window,
    /// A window that is null if it covers the whole day.
    OptionalWindow,
    RestorePoints,
    /// PEM, or `none` for the empty text.
    Certificates,
    /// PEM, or `none` for null.
    OptionalCertificates,
    Permissions,
    Reference(Kind),
    References(Kind),
    /// A destination, or `none`.
    MirrorTarget,
    Grants,
    SecretFile {
        form: SecretForm,
        is_stored: fn(&Value) -> Option<bool>,
    },
}

#[derive(Clone, Copy)]
pub(super) enum SecretForm {
    Password,
    Token,
    SigningKey,
    Header,
}

/// A name that no object has.
pub(super) struct Unknown {
    pub kind: Kind,
    pub name: String,
}

impl SecretForm {
    pub fn read(self, file: &Path) -> Result<Value, Failure> {
        Ok(match self {
            Self::Password => read_password(file)?.expose().into(),
            Self::Token => read_secret(file)?.expose().into(),
            Self::SigningKey => read_signing_secret(file)?.expose().into(),
            Self::Header => read_authorization(file)?.expose().into(),
        })
    }
}

impl Form {
    /// The error completes a sentence that begins with the key.
    pub fn parse(self, value: &DeValue<'_>) -> Result<Value, String> {
        let item = match self {
            Self::Numbers => Self::Number,
            Self::Mailboxes => Self::Mailbox,
            Self::Permissions | Self::References(_) | Self::Grants => Self::Text,
            _ => return self.parse_single(&text_of(value)?),
        };
        let items = value.as_array().ok_or("must be a list in brackets")?;
        let items = items.iter().map(|value| item.parse(value.get_ref())).collect::<Result<Vec<_>, _>>()?;
        if !matches!(self, Self::Permissions) {
            return Ok(items.into());
        }
        let names: Vec<_> = items.iter().filter_map(Value::as_str).map(str::to_ascii_lowercase).collect();
        let permissions = PermissionSet::parse("permissions", names.iter().map(String::as_str));
        Ok(json!(permissions.map_err(|rejection| format!("has a wrong entry: {rejection}"))?))
    }

    fn parse_single(self, written: &str) -> Result<Value, String> {
        let text = written.trim();
        let is_none = text.eq_ignore_ascii_case(NONE);
        Ok(match self {
            Self::Address | Self::OptionalCertificates | Self::MirrorTarget if is_none => Value::Null,
            Self::Certificates if is_none => "".into(),
            Self::Host => text.trim_start_matches('[').trim_end_matches(']').to_ascii_lowercase().into(),
            Self::Address => text.to_ascii_lowercase().into(),
            Self::Mailbox => text.into(),
            Self::Word(words) => {
                let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
                (*word.ok_or_else(|| format!("must be one of {}", words.join(", ")))?).into()
            }
            Self::Switch | Self::Lock => parse_switch(text).ok_or("must be true or false")?.into(),
            Self::Number => parse_whole_number::<u32>(text).map_err(|_| "must be a whole number, without a unit")?.into(),
            Self::Seconds => parse_seconds(text)?.into(),
            Self::Milliseconds => match text.strip_suffix("ms").map(|number| parse_whole_number::<u64>(number.trim())) {
                Some(Ok(milliseconds)) => milliseconds.into(),
                _ => (u64::from(parse_seconds(text)?) * 1_000).into(),
            },
            Self::Size => parse_size(text)?.into(),
            Self::Rate => parse_size(text.strip_suffix("/s").unwrap_or(text))?.into(),
            Self::Window => json!(TypedWindow::parse(text)?.in_utc),
            Self::OptionalWindow => json!(TypedWindow::parse(text)?.restriction()),
            Self::RestorePoints => json!(text.parse::<SetRestorePolicy>()?),
            Self::Certificates | Self::OptionalCertificates if text.contains("BEGIN CERTIFICATE") => normalized_pem(text).into(),
            Self::Certificates | Self::OptionalCertificates => {
                return Err("must be a certificate in PEM format, or `none`".into());
            }
            _ => written.replace("\r\n", "\n").into(),
        })
    }

    /// Replaces the names in a parsed value with IDs.
    pub fn resolve(self, value: &Value, names: &Names) -> Result<Value, Unknown> {
        let id = |kind, name: &str| names.id(kind, name).ok_or_else(|| Unknown { kind, name: name.to_owned() });
        let items = || value.as_array().into_iter().flatten().filter_map(Value::as_str);
        let grant = |text| {
            let TypedGrant { role, scope } = TypedGrant::parse(text);
            let mut grant = json!({ "role": id(Kind::Role, role)? });
            if let Some((kind, name)) = scope {
                grant[kind] = id(if kind == Kind::Site.name() { Kind::Site } else { Kind::Destination }, name)?.into();
            }
            Ok(grant)
        };
        match (self, value.as_str()) {
            (Self::Reference(kind), Some(name)) => id(kind, name).map(Value::from),
            (Self::MirrorTarget, Some(name)) => id(Kind::Destination, name).map(Value::from),
            (Self::References(kind), _) => items().map(|name| id(kind, name)).collect(),
            (Self::Grants, _) => items().map(grant).collect(),
            _ => Ok(value.clone()),
        }
    }

    /// Converts a value of a response.
    pub fn of_response(self, shown: &Value) -> Value {
        let items = || shown.as_array().into_iter().flatten();
        let grant = |shown: &Value| {
            let mut grant = json!({ "role": shown["role"]["id"] });
            if let Some(kind) = shown["scope"]["kind"].as_str() {
                grant[kind] = shown["scope"]["id"].clone();
            }
            grant
        };
        match self {
            Self::Text | Self::Certificates if shown.is_null() => "".into(),
            _ if shown.is_null() => Value::Null,
            Self::Lock => (shown["locked"] == true && shown["ends_at"].is_null()).into(),
            Self::RestorePoints => json!({ "weeks": shown["weeks"], "months": shown["months"] }),
            Self::References(_) => items().map(|object| object["id"].clone()).collect(),
            Self::Grants => items().map(grant).collect(),
            _ => shown.clone(),
        }
    }

    /// Whether two values mean the same. Otherwise a difference would remain after each `apply`.
    pub fn is_same(self, one: &Value, other: &Value) -> bool {
        let key = |value: &Value| match (self, value) {
            (Self::Path, Value::String(path)) => json!(Path::new(path).iter().map(|it| it.to_string_lossy()).collect::<Vec<_>>()),
            (Self::Certificates | Self::OptionalCertificates, Value::String(pem)) => normalized_pem(pem).into(),
            (Self::Mailboxes | Self::References(_) | Self::Grants, Value::Array(items)) => {
                json!(items.iter().map(|item| item.to_string().to_lowercase()).collect::<std::collections::BTreeSet<_>>())
            }
            _ => value.clone(),
        };
        key(one) == key(other)
    }

    /// A resolved value as TOML. `None` if the object has no such setting.
    pub fn write(self, value: &Value, names: &Names) -> Option<toml::Value> {
        let name = |kind, id: &Value| names.name(kind, id.as_u64().unwrap_or_default());
        let items = || value.as_array().into_iter().flatten();
        let span = |seconds| durations::display(seconds).replace(' ', "");
        let grant = |grant: &Value| {
            let scope = [Kind::Site, Kind::Destination].into_iter().find(|kind| !grant[kind.name()].is_null());
            let scope = scope.map(|kind| format!("@{}:{}", kind.name(), name(kind, &grant[kind.name()])));
            name(Kind::Role, &grant["role"]) + &scope.unwrap_or_default()
        };
        let written = match (self, value) {
            (Self::Address | Self::OptionalCertificates | Self::MirrorTarget, Value::Null) => NONE.into(),
            (Self::Certificates, _) if value == "" => NONE.into(),
            (Self::Size | Self::Rate, _) => value.as_u64().map_or("unlimited".into(), sizes::exact).replace(' ', "").into(),
            (Self::OptionalWindow, Value::Null) => Window::ALWAYS.into(),
            (_, Value::Null) => return None,
            (Self::Window | Self::OptionalWindow, _) => serde_json::from_value::<Window>(value.clone()).ok()?.to_string().into(),
            (Self::Seconds, _) => span(value.as_u64()?).into(),
            (Self::Milliseconds, _) => match value.as_u64()? {
                milliseconds if milliseconds.is_multiple_of(1_000) => span(milliseconds / 1_000).into(),
                milliseconds => format!("{milliseconds}ms").into(),
            },
            (Self::RestorePoints, _) => format!("{}w,{}m", value["weeks"], value["months"]).into(),
            (Self::Reference(kind), _) => name(kind, value).into(),
            (Self::MirrorTarget, _) => match name(Kind::Destination, value) {
                name if name.eq_ignore_ascii_case(NONE) => format!("id:{value}").into(),
                name => name.into(),
            },
            (Self::References(kind), _) => sorted(items().map(|id| name(kind, id))),
            (Self::Grants, _) => sorted(items().map(grant)),
            _ => toml::Value::try_from(value).ok()?,
        };
        Some(written)
    }

    /// Whether a change of a protecting key protects less.
    pub fn is_reduced(self, before: &Value, after: &Value) -> bool {
        let is_less = |before: &Value, after: &Value| after.as_u64() < before.as_u64();
        match self {
            Self::Lock => before == true,
            Self::MirrorTarget => !before.is_null(),
            Self::RestorePoints => ["weeks", "months"].iter().any(|period| is_less(&before[period], &after[period])),
            _ => is_less(before, after),
        }
    }
}

/// In `restore-points`, `m` means months.
fn parse_seconds(text: &str) -> Result<u32, String> {
    if text.ends_with('m') { Err("must have the unit `min` for minutes; write months as days".into()) } else { parse_span(text) }
}

fn parse_size(text: &str) -> Result<Option<u64>, String> {
    if text.ends_with(char::is_alphabetic) { parse_limit(text) } else { Err("must have a unit, as in 500GB".into()) }
}

/// The order of IDs differs between clusters.
fn sorted(names: impl Iterator<Item = String>) -> toml::Value {
    let mut names: Vec<_> = names.collect();
    names.sort();
    names.into()
}

/// People write numbers and switches with and without quotes.
fn text_of(value: &DeValue<'_>) -> Result<String, &'static str> {
    match value {
        DeValue::String(text) => Ok(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => Ok(number.as_str().to_owned()),
        DeValue::Float(number) => Ok(number.as_str().to_owned()),
        DeValue::Boolean(switch) => Ok(switch.to_string()),
        _ => Err("must be a text in quotes, a decimal number, true or false"),
    }
}
