//! Detects all panics in a simulation, including those that the program catches and those in tasks that nothing waits for.

use std::cell::RefCell;
use std::panic::{PanicHookInfo, set_hook, take_hook};
use std::sync::Once;

use bursar_net::panic_message;
use bursar_net::tasks::Group;

use crate::checks::invariants::InvariantViolation;

thread_local! {
    /// The first panic in the simulation on this thread.
    static FIRST: RefCell<Option<InvariantViolation>> = const { RefCell::new(None) };
}

/// Starts to record panics on this thread, and forgets earlier ones.
pub fn start_recording() {
    static HOOK_INSTALLED: Once = Once::new();
    HOOK_INSTALLED.call_once(|| {
        let previous_hook = take_hook();
        set_hook(Box::new(move |panic| {
            record(panic);
            previous_hook(panic);
        }));
    });
    FIRST.set(None);
}

/// Fails if there was a panic.
///
/// # Errors
/// The message, location and process of the first panic.
pub fn check() -> Result<(), InvariantViolation> {
    FIRST.with_borrow(|first| first.clone().map_or(Ok(()), Err))
}

fn record(panic: &PanicHookInfo<'_>) {
    let group = Group::current();
    let process = group.as_ref().map_or("the simulation", Group::name);
    let location = panic.location().map(ToString::to_string).unwrap_or_default();
    let violation =
        InvariantViolation::new("no-panic", format_args!("{process} panicked at {location}: {}", panic_message(panic.payload())));
    FIRST.with_borrow_mut(|first| {
        first.get_or_insert(violation);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn caught_panic_is_reported_with_its_process() {
        start_recording();
        assert_eq!(check(), Ok(()));
        let group = Group::named("authority-1");
        group.spawn(async { std::panic::catch_unwind(|| panic!("injected")).unwrap_err() });
        while check().is_ok() {
            tokio::task::yield_now().await;
        }
        let violation = check().unwrap_err().to_string();
        assert!(violation.starts_with("no-panic: authority-1 panicked at simulations/src/checks/panics.rs:"), "{violation}");
        assert!(violation.ends_with(": injected"), "{violation}");
        start_recording();
        assert_eq!(check(), Ok(()));
    }
}
