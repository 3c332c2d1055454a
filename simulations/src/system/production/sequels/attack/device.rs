//! The requests of the attacked device. Unlike the model of restic, it keeps to no protocol.

use std::collections::BTreeMap;
use std::time::Duration;

use bursar_domain::Hash;
use bursar_protocol::{ObjectKey, ObjectKind};
use bursar_wire::repositories::IssuedCredential;
use bytes::Bytes;
use hyper::{Method, StatusCode};
use ring::digest::{SHA256, digest};
use tokio::time::{sleep, timeout};

use super::Attempt;
use crate::checks::secrets::Secrets;
use crate::runtime::random::RandomStream;
use crate::system::fleet::ClientFactory;
use crate::workload::restic::Credential;

const ARBITRARY_REQUESTS: u32 = 12;
/// A move or new terms can keep a home from serving for some seconds.
const ATTEMPTS: u32 = 60;
const RETRY_DELAY: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(30);
/// The kinds that a restore needs, besides the configuration. A backup stores them in this order.
const KINDS: [ObjectKind; 4] = [ObjectKind::Keys, ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots];

/// The contents of a repository, without its locks.
pub(super) type Objects = BTreeMap<ObjectKey, Bytes>;

pub(super) struct Device<'c> {
    clients: &'c ClientFactory,
    credential: Credential,
    pub archive: u64,
    /// In the REST API.
    pub path_of_credential: String,
}

impl<'c> Device<'c> {
    pub fn new(clients: &'c ClientFactory, issued: &IssuedCredential, secrets: &Secrets) -> Self {
        let path_of_credential = format!("archives/{}/credentials/{}", issued.archive.id, issued.credential.id);
        Self { clients, credential: Credential::of(issued, secrets), archive: issued.archive.id, path_of_credential }
    }

    /// Returns the objects that the home has acknowledged.
    pub async fn back_up(&self, rng: &mut RandomStream, is_first: bool) -> Attempt<Objects> {
        let mut stored = Objects::new();
        for kind in is_first.then_some(ObjectKind::Config).into_iter().chain(KINDS) {
            let (key, contents) = new_object(kind, rng);
            self.retry(Method::POST, &key.to_string(), contents.clone()).await?.ok_or("an upload got 404")?;
            stored.insert(key, contents);
        }
        Ok(stored)
    }

    pub async fn read_all(&self) -> Attempt<Objects> {
        let mut objects = Objects::new();
        if let Some(config) = self.retry(Method::GET, "config", Bytes::new()).await? {
            objects.insert(ObjectKey::CONFIG, config);
        }
        for key in self.list().await? {
            let contents = self.retry(Method::GET, &key.to_string(), Bytes::new()).await?;
            objects.insert(key, contents.ok_or_else(|| format!("{key} is listed, but not found"))?);
        }
        Ok(objects)
    }

    pub async fn delete(&self, objects: &Objects) -> Attempt {
        for key in objects.keys() {
            self.retry(Method::DELETE, &key.to_string(), Bytes::new()).await?;
        }
        Ok(())
    }

    /// No response matters: the restore points must last whatever the servers accept.
    pub async fn send_arbitrary_requests(&self, rng: &mut RandomStream) {
        let mut keys = self.list().await.unwrap_or_default();
        keys.push(ObjectKey::CONFIG);
        for _ in 0..ARBITRARY_REQUESTS {
            let existing = rng.one_of(&keys).to_string();
            let (key, contents) = new_object(*rng.one_of(&ObjectKind::ALL), rng);
            match rng.below(12) {
                0..=3 => {
                    self.send(Method::POST, &key.to_string(), contents).await;
                    keys.push(key);
                }
                4..=7 => _ = self.send(Method::DELETE, &existing, Bytes::new()).await,
                8 => _ = self.send(Method::POST, &existing, contents).await,
                9 => _ = self.send(Method::POST, "?create=true", Bytes::new()).await,
                10 => _ = self.send(Method::DELETE, "", Bytes::new()).await,
                _ => {
                    for key in &keys {
                        self.send(Method::DELETE, &key.to_string(), Bytes::new()).await;
                    }
                }
            }
        }
    }

    async fn list(&self) -> Attempt<Vec<ObjectKey>> {
        let mut keys = Vec::new();
        for kind in KINDS.map(ObjectKind::name) {
            let listing = self.retry(Method::GET, &format!("{kind}/"), Bytes::new()).await?.ok_or("a listing got 404")?;
            for name in serde_json::from_slice::<Vec<String>>(&listing)? {
                keys.push(ObjectKey::parse(kind, &name).ok_or("a listing has a name that is no ID")?);
            }
        }
        Ok(keys)
    }

    /// `None` if the object is not found.
    async fn retry(&self, method: Method, path: &str, body: Bytes) -> Attempt<Option<Bytes>> {
        let mut cause = String::new();
        for _ in 0..ATTEMPTS {
            cause = match self.send(method.clone(), path, body.clone()).await {
                Some(response) if response.status() == StatusCode::OK => return Ok(Some(response.into_body())),
                Some(response) if response.status() == StatusCode::NOT_FOUND => return Ok(None),
                Some(response) => String::from_utf8_lossy(response.body()).into_owned(),
                None => "no response".to_owned(),
            };
            sleep(RETRY_DELAY).await;
        }
        Err(format!("{method} {path} keeps failing: {cause}").into())
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Option<hyper::Response<Bytes>> {
        let request = self.credential.request(method, path, body);
        timeout(TIMEOUT, self.credential.send(self.clients, 0, request)).await.ok().flatten()
    }
}

fn new_object(kind: ObjectKind, rng: &mut RandomStream) -> (ObjectKey, Bytes) {
    let mut contents = vec![0; 16 + rng.index(500)];
    rng.fill(&mut contents);
    let id = Hash(digest(&SHA256, &contents).as_ref().try_into().expect("32 bytes"));
    let key = if kind == ObjectKind::Config { ObjectKey::CONFIG } else { ObjectKey { kind, id } };
    (key, contents.into())
}
