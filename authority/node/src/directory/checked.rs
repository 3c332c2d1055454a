//! File contents with a BLAKE3 hash before them, which detects any flipped bit.
//!
//! ```text
//! hash, 64 hexadecimal digits, newline | contents
//! ```

use bursar_domain::Hash;
use zeroize::Zeroizing;

/// Prepends the hash.
pub(super) fn with_hash(contents: &[u8]) -> Zeroizing<Vec<u8>> {
    Zeroizing::new([head(contents).as_bytes(), contents].concat())
}

/// Returns the contents without the hash that [`with_hash`] added; `None` if they are damaged.
pub(super) fn checked(bytes: &[u8]) -> Option<&[u8]> {
    let head_bytes = head(&[]).len();
    let (found, contents) = bytes.split_at_checked(head_bytes)?;
    (found == head(contents).as_bytes()).then_some(contents)
}

fn head(contents: &[u8]) -> String {
    format!("{}\n", Hash::of(contents))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flipped_bits_and_truncation_are_detected() {
        let whole = with_hash(b"contents");
        assert_eq!(checked(&whole), Some(&b"contents"[..]));
        for bit in 0..whole.len() * 8 {
            let mut flipped = whole.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(checked(&flipped), None, "bit {bit}");
        }
        for length in 0..whole.len() {
            assert_eq!(checked(&whole[..length]), None, "{length} bytes");
        }
    }
}
