//! The connection that lettre uses for SMTP.

use std::{
    fmt, io,
    net::SocketAddr,
    pin::Pin,
    sync::Mutex,
    task::{Context, Poll, ready},
};

use bursar_net::BoxedStream;
use lettre::transport::smtp::client::AsyncTokioStream;
use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, BufReader, ReadBuf, Take};

/// The bytes that a mail server can send on one connection.
const RECEIVED_BYTES_MAX: u64 = 64 << 10;

/// Closes two gaps of lettre 0.11.23. It buffers a line of any length, so this stream ends after [`RECEIVED_BYTES_MAX`]. And it
/// treats plaintext that it has buffered before STARTTLS as encrypted answers, so this stream yields one line at a time.
///
/// The mutex is never locked: it only makes the stream `Sync`, as lettre requires.
pub(super) struct LineStream(Mutex<Take<BufReader<BoxedStream>>>);

impl LineStream {
    pub(super) fn new(stream: BoxedStream) -> Self {
        Self(Mutex::new(BufReader::new(stream).take(RECEIVED_BYTES_MAX)))
    }

    fn reader(&mut self) -> &mut Take<BufReader<BoxedStream>> {
        self.0.get_mut().expect("the mutex is never locked")
    }

    fn writer(&mut self) -> Pin<&mut BufReader<BoxedStream>> {
        Pin::new(self.reader().get_mut())
    }
}

impl AsyncRead for LineStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let reader = self.get_mut().reader();
        let available = ready!(Pin::new(&mut *reader).poll_fill_buf(context))?;
        let line_bytes = available.iter().position(|byte| *byte == b'\n').map_or(available.len(), |end| end + 1);
        let bytes = line_bytes.min(buffer.remaining());
        buffer.put_slice(&available[..bytes]);
        Pin::new(reader).consume(bytes);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LineStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().writer().poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().writer().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().writer().poll_shutdown(context)
    }
}

impl AsyncTokioStream for LineStream {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl fmt::Debug for LineStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("LineStream")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn read_ends_at_the_end_of_a_line() {
        let mut stream = LineStream::new(Box::new(io::Cursor::new(b"220 ready\r\n250 injected\r\n".to_vec())));
        let mut buffer = [0; 64];
        let bytes = stream.read(&mut buffer).await.unwrap();
        assert_eq!(&buffer[..bytes], b"220 ready\r\n");
    }
}
