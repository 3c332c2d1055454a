//! Termination signals.

use std::io;

use rustix::process::{self, setsid};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Why the signal handlers could not be installed.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action}: {source}")]
pub struct SignalError {
    action: &'static str,
    source: io::Error,
}

/// Receives the signals that request termination: SIGINT (Ctrl-C) and SIGTERM.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Installs the handlers. From now on the signals do not terminate the process by themselves.
    pub fn new() -> io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Installs the handlers for a service, which ignores SIGHUP. With `own_session`, the process first starts a new session, so
    /// that the end of the parent's session does not stop it.
    pub fn of_service(own_session: bool) -> Result<Self, SignalError> {
        if own_session {
            setsid().map_err(|error| SignalError { action: "start a new session", source: error.into() })?;
        }
        let failed = |source| SignalError { action: "listen for signals", source };
        // Log rotation and closed terminals send SIGHUP, and systemd does not restart a service that it has ended. The handler
        // stays installed without a receiver.
        drop(signal(SignalKind::hangup()).map_err(failed)?);
        Self::new().map_err(failed)
    }

    /// Waits for a signal, and returns its name.
    pub async fn received(&mut self) -> &'static str {
        if self.next().await == process::Signal::TERM { "SIGTERM" } else { "SIGINT" }
    }

    /// Whether a signal has arrived since the last one that was waited for.
    pub async fn has_received(&mut self) -> bool {
        tokio::select! {
            biased;
            _ = self.next() => true,
            () = std::future::ready(()) => false,
        }
    }

    /// Waits for a signal.
    pub async fn next(&mut self) -> process::Signal {
        tokio::select! {
            _ = self.terminate.recv() => process::Signal::TERM,
            _ = self.interrupt.recv() => process::Signal::INT,
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_testing::{TIMEOUT, until};
    use rustix::process::getpid;

    use super::*;

    #[tokio::test]
    async fn signal_that_nothing_has_waited_for_is_noticed() {
        let mut signals = Signals::new().expect("the handlers are installed");
        assert!(!signals.has_received().await);
        process::kill_process(getpid(), process::Signal::TERM).expect("this process runs");
        until(TIMEOUT, "the signal arrives", async || signals.has_received().await.then_some(())).await;
        assert!(!signals.has_received().await);
    }
}
