#![allow(clippy::unwrap_used, reason = "test code")]

use std::sync::LazyLock;

use bursar_net::{MasterLicenseKey, SystemEntropy};
use proptest::prelude::*;

use super::*;

/// A connection string of the first release, which must remain readable.
const CORPUS: &str = include_str!("corpus.txt");
/// The issue time of the test strings.
const NOW: Timestamp = Timestamp(1_900_000_000_000);

struct Sample {
    key: NodeKey,
    license: MasterLicenseKey,
    string: ConnectionString,
}

/// Created once, because deriving a license key is slow.
static SAMPLE: LazyLock<Sample> = LazyLock::new(|| {
    let license = MasterLicenseKey::generate(&SystemEntropy::new());
    let key = NodeKey::generate().unwrap();
    let (guid, public_key) = (ServerGuid([7; 16]), key.public_key());
    let string = ConnectionString {
        guid,
        name: "store-7".into(),
        primary_address: "store-7.example:4288".parse().unwrap(),
        secondary_address: Some("[fd00::7]:4288".parse().unwrap()),
        peer_port: 4283,
        transfer_port: 4286,
        platform: "x86_64-linux".into(),
        version: "0.1.0".into(),
        certificate: Fingerprint::from([9; 32]),
        secret: Secret::new("s3cret"),
        issued_at: NOW,
        expires_at: NOW.plus_ms(LIFETIME_MS),
        license: license.prove(&license_subject(guid, &public_key)),
        public_key,
    };
    Sample { key, license, string }
});

static LINE: LazyLock<String> = LazyLock::new(|| SAMPLE.string.encode(&SAMPLE.key).expose().to_owned());

fn decode_error(text: &str) -> ConnectionStringError {
    ConnectionString::decode(text).unwrap_err()
}

/// A connection string with changed contents and a valid signature.
fn signed(change: impl FnOnce(&mut ConnectionString)) -> String {
    let mut string = SAMPLE.string.clone();
    change(&mut string);
    string.encode(&SAMPLE.key).expose().to_owned()
}

#[test]
fn connection_string_round_trips_with_surrounding_white_space() {
    assert_eq!(ConnectionString::decode(&format!(" {}\n", *LINE)), Ok(SAMPLE.string.clone()));
    assert!(LINE.starts_with("bursar1.") && LINE.len() < 1024, "{}", *LINE);
}

#[test]
fn wrapped_connection_string_is_accepted() {
    for (width, newline) in [(76, "\n"), (64, "\r\n"), (20, "\r\n    ")] {
        let lines: Vec<&str> = LINE.as_bytes().chunks(width).map(|line| str::from_utf8(line).unwrap()).collect();
        assert_eq!(ConnectionString::decode(&format!("\u{feff}{}\n", lines.join(newline))), Ok(SAMPLE.string.clone()));
    }
}

#[test]
fn debug_output_hides_the_secret() {
    assert!(!format!("{:?}", SAMPLE.string).contains("s3cret"));
    assert!(!format!("{:?}", SAMPLE.string.encode(&SAMPLE.key)).contains("bursar1"));
}

#[test]
fn stored_connection_string_decodes_and_encodes_unchanged() {
    let read = ConnectionString::decode(CORPUS).unwrap();
    let encoded = URL_SAFE_NO_PAD.encode(frame::encode(&read).unwrap());
    assert_eq!(CORPUS.split('.').nth(1), Some(encoded.as_str()));
    let license = MasterLicenseKey::parse("BURSAR-00000-00000-00000").unwrap();
    assert_eq!(read.check(read.issued_at, &license.public_key()), Ok(()));
    assert_eq!((read.name.as_str(), read.guid), ("store-7", ServerGuid([7; 16])));
}

#[test]
fn truncated_connection_string_is_reported_as_such() {
    for end in 0..LINE.len() {
        let error = decode_error(&LINE[..end]);
        // The prefix is too short to recognize a connection string.
        let expected = if end < NAME.len() { ConnectionStringError::Foreign } else { ConnectionStringError::Truncated };
        assert_eq!(error, expected, "cut after {end}");
        assert!(error.to_string().contains("Copy the complete line"), "{error}");
    }
}

#[test]
fn overlong_text_is_rejected() {
    let error = decode_error(&format!("{}{}", *LINE, "A".repeat(TEXT_BYTES_MAX)));
    assert_eq!(error, ConnectionStringError::TooLong { bytes: LINE.len() + TEXT_BYTES_MAX });
}

#[test]
fn longest_valid_fields_fit() {
    let host = format!("{0}.{0}.{0}.{1}", "h".repeat(63), "h".repeat(61));
    let line = signed(|string| {
        string.name = "\u{10ffff}".repeat(128);
        string.primary_address = Address::new(&host, 65_535).unwrap();
        string.secondary_address = Some(Address::new(&host, 65_535).unwrap());
        string.platform = "p".repeat(WORD_BYTES_MAX);
        string.version = "v".repeat(WORD_BYTES_MAX);
        string.secret = Secret::new("s".repeat(64));
    });
    assert!(ConnectionString::decode(&line).is_ok(), "{} bytes", line.len());
}

