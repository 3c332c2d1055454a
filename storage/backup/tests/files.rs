//! Backups as files: written in parts, read again, damaged, and opened with keys as people store them.

#![allow(clippy::unwrap_used, reason = "test code")]

use bursar_backup::{
    BackupReader, BackupWriter, Contents, Header, KeyError, ReadError, Recipient, SecretKeys, Source, WriteError,
};
use bursar_domain::{Actor, Level, Proposal, Revision, State, Timestamp, evolve};
use bursar_net::{ClusterKey, SEALED_CA_KEY, SystemEntropy};
use bursar_testing::{Founding, History, Ledger, first_token, node_facts, submission};

const NOW: Timestamp = Timestamp(1_760_000_000_123);

struct Cluster {
    ledger: Ledger,
    /// The state at the floor.
    base: State,
    key: ClusterKey,
}

impl Cluster {
    /// A cluster after a random history.
    fn new(proposals: usize) -> Self {
        let (mut ledger, key) = (Ledger::default(), ClusterKey::generate(&SystemEntropy::new()));
        let sealed_ca_key = key.seal(SEALED_CA_KEY, b"a private key", &SystemEntropy::new());
        for command in [Founding { sealed_ca_key, ..Founding::by(node_facts(1)) }.command(), first_token()] {
            ledger.put(&Proposal { time: NOW, submission: submission(Actor::Founder, command) });
        }
        let mut history = History::behind(&ledger.state, 7);
        for _ in 0..proposals {
            ledger.put(&history.next(&ledger.state));
        }
        Self { ledger, base: State::default(), key }
    }

    fn header(&self) -> Header {
        Header::of(&self.ledger.state, "0.1.0", NOW).unwrap()
    }

    fn backup(&self, header: &Header, recipients: &[Recipient]) -> Vec<u8> {
        let records = self.ledger.journal.iter().map(|sealed| sealed.bytes.clone()).collect();
        let source = Box::new(Pages { base: self.base.clone(), records });
        BackupWriter::new(header, source, &self.key, recipients).flat_map(Result::unwrap).collect()
    }
}

/// A history in small pages.
struct Pages {
    base: State,
    /// All records from the first.
    records: Vec<Vec<u8>>,
}

impl Source for Pages {
    fn floor(&self) -> Revision {
        self.base.revision()
    }

    fn base_items(&self, page: u32) -> Result<Vec<Vec<u8>>, WriteError> {
        Ok(self.base.export().skip(3 * page as usize).take(3).collect())
    }

    fn records(&self, after: Revision, upto: Revision, _: usize) -> Result<Vec<Vec<u8>>, WriteError> {
        Ok(self.records[after.0 as usize..upto.0 as usize].iter().take(7).cloned().collect())
    }
}

fn new_key() -> (Recipient, SecretKeys) {
    let (recipient, file) = SecretKeys::generate();
    (recipient, file.parse().unwrap())
}

fn read(file: &[u8], keys: &SecretKeys) -> Result<Contents, ReadError> {
    BackupReader::open(file, keys, Level::SUPPORTED)?.finish()
}

fn refusal(file: &[u8], keys: &SecretKeys) -> String {
    read(file, keys).err().expect("the backup is refused").to_string()
}

#[test]
fn each_recipient_reads_the_same_state() {
    let (cluster, (first, first_keys), (second, second_keys)) = (Cluster::new(500), new_key(), new_key());
    let file = cluster.backup(&cluster.header(), &[first, second]);
    for keys in [first_keys, second_keys] {
        let contents = read(&file, &keys).unwrap();
        assert_eq!((contents.header, contents.state.digest()), (cluster.header(), cluster.ledger.state.digest()));
        assert_eq!(contents.cluster_key.as_bytes(), cluster.key.as_bytes());
    }
    assert!(file.len() < cluster.ledger.journal.iter().map(|sealed| sealed.bytes.len()).sum::<usize>() / 2, "it is compressed");
    assert!(refusal(&file, &new_key().1).starts_with("it is not encrypted to age1"));
}

#[test]
fn base_replaces_the_records_below_the_floor() {
    let (mut cluster, (recipient, keys)) = (Cluster::new(100), new_key());
    let backup = |cluster: &Cluster| cluster.backup(&cluster.header(), std::slice::from_ref(&recipient));
    assert_eq!(read(&backup(&cluster), &keys).unwrap().header.format, 1, "older programs can read it");
    for floor in [5, cluster.ledger.journal.len()] {
        for sealed in &cluster.ledger.journal[cluster.base.revision().0 as usize..floor] {
            evolve(&mut cluster.base, sealed);
        }
        let Contents { header, state, .. } = read(&backup(&cluster), &keys).unwrap();
        assert_eq!((header.format, header.floor, state.digest()), (2, Revision(floor as u64), cluster.ledger.state.digest()));
    }
    cluster.base = cluster.base.in_epoch(bursar_domain::Epoch(7));
    assert!(refusal(&backup(&cluster), &keys).contains("the records lead to the digest"));
}

