//! Finds leaked secrets: knows what identifies each secret, and which files may contain it.
//!
//! A secret text is identified by its longest part without special characters. Secret bytes are identified by their raw form and
//! by the usual textual forms of bytes ([`forms`]). A private key is identified by the lines of its PEM form and by the bytes of
//! its scalar. Any occurrence outside of the files that may contain the secret is a leak.

mod forms;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Shorter patterns could occur by chance.
const PATTERN_BYTES_MIN: usize = 16;
/// The bytes before the scalar in a private key (RFC 5915): version 1, and the length 32.
const SCALAR_PREFIX: [u8; 5] = [0x02, 0x01, 0x01, 0x04, 0x20];
const SCALAR_BYTES: usize = 32;

/// The secrets of a simulation. Clones refer to the same simulation.
#[derive(Clone, Default)]
pub struct Secrets {
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    secrets: Vec<Secret>,
    /// The index of the secret that each pattern identifies.
    patterns: BTreeMap<Vec<u8>, usize>,
    /// Whether any pattern starts with these two bytes. Empty without patterns.
    prefixes: Vec<bool>,
    /// The secret that each file should contain now.
    expected: BTreeMap<PathBuf, usize>,
    /// Leaks in API responses.
    response_leaks: Vec<String>,
}

#[derive(Debug)]
struct Secret {
    /// A description for reports, which does not reveal the secret.
    what: String,
    /// The files that may contain it.
    allowed_files: BTreeSet<PathBuf>,
}

/// A secret found in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// The file may contain it.
    Allowed,
    /// The file must not contain it. Has the description of the secret.
    Leaked(String),
}

impl Secrets {
    /// Adds a secret text that the files `allowed_files` may contain.
    pub fn text(&self, what: impl fmt::Display, text: &str, allowed_files: &[PathBuf]) {
        let parts = text.split(|character: char| !(character.is_ascii_alphanumeric() || "+/-_".contains(character)));
        let pattern = parts.max_by_key(|part| part.len()).expect("`split` returns at least one part");
        self.known().add(&what, vec![pattern.as_bytes().to_vec()], allowed_files);
    }

    /// Adds secret bytes.
    pub fn bytes(&self, what: impl fmt::Display, bytes: &[u8], allowed_files: &[PathBuf]) {
        self.known().add(&what, forms::of(bytes), allowed_files);
    }

    /// Adds a private key in PEM form.
    pub fn private_key(&self, what: impl fmt::Display, pem: &str, allowed_files: &[PathBuf]) {
        let lines: Vec<&str> = pem.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("-----")).collect();
        let der = STANDARD.decode(lines.concat()).expect("the inner lines of a PEM are base64");
        let before = der.windows(SCALAR_PREFIX.len()).position(|found| found == SCALAR_PREFIX);
        let scalar = &der[before.expect("a private key has a scalar") + SCALAR_PREFIX.len()..][..SCALAR_BYTES];
        let mut patterns = forms::of(scalar);
        // The last line belongs to the public key.
        patterns.extend(lines[..lines.len() - 1].iter().map(|line| line.as_bytes().to_vec()));
        self.known().add(&what, patterns, allowed_files);
    }

    /// Returns the description of a secret that `bytes` contain.
    pub fn leak_in(&self, bytes: &[u8]) -> Option<String> {
        let known = self.known();
        known.found_in(bytes).next().map(|secret| known.secrets[secret].what.clone())
    }

    /// Returns the secrets that a file contains.
    pub fn found_at(&self, path: &Path, contents: &[u8]) -> Vec<Found> {
        let known = self.known();
        let found = |secret: usize| match &known.secrets[secret] {
            secret if secret.is_allowed_in(path) => Found::Allowed,
            secret => Found::Leaked(secret.what.clone()),
        };
        known.found_in(contents).map(found).collect()
    }

    /// Returns the description of the secret that a file should contain, if the file lacks it.
    pub fn missing_at(&self, path: &Path, contents: &[u8]) -> Option<String> {
        let known = self.known();
        let expected = *known.expected.get(path)?;
        let is_found = known.found_in(contents).any(|secret| secret == expected);
        (!is_found).then(|| known.secrets[expected].what.clone())
    }

    /// Checks an API response, described by `what`, for leaks.
    pub fn check_for_leaks(&self, what: impl fmt::Display, response: &[u8]) {
        if let Some(leak) = self.leak_in(response) {
            self.known().response_leaks.push(format!("{what} shows {leak}"));
        }
    }

    /// Returns the first leak in an API response.
    pub fn first_response_leak(&self) -> Option<String> {
        self.known().response_leaks.first().cloned()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // No panic can separate changes that belong together.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    /// Adds a secret, or adds files to an existing one with the same first pattern.
    fn add(&mut self, what: &impl fmt::Display, patterns: Vec<Vec<u8>>, allowed_files: &[PathBuf]) {
        let secret = match self.patterns.get(&patterns[0]) {
            Some(secret) => *secret,
            None => {
                self.secrets.push(Secret { what: what.to_string(), allowed_files: BTreeSet::new() });
                self.secrets.len() - 1
            }
        };
        self.secrets[secret].allowed_files.extend(allowed_files.iter().cloned());
        self.expected.extend(allowed_files.iter().map(|file| (file.clone(), secret)));
        self.prefixes.resize(1 << 16, false);
        for pattern in patterns {
            assert!(pattern.len() >= PATTERN_BYTES_MIN, "{what} is too short to be identified");
            self.prefixes[prefix_of(&pattern)] = true;
            self.patterns.insert(pattern, secret);
        }
    }

    /// Returns the secrets that `bytes` contain, once for each occurrence.
    fn found_in<'k>(&'k self, bytes: &'k [u8]) -> impl Iterator<Item = usize> {
        let begins = |pair: &[u8]| self.prefixes.get(prefix_of(pair)).is_some_and(|begins| *begins);
        let positions = bytes.windows(2).enumerate().filter(move |(_, pair)| begins(pair));
        positions.flat_map(move |(position, pair)| {
            let candidates = self.patterns.range(pair.to_vec()..).take_while(move |(pattern, _)| pattern.starts_with(pair));
            candidates.filter(move |(pattern, _)| bytes[position..].starts_with(pattern)).map(|(_, secret)| *secret)
        })
    }
}

