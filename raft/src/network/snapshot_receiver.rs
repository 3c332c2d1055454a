//! Receiving a snapshot; the counterpart of [`crate::network::snapshot_sender`].

use std::{sync::Arc, time::Duration};

use bursar_net::{Blocking, FrameReader, FrameWriter};
use bursar_storage::ledger::{InstallError, Installer, Ledger, Manifest};
use bytes::Bytes;
use tokio::{
    sync::{Mutex, watch},
    time::timeout,
};

use crate::{
    convert,
    counters::Meter,
    network::{
        lanes::check_sender,
        wire::{
            self,
            snapshot::{ReceiverMessage, RecordBytes, SenderMessage},
        },
    },
    state_machine::snapshot::SnapshotData,
    stop::{StopReason, StopSignal},
    types::{Raft, Vote},
};

/// Maximum time between two messages of the sender.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// Receives snapshots one at a time, because a newer install invalidates an older one.
pub(crate) struct SnapshotReceiver {
    pub(crate) raft: Raft,
    pub(crate) ledger: Ledger,
    pub(crate) blocking: Arc<dyn Blocking>,
    pub(crate) meter: Arc<Meter>,
    pub(crate) stop: StopSignal,
    pub(crate) transfer_lock: TransferLock,
}

/// Serialises snapshot transfers. A failed sender is detected late, so a new offer does not wait for it but interrupts the
/// transfer in progress.
#[derive(Default)]
pub(crate) struct TransferLock {
    /// Held while a snapshot is received and installed.
    mutex: Arc<Mutex<()>>,
    /// Number of offers so far.
    offers: watch::Sender<u64>,
}

/// A transfer, which any later one interrupts.
struct Transfer {
    number: u64,
    offers: watch::Receiver<u64>,
}

/// Why a transfer ended early.
enum ReceiveError {
    /// The sender disconnected, timed out or sent an invalid message. There is no reply.
    Sender(String),
    Install(InstallError),
    /// This node follows a newer leader.
    Refused(Vote),
    /// The Raft core has stopped.
    Stopped(String),
}

impl SnapshotReceiver {
    /// Handles one connection from node `caller`, which carries one snapshot.
    pub(crate) async fn serve(&self, caller: u64, mut reader: FrameReader, mut writer: FrameWriter) {
        let reply = match self.receive(caller, &mut reader, &mut writer).await {
            Ok(vote) => ReceiverMessage::Installed { vote: convert::vote_to_store(vote) },
            Err(ReceiveError::Install(InstallError::Outdated { .. })) => {
                ReceiverMessage::Installed { vote: convert::vote_to_store(self.own_vote()) }
            }
            Err(ReceiveError::Install(error)) => {
                tracing::warn!(%error, "snapshot install failed");
                if error.stops_the_node() {
                    self.stop.stop(StopReason::Install(error.clone()));
                }
                ReceiverMessage::Failed { detail: error.to_string() }
            }
            Err(ReceiveError::Refused(vote)) => ReceiverMessage::Refused { vote: convert::vote_to_store(vote) },
            Err(ReceiveError::Stopped(detail)) => ReceiverMessage::Failed { detail },
            Err(ReceiveError::Sender(detail)) => {
                tracing::debug!(%detail, "snapshot transfer interrupted");
                return;
            }
        };
        if let Err(error) = writer.send_raw(wire::encode(&reply)).await {
            tracing::debug!(%error, "cannot send the reply to a snapshot");
        }
    }

    async fn receive(&self, caller: u64, reader: &mut FrameReader, writer: &mut FrameWriter) -> Result<Vote, ReceiveError> {
        let (vote, manifest) = self.offer(caller, &next_frame(reader).await?)?;
        let mut transfer = self.transfer_lock.begin();
        let guard = transfer.unless_superseded(Arc::clone(&self.transfer_lock.mutex).lock_owned()).await?;
        let meta = convert::snapshot_meta(&manifest.applied);
        let ledger = self.ledger.clone();
        let created = self.blocking.run(move || ledger.installer(manifest)).await;
        let mut installer = created.map_err(|lost| ReceiveError::Stopped(lost.to_string()))?.map_err(ReceiveError::Install)?;
        let (after, _) = installer.missing_records();
        let missing = wire::encode(&ReceiverMessage::Missing { after });
        writer.send_raw(missing).await.map_err(|error| ReceiveError::Sender(error.to_string()))?;
        while let Some(part) = self.decode_part(&transfer.unless_superseded(next_frame(reader)).await??)? {
            installer = self.install_part(installer, part).await?;
        }
        let snapshot = openraft::Snapshot { meta, snapshot: SnapshotData::Received(Box::new(installer)) };
        // The next transfer would invalidate this install. So the lock is held until the core has responded, even if this
        // connection is dropped before.
        let raft = self.raft.clone();
        let installing = bursar_net::tasks::spawn(async move {
            let _guard = guard;
            raft.install_full_snapshot(vote, snapshot).await
        });
        let installed = installing.await.map_err(|lost| ReceiveError::Stopped(lost.to_string()))?;
        Ok(installed.map_err(|fatal| ReceiveError::Stopped(fatal.to_string()))?.vote)
    }

