//! Joining with a token: `bursar storage-server join`.
//!
//! The machine is initialised, waits for its adoption like any other, and meanwhile submits its own connection string. Each step
//! can be repeated after an interruption.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use bursar_domain::{Hash, ServerGuid};
use bursar_net::{CertificateError, CheckedSettings, FRAME_BYTES_MAX, Files, JoinDialer, MasterLicenseKey, StoreId, Transport};
pub use bursar_protocol::Admitted;
use bursar_protocol::{AdmissionRefusal, AdmissionRequest, AdmissionResponse, invitation::Invitation, secret::Secret};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    connection_string::issue_with_secret,
    directory::{DataDirectory, DirectoryError},
    environment::Environment,
    init::{InitError, InitOptions, init},
    joining_server::JoiningServer,
    ports::{ListenError, Ports},
    settings::Settings,
    tasks::TaskStopped,
};

/// Timeout of one node's response, which includes its probes of this machine.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after all nodes were tried without success.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const ONLINE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// No authority accepts the proof of this key. It marks the directories that a join has initialised, and may therefore change.
const PLACEHOLDER_LICENSE_KEY: &str = "none: this machine joins with a token";

/// The parameters of a join.
pub struct TokenJoin<'j> {
    pub directory: &'j Path,
    pub settings: Settings,
    pub invitation: &'j Invitation,
    /// How long to wait for the admission, and then for the adoption.
    pub timeout: Duration,
    pub files: Arc<dyn Files>,
    pub transport: Arc<dyn Transport>,
    pub environment: Environment,
}

/// Why a machine has not joined.
#[derive(Debug, thiserror::Error)]
pub enum TokenJoinError {
    #[error(transparent)]
    Init(#[from] InitError),
    #[error("{0}. Stop the process that uses the port, or choose another one")]
    Listen(#[from] ListenError),
    #[error(transparent)]
    TaskStopped(#[from] TaskStopped),
    #[error("{} ({}). {}", .0.reason, .0.code, .0.remedy)]
    Refused(AdmissionRefusal),
    #[error(
        "no authority node admitted this machine within {} s: {}. Check that one of them runs and that this machine can reach \
         it, then join again with the same token", waited.as_secs(), attempts.join("; ")
    )]
    Unreachable {
        waited: Duration,
        /// Each address with its last error.
        attempts: Vec<String>,
    },
    #[error(
        "the server was admitted, but the leader did not reach it within {} s. `bursar operation list` shows why. Then join again \
         with the same token", .0.as_secs()
    )]
    NotAdopted(Duration),
    #[error(
        "the server has joined, but the authority has received no heartbeat after {} s. Check that this machine can reach the control \
         ports of the authority nodes", .0.as_secs()
    )]
    NotOnline(Duration),
    #[error(
        "{} was initialised with the master license key. Add it with `bursar server add`, or join with an empty data directory",
        .0.display()
    )]
    HasLicense(PathBuf),
}

impl From<DirectoryError> for TokenJoinError {
    fn from(error: DirectoryError) -> Self {
        Self::Init(error.into())
    }
}

impl From<CertificateError> for TokenJoinError {
    fn from(error: CertificateError) -> Self {
        Self::Init(error.into())
    }
}

/// A machine that is a member now. The ledger shows it as joining until its first heartbeat.
pub struct Joined {
    pub admitted: Admitted,
    application: Application,
}

/// The request of a machine, which the authority answers again until the join has ended.
struct Application {
    request: AdmissionRequest,
    dialer: JoinDialer,
    invitation: Invitation,
    timeout: Duration,
}

