//! Messages and data on a connection, with timeouts.

use std::{collections::BTreeSet, io, time::Duration};

use bursar_domain::Hash;
use bursar_net::{FrameError, FrameReader, FrameWriter, Link, frame};
use bursar_protocol::{ArchiveResponse, Comparison, DATA_BYTES_MAX, Listing, OBJECTS_MAX, ObjectInfo, PAGE_OBJECTS_MAX};
use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep, timeout};

use crate::{CHUNK_BYTES, ClientError, copy::Piece, state::MIRRORED_OBJECTS_MAX, store::Removals};

/// Fits a page of objects with the longest names.
pub(crate) const FRAME_BYTES_MAX: usize = 256 << 10;
/// The line for an object has about 190 bytes, and that for its damage 100.
const RECORDS_BYTES_MAX: usize = MIRRORED_OBJECTS_MAX as usize * 400;
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a peer may take for its next frame, or to receive [`DATA_BYTES_MAX`].
pub(crate) const FRAME_TIMEOUT: Duration = Duration::from_secs(60);
const WORKING_INTERVAL: Duration = Duration::from_secs(10);
/// A client reuses a connection only well before the server's timeout.
const REUSE_TIMEOUT: Duration = Duration::from_secs(20);

const MESSAGE: u8 = 0;
const DATA: u8 = 1;
/// A request that the released protocol does not have.
const EXTENSION: u8 = 2;

pub(crate) enum Frame<T> {
    Message(T),
    Data(Bytes),
}

pub(crate) enum Request<R, E> {
    Released(R),
    /// An older server refuses it as invalid.
    Extension(E),
}

pub(crate) fn malformed(reason: &str) -> FrameError {
    FrameError::Malformed { reason: reason.to_owned() }
}

fn timed_out() -> FrameError {
    FrameError::Io(io::Error::new(io::ErrorKind::TimedOut, format!("no progress within {} s", FRAME_TIMEOUT.as_secs())))
}

pub(crate) struct Channel {
    pub(crate) receiver: Receiver,
    pub(crate) sender: Sender,
}

impl Channel {
    pub(crate) fn new(mut reader: FrameReader, mut writer: FrameWriter) -> Self {
        reader.set_bytes_max(FRAME_BYTES_MAX);
        writer.set_bytes_max(FRAME_BYTES_MAX);
        Self { receiver: Receiver(reader), sender: Sender(writer) }
    }
}

impl From<Link> for Channel {
    fn from(link: Link) -> Self {
        Self::new(link.reader, link.writer)
    }
}

/// A client's connection between two requests. A request takes it, so one that fails or is dropped closes it.
#[derive(Default)]
pub(crate) struct IdleChannel(Option<(Channel, Instant)>);

impl IdleChannel {
    pub(crate) fn take(&mut self) -> Option<Channel> {
        let is_usable = self.is_usable();
        self.0.take().filter(|_| is_usable).map(|(channel, _)| channel)
    }

    pub(crate) fn is_usable(&self) -> bool {
        self.0.as_ref().is_some_and(|(_, since)| since.elapsed() < REUSE_TIMEOUT)
    }

    pub(crate) fn put(&mut self, channel: Channel) {
        self.0 = Some((channel, Instant::now()));
    }
}

pub(crate) struct Sender(FrameWriter);

impl Sender {
    pub(crate) fn feed(&mut self, message: &impl Serialize) -> Result<(), FrameError> {
        self.0.feed_prefixed(&[MESSAGE], frame::encode(message)?)
    }

    pub(crate) fn feed_data(&mut self, mut bytes: Bytes) -> Result<(), FrameError> {
        while !bytes.is_empty() {
            self.0.feed_prefixed(&[DATA], bytes.split_to(bytes.len().min(DATA_BYTES_MAX)))?;
        }
        Ok(())
    }

    pub(crate) async fn flush(&mut self) -> Result<(), FrameError> {
        loop {
            let queued = self.0.queued_bytes();
            match timeout(FRAME_TIMEOUT, self.0.flush()).await {
                Ok(flushed) => return flushed,
                Err(_) if queued - self.0.queued_bytes() < DATA_BYTES_MAX => return Err(timed_out()),
                Err(_) => {}
            }
        }
    }

