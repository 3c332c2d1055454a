#![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    sync::{LazyLock, OnceLock},
    time::Duration,
};

use bursar_domain::{AuthorityNodeId, ClusterId, Level, ServerId, Timestamp, server::ProgramFacts};
use bursar_net::{
    CertificateAuthority, DiskFiles, LeafProfile, MasterLicenseKey, Member, PeerIdentity, SystemEntropy, WallClock,
};
use bursar_protocol::connection_string::ConnectionString;
use tempfile::TempDir;

use super::*;
use crate::{
    connection_string::{Issued, issue},
    faults::{CrashPoint, FaultyFiles},
    init::{InitError, InitOptions, init},
    settings::{Advertised, Listen, SettingsFault},
};

const NOON: Timestamp = Timestamp(1_900_000_000_000);

struct Noon;

impl WallClock for Noon {
    fn now_unix_ms(&self) -> u64 {
        NOON.0
    }
}

static LICENSE: LazyLock<MasterLicenseKey> = LazyLock::new(|| MasterLicenseKey::generate(&SystemEntropy::new()));
static PROGRAM: LazyLock<ProgramFacts> =
    LazyLock::new(|| ProgramFacts { version: "0.1.0".into(), platform: "x86_64-linux".into(), supported: Level::SUPPORTED });

fn settings() -> Settings {
    let address = |text: &str| text.parse().unwrap();
    Settings {
        name: "store-7".into(),
        listen: Listen {
            peer: address("[::]:4283"),
            transfer: address("[::]:4286"),
            control: address("[::]:4288"),
            devices: None,
        },
        advertised: Advertised { primary: address("store-7.example:4288"), secondary: None, devices: None },
        authority: Default::default(),
        scrub: Default::default(),
    }
}

fn init_in(root: &Path, files: Arc<dyn Files>) -> Result<Issued, InitError> {
    let (clock, entropy) = (&Noon, &SystemEntropy::new());
    init(InitOptions { directory: root, settings: settings(), license_key: &LICENSE, program: &PROGRAM, files, clock, entropy })
}

fn new_server() -> (TempDir, PathBuf, Issued) {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("server");
    let issued = init_in(&root, Arc::new(DiskFiles)).unwrap();
    (folder, root, issued)
}

fn open(root: &Path) -> DataDirectory {
    DataDirectory::open(Arc::new(DiskFiles), root).unwrap()
}

fn file_names(root: &Path) -> Vec<String> {
    DiskFiles.list(root).unwrap().into_iter().map(|name| name.into_string().unwrap()).collect()
}

#[test]
fn new_server_matches_its_connection_string() {
    let (_folder, root, issued) = new_server();
    let directory = open(&root);
    let server = directory.server().unwrap();
    let says = ConnectionString::decode(issued.line.expose()).unwrap();
    assert_eq!(says, issued.says);
    assert_eq!(says.check(NOON, &LICENSE.public_key()), Ok(()));
    assert_eq!((says.guid, says.certificate), (server.identity.guid, server.certificate.fingerprint()));
    assert_eq!((says.name.as_str(), says.peer_port, says.transfer_port), ("store-7", 4283, 4286));
    assert_eq!(directory.valid_connection_string().unwrap().unwrap().check(says.secret.hash(), NOON), Ok(()));
}

#[test]
fn directory_is_private_and_has_no_secrets_of_others() {
    let (_folder, root, issued) = new_server();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o7777;
    assert_eq!(mode(&root), 0o700);
    for name in file_names(&root) {
        assert_eq!(mode(&root.join(&name)), 0o600, "{name}");
        let contents = fs::read_to_string(root.join(&name)).unwrap();
        assert!(!contents.contains(LICENSE.as_str()), "{name} contains the master license key");
        assert!(!contents.contains(issued.says.secret.expose()), "{name} contains the one-time secret");
    }
}

