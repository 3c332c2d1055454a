//! Requests to the API of this node, on behalf of a browser.

use std::{fmt::Display, sync::Arc, time::Duration};

use bursar_macros::boxed;
use bursar_wire::{API, Problem, header as api_header};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::{
    HeaderMap, Method, Request, Response,
    body::Body,
    header,
    http::{Extensions, request::Builder},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::{Service, ServiceExt};

use crate::{
    error::{Error, Result},
    url::Url,
};

/// The HTTP service of the API.
#[derive(Clone)]
pub(crate) struct ApiService(Arc<Respond>);

type Respond = dyn Fn(Request<Full<Bytes>>) -> BoxFuture<'static, Result<Response<Bytes>>> + Send + Sync;

impl ApiService {
    pub(crate) fn new<S, B>(service: S) -> Self
    where
        S: Service<Request<Full<Bytes>>, Response = Response<B>, Error = !> + Clone + Send + Sync + 'static,
        S::Future: Send,
        B: Body<Data: Send, Error: Display> + Send + 'static,
    {
        Self(Arc::new(move |request| {
            let response = service.clone().oneshot(request);
            Box::pin(async move {
                let Ok(response) = response.await;
                let (parts, body) = response.into_parts();
                let body = body.collect().await.map_err(|error| Error::internal(format!("The API failed: {error}.")))?;
                Ok(Response::from_parts(parts, body.to_bytes()))
            })
        }))
    }
}

pub(crate) struct ApiRequest {
    method: Method,
    url: Url,
    body: Option<Vec<u8>>,
    builder: Builder,
}

impl ApiRequest {
    pub(crate) fn new(method: Method, url: impl Into<Url>) -> Self {
        Self { method, url: url.into(), body: None, builder: Request::builder() }
    }

    pub(crate) fn get(url: impl Into<Url>) -> Self {
        Self::new(Method::GET, url)
    }

    pub(crate) fn json(self, body: &Value) -> Self {
        Self { body: Some(body.to_string().into_bytes()), ..self }.header("content-type", "application/json")
    }

    pub(crate) fn header(self, name: &str, value: &str) -> Self {
        Self { builder: self.builder.header(name, value), ..self }
    }

    pub(crate) fn timeout(self, timeout: Duration) -> Self {
        self.header(api_header::TIMEOUT_MS, &timeout.as_millis().to_string())
    }
}

/// A successful response.
pub(crate) struct ApiResponse {
    pub(crate) headers: HeaderMap,
    body: Bytes,
}

impl ApiResponse {
    /// The body. An empty one is `null`.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T> {
        Ok(serde_json::from_slice(if self.body.is_empty() { b"null" } else { &self.body })?)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// Sends requests with the session and the address of one browser.
pub(crate) struct ApiClient {
    pub(crate) service: ApiService,
    /// Those of the browser's request. They contain its address.
    pub(crate) extensions: Extensions,
    pub(crate) secret: Option<String>,
}

impl ApiClient {
    #[boxed]
    pub(crate) async fn send(&self, request: ApiRequest) -> Result<ApiResponse> {
        let ApiRequest { method, url, body, mut builder } = request;
        if let Some(secret) = &self.secret {
            builder = builder.header(header::AUTHORIZATION, format!("Bearer {secret}"));
        }
        let request = builder.method(method).uri(format!("{API}/{url}")).body(Full::from(body.unwrap_or_default()));
        let mut request = request.map_err(|error| Error::malformed(format!("Cannot create the API request: {error}.")))?;
        *request.extensions_mut() = self.extensions.clone();
        let (parts, body) = (self.service.0)(request).await?.into_parts();
        if parts.status.is_success() {
            return Ok(ApiResponse { headers: parts.headers, body });
        }
        Err(serde_json::from_slice::<Problem>(&body)?.into())
    }
}
