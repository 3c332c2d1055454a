//! The randomness for the processes of a machine.

use std::sync::{Mutex, PoisonError};

use bursar_net::Entropy;

use crate::runtime::random::RandomStream;

/// Random bytes from a stream of the seed, for one process.
#[derive(Debug)]
pub struct HostEntropy(Mutex<RandomStream>);

impl HostEntropy {
    pub fn new(stream: RandomStream) -> Self {
        Self(Mutex::new(stream))
    }
}

impl Entropy for HostEntropy {
    fn fill(&self, bytes: &mut [u8]) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).fill(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::random::RandomStreams;

    #[test]
    fn entropy_depends_only_on_its_stream() {
        let stream = || RandomStreams::of_seed(7).stream("entropy/h0/1");
        let entropy: &dyn Entropy = &HostEntropy::new(stream());
        let first = entropy.array::<32>();
        assert_ne!(entropy.array::<32>(), first);
        assert_eq!((&HostEntropy::new(stream()) as &dyn Entropy).array::<32>(), first);
    }
}
