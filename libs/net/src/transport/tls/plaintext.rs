//! Detects plain HTTP on a TLS port. A client with `http://` in its URL gets a readable answer instead of a TLS alert.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use crate::BoxedStream;

/// Maximum number of bytes read from the client after the answer, until it closes the connection.
const REQUEST_BYTES_MAX: u64 = 64 * 1024;

/// The response body, a problem document like those of the API.
pub const TLS_REQUIRED_PROBLEM: &str = r#"{"type":"urn:bursar:problem:tls_required","title":"TLS required","status":400,"detail":"A plain HTTP request was sent to a port that speaks TLS.","code":"tls_required","hint":"Use https:// in the URL."}"#;

/// Answers plain HTTP with an error. Any other stream is returned unchanged.
///
/// # Errors
/// Fails if the connection fails or the client sent plain HTTP.
pub(super) async fn refuse_http(mut stream: BoxedStream) -> io::Result<BoxedStream> {
    let mut first = [0];
    stream.read_exact(&mut first).await?;
    // TLS record types are below 32; HTTP methods start with a capital letter.
    if !first[0].is_ascii_uppercase() {
        return Ok(Box::new(Replayed { first: Some(first[0]), stream }));
    }
    answer(stream).await?;
    Err(io::Error::new(io::ErrorKind::InvalidData, "plain HTTP on a port that speaks TLS"))
}

async fn answer(mut stream: BoxedStream) -> io::Result<()> {
    let length = TLS_REQUIRED_PROBLEM.len();
    let head = format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: application/problem+json\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(format!("{head}{TLS_REQUIRED_PROBLEM}").as_bytes()).await?;
    stream.shutdown().await?;
    // Closing a connection with unread bytes resets it, and the client would lose the answer.
    tokio::io::copy(&mut stream.take(REQUEST_BYTES_MAX), &mut tokio::io::sink()).await.map(drop)
}

/// A stream that returns a byte that was already read first.
struct Replayed {
    first: Option<u8>,
    stream: BoxedStream,
}

impl AsyncRead for Replayed {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if buffer.remaining() > 0
            && let Some(first) = self.first.take()
        {
            buffer.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Replayed {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn plain_http_is_answered_and_other_streams_pass() {
        let (mut client, server) = tokio::io::duplex(1024);
        let served = tokio::spawn(refuse_http(Box::new(server)));
        client.write_all(b"GET /api/v1/status HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        let mut answered = String::new();
        client.read_to_string(&mut answered).await.unwrap();
        assert!(answered.starts_with("HTTP/1.1 400 ") && answered.contains("Use https://"), "{answered}");
        drop(client);
        assert!(served.await.unwrap().is_err());

        let (mut client, server) = tokio::io::duplex(1024);
        client.write_all(b"\x16\x03\x01").await.unwrap();
        drop(client);
        let mut passed = Vec::new();
        refuse_http(Box::new(server)).await.unwrap().read_to_end(&mut passed).await.unwrap();
        assert_eq!(passed, b"\x16\x03\x01");
    }
}
