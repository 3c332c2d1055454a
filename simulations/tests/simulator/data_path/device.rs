//! The requests of a device, with their objects and credentials.

use std::{sync::LazyLock, time::Duration};

use async_trait::async_trait;
use bursar_archives::{Chunks, Entry, Repositories};
use bursar_domain::{DestinationId, Hash, RepositoryName};
use bursar_net::ClusterKey;
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode, ByteRange, ObjectKey, ObjectKind, RepositoryOperation, RepositoryRequest,
    RepositorySecret, TicketSigner,
};
use bytes::Bytes;
use ring::digest::{SHA256, digest};

use super::model::{Object, Objects};

pub const REPOSITORY: RepositoryName = RepositoryName([1; 16]);
/// A body arrives in pieces of this size.
const PIECE_BYTES: usize = 25;

/// By the ID of their credential.
pub static SECRETS: LazyLock<Vec<RepositorySecret>> = LazyLock::new(|| {
    let signer = TicketSigner::new(&ClusterKey::from_bytes(&[1; 32]).unwrap());
    (0..100).map(|id| RepositorySecret::issue(&signer, REPOSITORY, DestinationId(1), [id; 32])).collect()
});

struct File {
    key: ObjectKey,
    contents: Bytes,
}

static FILES: LazyLock<[File; 4]> = LazyLock::new(|| {
    Object::ALL.map(|object| {
        let (kind, size) = match object {
            Object::LargePack => (ObjectKind::Data, 130),
            Object::SmallPack => (ObjectKind::Data, 50),
            Object::Index => (ObjectKind::Index, 70),
            Object::Snapshot => (ObjectKind::Snapshots, 20),
        };
        let mut contents = vec![0; size];
        blake3::Hasher::new().update(&[object as u8]).finalize_xof().fill(&mut contents);
        let id = Hash(digest(&SHA256, &contents).as_ref().try_into().unwrap());
        File { key: ObjectKey { kind, id }, contents: contents.into() }
    })
});

impl Object {
    pub fn contents(self) -> &'static Bytes {
        &FILES[self as usize].contents
    }

    pub fn key(self) -> ObjectKey {
        FILES[self as usize].key
    }
}

struct Body(Bytes);

#[async_trait]
impl Chunks for Body {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        let piece = self.0.split_to(self.0.len().min(PIECE_BYTES));
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }
}

pub struct Device<'d> {
    pub server: &'d Repositories,
    pub credential: u32,
}

impl Device<'_> {
    pub async fn put(&self, object: Object) -> Result<(), ArchiveRefusal> {
        let put = RepositoryOperation::Put { key: object.key(), size: Some(object.contents().len() as u64) };
        self.request(put, object.contents().clone()).await.map(drop)
    }

    /// A home that has just started refuses a deletion of the same instant, and restic repeats it.
    pub async fn delete(&self, object: Object) -> Result<(), ArchiveRefusal> {
        let delete = async || self.request(RepositoryOperation::Delete(object.key()), Bytes::new()).await.map(drop);
        match delete().await {
            Err(refusal) if refusal.code == ArchiveRefusalCode::ServerBusy => {
                tokio::time::advance(Duration::from_millis(1)).await;
                delete().await
            }
            answer => answer,
        }
    }

    pub async fn get(&self, object: Object, range: ByteRange) -> Result<Vec<u8>, ArchiveRefusal> {
        self.request(RepositoryOperation::Get { key: object.key(), range }, Bytes::new()).await
    }

    pub async fn list(&self) -> Result<Objects, ArchiveRefusal> {
        let mut objects = Objects::NONE;
        for kind in [ObjectKind::Data, ObjectKind::Index, ObjectKind::Snapshots] {
            for Entry { id, .. } in Entry::all_in(&self.request(RepositoryOperation::List(kind), Bytes::new()).await?)? {
                let object = Object::ALL.into_iter().find(|object| object.key() == ObjectKey { kind, id }).unwrap();
                assert!(!objects.contains(object), "{object:?} is listed twice");
                objects |= object.into();
            }
        }
        Ok(objects)
    }

    async fn request(&self, operation: RepositoryOperation, body: Bytes) -> Result<Vec<u8>, ArchiveRefusal> {
        let request = RepositoryRequest { repository: REPOSITORY, secret: SECRETS[self.credential as usize].clone(), operation };
        let mut contents = self.server.execute(&request, &mut Body(body)).await?;
        let mut response = Vec::new();
        while let Some(chunk) = contents.chunks.next().await? {
            response.extend(chunk);
        }
        Ok(response)
    }
}