    pub(crate) async fn send(&mut self, message: &(impl Serialize + Sync)) -> Result<(), FrameError> {
        self.feed(message)?;
        self.flush().await
    }

    pub(crate) async fn send_extension(&mut self, request: &(impl Serialize + Sync)) -> Result<(), FrameError> {
        self.0.feed_prefixed(&[EXTENSION], frame::encode(request)?)?;
        self.flush().await
    }

    /// Unlike [`feed_data`](Self::feed_data), it does not queue all of it at once.
    pub(crate) async fn send_data(&mut self, mut bytes: Bytes) -> Result<(), FrameError> {
        while bytes.len() > CHUNK_BYTES {
            self.feed_data(bytes.split_to(CHUNK_BYTES))?;
            self.flush().await?;
        }
        self.feed_data(bytes)
    }

    pub(crate) async fn send_pages(&mut self, listing: Listing) -> Result<(), FrameError> {
        for objects in listing.objects.chunks(PAGE_OBJECTS_MAX) {
            self.send(&ArchiveResponse::Page(Listing { objects: objects.to_vec(), unreadable: Vec::new() })).await?;
        }
        for names in listing.unreadable.chunks(PAGE_OBJECTS_MAX) {
            self.send(&ArchiveResponse::Page(Listing { objects: Vec::new(), unreadable: names.to_vec() })).await?;
        }
        Ok(())
    }

    pub(crate) fn feed_pieces(&mut self, pieces: Vec<Piece>) -> Result<(), FrameError> {
        pieces.into_iter().try_for_each(|piece| match piece {
            Piece::Object(object) => self.feed(&ArchiveResponse::Object(object)),
            Piece::Data(bytes) => self.feed_data(bytes),
        })
    }

    pub(crate) fn feed_removals(&mut self, removals: &Removals) -> Result<(), FrameError> {
        self.feed_data(removals.objects.iter().flatten().flat_map(|removal| removal.0).collect::<Vec<u8>>().into())?;
        self.feed(&ArchiveResponse::Removals { version: removals.version, are_recorded: removals.objects.is_some() })
    }

    /// Sends the queued frames while `work` runs, and then keeps the client from timing out.
    pub(crate) async fn during<T>(&mut self, work: impl Future<Output = T>) -> Result<T, FrameError> {
        let value = tokio::select! {
            biased;
            value = work => value,
            Err(error) = self.keep_alive() => return Err(error),
        };
        self.flush().await?;
        Ok(value)
    }

    async fn keep_alive(&mut self) -> Result<(), FrameError> {
        loop {
            self.flush().await?;
            sleep(WORKING_INTERVAL).await;
            self.feed(&ArchiveResponse::Working)?;
        }
    }
}

pub(crate) struct Receiver(FrameReader);

impl Receiver {
    pub(crate) fn set_bytes_max(&mut self, bytes_max: usize) {
        self.0.set_bytes_max(bytes_max);
    }

    pub(crate) async fn frame<T: DeserializeOwned>(&mut self) -> Result<Frame<T>, FrameError> {
        timeout(FRAME_TIMEOUT, self.frame_without_timeout()).await.map_err(|_| timed_out())?
    }

    /// Cancel safe.
    pub(crate) async fn frame_without_timeout<T: DeserializeOwned>(&mut self) -> Result<Frame<T>, FrameError> {
        let payload = self.0.receive_raw().await?;
        match payload.first() {
            Some(&MESSAGE) => Ok(Frame::Message(frame::decode(&payload[1..])?)),
            Some(&DATA) if payload.len() > 1 => Ok(Frame::Data(payload.slice(1..))),
            _ => Err(malformed("neither a message nor data")),
        }
    }

    pub(crate) async fn request<T: DeserializeOwned>(&mut self) -> Result<T, FrameError> {
        match self.frame().await? {
            Frame::Message(request) => Ok(request),
            Frame::Data(_) => Err(malformed("expected a request")),
        }
    }

    pub(crate) async fn any_request<R: DeserializeOwned, E: DeserializeOwned>(
        &mut self,
        within: Duration,
    ) -> Result<Request<R, E>, FrameError> {
        let payload = timeout(within, self.0.receive_raw()).await.map_err(|_| timed_out())??;
        match payload.first() {
            Some(&MESSAGE) => Ok(Request::Released(frame::decode(&payload[1..])?)),
            Some(&EXTENSION) => Ok(Request::Extension(frame::decode(&payload[1..])?)),
            _ => Err(malformed("expected a request")),
        }
    }

