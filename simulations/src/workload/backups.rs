//! Devices that put, read and delete objects, and what they may expect of their archives.
//!
//! A device keeps its ticket until a request fails, so many tickets are older than the last move. Each name is used once.

use std::collections::{BTreeMap, BTreeSet};

use bursar_archives::{ArchiveClient, ClientError as ArchiveError, Endpoint};
use bursar_domain::archive::{Archive, Location};
use bursar_domain::{ArchiveId, DeviceId, Hash, Revision, ServerId, State, StorePointId, Timestamp, archive_move};
use bursar_net::ClusterId;
use bursar_protocol::{ArchiveRefusalCode, ByteRange, ObjectInfo, ObjectName, SignedTicket};
use bursar_wire::archives::{ArchiveTicket, RequestDeviceTicket, RequestTicket, TicketAccess};
use bursar_wire::client::{Answer, Change, Client, ClientError};
use bursar_wire::query::Consistency;
use bytes::Bytes;

use super::moves::DESTINATION;
use super::restic::Repository;
use super::{OperationOutcome, Worker, cursor_of};
use crate::checks::copies::{Key, store_point_of};
use crate::checks::exemptions::{Cause, DamagedFile, Exemption, Exemptions, UsedDisk};
use crate::checks::expected::Expected;
use crate::checks::invariants::FaultContext;
use crate::plan::Side;
use crate::runtime::random::RandomStreams;
use crate::system::fleet::Fleet;

/// What the storage servers have acknowledged.
#[derive(Debug, Default)]
pub struct Backups {
    /// Has no entry while the outcome of a put or a deletion is unknown.
    pub objects: BTreeMap<(ArchiveId, ObjectName), Acknowledged>,
    /// The objects of the reference client that a fault has damaged in their home, while another copy had them. It is a record:
    /// the invariants do not read it.
    pub damaged: BTreeSet<(ArchiveId, ObjectName)>,
    /// The objects that their device has begun to delete.
    pub(crate) deletions: BTreeSet<(ArchiveId, ObjectName)>,
    /// The archives that an operator has purged, or may have. A node that is cut off can still issue tickets for them.
    purged: BTreeSet<ArchiveId>,
    /// The first read that did not return what was put.
    pub wrong_read: Option<String>,
    pub repositories: Vec<Repository>,
    /// The devices of both formats whose requests it knows.
    pub(crate) devices: BTreeSet<DeviceId>,
    /// The device that has put each object. Its archive can get another ID after a loss of history.
    pub(crate) owners: BTreeMap<ObjectName, DeviceId>,
    pub(crate) exemptions: Exemptions,
    /// Whether the restic devices were added at a feature level at which no rotation changes their files.
    pub(crate) keeps_device_files: bool,
    /// Whether the fleet has the destination [`OFFSITE`](super::OFFSITE).
    pub(crate) has_mirrors: bool,
}

impl Backups {
    /// The stored archives of its devices, with their mirrors.
    pub(crate) fn archives<'s>(&self, state: &'s State) -> impl Iterator<Item = &'s Archive> {
        state.archives().iter().map(|row| &**row).filter(|row| row.status.is_stored() && self.devices.contains(&row.device))
    }

    /// For each of its devices.
    pub(crate) fn expected(&self) -> impl Iterator<Item = Expected<'_>> {
        self.devices.iter().map(|device| Expected::of(self, *device))
    }

    /// A fault has damaged the file of an object in this archive or mirror.
    pub(crate) fn expect_damage(&mut self, archive: &Archive, key: Key, bytes: u64) {
        let side = if archive.is_mirror() { Side::Mirror } else { Side::Source };
        if let (Key::Named(name), Side::Source) = (&key, side) {
            self.damaged.insert((archive.id, name.clone()));
        }
        self.exemptions.grant_damage(archive.device, key, DamagedFile { side, bytes });
    }

    pub(crate) fn expect_faults_of_disks(&mut self, state: &State, fleet: &Fleet, faults: &dyn FaultContext) {
        let disk_of = |archive: &Archive| UsedDisk {
            device: archive.device,
            process: fleet.process_of(archive.home.server).to_owned(),
            path: store_point_of(state, archive.home).path.to_string(),
        };
        let disks = self.archives(state).map(disk_of).collect();
        self.exemptions.follow_disks(disks, faults);
    }

    /// `cause` is for the homes on the store point.
    pub(crate) fn expect_loss_of_disk(&mut self, state: &State, store_point: StorePointId, cause: Cause) {
        for archive in state.archives().iter().filter(|row| row.home.store_point == store_point) {
            self.exemptions.grant(archive.device, if archive.is_mirror() { Cause::LostMirror } else { cause });
        }
    }

    /// The ledger returns from the state `lost` to `kept`. It then merges each leftover, because it cannot know what that has served.
    /// Events after `lost` can have placed an archive, or ended its move.
    pub(crate) fn expect_loss_of_history(&mut self, lost: &State, kept: &State) {
        for last in self.objects.values_mut() {
            last.since = last.since.min(kept.revision());
        }
        for device in &self.devices {
            self.exemptions.grant(*device, Cause::NewEpoch);
            let homes = homes_at_rest(kept, *device);
            if homes.as_ref().is_none_or(Vec::is_empty) || homes != homes_at_rest(lost, *device) {
                self.exemptions.grant(*device, Cause::LostHistory);
            }
        }
    }

    /// All copies are merged, and the mirrors have caught up.
    pub(crate) fn end_exemptions(&mut self, now: Timestamp) {
        for Exemption { device, cause } in self.exemptions.end() {
            if cause.brings_objects_back() {
                self.objects.retain(|(_, name), object| object.stored.is_some() || self.owners[name] != device);
            }
            for repository in self.repositories.iter_mut().filter(|repository| repository.device == device) {
                repository.note_recovery(cause, now);
            }
        }
    }
}

