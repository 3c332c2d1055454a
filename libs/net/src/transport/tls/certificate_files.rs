//! An operator's own certificate in files. They are read again when they change, as they do after each renewal.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde::Deserialize;
use tokio::{sync::watch, time::sleep};
use tracing::{info, warn};

use super::{Acceptor, CertificateError, HostAcceptor, HostCertificate, HostFacts};
use crate::{Blocking, Files, WallClock, text::decode_lossy};

const FILE_BYTES_MAX: usize = 256 << 10;
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A table of the settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CertificatePaths {
    pub certificate_file: PathBuf,
    pub key_file: PathBuf,
}

impl CertificatePaths {
    /// Lets relative paths start at `directory`.
    #[must_use]
    pub fn within(self, directory: &Path) -> Self {
        Self { certificate_file: directory.join(self.certificate_file), key_file: directory.join(self.key_file) }
    }
}

type Parse = fn(&str, &str, Arc<dyn WallClock>) -> Result<HostCertificate, CertificateError>;

/// The files of a certificate, and how to read them.
pub struct CertificateFiles {
    pub paths: CertificatePaths,
    /// A constructor of [`HostCertificate`].
    pub parse: Parse,
    pub files: Arc<dyn Files>,
    pub blocking: Arc<dyn Blocking>,
    pub clock: Arc<dyn WallClock>,
}

impl CertificateFiles {
    /// Returns an acceptor, and the task that keeps its certificate current. `others` accepts the clients that ask for another name.
    pub async fn load(self, others: Arc<dyn Acceptor>) -> Result<(Arc<dyn Acceptor>, impl Future<Output = !> + use<>), String> {
        self.load_with_facts(others, watch::Sender::default()).await
    }

    /// Like [`Self::load`]. `facts` always describes the certificate that is in use.
    #[doc(hidden)]
    pub async fn load_with_facts(
        self,
        others: Arc<dyn Acceptor>,
        facts: watch::Sender<Option<HostFacts>>,
    ) -> Result<(Arc<dyn Acceptor>, impl Future<Output = !> + use<>), String> {
        let contents = self.contents().await?;
        let certificate = self.certificate(&contents)?;
        facts.send_replace(certificate.facts());
        let acceptor = Arc::new(HostAcceptor::new(certificate, others));
        // The machine must start nevertheless.
        if let Err(error) = self.check_expiry(&contents) {
            warn!(error, "clients will refuse the certificate");
        }
        Ok((Arc::clone(&acceptor) as Arc<dyn Acceptor>, self.follow(acceptor, facts, Ok(contents))))
    }

    async fn follow(
        self,
        acceptor: Arc<HostAcceptor>,
        facts: watch::Sender<Option<HostFacts>>,
        mut former: Result<[String; 2], String>,
    ) -> ! {
        loop {
            sleep(CHECK_INTERVAL).await;
            let contents = self.contents().await;
            if contents == former {
                continue;
            }
            match contents.clone().and_then(|contents| self.check_expiry(&contents).and_then(|()| self.certificate(&contents))) {
                Ok(certificate) => {
                    facts.send_replace(certificate.facts());
                    acceptor.replace(certificate);
                    info!(file = %self.paths.certificate_file.display(), "certificate reloaded");
                }
                Err(error) => warn!(error, "cannot reload the certificate, keeping the former one"),
            }
            former = contents;
        }
    }

    async fn contents(&self) -> Result<[String; 2], String> {
        let (paths, files) = (self.paths.clone(), Arc::clone(&self.files));
        let read = move |path: &Path| {
            let bytes = files.read(path, FILE_BYTES_MAX).map_err(|error| error.to_string())?;
            let pem = Some(decode_lossy(&bytes).into_owned()).filter(|text| text.contains("-----BEGIN "));
            pem.ok_or_else(|| format!("{} is not in the PEM format. Convert it with openssl", path.display()))
        };
        let both = move || Ok([read(&paths.certificate_file)?, read(&paths.key_file)?]);
        self.blocking.run(both).await.map_err(|lost| lost.to_string())?
    }

    fn check_expiry(&self, [chain, _]: &[String; 2]) -> Result<(), String> {
        let now_s = i64::try_from(self.clock.now_unix_ms() / 1_000).unwrap_or(i64::MAX);
        if HostCertificate::not_after_unix_s(chain).is_some_and(|end| end < now_s) {
            return Err(format!("{} has expired. Renew it", self.paths.certificate_file.display()));
        }
        Ok(())
    }

    fn certificate(&self, [chain, key]: &[String; 2]) -> Result<HostCertificate, String> {
        let CertificatePaths { certificate_file, key_file } = &self.paths;
        if !chain.contains("CERTIFICATE-----") {
            return Err(format!("{} has no certificate. Check that it is not swapped with the key", certificate_file.display()));
        }
        (self.parse)(chain, key, Arc::clone(&self.clock))
            .map_err(|error| format!("{} with {}: {error}", certificate_file.display(), key_file.display()))
    }
}
