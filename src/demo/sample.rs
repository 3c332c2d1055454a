//! `bursar demo --sample`: devices that back up a few files with restic, at each start of the demo.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use bursar_domain::hash::hex;
use bursar_net::{DiskFiles, Entropy, FileError, Files, SystemEntropy, shell::quoted_path};
use bursar_wire::{
    client::{Change, Client, ClientError},
    destinations::Destination,
    query::ListQuery,
    repositories::{AddDevice, IssuedCredential},
};
use tokio::{process::Command, time::timeout};

use super::program;

/// Their names, and the bytes that each start adds to their files.
const DEVICES: [(&str, usize); 3] = [("design-laptop", 3 << 20), ("office-desktop", 1 << 20), ("build-server", 2 << 20)];
/// The device that the printed commands add.
const OWN_DEVICE: &str = "my-laptop";
const ENVIRONMENT_FILE: &str = "restic.env";
const PASSWORD_BYTES: usize = 12;
/// restic repeats a failed request for up to 15 minutes.
const RESTIC_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Sample {
    /// It has a directory for each device.
    folder: PathBuf,
    destination: u64,
    /// The names of that destination and of the one that mirrors it.
    mirror: Option<[String; 2]>,
    has_restic: bool,
    /// Whether each device has got a new backup.
    is_backed_up: bool,
}

#[derive(Debug, thiserror::Error)]
enum SampleError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot run restic: {0}")]
    Start(#[from] io::Error),
    #[error("restic {command} failed: {cause}")]
    Restic { command: &'static str, cause: String },
}

impl Sample {
    /// Adds the devices that are missing, and backs them up. A failure is only reported: an operator may have removed a device
    /// or revoked its credential, and the demo works without it.
    pub async fn ensure(demo: &Path, client: &Client, verbose: bool) -> Result<Option<Self>, ClientError> {
        let destinations = client.page::<Destination>("destinations", &ListQuery::default()).await?.items;
        let Some(first) = destinations.first() else { return Ok(None) };
        let target = first.mirror.as_ref().and_then(|mirror| destinations.iter().find(|row| row.id == mirror.target));
        let mirror = target.map(|target| [first.name.clone(), target.name.clone()]);
        let has_restic = env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|path| path.join("restic").is_file());
        let sample = Self { folder: demo.join("devices"), destination: first.id, mirror, has_restic, is_backed_up: false };
        if verbose {
            eprintln!("{} the sample devices …", if has_restic { "backing up" } else { "adding" });
        } else if !has_restic {
            eprintln!("note: restic is not installed, so the sample devices have no backups");
        }
        let prepare = async |(name, bytes)| {
            let prepared = sample.prepare(client, name, bytes).await;
            if let Err(error) = &prepared {
                eprintln!("warning: the sample device {name} has no new backup: {error}");
            }
            has_restic && prepared.is_ok()
        };
        let [first, second, third] = DEVICES;
        let is_backed_up = tokio::join!(prepare(first), prepare(second), prepare(third)) == (true, true, true);
        Ok(Some(Self { is_backed_up, ..sample }))
    }

    async fn prepare(&self, client: &Client, name: &str, bytes: usize) -> Result<(), SampleError> {
        let device = self.folder.join(name);
        let files = device.join("files");
        DiskFiles.create_directory(&files)?;
        let number = fs::read_dir(&files).map_or(0, Iterator::count) + 1;
        DiskFiles.write_atomic(&files.join(format!("file-{number}")), &random(bytes))?;
        if !DiskFiles.exists(&device.join(ENVIRONMENT_FILE))? {
            self.add(client, name, &device).await?;
        }
        if self.has_restic {
            if number == 1 || restic(&device, "cat config").await.is_err() {
                restic(&device, "init").await?;
            }
            restic(&device, "backup files").await?;
        }
        Ok(())
    }

    async fn add(&self, client: &Client, name: &str, device: &Path) -> Result<(), SampleError> {
        let request = AddDevice { name: name.into(), destination: self.destination, group: None, access: None };
        let issued: IssuedCredential = client.post("devices", &request, Change::default()).await?.json()?;
        let certificates = device.join("ca.crt");
        DiskFiles.write_atomic(&certificates, issued.ca_certificates.as_bytes())?;
        let (environment, password) = (issued.environment(&certificates.to_string_lossy()), hex::encode(&random(PASSWORD_BYTES)));
        let environment = format!("{environment}export RESTIC_PASSWORD={password}\n");
        Ok(DiskFiles.write_atomic(&device.join(ENVIRONMENT_FILE), environment.as_bytes())?)
    }

    /// The commands for a first backup and restore.
    pub fn instructions(&self) -> String {
        let (own, files) = (self.folder.join(OWN_DEVICE), self.folder.join(DEVICES[0].0).join("files"));
        let [environment, restored] = [ENVIRONMENT_FILE, "restored"].map(|name| quoted_path(&own.join(name)));
        let introduction = if self.is_backed_up {
            "The sample devices have backups. Back up and restore a device of your own"
        } else if self.has_restic {
            "Not all sample devices have a new backup. Correct the cause in the warnings above, and then back up and restore a \
             device of your own"
        } else {
            "The sample devices have no backups, because restic is missing. Install it (apt-get install restic), and then back \
             up and restore a device of your own"
        };
        let mirror = self.mirror.as_ref().map_or_else(String::new, |[source, target]| {
            format!(
                "{source} is mirrored to {target}. `{} protection` shows what the loss of a disk or site would cost.\n\n",
                program()
            )
        });
        format!(
            "{mirror}{introduction}:

  {program} device add {OWN_DEVICE} --destination {destination} --out {own}
  . {environment}
  export RESTIC_PASSWORD=demo
  restic --cacert \"$RESTIC_CACERT\" init
  restic --cacert \"$RESTIC_CACERT\" backup {files}
  restic --cacert \"$RESTIC_CACERT\" restore latest --target {restored}
  {program} device list

",
            program = program(),
            destination = self.destination,
            own = quoted_path(&own),
            files = quoted_path(&files),
        )
    }
}

fn random(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    SystemEntropy::new().fill(&mut bytes);
    bytes
}

/// Runs restic in the directory of a device. The user's own settings for restic must not apply.
async fn restic(device: &Path, command: &'static str) -> Result<(), SampleError> {
    let script = format!(". ./{ENVIRONMENT_FILE} && exec restic --no-cache --cacert \"$RESTIC_CACERT\" {command}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(device).env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
    let cause = match timeout(RESTIC_TIMEOUT, shell.stdin(Stdio::null()).kill_on_drop(true).output()).await {
        Ok(output) => match output? {
            output if output.status.success() => return Ok(()),
            output => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        },
        Err(_elapsed) => format!("it did not end within {} s", RESTIC_TIMEOUT.as_secs()),
    };
    Err(SampleError::Restic { command, cause })
}
