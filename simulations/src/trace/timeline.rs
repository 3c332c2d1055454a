//! Formats a trace as a table: one column for each machine, and one for the whole fleet.
//!
//! Packets and most log lines are omitted. A fault has one line for its beginning and one for its end. The table is 120
//! characters wide, with up to nine machines.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter::repeat_n;
use std::time::Duration;

use crate::checks::coverage::stage_of;
use crate::trace::Line;

/// The width of a line, in characters.
const TABLE_WIDTH: usize = 120;
/// The width of the time column.
const TIME_WIDTH: usize = 8;
/// The minimum width of the fleet column, if the machine columns can be narrower.
const FLEET_WIDTH_MIN: usize = 36;
/// The width of a machine column.
const MACHINE_WIDTH: std::ops::RangeInclusive<usize> = 8..=22;
/// The maximum number of lines for one event.
const LINES_MAX: usize = 4;

/// The events of a trace, in order of time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// The names of the machines, in column order.
    machines: Vec<String>,
    events: Vec<Event>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Event {
    at: Duration,
    /// 0 is the fleet column, 1 the first machine.
    column: usize,
    text: String,
    /// The maximum number of lines. Longer texts are truncated.
    lines_max: usize,
}

impl Event {
    fn new(at: Duration, column: usize, text: impl Into<String>) -> Self {
        Self { at, column, text: text.into(), lines_max: LINES_MAX }
    }
}

impl Timeline {
    /// Parses a trace. Ignores lines that do not belong to one.
    pub fn of(trace: &str) -> Self {
        let lines: Vec<Line<'_>> = trace.lines().filter_map(Line::parse).collect();
        let column_map = ColumnMap::of(&lines);
        let mut events: Vec<Event> = Vec::new();
        let all_ended = lines.iter().find(|line| line.kind == "fault" && line.text == ALL_FAULTS_ENDED).map(|line| line.at);
        for line in &lines {
            match line.kind {
                "fault" => match Fault::parse(line.text) {
                    Some(fault) => events.extend(fault.events(line.at, all_ended, &column_map)),
                    None => events.push(Event::new(line.at, 0, line.text)),
                },
                _ => events.extend(other_event(line, &column_map)),
            }
        }
        events.sort_by_key(|event| event.at);
        Self { machines: column_map.machines.into_iter().map(str::to_owned).collect(), events }
    }

    /// Reports whether the text contained no events, so that it was not a trace.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }
}

/// The prefix of the trace line with the result of the run, which follows in its `Debug` form.
const RESULT_PREFIX: &str = "result ";
/// The trace line that marks the end of all faults.
const ALL_FAULTS_ENDED: &str = "all faults ended";

/// Maps names to columns.
struct ColumnMap<'l> {
    machines: BTreeSet<&'l str>,
    processes: BTreeMap<&'l str, &'l str>,
}

impl<'l> ColumnMap<'l> {
    fn of(lines: &[Line<'l>]) -> Self {
        let mut column_map = Self { machines: BTreeSet::new(), processes: BTreeMap::new() };
        for line in lines.iter().filter(|line| line.kind == "host") {
            let Some((machine, what)) = line.text.split_once(' ') else { continue };
            // Sequels use these for a moment, and would leave no room for the others.
            if machine.starts_with("spare-") {
                continue;
            }
            column_map.machines.insert(machine);
            if let Some(process) = what.strip_suffix(" starts") {
                column_map.processes.insert(process, machine);
            }
        }
        column_map
    }

    /// The column of a machine, or of the machine of a process.
    fn column(&self, name: &str) -> Option<usize> {
        let machine = self.processes.get(name).copied().unwrap_or(name);
        self.machines.iter().position(|known| *known == machine).map(|index| index + 1)
    }
}

/// Returns the event for a line that is not a fault, if the line is shown.
fn other_event(line: &Line<'_>, column_map: &ColumnMap<'_>) -> Option<Event> {
    let event = |column, text: &str| Some(Event::new(line.at, column, text));
    match line.kind {
        "host" | "disk" => {
            let (machine, what) = line.text.split_once(' ')?;
            event(column_map.column(machine)?, what)
        }
        "log" => {
            let logged = line.logged()?;
            let (stage, fields) = stage_of(logged.message)?;
            let (stage, column) = (stage.replace('_', " "), column_map.column(logged.process)?);
            event(column, format!("{stage} {fields}").trim_end())
        }
        "history" => {
            let mut parts = line.text.splitn(3, ' ');
            let (revision, kind, what) = (parts.next()?, parts.next()?, parts.next()?);
            // The line of the client's operation shows it already.
            if kind.starts_with("destination.") { None } else { event(0, &format!("#{revision} {what}")) }
        }
        "operation" if line.text.contains(" skipped ") => None,
        // The result of the run is never truncated.
        "world" if line.text.starts_with(RESULT_PREFIX) => {
            Some(Event { lines_max: usize::MAX, ..Event::new(line.at, 0, format_result(&line.text[RESULT_PREFIX.len()..])) })
        }
        "operation" | "world" | "check" | "channel" | "sequel" => event(0, line.text),
        _ => None,
    }
}

/// Formats the result of a run. A trace has `Ok(())`, or
/// `Err(InvariantViolation { invariant: "identical-journals", detail: "revision 3 …" })`.
fn format_result(result: &str) -> String {
    let broken = result.strip_prefix("Err(InvariantViolation { invariant: \"").and_then(|rest| rest.strip_suffix("\" })"));
    match broken.and_then(|broken| broken.split_once("\", detail: \"")) {
        Some((invariant, detail)) => format!("{invariant} violated: {}", unescaped(detail)),
        None if result == "Ok(())" => "all invariants hold".to_owned(),
        None => result.to_owned(),
    }
}

/// Reverts the escapes of `Debug`, and replaces line breaks with spaces.
fn unescaped(debugged: &str) -> String {
    let mut characters = debugged.chars();
    let mut text = String::new();
    while let Some(character) = characters.next() {
        text.extend(match (character, character == '\\') {
            (_, true) => characters.next().map(|escaped| if matches!(escaped, 'n' | 't' | 'r') { ' ' } else { escaped }),
            (plain, false) => Some(plain),
        });
    }
    text
}

/// A fault in a trace, such as `FailingDisk { host: "a3", path: "/", operation: Sync } for 3685 ms`.
struct Fault<'l> {
    name: &'l str,
    fields: &'l str,
    lasts: Duration,
}

