//! Codes and texts of the commands and events of alerts.

use std::fmt;

use super::{Command, Covered, Event, Explained, Raised, Severity};
use crate::wording;

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        })
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Acknowledge { alerts, .. } => {
                f.write_str("acknowledge ")?;
                list(f, alerts)
            }
            Self::Mute { alerts, .. } => f.write_str("mute ").and_then(|()| list(f, alerts)),
            Self::Unmute { alerts } => f.write_str("unmute ").and_then(|()| list(f, alerts)),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Raised { alerts } if alerts.len() > 1 && wording::is_for_people() => {
                let texts: Vec<_> = alerts.iter().map(|alert| fmt::from_fn(|f| write!(f, "“{}”", alert.text))).collect();
                write!(f, "{} alerts raised: ", alerts.len()).and_then(|()| list(f, &texts))
            }
            Self::Raised { alerts } => {
                list(f, alerts)?;
                f.write_str(" raised")
            }
            Self::Resolved { alerts } => {
                list(f, alerts)?;
                f.write_str(" resolved")
            }
            Self::Covered { alerts } => list(f, alerts),
            Self::Worsened { alerts } => {
                list(f, alerts)?;
                f.write_str(" worsened")
            }
            Self::Explained { alerts } => {
                list(f, alerts)?;
                f.write_str(" explained")
            }
            Self::Acknowledged { alerts, note } => {
                list(f, alerts)?;
                f.write_str(" acknowledged")?;
                if note.as_str().is_empty() { Ok(()) } else { write!(f, ": {}", note.as_str().escape_debug()) }
            }
            Self::Muted { alerts, until } => list(f, alerts).and_then(|()| write!(f, " muted until {until}")),
            Self::Unmuted { alerts } => list(f, alerts).and_then(|()| f.write_str(" unmuted")),
            Self::Reworded { alert, text } => write!(f, "{alert} changed: {text}"),
        }
    }
}

impl fmt::Display for Raised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ({}", self.severity, wording::named(self.alert, &self.text), self.reason)?;
        match self.inhibited_by {
            Some(by) => write!(f, "; covered by {by})"),
            None => f.write_str(")"),
        }
    }
}

impl fmt::Display for Covered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.by {
            Some(by) => write!(f, "{} is covered by {by}", self.alert),
            None => write!(f, "{} is no longer covered", self.alert),
        }
    }
}

impl fmt::Display for Explained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.alert, self.reason)
    }
}

/// The maximum number of alerts that a text lists.
const NAMED_MAX: usize = 10;

fn list(f: &mut fmt::Formatter<'_>, items: &[impl fmt::Display]) -> fmt::Result {
    for (index, item) in items.iter().take(NAMED_MAX).enumerate() {
        let separator = if index == 0 { "" } else { ", " };
        write!(f, "{separator}{item}")?;
    }
    match items.len().saturating_sub(NAMED_MAX) {
        0 => Ok(()),
        more => write!(f, " and {more} more"),
    }
}
