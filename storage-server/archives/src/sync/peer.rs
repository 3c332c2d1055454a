//! The other copy of a transfer, on this server or on another.

use bursar_domain::{ServerId, archive::CopyId};
use bursar_net::{Address, Dialer, Lane, Member, frame};
use bursar_protocol::{ArchiveRefusalCode as Code, Comparison, ObjectInfo, ObjectName, PAGE_OBJECTS_MAX};
use serde::de::DeserializeOwned;

use super::{Operation, Request, Served, Subject, Summary, messages::Verdict};
use crate::{
    ArchiveStore, ClientError,
    channel::{Channel, DIAL_TIMEOUT, IdleChannel, malformed},
    copy::Download,
    pacer::Pacer,
    state::Head,
};

pub(crate) enum Transport {
    Local(ArchiveStore),
    /// The addresses are tried in their order.
    Remote {
        dialer: Dialer,
        addresses: Vec<Address>,
        server: ServerId,
    },
}

pub(crate) struct Peer {
    transport: Transport,
    copy: CopyId,
    subject: Subject,
    bytes_per_second: Option<u64>,
    pub(crate) idle: IdleChannel,
}

pub(crate) enum Connection {
    /// The caller performs the operation.
    Local(ArchiveStore),
    Remote(Box<Channel>),
}

impl Peer {
    pub(crate) fn new(transport: Transport, copy: CopyId, subject: Subject, bytes_per_second: Option<u64>) -> Self {
        Self { transport, copy, subject, bytes_per_second, idle: IdleChannel::default() }
    }

    pub(crate) async fn connect(&mut self) -> Result<Connection, ClientError> {
        let (dialer, addresses, server) = match &self.transport {
            Transport::Local(store) => return Ok(Connection::Local(store.clone())),
            Transport::Remote { dialer, addresses, server } => (dialer, addresses, server),
        };
        if let Some(channel) = self.idle.take() {
            return Ok(Connection::Remote(Box::new(channel)));
        }
        let lane = if matches!(self.subject, Subject::Partner { .. }) { Lane::Mirror } else { Lane::Copy };
        let mut first_error = None;
        for address in addresses {
            match dialer.dial(address, Member::server(server.0), None, lane, DIAL_TIMEOUT).await {
                Ok(link) => return Ok(Connection::Remote(Box::new(link.into()))),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.map_or(ClientError::NoAddress, ClientError::from))
    }

    /// Connects for the next request.
    pub(crate) async fn open(&mut self) -> Result<(), ClientError> {
        if let Connection::Remote(channel) = self.connect().await? {
            self.idle.put(*channel);
        }
        Ok(())
    }

    /// `None` if the copy has no journal, or its server is too old for one.
    pub(crate) async fn compare(&mut self, caller: Head, looks_at_files: bool) -> Result<Option<Summary>, ClientError> {
        match self.query(Operation::Compare { caller, looks_at_files }).await {
            Err(error) if error.code() == Some(Code::InvalidRequest) => Ok(None),
            summary => summary,
        }
    }

    /// The peer records the damage that this finds.
    pub(super) async fn verify(&mut self, names: Vec<ObjectName>) -> Result<Vec<(ObjectName, Verdict)>, ClientError> {
        let mut verdicts = Vec::new();
        for page in names.chunks(PAGE_OBJECTS_MAX) {
            let of_page: Vec<Verdict> = self.query(Operation::Verify(page.to_vec())).await?;
            if of_page.len() != page.len() {
                return Err(malformed("expected a verdict on each object").into());
            }
            verdicts.extend(of_page);
        }
        Ok(names.into_iter().zip(verdicts).collect())
    }

    /// Has a mirror make a pass.
    pub(crate) async fn request_pass(&mut self) -> Result<Comparison, ClientError> {
        let Connection::Remote(mut channel) = self.call(Operation::Follow).await? else {
            return Err(malformed("a mirror is on another server").into());
        };
        channel.receiver.comparison().await
    }

    pub(super) async fn read(&mut self, wanted: Vec<(ObjectInfo, u64)>, bytes_max: usize) -> Result<Download<'_>, ClientError> {
        let pacer = Pacer::new(self.bytes_per_second);
        let mut channel = match self.connect().await? {
            Connection::Local(store) => return Ok(Download::Local(Box::new(self.served(store).outgoing(wanted, pacer).await?))),
            Connection::Remote(channel) => channel,
        };
        let mut pages = wanted.chunks(PAGE_OBJECTS_MAX).map(<[_]>::to_vec);
        let last = Operation::Read(pages.next_back().unwrap_or_default());
        for operation in Vec::from_iter(pages.map(Operation::Want).chain([last])) {
            channel.sender.send_extension(&Request { subject: self.subject, operation }).await?;
        }
        Ok(self.download(channel, pacer.chunk_bytes().min(bytes_max)))
    }

    pub(crate) fn download(&mut self, channel: Box<Channel>, chunk_bytes: usize) -> Download<'_> {
        Download::Remote { channel: Some(channel), idle: &mut self.idle, chunk_bytes }
    }

    async fn query<T: DeserializeOwned>(&mut self, operation: Operation) -> Result<T, ClientError> {
        Ok(frame::decode(&self.request(operation).await?)?)
    }

    /// The data of a response.
    pub(super) async fn request(&mut self, operation: Operation) -> Result<Vec<u8>, ClientError> {
        let mut channel = match self.call(operation.clone()).await? {
            Connection::Local(store) => return Ok(self.served(store).respond(operation).await?),
            Connection::Remote(channel) => channel,
        };
        let data = channel.receiver.data().await?;
        self.idle.put(*channel);
        Ok(data)
    }

    async fn call(&mut self, operation: Operation) -> Result<Connection, ClientError> {
        let mut connection = self.connect().await?;
        if let Connection::Remote(channel) = &mut connection {
            channel.sender.send_extension(&Request { subject: self.subject, operation }).await?;
        }
        Ok(connection)
    }

    const fn served(&self, store: ArchiveStore) -> Served {
        Served { store, copy: self.copy, subject: self.subject }
    }
}
