//! Enrolls a device, checks in, and installs what the authority offers.

use std::{
    collections::BTreeSet,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime},
};

use bursar_net::{Entropy, Files};
use bursar_releases::{Manifest, ReleaseFile};
use bursar_wire::{
    ClientError, Secret,
    archives::{ArchiveTicket, RequestDeviceTicket},
    client::{Change, Client, ClientConfig, ClientParts, NodeUrl, TrustError},
    devices::{App, CheckIn, CheckInAnswer, EnrollDevice, EnrolledDevice, OfferedUpgrade},
};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::{
    DirectoryError, Enrollment, Installer, after_check_in, after_failed_download,
    delays::after_overload,
    directory::{CheckInStatus, Directory, Download, Identity},
    offer::trusted_manifest,
    reconnect,
};

/// The size of a part of a download.
const PART_BYTES: u64 = 1 << 20;
/// How long a download is retried while the nodes are overloaded.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(30 * 60);

#[derive(Debug, thiserror::Error)]
pub enum DeviceError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Trust(#[from] TrustError),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(
        "the device has no app, so it would never be upgraded: name its apps with --app, or use --no-apps if it only backs up"
    )]
    NoApps,
}

/// A device to enroll.
pub struct NewDevice {
    pub enrollment: Enrollment,
    pub name: String,
    /// For instance `x86_64-linux`.
    pub platform: String,
    /// The installed apps. `None` keeps those that are known, and needs at least one.
    pub apps: Option<Vec<App>>,
}

/// The result of a check-in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// There was nothing to install. The notice says why, unless the device is up to date.
    NoOffer {
        notice: Option<String>,
    },
    Upgraded {
        version: String,
    },
    Failed {
        version: String,
        reason: String,
    },
    /// A file was not received completely. The next attempt continues.
    Interrupted {
        version: String,
        reason: String,
    },
}

/// Enrolls the device of a directory. A device that is enrolled again keeps its identity, and stays as it was if that fails. It
/// replaces a secret that is revoked.
pub async fn enroll(
    directory: &Path,
    files: Arc<dyn Files>,
    entropy: Arc<dyn Entropy>,
    device: NewDevice,
) -> Result<EnrolledDevice, DeviceError> {
    let directory = Directory::new(directory, files);
    let NewDevice { mut enrollment, name, platform, apps } = device;
    let key = std::mem::replace(&mut enrollment.key, Secret::new(""));
    let mut identity = match directory.identity()? {
        Some(before) => Identity { platform, enrollment, ..before },
        None => {
            let secret = new_secret(&*entropy);
            let identity = Identity { id: None, guid: random_text(&*entropy), secret, platform, enrollment };
            // It is stored before the request, so that a repetition enrolls the same device.
            directory.write_identity(&identity)?;
            identity
        }
    };
    let apps = match apps {
        Some(apps) => apps,
        None => Some(directory.apps()?).filter(|known| !known.is_empty()).ok_or(DeviceError::NoApps)?,
    };
    let Identity { guid, platform, secret, .. } = identity.clone();
    let mut request = EnrollDevice { key, guid, name, platform, apps, secret };
    let client = connect(&identity.enrollment, &[], None)?;
    let mut answer = client.post("devices/enroll", &request, Change::default()).await;
    if matches!(&answer, Err(ClientError::Problem { problem, .. }) if problem.code == "device_secret_revoked") {
        identity.secret = new_secret(&*entropy);
        directory.write_identity(&identity)?;
        request.secret = identity.secret.clone();
        answer = client.post("devices/enroll", &request, Change::default()).await;
    }
    let enrolled: EnrolledDevice = answer?.json()?;
    directory.write_apps(&request.apps)?;
    directory.write_identity(&Identity { id: Some(enrolled.id), ..identity })?;
    Ok(enrolled)
}

fn new_secret(entropy: &dyn Entropy) -> Secret {
    Secret::new(random_text(entropy) + &random_text(entropy))
}

/// 128 random bits in hexadecimal.
fn random_text(entropy: &dyn Entropy) -> String {
    bursar_domain::hash::hex::encode(&entropy.array::<16>())
}

/// A client for the URLs of the enrollment file and the known authority nodes.
fn connect(enrollment: &Enrollment, nodes: &[String], token: Option<Secret>) -> Result<Client, DeviceError> {
    let parts = match &enrollment.ca_certificate {
        Some(pem) => ClientParts::real_trusting(pem.as_bytes())?,
        None => ClientParts::real(None),
    };
    let is_secure = enrollment.urls.iter().all(|url| url.starts_with("https://"));
    let scheme = if is_secure { "https" } else { "http" };
    let nodes = nodes.iter().map(|address| format!("{scheme}://{address}"));
    let mut known = BTreeSet::new();
    let urls = enrollment.urls.iter().cloned().chain(nodes).filter(|url| known.insert(url.clone()));
    let urls: Vec<NodeUrl> = urls.filter_map(|url| url.parse().ok()).collect();
    Ok(Client::new(ClientConfig::new(urls, token), parts)?)
}

/// An enrolled device.
pub struct DeviceClient {
    directory: Directory,
    entropy: Arc<dyn Entropy>,
    identity: Identity,
    token: Secret,
    client: Client,
    status: CheckInStatus,
}

impl DeviceClient {
    pub fn open(directory: &Path, files: Arc<dyn Files>, entropy: Arc<dyn Entropy>) -> Result<Self, DeviceError> {
        let directory = Directory::new(directory, files);
        let (id, identity) = directory.enrolled()?;
        let token = Secret::new(format!("{id}.{}", identity.secret.expose()));
        let status = directory.status()?;
        let client = connect(&identity.enrollment, &status.nodes, Some(token.clone()))?;
        Ok(Self { directory, entropy, identity, token, client, status })
    }