impl<'l> Fault<'l> {
    fn parse(text: &'l str) -> Option<Self> {
        let (kind, lasts) = text.strip_suffix(" ms")?.rsplit_once(" for ")?;
        let (name, fields) = kind.split_once(' ').unwrap_or((kind, ""));
        let fields = fields.trim_start_matches("{ ").trim_end_matches(" }");
        Some(Self { name, fields, lasts: Duration::from_millis(lasts.parse().ok()?) })
    }

    /// Returns one event for the beginning of the fault, and another for its end, unless all faults end before.
    fn events(
        &self,
        at: Duration,
        all_ended: Option<Duration>,
        column_map: &ColumnMap<'_>,
    ) -> impl Iterator<Item = Event> + use<> {
        let names: Vec<&str> = self.fields.split('"').skip(1).step_by(2).collect();
        let columns: BTreeSet<usize> = names.iter().filter_map(|name| column_map.column(name)).collect();
        let column = columns.first().copied().filter(|_| columns.len() == 1).unwrap_or(0);
        let fields = self.fields.replace('"', "");
        let (begins, ends_by_itself) = (if self.lasts.is_zero() { '●' } else { '▼' }, at + self.lasts);
        let shows_end = !self.lasts.is_zero() && all_ended.is_none_or(|all_ended| ends_by_itself < all_ended);
        let begin = Event::new(at, column, format!("{begins} {} {fields}", self.name).trim_end());
        let end = Event::new(ends_by_itself, column, format!("▲ {}", self.name));
        [begin].into_iter().chain(shows_end.then_some(end))
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let widths = self.widths();
        let names = ["fleet"].into_iter().chain(self.machines.iter().map(String::as_str));
        write_row(f, "seconds", &names.map(|name| vec![name.to_owned()]).collect::<Vec<_>>(), &widths)?;
        writeln!(
            f,
            "{}",
            repeat_n('─', TIME_WIDTH)
                .chain(widths.iter().flat_map(|width| ['┼'].into_iter().chain(repeat_n('─', *width))))
                .collect::<String>()
        )?;
        let mut shown = None;
        let mut rest = self.events.as_slice();
        while let Some(first) = rest.first() {
            let row = row_of(rest);
            let mut cells = vec![Vec::new(); widths.len()];
            for event in &rest[..row] {
                cells[event.column] = wrapped(&event.text, widths[event.column], event.lines_max);
            }
            let at = format!("{}.{:03}", first.at.as_secs(), first.at.subsec_millis());
            let is_shown = shown.as_ref() == Some(&at);
            write_row(f, if is_shown { "" } else { &at }, &cells, &widths)?;
            shown = Some(at);
            rest = &rest[row..];
        }
        Ok(())
    }
}