    /// Discards frames until the connection ends.
    pub(crate) async fn drain(&mut self) {
        while self.0.receive_raw().await.is_ok() {}
    }

    /// The next frame of a response.
    pub(crate) async fn response(&mut self) -> Result<Frame<ArchiveResponse>, ClientError> {
        loop {
            match self.frame().await? {
                Frame::Message(ArchiveResponse::Working) => {}
                Frame::Message(ArchiveResponse::Refused(refusal)) => return Err(refusal.into()),
                frame => return Ok(frame),
            }
        }
    }

    pub(crate) async fn expect(&mut self, expected: ArchiveResponse) -> Result<(), ClientError> {
        match self.response().await? {
            Frame::Message(response) if response == expected => Ok(()),
            _ => Err(malformed(&format!("expected {expected:?}")).into()),
        }
    }

    pub(crate) async fn object(&mut self) -> Result<ObjectInfo, ClientError> {
        match self.response().await? {
            Frame::Message(ArchiveResponse::Object(object)) => Ok(object),
            _ => Err(malformed("expected an object").into()),
        }
    }

    /// All data up to the end of a response.
    pub(crate) async fn data(&mut self) -> Result<Vec<u8>, ClientError> {
        let mut data = Vec::new();
        loop {
            match self.response().await? {
                Frame::Data(bytes) if data.len() + bytes.len() <= RECORDS_BYTES_MAX => data.extend_from_slice(&bytes),
                Frame::Message(ArchiveResponse::Done) => return Ok(data),
                _ => return Err(malformed(&format!("expected at most {RECORDS_BYTES_MAX} bytes of data")).into()),
            }
        }
    }

    pub(crate) async fn comparison(&mut self) -> Result<Comparison, ClientError> {
        let Frame::Message(ArchiveResponse::Compared(comparison)) = self.response().await? else {
            return Err(malformed("expected a comparison").into());
        };
        self.expect(ArchiveResponse::Done).await.map(|()| comparison)
    }

    /// The next chunk of the response to a read, and whether it is the last.
    pub(crate) async fn pieces(&mut self, mut room: usize) -> Result<(Vec<Piece>, bool), ClientError> {
        let mut pieces = Vec::new();
        while room > 0 {
            let piece = match self.response().await? {
                Frame::Message(ArchiveResponse::Object(object)) => Piece::Object(object),
                Frame::Data(bytes) => Piece::Data(bytes),
                Frame::Message(ArchiveResponse::Done) => return Ok((pieces, true)),
                Frame::Message(_) => return Err(malformed("expected an object or data").into()),
            };
            room = room.saturating_sub(piece.weight());
            pieces.push(piece);
        }
        Ok((pieces, false))
    }

    pub(crate) async fn removals(&mut self) -> Result<Removals, ClientError> {
        let mut objects = BTreeSet::new();
        while objects.len() as u64 <= OBJECTS_MAX {
            match self.response().await? {
                Frame::Data(bytes) if bytes.len().is_multiple_of(size_of::<Hash>()) => {
                    objects.extend(bytes.as_chunks().0.iter().copied().map(Hash));
                }
                Frame::Message(ArchiveResponse::Removals { version, are_recorded }) => {
                    return Ok(Removals { objects: are_recorded.then_some(objects), version });
                }
                _ => break,
            }
        }
        Err(malformed(&format!("expected at most {OBJECTS_MAX} removals")).into())
    }

    pub(crate) async fn listing(&mut self) -> Result<Listing, ClientError> {
        let mut listing = Listing::default();
        while (listing.objects.len() + listing.unreadable.len()) as u64 <= MIRRORED_OBJECTS_MAX {
            match self.response().await? {
                Frame::Message(ArchiveResponse::Page(page)) => {
                    listing.objects.extend(page.objects);
                    listing.unreadable.extend(page.unreadable);
                }
                Frame::Message(ArchiveResponse::Done) if listing.objects.is_sorted_by(|a, b| a.name < b.name) => {
                    return Ok(listing);
                }
                _ => return Err(malformed("expected a sorted listing").into()),
            }
        }
        Err(malformed(&format!("the listing has more than {MIRRORED_OBJECTS_MAX} objects")).into())
    }
}