#[test]
fn flipped_missing_and_added_bytes_are_detected() {
    let (cluster, (recipient, keys)) = (Cluster::new(0), new_key());
    let file = cluster.backup(&cluster.header(), &[recipient]);
    for position in (0..file.len()).step_by(23).chain([file.len() - 1]) {
        let mut flipped = file.clone();
        flipped[position] ^= 1;
        assert!(read(&flipped, &keys).is_err(), "bit flipped in byte {position}");
        assert!(read(&file[..position], &keys).is_err(), "cut after {position} bytes");
    }
    assert!(refusal(&[&file[..], b"\n"].concat(), &keys).starts_with("it is damaged or incomplete"));
    assert!(refusal(&file[..file.len() - 1], &keys).starts_with("it is damaged or incomplete"));
    assert!(refusal(b"a letter", &keys).starts_with("it is not a backup"));
}

#[test]
fn records_must_lead_to_the_state_of_the_node() {
    let (mut cluster, (recipient, keys)) = (Cluster::new(20), new_key());
    let refused = |cluster: &Cluster, header| refusal(&cluster.backup(&header, std::slice::from_ref(&recipient)), &keys);
    let diverged = Header { digest: Cluster::new(0).header().digest, ..cluster.header() };
    assert!(refused(&cluster, diverged).contains("the records lead to the digest"));
    cluster.key = Cluster::new(0).key;
    assert!(refused(&cluster, cluster.header()).contains("its cluster key does not open"));
    cluster.ledger.journal.swap(1, 2);
    assert!(refused(&cluster, cluster.header()).contains("after revision 1: the next record does not continue"));
}

#[test]
fn newer_formats_and_levels_are_named() {
    let (cluster, (recipient, keys)) = (Cluster::new(0), new_key());
    let refused = |header| refusal(&cluster.backup(&header, std::slice::from_ref(&recipient)), &keys);
    assert!(
        refused(Header { format: 3, ..cluster.header() }).starts_with("it has format 3, which this program does not support")
    );
    assert!(refused(Header { level: Level(99), ..cluster.header() }).starts_with("it has feature level 99 of version 0.1.0"));
}

/// The file was written by `bursar cluster backup`, and its key by `age-keygen`. Every later version must read it.
#[test]
fn stored_backup_of_format_1_is_read() {
    let keys = include_str!("corpus/format-1.key").parse().unwrap();
    let Contents { state, .. } = read(include_bytes!("corpus/format-1.backup"), &keys).unwrap();
    assert_eq!((state.authority_nodes().len(), state.servers().len(), state.store_points().len()), (3, 2, 2));
}

#[test]
fn keys_are_read_as_people_store_them() {
    let (recipient, file) = SecretKeys::generate();
    let (recipient, key) = (recipient.to_string(), file.lines().last().unwrap());
    let wrapped = format!("{}\r\n  {}", &key[..30], &key[30..]);
    for text in [file.replace('\n', "\r\n"), format!("\u{feff}{}", *file), key.to_lowercase(), wrapped] {
        assert_eq!(text.parse::<SecretKeys>().unwrap().recipients().next().unwrap().to_string(), recipient);
    }
    assert_eq!(format!("{}{}", *file, *SecretKeys::generate().1).parse::<SecretKeys>().unwrap().recipients().count(), 2);
    assert_eq!(format!(" {}\r\n", recipient.to_uppercase()).parse::<Recipient>().unwrap().to_string(), recipient);

    assert_eq!(recipient.parse::<SecretKeys>().err(), Some(KeyError::PublicInsteadOfSecret));
    assert_eq!(key[..73].parse::<SecretKeys>().err(), Some(KeyError::InvalidSecret));
    assert_eq!("".parse::<SecretKeys>().err(), Some(KeyError::InvalidSecret));
    assert_eq!(file.parse::<Recipient>().err(), Some(KeyError::SecretInsteadOfPublic));
    assert_eq!(recipient[..61].parse::<Recipient>().err(), Some(KeyError::InvalidPublic));
}

#[test]
fn only_names_of_own_backups_are_recognised() {
    let header = Cluster::new(0).header();
    let name = header.file_name();
    assert_eq!(name, "bursar-01010101-e1-20251009T085320.123Z-r5.backup");
    assert!(header.is_name_of_same_epoch(&name));
    for other in [
        name.replace("0101-", "0102-"),
        name.replace("-e1-", "-e12-"),
        name.replace(".backup", "-keep.backup"),
        format!("{name}.copy"),
    ] {
        assert!(!header.is_name_of_same_epoch(&other), "{other}");
    }
}
