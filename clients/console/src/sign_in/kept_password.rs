//! Keeps a verified password for the next step of a sign-in, so that the user types it once.
//!
//! Any node can get that step, so the browser keeps it, in two parts: a random pad in a cookie, and the password XOR the pad in the
//! form. Neither part reveals it, so a page that the browser has kept is useless once the cookie is gone.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bursar_net::Entropy;
use bursar_wire::cookie;
use hyper::{
    HeaderMap,
    header::{self, HeaderValue},
};
use maud::{Markup, html};

use crate::{response::Response, url::Parameters};

const COOKIE: &str = "__Host-bursar-password-pad";
const ATTRIBUTES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";
const LIFETIME_SECONDS: u32 = 600;
const FIELD: &str = "kept_password";
/// The longest password has 1,024 bytes. The rest shows whether the two parts belong together.
const PART_BYTES: usize = 1_040;
/// UTF-8 has no such byte.
const FILLER: u8 = 0xff;

pub(super) struct KeptPassword {
    pad: [u8; PART_BYTES],
    masked: Vec<u8>,
}

impl KeptPassword {
    pub(super) fn new(password: &str, entropy: &dyn Entropy) -> Self {
        let pad = entropy.array::<PART_BYTES>();
        let filled = password.bytes().chain(std::iter::repeat(FILLER));
        Self { pad, masked: filled.zip(pad).map(|(byte, pad)| byte ^ pad).collect() }
    }

    pub(super) fn is_in(form: &Parameters) -> bool {
        form.get(FIELD).is_some()
    }

    /// `None` if the cookie has expired, or belongs to another form.
    pub(super) fn open(form: &Parameters, headers: &HeaderMap) -> Option<String> {
        let masked = URL_SAFE_NO_PAD.decode(form.get(FIELD)?).ok()?;
        let pad = URL_SAFE_NO_PAD.decode(cookie::find(headers, COOKIE)?).ok()?;
        let mut bytes: Vec<_> = masked.iter().zip(pad).map(|(byte, pad)| byte ^ pad).collect();
        let filler = bytes.split_off(bytes.iter().position(|byte| *byte == FILLER)?);
        String::from_utf8(bytes).ok().filter(|_| filler.iter().all(|byte| *byte == FILLER))
    }

    /// The hidden fields that replace those for the name and the password.
    pub(super) fn fields(&self, user: &str) -> Markup {
        html! {
            input type="hidden" name="user" value=(user);
            input type="hidden" name=(FIELD) value=(URL_SAFE_NO_PAD.encode(&self.masked));
        }
    }

    pub(super) fn with_cookie(&self, response: Response) -> Response {
        set_cookie(response, &URL_SAFE_NO_PAD.encode(self.pad), LIFETIME_SECONDS)
    }

    pub(super) fn without_cookie(response: Response) -> Response {
        set_cookie(response, "", 0)
    }
}

fn set_cookie(mut response: Response, value: &str, seconds: u32) -> Response {
    let cookie = HeaderValue::try_from(format!("{COOKIE}={value}; Max-Age={seconds}; {ATTRIBUTES}")).expect("visible ASCII");
    response.headers_mut().append(header::SET_COOKIE, cookie);
    response
}

#[cfg(test)]
mod tests {
    use bursar_net::SystemEntropy;

    use super::*;

    #[test]
    fn password_needs_both_of_its_own_parts() {
        let open = |field: &KeptPassword, cookie: &KeptPassword| {
            let form = Parameters::parse(format!("{FIELD}={}", URL_SAFE_NO_PAD.encode(&field.masked)).as_bytes());
            let cookie = format!("{COOKIE}={}", URL_SAFE_NO_PAD.encode(cookie.pad));
            KeptPassword::open(&form, &HeaderMap::from_iter([(header::COOKIE, cookie.parse().unwrap())]))
        };
        for password in [" correct horse ".to_owned(), "🐎".repeat(256)] {
            let [one, other] = [(); 2].map(|()| KeptPassword::new(&password, &SystemEntropy::new()));
            assert_eq!(open(&one, &one), Some(password));
            assert_eq!(open(&one, &other), None);
        }
    }
}
