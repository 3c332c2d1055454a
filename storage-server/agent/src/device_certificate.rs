//! The operator's own certificate for devices. It is read again when its files change, as they do after each renewal.

use std::{
    convert::Infallible,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_net::{Acceptor, Files, HostAcceptor, HostCertificate, SettingsError, read_partial_settings};
use serde::Deserialize;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::{environment::Environment, settings::SettingsFault};

const FILE_BYTES_MAX: usize = 256 << 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct DeviceCertificateSettings {
    files: Arc<dyn Files>,
    certificate_file: PathBuf,
    key_file: PathBuf,
}

/// Relative paths start at the data directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    certificate_file: PathBuf,
    key_file: PathBuf,
}

#[derive(Deserialize)]
struct SettingsFile {
    device_certificate: Option<Table>,
}

impl DeviceCertificateSettings {
    pub(crate) const TABLE: &'static str = "device_certificate";

    pub(crate) fn read(files: &Arc<dyn Files>, directory: &Path) -> Result<Option<Self>, SettingsError<SettingsFault>> {
        let file: SettingsFile = read_partial_settings(&**files, directory)?;
        Ok(file.device_certificate.map(|relative| Self {
            files: Arc::clone(files),
            certificate_file: directory.join(relative.certificate_file),
            key_file: directory.join(relative.key_file),
        }))
    }

    async fn contents(&self, environment: &Environment) -> Result<[String; 2], String> {
        let Self { certificate_file, key_file, files } = self.clone();
        let read = move |path: &Path| files.read_text(path, FILE_BYTES_MAX).map_err(|error| error.to_string());
        let both = move || Ok([read(&certificate_file)?, read(&key_file)?]);
        environment.blocking.run(both).await.map_err(|lost| lost.to_string())?
    }

    fn parse(&self, [chain, key]: &[String; 2], environment: &Environment) -> Result<HostCertificate, String> {
        HostCertificate::from_pem(chain, key, Arc::clone(&environment.clock))
            .map_err(|error| format!("{} with {}: {error}", self.certificate_file.display(), self.key_file.display()))
    }
}

pub(crate) struct DeviceCertificate {
    pub(crate) acceptor: Arc<HostAcceptor>,
    settings: DeviceCertificateSettings,
    environment: Environment,
    contents: Result<[String; 2], String>,
}

impl DeviceCertificate {
    /// `others` accepts the clients that ask for another name.
    pub(crate) async fn load(
        settings: DeviceCertificateSettings,
        environment: Environment,
        others: Arc<dyn Acceptor>,
    ) -> Result<Self, String> {
        let contents = settings.contents(&environment).await?;
        let acceptor = Arc::new(HostAcceptor::new(settings.parse(&contents, &environment)?, others));
        Ok(Self { acceptor, settings, environment, contents: Ok(contents) })
    }

    pub(crate) async fn follow_files(mut self) -> Infallible {
        loop {
            sleep(CHECK_INTERVAL).await;
            let contents = self.settings.contents(&self.environment).await;
            if contents == self.contents {
                continue;
            }
            match contents.clone().and_then(|contents| self.settings.parse(&contents, &self.environment)) {
                Ok(certificate) => {
                    self.acceptor.replace(certificate);
                    info!("certificate for devices reloaded");
                }
                Err(error) => warn!(error, "cannot reload the certificate for devices, keeping the former one"),
            }
            self.contents = contents;
        }
    }
}
