//! Signing in and out. These pages need no session.

mod kept_password;
pub(crate) mod second_factor;
pub(crate) mod single_sign_on;

use bursar_net::{Entropy, TotpKey};
use bursar_wire::{cookie, session::StartedSession};
use hyper::{HeaderMap, Method, StatusCode, header};
use maud::{Markup, html};
use serde_json::json;

use self::kept_password::KeptPassword;
use crate::{
    api::{ApiClient, ApiRequest, ApiResponse},
    error::{Error, Result},
    response::{self, Response},
    routes::Route,
    url::{Parameters, Url},
    view::{self, Tone, frame},
};

pub(crate) const PATH: &str = "/sign-in";
pub(crate) const SIGN_OUT_PATH: &str = "/sign-out";

/// Leads to the form, and from there to the requested page.
pub(crate) fn redirect(had_cookie: bool, error: &Error, requested: &Url, headers: &HeaderMap) -> Response {
    let referrer = headers.get(header::REFERER).and_then(|value| value.to_str().ok()?.split('?').next());
    let has_lost_cookie = !had_cookie && referrer.is_some_and(|page| page.ends_with(&Url::new(PATH).href()));
    let form = Url::new(PATH).with_optional("next", Some(requested).filter(|url| url.path != "/"));
    let cause = if error.code == "not_confirmed" { "not_confirmed" } else { "ended" };
    let form = form.with_optional(cause, had_cookie.then_some(1)).with_optional("no_cookie", has_lost_cookie.then_some(1));
    response::redirect(&form.href())
}

pub(crate) async fn form(api: ApiClient, url: &Url) -> Response {
    let causes = [
        ("ended", Tone::Neutral, "Your session has ended. Sign in again."),
        (
            "not_confirmed",
            Tone::Warning,
            "Your identity provider has not confirmed your session. Sign in again. If the provider is down, use a local user.",
        ),
        (
            "no_cookie",
            Tone::Bad,
            "The session cookie did not arrive. Allow cookies for this site. A proxy must pass on the headers Cookie and Set-Cookie.",
        ),
    ];
    let cause = causes.into_iter().find(|(parameter, ..)| url.query.get(parameter).is_some());
    let notice = cause.map(|(_, tone, text)| view::notice(tone, html! { (text) }));
    render(&ApiClient { secret: None, ..api }, url, "", notice).await
}

pub(crate) async fn submit(
    api: ApiClient,
    url: &Url,
    headers: &HeaderMap,
    form: &Parameters,
    entropy: &dyn Entropy,
) -> Result<Response> {
    let api = ApiClient { secret: None, ..api };
    let user = form.get("user").unwrap_or_default().trim();
    let new_key = form.get("new_key").and_then(TotpKey::parse);
    // Only the form of a user with a second factor has this field beside a new key.
    let replaces = form.all("code").next().is_some();
    let ask_for_password = async |notice: Markup| match &new_key {
        Some(key) => second_factor::form(url, user, None, key, replaces, Some(notice)),
        None => render(&api, url, user, Some(notice)).await,
    };
    let was_kept = KeptPassword::is_in(form);
    let password =
        if was_kept { KeptPassword::open(form, headers) } else { Some(form.get("password").unwrap_or_default().to_owned()) };
    let Some(password) = password else {
        return Ok(
            ask_for_password(view::notice(Tone::Neutral, html! { "The sign-in has expired. Enter the password again." })).await
        );
    };
    let new = new_key.as_ref().map(|key| json!({ "key": key.expose(), "code": form.get("new_code").unwrap_or_default() }));
    let body = json!({ "user": user, "password": password, "code": form.get("code"), "new_second_factor": new, "cookie": true });
    let error = match api.send(ApiRequest::new(Method::POST, "session").json(&body)).await {
        Ok(session) => {
            let response = match session.json::<StartedSession>()?.recovery_codes {
                Some(codes) => second_factor::recovery_codes(&codes, &next_page(url)),
                None => response::redirect(&next_page(url).href()),
            };
            let response = with_cookie_of(&session, response);
            return Ok(if was_kept { KeptPassword::without_cookie(response) } else { response });
        }
        Err(error) => error,
    };
    // The hints for these are about the command line and the API.
    let detail = |tone| view::notice(tone, html! { (error.detail) });
    let kept = KeptPassword::new(&password, entropy);
    let ask_for_codes = |has_factor, notice| match &new_key {
        Some(key) => second_factor::form(url, user, Some(&kept), key, has_factor, Some(notice)),
        None => second_factor::code_form(url, user, &kept, notice),
    };
    let next_step = match error.code.as_str() {
        "second_factor_required" => {
            second_factor::form(url, user, Some(&kept), &TotpKey::generate(entropy), false, Some(detail(Tone::Neutral)))
        }
        "code_required" => ask_for_codes(true, detail(Tone::Neutral)),
        "code_refused" => ask_for_codes(true, view::problem(&error)),
        "invalid_field" if new_key.is_some() => {
            let text = html! { "The code does not match the key. Enter the current one, and check the clock of the device." };
            ask_for_codes(replaces, view::notice(Tone::Bad, text))
        }
        "sign_in_refused" => return Ok(ask_for_password(detail(Tone::Bad)).await),
        _ if was_kept => ask_for_codes(replaces, view::problem(&error)),
        _ => return Ok(ask_for_password(view::problem(&error)).await),
    };
    Ok(kept.with_cookie(next_step))
}

