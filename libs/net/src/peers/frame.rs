//! Length-prefixed frames over any byte stream.
//!
//! A frame is a big-endian `u32` length, one version byte, and the payload. The length counts the version byte and the payload.
//! The payload is MessagePack with named fields, unless both ends agreed on another encoding or a prefix.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::BoxedStream;

/// Default limit for the payload of a frame.
pub const FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The only frame version.
const FRAME_VERSION: u8 = 1;

const LENGTH_BYTES: usize = 4;
const HEADER_BYTES: usize = LENGTH_BYTES + 1;

/// Smaller payloads are copied into one buffer, larger ones are written without a copy.
const COPY_BELOW_BYTES: usize = 4 * 1024;

/// Lower and upper bound of a read buffer. The upper bound limits what a peer can make this node allocate by announcing a large
/// frame.
const READ_BYTES_MIN: usize = 32 * 1024;
const READ_BYTES_MAX: usize = 256 * 1024;

/// Minimum free space for a read; with less, one read would be split into many.
const ROOM_BYTES_MIN: usize = 4 * 1024;

/// Maximum number of buffers in one vectored write.
const SLICES_MAX: usize = 64;

/// The initial capacity of the buffer for an encoded message.
const MESSAGE_BYTES_USUAL: usize = 128;

/// Why a frame could not be sent or received. The connection is unusable afterwards, except after [`FrameError::TooLarge`] from a
/// writer.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The peer closed the connection.
    #[error("the peer closed the connection")]
    Closed,
    /// The payload exceeds the limit of the connection.
    #[error("frame of {bytes} bytes exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// Payload size in bytes.
        bytes: usize,
        bytes_max: usize,
    },
    /// The peer speaks another protocol or a newer version.
    #[error("unsupported frame version {version}, this node supports {FRAME_VERSION}: upgrade the older node")]
    UnknownVersion { version: u8 },
    /// The bytes are not a valid message.
    #[error("malformed frame: {reason}")]
    Malformed { reason: String },
    #[error("connection failed: {0}")]
    Io(#[source] io::Error),
}

impl From<io::Error> for FrameError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe => FrameError::Closed,
            _ => FrameError::Io(error),
        }
    }
}

impl From<bursar_msgpack::Error> for FrameError {
    fn from(error: bursar_msgpack::Error) -> Self {
        FrameError::Malformed { reason: error.to_string() }
    }
}

/// Encodes `message` as MessagePack with named fields.
pub fn encode<T: Serialize + ?Sized>(message: &T) -> Result<Bytes, FrameError> {
    let mut bytes = Vec::with_capacity(MESSAGE_BYTES_USUAL);
    bursar_msgpack::encode_into(&mut bytes, message)?;
    Ok(bytes.into())
}

/// Decodes one MessagePack value and fails if bytes follow it.
pub fn decode<T: DeserializeOwned>(payload: &[u8]) -> Result<T, FrameError> {
    Ok(bursar_msgpack::decode(payload)?)
}

/// Splits a stream into a frame reader and a frame writer.
pub fn frames(stream: BoxedStream, bytes_max: usize) -> (FrameReader, FrameWriter) {
    let (read, write) = tokio::io::split(stream);
    (FrameReader::new(read, bytes_max), FrameWriter::new(write, bytes_max))
}

pub struct FrameReader<R = ReadHalf<BoxedStream>> {
    stream: R,
    received: BytesMut,
    bytes_max: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Reads from `stream` and refuses payloads larger than `bytes_max`.
    pub fn new(stream: R, bytes_max: usize) -> Self {
        Self { stream, received: BytesMut::new(), bytes_max }
    }

    /// Changes the payload limit for the frames not yet received.
    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Receives the payload of the next frame; it shares the read buffer. Cancel safe: the next call continues where a dropped
    /// one stopped.
    pub async fn receive_raw(&mut self) -> Result<Bytes, FrameError> {
        loop {
            let missing = match self.next_frame()? {
                Progress::Complete(payload) => return Ok(payload),
                Progress::Missing(bytes) => bytes,
            };
            self.make_room(missing);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(FrameError::Closed);
            }
        }
    }

    /// Receives and decodes the next frame. Cancel safe like [`FrameReader::receive_raw`].
    pub async fn receive<T: DeserializeOwned>(&mut self) -> Result<T, FrameError> {
        decode(&self.receive_raw().await?)
    }

    /// Makes room for a read. Returned payloads may keep the buffer alive for long, so the rest of it is used up before a new one
    /// is allocated.
    fn make_room(&mut self, missing: usize) {
        if self.received.is_empty() {
            // Starts at the front again if no payload is alive, so that small messages touch only one page of memory.
            let _is_reused = self.received.try_reclaim(READ_BYTES_MIN);
        }
        let room = self.received.capacity() - self.received.len();
        if room < missing.clamp(ROOM_BYTES_MIN, READ_BYTES_MAX) {
            self.received.reserve(missing.clamp(READ_BYTES_MIN, READ_BYTES_MAX));
        }
    }

    fn next_frame(&mut self) -> Result<Progress, FrameError> {
        if self.received.len() < HEADER_BYTES {
            return Ok(Progress::Missing(HEADER_BYTES - self.received.len()));
        }
        let mut header = &self.received[..HEADER_BYTES];
        let length = header.get_u32() as usize;
        let version = header.get_u8();
        if version != FRAME_VERSION {
            return Err(FrameError::UnknownVersion { version });
        }
        let Some(payload_bytes) = length.checked_sub(1) else {
            return Err(FrameError::Malformed { reason: "the length is zero".to_owned() });
        };
        if payload_bytes > self.bytes_max {
            return Err(FrameError::TooLarge { bytes: payload_bytes, bytes_max: self.bytes_max });
        }
        let frame_bytes = HEADER_BYTES + payload_bytes;
        if self.received.len() < frame_bytes {
            return Ok(Progress::Missing(frame_bytes - self.received.len()));
        }
        self.received.advance(HEADER_BYTES);
        let payload = self.received.split_to(payload_bytes).freeze();
        if payload_bytes > READ_BYTES_MAX {
            // Move the rest to a new buffer, so that a large frame does not keep its memory for as long as the connection lasts.
            self.received = BytesMut::from(&self.received[..]);
        }
        Ok(Progress::Complete(payload))
    }
}

