//! Manifests, their signatures and their files. The fixtures contain the compatibility tables from the release notes of the
//! original product. Dates, files, levels and the version 4.3.0 are examples.

#![allow(clippy::unwrap_used, reason = "a test fails on unexpected values")]

use std::time::{Duration, UNIX_EPOCH};

use bursar_domain::{
    Level, Name, Timestamp,
    release::{File, Terms},
};
use bursar_releases::{
    FileError, Manifest, ManifestError, NewSignature, PublicKey, SignError, TEMPLATE, VerifyError, Version, needs_password, sign,
    verify,
};
use minisign::{KeyAlgorithm, KeyPair};

const OLDER: &str = include_str!("fixtures/4.1.6.json");
const NEWER: &str = include_str!("fixtures/4.3.0.json");

fn manifest(json: &str) -> Manifest {
    Manifest::parse(json.as_bytes()).unwrap()
}

fn version(text: &str) -> Version {
    text.parse().unwrap()
}

/// The contents of a new secret key file without a password.
fn secret_key() -> String {
    KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519).unwrap().sk.to_box(None).unwrap().into_string()
}

fn signed(json: &str) -> (NewSignature, PublicKey) {
    let signature = sign(json.as_bytes(), "manifest.json", &secret_key(), None).unwrap();
    let key = PublicKey::parse(&signature.public_key).unwrap();
    (signature, key)
}

#[test]
fn manifest_is_unchanged_after_reading_and_writing() {
    for json in [OLDER, NEWER] {
        assert_eq!(manifest(&manifest(json).to_json().unwrap()), manifest(json));
    }
}

#[test]
fn compatibility_follows_versions_and_patterns() {
    let release = manifest(NEWER);
    let [_, backup, share, mobile] = &release.components[..] else { panic!("{release:?}") };
    for (component, platform, text, expected) in [
        (backup, "Linux", "4.3.5", true),
        (backup, "Windows", "4.2.7", true),
        (backup, "Linux", "4.1.6", false),
        (share, "Windows", "4.2.0", true),
        (share, "Windows", "4.3.0", false),
        (share, "Linux", "4.2.0", false),
        (mobile, "iOS", "4.3.1", true),
    ] {
        assert_eq!(component.is_compatible(platform, &version(text)), expected, "{} {platform} {text}", component.name);
    }
    assert_eq!(backup.platforms[0].starred_versions(), ["4.3.5*", "4.3.x", "4.2.x"]);
    assert_eq!(mobile.platforms[1].starred_versions(), ["4.3.1", "4.3.0*", "4.2.0"]);
}

#[test]
fn upgrade_needs_a_version_within_the_range() {
    let release = manifest(NEWER);
    for (current, is_newer, can_upgrade) in
        [("4.1.6", true, false), ("4.2", true, true), ("4.2.9", true, true), ("4.3", false, false), ("4.4", false, false)]
    {
        let current = version(current);
        assert_eq!((release.is_newer_than(&current), release.can_upgrade_from(&current)), (is_newer, can_upgrade), "{current}");
    }
}

#[test]
fn release_expires_after_its_last_day() {
    // 2016-06-02T00:00:00Z
    let end = UNIX_EPOCH + Duration::from_secs(1_464_825_600);
    let release = manifest(NEWER);
    assert!(!release.is_expired(end - Duration::from_secs(1)) && release.is_expired(end));
    assert!(!manifest(OLDER).is_expired(end));
}

#[test]
fn ledger_gets_the_terms_of_a_release() {
    let mut release = manifest(NEWER);
    release.migrations = vec!["archive index".to_owned()];
    release.files.pop();
    let name = |text: &str| Name::parse("name", text).unwrap();
    let expected = Terms {
        minimum_version: version("4.2.0"),
        level: Level::THIRD,
        waiting_ms: 86_400_000,
        // 2016-06-02T00:00:00Z
        expires_at: Some(Timestamp(1_464_825_600_000)),
        migrations: vec![name("archive index")],
        files: vec![File {
            component: name("server"),
            platform: name("Linux"),
            name: name("bursar-4.3.0-linux.tar.gz"),
            bytes: 41_000_000,
            sha256: "823e9a73fe9d5e5a7bcf0f999a87bfa7c86036385d7bee2bd9ed28cdd404553e".parse().unwrap(),
        }],
    };
    assert_eq!(release.terms().unwrap(), expected);
    assert_eq!(manifest(OLDER).terms().unwrap().expires_at, None);
    release.level = 65_536;
    assert_eq!(release.terms().unwrap_err().to_string(), "level must be at most 65535");
}