impl Joined {
    /// Waits until the ledger has the first heartbeat. The server must run.
    pub async fn until_online(&self) -> Result<(), TokenJoinError> {
        let Application { timeout, .. } = self.application;
        let deadline = Instant::now() + timeout;
        while !self.application.submit().await?.is_online {
            if Instant::now() >= deadline {
                return Err(TokenJoinError::NotOnline(timeout));
            }
            sleep(ONLINE_POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl TokenJoin<'_> {
    /// Returns when the machine is a member. Its ports are closed again then.
    pub async fn run(self) -> Result<Joined, TokenJoinError> {
        self.settings.check().map_err(InitError::from)?;
        let license_key = MasterLicenseKey::parse(PLACEHOLDER_LICENSE_KEY).expect("it is long enough");
        let directory = Arc::new(self.open_or_init(&license_key)?);
        let _lock = directory.lock()?;
        directory.require_not_member()?;
        if directory.server()?.identity.license.public_key[..] != license_key.public_key() {
            return Err(TokenJoinError::HasLicense(self.directory.to_owned()));
        }
        self.correct_settings(&directory)?;
        let server = Arc::new(directory.server()?);
        let guid = server.identity.guid;
        let issued =
            issue_with_secret(&directory, &self.environment.program, &*self.environment.clock, self.string_secret(guid))?;
        let request =
            AdmissionRequest { token: self.invitation.secret.clone(), connection_string: issued.line.expose().to_owned() };

        let ports = Ports::bind(&*self.environment.network, &server.settings.listen).await?;
        let acceptor = self.transport.accept_as_joining_server(&server.certificate, &server.key)?;
        let mut adoption =
            Box::pin(JoiningServer { directory, server, environment: self.environment.clone() }.wait(ports, acceptor));
        let application = self.application(guid, request);
        let mut admission = Box::pin(application.submit());
        let admitted = tokio::select! {
            biased;
            adopted = &mut adoption => {
                adopted?;
                (&mut admission).await?
            }
            admitted = &mut admission => {
                let admitted = admitted?;
                timeout(self.timeout, adoption).await.map_err(|_elapsed| TokenJoinError::NotAdopted(self.timeout))??;
                admitted
            }
        };
        drop(admission);
        Ok(Joined { admitted, application })
    }

    fn open_or_init(&self, license_key: &MasterLicenseKey) -> Result<DataDirectory, InitError> {
        let open = || DataDirectory::open(Arc::clone(&self.files), self.directory);
        match open() {
            Err(DirectoryError::NotInitialised(_)) => {}
            opened => return Ok(opened?),
        }
        init(InitOptions {
            directory: self.directory,
            settings: self.settings.clone(),
            license_key,
            program: &self.environment.program,
            files: Arc::clone(&self.files),
            clock: &*self.environment.clock,
            entropy: &*self.environment.entropy,
        })?;
        Ok(open()?)
    }

    /// An earlier attempt may have failed because of its name or its addresses.
    fn correct_settings(&self, directory: &DataDirectory) -> Result<(), DirectoryError> {
        let stored = directory.settings()?;
        let Settings { name, listen, advertised, .. } = self.settings.clone();
        let wanted = Settings { name, listen, advertised, ..stored.clone() };
        if wanted == stored { Ok(()) } else { directory.write_settings(&wanted) }
    }

    /// The same for each attempt with one token, so that a retry does not revoke the string that the ledger has.
    fn string_secret(&self, guid: ServerGuid) -> Secret {
        Secret::new(Hash::of(format!("connection string of {guid} for {}", self.invitation.secret).as_bytes()).to_string())
    }

    fn application(&self, guid: ServerGuid, request: AdmissionRequest) -> Application {
        let dialer = JoinDialer {
            network: Arc::clone(&self.environment.network),
            connector: self.transport.connect_to_pinned(),
            store: StoreId(guid.0),
            frame_bytes_max: FRAME_BYTES_MAX,
        };
        Application { request, dialer, invitation: self.invitation.clone(), timeout: self.timeout }
    }
}

impl Application {
    /// Tries the nodes of the token until one decides.
    async fn submit(&self) -> Result<Admitted, TokenJoinError> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let mut attempts = Vec::new();
            for address in &self.invitation.addresses {
                match self.dialer.call(address, self.invitation.certificate_authority, &self.request, RESPONSE_TIMEOUT).await {
                    Ok(AdmissionResponse::Admitted(admitted)) => return Ok(admitted),
                    Ok(AdmissionResponse::Refused(refusal)) if !refusal.retryable => {
                        return Err(TokenJoinError::Refused(refusal));
                    }
                    Ok(AdmissionResponse::Refused(refusal)) => attempts.push(format!("{address}: {}", refusal.reason)),
                    Err(attempt) => attempts.push(attempt),
                }
            }
            if Instant::now() + RETRY_DELAY >= deadline {
                return Err(TokenJoinError::Unreachable { waited: self.timeout, attempts });
            }
            sleep(RETRY_DELAY).await;
        }
    }
}