    /// Checks in, and installs what the authority offers. Returns the result, and the delay until the next check-in.
    ///
    /// # Errors
    /// The device must be enrolled again, or its files cannot be used. If the authority cannot be reached, the inner result is the error.
    pub async fn check_in(&mut self, installer: &Installer) -> Result<(Result<Outcome, ClientError>, Duration), DeviceError> {
        let answer = match self.report().await {
            Ok(answer) => answer,
            Err(DeviceError::Client(error)) if !is_refused(&error) => return Ok((Err(error), reconnect(&*self.entropy))),
            Err(error) => return Err(error),
        };
        let next = after_check_in(Duration::from_secs(answer.next_check_in_seconds), &*self.entropy);
        let Some(offer) = answer.upgrade else { return Ok((Ok(Outcome::NoOffer { notice: answer.notice }), next)) };
        let version = offer.version.clone();
        info!(version, "installing a release");
        Ok(match self.install(&offer, installer).await {
            Ok(()) => {
                // Other devices wait for the result.
                let reported = self.report().await.is_ok();
                (Ok(Outcome::Upgraded { version }), if reported { next } else { reconnect(&*self.entropy) })
            }
            Err(Fault::Interrupted(reason)) => (Ok(Outcome::Interrupted { version, reason }), after_failed_download()),
            Err(Fault::Failed(reason)) => {
                self.set_status(CheckInStatus { failure: Some(reason.clone()), ..self.status.clone() });
                // If this fails, the next check-in reports it.
                let _ = self.report().await;
                (Ok(Outcome::Failed { version, reason }), next)
            }
        })
    }

    /// Requests a backup ticket for the device's archive in a destination. The authority creates the archive if necessary.
    pub async fn backup_ticket(&self, destination: u64) -> Result<ArchiveTicket, DeviceError> {
        let request = RequestDeviceTicket { destination };
        Ok(self.client.post("devices/archive-tickets", &request, Change::default()).await?.json()?)
    }

    async fn report(&mut self) -> Result<CheckInAnswer, DeviceError> {
        let request = CheckIn { apps: self.directory.apps()?, failure: self.status.failure.clone() };
        let answer: CheckInAnswer = self.client.post("devices/check-in", &request, Change::default()).await?.json()?;
        if answer.nodes != self.status.nodes {
            self.client = connect(&self.identity.enrollment, &answer.nodes, Some(self.token.clone()))?;
        }
        self.set_status(CheckInStatus { nodes: answer.nodes.clone(), failure: None });
        Ok(answer)
    }

    fn set_status(&mut self, status: CheckInStatus) {
        // A full disk must not keep the device from reporting it.
        if status != self.status
            && let Err(error) = self.directory.write_status(&status)
        {
            warn!(%error, "cannot store the status of the device");
        }
        self.status = status;
    }

    /// Downloads, verifies and installs the file of each app for which the release has a newer version.
    async fn install(&self, offer: &OfferedUpgrade, installer: &Installer) -> Result<(), Fault> {
        let Identity { enrollment, platform, .. } = &self.identity;
        let manifest = trusted_manifest(offer, &enrollment.release_keys, SystemTime::now()).map_err(Fault::Failed)?;
        let mut apps = self.directory.apps()?;
        let upgrade_of = |app: &App| manifest.upgrade_of(&app.component, &app.version.parse().ok()?, platform);
        let upgrades: Vec<_> = apps.iter().enumerate().filter_map(|(index, app)| Some((index, upgrade_of(app)?))).collect();
        if upgrades.is_empty() {
            return Err(Fault::Failed("the release has no newer version of an app of this device".to_owned()));
        }
        let log = self.directory.installer_log();
        for (index, (version, file)) in upgrades {
            let mut download = self.directory.download(file)?;
            let installed = match self.fetch(&mut download, &manifest, file).await {
                Ok(()) => installer.install(&download.path, &file.component, version, &log).await.map_err(Fault::Failed),
                Err(interrupted @ Fault::Interrupted(_)) => return Err(interrupted),
                Err(failed) => Err(failed),
            };
            // The installer may have moved the file. The next download deletes one that is left.
            let _ = download.delete();
            installed?;
            apps[index].version = version.to_string();
            self.directory.write_apps(&apps)?;
        }
        Ok(())
    }

    /// Completes a download, and verifies it.
    async fn fetch(&self, download: &mut Download, manifest: &Manifest, file: &ReleaseFile) -> Result<(), Fault> {
        let path = format!("devices/files/{}", file.name);
        let retry_until = Instant::now() + OVERLOAD_TIMEOUT;
        while download.bytes < file.size {
            let part = self.client.get_part(&path, download.bytes, (file.size - download.bytes).min(PART_BYTES)).await;
            match part {
                Ok(part) => download.append(&part)?,
                // More devices may upgrade than a node serves at a time.
                Err(error) if is_overloaded(&error) && Instant::now() < retry_until => {
                    sleep(after_overload(&*self.entropy)).await
                }
                Err(error) => return Err(Fault::Interrupted(error.to_string())),
            }
        }
        Ok(download.verify(manifest, file)?)
    }
}

/// Why an offered release was not installed.
enum Fault {
    Interrupted(String),
    Failed(String),
}

impl From<DirectoryError> for Fault {
    fn from(error: DirectoryError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Whether the authority refuses the device. Then it must be enrolled again.
pub fn is_refused(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if problem.status == 401)
}

fn is_overloaded(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if problem.code == "overloaded")
}
