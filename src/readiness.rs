//! Reports readiness to the service manager, with the protocol of systemd.

use std::env;

use bursar_raft::Node;
use sd_notify::NotifyState;
use tracing::warn;

/// Like [`notify`], for an authority node. A node that has yet to create its cluster reports only afterwards, so that the
/// first login works at once.
pub fn notify_for(node: &Node, is_founding: bool) {
    if !is_founding || node.latest().cluster().is_some() {
        return notify();
    }
    let node = node.clone();
    bursar_net::tasks::spawn(async move {
        if node.wait_for_state(|state| state.cluster().map(drop)).await.is_some() {
            notify();
        }
    });
}

/// Reports that the machine has started. Does nothing without `NOTIFY_SOCKET`.
///
/// A machine has started when it listens on its ports. It needs neither a quorum nor the authority: otherwise the first node of a
/// stopped cluster could not start.
///
/// The variable stays set, because each version that this process switches to reports its own start.
pub fn notify() {
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        let socket = env::var_os("NOTIFY_SOCKET").unwrap_or_default();
        let remedy = "allow this user to write to the socket, or unset NOTIFY_SOCKET";
        warn!(socket = %socket.display(), %error, remedy, "cannot report readiness to the service manager");
    }
}
