//! Daily time windows as people write them.

use bursar_domain::destination::DailyWindow;

const DAY: i32 = 24 * 60;
/// Abbreviations with one meaning, and their offsets in hours.
const ZONES: [(&str, i32); 16] = [
    ("utc", 0),
    ("gmt", 0),
    ("z", 0),
    ("wet", 0),
    ("west", 1),
    ("cet", 1),
    ("cest", 2),
    ("eet", 2),
    ("eest", 3),
    ("jst", 9),
    ("edt", -4),
    ("est", -5),
    ("mdt", -6),
    ("mst", -7),
    ("pdt", -7),
    ("pst", -8),
];

/// Parses two times of day and an optional time zone, and converts them to UTC. Equal times mean the whole day.
pub(crate) fn parse(text: &str) -> Option<DailyWindow> {
    let text = text.to_lowercase().replace(['–', '—', '−'], "-").replace(" to ", "-").replace(['(', ')'], " ");
    let (from, rest) = time(text.trim().trim_start_matches("from"))?;
    let (to, zone) = time(rest.trim_start().strip_prefix('-')?)?;
    if is_ambiguous(from, to) {
        return None;
    }
    let offset = offset(zone.trim())?;
    let [from, to] = [from, to].map(|time| (time.minute - offset).rem_euclid(DAY));
    let (from, to) = if from == to { (0, DAY) } else { (from, if to == 0 { DAY } else { to }) };
    Some(DailyWindow { from_minute: from.try_into().ok()?, to_minute: to.try_into().ok()? })
}

#[derive(Clone, Copy)]
struct Time {
    /// After midnight.
    minute: i32,
    has_am_or_pm: bool,
    /// Whether the writer may have left out “pm”.
    may_be_later: bool,
}

/// `1-5pm` and `9-5` have a usual meaning that differs from that on a 24-hour clock.
fn is_ambiguous(from: Time, to: Time) -> bool {
    let is_short = to.minute < 10 * 60;
    (from.may_be_later && to.has_am_or_pm)
        || (to.may_be_later && (from.has_am_or_pm || (is_short && (to.minute..13 * 60).contains(&from.minute))))
}

/// The time at the start of a text, and the rest.
fn time(text: &str) -> Option<(Time, &str)> {
    let text = text.trim_start();
    let (hour, minute, rest) = hours_and_minutes(text)?;
    let half_day =
        [("am", 0), ("pm", 12)].into_iter().find_map(|(word, hours)| Some((hours, rest.trim_start().strip_prefix(word)?)));
    let (hour, rest) = match half_day {
        Some((hours, rest)) => ((1..=12).contains(&hour).then_some(hour % 12 + hours)?, rest),
        None => (hour, rest),
    };
    let (minute, has_am_or_pm) = (hour * 60 + minute, half_day.is_some());
    let time = Time { minute, has_am_or_pm, may_be_later: !has_am_or_pm && hour <= 12 && !text.starts_with('0') };
    (minute <= DAY).then_some((time, rest))
}

/// Reads `9`, `9:30`, `9.30` or `0930`.
fn hours_and_minutes(text: &str) -> Option<(i32, i32, &str)> {
    let (number, rest) = text.split_at(text.find(|character| !matches!(character, '0'..='9' | ':' | '.')).unwrap_or(text.len()));
    let whole = if number.len() == 4 { number.split_at(2) } else { (number, "00") };
    let (hour, minute) = number.split_once([':', '.']).unwrap_or(whole);
    let is_valid = hour.len() <= 2 && minute.len() == 2 && minute < "60";
    is_valid.then_some((hour.parse().ok()?, minute.parse().ok()?, rest))
}

/// The minutes by which a zone is ahead of UTC.
fn offset(zone: &str) -> Option<i32> {
    if let Some((_, hours)) = ZONES.iter().chain(&[("", 0)]).find(|(name, _)| *name == zone) {
        return Some(hours * 60);
    }
    let (sign, number) = zone.trim_start_matches("utc").trim_start_matches("gmt").trim_start().split_at_checked(1)?;
    let (hours, minutes, "") = hours_and_minutes(number)? else { return None };
    let minutes = Some(hours * 60 + minutes).filter(|minutes| *minutes <= 14 * 60)?;
    match sign {
        "+" => Some(minutes),
        "-" => Some(-minutes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::destinations::Window;

    #[test]
    fn window_is_accepted_as_typed_and_printed() {
        for (typed, in_utc) in [
            ("22:00-00:00", "22:00-24:00"),
            ("9:00-17:00", "09:00-17:00"),
            ("22:00-06:00 UTC", "22:00-06:00"),
            ("From 22:00 to 06:00 UTC", "22:00-06:00"),
            ("9 – 17", "09:00-17:00"),
            ("10pm-6:30 AM", "22:00-06:30"),
            ("2200-0600 CEST", "20:00-04:00"),
            ("01:00-05:30 +05:30", "19:30-24:00"),
            ("22:00-06:00 UTC-5", "03:00-11:00"),
            ("00:00-24:00 UTC+2", "always"),
            ("22-6", "22:00-06:00"),
            ("12:00-11:00", "12:00-11:00"),
            ("09:00-05:00", "09:00-05:00"),
            ("Always", "always"),
        ] {
            assert_eq!(typed.parse::<Window>().unwrap().to_string(), in_utc, "{typed}");
        }
        for wrong in ["", "22:00", "22:00-25:00", "9:5-17:00", "13pm-14pm", "9-17 IST", "9-17 +20", "9-17 UTC later"] {
            assert!(wrong.parse::<Window>().is_err(), "{wrong}");
        }
        for ambiguous in ["1-5pm", "8-11pm", "8pm-11", "9-5", "9:00-5:30", "9-9"] {
            assert!(ambiguous.parse::<Window>().is_err(), "{ambiguous}");
        }
    }
}
