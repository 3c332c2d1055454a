//! The usual textual forms of bytes: hex, base64, and the list that `Debug` prints.

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, STANDARD_NO_PAD, URL_SAFE_NO_PAD};

/// Returns the raw bytes and their textual forms. Each form also occurs unchanged if the bytes are part of a longer sequence.
pub fn of(bytes: &[u8]) -> Vec<Vec<u8>> {
    let listed = format!("{bytes:?}");
    let mut forms = vec![
        bytes.to_vec(),
        hex(bytes, |byte| format!("{byte:02x}")),
        hex(bytes, |byte| format!("{byte:02X}")),
        // Without the brackets, because the bytes may be part of a longer list.
        listed.trim_matches(['[', ']']).as_bytes().to_vec(),
    ];
    for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
        forms.extend((0..3).map(|before| base64_behind(before, bytes, &alphabet)));
    }
    forms
}

fn hex(bytes: &[u8], written: impl Fn(&u8) -> String) -> Vec<u8> {
    bytes.iter().map(written).collect::<String>().into_bytes()
}

/// Returns the base64 characters that depend only on `bytes`, if `before` other bytes precede them within a group of three.
fn base64_behind(before: usize, bytes: &[u8], alphabet: &GeneralPurpose) -> Vec<u8> {
    let written = alphabet.encode([&[0; 3][..before], bytes].concat());
    let (first, behind_last) = ((8 * before).div_ceil(6), 8 * (before + bytes.len()) / 6);
    written.as_bytes()[first..behind_last].to_vec()
}

#[cfg(test)]
mod tests {
    use base64::engine::general_purpose::{STANDARD, URL_SAFE};

    use super::*;

    /// Bytes whose base64 differs between the alphabets.
    const BYTES: [u8; 32] = [
        0xfb, 0xff, 0xbf, 9, 18, 27, 36, 45, 54, 63, 72, 81, 90, 99, 108, 117, 126, 135, 144, 153, 162, 171, 180, 189, 198, 207,
        216, 225, 234, 243, 0xfb, 0xff,
    ];

    #[test]
    fn each_form_is_found_at_any_offset() {
        let forms = of(&BYTES);
        assert_eq!(forms[0], BYTES);
        assert!(forms.iter().all(|form| form.len() >= BYTES.len()));
        for (before, behind) in [(0, 0), (1, 4), (2, 3), (3, 1), (4, 2), (5, 5)] {
            let around = [&[0xa7; 5][..before], &BYTES, &[0x5c; 5][..behind]].concat();
            let lower: String = around.iter().map(|byte| format!("{byte:02x}")).collect();
            let texts = [lower.to_uppercase(), lower, format!("{around:?}"), STANDARD.encode(&around), URL_SAFE.encode(&around)];
            for text in texts {
                let occurs = |form: &Vec<u8>| text.as_bytes().windows(form.len()).any(|part| part == form);
                assert_eq!(forms.iter().filter(|form| occurs(form)).count(), 1, "{before} bytes before: {text}");
            }
        }
    }
}
