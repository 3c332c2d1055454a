//! Debian's servers on loopback: nginx, HAProxy, Postfix, Alertmanager and Tinyproxy.

use std::{
    fs,
    net::TcpStream,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
};

use rustix::process::{Pid, Signal, kill_process_group};

use super::{installed, program::Background, shell::Shell, until};

/// A server with its child processes. Dropping it kills them.
pub struct Counterpart(Background);

/// The directory into which the packages are unpacked.
pub fn unpacked() -> PathBuf {
    installed("counterparts").ancestors().nth(2).expect("usr/bin is in a directory").to_owned()
}

impl Counterpart {
    /// Runs a command line in `folder`, and waits until it listens on `address`. The program is relative to [`unpacked`].
    pub async fn start(folder: &Path, line: &str, address: &str) -> Self {
        let (root, mut words) = (unpacked(), line.split(' '));
        let program = root.join(words.next().expect("a program"));
        let libraries = format!("{0}/usr/lib/postfix:{0}/usr/lib/{1}-linux-gnu", root.display(), std::env::consts::ARCH);
        let mut command = Command::new(&program);
        command.args(words).current_dir(folder).env("LD_LIBRARY_PATH", libraries).process_group(0);
        let log = folder.join(program.file_name().expect("a name")).with_extension("log");
        let mut server = Self(Background::start_with_empty_log(&mut command, &log));
        until(&format!("{} listens", program.display()), async || {
            server.0.expect_running();
            TcpStream::connect(address).ok()
        })
        .await;
        server
    }

    pub fn log(&self) -> String {
        self.0.messages()
    }
}

impl Drop for Counterpart {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- log of a counterpart\n{}", self.log());
        }
        // The processes may have ended by themselves.
        let _ = Pid::from_raw(self.0.pid()).map(|group| kill_process_group(group, Signal::KILL));
    }
}

/// Writes `NAME.crt` and `NAME.key` with `openssl req -x509` and these further options.
pub fn self_signed(folder: &Path, name: &str, options: &str) {
    Shell::in_folder(folder).output_of(&format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt {options} 2>&1"
    ));
}

/// Writes a file whose text has `FOLDER` in place of its directory.
pub fn write_settings(folder: &Path, name: &str, text: &str) {
    fs::write(folder.join(name), text.replace("FOLDER", &folder.display().to_string())).expect("a writable directory");
}
