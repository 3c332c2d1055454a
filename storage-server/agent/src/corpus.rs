//! Checks that the formats of the files in data directories and store points stay stable.
//!
//! The files in `corpus/` are maintained by hand: add one for a new format, never change an existing one. Keys and certificates
//! are standard PEM and not included.

#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

use std::{path::Path, sync::Arc};

use bursar_domain::{
    AuthorityNodeId, ClusterId, Cursor, Epoch, Hash, Revision, ServerGuid, ServerId, StoreId, StorePointId, Timestamp, hash::hex,
};
use bursar_net::{
    Address, DiskFiles, Files, Fingerprint, LicenseProof, from_versioned_toml, settings_to_toml, to_versioned_toml,
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    Advertised, Identity, Listen, ProjectionFile, Saved, Settings, ValidConnectionString,
    member::FirstPositionFile,
    membership::{MembershipFile, NodeAddress},
    store_points::{CreatedStorePointsFile, DirectoryIdentity},
};

const IDENTITY: &str = include_str!("corpus/identity.toml");
const CONNECTION_STRING: &str = include_str!("corpus/connection-string.toml");
const MEMBERSHIP: &str = include_str!("corpus/membership.toml");
const STORE_POINT: &str = include_str!("corpus/bursar-store-point.toml");
const CREATED: &str = include_str!("corpus/made.toml");
const FIRST_POSITION: &str = include_str!("corpus/first-position.toml");
const SETTINGS: &str = include_str!("corpus/bursar.toml");
/// Hexadecimal, followed by a line break.
const PROJECTION: &str = include_str!("corpus/projection.hex");

fn assert_file_format<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(written: &str, value: &T) {
    assert_eq!(to_versioned_toml(value), written);
    assert_eq!(&from_versioned_toml::<T>(Path::new("corpus"), written.as_bytes(), "").unwrap(), value);
}

#[test]
fn identity_file_matches_the_corpus() {
    let license = LicenseProof { public_key: [3; 32], signature: [4; 64] };
    let (guid, store, certificate) = (ServerGuid([1; 16]), StoreId([2; 16]), Fingerprint::from([5; 32]));
    assert_file_format(IDENTITY, &Identity { guid, store, certificate, license });
}

#[test]
fn connection_string_file_matches_the_corpus() {
    let issued_at = Timestamp(1_900_000_000_000);
    assert_file_format(
        CONNECTION_STRING,
        &ValidConnectionString { secret: Hash([6; 32]), issued_at, expires_at: issued_at.plus_ms(86_400_000) },
    );
}

#[test]
fn membership_file_matches_the_corpus() {
    let node = |node, address: &str| NodeAddress { node: AuthorityNodeId(node), address: address.parse().unwrap() };
    let membership = MembershipFile {
        guid: ServerGuid([1; 16]),
        cluster: ClusterId([7; 16]),
        server: ServerId(7),
        ca_fingerprint: Fingerprint::from([5; 32]),
        authority: vec![node(1, "authority-1.example:4288"), node(3, "10.0.0.3:4288")],
    };
    assert_file_format(MEMBERSHIP, &membership);
}

#[test]
fn store_point_identity_matches_the_corpus() {
    let (cluster, server) = (ClusterId([7; 16]), ServerId(7));
    assert_file_format(STORE_POINT, &DirectoryIdentity { cluster, server, store_point: StorePointId(3), id: [8; 16] });
}

#[test]
fn created_store_points_file_matches_the_corpus() {
    assert_file_format(
        CREATED,
        &CreatedStorePointsFile { store: StoreId([2; 16]), store_points: [3, 14].map(StorePointId).into() },
    );
}

#[test]
fn settings_file_matches_the_corpus() {
    let address = |host: &str, port| Address::new(host, port).unwrap();
    let settings = Settings {
        name: "store-7".into(),
        listen: Listen {
            peer: address("0.0.0.0", 4283),
            transfer: address("0.0.0.0", 4286),
            control: address("0.0.0.0", 4288),
            devices: None,
        },
        advertised: Advertised {
            primary: address("store-7.example", 4288),
            secondary: Some(address("10.0.0.7", 4288)),
            devices: None,
        },
        authority: Default::default(),
        scrub: Default::default(),
    };
    assert_eq!(settings_to_toml(&settings), SETTINGS);
    assert_eq!(toml::from_str::<Settings>(SETTINGS).unwrap(), settings);
}

#[test]
fn projection_file_matches_the_corpus() {
    let folder = tempfile::tempdir().unwrap();
    let file = ProjectionFile::new(Arc::new(DiskFiles), folder.path().join("projection"), StoreId([2; 16]));
    let position = Cursor { epoch: Epoch(1), revision: Revision(70_000) };
    let saved = Saved { position, schema: 1, projection: b"what is known".to_vec() };
    file.save(saved.clone()).unwrap();
    assert_eq!(hex::encode(&DiskFiles.read(file.path(), 1_000).unwrap()), PROJECTION.trim_end());
    assert_eq!(file.load().unwrap(), Some(saved));
}

#[tokio::test]
async fn first_position_file_matches_the_corpus() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("first-position.toml");
    let file = FirstPositionFile { files: Arc::new(DiskFiles), path, blocking: Arc::new(bursar_testing::TaskBlocking) };
    let [first, current] = [70_000, 80_000].map(|revision| Cursor { epoch: Epoch(1), revision: Revision(revision) });
    file.save(first).await.unwrap();
    assert_eq!(String::from_utf8(DiskFiles.read(&file.path, 1_000).unwrap()).unwrap(), FIRST_POSITION);
    assert_eq!(file.load(current).await, Some(first));
}
