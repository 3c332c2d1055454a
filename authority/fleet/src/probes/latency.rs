//! Checks that a machine is on the same local network as the servers of its future destination.
//!
//! A TCP connection is established after one round trip, so the connect time is the latency. The minimum of several measurements
//! counts: load on a machine makes them longer, and nothing makes them shorter.

use std::fmt;

/// The longest round trip on one local network, or within one data centre, in microseconds.
const LAN_US_MAX: u64 = 10_000;

/// Connect times in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Latencies {
    /// Between the machine and servers of the destination, in either direction.
    pub between: Vec<u64>,
    /// From this node to the machine.
    pub to_machine: Vec<u64>,
    /// From this node to servers of the destination.
    pub to_servers: Vec<u64>,
}

/// The machine is too far away from the servers of its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExcessiveLatency {
    /// By measurements between them.
    Measured {
        /// Minimum round trip, in microseconds.
        between_us: u64,
    },
    /// By measurements from this node: the two ends are at least as far apart as their round trips from here differ.
    Inferred {
        /// Minimum round trip to the machine, in microseconds.
        to_machine_us: u64,
        /// Minimum round trip to a server of the destination, in microseconds.
        to_servers_us: u64,
    },
}

impl Latencies {
    /// Gives the distance if it exceeds that of a local network. `None` if it does not, or without measurements.
    pub(crate) fn excessive(&self) -> Option<ExcessiveLatency> {
        let minimum = |measured: &[u64]| measured.iter().copied().min();
        if let Some(between_us) = minimum(&self.between) {
            return (between_us > LAN_US_MAX).then_some(ExcessiveLatency::Measured { between_us });
        }
        let (to_machine_us, to_servers_us) = (minimum(&self.to_machine)?, minimum(&self.to_servers)?);
        (to_machine_us.abs_diff(to_servers_us) > LAN_US_MAX)
            .then_some(ExcessiveLatency::Inferred { to_machine_us, to_servers_us })
    }
}

impl fmt::Display for ExcessiveLatency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u64| us.div_ceil(1_000);
        match *self {
            Self::Measured { between_us } => {
                write!(f, "the latency between the machine and the servers of the destination is {} ms", ms(between_us))
            }
            Self::Inferred { to_machine_us, to_servers_us } => write!(
                f,
                "the latency from the authority is {} ms to the machine and {} ms to the servers of the destination",
                ms(to_machine_us),
                ms(to_servers_us)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excessive_latency(between: &[u64], to_machine: &[u64], to_servers: &[u64]) -> Option<ExcessiveLatency> {
        let [between, to_machine, to_servers] = [between, to_machine, to_servers].map(<[u64]>::to_vec);
        Latencies { between, to_machine, to_servers }.excessive()
    }

    #[test]
    fn minimum_of_direct_measurements_counts() {
        assert_eq!(excessive_latency(&[10_000], &[], &[]), None);
        assert_eq!(excessive_latency(&[80_000, 400], &[], &[]), None, "the minimum counts");
        assert_eq!(excessive_latency(&[80_000, 31_000], &[200], &[200]), Some(ExcessiveLatency::Measured { between_us: 31_000 }));
        assert_eq!(excessive_latency(&[300], &[200], &[90_000]), None, "direct measurements take precedence");
    }

    #[test]
    fn distance_is_inferred_without_direct_measurements() {
        assert_eq!(
            excessive_latency(&[], &[40_000], &[41_000, 90_000]),
            None,
            "equally far from here, so possibly on one network"
        );
        let inferred = Some(ExcessiveLatency::Inferred { to_machine_us: 40_000, to_servers_us: 500 });
        assert_eq!(excessive_latency(&[], &[40_000], &[500]), inferred);
        assert_eq!(excessive_latency(&[], &[500], &[40_000]).is_some(), inferred.is_some(), "either end may be the distant one");
        for (to_machine, to_servers) in [(&[][..], &[500][..]), (&[40_000][..], &[][..]), (&[][..], &[][..])] {
            assert_eq!(excessive_latency(&[], to_machine, to_servers), None, "a measurement is missing");
        }
    }
}
