//! Sending a snapshot: the offer, the chunks of the state, then only the part of the history that the receiver lacks.

use std::{borrow::Cow, sync::Arc, time::Duration};

use bursar_domain::Revision;
use bursar_net::{Blocking, FrameError, FrameReader, FrameWriter, Lane};
use bursar_storage::{StorageError, ledger::Checkpoint};
use bytes::Bytes;
use openraft::{
    ErrorSubject, ErrorVerb,
    error::{NetworkError, StreamingError, Unreachable},
    raft::SnapshotResponse,
};
use tokio::time::{Instant, timeout};

use crate::{
    convert,
    counters::Meter,
    network::{
        peers::{Peers, Redial},
        wire::{
            self,
            snapshot::{ReceiverMessage, RecordBytes, SenderMessage},
        },
    },
    stop::{StopReason, StopSignal},
    types::{TypeConfig, Vote},
};

/// Timeout of one step of the receiver. Installing a large state takes longest.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Connection timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes of records that are read at a time and sent as one message. Like a chunk, it must arrive within a step, also over a slow
/// link. Otherwise each attempt fails in the same way.
const RECORDS_BYTES: usize = 256 << 10;

type Failure = StreamingError<TypeConfig>;

/// Sends snapshots to one node, each on its own connection.
pub(crate) struct SnapshotSender<'p> {
    pub(crate) peers: &'p Arc<Peers>,
    pub(crate) id: u64,
    pub(crate) blocking: &'p Arc<dyn Blocking>,
    pub(crate) meter: &'p Meter,
    pub(crate) stop: &'p StopSignal,
}

impl SnapshotSender<'_> {
    /// Sends `checkpoint` as the leader of `vote`. Returns once the receiver has installed it or no longer needs it.
    pub(crate) async fn send(&self, vote: Vote, checkpoint: Checkpoint) -> Result<SnapshotResponse<TypeConfig>, Failure> {
        let mut redial = Redial::new(self.peers, self.id, Lane::Snapshot);
        let link = redial.link(Instant::now() + DIAL_TIMEOUT).await.map_err(|error| Unreachable::new(&error))?;
        let mut connection = Connection { reader: link.reader, writer: link.writer };
        let offered = convert::vote_to_store(vote);
        let manifest = checkpoint.manifest().encode();
        connection.send(&SenderMessage::Offer { vote: offered, manifest: Cow::Borrowed(&manifest) }).await?;
        match connection.reply().await? {
            ReceiverMessage::Missing { after } => {
                self.send_chunks(&mut connection, &checkpoint, after).await?;
                self.send_records(&mut connection, &checkpoint, after).await?;
                connection.send(&SenderMessage::Finish).await?;
            }
            reply => return snapshot_response(reply),
        }
        let answer = snapshot_response(connection.reply().await?)?;
        self.meter.snapshots_sent.increment();
        Ok(answer)
    }

    async fn send_chunks(&self, connection: &mut Connection, checkpoint: &Checkpoint, head: Revision) -> Result<(), Failure> {
        for number in 0..checkpoint.manifest().chunks_for(head) {
            let source = checkpoint.clone();
            let bytes = self.read(move || source.chunk(number)).await?;
            connection.send(&SenderMessage::Chunk { number, bytes: Cow::Borrowed(&bytes) }).await?;
            self.meter.snapshot_chunks_sent.increment();
        }
        Ok(())
    }

    async fn send_records(&self, connection: &mut Connection, checkpoint: &Checkpoint, after: Revision) -> Result<(), Failure> {
        let (mut after, upto) = (after, checkpoint.manifest().applied.revision);
        while after < upto {
            let source = checkpoint.clone();
            let records = self.read(move || source.records(after, RECORDS_BYTES)).await?;
            after = records.last().map_or(upto, |last| last.revision);
            let bytes = records.iter().map(|record| RecordBytes(Cow::Borrowed(&record.bytes))).collect();
            connection.send(&SenderMessage::Records(bytes)).await?;
            self.meter.snapshot_records_sent.add(records.len() as u64);
        }
        Ok(())
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, Failure> {
        let outcome = self.blocking.run(read).await.map_err(|lost| NetworkError::new(&lost))?;
        outcome.map_err(|error| {
            self.stop.stop(StopReason::Storage(error.clone()));
            let error = std::io::Error::other(error);
            openraft::StorageError::from_io_error(ErrorSubject::Snapshot(None), ErrorVerb::Read, error).into()
        })
    }
}

/// A connection with a timeout for each step.
struct Connection {
    reader: FrameReader,
    writer: FrameWriter,
}

impl Connection {
    async fn send(&mut self, message: &SenderMessage<'_>) -> Result<(), Failure> {
        let sent = self.writer.send_raw(wire::encode(message));
        with_timeout(sent).await
    }

    async fn reply(&mut self) -> Result<ReceiverMessage, Failure> {
        let frame: Bytes = with_timeout(self.reader.receive_raw()).await?;
        Ok(wire::decode(&frame).map_err(|error| NetworkError::new(&error))?)
    }
}

async fn with_timeout<T>(step: impl Future<Output = Result<T, FrameError>>) -> Result<T, Failure> {
    let slow = |_| NetworkError::from_string("the snapshot receiver timed out");
    let done = timeout(STEP_TIMEOUT, step).await.map_err(slow)?;
    Ok(done.map_err(NetworkError::from_string)?)
}

fn snapshot_response(reply: ReceiverMessage) -> Result<SnapshotResponse<TypeConfig>, Failure> {
    match reply {
        ReceiverMessage::Installed { vote } | ReceiverMessage::Refused { vote } => Ok(SnapshotResponse::new(convert::vote(vote))),
        ReceiverMessage::Failed { detail } => Err(Unreachable::from_string(detail).into()),
        ReceiverMessage::Missing { .. } => {
            Err(NetworkError::from_string("the snapshot receiver accepted the offer twice").into())
        }
    }
}
