//! Tables and JSON.

use std::fmt::Write;

use bursar_domain::{
    Timestamp,
    text::{escape_control, escape_control_in_lines, is_terminal_control},
};
use bursar_wire::{page::Warning, times, wording::counted};
use comfy_table::{Cell, Table, presets::NOTHING};
use serde::Serialize;

/// A table without borders, so that its columns can be cut and searched.
pub(crate) fn table<R: IntoIterator<Item = Vec<String>>>(heading: &[&str], rows: R) -> String {
    let mut table = bare();
    table.set_header(heading.iter().map(|word| Cell::new(word.to_uppercase())));
    for row in rows {
        table.add_row(row.iter().map(|cell| escape_control(cell)));
    }
    finished(table)
}

/// A table fitted to a width.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fitted {
    pub text: String,
    /// The headings of the omitted columns.
    pub omitted: Vec<&'static str>,
}

impl Fitted {
    /// A notice about omitted columns.
    pub fn notice(&self) -> Option<String> {
        (!self.omitted.is_empty()).then(|| format!("not shown: {}; --wide shows all columns", self.omitted.join(", ")))
    }
}

/// A table of at most `width` characters, if there is a limit. Omits columns in the order of `spare` until the table fits. If
/// that is not enough, shortens the widest cells, but never those of an identifying column.
pub(crate) fn fitted_table(
    heading: &[&'static str],
    mut rows: Vec<Vec<String>>,
    width: Option<usize>,
    spare: &[&'static str],
) -> Fitted {
    let mut heading = heading.to_vec();
    let mut omitted = Vec::new();
    for cell in rows.iter_mut().flatten() {
        // Escape before measuring: escaped characters are longer.
        *cell = escape_control(cell).into_owned();
    }
    if let Some(width) = width {
        for column in spare {
            if table_width(&column_widths(&heading, &rows)) <= width {
                break;
            }
            let Some(at) = heading.iter().position(|name| name == column) else { continue };
            omitted.push(heading.remove(at));
            rows.iter_mut().filter(|row| at < row.len()).for_each(|row| drop(row.remove(at)));
        }
        shorten(&heading, &mut rows, width);
    }
    Fitted { text: table(&heading, rows), omitted }
}

/// Columns whose times people read as ages. Others can be arguments of commands.
const AGES: [&str; 4] = ["last backup", "last seen", "last used", "since"];

pub(crate) fn replace_times_by_ages(heading: &[&str], rows: &mut [Vec<String>], now: Timestamp) {
    for row in rows {
        for (cell, _) in row.iter_mut().zip(heading).filter(|(_, column)| AGES.contains(column)) {
            if let Ok(time) = times::timestamp("", cell) {
                *cell = times::relative(time, now);
            }
        }
    }
}

/// Columns whose cells are used as arguments of other commands.
const IDENTIFYING: [&str; 8] = ["id", "cursor", "object", "name", "version", "api address", "primary address", "path"];
/// The minimum length of a shortened cell.
const SHORTENED_MIN: usize = 12;
/// The number of blanks between two columns.
const GAP: usize = 2;

/// Shortens the cells of the widest non-identifying columns until the table fits or nothing is left to shorten.
fn shorten(heading: &[&str], rows: &mut [Vec<String>], width: usize) {
    loop {
        let widths = column_widths(heading, rows);
        let excess = table_width(&widths).saturating_sub(width);
        let least = |column: usize| SHORTENED_MIN.max(heading[column].chars().count());
        let can_shrink = |column: &usize| !IDENTIFYING.contains(&heading[*column]) && widths[*column] > least(*column);
        let Some(widest) = (0..heading.len()).filter(can_shrink).max_by_key(|column| widths[*column]).filter(|_| excess > 0)
        else {
            return;
        };
        let left = widths[widest].saturating_sub(excess).max(least(widest));
        for cell in rows.iter_mut().filter_map(|row| row.get_mut(widest)).filter(|cell| cell.chars().count() > left) {
            *cell = cell.chars().take(left - 1).collect::<String>().trim_end().to_owned() + "…";
        }
    }
}

fn column_widths(heading: &[&str], rows: &[Vec<String>]) -> Vec<usize> {
    let cells = |column: usize| rows.iter().filter_map(move |row| row.get(column)).map(|cell| cell.chars().count());
    heading.iter().enumerate().map(|(column, name)| cells(column).chain([name.chars().count()]).max().unwrap_or(0)).collect()
}

fn table_width(columns: &[usize]) -> usize {
    columns.iter().sum::<usize>() + GAP * columns.len().saturating_sub(1)
}

/// The number of rows that a text takes on a terminal of this width, which wraps longer lines.
pub(crate) fn terminal_rows(text: &str, width: Option<usize>) -> usize {
    text.lines().map(|line| rows_of_line(line, width)).sum()
}

/// The first lines of a text that fit into `rows_max` rows of a terminal, and the number of the others.
pub(crate) fn first_rows(text: &str, width: Option<usize>, rows_max: usize) -> String {
    if terminal_rows(text, width) <= rows_max {
        return text.to_owned();
    }
    let (mut first, mut others) = (String::new(), text.lines().count() as u64);
    // The last row is for the number of the other lines.
    let mut rows = 1;
    for line in text.lines() {
        rows += rows_of_line(line, width);
        if rows > rows_max {
            break;
        }
        first.push_str(line);
        first.push('\n');
        others -= 1;
    }
    format!("{first}… and {}", counted(others, "more line"))
}

fn rows_of_line(line: &str, width: Option<usize>) -> usize {
    let Some(width) = width else { return 1 };
    // Colour codes start with an escape character and end with an m.
    let visible = line.split('\x1b').enumerate().map(|(index, part)| match part.split_once('m') {
        Some((_code, text)) if index > 0 => text.chars().count(),
        _ => part.chars().count(),
    });
    visible.sum::<usize>().div_ceil(width).max(1)
}

/// Name and value pairs, one per line.
pub(crate) fn details<N: Into<String>>(pairs: impl IntoIterator<Item = (N, String)>) -> String {
    let mut table = bare();
    for (name, value) in pairs {
        table.add_row([name.into(), escape_control_in_lines(&value).into_owned()]);
    }
    finished(table)
}

/// Formats problems with their remedies, indented. Consecutive problems with the same remedy share it.
pub(crate) fn problems(problems: impl IntoIterator<Item = (String, Option<String>)>) -> String {
    let problems: Vec<_> = problems.into_iter().collect();
    let mut text = String::new();
    for group in problems.chunk_by(|(_, one), (_, next)| one == next) {
        for (problem, _) in group {
            text.push_str("\n  ");
            text.push_str(problem);
        }
        if let (_, Some(remedy)) = &group[0] {
            text.push_str("\n    ");
            text.push_str(remedy);
        }
    }
    text
}

/// Formats warnings, one per line.
pub(crate) fn warnings(warnings: &[Warning]) -> Vec<String> {
    warnings.iter().map(|Warning { code, detail }| format!("warning: {detail} ({code})")).collect()
}

/// Pretty-printed JSON.
pub(crate) fn json(value: &impl Serialize) -> String {
    with_escapes(&serde_json::to_string_pretty(value).expect(SERIALISES))
}

/// JSON on a single line.
pub(crate) fn json_line(value: &impl Serialize) -> String {
    with_escapes(&serde_json::to_string(value).expect(SERIALISES))
}

const SERIALISES: &str = "answers have text keys and finite numbers";

/// Escapes characters that act on a terminal and that JSON allows unescaped. They occur only within strings.
fn with_escapes(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for character in json.chars() {
        if character != '\n' && is_terminal_control(character) {
            write!(escaped, "\\u{:04x}", u32::from(character)).expect("writing to a String cannot fail");
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// The cell text of an unknown value.
pub(crate) const UNKNOWN: &str = "?";

pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats an age in milliseconds with a suitable unit.
pub(crate) fn ago(span_ms: u64) -> String {
    match span_ms {
        0..1_000 => format!("{span_ms} ms ago"),
        1_000..120_000 => format!("{} s ago", span_ms / 1_000),
        120_000..7_200_000 => format!("{} min ago", span_ms / 60_000),
        _ => format!("{} h ago", span_ms / 3_600_000),
    }
}

fn bare() -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING);
    table
}

fn finished(mut table: Table) -> String {
    for column in table.column_iter_mut() {
        column.set_padding((0, GAP as u16));
    }
    table.trim_fmt()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> Vec<Vec<String>> {
        let row = |id: &str, reason: &str| [id, "ark", reason, "10.0.0.1"].map(str::to_owned).to_vec();
        vec![row("123456", "its directory is missing"), row("7", "-")]
    }

    const HEADING: [&str; 4] = ["id", "name", "reason", "host"];

    #[test]
    fn narrow_table_leaves_out_spare_columns_first() {
        let wide = fitted_table(&HEADING, rows(), None, &["host"]);
        assert_eq!((wide.text.lines().count(), &wide.omitted, wide.notice()), (3, &vec![], None));
        assert_eq!(fitted_table(&HEADING, rows(), Some(48), &["host"]), wide, "it fits exactly");
        let narrow = fitted_table(&HEADING, rows(), Some(47), &["host", "name"]);
        assert!(narrow.text.starts_with("ID      NAME  REASON\n123456  ark   its directory is missing\n"), "{}", narrow.text);
        assert_eq!(narrow.notice().as_deref(), Some("not shown: host; --wide shows all columns"));
    }

    #[test]
    fn narrow_table_shortens_text_and_never_an_id() {
        let narrow = fitted_table(&HEADING, rows(), Some(30), &["host"]);
        assert!(narrow.text.contains("\n123456  ark   its directory i…\n"), "{}", narrow.text);
        let least = fitted_table(&HEADING, rows(), Some(1), &["host"]);
        assert!(least.text.contains("\n123456  ark   its directo…\n"), "{}", least.text);
    }

    #[test]
    fn text_is_cut_to_the_rows_of_a_terminal() {
        let text = "phase installing\n\n\x1b[32msound\x1b[0m\nlast";
        assert_eq!([None, Some(8), Some(5)].map(|width| terminal_rows(text, width)), [4, 5, 7]);
        assert_eq!(first_rows(text, Some(8), 5), text);
        assert_eq!(first_rows(text, Some(8), 4), "phase installing\n\n… and 2 more lines");
        assert_eq!(first_rows(text, None, 1), "… and 4 more lines");
    }

    #[test]
    fn json_reads_back_and_does_not_act_on_terminals() {
        let text = "a\u{9b}31m \u{202e}b\n\u{7f}é";
        let shown = json(&[text]);
        assert_eq!(shown, "[\n  \"a\\u009b31m \\u202eb\\n\\u007fé\"\n]");
        assert_eq!(serde_json::from_str::<Vec<String>>(&shown).unwrap(), [text]);
    }

    #[test]
    fn only_columns_of_ages_lose_their_exact_times() {
        let time = "1970-01-01T00:00:00.000Z";
        let mut rows = [[time, time, "never"].map(str::to_owned).to_vec()];
        replace_times_by_ages(&["time", "last backup", "last seen"], &mut rows, Timestamp(3 * 3_600_000));
        assert_eq!(rows[0], [time, "3 h ago", "never"]);
    }

    #[test]
    fn age_is_shown_in_a_suitable_unit() {
        let short = [(0, "0 ms ago"), (999, "999 ms ago"), (1_000, "1 s ago"), (119_999, "119 s ago")];
        let long = [(120_000, "2 min ago"), (7_199_999, "119 min ago"), (7_200_000, "2 h ago")];
        for (milliseconds, expected) in short.into_iter().chain(long) {
            assert_eq!(ago(milliseconds), expected);
        }
    }
}
