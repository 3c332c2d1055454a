//! Counts and sentences, for the texts of the API, the command line and the console.

use crate::numbers::with_separators;

/// A number with a noun whose plural ends in `s`, for example `1200 servers`.
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", plural_ending(number))
}

/// Like [`counted`], with thousands separators: `1,200 servers`.
pub fn counted_with_separators(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", with_separators(number), plural_ending(number))
}

const fn plural_ending(number: u64) -> &'static str {
    if number == 1 { "" } else { "s" }
}

/// A clause that starts with a capital letter.
pub fn with_capital(clause: &str) -> String {
    let mut characters = clause.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// A clause as a sentence, with a capital letter and a full stop. An empty clause stays empty.
pub fn sentence(clause: &str) -> String {
    if clause.is_empty() { String::new() } else { with_capital(clause) + "." }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([0, 1, 1_200].map(|number| counted(number, "day")), ["0 days", "1 day", "1200 days"]);
        assert_eq!([1, 1_200].map(|number| counted_with_separators(number, "day")), ["1 day", "1,200 days"]);
    }

    #[test]
    fn sentence_has_a_capital_and_a_full_stop() {
        assert_eq!(["the store_point is full", "é", ""].map(sentence), ["The store_point is full.", "É.", ""]);
    }
}
