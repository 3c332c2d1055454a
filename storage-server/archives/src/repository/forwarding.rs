//! Both ends of a forwarded request: the server that the client has reached, and the home.

use std::{collections::VecDeque, sync::Mutex, time::Duration};

use async_trait::async_trait;
use bursar_domain::ServerId;
use bursar_net::{Lane, Member};
use bursar_protocol::{
    ArchiveRefusal, ArchiveRefusalCode as Code, ArchiveResponse, DATA_BYTES_MAX, RepositoryOperation, RepositoryRequest,
};
use bytes::Bytes;
use tokio::time::timeout;

use super::{Chunks, Contents, Repositories, home::Begun};
use crate::{
    ClientError,
    channel::{Channel, DIAL_TIMEOUT, Frame, IdleChannel, Receiver, Sender, malformed},
    service::End,
    store::lock,
};

const IDLE_CONNECTIONS_MAX: usize = 64;
/// How long received data waits for more before it is sent on.
const FLUSH_DELAY: Duration = Duration::from_millis(100);
/// The home waits a minute for the next frame. A home of version 0.2.0 also ends the upload at a keep-alive, so that comes late.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(57);

/// The connections to other servers that no request uses, oldest first.
#[derive(Default)]
pub(super) struct Connections(Mutex<VecDeque<(ServerId, IdleChannel)>>);

impl Connections {
    fn take(&self, server: ServerId) -> Option<Channel> {
        let mut idle = lock(&self.0);
        idle.retain(|(_, channel)| channel.is_usable());
        let newest = idle.iter().rposition(|(other, _)| *other == server)?;
        idle.remove(newest)?.1.take()
    }

    fn put(&self, server: ServerId, channel: Channel) {
        let (mut idle, mut slot) = (lock(&self.0), IdleChannel::default());
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.pop_front();
        }
        slot.put(channel);
        idle.push_back((server, slot));
    }

    /// The other connections to a server that has restarted are broken, too.
    fn close(&self, server: ServerId) {
        lock(&self.0).retain(|(other, _)| *other != server);
    }
}

impl Repositories {
    pub(super) async fn forward(
        &self,
        server: ServerId,
        attempt: usize,
        request: &RepositoryRequest,
        body: &mut dyn Chunks,
    ) -> Result<Contents, ArchiveRefusal> {
        self.try_forward(server, attempt, request, body).await.map_err(|error| self.explain(server, error))
    }

    fn explain(&self, server: ServerId, error: ClientError) -> ArchiveRefusal {
        let cause = match error {
            ClientError::Refused(refusal) => return refusal,
            ClientError::Dial(error) => error.to_string(),
            ClientError::Connection(error) => error.to_string(),
            error => error.to_string(),
        };
        self.0.connections.close(server);
        Code::ServerBusy.because(format!("cannot reach the home of the repository, {server}: {cause}"))
    }

    async fn try_forward(
        &self,
        server: ServerId,
        attempt: usize,
        request: &RepositoryRequest,
        body: &mut dyn Chunks,
    ) -> Result<Contents, ClientError> {
        let mut channel = match self.0.connections.take(server) {
            Some(channel) => channel,
            None => {
                let unknown = || Code::ServerBusy.because(format!("the address of {server} is not known here yet"));
                let (dialer, address) = self.0.host.transfer_port(server, attempt).ok_or_else(unknown)?;
                dialer.dial(&address, Member::server(server.0), None, Lane::Repository, DIAL_TIMEOUT).await?.into()
            }
        };
        channel.sender.send(request).await?;
        let mut response = match channel.receiver.response().await {
            Err(ClientError::Refused(refusal)) => {
                self.0.connections.put(server, channel);
                return Err(refusal.into());
            }
            response => response?,
        };
        let is_write = matches!(request.operation, RepositoryOperation::Put { .. } | RepositoryOperation::Delete(_));
        if is_write && matches!(response, Frame::Message(ArchiveResponse::Ready)) {
            tokio::select! {
                biased;
                Err(refused) = early_refusal(&mut channel.receiver) => return Err(refused),
                sent = send_data(&mut channel.sender, body) => sent?,
            }
            channel.sender.send(&ArchiveResponse::Done).await?;
            response = channel.receiver.response().await?;
        }
        let Frame::Message(ArchiveResponse::Contents { size, length }) = response else {
            return Err(malformed("expected the contents").into());
        };
        let mut chunks = Forwarded { repositories: self.clone(), server, channel: Some(channel), remaining: length };
        chunks.release_if_complete();
        Ok(Contents { size, length, chunks: Box::new(chunks) })
    }