#[test]
fn only_an_empty_directory_can_be_initialised() {
    for name in ["notes.txt", "log", "ca.crt", "projection", ".hidden", ".notes.aside"] {
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o700)).unwrap();
        fs::write(folder.path().join(name), "mine").unwrap();
        let refused = init_in(folder.path(), Arc::new(DiskFiles)).unwrap_err();
        assert!(
            matches!(&refused, InitError::Directory(DirectoryError::OtherFiles { name: found, .. }) if found == name),
            "{refused}"
        );
        assert_eq!(file_names(folder.path()), [name]);
    }
    let (_folder, root, issued) = new_server();
    let refused = init_in(&root, Arc::new(DiskFiles)).unwrap_err();
    assert!(matches!(refused, InitError::Directory(DirectoryError::AlreadyInitialised { .. })), "{refused}");
    assert_eq!(open(&root).server().unwrap().identity.guid, issued.says.guid);
}

#[test]
fn concurrent_initialisation_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("server");
    let (other_root, first) = (root.clone(), Arc::new(OnceLock::new()));
    let shared = Arc::clone(&first);
    let files = FaultyFiles::with_concurrent_process(move || {
        shared.set(init_in(&other_root, Arc::new(DiskFiles)).unwrap().says.guid).unwrap();
    });
    let refused = init_in(&root, Arc::new(files)).unwrap_err();
    assert!(matches!(refused, InitError::Directory(DirectoryError::AlreadyInitialised { .. })), "{refused}");
    assert_eq!(Some(&open(&root).server().unwrap().identity.guid), first.get(), "the first server is unchanged");
}

#[test]
fn invalid_settings_create_no_directory() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().join("server");
    let mut settings = settings();
    settings.name = String::new();
    let files = Arc::new(DiskFiles);
    let entropy = SystemEntropy::new();
    let options = InitOptions {
        directory: &root,
        settings,
        license_key: &LICENSE,
        program: &PROGRAM,
        files,
        clock: &Noon,
        entropy: &entropy,
    };
    assert!(matches!(init(options), Err(InitError::Settings(SettingsFault::Name(_)))));
    assert!(!root.exists());
}

#[test]
fn interrupted_initialisation_is_atomic() {
    for crash_point in CrashPoint::ALL {
        let mut completed = 0;
        for at in 0.. {
            let folder = tempfile::tempdir().unwrap();
            let root = folder.path().join("server");
            let files = Arc::new(FaultyFiles::crashing_at(at, crash_point));
            let attempt = init_in(&root, files.clone());
            if !files.has_crashed() {
                assert!(attempt.is_ok() && at >= 7, "initialisation succeeds after {at} disk changes");
                break;
            }
            assert!(attempt.is_err(), "{crash_point:?} at {at}");
            if root.join(IDENTITY_FILE).exists() {
                completed += 1;
            } else {
                init_in(&root, Arc::new(DiskFiles)).unwrap();
            }
            let directory = open(&root);
            let issued = issue(&directory, &PROGRAM, &Noon, &SystemEntropy::new()).unwrap();
            assert_eq!(issued.says.guid, directory.server().unwrap().identity.guid, "{crash_point:?} at {at}");
        }
        // Only if the last file was written.
        assert_eq!(completed, usize::from(matches!(crash_point, CrashPoint::After)), "{crash_point:?}");
    }
}

#[test]
fn new_connection_string_revokes_the_old_one() {
    let (_folder, root, first) = new_server();
    let directory = open(&root);
    // A running server does not prevent it.
    let _running = directory.lock().unwrap();
    let second = issue(&directory, &PROGRAM, &Noon, &SystemEntropy::new()).unwrap();
    assert_ne!(first.says.secret, second.says.secret);
    let valid = directory.valid_connection_string().unwrap().unwrap();
    assert_eq!(valid.check(first.says.secret.hash(), NOON), Err(ConnectionStringRefusal::Voided));
    assert_eq!(valid.check(second.says.secret.hash(), NOON), Ok(()));
}

#[test]
fn interrupted_issue_leaves_one_valid_string() {
    for crash_point in CrashPoint::ALL {
        let (_folder, root, first) = new_server();
        // The first disk change is the lock, the second the string.
        for at in 0..2 {
            let files = Arc::new(FaultyFiles::crashing_at(at, crash_point));
            let directory = DataDirectory::open(files, &root).unwrap();
            assert!(issue(&directory, &PROGRAM, &Noon, &SystemEntropy::new()).is_err());
            let is_first_valid =
                open(&root).valid_connection_string().unwrap().unwrap().check(first.says.secret.hash(), NOON).is_ok();
            assert_eq!(is_first_valid, !(at == 1 && matches!(crash_point, CrashPoint::After)), "{crash_point:?} at {at}");
        }
        issue(&open(&root), &PROGRAM, &Noon, &SystemEntropy::new()).unwrap();
    }
}

