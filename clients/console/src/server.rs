//! Handles an HTTP request: limits, origin and session, then an asset, a page or a dialog.

use std::{fmt::Display, sync::Arc, time::Duration};

use bursar_domain::Timestamp;
use bursar_macros::boxed;
use bursar_net::{Entropy, WallClock};
use bursar_wire::{
    Problem, cookie,
    limits::{self, BodyError},
    problem::code,
};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::{Method, Request, StatusCode, body::Body, http::request::Parts};
use tower::{BoxError, Service};

use crate::{
    api::{ApiClient, ApiService},
    assets,
    context::Context,
    dialog,
    error::{Error, Result},
    limit::Limit,
    pages,
    response::{self, Response},
    routes::Action,
    sign_in::{self, second_factor, single_sign_on},
    url::{BASE, Parameters, Url},
    view::{Page, frame},
};

/// Requests of signed-in users that are in progress, or whose response has not been read.
pub const REQUESTS_MAX: usize = 256;
/// The same for CSV exports, which hold all rows of a list.
pub const EXPORTS_MAX: usize = 4;
/// The same for forms to sign in. Their limit is separate, so that a flood of them does not affect signed-in users.
pub const SIGN_INS_MAX: usize = 64;
const FORM_BYTES_MAX: usize = 1 << 20;
const SIGN_IN_BYTES_MAX: usize = 8 << 10;
const FORM_TIMEOUT: Duration = Duration::from_secs(10);

/// The header by which the script of the console marks its requests.
const SCRIPT_HEADER: &str = "x-bursar-script";

type RequestBody = UnsyncBoxBody<Bytes, BoxError>;

/// The web console of a node.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

struct Shared {
    api: ApiService,
    clock: Arc<dyn WallClock>,
    entropy: Arc<dyn Entropy>,
    requests: Limit,
    exports: Limit,
    sign_ins: Limit,
}

impl Console {
    /// `api` is the HTTP service of the node's API. Its requests get the extensions of the browser's request.
    pub fn new<S, B>(api: S, clock: Arc<dyn WallClock>, entropy: Arc<dyn Entropy>) -> Self
    where
        S: Service<Request<Full<Bytes>>, Response = hyper::Response<B>, Error = !> + Clone + Send + Sync + 'static,
        S::Future: Send,
        B: Body<Data: Send, Error: Display> + Send + 'static,
    {
        Self(Arc::new(Shared {
            api: ApiService::new(api),
            clock,
            entropy,
            requests: Limit::new(REQUESTS_MAX, "concurrent console requests"),
            exports: Limit::new(EXPORTS_MAX, "concurrent exports"),
            sign_ins: Limit::anonymous(SIGN_INS_MAX, "concurrent attempts to sign in"),
        }))
    }

    /// Responds to a request for a path below `/console`. All other paths are redirected to the first page.
    pub async fn respond<B>(self, request: Request<B>) -> hyper::Response<Full<Bytes>>
    where
        B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let (parts, body) = request.into_parts();
        let response = self.0.route(&parts, body.map_err(Into::into).boxed_unsync()).await;
        let show = |error: Error| response::html(error.status(), frame::standalone(&error.title, &frame::problem_page(&error)));
        response.unwrap_or_else(show).map(Full::new)
    }
}