#[test]
fn other_versions_and_other_texts_are_distinguished() {
    let rest = LINE.strip_prefix("bursar1.").unwrap();
    for version in ["2", "10", "01", "99999999"] {
        let error = decode_error(&format!("bursar{version}.{rest}"));
        assert_eq!(error, ConnectionStringError::UnknownVersion { found: version.into() });
        assert!(error.to_string().contains("same version of Bursar"), "{error}");
    }
    for other in ["", "hello", "bursar-join1.e30.00000000", &format!("bursar.{rest}"), &format!("Bursar1.{rest}")] {
        assert_eq!(decode_error(other), ConnectionStringError::Foreign, "{other}");
    }
}

#[test]
fn signature_by_another_key_is_rejected() {
    let other = NodeKey::generate().unwrap();
    assert_eq!(decode_error(SAMPLE.string.encode(&other).expose()), ConnectionStringError::Tampered);
}

#[test]
fn signed_string_with_invalid_fields_is_rejected() {
    let changes: [fn(&mut ConnectionString); 11] = [
        |string| string.name = String::new(),
        |string| string.name = "a\u{1b}[2J".into(),
        |string| string.primary_address = "store-7.example:0".parse().unwrap(),
        |string| string.secondary_address = Some("store-7.example:0".parse().unwrap()),
        |string| string.peer_port = 0,
        |string| string.transfer_port = 0,
        |string| string.platform = "<script>\n".into(),
        |string| string.version = String::new(),
        |string| string.version = "1".repeat(WORD_BYTES_MAX + 1),
        |string| string.expires_at = string.issued_at,
        |string| string.expires_at = string.issued_at.plus_ms(LIFETIME_MS + 1),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let error = decode_error(&signed(change));
        assert!(matches!(error, ConnectionStringError::Malformed { .. }), "change {number}: {error}");
    }
}

#[test]
fn check_requires_validity_period_and_license() {
    let Sample { string, license, .. } = &*SAMPLE;
    let key = license.public_key();
    let last = Timestamp(string.expires_at.0 - 1);
    let behind = Timestamp(string.issued_at.0 - AHEAD_MS_MAX);
    for good in [string.issued_at, last, behind] {
        assert_eq!(string.check(good, &key), Ok(()), "{good}");
    }
    let (expires_at, issued_at) = (string.expires_at, string.issued_at);
    assert_eq!(string.check(expires_at, &key), Err(ConnectionStringError::Expired { expires_at, now: expires_at }));
    let now = Timestamp(behind.0 - 1);
    assert_eq!(string.check(now, &key), Err(ConnectionStringError::Premature { issued_at, now }));

    let other = MasterLicenseKey::generate(&SystemEntropy::new()).public_key();
    assert_eq!(string.check(NOW, &other), Err(ConnectionStringError::ForeignLicense));
    assert_eq!(string.check(NOW, b""), Err(ConnectionStringError::ForeignLicense));
}

#[test]
fn license_proof_of_another_server_is_rejected() {
    let key = SAMPLE.license.public_key();
    let other_guid = ConnectionString { guid: ServerGuid([8; 16]), ..SAMPLE.string.clone() };
    let other_key = ConnectionString { public_key: NodeKey::generate().unwrap().public_key(), ..SAMPLE.string.clone() };
    for copied in [other_guid, other_key] {
        assert_eq!(copied.check(NOW, &key), Err(ConnectionStringError::ForeignLicense));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn every_changed_character_is_detected(at in any::<prop::sample::Index>(), to in any::<char>()) {
        let mut characters: Vec<char> = LINE.chars().collect();
        let at = at.index(characters.len());
        prop_assume!(characters[at] != to);
        characters[at] = to;
        let changed: String = characters.into_iter().collect();
        prop_assert!(ConnectionString::decode(&changed).is_err(), "changed at {at} to {to:?}");
    }

    #[test]
    fn every_changed_base64url_character_is_detected(at in any::<prop::sample::Index>(), to in "[A-Za-z0-9_.-]") {
        let at = at.index(LINE.len());
        prop_assume!(LINE[at..=at] != to);
        let mut changed = LINE.clone();
        changed.replace_range(at..=at, &to);
        prop_assert!(ConnectionString::decode(&changed).is_err(), "changed at {at} to {to:?}");
    }

    #[test]
    fn decoding_arbitrary_text_does_not_panic(text in any::<String>(), payload in any::<Vec<u8>>()) {
        let payload = URL_SAFE_NO_PAD.encode(payload);
        for text in [text.clone(), format!("bursar1.{text}"), format!("bursar1.{payload}.{}", "A".repeat(SIGNATURE_CHARACTERS))] {
            prop_assert!(ConnectionString::decode(&text).is_err());
        }
    }

    #[test]
    fn connection_string_round_trips(
        guid in any::<[u8; 16]>(),
        name in "[a-zA-Zäöü0-9._-]{1,128}",
        port in 1_u16..,
        has_secondary in any::<bool>(),
        issued_at in 0_u64..1 << 60,
        lifetime in 1..=LIFETIME_MS,
    ) {
        let mut string = SAMPLE.string.clone();
        string.guid = ServerGuid(guid);
        string.name = name;
        string.primary_address = Address::new("10.0.0.7", port).unwrap();
        string.secondary_address = string.secondary_address.filter(|_| has_secondary);
        string.issued_at = Timestamp(issued_at);
        string.expires_at = Timestamp(issued_at + lifetime);
        prop_assert_eq!(ConnectionString::decode(string.encode(&SAMPLE.key).expose()), Ok(string));
    }
}
