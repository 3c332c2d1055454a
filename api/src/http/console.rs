//! The paths of the web console. They are not part of the API, so the OpenAPI document omits them.

use axum::{Router, extract::Request, response::IntoResponse, routing::any};

use crate::routes::health::RemoteAddress;

/// Adds the web console to the HTTP service of the API: `console` answers the root, and all paths below `/console`.
pub fn with_console<F>(api: Router, console: impl Fn(Request) -> F + Clone + Send + Sync + 'static) -> Router
where
    F: Future<Output: IntoResponse> + Send + 'static,
{
    let handler = any(move |mut request: Request| {
        // The console passes the extensions on to its API requests, which must not inherit the parameters of this route.
        let remote = request.extensions().get::<RemoteAddress>().copied();
        request.extensions_mut().clear();
        if let Some(remote) = remote {
            request.extensions_mut().insert(remote);
        }
        console(request)
    });
    ["/", "/console", "/console/", "/console/{*path}"].into_iter().fold(api, |api, path| api.route(path, handler.clone()))
}
