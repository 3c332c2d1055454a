//! The socket at which a service manager receives notifications.

use std::{
    fs,
    os::unix::{fs::PermissionsExt, net::UnixDatagram},
    path::Path,
};

use super::until;

pub struct NotifySocket {
    socket: UnixDatagram,
    path: String,
}

impl NotifySocket {
    /// Creates a socket to which all users can write.
    pub fn in_folder(folder: &Path) -> Self {
        let path = folder.join("notify");
        let socket = UnixDatagram::bind(&path).expect("a socket");
        socket.set_nonblocking(true).expect("a socket");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o666)).expect("a socket");
        Self { socket, path: path.display().to_string() }
    }

    /// The environment variable that names the socket.
    pub fn variable(&self) -> (&str, &str) {
        ("NOTIFY_SOCKET", &self.path)
    }

    /// Waits for the next notification, which must report readiness.
    pub async fn wait_for_ready(&self) {
        assert_eq!(until("a process reports readiness", async || self.receive()).await, "READY=1\n");
    }

    /// Asserts that there is no further notification.
    pub fn assert_empty(&self) {
        assert_eq!(self.receive(), None);
    }

    fn receive(&self) -> Option<String> {
        let mut message = [0; 256];
        let length = self.socket.recv(&mut message).ok()?;
        Some(String::from_utf8_lossy(&message[..length]).into_owned())
    }
}