enum Progress {
    Complete(Bytes),
    Missing(usize),
}

/// Sends frames. `feed` queues them, `flush` writes all queued frames with as few writes as possible.
pub struct FrameWriter<W = WriteHalf<BoxedStream>> {
    stream: W,
    bytes_max: usize,
    /// Buffers to write before `tail`, in order.
    queued: VecDeque<Bytes>,
    /// Headers and small payloads, copied into one buffer.
    tail: BytesMut,
    queued_bytes: usize,
}

impl<W: AsyncWrite + Unpin> FrameWriter<W> {
    /// Writes to `stream` and refuses payloads larger than `bytes_max`.
    pub fn new(stream: W, bytes_max: usize) -> Self {
        Self { stream, bytes_max, queued: VecDeque::new(), tail: BytesMut::new(), queued_bytes: 0 }
    }

    /// The payload limit.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Changes the payload limit for the frames not yet queued.
    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Number of bytes that wait for [`FrameWriter::flush`].
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    pub fn feed_raw(&mut self, payload: Bytes) -> Result<(), FrameError> {
        self.feed_prefixed(&[], payload)
    }

    /// Queues one frame whose payload is `prefix` followed by `payload`, without copying a large `payload`.
    pub fn feed_prefixed(&mut self, prefix: &[u8], payload: Bytes) -> Result<(), FrameError> {
        let bytes = prefix.len() + payload.len();
        let length = u32::try_from(bytes + 1).ok().filter(|_| bytes <= self.bytes_max);
        let Some(length) = length else {
            return Err(FrameError::TooLarge { bytes, bytes_max: self.bytes_max });
        };
        self.tail.put_u32(length);
        self.tail.put_u8(FRAME_VERSION);
        self.tail.put_slice(prefix);
        if payload.len() < COPY_BELOW_BYTES {
            self.tail.put_slice(&payload);
        } else {
            self.queued.push_back(self.tail.split().freeze());
            self.queued.push_back(payload);
        }
        self.queued_bytes += HEADER_BYTES + bytes;
        Ok(())
    }

    pub fn feed<T: Serialize + ?Sized>(&mut self, message: &T) -> Result<(), FrameError> {
        self.feed_raw(encode(message)?)
    }

    /// Writes all queued frames. Cancel safe: the next call continues where a dropped one stopped.
    pub async fn flush(&mut self) -> Result<(), FrameError> {
        if !self.tail.is_empty() {
            self.queued.push_back(self.tail.split().freeze());
        }
        while !self.queued.is_empty() {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let used = self.queued.len().min(SLICES_MAX);
            for (slice, bytes) in slices.iter_mut().zip(&self.queued) {
                *slice = IoSlice::new(bytes);
            }
            let written = self.stream.write_vectored(&slices[..used]).await?;
            if written == 0 {
                return Err(FrameError::Closed);
            }
            self.forget_written(written);
        }
        Ok(self.stream.flush().await?)
    }

    /// Sends one payload after all queued frames.
    pub async fn send_raw(&mut self, payload: Bytes) -> Result<(), FrameError> {
        self.feed_raw(payload)?;
        self.flush().await
    }

    /// Sends one message after all queued frames.
    pub async fn send<T: Serialize + ?Sized>(&mut self, message: &T) -> Result<(), FrameError> {
        self.feed(message)?;
        self.flush().await
    }

    /// Writes all queued frames and closes the sending direction.
    pub async fn close(&mut self) -> Result<(), FrameError> {
        self.flush().await?;
        Ok(self.stream.shutdown().await?)
    }

    fn forget_written(&mut self, mut written: usize) {
        self.queued_bytes -= written;
        while let Some(first) = self.queued.front_mut() {
            if written < first.len() {
                first.advance(written);
                return;
            }
            written -= first.len();
            self.queued.pop_front();
        }
    }
}

#[cfg(test)]
mod tests;
