//! Devices back up, archives move and disks have accidents before, between and after the losses of history.
//!
//! Once the operator has adopted the unknown copies, these hold for each acknowledged object. Every attempt of a put has a name of
//! its own.
//!
//! - `archives-recovered`: if a disk has it, it can be restored from the archive of its device. Otherwise an accident, and not the
//!   product, has destroyed its last copy. No copy of an undamaged archive remains to be merged or deleted.
//! - `losses-reported`: if it is destroyed, its archive still knows it, and has an alert.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bursar_archives::{ArchiveClient, Endpoint};
use bursar_domain::ServerId;
use bursar_net::ClusterId;
use bursar_protocol::{ArchiveRefusalCode, ByteRange, ObjectInfo, ObjectName, SignedTicket};
use bursar_wire::alerts::{Alert, AlertCondition};
use bursar_wire::archives::{Archive, ArchiveTicket, PlaceArchive, RequestTicket, TicketAccess};
use bursar_wire::client::{Change, Client};
use bursar_wire::devices::EnrolledDevice;
use bursar_wire::drains::StartDrain;
use bursar_wire::moves::{CreateMove, Move};
use bursar_wire::query::Consistency;
use bursar_wire::store_points::StorePoint;
use bursar_wire::unknown_copies::{AdoptCopy, UnknownCopy};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::accidents::{self, History};
use crate::checks::invariants::InvariantViolation;
use crate::runtime::random::RandomStreams;
use crate::simulation::Simulation;
use crate::system::fleet::{ClientFactory, Fleet};
use crate::system::production::POLL_INTERVAL;
use crate::system::production::attempts::{Attempt, list};
use crate::workload::{DESTINATION, ENROLLMENT_KEY, GROUP};

const RECOVERED: &str = "archives-recovered";
const REPORTED: &str = "losses-reported";
/// A step that a fault delays for longer is skipped.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);

pub(in crate::system::production) struct Devices {
    clients: ClientFactory,
    operator: Client,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    rounds: u64,
    /// By the number of their device.
    acknowledged: BTreeMap<u64, Vec<ObjectName>>,
    /// Accidents have taken their last copies.
    destroyed: BTreeSet<ObjectName>,
}

/// Numbers of acknowledged objects.
#[derive(Default)]
pub(super) struct Recovered {
    pub restored: usize,
    pub reported: usize,
}

impl Devices {
    pub fn new(clients: ClientFactory) -> Self {
        Self { operator: clients.client(), clients, progress: Mutex::default() }
    }

    /// A new device and all earlier ones put an object, start a move at random, and put another one while it runs. Meanwhile
    /// a store point may drain, and a disk has an accident.
    pub(super) async fn back_up(&self, simulation: &Simulation, fleet: &Fleet, history: History) {
        let round = {
            let mut progress = self.progress();
            progress.rounds += 1;
            progress.rounds
        };
        let device = async |device: u64| {
            let mut dice = [0; 2];
            RandomStreams::of_seed(simulation.plan.seed).stream(&format!("moves-{round}-{device}")).fill(&mut dice);
            let archive = self.place(device).await?;
            self.put(device, archive.id, format!("before-{round}-{device}")).await?;
            if dice[0] % 4 > 0 {
                let _refused_if_unsuitable = self.start_move(&archive, dice[0] / 4).await;
            }
            sleep(Duration::from_millis(u64::from(dice[1]) * 4)).await;
            self.put(device, archive.id, format!("after-{round}-{device}")).await
        };
        let mut rng = RandomStreams::of_seed(simulation.plan.seed).stream(&format!("accidents-{round}"));
        let drained = (rng.below(2) == 0).then(|| rng.index(1 << 10));
        let (_, _, destroyed) = tokio::join!(
            biased;
            futures_util::future::join_all((1..=round).map(|number| timeout(STEP_TIMEOUT, device(number)))),
            timeout(STEP_TIMEOUT, self.drain_only(drained)),
            accidents::inject(simulation, fleet, &mut rng, history),
        );
        self.progress().destroyed.extend(destroyed);
    }

