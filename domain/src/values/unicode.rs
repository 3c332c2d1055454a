//! The characters that names and texts may contain, and the comparison of names, from the second feature level on.
//!
//! The Unicode tables are part of the feature level, because every replica must always compute the same keys. They are those of
//! Unicode 18.0, from libraries with pinned versions. A newer Unicode version needs a new feature level and must be added
//! beside this one, as described in `docs/decisions/dependencies.md`.

use unicase::UniCase;
use unicode_normalization::UnicodeNormalization;
use unicode_properties::{GeneralCategory, UnicodeGeneralCategory};

use crate::rejection::FieldFault;

/// The key by which names are compared: canonically normalized and case-folded, without invisible characters, and with plain
/// spaces. Texts that look the same except for case have the same key.
pub fn comparison_key(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let visible = text.chars().filter(|character| !is_invisible(*character));
    let decomposed: String = visible.map(|character| if is_blank(character) { ' ' } else { character }).nfd().collect();
    UniCase::unicode(decomposed).to_folded_case().nfc().collect()
}

/// The text with composed characters (Unicode normalization form C). Keyboards and systems encode accents in different ways, and
/// a password must match whatever the encoding.
pub fn composed(text: &str) -> String {
    text.nfc().collect()
}

/// Returns the first invalid character of a name.
pub(crate) fn fault_in_name(text: &str) -> Option<FieldFault> {
    let mut previous = None;
    text.chars().find_map(|character| {
        let before = previous.replace(character);
        let code_point = u32::from(character);
        match character {
            ' '..='~' => None,
            JOINER | NON_JOINER if before.is_some_and(is_of_joining_script) => None,
            EMOJI_STYLE if before.is_some_and(is_symbol) => None,
            JOINER if before.is_some_and(|before| before == EMOJI_STYLE || is_symbol(before)) => None,
            _ if changes_direction(character) || is_direction_mark(character) => {
                Some(FieldFault::DirectionCharacter { code_point })
            }
            _ if is_invisible(character) => Some(FieldFault::InvisibleCharacter { code_point }),
            _ => match character.general_category() {
                GeneralCategory::Format | GeneralCategory::LineSeparator | GeneralCategory::ParagraphSeparator => {
                    Some(FieldFault::InvisibleCharacter { code_point })
                }
                // A later version of Unicode may define it and give it a case folding.
                GeneralCategory::Unassigned => Some(FieldFault::UnassignedCharacter { code_point }),
                _ => None,
            },
        }
    })
}

/// Returns the first invalid character of a longer text. Direction marks are valid: Arabic and Hebrew texts need them next to
/// numbers and punctuation, and they do not reorder other letters.
pub(crate) fn fault_in_text(text: &str) -> Option<FieldFault> {
    if text.is_ascii() {
        return None;
    }
    let found = text.chars().find(|character| changes_direction(*character));
    found.map(|character| FieldFault::DirectionCharacter { code_point: character.into() })
}

/// Whitespace that is not a control character. It is listed here because Unicode's list may change, and replicas must agree.
pub(crate) const fn is_blank(character: char) -> bool {
    matches!(
        character,
        ' ' | '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{2028}' | '\u{2029}' | '\u{202f}' | '\u{205f}' | '\u{3000}'
    )
}

const NON_JOINER: char = '\u{200c}';
const JOINER: char = '\u{200d}';
/// Selects the coloured form of the preceding symbol. Phone keyboards add it to many emoji, and the joiner between the parts of
/// others.
const EMOJI_STYLE: char = '\u{fe0f}';

/// Whether the character can be part of an emoji.
fn is_symbol(character: char) -> bool {
    let category = character.general_category();
    !character.is_ascii()
        && matches!(category, GeneralCategory::OtherSymbol | GeneralCategory::MathSymbol | GeneralCategory::ModifierSymbol)
}

/// Embeddings, overrides and isolates, which change the direction of the following text.
const fn changes_direction(character: char) -> bool {
    matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Direction marks without a glyph.
const fn is_direction_mark(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}')
}

/// The default-ignorable characters of Unicode, and the empty Braille pattern.
const fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\u{ad}'
            | '\u{34f}'
            | '\u{61c}'
            | '\u{115f}'..='\u{1160}'
            | '\u{17b4}'..='\u{17b5}'
            | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{2800}'
            | '\u{3164}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
            | '\u{ffa0}'
            | '\u{fff0}'..='\u{fff8}'
            | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}'
            | '\u{e0000}'..='\u{e0fff}'
    )
}