fn with_cookie_of(session: &ApiResponse, mut response: Response) -> Response {
    response.headers_mut().extend(session.headers.get(header::SET_COOKIE).map(|value| (header::SET_COOKIE, value.clone())));
    response
}

pub(crate) async fn sign_out(api: &ApiClient) -> Result<Response> {
    let mut response = match api.send(ApiRequest::new(Method::DELETE, "session")).await {
        Err(error) if error.status != 401 => {
            let text = html! {
                "This browser is signed out, but the session could not be ended. It expires when it is not used. " (error.detail)
            };
            render(api, &Url::new(PATH), "", Some(view::notice(Tone::Warning, text))).await
        }
        _ => response::redirect(&Url::new(PATH).href()),
    };
    response.headers_mut().insert(header::SET_COOKIE, cookie::expired());
    Ok(response)
}

/// The page after signing in. Only pages of the console are accepted, so that a link cannot lead to another website.
fn next_page(url: &Url) -> Url {
    let next = url.query.get("next").unwrap_or_default();
    let (path, query) = next.split_once('?').unwrap_or((next, ""));
    Route::find(path).map_or_else(|| Url::new("/"), |_| Url { path: path.to_owned(), query: Parameters::parse(query.as_bytes()) })
}

async fn render(api: &ApiClient, url: &Url, user: &str, notice: Option<Markup>) -> Response {
    let action = Url::new(PATH).with_optional("next", url.query.get("next"));
    let providers = single_sign_on::buttons(api, url).await;
    let is_only_way = providers.0.is_empty();
    let form = html! {
        h1 { "Sign in to Bursar" }
        @if let Some(notice) = notice { (notice) }
        @if !is_only_way { (providers) h2 { "Local user" } }
        form method="post" action=(action.href()) {
            (credential_fields(user))
            (code_field("Code", "Only with a second factor. A recovery code works too.", false))
            button.primary[is_only_way] { "Sign in" }
        }
        @if is_only_way {
            p.muted { "No user yet? Create one with " code { "bursar user add NAME --grant 'System administrator'" } "." }
        }
    };
    response::html(StatusCode::OK, frame::standalone("Sign in", &form))
}

fn credential_fields(user: &str) -> Markup {
    html! {
        div.field {
            label for="user" { "User name" }
            input #user name="user" value=(user) required autofocus[user.is_empty()] autocomplete="username"
                autocapitalize="none" spellcheck="false";
        }
        div.field {
            label for="password" { "Password" }
            input #password type="password" name="password" required autofocus[!user.is_empty()]
                autocomplete="current-password";
        }
    }
}

fn code_field(label: &str, help: &str, is_only_field: bool) -> Markup {
    html! {
        div.field {
            label for="code" { (label) }
            input #code name="code" required[is_only_field] autofocus[is_only_field]
                autocomplete="one-time-code" autocapitalize="none" spellcheck="false" aria-describedby="code-help";
            span.muted #code-help { (help) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_page_is_always_in_the_console() {
        let next = |text: &str| next_page(&Url::new(PATH).with("next", text)).href();
        assert_eq!(next("/storage/sites?q=a b\r\n"), "/console/storage/sites?q=a+b%0D%0A");
        for foreign in ["https://other.example/", "//other.example", "/../api/v1/status", "/actions/add-site", ""] {
            assert_eq!(next(foreign), "/console/", "{foreign}");
        }
    }
}