#[test]
fn invalid_manifests_are_refused_with_the_reason() {
    let file = "bursar-4.3.0-linux.tar.gz";
    for (from, to, expected) in [
        (r#""format": 1"#, r#""format": 2"#, "it has format 2, but this version of bursar reads only format 1"),
        (r#""level": 3"#, r#""level": 3, "levle": 3"#, "unknown field `levle`"),
        (r#""level": 3"#, r#""level": 0"#, "level must be at least 1"),
        (r#""4.3.x""#, r#""4.3.*""#, "“4.3.*” is not a version pattern: "),
        (r#""minimum_version": "4.2.0""#, r#""minimum_version": "4.3""#, "minimum_version 4.3 must be lower than version 4.3.0"),
        (r#""expires": "2016-06-01""#, r#""expires": "2015-05-31""#, "expires 2015-05-31 is before date 2015-06-01"),
        (r#""expires": "2016-06-01""#, r#""expires": "soon""#, "“soon” is not a date such as 2027-02-01"),
        (r#""name": "Mac""#, r#""name": "windows""#, "component “share app”: platform “windows” is listed twice"),
        (r#""name": "Mac""#, r#""name": "all operating systems""#, "“all operating systems” must be the only platform"),
        (r#""name": "share app""#, r#""name": "Server""#, "component “Server” is listed twice"),
        (r#""name": "share app""#, r#""name": " app""#, "component “ app”: the name must have 1 to 128 characters"),
        (r#""component": "server""#, r#""component": "agent""#, "is for component “agent”, which is not listed"),
        (r#""platform": "Windows""#, r#""platform": "linux""#, "more than one file for component “server” on platform “linux”"),
        (r#""platform": "Windows""#, r#""platform": """#, "platform “”: the name must have 1 to 128 characters"),
        (r#""size": 41000000"#, r#""size": 0"#, "file “bursar-4.3.0-linux.tar.gz” has no size, or is empty"),
        (r#""sha256": ""#, r#""sha256": "0"#, "sha256 must have 64 lower-case hexadecimal digits"),
        (r#""notes": """#, r#""notes": "\u001b[2J""#, "notes must not contain control characters"),
        (file, "../passwd", "file “../passwd”: the name must start with a letter or digit"),
        (file, "/etc/passwd", "without a path"),
        (file, r"C:\\passwd", "without a path"),
        (file, ".profile", "without a path"),
    ] {
        let json = NEWER.replacen(from, to, 1);
        assert_ne!(json, NEWER, "{from}");
        let error = Manifest::parse(json.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(expected), "{to}: {error}");
    }
}

#[test]
fn names_without_an_effect_are_refused() {
    let check = |from: &str, to: &str| {
        let json = NEWER.replace(from, to);
        assert_ne!(json, NEWER, "{from}");
        manifest(&json).check_effective().map_err(|error| error.to_string())
    };
    let migration = |name: &str| check(r#""migrations": []"#, &format!(r#""migrations": ["{name}"]"#));
    assert!(migration("cpd.restore").unwrap_err().contains("“cpd.restore” does not exist: use restore-permission"));
    assert_eq!(migration("restore-permission"), Ok(()));

    let platform = |name: &str| check(r#""platform": "Linux""#, &format!(r#""platform": "{name}""#));
    assert!(platform("linux-amd64").unwrap_err().contains("use x86_64-linux for amd64"));
    assert_eq!([platform("x86_64-linux"), platform("AArch64-Linux"), platform("linux")], [Ok(()), Ok(()), Ok(())]);
}

#[test]
fn lists_notes_and_size_are_bounded() {
    let mut many = manifest(NEWER);
    many.migrations = (0..65).map(|number| format!("migration {number}")).collect();
    assert_eq!(many.to_json().unwrap_err().to_string(), "there are more than 64 migrations");
    let mut long = manifest(NEWER);
    long.notes = "é".repeat(65_537);
    assert_eq!(long.to_json().unwrap_err().to_string(), "notes must have at most 65536 characters");
    let large = NEWER.to_owned() + &" ".repeat(1024 * 1024);
    assert!(matches!(Manifest::parse(large.as_bytes()), Err(ManifestError::TooLarge)));
}

#[test]
fn template_is_complete_after_measuring_its_files() {
    assert!(Manifest::parse(TEMPLATE.as_bytes()).is_err());
    let mut template = Manifest::parse_template(TEMPLATE.as_bytes()).unwrap();
    template.files[0].measure(&b"abc"[..]).unwrap();
    let file = &manifest(&template.to_json().unwrap()).files[0];
    assert_eq!(file.size, 3);
    assert_eq!(file.sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!(file.md5, "900150983cd24fb0d6963f7d28e17f72");
}

#[test]
fn signed_manifest_is_verified_and_altered_ones_are_not() {
    let (signature, key) = signed(NEWER);
    let verified = verify(NEWER.as_bytes(), &signature.text, &key).unwrap();
    assert_eq!((verified.manifest, verified.comment.as_str()), (manifest(NEWER), "file:manifest.json\tversion:4.3.0"));

    let altered = NEWER.replacen("4.2.0", "4.1.0", 1);
    assert!(matches!(verify(altered.as_bytes(), &signature.text, &key), Err(VerifyError::Altered)));
    let comment = signature.text.replace("version:4.3.0", "version:4.3.9");
    assert!(matches!(verify(NEWER.as_bytes(), &comment, &key), Err(VerifyError::Altered)));
    let (_, other_key) = signed(NEWER);
    assert!(matches!(verify(NEWER.as_bytes(), &signature.text, &other_key), Err(VerifyError::OtherKey)));
    assert!(matches!(verify(NEWER.as_bytes(), "text\n", &key), Err(VerifyError::NotASignature)));
    // Signature files are text: their line ends do not matter.
    verify(NEWER.as_bytes(), &signature.text.replace('\n', "\r\n"), &key).unwrap();
}

#[test]
fn change_by_an_editor_is_named() {
    let (signature, key) = signed(NEWER);
    let windows = NEWER.replace('\n', "\r\n");
    for (json, change) in [
        (format!("\u{feff}{NEWER}"), "a byte-order mark"),
        (windows.clone(), "Windows line ends (CRLF)"),
        (format!("\u{feff}{windows}"), "a byte-order mark and Windows line ends (CRLF)"),
    ] {
        let error = verify(json.as_bytes(), &signature.text, &key).unwrap_err().to_string();
        assert!(error.starts_with(&format!("it was saved by an editor, which has added {change}, and ")), "{error}");
    }
    let marked = format!("\u{feff}{NEWER}");
    let error = sign(marked.as_bytes(), "manifest.json", &secret_key(), None).unwrap_err();
    assert!(matches!(error, SignError::Manifest(ManifestError::ByteOrderMark)), "{error}");
}

#[test]
fn keys_with_and_without_a_password_sign() {
    let KeyPair { pk, sk } =
        KeyPair::generate_encrypted_keypair(KeyAlgorithm::Ed25519, Some("correct horse".to_owned())).unwrap();
    let secret = sk.to_box(None).unwrap().into_string();
    assert!(needs_password(&secret).unwrap() && !needs_password(&secret_key()).unwrap());
    let sign = |password: &str| sign(NEWER.as_bytes(), "manifest.json", &secret, Some(password.to_owned()));
    assert!(matches!(sign("wrong horse"), Err(SignError::WrongPassword)));
    let signature = sign("correct horse").unwrap();
    // The contents of a public key file are accepted as well.
    let key = PublicKey::parse(&pk.to_box().unwrap().into_string()).unwrap();
    assert_eq!(key.to_string(), signature.public_key);
    verify(NEWER.as_bytes(), &signature.text, &key).unwrap();

    assert!(PublicKey::parse(&secret).is_err());
    assert!(matches!(needs_password(&signature.text), Err(SignError::NotAKey)));
}

#[test]
fn key_whose_signatures_no_node_verifies_is_refused() {
    let secret = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::SlhDsa).unwrap().sk.to_box(None).unwrap().into_string();
    let error = sign(NEWER.as_bytes(), "manifest.json", &secret, None).unwrap_err();
    assert!(error.to_string().contains("the key uses SLH-DSA, but Bursar verifies only Ed25519"), "{error}");
}

#[test]
fn downloaded_file_is_compared_with_the_manifest() {
    let mut release = manifest(NEWER);
    let (linux, windows) = (b"for Linux", b"for Windows");
    release.files[0].measure(&linux[..]).unwrap();
    release.files[1].measure(&windows[..]).unwrap();
    let verify = |number: usize, content: &[u8]| release.verify_file(&release.files[number], content);
    verify(0, linux).unwrap();
    verify(1, windows).unwrap();
    assert!(matches!(verify(0, b"for Lin"), Err(FileError::Truncated { actual: 7, expected: 9 })));
    assert!(matches!(verify(0, b"for Linux!"), Err(FileError::TooLong { expected: 9 })));
    assert!(matches!(verify(0, b"for linux"), Err(FileError::Changed { .. })));
    let error = verify(1, linux).unwrap_err().to_string();
    assert_eq!(
        error, "is for the wrong platform: its content is that of bursar-4.3.0-linux.tar.gz, for server on Linux",
        "the file of another platform"
    );
    let mut endless = std::io::repeat(0);
    assert!(matches!(release.verify_file(&release.files[0], &mut endless), Err(FileError::TooLong { .. })));
}

/// `minisign -G -W` creates such keys.
#[test]
fn key_without_password_and_checksum_signs() {
    let KeyPair { pk, sk } = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519).unwrap();
    let mut bytes = sk.to_bytes();
    let checksum = bytes.len() - 32;
    bytes[checksum..].fill(0);
    let sign_with = |bytes: &[u8]| {
        let key = format!("untrusted comment: secret key\n{}\n", data_encoding::BASE64.encode(bytes));
        sign(NEWER.as_bytes(), "manifest.json", &key, None)
    };
    let signature = sign_with(&bytes).unwrap();
    verify(NEWER.as_bytes(), &signature.text, &PublicKey::parse(&pk.to_base64()).unwrap()).unwrap();
    bytes[checksum - 64] ^= 1;
    assert!(sign_with(&bytes).is_err(), "a damaged key is still refused");
}