impl Shared {
    #[boxed]
    async fn route(&self, request: &Parts, body: RequestBody) -> Result<Response> {
        let Some(path) = request.uri.path().strip_prefix(BASE).filter(|path| path.starts_with('/')) else {
            return Ok(response::redirect(&Url::new("/").href()));
        };
        let url = Url { path: path.to_owned(), query: Parameters::parse(request.uri.query().unwrap_or_default().as_bytes()) };
        let body = match request.method {
            Method::GET | Method::HEAD => None,
            Method::POST if cookie::is_same_origin(&request.headers) => Some(body),
            Method::POST => return Err(Error::foreign_origin()),
            _ => return Err(Problem::new(405, code::METHOD_NOT_ALLOWED, "Method not allowed", "Use GET or POST.").into()),
        };
        if let Some(asset) = assets::respond(&url) {
            return Ok(asset);
        }
        let secret = cookie::secret(&request.headers).map(str::to_owned);
        let api = ApiClient { service: self.api.clone(), extensions: request.extensions.clone(), secret };
        match (path, body) {
            (sign_in::PATH, None) => Ok(sign_in::form(api, &url).await),
            (sign_in::PATH, Some(body)) => {
                let permit = self.sign_ins.acquire(None)?;
                let form = read_form(body, SIGN_IN_BYTES_MAX).await?;
                Ok(permit.hold(sign_in::submit(api, &url, &request.headers, &form, &*self.entropy).await?))
            }
            (second_factor::SET_UP_PATH, None) => {
                let permit = self.sign_ins.acquire(None)?;
                Ok(permit.hold(second_factor::set_up(&url, &*self.entropy)))
            }
            (single_sign_on::START_PATH, Some(body)) => {
                let permit = self.sign_ins.acquire(None)?;
                Ok(permit
                    .hold(single_sign_on::start(api, &url, &request.headers, &read_form(body, SIGN_IN_BYTES_MAX).await?).await?))
            }
            (path, None) if path.starts_with(single_sign_on::CALLBACK_PATH) => {
                let permit = self.sign_ins.acquire(None)?;
                Ok(permit.hold(single_sign_on::callback(api, &url, &request.headers).await?))
            }
            (sign_in::SIGN_OUT_PATH, Some(_)) => sign_in::sign_out(&api).await,
            (_, body) => {
                let (is_script, had_cookie) = (request.headers.contains_key(SCRIPT_HEADER), api.secret.is_some());
                match self.signed_in(api, url.clone(), body, is_script).await {
                    // The script keeps an open dialog, so that its input is not lost.
                    Err(error) if error.status() == StatusCode::UNAUTHORIZED && !is_script => {
                        Ok(sign_in::redirect(had_cookie, &error, &url, &request.headers))
                    }
                    response => response,
                }
            }
        }
    }

    async fn signed_in(&self, api: ApiClient, url: Url, body: Option<RequestBody>, is_script: bool) -> Result<Response> {
        let mut context = Context::open(api, url, Timestamp(self.clock.now_unix_ms()), Arc::clone(&self.entropy)).await?;
        let limit = if context.exported_section().is_some() && body.is_none() { &self.exports } else { &self.requests };
        let permit = limit.acquire(context.caller.user.as_ref().map(|user| user.id))?;
        let action = Action::find(&context.url.path);
        if action.is_none() || !is_script {
            context.load_status().await?;
        }
        let response = match (action, body) {
            (Some(action), body) => {
                let form = match body {
                    Some(body) => Some(read_form(body, FORM_BYTES_MAX).await?),
                    None => None,
                };
                dialog::respond(&context, action, form.as_ref(), is_script).await
            }
            (None, None) => page(&context).await,
            (None, Some(_)) => Err(Error::not_found()),
        };
        let response = match response {
            Err(error) if error.status() != StatusCode::UNAUTHORIZED => {
                response::html(error.status(), frame::page(&context, &Page::of_error(&error)))
            }
            response => response?,
        };
        Ok(permit.hold(response))
    }
}

async fn page(context: &Context) -> Result<Response> {
    let route = context.route.ok_or_else(Error::not_found)?;
    context.require(route.permission)?;
    let mut page = (route.build)(context).await?;
    if let Some(kind) = route.kind {
        let history = pages::history::of_object(context, kind, context.id().unwrap_or_default()).await?;
        page = page.optional_section(history);
    }
    match context.exported_section() {
        Some(section) => Ok(response::csv(section, &page.csv(section).ok_or_else(Error::not_found)?)),
        None => Ok(response::html(StatusCode::OK, frame::page(context, &page))),
    }
}

async fn read_form(body: RequestBody, bytes_max: usize) -> Result<Parameters> {
    // The limits on the number of requests bound the memory of all forms, so there is nothing to reserve.
    match limits::collect(body, bytes_max, FORM_TIMEOUT, |_| Ok::<_, !>(())).await {
        Ok(bytes) => Ok(Parameters::parse(&bytes)),
        Err(BodyError::TooLarge) => {
            let detail = format!("The form has more than {bytes_max} bytes.");
            Err(Problem::new(413, code::TOO_LARGE, "Request too large", detail).into())
        }
        Err(BodyError::TimedOut) => Err(Error::malformed("The form did not arrive in time.")),
        Err(BodyError::Unreadable(error)) => Err(Error::malformed(format!("Cannot read the form: {error}."))),
    }
}
