//! The option `--window`.

use bursar_net::{SystemClock, WallClock};
use bursar_wire::destinations::Window;
use chrono::{DateTime, Offset, TimeDelta, TimeZone};
use chrono_tz::{TZ_VARIANTS, Tz};

use crate::{Console, failure::Failure};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TypedWindow {
    pub in_utc: Window,
    /// The named zone, if its offset changes during the year.
    changing_zone: Option<Tz>,
}

impl TypedWindow {
    /// Also accepts the name of a zone, such as `Europe/Berlin`, with the offset that it has now.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let named = text.trim().rsplit_once(' ').filter(|(_, name)| name.contains('/'));
        let Some((span, name)) = named else { return Ok(Self { in_utc: text.parse()?, changing_zone: None }) };
        let zone = TZ_VARIANTS.iter().find(|zone| zone.name().eq_ignore_ascii_case(name));
        let zone = zone.ok_or("names an unknown time zone; use one such as Europe/Berlin, or an offset such as UTC+2")?;
        let now = DateTime::from_timestamp_millis(SystemClock.now_unix_ms().try_into().unwrap_or_default()).unwrap_or_default();
        let offset_after = |months: i64| zone.offset_from_utc_datetime(&(now + TimeDelta::days(30 * months)).naive_utc()).fix();
        let is_changing = (1..12).any(|months| offset_after(months) != offset_after(0));
        Ok(Self { in_utc: format!("{span} {}", offset_after(0)).parse()?, changing_zone: is_changing.then_some(*zone) })
    }

    /// `None` if it covers the whole day.
    pub fn restriction(&self) -> Option<Window> {
        Some(self.in_utc.clone()).filter(|window| window.to_string() != Window::ALWAYS)
    }

    pub fn warn(&self, console: &mut Console) -> Result<(), Failure> {
        self.changing_zone.map_or(Ok(()), |zone| {
            let window = &self.in_utc;
            console
                .eprintln(&format!("warning: the window is stored as {window} UTC, so it shifts when {zone} changes its clocks"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_zone_is_converted_to_utc() {
        let window = TypedWindow::parse("22:00-06:00 asia/tokyo").unwrap();
        assert_eq!((window.in_utc.to_string().as_str(), window.changing_zone), ("13:00-21:00", None));
        assert_eq!(TypedWindow::parse("9-17 Europe/Berlin").unwrap().changing_zone, Some(Tz::Europe__Berlin));
        assert!(TypedWindow::parse("9-17 Europe/Atlantis").is_err());
    }
}