#[test]
fn concurrent_issue_is_refused() {
    let (_folder, root, _) = new_server();
    let directory = open(&root);
    let _held = directory.lock_connection_string().unwrap();
    let refused = issue(&open(&root), &PROGRAM, &Noon, &SystemEntropy::new()).unwrap_err();
    assert!(matches!(refused, DirectoryError::ConnectionStringLocked(_)), "{refused}");
}

#[test]
fn files_of_another_server_are_detected() {
    let ((_one, root, _), (_other, other_root, _)) = (new_server(), new_server());
    for (replaced, named) in [
        (&[KEY_FILE][..], [CERTIFICATE_FILE, KEY_FILE]),
        (&[CERTIFICATE_FILE], [CERTIFICATE_FILE, KEY_FILE]),
        (&[IDENTITY_FILE], [CERTIFICATE_FILE, IDENTITY_FILE]),
        (&[KEY_FILE, CERTIFICATE_FILE], [CERTIFICATE_FILE, IDENTITY_FILE]),
    ] {
        let originals: Vec<_> = replaced.iter().map(|file| fs::read(root.join(file)).unwrap()).collect();
        for file in replaced {
            fs::copy(other_root.join(file), root.join(file)).unwrap();
        }
        let Err(refused) = open(&root).server() else { panic!("{replaced:?} of another server were accepted") };
        let message = refused.to_string();
        assert!(named.iter().all(|file| message.contains(&root.join(file).display().to_string())), "{message}");
        assert!(message.contains("restore it from a backup"), "{message}");
        for (file, contents) in replaced.iter().zip(originals) {
            fs::write(root.join(file), contents).unwrap();
        }
        open(&root).server().unwrap();
    }
}

#[test]
fn changed_digit_in_the_identity_is_detected() {
    let (_folder, root, _) = new_server();
    let path = root.join(IDENTITY_FILE);
    let intact = fs::read_to_string(&path).unwrap();
    for field in ["guid", "certificate", "public_key", "signature"] {
        let at = intact.find(&format!("{field} = \"")).unwrap() + field.len() + 4;
        let digit = if &intact[at..=at] == "0" { "1" } else { "0" };
        let mut changed = intact.clone();
        changed.replace_range(at..=at, digit);
        fs::write(&path, changed).unwrap();
        assert!(matches!(open(&root).server(), Err(DirectoryError::Mismatch { .. })), "{field}");
    }
}

#[test]
fn files_readable_by_others_are_refused() {
    let (_folder, root, _) = new_server();
    for file in [IDENTITY_FILE, KEY_FILE, CERTIFICATE_FILE] {
        fs::set_permissions(root.join(file), fs::Permissions::from_mode(0o640)).unwrap();
        let Err(refused) = open(&root).server() else { panic!("{file} was accepted although others can read it") };
        assert!(refused.to_string().contains("chmod 600"), "{refused}");
        fs::set_permissions(root.join(file), fs::Permissions::from_mode(0o600)).unwrap();
    }
    fs::set_permissions(root.join(SETTINGS_FILE), fs::Permissions::from_mode(0o644)).unwrap();
    open(&root).server().unwrap();
    fs::set_permissions(&root, fs::Permissions::from_mode(0o750)).unwrap();
    let Err(refused) = DataDirectory::open(Arc::new(DiskFiles), &root) else {
        panic!("a directory with loose permissions was accepted")
    };
    assert!(refused.to_string().contains("chmod 700"), "{refused}");
}

const DAY: Duration = Duration::from_secs(24 * 3_600);

