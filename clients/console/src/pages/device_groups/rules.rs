//! The rules by which the devices of a group are upgraded.

use bursar_domain::device_group::Settings;
use bursar_wire::{FieldError, destinations::Window, device_groups::UpgradeRules, durations};
use serde_json::{Value, json};

use crate::{
    dialog::{Change, Field},
    error::Result,
    view::{Cell, Facts, capitalized, count},
};

const WAVES: &str = "/upgrade_rules/waves";
const WINDOW: &str = "/upgrade_rules/window";

pub(super) fn defaults() -> UpgradeRules {
    let Settings { automatic, waves, wave_ms, parallel, failure_percent, window } = Settings::default();
    UpgradeRules { automatic, waves, wave_seconds: wave_ms / 1_000, parallel, failure_percent, window: window.into() }
}

pub(super) fn facts(rules: &UpgradeRules) -> Facts {
    let waves: Vec<_> = rules.waves.iter().map(|percent| format!("{percent} %")).collect();
    Facts::new()
        .fact("Automatic", Cell::yes_or_no(rules.automatic))
        .fact("Waves", format!("A test device, {}", waves.join(", ")))
        .fact("Wave duration", format!("At least {}", durations::display(rules.wave_seconds)))
        .fact("Parallel upgrades", count(rules.parallel.into(), "device"))
        .fact("Failure limit", format!("{} %", rules.failure_percent))
        .fact("Time window (UTC)", capitalized(&rules.window.to_string()))
}

/// The waves and the window are entered as on the command line, so a dialog with these fields needs [`adjust`].
pub(super) fn fields(rules: &UpgradeRules) -> [Field; 6] {
    [
        Field::switch("/upgrade_rules/automatic", "Upgrade automatically after the authority")
            .initial(rules.automatic)
            .refused_as(&["permission_missing"])
            .option("--automatic"),
        Field::text(WAVES, "Waves")
            .help("The total percentage of the devices that each wave reaches. The last one must be 100.")
            .initial(rules.waves.iter().map(u8::to_string).collect::<Vec<_>>().join(", "))
            .arguments(|text, command| command.option("--waves", &text.as_str().unwrap_or_default().replace(' ', ""))),
        Field::seconds("/upgrade_rules/wave_seconds", "Wave duration")
            .help("The shortest duration of a wave, for example 12h.")
            .initial(rules.wave_seconds)
            .option("--wave-duration"),
        Field::number("/upgrade_rules/parallel", "Parallel upgrades")
            .help("Devices that upgrade at the same time.")
            .initial(rules.parallel)
            .option("--parallel"),
        Field::number("/upgrade_rules/failure_percent", "Failure limit")
            .help("The upgrade pauses if it fails on a larger percentage of the devices. With 100, it never pauses.")
            .initial(rules.failure_percent)
            .option("--failure-limit"),
        Field::text(WINDOW, "Time window")
            .help("When devices begin to upgrade, in UTC: `always`, or a span such as `22:00-06:00`.")
            .initial(rules.window.to_string())
            .option("--window"),
    ]
}

pub(super) fn adjust(change: &mut Change) -> Result<()> {
    convert(change, WAVES, parse_waves, "must be percentages, as in 10, 50, 100")?;
    convert(change, WINDOW, parse_window, Window::EXPECTED)
}

/// Replaces the text at a pointer with its value, if the body has it.
fn convert(change: &mut Change, pointer: &str, parse: fn(&str) -> Option<Value>, fault: &str) -> Result<()> {
    if let Some(value) = change.body.pointer_mut(pointer) {
        *value = value.as_str().and_then(parse).ok_or_else(|| FieldError::new(pointer, fault))?;
    }
    Ok(())
}

fn parse_waves(text: &str) -> Option<Value> {
    text.split(',').map(|percent| percent.trim().parse::<u8>().ok()).collect()
}

fn parse_window(text: &str) -> Option<Value> {
    text.parse::<Window>().ok().map(|window| json!(window))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waves_are_percentages_between_commas() {
        assert_eq!(parse_waves("10, 50,100"), Some(json!([10, 50, 100])));
        assert_eq!(["10 50", "10,", "300"].map(parse_waves), [None, None, None]);
    }

    #[test]
    fn displayed_window_is_parsed_back() {
        for window in [defaults().window, Window { from: "22:00".into(), to: "06:00".into() }] {
            assert_eq!(parse_window(&window.to_string()), Some(json!(window)));
        }
    }
}
