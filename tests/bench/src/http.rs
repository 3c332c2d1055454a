//! A minimal HTTP client, for Bursar's API and for restic's REST protocol.

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use hyper::{
    Method, Request, StatusCode,
    client::conn::http1::{self, SendRequest},
    header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderMap, HeaderName, LOCATION},
};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::system::{RequestError, dial};

/// The header that names the media type in each request, and its value.
pub type MediaType = (HeaderName, &'static str);

/// One HTTP/1.1 keep-alive connection: hyper on a socket, without a pool or retries.
pub struct Client {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    authorization: String,
    media_type: MediaType,
}

/// A complete response.
pub struct Answer {
    status: StatusCode,
    headers: HeaderMap,
    pub body: Bytes,
}

impl Client {
    /// Connects to a JSON API without TLS.
    pub async fn connect(address: &str, authorization: &str) -> Result<Self, RequestError> {
        Self::over(dial(address).await?, address, authorization, (CONTENT_TYPE, "application/json")).await
    }

    /// Uses a stream that is already connected to `address`.
    pub async fn over(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        address: &str,
        authorization: &str,
        media_type: MediaType,
    ) -> Result<Self, RequestError> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(RequestError::disconnected)?;
        // The next request on the connection reports its end.
        tokio::spawn(async move { drop(connection.await) });
        Ok(Self { sender, host: address.to_owned(), authorization: authorization.to_owned(), media_type })
    }

    pub async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, RequestError> {
        let answer = self.send(Method::GET, path, Bytes::new()).await?.expect(StatusCode::OK)?;
        serde_json::from_slice(&answer.body).map_err(|error| RequestError::Unexpected(format!("{path}: {error}")))
    }

    /// Creates an object and returns its path.
    pub async fn create(&mut self, path: &str, body: &serde_json::Value) -> Result<String, RequestError> {
        let answer = self.send(Method::POST, path, body.to_string().into()).await?.expect(StatusCode::CREATED)?;
        let location = answer.headers.get(LOCATION).and_then(|location| location.to_str().ok());
        location.map(str::to_owned).ok_or_else(|| RequestError::Unexpected("201 without a Location".into()))
    }

    pub async fn send(&mut self, method: Method, path: &str, body: Bytes) -> Result<Answer, RequestError> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, &self.host)
            .header(AUTHORIZATION, &self.authorization)
            .header(&self.media_type.0, self.media_type.1)
            .body(Full::new(body))
            .map_err(|error| RequestError::Unexpected(error.to_string()))?;
        self.sender.ready().await.map_err(RequestError::disconnected)?;
        let response = self.sender.send_request(request).await.map_err(RequestError::disconnected)?;
        let (head, mut incoming) = response.into_parts();
        let mut body = BytesMut::new();
        while let Some(frame) = incoming.frame().await {
            let frame = frame.map_err(RequestError::disconnected)?;
            body.extend_from_slice(frame.data_ref().map_or(&[], Bytes::as_ref));
        }
        Ok(Answer { status: head.status, headers: head.headers, body: body.freeze() })
    }
}

impl Answer {
    /// The response, if it has the expected status.
    pub fn expect(self, success: StatusCode) -> Result<Self, RequestError> {
        if self.status == success {
            return Ok(self);
        }
        let reason = format!("{}: {}", self.status, String::from_utf8_lossy(&self.body));
        match self.status {
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => Err(RequestError::Refused(reason)),
            _ => Err(RequestError::Unexpected(reason)),
        }
    }
}
