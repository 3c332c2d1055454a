//! Decoding arbitrary bytes must return a value or an error. It must never panic, and its use of memory must be limited by the
//! size of the input.

use std::{env, fmt::Debug, process::Command, sync::LazyLock};

use bursar_domain::{
    Projection, Proposal, Record, Sealed, State, Submission,
    alert::Alert,
    authority_node::AuthorityNode,
    cluster::Cluster,
    destination::Destination,
    encoding::{DecodeError, Encoded, Kind, decode, encode},
    join_token::JoinToken,
    operation::Operation,
    release::Release,
    release_key::ReleaseKey,
    requests::StoredRequest,
    role::Role,
    server::Server,
    site::Site,
    state::Header,
    store_point::StorePoint,
    token::Token,
    upgrade::Upgrade,
    user::User,
};
use bursar_testing::scaled;
use proptest::{collection::vec, prelude::*, sample::Index};

use crate::specimens::{self, Specimen};

/// Built once, because that takes far longer than a test case.
static SPECIMENS: LazyLock<Vec<Specimen>> = LazyLock::new(specimens::all);

fn config() -> ProptestConfig {
    ProptestConfig { cases: scaled(200, 4_000), failure_persistence: None, ..ProptestConfig::default() }
}

/// Decodes `bytes` as every type.
fn read_as_anything(bytes: &[u8]) {
    fn read<T: Encoded + PartialEq + Debug>(bytes: &[u8]) {
        if let Ok(value) = decode::<T>(bytes) {
            assert_eq!(decode::<T>(&encode(&value)).as_ref(), Ok(&value), "a decoded value must be encodable");
        }
    }
    read::<Submission>(bytes);
    read::<Record>(bytes);
    read::<Header>(bytes);
    read::<Cluster>(bytes);
    read::<Site>(bytes);
    read::<Destination>(bytes);
    read::<AuthorityNode>(bytes);
    read::<Operation>(bytes);
    read::<Token>(bytes);
    read::<JoinToken>(bytes);
    read::<StoredRequest>(bytes);
    read::<Server>(bytes);
    read::<StorePoint>(bytes);
    read::<Alert>(bytes);
    read::<Role>(bytes);
    read::<User>(bytes);
    read::<ReleaseKey>(bytes);
    read::<Release>(bytes);
    read::<Upgrade>(bytes);
    read::<Projection>(bytes);
    if let Ok(proposal) = Proposal::decode(bytes) {
        assert_eq!(Proposal::decode(&proposal.encode()), Ok(proposal));
    }
    if let Ok(sealed) = Sealed::open(bytes.to_vec()) {
        assert_eq!(sealed.bytes, bytes);
    }
    if let Ok(state) = State::import([encode(&Header::default()).as_slice(), bytes]) {
        assert!(state.export().count() > 0);
    }
}

/// A corruption of encoded bytes.
#[derive(Clone, Debug)]
enum Damage {
    Flip { at: Index, bit: u8 },
    Set { at: Index, to: u8 },
    Cut { at: Index },
    Insert { at: Index, bytes: Vec<u8> },
    Repeat { from: Index, to: Index },
}

impl Damage {
    fn apply(&self, bytes: &mut Vec<u8>) {
        let position = |index: &Index, bytes: &[u8]| index.index(bytes.len() + 1);
        match self {
            Self::Flip { at, bit } if !bytes.is_empty() => {
                let at = at.index(bytes.len());
                bytes[at] ^= 1 << (bit % 8);
            }
            Self::Set { at, to } if !bytes.is_empty() => {
                let at = at.index(bytes.len());
                bytes[at] = *to;
            }
            Self::Flip { .. } | Self::Set { .. } => {}
            Self::Cut { at } => bytes.truncate(position(at, bytes)),
            Self::Insert { at, bytes: inserted } => {
                let at = position(at, bytes);
                bytes.splice(at..at, inserted.iter().copied());
            }
            Self::Repeat { from, to } => {
                let (from, to) = (position(from, bytes), position(to, bytes));
                let part = bytes[from.min(to)..from.max(to)].to_vec();
                bytes.splice(from..from, part);
            }
        }
    }
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        (any::<Index>(), any::<u8>()).prop_map(|(at, bit)| Damage::Flip { at, bit }),
        (any::<Index>(), any::<u8>()).prop_map(|(at, to)| Damage::Set { at, to }),
        any::<Index>().prop_map(|at| Damage::Cut { at }),
        (any::<Index>(), vec(any::<u8>(), 1..8)).prop_map(|(at, bytes)| Damage::Insert { at, bytes }),
        (any::<Index>(), any::<Index>()).prop_map(|(from, to)| Damage::Repeat { from, to }),
    ]
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn damaged_bytes_do_not_panic(specimen: Index, damages in vec(damage(), 1..5)) {
        let mut bytes = SPECIMENS[specimen.index(SPECIMENS.len())].bytes.clone();
        for damage in damages {
            damage.apply(&mut bytes);
        }
        read_as_anything(&bytes);
    }

    #[test]
    fn random_bytes_do_not_panic(kind in 0..36_u8, version in 0..3_u8, rest in vec(any::<u8>(), 0..200)) {
        let mut bytes = vec![kind, version];
        bytes.extend(rest);
        read_as_anything(&bytes);
    }
}

