//! Signatures in the format of minisign.

use std::fmt;

use data_encoding::BASE64;
use minisign::KeyAlgorithm;

use crate::{MANIFEST_BYTES_MAX, Manifest, ManifestError};

/// The key that verifies the signatures of a publisher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    key: minisign_verify::PublicKey,
    base64: String,
}

/// The text is not a minisign public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a minisign public key, which starts with RW and has 56 characters")]
pub struct KeyError;

/// A manifest with a valid signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    pub manifest: Manifest,
    /// The comment that the signature covers.
    pub comment: String,
}

/// Why a manifest is not accepted.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    #[error("the signature file is not a minisign signature")]
    NotASignature,
    #[error("the signature has the legacy format: sign the manifest again, without the option -l of minisign")]
    LegacySignature,
    #[error("it was signed with another key")]
    OtherKey,
    #[error("it differs from what was signed, or the signature was altered")]
    Altered,
    /// The change that an editor has made.
    #[error("it was saved by an editor, which has added {0}, and the signature covers the exact bytes: copy the original again")]
    SavedByEditor(&'static str),
    #[error(transparent)]
    Manifest(#[from] ManifestError),
}

/// A new signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSignature {
    /// The contents of the signature file.
    pub text: String,
    /// The key that verifies it.
    pub public_key: String,
}

/// Why a manifest cannot be signed.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    #[error("not a minisign secret key")]
    NotAKey,
    #[error("wrong password")]
    WrongPassword,
    #[error("signing failed: {0}")]
    Failed(String),
    #[error(transparent)]
    Manifest(#[from] ManifestError),
}

impl PublicKey {
    /// Parses a public key, or the contents of its file.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let base64 = text.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or_default();
        let key = minisign_verify::PublicKey::from_base64(base64).map_err(|_| KeyError)?;
        Ok(Self { key, base64: base64.to_owned() })
    }

    fn verify(&self, json: &[u8], signature: &minisign_verify::Signature) -> Result<(), VerifyError> {
        self.key.verify(json, signature, false).map_err(|error| match error {
            minisign_verify::Error::UnexpectedKeyId => VerifyError::OtherKey,
            minisign_verify::Error::UnexpectedAlgorithm => VerifyError::LegacySignature,
            _ => VerifyError::Altered,
        })
    }
}

/// The key as minisign prints it: 56 characters.
impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.base64)
    }
}

/// Verifies a manifest, then parses it.
pub fn verify(json: &[u8], signature: &str, key: &PublicKey) -> Result<Signed, VerifyError> {
    if json.len() > MANIFEST_BYTES_MAX {
        return Err(ManifestError::TooLarge.into());
    }
    let signature = minisign_verify::Signature::decode(signature).map_err(|_| VerifyError::NotASignature)?;
    key.verify(json, &signature).map_err(|error| match error {
        VerifyError::Altered => editor_change(json, &signature, key).map_or(error, VerifyError::SavedByEditor),
        _ => error,
    })?;
    Ok(Signed { manifest: Manifest::parse(json)?, comment: signature.trusted_comment().to_owned() })
}

/// What an editor has added to the manifest, if the signature is valid without it.
fn editor_change(json: &[u8], signature: &minisign_verify::Signature, key: &PublicKey) -> Option<&'static str> {
    let text = str::from_utf8(json).ok()?;
    let without_mark = text.strip_prefix('\u{feff}').unwrap_or(text);
    let original = without_mark.replace("\r\n", "\n");
    key.verify(original.as_bytes(), signature).ok()?;
    Some(match (without_mark.len() < text.len(), original.len() < without_mark.len()) {
        (true, true) => "a byte-order mark and Windows line ends (CRLF)",
        (true, false) => "a byte-order mark",
        (false, _) => "Windows line ends (CRLF)",
    })
}

/// Creates a secret key without a password. Returns the contents of its file.
pub fn generate_key() -> Result<String, SignError> {
    let failed = |error: minisign::PError| SignError::Failed(error.to_string());
    let pair = minisign::KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519).map_err(failed)?;
    Ok(pair.sk.to_box(None).map_err(failed)?.into_string())
}

/// Whether a secret key is protected by a password. `key` is the contents of its file.
pub fn needs_password(key: &str) -> Result<bool, SignError> {
    Ok(decode_secret_key(key)?.is_encrypted())
}

fn decode_secret_key(key: &str) -> Result<minisign::SecretKey, SignError> {
    let encoded = key.lines().nth(1).ok_or(SignError::NotAKey)?;
    let bytes = BASE64.decode(encoded.trim().as_bytes()).map_err(|_| SignError::NotAKey)?;
    minisign::SecretKey::from_bytes(&bytes).map_err(|_| SignError::NotAKey)
}

/// Signs a complete manifest. `key` is the contents of a secret key file. The signature also covers the file name and the
/// version.
pub fn sign(json: &[u8], file_name: &str, key: &str, password: Option<String>) -> Result<NewSignature, SignError> {
    let version = Manifest::parse(json)?.version;
    let key = match password {
        Some(password) => {
            minisign::SecretKeyBox::from(key.to_owned()).into_secret_key(Some(password)).map_err(|error| match error.kind() {
                minisign::ErrorKind::Verify => SignError::WrongPassword,
                _ => SignError::NotAKey,
            })?
        }
        // `minisign -G -W` leaves the checksum empty, which the library refuses. Signing verifies the key in any case.
        None => Some(decode_secret_key(key)?).filter(|key| !key.is_encrypted()).ok_or(SignError::NotAKey)?,
    };
    if key.algorithm() != KeyAlgorithm::Ed25519 {
        let algorithm = key.algorithm();
        return Err(SignError::Failed(format!(
            "the key uses {algorithm}, but Bursar verifies only Ed25519: sign with an Ed25519 key"
        )));
    }
    let failed = |error: minisign::PError| SignError::Failed(error.to_string());
    let public_key = minisign::PublicKey::from_secret_key(&key).map_err(failed)?;
    // A line break would end the comment.
    let comment = format!("file:{}\tversion:{version}", file_name.replace(char::is_control, "_"));
    let signature = minisign::sign(Some(&public_key), &key, json, Some(&comment), Some("signature of a Bursar release"));
    Ok(NewSignature { text: signature.map_err(failed)?.into_string(), public_key: public_key.to_base64() })
}
