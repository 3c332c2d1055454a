//! Durations as people write them: `90m`, `2h`, `1d`, or a number of seconds.

use crate::numbers::parse_whole_number;

/// Parses a duration to seconds. Without a unit, it is in seconds. `M` is not a unit, because it could mean months.
pub fn seconds(text: &str) -> Option<u64> {
    if let Ok(seconds) = parse_whole_number(text) {
        return Some(seconds);
    }
    let digits = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit_seconds = match unit.trim_start() {
        "s" | "S" => 1,
        "m" | "min" => 60,
        "h" | "H" => 3_600,
        "d" | "D" => 24 * 3_600,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit_seconds)
}

/// Like [`seconds`], with an error message.
pub fn parse(text: &str) -> Result<u64, String> {
    seconds(text).ok_or_else(|| "must be a number of seconds, or have a unit as in 30s, 90m, 2h, 1d".to_owned())
}

/// Like [`parse`], for a duration where seconds in place of days would lose data.
pub fn parse_with_unit(text: &str) -> Result<u64, String> {
    seconds_with_unit(text).ok_or_else(|| "must have a unit, as in 12h or 90d".to_owned())
}

/// Like [`seconds`], but requires a unit.
pub fn seconds_with_unit(text: &str) -> Option<u64> {
    seconds(text).filter(|_| text.ends_with(char::is_alphabetic))
}

/// Formats a duration in the largest unit that gives a whole number.
pub fn display(seconds: u64) -> String {
    bursar_domain::wording::duration(seconds).to_string()
}

/// Formats an estimated duration, rounded up.
pub fn estimate(seconds: u64) -> String {
    match seconds {
        0..=90 => format!("{seconds} s"),
        91..=5_400 => format!("{} min", seconds.div_ceil(60)),
        5_401..=172_800 => format!("{} h", seconds.div_ceil(3_600)),
        _ => format!("{} d", seconds.div_ceil(86_400)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_without_a_unit_is_in_seconds() {
        for (text, expected) in [("90", 90), ("90s", 90), ("90m", 5_400), ("2h", 7_200), ("1d", 86_400), ("5.0", 5)] {
            assert_eq!(seconds(text), Some(expected), "{text}");
        }
        for wrong in ["", "h", "2w", "2M", "-1h", "1h30m", "18446744073709551615d", "2ä"] {
            assert_eq!(seconds(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn units_in_capitals_are_accepted() {
        assert_eq!(["30S", "2H", "1D"].map(seconds_with_unit), [Some(30), Some(7_200), Some(86_400)]);
    }

    #[test]
    fn duration_is_shown_in_the_largest_whole_unit() {
        for (seconds, expected) in
            [(2, "2 s"), (90, "90 s"), (5_400, "90 min"), (7_200, "2 h"), (86_400, "1 d"), (90_000, "25 h")]
        {
            assert_eq!(display(seconds), expected);
        }
    }

    #[test]
    fn estimate_is_rounded_up() {
        for (seconds, expected) in [(90, "90 s"), (91, "2 min"), (5_400, "90 min"), (5_401, "2 h"), (200_000, "3 d")] {
            assert_eq!(estimate(seconds), expected);
        }
    }
}
