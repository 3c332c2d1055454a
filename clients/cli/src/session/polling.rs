//! Follows work of the cluster by reading its state repeatedly.

use std::{future::pending, pin::pin, time::Duration};

use bursar_wire::{Client, ClientError};
use tokio::{
    select,
    signal::ctrl_c,
    time::{Instant, sleep},
};

use super::Session;
use crate::failure::Failure;

/// The pause doubles, so that short work ends promptly and long work causes few requests.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(100);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(2);
/// How long the authority may be unavailable.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

/// The state of work that a command can follow.
pub(crate) trait Progress {
    /// A line that describes the state.
    fn progress(&self) -> String;
    fn has_ended(&self) -> bool;
}

impl Session<'_> {
    /// Prints the progress whenever it changes, and returns the final state. Fails with `on_interrupt` after Ctrl-C.
    ///
    /// It polls, because estimates and the conditions that work waits for change without an event.
    pub async fn follow<P: Progress>(
        &mut self,
        mut state: P,
        read: impl AsyncFn(&Client) -> Result<P, ClientError>,
        on_interrupt: Failure,
    ) -> Result<P, Failure> {
        let mut interrupted = pin!(interrupted());
        let (mut shown, mut pause, mut last_answer) = (String::new(), PAUSE_MIN, Instant::now());
        loop {
            let progress = state.progress();
            if progress != shown {
                self.console.eprintln(&progress)?;
                shown = progress;
            }
            if state.has_ended() {
                return Ok(state);
            }
            let next = select! {
                next = async { sleep(pause).await; read(&self.client).await } => next,
                () = &mut interrupted => return Err(on_interrupt),
            };
            pause = (pause * 2).min(PAUSE_MAX);
            match next {
                Ok(next) => (state, last_answer) = (next, Instant::now()),
                Err(error) if is_temporary(&error) && last_answer.elapsed() < OUTAGE_MAX => {
                    self.console.eprintln(&format!("{} Retrying.", Failure::from(error)))?;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// Waits for Ctrl-C.
pub(crate) async fn interrupted() {
    if ctrl_c().await.is_err() {
        // The signal ends the program as usual.
        pending().await
    }
}

/// Whether a later request may succeed, for instance after a restart of an authority node.
pub(crate) fn is_temporary(error: &ClientError) -> bool {
    match error {
        ClientError::Unreachable { .. } => true,
        ClientError::Problem { problem, .. } => matches!(problem.status, 429 | 502 | 503 | 504),
        _ => false,
    }
}