    /// Ends all drains, and starts that of one store point, if there is a choice.
    async fn drain_only(&self, choice: Option<usize>) -> Attempt {
        let store_points = list::<StorePoint>(&self.operator, "store-points", None).await?;
        for store_point in &store_points {
            let _refused_if_active =
                self.operator.act(&format!("store-points/{}/activate", store_point.id), Change::default()).await;
        }
        if let Some(choice) = choice.filter(|_| !store_points.is_empty()) {
            let drain = StartDrain { store_point: Some(store_points[choice % store_points.len()].id), ..StartDrain::default() };
            self.operator.post("drains", &drain, Change::default()).await?;
        }
        Ok(())
    }

    /// Adopts unknown copies until each object can be restored, or is reported as lost.
    pub(super) async fn check_recovery(&self, fleet: &Fleet) -> Result<Recovered, InvariantViolation> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            let failed = |error| InvariantViolation::new(RECOVERED, error);
            match self.adopt_and_restore(fleet).await.unwrap_or_else(|error| Err(failed(error))) {
                Err(_) if Instant::now() < deadline => sleep(4 * POLL_INTERVAL).await,
                checked => return checked,
            }
        }
    }

    /// The outer error is one of `archives-recovered`.
    async fn adopt_and_restore(&self, fleet: &Fleet) -> Attempt<Result<Recovered, InvariantViolation>> {
        // A mirror that the ledger has lost is merged into the next mirror of its source.
        let unknown = list::<UnknownCopy>(&self.operator, "unknown-copies", None).await?;
        for copy in unknown.into_iter().filter(|copy| copy.complete && copy.destination == DESTINATION) {
            let request = AdoptCopy { directory: copy.location.directory, device: None, device_group: Some(GROUP) };
            let path = format!("store-points/{}/adopt", copy.location.store_point);
            // An earlier adoption can have taken it in, and a copy without objects can lack its label.
            let _refused = self.operator.post(&path, &request, Change::default()).await;
        }
        let (acknowledged, mut lost) = {
            let progress = self.progress();
            (progress.acknowledged.clone(), progress.destroyed.clone())
        };
        // A disk in an older state can have brought one back.
        lost = &lost - &accidents::intact_objects(fleet);
        let mut recovered = Recovered::default();
        for (device, names) in &acknowledged {
            let archive = list::<Archive>(&self.operator, "archives", Some(&format!("device_name=device-{device}"))).await?.pop();
            let archive = archive.ok_or_else(|| format!("device {device} has no archive"))?;
            let mut client = self.connect(archive.id, TicketAccess::Restore).await?;
            for name in names {
                let mut read = Vec::new();
                match client.get(name, ByteRange::ALL, &mut read).await {
                    Ok(_) if read == contents_of(name) => recovered.restored += 1,
                    Ok(_) => return Err(format!("{name} has other bytes than were put").into()),
                    Err(error) if !lost.contains(name) => return Err(format!("cannot restore {name}: {error}").into()),
                    Err(error)
                        if error.code() == Some(ArchiveRefusalCode::ObjectNotFound) || !self.has_alert(&archive).await? =>
                    {
                        let detail = format_args!("{name} of archive {} is destroyed, but not reported: {error}", archive.id);
                        return Ok(Err(InvariantViolation::new(REPORTED, detail)));
                    }
                    Err(error) if !explains_loss(&archive, error.code()) => {
                        return Err(format!("cannot get {name}: {error}").into());
                    }
                    Err(_) => {
                        recovered.reported += 1;
                        client = self.connect(archive.id, TicketAccess::Restore).await?;
                    }
                }
            }
        }
        // Accidents also destroy objects whose put was not acknowledged.
        let archives = list::<Archive>(&self.operator, "archives", None).await?;
        let has_lost =
            |archive: &&Archive| lost.iter().any(|name| Some(format!("device-{}", device_of(name))) == archive.device_name);
        let damaged: BTreeSet<_> =
            archives.iter().filter(|archive| has_lost(archive) || is_missing(archive)).map(|archive| archive.id).collect();
        let is_unfinished = |row: &Move| row.stage.is_active() || (row.cleanup_pending && !damaged.contains(&row.archive));
        match list::<Move>(&self.operator, "moves", None).await?.into_iter().find(is_unfinished) {
            Some(unfinished) => Err(format!("move {} is not finished: {:?}", unfinished.id, unfinished.waiting_on).into()),
            None => Ok(Ok(recovered)),
        }
    }

    async fn has_alert(&self, archive: &Archive) -> Attempt<bool> {
        let alerts = list::<Alert>(&self.operator, "alerts", Some("kind=archive_damaged")).await?;
        Ok(alerts
            .iter()
            .any(|alert| alert.subject.id == archive.id && !matches!(alert.condition, AlertCondition::Resolved { .. })))
    }

    /// Enrolls the device first, because the ledger may have lost it.
    async fn place(&self, device: u64) -> Attempt<Archive> {
        let (name, secret) = (format!("device-{device}"), format!("a simulated secret with many characters {device}"));
        let enroll =
            json!({ "key": ENROLLMENT_KEY, "guid": name, "name": name, "platform": "linux", "apps": [], "secret": secret });
        let enrolled: EnrolledDevice = self.operator.post("devices/enroll", &enroll, Change::default()).await?.json()?;
        Ok(self
            .operator
            .post("archives", &PlaceArchive { device: enrolled.id, destination: DESTINATION }, Change::default())
            .await?
            .json()?)
    }

    async fn put(&self, device: u64, archive: u64, name: String) -> Attempt {
        let name = ObjectName::parse(&name).expect("a short name in lower case");
        let contents = contents_of(&name);
        self.connect(archive, TicketAccess::Backup).await?.put(&ObjectInfo::of(name.clone(), &contents), &contents[..]).await?;
        self.progress().acknowledged.entry(device).or_default().push(name);
        Ok(())
    }

    async fn start_move(&self, archive: &Archive, choice: u8) -> Attempt {
        let mut targets = list::<StorePoint>(&self.operator, "store-points", None).await?;
        targets.retain(|target| target.id != archive.home.store_point);
        let to = targets[usize::from(choice).checked_rem(targets.len()).ok_or("there is no other store point")?].id;
        self.operator.post("moves", &CreateMove { archive: archive.id, to }, Change::default()).await?;
        Ok(())
    }

    async fn connect(&self, archive: u64, access: TicketAccess) -> Attempt<ArchiveClient> {
        let request = RequestTicket { access, consistency: Consistency::default() };
        let issued: ArchiveTicket =
            self.operator.post(&format!("archives/{archive}/tickets"), &request, Change::default()).await?.json()?;
        let endpoint = Endpoint {
            addresses: issued.addresses.iter().map(|address| address.parse().expect("a valid address")).collect(),
            cluster: ClusterId::new(&issued.cluster).expect("a valid cluster name"),
            server: ServerId(issued.server),
            authorities_pem: issued.ca_certificates,
        };
        Ok(self.clients.archive_client(endpoint, SignedTicket::new(issued.ticket.expose().to_owned())).await?)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_missing(archive: &Archive) -> bool {
    archive.damage.as_ref().is_some_and(|damage| damage.code == "missing")
}

fn explains_loss(archive: &Archive, code: Option<ArchiveRefusalCode>) -> bool {
    code == Some(if is_missing(archive) { ArchiveRefusalCode::ArchiveNotHere } else { ArchiveRefusalCode::ObjectDamaged })
}

/// The number of the device that has put an object.
fn device_of(name: &ObjectName) -> &str {
    name.as_str().rsplit('-').next().unwrap_or_default()
}

pub(super) fn contents_of(name: &ObjectName) -> Vec<u8> {
    name.as_str().repeat(100).into_bytes()
}
