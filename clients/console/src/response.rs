//! HTTP responses, with the headers that protect a page.

use bytes::Bytes;
use hyper::{
    StatusCode,
    header::{self, HeaderName, HeaderValue},
};
use maud::Markup;

pub(crate) type Response = hyper::Response<Bytes>;

const SECURITY_HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    // With `no-referrer`, browsers would send forms without their origin.
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-store"),
];

pub(crate) fn new(status: StatusCode, media_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    for (name, value) in SECURITY_HEADERS.into_iter().chain([(header::CONTENT_TYPE, media_type)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(crate) fn html(status: StatusCode, markup: Markup) -> Response {
    new(status, "text/html; charset=utf-8", markup.into_string())
}

/// A download. The byte-order mark makes spreadsheets read it as UTF-8.
pub(crate) fn csv(name: &str, text: &str) -> Response {
    let response = new(StatusCode::OK, "text/csv; charset=utf-8", format!("\u{feff}{text}"));
    with_header(response, header::CONTENT_DISPOSITION, &format!("attachment; filename=\"{name}.csv\""))
}

pub(crate) fn redirect(href: &str) -> Response {
    with_header(new(StatusCode::SEE_OTHER, "text/plain", ""), header::LOCATION, href)
}

pub(crate) fn with_header(mut response: Response, name: HeaderName, value: &str) -> Response {
    response.headers_mut().insert(name, HeaderValue::from_str(value).expect("names and encoded addresses are visible ASCII"));
    response
}
