//! One-time codes of authenticator apps (RFC 6238), with the only parameters that all apps support: SHA-1, six digits, 30 s.

use std::fmt;

use data_encoding::BASE32_NOPAD;
use ring::hmac;
use zeroize::Zeroizing;

use crate::Entropy;

const STEP_MS: u64 = 30_000;

/// The key that an authenticator app shares with the authority.
#[derive(Clone)]
pub struct TotpKey(Zeroizing<Vec<u8>>);

impl TotpKey {
    pub const BYTES_MIN: usize = 20;
    pub const BYTES_MAX: usize = 64;

    pub fn generate(entropy: &dyn Entropy) -> Self {
        Self(Zeroizing::new(entropy.array::<{ Self::BYTES_MIN }>().to_vec()))
    }

    /// Parses base32 in either case.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = Zeroizing::new(BASE32_NOPAD.decode(text.trim_end_matches('=').to_ascii_uppercase().as_bytes()).ok()?);
        (Self::BYTES_MIN..=Self::BYTES_MAX).contains(&bytes.len()).then_some(Self(bytes))
    }

    /// The key in base32.
    pub fn expose(&self) -> String {
        BASE32_NOPAD.encode(&self.0)
    }

    /// The link that adds the key to an app.
    pub fn uri(&self, account: &str) -> String {
        let encode = |byte: u8| if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
        format!(
            "otpauth://totp/Bursar:{}?secret={}&issuer=Bursar",
            account.bytes().map(encode).collect::<String>(),
            self.expose()
        )
    }

    /// The code that an app shows at this time.
    pub fn code_at(&self, unix_ms: u64) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &self.0);
        let tag = hmac::sign(&key, &(unix_ms / STEP_MS).to_be_bytes());
        let offset = usize::from(tag.as_ref()[19] & 0xf);
        let number = u32::from_be_bytes(*tag.as_ref()[offset..].first_chunk().expect("the tag has 20 bytes")) & 0x7fff_ffff;
        format!("{:06}", number % 1_000_000)
    }

    /// The time step of a code. Typing takes time and clocks differ, so the steps before and after the current one count too.
    pub fn step_of(&self, code: &str, unix_ms: u64) -> Option<u64> {
        let now = unix_ms / STEP_MS;
        // Tags are compared in constant time.
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        let given = hmac::sign(&key, code.as_bytes());
        (now.saturating_sub(1)..=now + 1)
            .rfind(|step| hmac::verify(&key, self.code_at(step * STEP_MS).as_bytes(), given.as_ref()).is_ok())
    }
}

impl fmt::Debug for TotpKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TotpKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// "12345678901234567890", the key of the examples in RFC 6238.
    fn key() -> TotpKey {
        TotpKey::parse("gezdgnbvgy3tqojqGEZDGNBVGY3TQOJQ").expect("base32")
    }

    #[test]
    fn codes_match_the_examples_of_the_standard() {
        for (seconds, code) in [(59, "287082"), (1_111_111_109, "081804"), (1_234_567_890, "005924"), (20_000_000_000, "353130")]
        {
            assert_eq!(key().code_at(seconds * 1_000), code);
        }
    }

    #[test]
    fn code_is_valid_one_step_before_and_after_its_time() {
        let step_at = |seconds: u64| key().step_of("005924", seconds * 1_000);
        assert_eq!([1_234_567_860, 1_234_567_949].map(step_at), [Some(41_152_263); 2]);
        assert_eq!([1_234_567_859, 1_234_567_950].map(step_at), [None; 2]);
    }

    #[test]
    fn short_key_is_refused() {
        assert!(TotpKey::parse("GEZDGNBVGY3TQOJQ").is_none());
    }
}
