//! Cells of CSV files (RFC 4180).

use bursar_domain::text::escape_control_in_lines;

/// Quotes a value. Spreadsheets evaluate a cell that starts like a formula, even in quotes, so an apostrophe makes it text.
pub fn cell(value: &str) -> String {
    let value = escape_control_in_lines(value);
    let is_formula = value.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, value.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_stay_text() {
        for formula in ["=1+1", "+1", "-1", "@SUM(A1)", " =1", "\t=1", "\n=1", "＝1"] {
            assert_eq!(cell(formula), format!("\"'{formula}\""));
        }
        assert_eq!(cell("a=1"), "\"a=1\"");
    }

    #[test]
    fn separators_and_quotes_stay_in_their_cell() {
        assert_eq!(cell("a \"b\",\nc"), "\"a \"\"b\"\",\nc\"");
        assert!(!cell("\u{1b}[2J").contains('\u{1b}'));
    }
}
