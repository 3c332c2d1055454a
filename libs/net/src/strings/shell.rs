//! Words of commands that can be copied into a shell.

use std::path::Path;

/// A word for a shell, in quotes if it needs them.
pub fn quoted(word: &str) -> String {
    let is_plain = |character: char| character.is_alphanumeric() || matches!(character, '-' | '_' | '.' | '@' | '/' | ':' | ',');
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// A path for a shell, in quotes if it needs them.
pub fn quoted_path(path: &Path) -> String {
    quoted(&path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_with_special_characters_are_quoted() {
        for plain in ["4.3.5", "id:6", "/srv/demo/token", "http://127.0.0.1:4285,http://127.0.0.1:5285"] {
            assert_eq!(quoted(plain), plain);
        }
        let special = [("", "''"), ("my demo", "'my demo'"), ("it's", r"'it'\''s'"), ("~/demo", "'~/demo'"), ("a=b", "'a=b'")];
        for (word, expected) in special {
            assert_eq!(quoted(word), expected);
        }
        assert_eq!(quoted_path(Path::new("/tmp/my demo/token")), "'/tmp/my demo/token'");
    }
}