/// Those of the archive of a device and of its mirror. `None` if one of them is not stored, moves, or has a leftover.
fn homes_at_rest(state: &State, device: DeviceId) -> Option<Vec<Location>> {
    let is_at_rest = |archive: &Archive| {
        archive.status.is_stored() && archive.moving.is_none() && archive_move::with_leftover(state, archive.id).next().is_none()
    };
    let archives = state.archives().iter().filter(|archive| archive.device == device);
    archives.map(|archive| is_at_rest(archive).then_some(archive.home)).collect()
}

/// The last acknowledged change of an object.
#[derive(Clone, Debug)]
pub struct Acknowledged {
    /// The revision of its ticket. A home before that revision need not have the change.
    pub since: Revision,
    /// The hash and the contents, or `None` after a deletion.
    pub stored: Option<(Hash, Bytes)>,
}

pub(super) struct Device {
    id: DeviceId,
    /// Sends the secret of the device.
    client: Client,
    ticket: Option<Ticket>,
    /// The last ticket with which a request has failed.
    old_ticket: Option<Ticket>,
    /// The objects that it has put, and has not begun to delete.
    objects: Vec<(ArchiveId, ObjectName, Bytes)>,
    puts: u64,
}

#[derive(Clone)]
struct Ticket {
    archive: ArchiveId,
    revision: Revision,
    endpoint: Endpoint,
    signed: SignedTicket,
}

impl Worker {
    /// Enrolls the device that has the number of this client.
    pub async fn enroll_for_backups(&mut self) -> Result<(), String> {
        let outcome = self.open_enrollment(self.number).await;
        if outcome != OperationOutcome::Done {
            return Err(format!("setting the enrollment key: {outcome}"));
        }
        let (id, client) = self.enroll(self.number).await.map_err(|error| error.to_string())?;
        let id = DeviceId(id);
        self.shared.backups().devices.insert(id);
        self.device = Some(Device { id, client, ticket: None, old_ticket: None, objects: Vec::new(), puts: 0 });
        Ok(())
    }

    pub(super) async fn put_object(&mut self, bytes: u32) -> Result<(), OperationOutcome> {
        let ticket = self.backup_ticket().await?;
        let put = self.put_with(&ticket, bytes).await;
        put.map_err(|error| self.give_up(ticket, &error))
    }

    pub(super) async fn put_with_old_ticket(&mut self, bytes: u32) -> Result<(), OperationOutcome> {
        let ticket = self.device()?.old_ticket.clone().ok_or(OperationOutcome::Skipped)?;
        self.put_with(&ticket, bytes).await.map_err(|error| self.judge_failure(&error))
    }

