//! The upgrade of 100,000 devices in one process. It is tested here, because only the simulator is built with optimisation.

use std::time::Duration;

use bursar_device::{Fleet, Simulated, SimulatedEnd};
use bursar_domain::device_group::Change;
use bursar_net::SystemEntropy;

const DEVICES: u32 = 100_000;
const PARALLEL: u32 = 100;
const HOUR: Duration = Duration::from_secs(60 * 60);

/// Simulates an upgrade that begins with an outage of the authority.
fn simulate(failing_percent: u8) -> Simulated {
    let settings = Change { wave_ms: Some(60 * 60 * 1_000), parallel: Some(PARALLEL), ..Change::default() };
    let installation_max = Duration::from_secs(30);
    let fleet = Fleet { devices: DEVICES, settings, failing_percent, check_in: HOUR, installation_max, outage: HOUR };
    fleet.simulate(&SystemEntropy::new()).expect("valid settings")
}

#[test]
#[ignore = "slow: runs in make test-full"]
fn parallel_limit_holds_and_reconnects_are_spread() {
    let simulated = simulate(0);
    assert_eq!((simulated.end, simulated.upgraded, simulated.parallel), (SimulatedEnd::Complete, DEVICES, PARALLEL as usize));

    let reconnects = simulated.reconnects;
    assert!(reconnects.keys().copied().eq(1..15), "{reconnects:?}");
    let expected = reconnects.values().sum::<u64>() as f64 / 14.0;
    let chi_square: f64 = reconnects.values().map(|count| (*count as f64 - expected).powi(2) / expected).sum();
    // With 13 degrees of freedom, a uniform distribution exceeds 60 in less than one of ten million runs.
    assert!(chi_square < 60.0, "{chi_square}: {reconnects:?}");
}

#[test]
fn failure_rate_stops_the_wave() {
    let simulated = simulate(10);
    // The test device has succeeded, and wave 1 has 10,000 devices.
    assert_eq!((simulated.end, simulated.waves.len()), (SimulatedEnd::Paused, 2), "{simulated:?}");
    assert!(simulated.upgraded < 200, "{simulated:?}");
}
