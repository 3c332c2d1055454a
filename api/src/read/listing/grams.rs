//! An n-gram index that narrows a search to the blocks of keys that can match.
//!
//! Each sequence of one to three bytes in a key is hashed to a bucket. A bucket is a bitmap of the blocks that contain one of its
//! sequences, and a search intersects the buckets of its value. Unlike posting lists, this is built in one pass and takes 64 bytes
//! for each key, whatever its length.

use std::ops::Range;

use bursar_wire::query::Filter;

/// The number of consecutive keys that share a bit.
const BLOCK_KEYS: usize = 8;
const WORD_BLOCKS: usize = u64::BITS as usize;
const WORD_KEYS: usize = WORD_BLOCKS * BLOCK_KEYS;
const BUCKET_BITS: u32 = 12;

pub(super) struct Grams {
    /// The length of one bitmap.
    words: usize,
    /// The bitmaps of all buckets, one after the other.
    bitmaps: Vec<u64>,
}

impl Grams {
    pub(super) fn of<'k>(keys: impl ExactSizeIterator<Item = &'k str>) -> Self {
        let words = keys.len().div_ceil(WORD_KEYS);
        let mut bitmaps = vec![0_u64; words << BUCKET_BITS];
        for (position, key) in keys.enumerate() {
            let (word, bit) = word_and_bit(position);
            for_each_bucket(delimited(key), |bucket| bitmaps[bucket * words + word] |= bit);
        }
        Self { words, bitmaps }
    }

    /// Includes every key that matches, and usually few others.
    pub(super) fn candidates(&self, filter: Option<&Filter>) -> Candidates {
        let mut buckets = Vec::new();
        match filter {
            Some(filter) if filter.is_equality() => for_each_bucket(delimited(filter.value()), |bucket| buckets.push(bucket)),
            Some(filter) => for_each_bucket(filter.value().bytes(), |bucket| buckets.push(bucket)),
            None => {}
        }
        // Bounds the work for a long value.
        buckets.sort_unstable();
        buckets.dedup();
        let mut blocks = vec![u64::MAX; self.words];
        for bucket in buckets {
            for (word, bits) in blocks.iter_mut().zip(&self.bitmaps[bucket * self.words..]) {
                *word &= *bits;
            }
        }
        Candidates(blocks)
    }
}

/// A bitmap of blocks.
#[derive(Clone)]
pub(super) struct Candidates(Vec<u64>);

impl Candidates {
    pub(super) fn includes(&self, position: usize) -> bool {
        let (word, bit) = word_and_bit(position);
        (self.0[word] & bit) != 0
    }

    /// The positions of the candidates in a range, in ascending order.
    pub(super) fn within(self, positions: Range<usize>) -> impl DoubleEndedIterator<Item = usize> {
        let (bitmap, Range { start, end }) = (self.0, positions);
        (start / WORD_KEYS..end.div_ceil(WORD_KEYS))
            .map(move |word| (word * WORD_BLOCKS, bitmap[word]))
            .filter(|(_, bits)| *bits != 0)
            .flat_map(|(first, bits)| set_bits(bits).map(move |bit| first + bit))
            .flat_map(move |block| start.max(block * BLOCK_KEYS)..end.min((block + 1) * BLOCK_KEYS))
    }
}

fn set_bits(bits: u64) -> impl DoubleEndedIterator<Item = usize> {
    (0..WORD_BLOCKS).filter(move |bit| (bits & (1_u64 << *bit)) != 0)
}

const fn word_and_bit(position: usize) -> (usize, u64) {
    (position / WORD_KEYS, 1 << (position % WORD_KEYS / BLOCK_KEYS))
}

/// Marks both ends, so that a search for equality skips the keys that only contain the value.
fn delimited(key: &str) -> impl Iterator<Item = u8> {
    [0].into_iter().chain(key.bytes()).chain([0])
}

fn for_each_bucket(bytes: impl Iterator<Item = u8>, mut visit: impl FnMut(usize)) {
    let mut window = 0_u32;
    for (preceding, byte) in bytes.enumerate() {
        window = (window << 8) | u32::from(byte);
        for mask in [0xff_u32, 0xffff, 0x00ff_ffff].into_iter().take(preceding + 1) {
            // Fibonacci hashing: the high bits of the product depend on all bytes.
            visit(((window & mask).wrapping_mul(0x9e37_79b1) >> (u32::BITS - BUCKET_BITS)) as usize);
        }
    }
}