#[test]
fn truncated_or_extended_bytes_are_rejected() {
    for specimen in specimens::all() {
        for length in 0..specimen.bytes.len() {
            assert!((specimen.read)(&specimen.bytes[..length]).is_err(), "{} truncated to {length} bytes", specimen.path());
        }
        let longer = [specimen.bytes.as_slice(), &[0xc0]].concat();
        assert!((specimen.read)(&longer).is_err(), "{} with a trailing byte", specimen.path());
    }
}

#[test]
fn unknown_field_is_rejected() {
    for specimen in specimens::all() {
        let mut bytes = specimen.bytes.clone();
        // MessagePack has a short header for maps with up to 15 entries.
        match bytes[2] {
            0x80..=0x8e => bytes[2] += 1,
            0x8f => drop(bytes.splice(2..3, [0xde, 0, 16])),
            0xde => bytes[4] += 1,
            _ => panic!("{} does not begin with a map", specimen.path()),
        }
        bytes.extend_from_slice(b"\xa7unknown\xc0");
        let Err(DecodeError::Malformed { detail, .. }) = (specimen.read)(&bytes) else {
            panic!("{} with an unknown field was accepted", specimen.path());
        };
        assert!(detail.contains("unknown field"), "{detail}");
    }
}

#[test]
fn other_versions_and_kinds_are_rejected() {
    for specimen in specimens::all() {
        let refusal = |change: fn(&mut [u8])| {
            let mut bytes = specimen.bytes.clone();
            change(&mut bytes);
            (specimen.read)(&bytes).err()
        };
        assert!(matches!(refusal(|bytes| bytes[1] = 2), Some(DecodeError::Newer { found: 2, supported: 1, .. })));
        assert!(matches!(refusal(|bytes| bytes[1] = 0), Some(DecodeError::Malformed { .. })));
        assert!(matches!(refusal(|bytes| bytes[0] = 0xff), Some(DecodeError::WrongKind { found: 0xff, .. })));
    }
    assert!(matches!(decode::<Site>(&[Kind::Site as u8]), Err(DecodeError::Malformed { .. })));
    assert!(matches!(decode::<Site>(&[]), Err(DecodeError::Malformed { .. })));
}

#[test]
fn invalid_request_id_is_rejected() {
    let specimen = specimens::all()
        .into_iter()
        .find(|specimen| specimen.path().starts_with("request_id/given"))
        .expect("the specimen exists");
    let id = specimen.bytes.windows(7).position(|bytes| bytes == b"3f0c-91").expect("encoded request id");
    let mut bytes = specimen.bytes.clone();
    bytes[id + 4] = b' ';
    let Err(DecodeError::Malformed { detail, .. }) = (specimen.read)(&bytes) else { panic!("a space was accepted") };
    assert!(detail.contains("visible ASCII"), "{detail}");
}

/// The first byte of a string, binary, array, map and extension whose length follows, here four billion elements.
const LENGTH_MARKERS: [u8; 5] = [0xdb, 0xc6, 0xdd, 0xdf, 0xc9];

mod child_process {
    use super::*;

    #[test]
    #[ignore = "runs in a process with little memory, started by `decoding_uses_little_memory`"]
    fn excessive_lengths_are_rejected() {
        for specimen in specimens::all() {
            for position in (2..specimen.bytes.len()).step_by(scaled(7, 1)) {
                for marker in LENGTH_MARKERS {
                    let claim = [&specimen.bytes[..position], &[marker, 0xff, 0xff, 0xff, 0xff], &[1; 64]].concat();
                    assert!((specimen.read)(&claim).is_err(), "{} with an excessive length at {position}", specimen.path());
                }
            }
            for nest in [0x91, 0x81] {
                let nested = [&specimen.bytes[..2], &[nest; 1 << 20]].concat();
                assert!((specimen.read)(&nested).is_err(), "{} with deep nesting", specimen.path());
            }
        }
    }
}

#[test]
fn decoding_uses_little_memory() {
    const KIBIBYTES: &str = "1000000";
    let output = Command::new("sh")
        .args(["-c", r#"ulimit -v "$0" && exec "$@""#, KIBIBYTES])
        .arg(env::current_exe().expect("path of the test program"))
        .args(["--exact", "decoding::child_process::excessive_lengths_are_rejected", "--ignored", "--test-threads", "1"])
        .output()
        .expect("start a shell");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains("1 passed"), "{printed}\n{}", String::from_utf8_lossy(&output.stderr));
}
