//! The files of releases in memory, and publishers that sign releases.

use std::{collections::BTreeMap, sync::Mutex};

use async_trait::async_trait;
use axum::http::StatusCode;
use bursar_api::{ReleaseFileError, ReleaseFiles};
use bursar_domain::{Hash, release::File};
use bursar_releases::{Manifest, TEMPLATE, sign};
use bytes::Bytes;
use minisign::{KeyAlgorithm, KeyPair};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::World;

/// The version of the release that the tests add, and the name of its file.
pub const VERSION: &str = "4.3.5";
pub const FILE: &str = "bursar-4.3.5-linux.tar.gz";

/// The files of releases on this node.
#[derive(Default)]
pub struct MemoryReleaseFiles {
    /// The stored bytes of each file, by its SHA-256.
    stored: Mutex<BTreeMap<Hash, Vec<u8>>>,
    /// The sizes of all parts that were written or read.
    pub part_sizes: Mutex<Vec<usize>>,
    /// The error of all further calls.
    pub error: Mutex<Option<ReleaseFileError>>,
}

impl MemoryReleaseFiles {
    fn check(&self) -> Result<(), ReleaseFileError> {
        self.error.lock().unwrap().clone().map_or(Ok(()), Err)
    }
}

#[async_trait]
impl ReleaseFiles for MemoryReleaseFiles {
    async fn stored_bytes(&self, file: &File) -> Result<u64, ReleaseFileError> {
        self.check()?;
        Ok(self.stored.lock().unwrap().get(&file.sha256).map_or(0, |bytes| bytes.len() as u64))
    }

    async fn write(&self, file: &File, offset: u64, part: Bytes) -> Result<u64, ReleaseFileError> {
        self.check()?;
        let mut files = self.stored.lock().unwrap();
        let bytes = files.entry(file.sha256).or_default();
        if offset != bytes.len() as u64 {
            return Err(ReleaseFileError::WrongOffset { stored_bytes: bytes.len() as u64 });
        }
        self.part_sizes.lock().unwrap().push(part.len());
        bytes.extend_from_slice(&part);
        let stored_bytes = bytes.len() as u64;
        if stored_bytes == file.bytes && sha256(bytes) != file.sha256 {
            files.remove(&file.sha256);
            return Err(ReleaseFileError::Changed);
        }
        Ok(stored_bytes)
    }

    async fn read(&self, file: &File, offset: u64, bytes_max: usize, _: Instant) -> Result<Bytes, ReleaseFileError> {
        self.check()?;
        let files = self.stored.lock().unwrap();
        let rest = files.get(&file.sha256).and_then(|bytes| bytes.get(offset as usize..)).unwrap_or_default();
        if rest.is_empty() {
            return Err(ReleaseFileError::Unavailable);
        }
        let part = Bytes::copy_from_slice(&rest[..rest.len().min(bytes_max)]);
        self.part_sizes.lock().unwrap().push(part.len());
        Ok(part)
    }
}

fn sha256(contents: &[u8]) -> Hash {
    let mut file = Manifest::parse_template(TEMPLATE.as_bytes()).unwrap().files.remove(0);
    file.measure(contents).unwrap();
    file.sha256.parse().unwrap()
}

/// The manifest of a release with one file.
pub fn manifest(contents: &[u8]) -> String {
    let mut manifest = Manifest::parse_template(TEMPLATE.as_bytes()).unwrap();
    manifest.files[0].measure(contents).unwrap();
    assert_eq!((manifest.version.to_string().as_str(), manifest.files[0].name.as_str()), (VERSION, FILE));
    manifest.to_json().unwrap()
}

/// A publisher of releases.
pub struct Publisher {
    secret_key: String,
    /// The contents of the public key file.
    pub public_key: String,
}

impl Publisher {
    pub fn with_new_key() -> Self {
        let KeyPair { pk, sk } = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519).unwrap();
        Self { secret_key: sk.to_box(None).unwrap().into_string(), public_key: pk.to_box().unwrap().into_string() }
    }

    /// The contents of the signature file.
    pub fn signature(&self, manifest: &str) -> String {
        sign(manifest.as_bytes(), "manifest.json", &self.secret_key, None).unwrap().text
    }

    /// The request that adds a release.
    pub fn signed(&self, manifest: &str) -> Value {
        json!({ "manifest": manifest, "signature": self.signature(manifest) })
    }
}

impl World {
    pub async fn trust(&self, publisher: &Publisher) {
        let key = json!({ "name": "Example Inc.", "public_key": publisher.public_key });
        let added = self.post("/api/v1/release-keys", &key).send().await;
        assert_eq!(added.status, StatusCode::CREATED, "{added:?}");
    }

    /// Adds a release with one file, which is not uploaded. Returns the path of the file.
    pub async fn release(&self, contents: &[u8]) -> String {
        let publisher = Publisher::with_new_key();
        self.trust(&publisher).await;
        let added = self.post("/api/v1/releases", &publisher.signed(&manifest(contents))).send().await;
        assert_eq!(added.status, StatusCode::CREATED, "{added:?}");
        format!("/api/v1/releases/{VERSION}/files/{FILE}")
    }
}
