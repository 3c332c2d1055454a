//! Runs the program that installs an app.

use std::{
    env,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    time::Duration,
};

use bursar_releases::Version;
use tokio::{process::Command, time::timeout};

const TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How much of the installer's output a report contains.
const OUTPUT_BYTES_MAX: u64 = 500;

/// The program that installs a downloaded file. It gets the path of the file as its last argument, and the app and its version in
/// `BURSAR_COMPONENT` and `BURSAR_VERSION`.
#[derive(Clone, Debug)]
pub struct Installer {
    pub program: PathBuf,
    pub arguments: Vec<String>,
}

impl Installer {
    /// Whether the program exists: at its path, or in `PATH` if it has only a name.
    pub fn exists(&self) -> bool {
        match env::var_os("PATH").filter(|_| self.program.components().count() == 1) {
            Some(path) => env::split_paths(&path).any(|directory| directory.join(&self.program).is_file()),
            None => self.program.is_file(),
        }
    }

    /// Runs the installer. Returns the end of its output if it fails.
    pub(crate) async fn install(&self, file: &Path, component: &str, version: &Version, log: &Path) -> Result<(), String> {
        let program = self.program.display();
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).arg(file).env("BURSAR_COMPONENT", component).env("BURSAR_VERSION", version.to_string());
        match timeout(TIMEOUT, run(command, log)).await {
            Ok(Ok((status, _))) if status.success() => Ok(()),
            Ok(Ok((status, errors))) if errors.is_empty() => Err(format!("the installer {program} failed ({status})")),
            Ok(Ok((status, errors))) => Err(format!("the installer {program} failed ({status}): {errors}")),
            Ok(Err(error)) => Err(format!("cannot run the installer {program}: {error}")),
            Err(_elapsed) => Err(format!("the installer {program} did not end within {} s", TIMEOUT.as_secs())),
        }
    }
}

/// Runs a command, and returns the end of its output. That goes to a file, because an app that the installer starts would keep a
/// pipe open, and end when it is closed.
async fn run(mut command: Command, log: &Path) -> io::Result<(ExitStatus, String)> {
    let output = File::create(log)?;
    let status = command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).kill_on_drop(true).status().await?;
    let (mut output, mut tail) = (File::open(log)?, Vec::new());
    output.seek(SeekFrom::Start(output.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX)))?;
    output.take(OUTPUT_BYTES_MAX).read_to_end(&mut tail)?;
    Ok((status, String::from_utf8_lossy(&tail).trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failure_has_the_end_of_the_output() {
        let script = "seq 100000; echo $0 is broken >&2; exit 3";
        let installer = Installer { program: "sh".into(), arguments: vec!["-c".into(), script.into()] };
        let log = tempfile::NamedTempFile::new().unwrap();
        let failure =
            installer.install(Path::new("app.deb"), "backup app", &"2.0".parse().unwrap(), log.path()).await.unwrap_err();
        assert!(failure.ends_with("100000\napp.deb is broken") && failure.len() < 1_000, "{failure}");
    }
}
