//! The self-test of a program: `bursar self-test --dir DIRECTORY`.
//!
//! The running version starts it with the new program, which shows that the program works on this machine and can read the data
//! directory. It changes nothing there.

use std::{
    io,
    path::Path,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use bursar_domain::{Level, Version, release::matching_platform, server::ProgramFacts};
use serde::{Deserialize, Serialize};
use tokio::{io::AsyncReadExt, process::Command, time::timeout};

use crate::ReleasedProgram;

/// How long the self-test may take.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The largest output that is read.
const OUTPUT_BYTES_MAX: u64 = 16 * 1024;

/// The output of a successful self-test. An older version reads it, so fields are only added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfTest {
    pub version: Version,
    pub platform: String,
    /// The highest feature level that the program supports.
    pub level: Level,
}

/// Why a program did not pass its self-test.
#[derive(Debug, thiserror::Error)]
pub enum SelfTestError {
    #[error("it cannot be run: {0}")]
    Start(io::Error),
    #[error("it did not end within {} s", TIMEOUT.as_secs())]
    Timeout,
    #[error("it ended with {status}: {errors}")]
    Failed {
        status: ExitStatus,
        /// What the program wrote to its standard error.
        errors: String,
    },
    #[error("its output has the wrong format: {0}")]
    Output(serde_json::Error),
    #[error("it is version {0}")]
    OtherVersion(Version),
    #[error("it is for {found}, but the manifest names {expected}")]
    OtherPlatform { found: String, expected: String },
    /// The upgrade could never be finalized.
    #[error("it supports feature level {}, but the manifest names {}", found.0, expected.0)]
    LowLevel { found: Level, expected: Level },
}

impl SelfTest {
    /// What a program with these facts prints.
    pub fn of(program: &ProgramFacts) -> Self {
        let ProgramFacts { version, platform, supported } = program;
        let version = Version::of_program(version).expect("the version of a program starts with numbers");
        Self { version, platform: platform.clone(), level: *supported }
    }

    /// Runs the self-test of a program with a data directory. The program must be the one that its release describes.
    pub(crate) async fn run(program: &Path, directory: &Path, released: &ReleasedProgram) -> Result<(), SelfTestError> {
        let (status, printed, errors) =
            timeout(TIMEOUT, output(program, directory)).await.map_err(|_| SelfTestError::Timeout)??;
        if !status.success() {
            return Err(SelfTestError::Failed { status, errors: String::from_utf8_lossy(&errors).trim().to_owned() });
        }
        serde_json::from_slice::<Self>(&printed).map_err(SelfTestError::Output)?.require(released)
    }

    /// Fails if this is not the program that its release describes.
    fn require(self, released: &ReleasedProgram) -> Result<(), SelfTestError> {
        let Self { version, platform: found, level } = self;
        let expected = released.platform.as_str();
        if version != released.version {
            return Err(SelfTestError::OtherVersion(version));
        }
        if matching_platform(&found, [expected]).is_none() {
            return Err(SelfTestError::OtherPlatform { found, expected: expected.to_owned() });
        }
        if level < released.level {
            return Err(SelfTestError::LowLevel { found: level, expected: released.level });
        }
        Ok(())
    }
}

/// Returns the exit status, the standard output and the standard error of a self-test. It is killed if the future is dropped.
async fn output(program: &Path, directory: &Path) -> Result<(ExitStatus, Vec<u8>, Vec<u8>), SelfTestError> {
    let mut command = Command::new(program);
    command.args(["self-test", "--dir"]).arg(directory).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn().map_err(SelfTestError::Start)?;
    let mut stdout = child.stdout.take().expect("it is piped").take(OUTPUT_BYTES_MAX);
    let mut stderr = child.stderr.take().expect("it is piped").take(OUTPUT_BYTES_MAX);
    let (mut printed, mut errors) = (Vec::new(), Vec::new());
    tokio::try_join!(stdout.read_to_end(&mut printed), stderr.read_to_end(&mut errors)).map_err(SelfTestError::Start)?;
    let status = child.wait().await.map_err(SelfTestError::Start)?;
    Ok((status, printed, errors))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_format_is_stable_and_can_be_extended() {
        let program = ProgramFacts { version: "0.2.0".into(), platform: "x86_64-linux".into(), supported: Level(3) };
        let tested = SelfTest::of(&program);
        assert_eq!(serde_json::to_string(&tested).unwrap(), r#"{"version":"0.2.0","platform":"x86_64-linux","level":3}"#);
        let extended = r#"{"version":"0.2.0","platform":"x86_64-linux","level":3,"new_field":7}"#;
        assert_eq!(serde_json::from_str::<SelfTest>(extended).unwrap(), tested);
    }
}