/// The blocks of the scripts that need U+200C and U+200D: the Arabic and Syriac family, those of India and South-East Asia, and
/// Mongolian. After their letters these characters change how a word is written, and are valid. Elsewhere they are invisible.
/// The comparison of names ignores them, so that no two names differ only in them.
const fn is_of_joining_script(character: char) -> bool {
    matches!(
        character,
        '\u{600}'..='\u{dff}'
            | '\u{1000}'..='\u{109f}'
            | '\u{1780}'..='\u{18af}'
            | '\u{1a20}'..='\u{1aaf}'
            | '\u{1b00}'..='\u{1c4f}'
            | '\u{a800}'..='\u{a8ff}'
            | '\u{a980}'..='\u{a9df}'
            | '\u{fb50}'..='\u{fdff}'
            | '\u{fe70}'..='\u{fefc}'
            | '\u{11000}'..='\u{11fff}'
            | '\u{1e900}'..='\u{1e95f}'
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Hash;

    /// The tables are part of the second feature level. If this test fails, a library has changed: restore the former version,
    /// and add the new one beside it for a new level.
    #[test]
    fn unicode_tables_match_the_second_level() {
        assert_eq!(unicode_normalization::UNICODE_VERSION, (18, 0, 0));
        assert_eq!(unicode_properties::UNICODE_VERSION, (18, 0, 0));
        let mut hasher = blake3::Hasher::new();
        for character in '\0'..=char::MAX {
            let text = character.to_string();
            // Not the key's `Debug` form: what that escapes changes with the compiler.
            hasher.update(format!("{} {:?}\n", comparison_key(&text), fault_in_name(&text)).as_bytes());
            // With a combining mark, to cover composition and the order of marks.
            hasher.update(comparison_key(&format!("A\u{323}{text}\u{301}")).as_bytes());
        }
        let hash = Hash(*hasher.finalize().as_bytes()).to_string();
        assert_eq!(hash, "02f5f280d99f9871ccf830b0481d8193381fa6fe77dcf1f848d3ef971daa89e6");
    }

    #[test]
    fn names_that_look_alike_have_the_same_key() {
        for (one, other) in [
            ("Zürich", "Zu\u{308}rich"),
            ("Zürich", "ZÜRICH"),
            ("Straße", "STRASSE"),
            ("Ångström", "A\u{30a}ngstro\u{308}m"),
            ("\u{212b}ngström", "ångström"),
            ("Porto", "Por\u{200b}to"),
            ("Porto", "\u{feff}Porto"),
            ("New York", "New\u{a0}York"),
            ("ΟΔΟΣ", "οδος"),
            ("a\u{323}\u{307}", "a\u{307}\u{323}"),
        ] {
            assert_eq!(comparison_key(one), comparison_key(other), "{one:?} and {other:?}");
        }
        assert_ne!(comparison_key("Zürich"), comparison_key("Zurich"));
        assert_ne!(comparison_key("Malmö"), comparison_key("Malmø"));
    }

    #[test]
    fn comparison_key_is_idempotent() {
        // Characters in higher planes have no case and no decomposition.
        for character in '\0'..='\u{2ffff}' {
            let key = comparison_key(&format!("{character}\u{345}\u{301}x"));
            assert_eq!(comparison_key(&key), key, "U+{:04X}", u32::from(character));
        }
    }

    #[test]
    fn names_reject_invisible_characters() {
        for character in
            ['\u{200b}', '\u{ad}', '\u{feff}', '\u{2060}', '\u{34f}', '\u{3164}', '\u{fe0f}', '\u{e0041}', '\u{2028}']
        {
            let code_point = character.into();
            assert_eq!(fault_in_name(&format!("Por{character}to")), Some(FieldFault::InvisibleCharacter { code_point }));
        }
        for character in ['\u{61c}', '\u{200e}', '\u{200f}', '\u{202e}', '\u{2066}'] {
            let code_point = character.into();
            assert_eq!(fault_in_name(&format!("Por{character}to")), Some(FieldFault::DirectionCharacter { code_point }));
        }
        assert_eq!(fault_in_name("Porto \u{378}"), Some(FieldFault::UnassignedCharacter { code_point: 0x378 }));
        for name in ["Zürich", "Zu\u{308}rich", "東京", "القاهرة", "תל אביב", "Łódź 2", "🏢 Porto"] {
            assert_eq!(fault_in_name(name), None, "{name}");
        }
    }

    #[test]
    fn joiners_are_valid_only_in_scripts_that_need_them() {
        // Persian "nimfasele", Sinhala "Sri".
        for name in ["نیم\u{200c}فاصله", "ශ්\u{200d}රී"] {
            assert_eq!(fault_in_name(name), None, "{name}");
            assert_eq!(comparison_key(name), comparison_key(&name.replace(['\u{200c}', '\u{200d}'], "")));
        }
        for name in ["Por\u{200c}to", "\u{200d}Porto", "م\u{200c}\u{200c}"] {
            assert!(matches!(fault_in_name(name), Some(FieldFault::InvisibleCharacter { .. })), "{name:?}");
        }
    }

    #[test]
    fn names_accept_emoji_of_phone_keyboards() {
        for name in ["☁\u{fe0f} Backup", "👩🏽\u{200d}💻 Ada", "❤\u{fe0f}\u{200d}🔥"] {
            assert_eq!(fault_in_name(name), None, "{name}");
        }
        assert_eq!(comparison_key("☁\u{fe0f} Backup"), comparison_key("☁ backup"));
        for name in ["a\u{fe0f}", "\u{fe0f}", "☁\u{fe0f}\u{fe0f}", "☁\u{200d}\u{200d}"] {
            assert!(matches!(fault_in_name(name), Some(FieldFault::InvisibleCharacter { .. })), "{name:?}");
        }
    }

    #[test]
    fn texts_reject_characters_that_change_direction() {
        assert_eq!(fault_in_text("a \u{202e}b"), Some(FieldFault::DirectionCharacter { code_point: 0x202e }));
        assert_eq!(fault_in_text("שלום\u{200f} 5\u{200b}\u{ad}"), None);
    }
}
