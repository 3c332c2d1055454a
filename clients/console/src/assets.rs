//! The files that are part of the program: style sheet, script and icon.

use std::sync::LazyLock;

use bursar_domain::{Hash, hash::hex};
use hyper::{StatusCode, header};

use crate::{
    response::{self, Response},
    url::Url,
};

/// Name, media type and content. The script has several source files, and is served as one.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        concat!(
            include_str!("../assets/morph.js"),
            include_str!("../assets/zone.js"),
            include_str!("../assets/live.js"),
            include_str!("../assets/dialog.js"),
            include_str!("../assets/controls.js"),
        ),
    ),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// Changes with the content of the files.
pub(crate) static VERSION: LazyLock<String> =
    LazyLock::new(|| hex::encode(&Hash::of(ASSETS.map(|(_, _, content)| content).concat().as_bytes()).0[..6]));

pub(crate) fn href(name: &str) -> String {
    Url::new(format!("/assets/{name}")).with("v", &*VERSION).href()
}

pub(crate) fn respond(url: &Url) -> Option<Response> {
    let requested = url.path.strip_prefix("/assets/")?;
    let (_, media_type, content) = ASSETS.into_iter().find(|(name, _, _)| *name == requested)?;
    let response = response::new(StatusCode::OK, media_type, content);
    // During an upgrade, a load balancer may pass the request to a node of another version.
    if url.query.get("v") != Some(VERSION.as_str()) {
        return Some(response);
    }
    Some(response::with_header(response, header::CACHE_CONTROL, "public, max-age=31536000, immutable"))
}
