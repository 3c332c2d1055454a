//! Markdown tables, and the parts of a document that hold the figures.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};

/// Milliseconds with two decimals.
pub fn milliseconds(duration: Duration) -> String {
    format!("{:.2}", duration.as_secs_f64() * 1e3)
}

/// Seconds with two decimals.
pub fn seconds(duration: Duration) -> String {
    format!("{:.2}", duration.as_secs_f64())
}

/// Whole mebibytes.
pub fn mebibytes(bytes: u64) -> String {
    format!("{:.0}", bytes as f64 / f64::from(1 << 20))
}

/// A Markdown table that is also readable as text: numbers are right-aligned.
pub fn table(header: &[&str], rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([header[column].chars().count()]).max().unwrap_or_default()
    };
    let widths: Vec<_> = (0..header.len()).map(width).collect();
    let is_text = |column: usize| rows.iter().any(|row| row[column].starts_with(char::is_alphabetic));
    let line = |cells: Vec<String>| format!("| {} |\n", cells.join(" | "));
    let padded = |column: usize, cell: &str| match is_text(column) {
        true => format!("{cell:<width$}", width = widths[column]),
        false => format!("{cell:>width$}", width = widths[column]),
    };
    let rule = |column: usize| match is_text(column) {
        true => "-".repeat(widths[column]),
        false => format!("{}:", "-".repeat(widths[column] - 1)),
    };
    let mut text = line(header.iter().enumerate().map(|(column, cell)| padded(column, cell)).collect());
    text += &line((0..header.len()).map(rule).collect());
    for row in rows {
        text += &line(row.iter().enumerate().map(|(column, cell)| padded(column, cell)).collect());
    }
    text
}

/// Replaces the text between the lines `<!-- PART: begin -->` and `<!-- PART: end -->` of a document.
pub fn write_between_markers(document: &Path, part: &str, figures: &str) -> Result<()> {
    let text = fs::read_to_string(document).with_context(|| format!("cannot read {}", document.display()))?;
    let replaced = replace_between_markers(&text, part, figures).with_context(|| {
        let [begin, end] = markers(part);
        format!("{} does not have the lines `{begin}` and `{end}`", document.display())
    })?;
    fs::write(document, replaced).with_context(|| format!("cannot write {}", document.display()))
}

fn markers(part: &str) -> [String; 2] {
    ["begin", "end"].map(|side| format!("<!-- {part}: {side} -->"))
}

fn replace_between_markers(text: &str, part: &str, figures: &str) -> Option<String> {
    let [begin, end] = markers(part);
    let (before, rest) = text.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some(format!("{before}{begin}\n\n{}\n\n{end}{after}", figures.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_is_replaced() {
        let [begin, end] = markers("figures");
        let other = markers("restic figures").join("\nkept\n");
        let replaced = replace_between_markers(&format!("{other}\n{begin}\nold\n{end}\nafter\n"), "figures", "new\n").unwrap();
        assert_eq!(replaced, format!("{other}\n{begin}\n\nnew\n\n{end}\nafter\n"));
        assert_eq!(replace_between_markers(&replaced, "figures", "new\n").as_ref(), Some(&replaced));
        assert_eq!(replace_between_markers("nothing", "figures", "new"), None);
    }
}