impl Timeline {
    /// The widths of the fleet column and of each machine column.
    fn widths(&self) -> Vec<usize> {
        let machines = self.machines.len();
        let room = TABLE_WIDTH.saturating_sub(TIME_WIDTH + 1 + machines);
        let machine =
            (room.saturating_sub(FLEET_WIDTH_MIN) / machines.max(1)).clamp(*MACHINE_WIDTH.start(), *MACHINE_WIDTH.end());
        let fleet = room.saturating_sub(machines * machine).max(*MACHINE_WIDTH.end());
        [fleet].into_iter().chain(repeat_n(machine, machines)).collect()
    }
}

/// The number of events in the first row: those at the same time, in ascending columns.
fn row_of(events: &[Event]) -> usize {
    let is_same_row = |pair: &&[Event]| pair[0].at == pair[1].at && pair[0].column < pair[1].column;
    events.windows(2).take_while(is_same_row).count() + 1
}

fn write_row(f: &mut fmt::Formatter<'_>, at: &str, cells: &[Vec<String>], widths: &[usize]) -> fmt::Result {
    for line in 0..cells.iter().map(Vec::len).max().unwrap_or_default() {
        let mut row = format!("{:>TIME_WIDTH$}", if line == 0 { at } else { "" });
        for (cell, width) in cells.iter().zip(widths) {
            row += &format!("│{:<width$}", cell.get(line).map_or("", String::as_str));
        }
        writeln!(f, "{}", row.trim_end())?;
    }
    Ok(())
}

/// Wraps a text, between words where possible. Truncates it after `lines_max` lines.
fn wrapped(text: &str, width: usize, lines_max: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    let length = |text: &str| text.chars().count();
    for word in text.split_whitespace() {
        let mut word: Vec<char> = word.chars().collect();
        while !word.is_empty() {
            let line = lines.last_mut().expect("there is one");
            let gap = usize::from(!line.is_empty());
            let room = width.saturating_sub(length(line) + gap);
            if word.len() <= room || line.is_empty() {
                line.extend(repeat_n(' ', gap).chain(word.drain(..word.len().min(width))));
            } else {
                lines.push(String::new());
            }
        }
    }
    if lines.len() > lines_max {
        lines.truncate(lines_max);
        let last = lines.last_mut().expect("some are left");
        *last = last.chars().take(width - 1).chain(['…']).collect();
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::invariants::InvariantViolation;

    #[test]
    fn text_wraps_between_words_and_within_long_ones() {
        assert_eq!(wrapped("storage-3 starts", 9, LINES_MAX), ["storage-3", "starts"]);
        assert_eq!(wrapped("a whole sentence", 8, LINES_MAX), ["a whole", "sentence"]);
        assert_eq!(wrapped("/srv/storage-3/disk-1 is full", 10, LINES_MAX), ["/srv/stora", "ge-3/disk-", "1 is full"]);
        assert_eq!(wrapped("one two three four five six", 5, LINES_MAX), ["one", "two", "three", "four…"]);
    }

    #[test]
    fn result_is_shown_in_full() {
        assert_eq!(format_result("Ok(())"), "all invariants hold");
        let broken: Result<(), InvariantViolation> =
            Err(InvariantViolation::new("identical-journals", "it is \"this\"\nand \\ that"));
        let words = "identical-journals violated: it is \"this\" and \\ that";
        assert_eq!(format_result(&format!("{broken:?}")), words);
        let long: Result<(), InvariantViolation> =
            Err(InvariantViolation::new("identical-journals", "word ".repeat(200) + "end"));
        let text = Timeline::of(&format!("1.000000 world result {long:?}\n")).to_string();
        assert!(text.trim_end().ends_with("end"), "{text}");
    }

    #[test]
    fn text_that_is_not_a_trace_has_no_events() {
        assert!(Timeline::of("{\n  \"version\": 1\n}\n").is_empty());
    }

    #[test]
    fn fault_is_shown_at_its_machine_until_all_faults_end() {
        let text = Timeline::of(
            "1.000000 host a1 authority-1 starts\n\
             2.000000 host a2 authority-2 starts\n\
             3.000000 fault Kill { process: \"authority-2\" } for 500 ms\n\
             4.000000 fault Partition { hosts: {\"a1\", \"a2\"} } for 9000 ms\n\
             5.000000 fault Reset { one: \"a1\", other: \"a2\" } for 0 ms\n\
             6.000000 fault all faults ended\n",
        );
        let events: Vec<_> = text.events.iter().skip(2).map(|event| (event.at.as_millis(), event.column, &*event.text)).collect();
        assert_eq!(
            events,
            [
                (3_000, 2, "▼ Kill process: authority-2"),
                (3_500, 2, "▲ Kill"),
                (4_000, 0, "▼ Partition hosts: {a1, a2}"),
                (5_000, 0, "● Reset one: a1, other: a2"),
                (6_000, 0, "all faults ended"),
            ]
        );
    }
}
