//! The client of devices.

use std::{io, sync::Arc};

use blake3::Hasher;
use bursar_domain::{Hash, ServerId};
use bursar_macros::boxed;
use bursar_net::{
    Address, CertificateError, ClusterId, DeviceDialer, DialError, FrameError, Member, Network, PeerIdentity, Transport,
};
use bursar_protocol::{
    ArchiveOperation, ArchiveRefusal, ArchiveRefusalCode, ArchiveResponse, ByteRange, DATA_BYTES_MAX, DeviceRequest, Listing,
    ObjectInfo, ObjectName, SignedTicket,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{
    channel::{Channel, DIAL_TIMEOUT, FRAME_BYTES_MAX, Frame, IdleChannel, Sender, malformed},
    object::Checksum,
    repository::{Snapshots, SnapshotsRequest},
};

/// The storage server that a ticket is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Tried in this order.
    pub addresses: Vec<Address>,
    pub cluster: ClusterId,
    pub server: ServerId,
    /// The certificate authorities of the cluster.
    pub authorities_pem: String,
}

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error(transparent)]
    Refused(#[from] ArchiveRefusal),
    #[error("{0}. Request a new ticket")]
    Certificates(#[from] CertificateError),
    #[error("the ticket names no address of the storage server. Request a new ticket")]
    NoAddress,
    #[error("{0}. Check that the storage server runs and that its port is reachable")]
    Dial(#[from] DialError),
    /// The outcome of a put or delete is unknown.
    #[error("the transfer was interrupted: {0}. Retry it")]
    Connection(#[from] FrameError),
    /// Of the caller's input or output.
    #[error("cannot read or write the local data: {0}")]
    Local(#[source] io::Error),
    #[error("the received contents of object {name} do not match its hash. Discard them and retry")]
    Corrupted { name: ObjectName },
}

impl ClientError {
    pub const fn code(&self) -> Option<ArchiveRefusalCode> {
        if let Self::Refused(refusal) = self { Some(refusal.code) } else { None }
    }
}

/// Reads the contents of an object for their size and hash, which a put announces first.
pub async fn describe(name: ObjectName, mut contents: impl AsyncRead + Unpin) -> io::Result<ObjectInfo> {
    let (mut hasher, mut buffer) = (Hasher::new(), vec![0; DATA_BYTES_MAX]);
    loop {
        match contents.read(&mut buffer).await? {
            0 => return Ok(ObjectInfo { name, size: hasher.count(), hash: Hash(hasher.finalize().into()) }),
            read => hasher.update(&buffer[..read]),
        };
    }
}

/// Accesses one archive. It reconnects after an error or a pause, but never repeats a request.
pub struct ArchiveClient {
    dialer: DeviceDialer,
    addresses: Vec<Address>,
    server: PeerIdentity,
    ticket: SignedTicket,
    idle: IdleChannel,
}

impl ArchiveClient {
    pub async fn connect(
        network: Arc<dyn Network>,
        transport: &dyn Transport,
        endpoint: Endpoint,
        ticket: SignedTicket,
    ) -> Result<Self, ClientError> {
        let connector = transport.connect_as_device(&endpoint.authorities_pem)?;
        let mut client = Self {
            dialer: DeviceDialer { network, connector, frame_bytes_max: FRAME_BYTES_MAX },
            addresses: endpoint.addresses,
            server: PeerIdentity { member: Member::server(endpoint.server.0), cluster: endpoint.cluster },
            ticket,
            idle: IdleChannel::default(),
        };
        let channel = client.channel().await?;
        client.idle.put(channel);
        Ok(client)
    }

    /// The ticket must be for the same server.
    pub fn set_ticket(&mut self, ticket: SignedTicket) {
        self.ticket = ticket;
    }

    /// Stores the first `object.size` bytes of `contents` durably.
    pub async fn put(&mut self, object: &ObjectInfo, contents: impl AsyncRead + Unpin) -> Result<(), ClientError> {
        let mut channel = self.request(ArchiveOperation::Put(object.clone())).await?;
        channel.receiver.expect(ArchiveResponse::Ready).await?;
        tokio::select! {
            biased;
            sent = send_contents(&mut channel.sender, object.size, contents) => sent?,
            early = channel.receiver.frame_without_timeout() => return Err(match early? {
                Frame::Message(ArchiveResponse::Refused(refusal)) => refusal.into(),
                _ => malformed("a response before the end of the upload").into(),
            }),
        }
        self.finish(channel).await
    }

    /// Writes a range of an object to `output`. The hash is verified if the range is the whole object. After an error, the
    /// written bytes must be discarded.
    pub async fn get(
        &mut self,
        name: &ObjectName,
        range: ByteRange,
        mut output: impl AsyncWrite + Unpin,
    ) -> Result<ObjectInfo, ClientError> {
        let mut channel = self.request(ArchiveOperation::Get { name: name.clone(), range }).await?;
        let object = channel.receiver.object().await?;
        let mut remaining = range.length_within(object.size).ok_or_else(|| malformed("the range is beyond the object"))?;
        let mut checksum = (remaining == object.size).then(|| Checksum::new(object.clone()));
        while remaining > 0 {
            let Frame::Data(bytes) = channel.receiver.response().await? else { return Err(malformed("expected data").into()) };
            remaining = remaining.checked_sub(bytes.len() as u64).ok_or_else(|| malformed("more data than requested"))?;
            if let Some(checksum) = &mut checksum {
                checksum.update(&bytes);
            }
            output.write_all(&bytes).await.map_err(ClientError::Local)?;
        }
        self.finish(channel).await?;
        if checksum.is_some_and(|checksum| !checksum.matches()) {
            return Err(ClientError::Corrupted { name: name.clone() });
        }
        output.flush().await.map_err(ClientError::Local)?;
        Ok(object)
    }

    pub async fn list(&mut self) -> Result<Listing, ClientError> {
        let mut channel = self.request(ArchiveOperation::List).await?;
        let listing = channel.receiver.listing().await?;
        self.idle.put(channel);
        Ok(listing)
    }

    /// For a repository. A server of version 0.2.0 refuses it as an invalid request.
    #[doc(hidden)]
    pub async fn snapshots(&mut self) -> Result<Snapshots, ClientError> {
        let mut channel = self.channel().await?;
        channel.sender.send_extension(&SnapshotsRequest { ticket: self.ticket.clone() }).await?;
        let data = channel.receiver.data().await?;
        self.idle.put(channel);
        Snapshots::decode(&data).ok_or_else(|| malformed("expected the records of snapshots").into())
    }

    pub async fn delete(&mut self, name: &ObjectName) -> Result<(), ClientError> {
        let channel = self.request(ArchiveOperation::Delete(name.clone())).await?;
        self.finish(channel).await
    }

    /// The server reads the object and checks its hash.
    pub async fn verify(&mut self, name: &ObjectName) -> Result<ObjectInfo, ClientError> {
        let mut channel = self.request(ArchiveOperation::Verify(name.clone())).await?;
        let object = channel.receiver.object().await?;
        self.finish(channel).await?;
        Ok(object)
    }

    async fn channel(&mut self) -> Result<Channel, ClientError> {
        if let Some(channel) = self.idle.take() {
            return Ok(channel);
        }
        let mut first_error = None;
        for address in &self.addresses {
            match self.dialer.dial(address, &self.server, DIAL_TIMEOUT).await {
                Ok(link) => return Ok(link.into()),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.map_or(ClientError::NoAddress, ClientError::Dial))
    }

    #[boxed]
    async fn request(&mut self, operation: ArchiveOperation) -> Result<Channel, ClientError> {
        let mut channel = self.channel().await?;
        channel.sender.send(&DeviceRequest { ticket: self.ticket.clone(), operation }).await?;
        Ok(channel)
    }

    async fn finish(&mut self, mut channel: Channel) -> Result<(), ClientError> {
        channel.receiver.expect(ArchiveResponse::Done).await?;
        self.idle.put(channel);
        Ok(())
    }
}

async fn send_contents(sender: &mut Sender, mut remaining: u64, mut contents: impl AsyncRead + Unpin) -> Result<(), ClientError> {
    while remaining > 0 {
        let mut bytes = vec![0; remaining.min(DATA_BYTES_MAX as u64) as usize];
        contents.read_exact(&mut bytes).await.map_err(ClientError::Local)?;
        remaining -= bytes.len() as u64;
        sender.feed_data(bytes.into())?;
        sender.flush().await?;
    }
    Ok(())
}
