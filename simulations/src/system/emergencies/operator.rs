//! The API requests of the operator in emergencies.

use std::path::Path;

use bursar_backup::{BackupReader, Contents, Header, SecretKeys, key_proof};
use bursar_domain::Level;
use bursar_net::Files;
use bursar_wire::backups::{BackupQuery, ConfigureBackups, RecordBackup};
use bursar_wire::client::{Change, Client, ClientError};
use bursar_wire::servers::EditServer;
use bursar_wire::sites::CreateSite;
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, TIMEOUT};
use crate::checks::invariants::InvariantViolation;
use crate::system::fleet::Fleet;

const BACKUPS: &str = "cluster/backups";
/// The directory for scheduled backups, on all nodes.
const SCHEDULE_DIRECTORY: &str = "/var/backups";
const SCHEDULE_SECONDS: u64 = 15;

pub(super) struct Operator {
    pub client: Client,
    /// The key that opens the backups.
    pub keys: SecretKeys,
}

/// A downloaded backup.
pub(super) struct Backup {
    pub header: Header,
    pub file: Vec<u8>,
}

impl Operator {
    /// Creates a key for backups, and schedules them.
    pub async fn set_up(fleet: &Fleet, client: Client) -> Result<Self, InvariantViolation> {
        let (recipient, key_file) = SecretKeys::generate();
        fleet.secrets.text("the key of the backups", key_file.lines().next_back().expect("the key is the last line"), &[]);
        for node in &fleet.authority_nodes {
            let created = node.location.host.disks().files(1).create_directory(Path::new(SCHEDULE_DIRECTORY));
            created.map_err(|error| InvariantViolation::new("setup", error))?;
        }
        let settings = ConfigureBackups {
            recipients: Some(vec![recipient.to_string()]),
            directory: Some(Some(SCHEDULE_DIRECTORY.to_owned())),
            interval_seconds: Some(SCHEDULE_SECONDS),
            keep: Some(2),
            verify_interval_seconds: None,
        };
        let configured = client.patch(BACKUPS, &settings, Change::default()).await;
        configured.map_err(|error| InvariantViolation::new("setup", format_args!("cannot configure backups: {error}")))?;
        Ok(Self { client, keys: key_file.parse().expect("a generated key is valid") })
    }

    /// Downloads and verifies a backup, and has the cluster compare it with its history.
    pub async fn take_backup(&self) -> Result<Backup, InvariantViolation> {
        let file = retry("download a backup", async || self.download().await).await?;
        let verified = BackupReader::open(file.as_slice(), &self.keys, Level::SUPPORTED).and_then(|reader| reader.finish());
        let Contents { header, cluster_key, .. } = verified.map_err(|error| InvariantViolation::new("backups-verify", error))?;
        let report = RecordBackup {
            revision: header.cursor.to_string(),
            location: "the operator's machine".to_owned(),
            verified_head: Some(header.head.to_string()),
            key_proof: Some(key_proof(&cluster_key).to_string()),
        };
        retry("record a verified backup", async || self.client.post(BACKUPS, &report, Change::default()).await).await?;
        Ok(Backup { header, file })
    }

    async fn download(&self) -> Result<Vec<u8>, ClientError> {
        let mut download = self.client.download(&format!("{BACKUPS}/file"), &BackupQuery::default()).await?;
        let mut file = Vec::new();
        while let Some(part) = download.next_part().await? {
            file.extend_from_slice(&part);
        }
        Ok(file)
    }

    /// Renames all storage servers, which changes their projections.
    pub async fn rename_servers(&self, fleet: &Fleet, suffix: u128) -> Result<(), InvariantViolation> {
        for id in 1..=fleet.storage_servers.len() {
            let edit = EditServer { name: Some(format!("server-{id}-{suffix}")), ..EditServer::default() };
            let path = format!("servers/{id}");
            retry("rename a storage server", async || self.client.patch(&path, &edit, Change::default()).await).await?;
        }
        Ok(())
    }

    pub async fn create_site(&self, name: String) -> Result<(), ClientError> {
        let site = CreateSite { name, expected_latency_ms: 2 };
        self.client.post("sites", &site, Change::default()).await.map(drop)
    }
}

/// Repeats a request until it succeeds. After the timeout, reports its last error.
async fn retry<T>(what: &str, mut request: impl AsyncFnMut() -> Result<T, ClientError>) -> Result<T, InvariantViolation> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match request().await {
            Ok(answer) => return Ok(answer),
            Err(error) if Instant::now() >= deadline => {
                return Err(InvariantViolation::new("service", format_args!("cannot {what}: {error}")));
            }
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}
