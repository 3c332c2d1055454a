//! Random values to write, so that neither compression nor deduplication makes writes cheaper.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::system::{OBJECTS, VALUE_BYTES};

/// A sequence of random objects and values. The sequences of a run differ from each other, and are the same in every run.
pub struct Values {
    state: u64,
}

impl Values {
    /// Creates the next sequence.
    pub fn new() -> Self {
        static SEQUENCES: AtomicU64 = AtomicU64::new(0);
        let sequence = SEQUENCES.fetch_add(1, Ordering::Relaxed);
        Self { state: sequence << 40 }
    }

    /// A random object.
    pub fn object(&mut self) -> usize {
        (self.draw() % OBJECTS as u64) as usize
    }

    /// [`VALUE_BYTES`] letters, digits, dashes and underscores, with six random bits each.
    pub fn value(&mut self) -> String {
        const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        const CHARACTERS_PER_DRAW: usize = 10;
        let mut value = String::with_capacity(VALUE_BYTES);
        while value.len() < VALUE_BYTES {
            let mut bits = self.draw();
            for _ in 0..CHARACTERS_PER_DRAW.min(VALUE_BYTES - value.len()) {
                value.push(char::from(ALPHABET[(bits & 63) as usize]));
                bits >>= 6;
            }
        }
        value
    }

    /// SplitMix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014).
    fn draw(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn values_have_the_right_size_and_are_unique() {
        let mut sequences = [Values::new(), Values::new()];
        let mut unique = BTreeSet::new();
        for sequence in &mut sequences {
            for _ in 0..500 {
                let value = sequence.value();
                assert_eq!(value.len(), VALUE_BYTES);
                assert!(unique.insert(value));
            }
        }
    }

    #[test]
    fn objects_cover_their_range() {
        let mut values = Values::new();
        let unique: BTreeSet<_> = (0..20 * OBJECTS).map(|_| values.object()).collect();
        assert_eq!((unique.first(), unique.last(), unique.len()), (Some(&0), Some(&(OBJECTS - 1)), OBJECTS));
    }
}
