//! Signing in and out. These pages need no session.

use bursar_wire::cookie;
use hyper::{HeaderMap, Method, StatusCode, header};
use maud::{Markup, html};
use serde_json::json;

use crate::{
    api::{ApiClient, ApiRequest},
    error::Result,
    response::{self, Response},
    routes::Route,
    url::{Parameters, Url},
    view::{self, Tone, frame},
};

pub(crate) const PATH: &str = "/sign-in";
pub(crate) const SIGN_OUT_PATH: &str = "/sign-out";

/// Leads to the form, and from there to the requested page.
pub(crate) fn redirect(api: &ApiClient, requested: &Url, headers: &HeaderMap) -> Response {
    let referrer = headers.get(header::REFERER).and_then(|value| value.to_str().ok()?.split('?').next());
    let has_lost_cookie = api.secret.is_none() && referrer.is_some_and(|page| page.ends_with(&Url::new(PATH).href()));
    let form = Url::new(PATH).with_optional("next", Some(requested).filter(|url| url.path != "/"));
    let form =
        form.with_optional("ended", api.secret.as_ref().map(|_| 1)).with_optional("no_cookie", has_lost_cookie.then_some(1));
    response::redirect(&form.href())
}

pub(crate) fn form(url: &Url) -> Response {
    let ended = url.query.get("ended").map(|_| view::notice(Tone::Neutral, html! { "Your session has ended. Sign in again." }));
    let text = html! {
        "The session cookie did not arrive. Allow cookies for this site. A proxy must pass on the headers Cookie and Set-Cookie."
    };
    render(url, "", ended.or(url.query.get("no_cookie").map(|_| view::notice(Tone::Bad, text))))
}

pub(crate) async fn submit(api: ApiClient, url: &Url, form: &Parameters) -> Response {
    let (user, password) = (form.get("user").unwrap_or_default().trim(), form.get("password").unwrap_or_default());
    let request = ApiRequest::new(Method::POST, "session").json(&json!({ "user": user, "password": password, "cookie": true }));
    match (ApiClient { secret: None, ..api }).send(request).await {
        Ok(session) => {
            let mut response = response::redirect(&next_page(url).href());
            response
                .headers_mut()
                .extend(session.headers.get(header::SET_COOKIE).map(|value| (header::SET_COOKIE, value.clone())));
            response
        }
        // The hint for a wrong password is about the command line.
        Err(error) if error.status == 401 => render(url, user, Some(view::notice(Tone::Bad, html! { (error.detail) }))),
        Err(error) => render(url, user, Some(view::problem(&error))),
    }
}

pub(crate) async fn sign_out(api: &ApiClient) -> Result<Response> {
    let mut response = match api.send(ApiRequest::new(Method::DELETE, "session")).await {
        Err(error) if error.status != 401 => {
            let text = html! {
                "This browser is signed out, but the session could not be ended. It expires when it is not used. " (error.detail)
            };
            render(&Url::new(PATH), "", Some(view::notice(Tone::Warning, text)))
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

fn render(url: &Url, user: &str, notice: Option<Markup>) -> Response {
    let action = Url::new(PATH).with_optional("next", url.query.get("next"));
    let form = html! {
        h1 { "Sign in to Bursar" }
        @if let Some(notice) = notice { (notice) }
        form method="post" action=(action.href()) {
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
            button.primary { "Sign in" }
        }
        p.muted { "No user yet? Create one with " code { "bursar user add NAME --grant 'System administrator'" } "." }
    };
    response::html(StatusCode::OK, frame::standalone("Sign in", &form))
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
