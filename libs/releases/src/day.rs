//! Calendar days.

use std::{fmt, str::FromStr, time::SystemTime};

use serde::{Deserialize, Serialize};
use time::{Date, OffsetDateTime, macros::format_description};

/// A calendar day in UTC, for example `2027-02-01`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Day(Date);

/// The text is not a calendar day.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("“{0}” is not a date such as 2027-02-01")]
pub struct DayError(String);

impl Day {
    /// The day of a point in time.
    pub fn of(time: SystemTime) -> Self {
        Self(OffsetDateTime::from(time).date())
    }

    /// Whether `now` is after the end of this day.
    pub fn has_passed(self, now: SystemTime) -> bool {
        Self::of(now) > self
    }

    /// The time at which the day has ended, in milliseconds since the Unix epoch. 0 before it.
    pub fn end_unix_ms(self) -> u64 {
        let next = self.0.next_day().unwrap_or(Date::MAX).midnight().assume_utc();
        u64::try_from(next.unix_timestamp()).unwrap_or(0) * 1_000
    }
}

impl FromStr for Day {
    type Err = DayError;

    fn from_str(text: &str) -> Result<Self, DayError> {
        Date::parse(text, format_description!("[year]-[month]-[day]")).map(Self).map_err(|_| DayError(text.to_owned()))
    }
}

impl TryFrom<String> for Day {
    type Error = DayError;

    fn try_from(text: String) -> Result<Self, DayError> {
        text.parse()
    }
}

impl From<Day> for String {
    fn from(day: Day) -> Self {
        day.to_string()
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn day_passes_at_its_end_in_utc() {
        let day: Day = "1970-01-02".parse().unwrap();
        let end = UNIX_EPOCH + Duration::from_hours(48);
        assert!(!day.has_passed(end - Duration::from_secs(1)) && day.has_passed(end));
        assert_eq!(day.to_string(), "1970-01-02");
        for wrong in ["1970-1-2", "1970-02-30", "2.1.1970", ""] {
            assert!(wrong.parse::<Day>().is_err(), "{wrong}");
        }
    }
}