impl Secret {
    /// Reports whether a file may contain the secret. This includes the temporary file of an atomic write.
    fn is_allowed_in(&self, path: &Path) -> bool {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let written = name.strip_prefix('.').and_then(|name| name.strip_suffix(".aside"));
        self.allowed_files.contains(path) || written.is_some_and(|name| self.allowed_files.contains(&path.with_file_name(name)))
    }
}

fn prefix_of(bytes: &[u8]) -> usize {
    usize::from(bytes[0]) << 8 | usize::from(bytes[1])
}

#[cfg(test)]
mod tests {
    use bursar_net::NodeKey;

    use super::*;

    const TOKEN: &str = "bursar_Zm9vYmFyYmF6cXV4Zm9vYmFyYmF6cXV4";

    #[test]
    fn secret_is_found_at_any_offset() {
        let secrets = Secrets::default();
        assert_eq!(secrets.leak_in(TOKEN.as_bytes()), None);
        secrets.text("a token", TOKEN, &[]);
        secrets.bytes("a key", &[7; 32], &[]);
        let around = [b"\x00bu".as_slice(), TOKEN.as_bytes(), b"rest"].concat();
        assert_eq!(secrets.leak_in(&around).as_deref(), Some("a token"));
        assert_eq!(secrets.leak_in(&[7; 33]).as_deref(), Some("a key"));
        assert_eq!(secrets.leak_in(&[7; 31]), None);
        assert_eq!(secrets.leak_in(&TOKEN.as_bytes()[..TOKEN.len() - 1]), None);
        assert_eq!(secrets.leak_in(b""), None);
    }

    #[test]
    fn text_is_identified_by_its_longest_part() {
        let secrets = Secrets::default();
        secrets.text("an invitation", "bursar-join1.eyJzZWNyZXQiOiJ2ZXJ5In0.0a1b2c3d", &[]);
        assert_eq!(secrets.leak_in(b"{\"eyJzZWNyZXQiOiJ2ZXJ5In0\"}").as_deref(), Some("an invitation"));
        assert_eq!(secrets.leak_in(b"bursar-join1.0a1b2c3d"), None);
    }

    #[test]
    fn private_key_is_found_as_text_and_as_bytes() {
        let (secrets, key) = (Secrets::default(), NodeKey::generate().unwrap());
        let pem = key.to_pem();
        secrets.private_key("a key", &pem, &[]);
        let der = STANDARD.decode(pem.lines().filter(|line| !line.starts_with('-')).collect::<String>()).unwrap();
        let written = format!("{der:?}");
        for leak in [pem.as_bytes(), &der, pem.lines().nth(2).unwrap().as_bytes(), written.as_bytes()] {
            assert_eq!(secrets.leak_in(leak).as_deref(), Some("a key"));
        }
        assert_eq!(secrets.leak_in(key.request().unwrap().as_der()), None);
        assert_eq!(secrets.leak_in(key.public_key().as_der()), None);
    }

    #[test]
    fn secret_may_be_in_its_files_and_their_temporary_files() {
        let secrets = Secrets::default();
        secrets.text("a token", TOKEN, &["/var/lib/a/token".into()]);
        let found_at = |path: &str| secrets.found_at(Path::new(path), TOKEN.as_bytes());
        assert_eq!(found_at("/var/lib/a/token"), [Found::Allowed]);
        assert_eq!(found_at("/var/lib/a/.token.aside"), [Found::Allowed]);
        assert_eq!(found_at("/var/lib/b/token"), [Found::Leaked("a token".into())]);
        assert_eq!(found_at("/var/lib/a/.other.aside"), [Found::Leaked("a token".into())]);
    }

    #[test]
    fn file_without_its_latest_secret_is_reported() {
        let (secrets, path) = (Secrets::default(), Path::new("/var/lib/a/key"));
        secrets.bytes("an old key", &[7; 32], &[path.into()]);
        assert_eq!(secrets.missing_at(path, &[7; 32]), None);
        secrets.bytes("a new key", &[8; 32], &[path.into()]);
        assert_eq!(secrets.missing_at(path, &[7; 32]).as_deref(), Some("a new key"));
        assert_eq!(secrets.missing_at(path, &[8; 32]), None);
        assert_eq!(secrets.found_at(path, &[7; 32]), [Found::Allowed], "the file contained it before");
        assert_eq!(secrets.missing_at(Path::new("/var/lib/a/other"), b""), None);
    }

    #[test]
    fn leaks_in_responses_are_kept_until_checked() {
        let secrets = Secrets::default();
        secrets.text("a token", TOKEN, &[]);
        secrets.check_for_leaks("the list of sites", b"[]");
        assert_eq!(secrets.first_response_leak(), None);
        secrets.check_for_leaks("the list of tokens", TOKEN.as_bytes());
        assert_eq!(secrets.first_response_leak().as_deref(), Some("the list of tokens shows a token"));
    }
}
