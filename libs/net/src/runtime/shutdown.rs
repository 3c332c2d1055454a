//! Shutdown requests to many tasks.

use tokio::sync::watch;

/// Requests the shutdown of all tasks that hold the paired [`Shutdown`]. Dropping it also requests it.
#[derive(Debug)]
pub struct ShutdownTrigger {
    requested: watch::Sender<bool>,
}

/// Receives the shutdown request.
#[derive(Clone, Debug)]
pub struct Shutdown {
    requested: watch::Receiver<bool>,
}

/// Creates a trigger and its receiver.
pub fn shutdown_channel() -> (ShutdownTrigger, Shutdown) {
    let (sender, receiver) = watch::channel(false);
    (ShutdownTrigger { requested: sender }, Shutdown { requested: receiver })
}

impl ShutdownTrigger {
    /// Requests the shutdown. Further calls have no effect.
    pub fn request(&self) {
        self.requested.send_replace(true);
    }
}

impl Shutdown {
    /// Returns once the shutdown is requested.
    pub async fn requested(&self) {
        // An error means that the trigger was dropped, which requests the shutdown, too.
        let _ = self.requested.clone().wait_for(|requested| *requested).await;
    }

    pub fn is_requested(&self) -> bool {
        *self.requested.borrow() || self.requested.has_changed().is_err()
    }
}