    /// Validates the first message. A sender with an outdated vote is refused at once and interrupts no transfer.
    fn offer(&self, caller: u64, frame: &[u8]) -> Result<(Vote, Manifest), ReceiveError> {
        let SenderMessage::Offer { vote, manifest } = decode_message(frame)? else {
            return Err(ReceiveError::Sender("the first message is not an offer".into()));
        };
        check_sender(caller, vote).map_err(ReceiveError::Sender)?;
        let vote = convert::vote(vote);
        let own = self.own_vote();
        if own > vote {
            return Err(ReceiveError::Refused(own));
        }
        let manifest = Manifest::decode(&manifest).map_err(|error| ReceiveError::Sender(error.to_string()))?;
        Ok((vote, manifest))
    }

    /// Decodes a part to install; `None` at the end of the snapshot.
    fn decode_part(&self, frame: &Bytes) -> Result<Option<Part>, ReceiveError> {
        Ok(match decode_message(frame)? {
            SenderMessage::Chunk { number, bytes } => {
                self.meter.snapshot_chunks_received.increment();
                Some(Part::Chunk(number, frame.slice_ref(&bytes)))
            }
            SenderMessage::Records(records) => {
                self.meter.snapshot_records_received.add(records.len() as u64);
                let shared = |RecordBytes(bytes): &RecordBytes<'_>| frame.slice_ref(bytes);
                Some(Part::Records(records.iter().map(shared).collect()))
            }
            SenderMessage::Finish => None,
            SenderMessage::Offer { .. } => return Err(ReceiveError::Sender("the sender offered a second snapshot".into())),
        })
    }

    async fn install_part(&self, mut installer: Installer, part: Part) -> Result<Installer, ReceiveError> {
        let install = move || {
            match part {
                Part::Chunk(number, bytes) => installer.put_chunk(number, bytes)?,
                Part::Records(records) => installer.put_records(&records)?,
            }
            Ok(installer)
        };
        self.blocking.run(install).await.map_err(|lost| ReceiveError::Stopped(lost.to_string()))?.map_err(ReceiveError::Install)
    }

    fn own_vote(&self) -> Vote {
        use openraft::async_runtime::watch::WatchReceiver;
        self.raft.metrics().borrow_watched().vote
    }
}

impl TransferLock {
    /// Starts a transfer that interrupts all earlier ones.
    fn begin(&self) -> Transfer {
        let mut number = 0;
        self.offers.send_modify(|offers| {
            *offers += 1;
            number = *offers;
        });
        Transfer { number, offers: self.offers.subscribe() }
    }
}

impl Transfer {
    /// Runs `step`, unless a newer transfer starts first.
    async fn unless_superseded<T>(&mut self, step: impl Future<Output = T>) -> Result<T, ReceiveError> {
        tokio::select! {
            done = step => Ok(done),
            Ok(_) = self.offers.wait_for(|offers| *offers > self.number) => Err(ReceiveError::Sender("superseded".into())),
        }
    }
}

enum Part {
    Chunk(u32, Bytes),
    Records(Vec<Bytes>),
}

async fn next_frame(reader: &mut FrameReader) -> Result<Bytes, ReceiveError> {
    let slow = |_| ReceiveError::Sender("timed out waiting for the sender".into());
    timeout(STEP_TIMEOUT, reader.receive_raw()).await.map_err(slow)?.map_err(|error| ReceiveError::Sender(error.to_string()))
}

fn decode_message(frame: &[u8]) -> Result<SenderMessage<'_>, ReceiveError> {
    wire::decode(frame).map_err(|error| ReceiveError::Sender(error.to_string()))
}
