//! The operator who schedules, downloads and verifies backups of the authority.

use std::time::Duration;

use bursar_backup::{BackupReader, Contents, Header, SecretKeys, key_proof};
use bursar_domain::Level;
use bursar_wire::backups::{BackupQuery, ConfigureBackups, RecordBackup};
use bursar_wire::client::ClientError;
use tokio::time::sleep;

use super::{Claim, OperationOutcome, Worker, Workload};

const BACKUPS: &str = "cluster/backups";
const SCHEDULE_SECONDS: u64 = 15;

/// A verified backup.
pub(crate) struct AuthorityBackup {
    pub header: Header,
    pub file: Vec<u8>,
}

impl Workload {
    pub(crate) fn has_backups(&self) -> bool {
        self.shared.backup_keys.get().is_some()
    }

    /// The key that opens the backups, once they are scheduled.
    pub(crate) fn backup_keys(&self) -> &SecretKeys {
        self.shared.backup_keys.get().expect("backups are scheduled first")
    }
}

impl Worker {
    /// Creates a key for backups, and schedules them. All nodes must have the directory.
    pub(crate) async fn schedule_backups(&mut self, directory: &str) -> OperationOutcome {
        let (recipient, key_file) = SecretKeys::generate();
        self.shared.secrets.text("the key of the backups", key_file.lines().next_back().expect("the key is the last line"), &[]);
        self.shared.backup_keys.get_or_init(|| key_file.parse().expect("a generated key is valid"));
        let settings = ConfigureBackups {
            recipients: Some(vec![recipient.to_string()]),
            directory: Some(Some(directory.to_owned())),
            interval_seconds: Some(SCHEDULE_SECONDS),
            keep: Some(2),
            verify_interval_seconds: None,
        };
        self.send_write(async |client, change| client.patch(BACKUPS, &settings, change).await).await
    }

    /// Downloads and verifies a backup, and has the cluster compare it with its history.
    pub(crate) async fn take_backup(&mut self, pause: Duration) -> Result<AuthorityBackup, OperationOutcome> {
        let file = self.download(pause).await.map_err(OperationOutcome::of)?;
        let keys = self.shared.backup_keys.get().ok_or(OperationOutcome::Skipped)?;
        let verified = BackupReader::open(file.as_slice(), keys, Level::SUPPORTED).and_then(|reader| reader.finish());
        let Contents { header, cluster_key, .. } = verified.map_err(|error| {
            self.shared.report("backups-verify", error);
            OperationOutcome::Unknown(None)
        })?;
        self.shared.claims().push(Claim::BackedUp { cursor: header.cursor, head: header.head });
        let report = RecordBackup {
            revision: header.cursor.to_string(),
            location: "the operator's machine".to_owned(),
            verified_head: Some(header.head.to_string()),
            key_proof: Some(key_proof(&cluster_key).to_string()),
        };
        self.send_write(async |client, change| client.post(BACKUPS, &report, change).await).await.into_result()?;
        Ok(AuthorityBackup { header, file })
    }

    async fn download(&self, pause: Duration) -> Result<Vec<u8>, ClientError> {
        let mut download = self.client.download(&format!("{BACKUPS}/file"), &BackupQuery::default()).await?;
        let mut file = Vec::new();
        while let Some(part) = download.next_part().await? {
            file.extend_from_slice(&part);
            sleep(pause).await;
        }
        Ok(file)
    }
}