    /// Answers one request of another server. It is never forwarded again.
    pub(crate) async fn answer_forwarded(&self, channel: &mut Channel) -> Result<(), End> {
        let Channel { receiver, sender } = channel;
        let request: RepositoryRequest = receiver.request().await?;
        let Contents { size, length, mut chunks } = match sender.during(self.begin(&request)).await? {
            // Nothing else is in flight, so the connection stays usable.
            Err(refusal) => return Ok(sender.send(&ArchiveResponse::Refused(refusal)).await?),
            Ok(Begun::Done(contents)) => contents,
            Ok(Begun::Write(write)) => {
                sender.send(&ArchiveResponse::Ready).await?;
                sender.during(write.finish(&mut Received(receiver))).await??
            }
        };
        sender.feed(&ArchiveResponse::Contents { size, length })?;
        while let Some(bytes) = sender.during(chunks.next()).await?? {
            sender.feed_data(bytes)?;
        }
        Ok(())
    }
}

async fn send_data(sender: &mut Sender, body: &mut dyn Chunks) -> Result<(), ClientError> {
    let mut unsent = 0;
    while let Some(bytes) = next_of_client(sender, body).await? {
        unsent += bytes.len().max(DATA_BYTES_MAX / 16);
        sender.feed_data(bytes)?;
        if unsent >= DATA_BYTES_MAX {
            sender.flush().await?;
            unsent = 0;
        }
    }
    Ok(())
}

/// Keeps the home from timing out while a slow client sends.
async fn next_of_client(sender: &mut Sender, body: &mut dyn Chunks) -> Result<Option<Bytes>, ClientError> {
    let mut next = body.next();
    if let Ok(bytes) = timeout(FLUSH_DELAY, &mut next).await {
        return Ok(bytes?);
    }
    loop {
        sender.flush().await?;
        match timeout(KEEP_ALIVE_INTERVAL, &mut next).await {
            Ok(bytes) => return Ok(bytes?),
            Err(_elapsed) => sender.feed(&ArchiveResponse::Working)?,
        }
    }
}

/// Returns if the home ends an upload before all of it is sent. Cancel safe.
async fn early_refusal(receiver: &mut Receiver) -> Result<!, ClientError> {
    loop {
        match receiver.frame_without_timeout().await? {
            Frame::Message(ArchiveResponse::Working) => {}
            Frame::Message(ArchiveResponse::Refused(refusal)) => return Err(refusal.into()),
            _ => return Err(malformed("a response before the end of the upload").into()),
        }
    }
}

/// The data of a forwarded write, at the home.
struct Received<'r>(&'r mut Receiver);

#[async_trait]
impl Chunks for Received<'_> {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        loop {
            return match self.0.frame().await {
                Ok(Frame::Message(ArchiveResponse::Working)) => continue,
                Ok(Frame::Data(bytes)) => Ok(Some(bytes)),
                Ok(Frame::Message(ArchiveResponse::Done)) => Ok(None),
                Ok(Frame::Message(_)) => Err(Code::InvalidRequest.because("expected data")),
                Err(error) => Err(Code::ServerBusy.because(format!("the forwarded request was interrupted: {error}"))),
            };
        }
    }
}

/// The data of the home's response.
struct Forwarded {
    repositories: Repositories,
    server: ServerId,
    channel: Option<Channel>,
    remaining: u64,
}

impl Forwarded {
    fn release_if_complete(&mut self) {
        if let Some(channel) = self.channel.take_if(|_| self.remaining == 0) {
            self.repositories.0.connections.put(self.server, channel);
        }
    }
}

#[async_trait]
impl Chunks for Forwarded {
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveRefusal> {
        let Some(channel) = &mut self.channel else { return Ok(None) };
        let bytes = match channel.receiver.response().await {
            Ok(Frame::Data(bytes)) if bytes.len() as u64 <= self.remaining => Ok(bytes),
            Ok(_) => Err(malformed("expected the announced data").into()),
            Err(error) => Err(error),
        };
        let bytes = bytes.map_err(|error| self.repositories.explain(self.server, error))?;
        self.remaining -= bytes.len() as u64;
        self.release_if_complete();
        Ok(Some(bytes))
    }
}
