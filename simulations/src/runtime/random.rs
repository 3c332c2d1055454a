//! Randomness as a function of the seed: an independent random stream for each name.
//!
//! Additional or missing draws in one stream do not affect the others. A plan without one of its faults therefore behaves the
//! same otherwise, which makes shrinking possible.

use std::fmt;
use std::ops::RangeInclusive;

use blake3::OutputReader;

/// A probability of one, in parts per million.
pub const CERTAIN: u32 = 1_000_000;

/// The random streams of a seed.
#[derive(Clone, Copy, Debug)]
pub struct RandomStreams {
    seed: u64,
}

/// An endless random stream.
pub struct RandomStream {
    output: OutputReader,
}

impl RandomStreams {
    pub fn of_seed(seed: u64) -> Self {
        Self { seed }
    }

    /// Returns the stream called `name`, from its beginning.
    pub fn stream(&self, name: &str) -> RandomStream {
        let mut hasher = blake3::Hasher::new_derive_key("Bursar simulation: a stream of draws");
        hasher.update(&self.seed.to_le_bytes());
        hasher.update(name.as_bytes());
        RandomStream { output: hasher.finalize_xof() }
    }
}

impl RandomStream {
    pub fn next_u64(&mut self) -> u64 {
        let mut bytes = [0; 8];
        self.output.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    pub fn fill(&mut self, bytes: &mut [u8]) {
        self.output.fill(bytes);
    }

    /// Returns a number below `bound`, which must not be zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert_ne!(bound, 0, "the bound must be positive");
        // 128 bits wide, so that the bias of any number is at most one part in 2^64 / bound.
        u64::try_from((u128::from(self.next_u64()) * u128::from(bound)) >> 64).expect("it is below the bound")
    }

    pub fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        let (from, to) = range.into_inner();
        from + self.below(to.checked_sub(from).expect("a non-empty range") + 1)
    }

    /// Returns an index into a list of this length.
    pub fn index(&mut self, length: usize) -> usize {
        usize::try_from(self.below(length as u64)).expect("it is below a length")
    }

    /// Returns true with this probability, in parts per million ([`CERTAIN`]).
    pub fn happens(&mut self, probability: u32) -> bool {
        self.below(CERTAIN.into()) < probability.into()
    }

    /// Returns one of `choices`, which must not be empty.
    pub fn one_of<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.index(choices.len())]
    }

    /// Shuffles `items` (Fisher and Yates).
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for index in (1..items.len()).rev() {
            items.swap(index, self.index(index + 1));
        }
    }
}

impl fmt::Debug for RandomStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Stream").field("position", &self.output.position()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn output(stream: &mut RandomStream) -> Vec<u64> {
        (0..100).map(|_| stream.next_u64()).collect()
    }

    #[test]
    fn stream_depends_only_on_seed_and_name() {
        let random = RandomStreams::of_seed(7);
        let mut disturbed = random.stream("another");
        let first = output(&mut random.stream("network"));
        output(&mut disturbed);
        assert_eq!(output(&mut random.stream("network")), first);
        assert_ne!(output(&mut random.stream("disk")), first);
        assert_ne!(output(&mut RandomStreams::of_seed(8).stream("network")), first);
    }

    #[test]
    fn draws_cover_exactly_their_range() {
        let mut stream = RandomStreams::of_seed(7).stream("range");
        let drawn: BTreeSet<u64> = (0..1_000).map(|_| stream.within(3..=9)).collect();
        assert_eq!(drawn, (3..=9).collect());
        assert_eq!(stream.within(5..=5), 5);
        assert_eq!((0..1_000).filter(|_| stream.happens(CERTAIN)).count(), 1_000);
        assert_eq!((0..1_000).filter(|_| stream.happens(0)).count(), 0);
        let often = (0..10_000).filter(|_| stream.happens(CERTAIN / 4)).count();
        assert!((2_200..2_800).contains(&often), "{often} of 10,000");
    }

    #[test]
    fn shuffle_keeps_all_items() {
        let mut items: Vec<u32> = (0..50).collect();
        RandomStreams::of_seed(7).stream("shuffle").shuffle(&mut items);
        assert_ne!(items, (0..50).collect::<Vec<_>>());
        items.sort_unstable();
        assert_eq!(items, (0..50).collect::<Vec<_>>());
    }
}
