//! The forms for a second factor. Setting one up is a sign-in, so it also works for a user who cannot sign in without one.

use bursar_net::{Entropy, TotpKey};
use bursar_wire::Secret;
use hyper::StatusCode;
use maud::{Markup, html};
use qrcodegen::{QrCode, QrCodeEcc};

use super::{KeptPassword, PATH, code_field, credential_fields, next_page};
use crate::{
    response::{self, Response},
    url::Url,
    view::{self, frame},
};

pub(crate) const SET_UP_PATH: &str = "/sign-in/second-factor";

/// The part of the user name that the app shows. A longer one would make the code hard to scan.
const ACCOUNT_CHARACTERS_MAX: usize = 40;
/// The light modules around a QR code, which scanners need.
const QUIET_ZONE: i32 = 4;

/// The page that the account menu opens.
pub(crate) fn set_up(url: &Url, entropy: &dyn Entropy) -> Response {
    let user = url.query.get("user").unwrap_or_default();
    form(url, user, None, &TotpKey::generate(entropy), url.query.get("replace").is_some(), None)
}

/// `replaces` adds the field for a code of the present second factor.
pub(super) fn form(
    url: &Url,
    user: &str,
    password: Option<&KeptPassword>,
    key: &TotpKey,
    replaces: bool,
    notice: Option<Markup>,
) -> Response {
    let content = html! {
        h1 { "Set up a second factor" }
        @if let Some(notice) = notice { (notice) }
        p { "Scan this code with an authenticator app, or enter the key there." }
        (qr_code(&key.uri(&user.chars().take(ACCOUNT_CHARACTERS_MAX).collect::<String>())))
        (view::copyable("key", &key.expose()))
        form method="post" action=(Url::new(PATH).with_optional("next", url.query.get("next")).href()) {
            input type="hidden" name="new_key" value=(key.expose());
            @if let Some(password) = password { (password.fields(user)) } @else { (credential_fields(user)) }
            div.field {
                label for="new-code" { "Code that the app shows" }
                input #new-code name="new_code" required inputmode="numeric" autocomplete="off";
            }
            @if replaces { (code_field("Code of your former second factor", "A recovery code works too.", false)) }
            button.primary { "Set up and sign in" }
        }
        p { a href=(next_page(url).href()) { "Cancel" } }
    };
    response::html(StatusCode::OK, frame::standalone("Set up a second factor", &content))
}

/// The second step for a user who has a second factor.
pub(super) fn code_form(url: &Url, user: &str, password: &KeptPassword, notice: Markup) -> Response {
    let start = Url::new(PATH).with_optional("next", url.query.get("next")).href();
    let content = html! {
        h1 { "Enter your code" }
        (notice)
        form method="post" action=(start) {
            (password.fields(user))
            (code_field("Code", "From your authenticator app. A recovery code works too.", true))
            button.primary { "Sign in" }
        }
        p { a href=(start) { "Cancel" } }
    };
    response::html(StatusCode::OK, frame::standalone("Enter your code", &content))
}

pub(super) fn recovery_codes(codes: &[Secret], next: &Url) -> Response {
    let content = html! {
        h1 { "Recovery codes" }
        p { "Without your authenticator app, each of these codes signs you in once. Copy them to a safe place now. They are not shown again." }
        (view::copyable("recovery codes", &codes.iter().map(Secret::expose).collect::<Vec<_>>().join("\n")))
        a.button.primary href=(next.href()) { "Continue" }
    };
    response::html(StatusCode::OK, frame::standalone("Recovery codes", &content))
}

/// Black on white in both themes.
fn qr_code(text: &str) -> Markup {
    let code = QrCode::encode_text(text, QrCodeEcc::Low).expect("the link is short");
    let modules = (0..code.size()).flat_map(|y| (0..code.size()).map(move |x| (x, y))).filter(|(x, y)| code.get_module(*x, *y));
    let path: String = modules.map(|(x, y)| format!("M{} {}h1v1h-1z", x + QUIET_ZONE, y + QUIET_ZONE)).collect();
    let size = code.size() + 2 * QUIET_ZONE;
    html! {
        svg role="img" aria-label="QR code with the key" width="200" height="200" viewBox={ "0 0 " (size) " " (size) } shape-rendering="crispEdges" {
            rect width=(size) height=(size) fill="#fff" {}
            path d=(path) fill="#000" {}
        }
    }
}
