//! The runtime of a simulation: one thread and one tokio runtime, whose clock advances only while all tasks wait.

pub mod random;
pub mod shim;

use std::future::Future;
use std::panic::resume_unwind;
use std::thread;

use tokio::runtime::Builder;
use tokio::time::Instant;

/// Enough for the deep futures of unoptimised builds, in bytes.
const STACK_BYTES: usize = 64 << 20;

/// Runs the future of `make` to its end in a new simulation, on a thread whose randomness and time depend on `seed`. Virtual time
/// advances at once while all tasks wait. Nothing in the simulation can access real sockets, signals or processes.
///
/// To reproduce a run exactly, a process must run only one simulation, because libraries keep some counters per process.
pub fn simulate<F, T>(seed: u64, make: impl FnOnce() -> F + Send) -> T
where
    F: Future<Output = T>,
    T: Send,
{
    thread::scope(|scope| {
        // A new thread, so that values which libraries draw once per thread are drawn after the seed is set.
        let simulation = thread::Builder::new().name("world".to_owned()).stack_size(STACK_BYTES).spawn_scoped(scope, || {
            let _armed = shim::arm(seed);
            run(make)
        });
        simulation.expect("the operating system starts a thread").join().unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn run<F: Future>(make: impl FnOnce() -> F) -> F::Output {
    let mut builder = Builder::new_current_thread();
    // No `enable_io`: any access to a real socket, signal or process fails here.
    builder.enable_time().start_paused(true);
    let begun = std::time::Instant::now();
    // Virtual time advances only while the thread is parked, so update the other clocks after that.
    builder.on_thread_unpark(move || shim::set_elapsed(Instant::now().into_std().saturating_duration_since(begun)));
    let runtime = builder.build().expect("a runtime without I/O can always be created");
    runtime.block_on(async { make().await })
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime, UNIX_EPOCH};

    use tokio::time::sleep;

    use super::*;

    #[test]
    fn virtual_time_advances_all_clocks_at_once() {
        const DAY: Duration = Duration::from_secs(86_400);
        let real = std::time::Instant::now();
        let (virtually, standard, of_day) = simulate(7, || async {
            let (begun, begun_standard) = (Instant::now(), std::time::Instant::now());
            sleep(DAY).await;
            (begun.elapsed(), begun_standard.elapsed(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap())
        });
        assert_eq!((virtually, standard), (DAY, DAY));
        assert_eq!(of_day, Duration::from_secs(shim::EPOCH_SECONDS) + DAY);
        assert!(real.elapsed() < DAY);
    }

    #[test]
    fn panic_is_passed_to_the_caller() {
        let panic = std::panic::catch_unwind(|| simulate(7, || async { panic!("injected") })).unwrap_err();
        assert_eq!(bursar_net::panic_message(panic.as_ref()), "injected");
    }
}