    pub(super) async fn get_object(&mut self, number: u32) -> Result<(), OperationOutcome> {
        let index = self.object_index(number)?;
        let (archive, name, contents) = self.device()?.objects[index].clone();
        let ticket = self.ticket_for(archive, TicketAccess::Restore).await?;
        let mut read = Vec::new();
        let got = async { self.connect(&ticket).await?.get(&name, ByteRange::ALL, &mut read).await }.await;
        if matches!(got, Err(ArchiveError::Corrupted { .. })) || (got.is_ok() && read != contents) {
            let detail = format!("a read of {name} in {archive} returned other bytes than were put");
            self.shared.backups().wrong_read.get_or_insert(detail);
        }
        let device = self.device()?.id;
        let is_absent = got.as_ref().is_err_and(|error| error.code() == Some(ArchiveRefusalCode::ObjectNotFound));
        if is_absent && !self.shared.backups().exemptions.excuse_home(device) {
            self.shared.backups().wrong_read.get_or_insert(format!("{name} in {archive} was acknowledged, but is not found"));
        }
        got.map(drop).map_err(|error| self.judge_failure(&error))
    }

    pub(super) async fn delete_object(&mut self, number: u32) -> Result<(), OperationOutcome> {
        let (index, ticket) = (self.object_index(number)?, self.backup_ticket().await?);
        let (archive, name, _) = self.device()?.objects.remove(index);
        let key = (archive, name);
        let before = self.shared.backups().objects.remove(&key);
        self.shared.backups().deletions.insert(key.clone());
        let deleted = async { self.connect(&ticket).await?.delete(&key.1).await }.await;
        let after = match &deleted {
            Ok(()) => Some(Acknowledged { since: ticket.revision, stored: None }),
            Err(error) if error.code() == Some(ArchiveRefusalCode::ArchiveMoving) => before,
            Err(_) => None,
        };
        self.shared.backups().objects.extend(after.map(|after| (key, after)));
        deleted.map_err(|error| self.give_up(ticket, &error))
    }

    pub(super) async fn act_on_device(&mut self, action: &str) -> Result<(), OperationOutcome> {
        let id = self.device()?.id.0;
        self.act(&format!("devices/{id}/{action}")).await
    }

    /// The operator accepts the loss of all objects in the archive, unless the request is refused.
    pub(super) async fn purge_archive(&mut self) -> Result<(), OperationOutcome> {
        let (archive, ..) = *self.device()?.objects.last().ok_or(OperationOutcome::Skipped)?;
        let device = self.device()?.id;
        let purged: Vec<_> = {
            let Backups { objects, owners, .. } = &mut *self.shared.backups();
            objects.extract_if(.., |(_, name), _| owners[name] == device).collect()
        };
        let result = self.act(&format!("archives/{}/purge", archive.0)).await;
        if matches!(result, Err(OperationOutcome::Refused(_))) {
            self.shared.backups().objects.extend(purged);
        } else {
            self.shared.backups().purged.insert(archive);
            let device = self.device()?;
            (device.objects, device.ticket, device.old_ticket) = (Vec::new(), None, None);
        }
        result
    }

    /// Has the home read the objects of a damaged archive again, which it could not read while its disk failed.
    pub(crate) async fn verify_archive(&self, archive: ArchiveId) -> Result<(), OperationOutcome> {
        let ticket = self.ticket_for(archive, TicketAccess::Verify).await?;
        let listing = async { self.connect(&ticket).await?.list().await }.await.map_err(|error| self.judge_failure(&error))?;
        for name in listing.objects.into_iter().map(|object| object.name).chain(listing.unreadable) {
            let _damaged_until_its_repair = async { self.connect(&ticket).await?.verify(&name).await }.await;
        }
        Ok(())
    }

    /// The remedy for a deletion that no disk had room to record.
    pub(crate) async fn delete_again(&self, archive: ArchiveId, name: &ObjectName) -> Result<(), OperationOutcome> {
        let ticket = self.ticket_for(archive, TicketAccess::Backup).await?;
        async { self.connect(&ticket).await?.delete(name).await }.await.map_err(|error| self.judge_failure(&error))
    }

