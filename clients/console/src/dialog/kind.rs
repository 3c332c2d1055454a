//! The kinds of fields, and the conversions between their text and their value in a request.

use base64::{Engine, engine::general_purpose::STANDARD};
use bursar_wire::{durations, numbers::parse_whole_number, sizes, text, times};
use serde_json::Value;

use super::Choice;
use crate::view::{display_time, parse_time};

pub(super) enum Kind {
    Text,
    /// Text with line breaks.
    Notes,
    /// A key or token. White space from copying is removed.
    Pasted,
    /// Never sent back to the browser.
    Password,
    /// The exact content of a text file. The script reads it, and sends it in base64.
    File,
    Number,
    Size,
    /// A duration, with the number of units of the API in a second.
    Duration(u64),
    Time,
    Switch,
    /// Texts, one per line.
    List,
    Choice(Vec<Choice>),
    Choices(Vec<Choice>),
}

/// The text of a switch that is on.
pub(super) const ON: &str = "on";

impl Kind {
    /// The text that the form shows for a value.
    pub(super) fn display(&self, value: &Value) -> String {
        match (self, value, value.as_u64()) {
            (Self::Switch, value, _) => if *value == true { ON } else { "" }.to_owned(),
            (_, Value::Null, _) | (Self::Password | Self::File, _, _) => String::new(),
            (Self::Size, _, Some(bytes)) => sizes::exact(bytes),
            (Self::Duration(per_second), _, Some(units)) => exact_duration(units / per_second),
            (Self::Time, Value::String(time), _) => format!("{} UTC", display_time(time)),
            (Self::Choices(choices), Value::Array(items), _) => {
                let selected = choices.iter().filter(|choice| items.contains(&choice.value));
                selected.map(|choice| plain(&choice.value)).collect::<Vec<_>>().join("\n")
            }
            (_, Value::Array(items), _) => items.iter().map(plain).collect::<Vec<_>>().join("\n"),
            _ => plain(value),
        }
    }

    /// Reverts what browsers and copying add to a text.
    pub(super) fn normalize(&self, text: &str) -> String {
        match self {
            Self::Password => text.to_owned(),
            Self::Pasted => text::without_white_space(text),
            _ => text.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n"),
        }
    }

    /// The value of a text that is not empty, or what is wrong with it.
    pub(super) fn parse(&self, text: &str) -> Result<Value, String> {
        let choice = |choices: &[Choice], text: &str| {
            let found = choices.iter().find(|choice| plain(&choice.value) == text);
            found.map(|choice| choice.value.clone()).ok_or_else(|| "is no longer available".to_owned())
        };
        Ok(match self {
            Self::Text | Self::Notes | Self::Pasted | Self::Password => text.into(),
            Self::File => {
                let bytes = STANDARD.decode(text).map_err(|_| "was not sent completely; select it again")?;
                String::from_utf8(bytes).map_err(|_| "is not a text file in UTF-8")?.into()
            }
            Self::Number => parse_whole_number::<u64>(text)?.into(),
            Self::Size if text.ends_with(|last: char| last.is_ascii_digit()) => {
                return Err("must have a unit, as in 500 GB or 2 TiB".to_owned());
            }
            Self::Size => sizes::parse(text).map_err(|error| error.to_string())?.into(),
            Self::Duration(per_second) => {
                // Pages show `90 min`, and the command line takes `90m`.
                let compact = text.replacen(' ', "", 1).replace("min", "m");
                let seconds = if compact == "0" { Some(0) } else { durations::seconds_with_unit(&compact) };
                seconds
                    .and_then(|seconds| seconds.checked_mul(*per_second))
                    .ok_or("must have a unit, as in 30s, 90m, 2h or 1d")?
                    .into()
            }
            Self::Time => times::rfc3339(parse_time(text).ok_or("must be a time such as 2031-05-17 08:30")?).into(),
            Self::Switch => true.into(),
            Self::List => text.lines().map(str::trim).filter(|line| !line.is_empty()).collect(),
            Self::Choice(choices) => choice(choices, text)?,
            Self::Choices(choices) => text.lines().map(|line| choice(choices, line)).collect::<Result<_, _>>()?,
        })
    }

    /// The values for an option on the command line. A list repeats the option.
    pub(super) fn arguments(&self, value: &Value) -> Vec<String> {
        match (self, value) {
            (Self::Switch, value) => vec![if *value == true { "on" } else { "off" }.to_owned()],
            (Self::Size | Self::Duration(_), value) => vec![self.display(value).replace(' ', "")],
            (_, Value::Array(items)) => items.iter().map(plain).collect(),
            (_, value) => vec![plain(value)],
        }
    }
}

/// A value as text, without the quotes of a string.
pub(crate) fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A duration as the command line takes it, for example `90m`.
pub(crate) fn exact_duration(seconds: u64) -> String {
    durations::display(seconds).replace(" min", "m").replace(' ', "")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn displayed_values_are_parsed_back_exactly() {
        for (kind, value) in [
            (Kind::Size, json!(500_000_000_000_u64)),
            (Kind::Size, json!(1_999_999_999_999_u64)),
            (Kind::Duration(1), json!(5_400)),
            (Kind::Duration(1_000), json!(0)),
            (Kind::Duration(1_000), json!(86_400_000)),
            (Kind::Time, json!("2031-05-17T08:30:00.000Z")),
            (Kind::List, json!(["a", "b c"])),
            (Kind::Choices(vec![Choice::new(1, "one"), Choice::new(2, "two")]), json!([1, 2])),
        ] {
            assert_eq!(kind.parse(&kind.display(&value)), Ok(value));
        }
    }

    #[test]
    fn text_is_read_as_people_type_and_paste_it() {
        let read = |kind: Kind, text: &str| kind.parse(&kind.normalize(text));
        assert_eq!(read(Kind::Pasted, "\u{feff} abc\r\n def\u{200b}\n"), Ok(json!("abcdef")));
        assert_eq!(read(Kind::Notes, " one\r\ntwo\r\n"), Ok(json!("one\ntwo")));
        assert_eq!(read(Kind::Password, " secret "), Ok(json!(" secret ")));
        assert_eq!(read(Kind::Size, " 2 tib "), Ok(json!(2_u64 << 40)));
        assert_eq!(read(Kind::Duration(1), "90 min"), Ok(json!(5_400)));
        assert!(read(Kind::Duration(1), "90").is_err() && read(Kind::Size, "10").is_err() && read(Kind::Number, "1,5").is_err());
    }
}
