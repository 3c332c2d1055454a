//! Requests to HTTP servers outside the cluster.

use async_trait::async_trait;

#[async_trait]
pub trait HttpClient: Send + Sync {
    /// Sends one request, and follows no redirect. An error is one line that says what failed and what to check.
    async fn request(&self, request: HttpRequest<'_>) -> Result<HttpResponse, String>;
}

/// A request for a JSON document. It contains secrets, so it has no `Debug`.
#[derive(Clone, Copy)]
pub struct HttpRequest<'r> {
    pub url: &'r str,
    /// The value of the `Authorization` header.
    pub authorization: Option<&'r str>,
    /// The fields of a POST request. Without any, it is a GET request.
    pub form: &'r [(&'r str, &'r str)],
    /// The certificates to trust besides those of the system, in PEM format.
    pub ca_certificate: Option<&'r str>,
    /// The URL of an HTTP proxy, which can contain a user and a password.
    pub proxy: Option<&'r str>,
}

pub struct HttpResponse {
    pub status: u16,
    pub body: Vec<u8>,
}