    async fn put_with(&mut self, ticket: &Ticket, bytes: u32) -> Result<(), ArchiveError> {
        let device = self.device.as_mut().expect("it has a ticket");
        device.puts += 1;
        let name = format!("device-{}-put-{}", self.number, device.puts);
        let device = device.id;
        let mut contents = vec![0; bytes as usize];
        RandomStreams::of_seed(0).stream(&name).fill(&mut contents);
        let (name, contents) = (ObjectName::parse(&name).expect("a short name in lower case"), Bytes::from(contents));
        let object = ObjectInfo::of(name.clone(), &contents);
        self.shared.backups().owners.insert(name.clone(), device);
        self.connect(ticket).await?.put(&object, &contents[..]).await?;
        if self.shared.backups().purged.contains(&ticket.archive) {
            return Ok(());
        }
        let acknowledged = Acknowledged { since: ticket.revision, stored: Some((object.hash, contents.clone())) };
        self.shared.backups().objects.insert((ticket.archive, name.clone()), acknowledged);
        self.device.as_mut().expect("it has a ticket").objects.push((ticket.archive, name, contents));
        Ok(())
    }

    /// The first request for a ticket places the archive.
    async fn backup_ticket(&mut self) -> Result<Ticket, OperationOutcome> {
        let device = self.device()?;
        if let Some(ticket) = &device.ticket {
            return Ok(ticket.clone());
        }
        let request = RequestDeviceTicket { destination: DESTINATION };
        let response = device.client.post("devices/archive-tickets", &request, Change::default()).await;
        let ticket = self.ticket_in(response)?;
        Ok(self.device()?.ticket.insert(ticket).clone())
    }

    async fn ticket_for(&self, archive: ArchiveId, access: TicketAccess) -> Result<Ticket, OperationOutcome> {
        let request = RequestTicket { access, consistency: Consistency::default() };
        self.ticket_in(self.client.post(&format!("archives/{}/tickets", archive.0), &request, Change::default()).await)
    }

    fn ticket_in(&self, response: Result<Answer, ClientError>) -> Result<Ticket, OperationOutcome> {
        if response.is_err() {
            self.shared.check_response(&response);
        }
        let answer = response.map_err(OperationOutcome::of)?;
        let issued: ArchiveTicket = answer.json().expect("the response contains a ticket");
        // The ticket itself can be known already: two that are issued at the same ledger time are equal.
        let rest = String::from_utf8_lossy(&answer.body).replace(issued.ticket.expose(), "");
        self.shared.secrets.check_for_leaks("a response with a ticket", rest.as_bytes());
        self.shared.secrets.text(format_args!("a ticket for archive {}", issued.archive), issued.ticket.expose(), &[]);
        let endpoint = Endpoint {
            addresses: issued.addresses.iter().map(|address| address.parse().expect("a valid address")).collect(),
            cluster: ClusterId::new(&issued.cluster).expect("a valid cluster name"),
            server: ServerId(issued.server),
            authorities_pem: issued.ca_certificates,
        };
        let revision = answer.revision.as_deref().map_or(Revision::ZERO, |shown| cursor_of(shown).revision);
        let signed = SignedTicket::new(issued.ticket.expose().to_owned());
        Ok(Ticket { archive: ArchiveId(issued.archive), revision, endpoint, signed })
    }

    async fn connect(&self, ticket: &Ticket) -> Result<ArchiveClient, ArchiveError> {
        self.clients.archive_client(ticket.endpoint.clone(), ticket.signed.clone()).await
    }

    fn give_up(&mut self, ticket: Ticket, error: &ArchiveError) -> OperationOutcome {
        if let Some(device) = &mut self.device {
            (device.ticket, device.old_ticket) = (None, Some(ticket));
        }
        self.judge_failure(error)
    }

    /// A fault can explain that a server is busy, offline or full, or no longer the home. None makes a correct request wrong.
    fn judge_failure(&self, error: &ArchiveError) -> OperationOutcome {
        use ArchiveRefusalCode::{
            HashMismatch, InvalidName, InvalidRange, InvalidRequest, ObjectExists, ObjectTooLarge, TooManyObjects,
        };
        let Some(code) = error.code() else { return OperationOutcome::Unknown(None) };
        if [HashMismatch, InvalidName, InvalidRange, InvalidRequest, ObjectExists, ObjectTooLarge, TooManyObjects].contains(&code)
        {
            self.shared.report("archives-intact", format_args!("nothing explains the refusal: {error}"));
        }
        OperationOutcome::Refused(code.name().to_owned())
    }

    fn object_index(&mut self, number: u32) -> Result<usize, OperationOutcome> {
        (number as usize).checked_rem(self.device()?.objects.len()).ok_or(OperationOutcome::Skipped)
    }

    /// Operators have no device.
    fn device(&mut self) -> Result<&mut Device, OperationOutcome> {
        self.device.as_mut().ok_or(OperationOutcome::Skipped)
    }
}
