//! Timestamps and ledger time.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Milliseconds since the Unix epoch (UTC). It never decreases within a journal: a decision uses the later of the proposal's
/// time and the last record's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// The last timestamp with a four-digit year: 9999-12-31T23:59:59.999Z.
    pub const LAST_WRITABLE: Self = Self(253_402_300_799_999);

    /// Adds `milliseconds`, saturating at the maximum.
    #[must_use]
    pub const fn plus_ms(self, milliseconds: u64) -> Self {
        Self(self.0.saturating_add(milliseconds))
    }

    /// The milliseconds since `earlier`, or 0 if `earlier` is later.
    pub const fn since_ms(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The number of its week in UTC. Weeks begin on Monday, and the epoch was a Thursday.
    pub(crate) const fn week(self) -> u64 {
        (self.0 / DAY_MS + 3) / 7
    }

    /// The number of its month in UTC.
    pub(crate) const fn month(self) -> u64 {
        let (year, month, _) = date(self.0 / DAY_MS);
        year * 12 + month
    }
}

/// The current time, by the clocks and by the ledger.
///
/// The time of records never decreases. If a record was created with a clock that was ahead, ledger time stays ahead of the
/// clocks, and runs slightly slower until they have caught up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LedgerTime {
    /// The time by the clocks.
    pub clock: Timestamp,
    /// The time for a new record. Deadlines in the ledger are compared with it.
    pub ledger: Timestamp,
}

impl LedgerTime {
    /// Smaller differences between ledger time and the clocks are ignored, in milliseconds, because the clocks of different
    /// nodes never agree exactly.
    pub const AHEAD_MS_TOLERATED: u64 = 5_000;

    /// Larger differences are reported to operators, in milliseconds.
    pub const AHEAD_MS_REPORTED: u64 = 60_000;

    /// How far ledger time is ahead of the clocks, in milliseconds. 0 within the tolerance.
    pub const fn ahead_ms(self) -> u64 {
        let ahead_ms = self.ledger.since_ms(self.clock);
        if ahead_ms > Self::AHEAD_MS_TOLERATED { ahead_ms } else { 0 }
    }

    /// Converts a clock time to ledger time.
    #[must_use]
    pub fn of_clock_time(self, by_clock: Timestamp) -> Timestamp {
        if self.ahead_ms() == 0 {
            by_clock
        } else if by_clock <= self.clock {
            Timestamp(self.ledger.0.saturating_sub(self.clock.since_ms(by_clock)))
        } else {
            by_clock.max(self.ledger.plus_ms(Self::slowed_ms(by_clock.since_ms(self.clock))))
        }
    }

    /// Converts ledger time to clock time: the inverse of [`of_clock_time`](Self::of_clock_time).
    #[must_use]
    pub fn to_clock_time(self, by_ledger: Timestamp) -> Timestamp {
        if self.ahead_ms() == 0 {
            by_ledger
        } else if by_ledger <= self.ledger {
            Timestamp(self.clock.0.saturating_sub(self.ledger.since_ms(by_ledger)))
        } else {
            by_ledger.min(self.clock.plus_ms(by_ledger.since_ms(self.ledger).saturating_mul(10) / 9))
        }
    }

    /// Converts ledger time to a slightly earlier clock time, for which [`of_clock_time`](Self::of_clock_time) never returns a
    /// time after `by_ledger`, in spite of rounding and the time that passes until then.
    #[must_use]
    pub fn clock_time_within(self, by_ledger: Timestamp) -> Timestamp {
        const MARGIN_MS: u64 = 1_000;
        if self.ahead_ms() == 0 { by_ledger } else { Timestamp(self.to_clock_time(by_ledger).0.saturating_sub(MARGIN_MS)) }
    }

    /// How far ledger time advances in `elapsed_ms` while it is ahead of the clocks: 10 % less, so that the clocks catch up.
    pub const fn slowed_ms(elapsed_ms: u64) -> u64 {
        elapsed_ms - elapsed_ms / 10
    }
}

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// RFC 3339 in UTC with milliseconds, for instance `2031-05-17T08:30:00.000Z`. Later times than the year 9999 are written as
/// the end of that year.
impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = (*self).min(Self::LAST_WRITABLE).0;
        let (year, month, day) = date(at / DAY_MS);
        let (hour, minute) = (at % DAY_MS / HOUR_MS, at % HOUR_MS / MINUTE_MS);
        let (second, millisecond) = (at % MINUTE_MS / SECOND_MS, at % SECOND_MS);
        // `{:#}` is for a time that the reader may have to enter again.
        if crate::wording::is_for_people() && !f.alternate() {
            return write!(f, "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC");
        }
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millisecond:03}Z")
    }
}