/// Membership that makes the server in `root` server 7 of a cluster.
fn new_membership(root: &Path) -> bursar_protocol::Membership {
    let cluster = ClusterId([7; 16]);
    let name = bursar_net::ClusterId::new(&cluster.to_string()).unwrap();
    let entropy = SystemEntropy::new();
    let authority = CertificateAuthority::create(&name, DAY, &Noon, &entropy).unwrap();
    let identity = PeerIdentity { member: Member::server(7), cluster: name };
    let profile = LeafProfile { identity, further_names: Vec::new(), lifetime: DAY };
    let request = open(root).server().unwrap().key.request().unwrap();
    bursar_protocol::Membership {
        cluster,
        server: ServerId(7),
        ca_certificate: authority.certificate_pem().to_owned(),
        certificate: authority.issue(&request, &profile, &Noon, &entropy).unwrap().pem,
        authority: BTreeMap::from([(AuthorityNodeId(1), "authority-1.example:4288".parse().unwrap())]),
    }
}

fn membership(root: &Path) -> Result<Option<Membership>, DirectoryError> {
    let directory = open(root);
    directory.membership(&directory.server().unwrap())
}

#[test]
fn interrupted_adoption_is_atomic_and_can_be_repeated() {
    let (_folder, root, issued) = new_server();
    let new = new_membership(&root);
    for crash_point in CrashPoint::ALL {
        for at in 0.. {
            let files = Arc::new(FaultyFiles::crashing_at(at, crash_point));
            let directory = DataDirectory::open(files.clone(), &root).unwrap();
            let attempt = directory.adopt(&directory.server().unwrap(), issued.says.secret.hash(), &new);
            if !files.has_crashed() {
                assert!(attempt.is_ok() && at == 4, "adoption succeeds after {at} disk changes");
                break;
            }
            assert!(attempt.is_err(), "{crash_point:?} at {at}");
            // The lock is the first change; the server is a member once the last file is written.
            let is_member = at == 3 && matches!(crash_point, CrashPoint::After);
            assert_eq!(membership(&root).unwrap().is_some(), is_member, "{crash_point:?} at {at}");
        }
        let adopted = membership(&root).unwrap().unwrap();
        assert_eq!((adopted.cluster, adopted.server, &adopted.authority), (new.cluster, new.server, &new.authority));
        fs::remove_file(root.join(MEMBERSHIP_FILE)).unwrap();
    }
}

#[test]
fn damaged_or_foreign_membership_is_refused() {
    let (_folder, root, issued) = new_server();
    let new = new_membership(&root);
    let directory = open(&root);
    directory.adopt(&directory.server().unwrap(), issued.says.secret.hash(), &new).unwrap();
    let is_reported = |what: &str| {
        let Err(refused) = membership(&root) else { panic!("{what} was accepted") };
        let message = refused.to_string();
        assert!(message.contains(MEMBERSHIP_FILE) && message.contains("restore it from a backup"), "{what}: {message}");
    };
    let path = root.join(MEMBERSHIP_FILE);
    let intact = fs::read_to_string(&path).unwrap();
    for (field, quotes) in [("guid", 1), ("cluster", 1), ("ca_fingerprint", 1), ("server", 0)] {
        let at = intact.find(&format!("{field} = ")).unwrap() + field.len() + 3 + quotes;
        let digit = if &intact[at..=at] == "0" { "1" } else { "0" };
        let mut changed = intact.clone();
        changed.replace_range(at..=at, digit);
        fs::write(&path, changed).unwrap();
        is_reported(field);
    }
    fs::write(&path, &intact[..intact.find("[[").unwrap()]).unwrap();
    is_reported("a membership without an authority");
    fs::write(&path, &intact).unwrap();

    let (_other_folder, other_root, others_issued) = new_server();
    let other = open(&other_root);
    other.adopt(&other.server().unwrap(), others_issued.says.secret.hash(), &new_membership(&other_root)).unwrap();
    for file in [CLUSTER_CERTIFICATE_FILE, CA_FILE, MEMBERSHIP_FILE] {
        let original = fs::read(root.join(file)).unwrap();
        fs::copy(other_root.join(file), root.join(file)).unwrap();
        is_reported(file);
        fs::write(root.join(file), original).unwrap();
    }
    assert!(membership(&root).unwrap().is_some());
}

#[test]
fn empty_directory_has_no_server() {
    let folder = tempfile::tempdir().unwrap();
    let refused = DataDirectory::open(Arc::new(DiskFiles), folder.path()).err().unwrap();
    assert!(
        matches!(refused, DirectoryError::NotInitialised(_)) && refused.to_string().contains("storage-server init"),
        "{refused}"
    );
}