/// The year, month and day of a day since 1970-01-01: `civil_from_days` of Howard Hinnant's "chrono-Compatible Low-Level Date
/// Algorithms" (<https://howardhinnant.github.io/date_algorithms.html>). Years start in March, so that the leap day is the last
/// day of a year. Eras have 400 years, and all have the same number of days.
const fn date(days: u64) -> (u64, u64, u64) {
    const DAYS_FROM_YEAR_0_TO_1970: u64 = 719_468;
    const DAYS_OF_ERA: u64 = 146_097;
    let days = days + DAYS_FROM_YEAR_0_TO_1970;
    let (era, day_of_era) = (days / DAYS_OF_ERA, days % DAYS_OF_ERA);
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let (month, next_year) = if month_from_march < 10 { (month_from_march + 3, 0) } else { (month_from_march - 9, 1) };
    (era * 400 + year_of_era + next_year, month, day)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use time::{OffsetDateTime, format_description::well_known::Rfc3339};

    use super::*;

    #[test]
    fn timestamp_is_written_in_utc_with_milliseconds() {
        for (milliseconds, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_700_000_000_123, "2023-11-14T22:13:20.123Z"),
            (4_107_542_399_999, "2100-02-28T23:59:59.999Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (Timestamp::LAST_WRITABLE.0, "9999-12-31T23:59:59.999Z"),
            (u64::MAX, "9999-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(Timestamp(milliseconds).to_string(), text);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 4_096, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn written_timestamp_parses_back(milliseconds in 0..=Timestamp::LAST_WRITABLE.0) {
            let text = Timestamp(milliseconds).to_string();
            let read = OffsetDateTime::parse(&text, &Rfc3339).expect("RFC 3339");
            prop_assert_eq!(read.unix_timestamp_nanos(), i128::from(milliseconds) * 1_000_000, "{}", text);
        }
    }

    #[test]
    fn clock_time_is_converted_only_if_ledger_is_ahead() {
        let (clock, minute) = (Timestamp(10 * DAY_MS), MINUTE_MS);
        let time = |ahead_ms| LedgerTime { clock, ledger: clock.plus_ms(ahead_ms) };
        let deadline = clock.plus_ms(minute);
        assert_eq!(time(0).of_clock_time(deadline), deadline);
        assert_eq!(time(LedgerTime::AHEAD_MS_TOLERATED).of_clock_time(deadline), deadline);

        let ahead = time(DAY_MS);
        assert_eq!(ahead.of_clock_time(deadline), ahead.ledger.plus_ms(minute * 9 / 10));
        assert_eq!(ahead.of_clock_time(clock), ahead.ledger);
        assert_eq!(ahead.of_clock_time(Timestamp(clock.0 - minute)), Timestamp(ahead.ledger.0 - minute));
        let after_catch_up = clock.plus_ms(20 * DAY_MS);
        assert_eq!(ahead.of_clock_time(after_catch_up), after_catch_up);
        for by_clock in [Timestamp(clock.0 - minute), clock, deadline, clock.plus_ms(9 * DAY_MS), after_catch_up] {
            assert_eq!(ahead.to_clock_time(ahead.of_clock_time(by_clock)), by_clock);
        }
    }

    #[test]
    fn dates_are_consecutive() {
        let days = Timestamp::LAST_WRITABLE.0 / DAY_MS;
        let mut before = (1969, 12, 31);
        for day in (0..=days).map(date) {
            let (year, month, day_of_month) = before;
            let follows = day == (year, month, day_of_month + 1)
                || day_of_month >= 28 && (day == (year, month + 1, 1) || (month == 12 && day == (year + 1, 1, 1)));
            assert!(follows, "{day:?} after {before:?}");
            before = day;
        }
        assert_eq!(before, (9999, 12, 31));
    }
}
