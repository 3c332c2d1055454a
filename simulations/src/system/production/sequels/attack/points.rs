//! The judge of the attack: a restore point shows the same objects until its period is over, in each copy that has had it.
//! A moment before the first deletion is judged like a point whose period is the delay of the trash.
//!
//! The contents of a point from an ordinary backup are what the device was told. Those of a point that the attacker has caused are
//! what it showed first.

use std::collections::BTreeMap;
use std::time::Duration;

use bursar_domain::Timestamp;
use bursar_domain::archive::DAY_MS;
use bursar_wire::repositories::{RestorePoint, RestorePointList};
use bursar_wire::times::{rfc3339, timestamp};
use serde_json::json;
use tokio::time::sleep;

use super::device::Objects;
use super::{Attempt, Operator, TRASH_SECONDS, Victim};
use crate::plan::Side;
use crate::runtime::random::RandomStream;
use crate::workload::{DESTINATION, OFFSITE};

pub(super) const WEEKS: u64 = 4;
pub(super) const MONTHS: u64 = 4;
/// Longer than the clocks of a fleet differ.
const PAUSE: Duration = Duration::from_secs(60);

/// By their time.
#[derive(Default)]
pub(super) struct KnownPoints(BTreeMap<Timestamp, KnownPoint>);

struct KnownPoint {
    ends_at: Timestamp,
    objects: Objects,
    /// The ID of the mirror that has had it. A new mirror would fetch the point again, and hide the loss.
    mirror: Option<u64>,
}

struct Restored {
    archive: u64,
    objects: Objects,
}

impl KnownPoint {
    fn new(at: Timestamp, is_monthly: bool, objects: Objects) -> Self {
        let days = if is_monthly { MONTHS * 31 } else { WEEKS * 7 };
        Self { ends_at: at.plus_ms(days * DAY_MS), objects, mirror: None }
    }
}

impl Operator<'_> {
    /// Backs up for the first time in a week, and waits until that is a restore point.
    pub(super) async fn make_point(&self, victim: &Victim, known: &mut KnownPoints, rng: &mut RandomStream) -> Attempt {
        let device = self.connect(victim, json!({ "destination": DESTINATION })).await?;
        let earlier = self.listed_points(victim).await?;
        let mut objects = device.read_all().await?;
        objects.extend(device.back_up(rng, objects.is_empty()).await?);
        self.revoke(&device).await?;
        let find = async || {
            let listed = self.listed_points(victim).await?;
            Ok(listed.iter().find(|(at, _)| !earlier.contains_key(at)).map(|(at, point)| (*at, point.monthly)))
        };
        let (at, is_listed_as_monthly) = self.until_some("the backup is a restore point", find).await?;
        let is_monthly = is_listed_as_monthly || known.0.is_empty();
        known.0.insert(at, KnownPoint::new(at, is_monthly, objects));
        Ok(())
    }

    /// The device makes a backup that is no restore point, and then deletes all that it has.
    pub(super) async fn wipe(&self, victim: &Victim, known: &mut KnownPoints, rng: &mut RandomStream) -> Attempt {
        let device = self.connect(victim, json!({ "destination": DESTINATION })).await?;
        let mut objects = device.read_all().await?;
        objects.extend(device.back_up(rng, false).await?);
        sleep(PAUSE).await;
        let at = self.simulation.now();
        sleep(PAUSE).await;
        device.delete(&objects).await?;
        self.revoke(&device).await?;
        known.0.insert(at, KnownPoint { ends_at: at.plus_ms(TRASH_SECONDS * 1_000), objects, mirror: None });
        self.check_points(victim, known).await
    }

    pub(super) async fn until_only_points_keep_objects(&self, victim: &Victim) -> Attempt {
        let has_expired = async || Ok(self.list_of_points(victim).await?.bytes > 0);
        self.until("the first deletions have left the trash", has_expired).await
    }

    pub(super) async fn check_points(&self, victim: &Victim, known: &mut KnownPoints) -> Attempt {
        let now = self.simulation.now();
        // A time in the future is from a wrong clock, and the home is about to correct it.
        for (at, point) in self.listed_points(victim).await?.range(..=now) {
            let mut new = KnownPoint::new(*at, point.monthly, Objects::new());
            if !known.0.contains_key(at) && new.ends_at > now {
                new.objects = self.restore(victim, Side::Source, *at).await?.objects;
                known.0.insert(*at, new);
            }
        }
        // The check itself takes some time.
        known.0.retain(|_, point| point.ends_at > now.plus_ms(DAY_MS));
        for (at, point) in &mut known.0 {
            self.check_point(victim, Side::Source, *at, &point.objects).await?;
            if let Some(mirror) = point.mirror {
                if self.check_point(victim, Side::Mirror, *at, &point.objects).await? != mirror {
                    return Err(format!("mirror {mirror} is gone with the restore point of {at}").into());
                }
            } else if self.simulation.plan.has_mirrors() {
                let has_arrived = async || self.check_point(victim, Side::Mirror, *at, &point.objects).await.map(Some);
                point.mirror = Some(self.until_some("the mirror has the restore point", has_arrived).await?);
            }
        }
        Ok(())
    }

    /// Returns the ID of the archive that has the point.
    async fn check_point(&self, victim: &Victim, side: Side, at: Timestamp, expected: &Objects) -> Attempt<u64> {
        let restored = self.restore(victim, side, at).await?;
        compare(&restored.objects, expected).map_err(|difference| format!("in the {side:?}, the state of {at} {difference}"))?;
        Ok(restored.archive)
    }

    pub(super) async fn return_to_oldest_point(&self, victim: &Victim, known: &KnownPoints) -> Attempt {
        let (at, point) = known.0.first_key_value().ok_or("no restore point is within its period")?;
        let path = format!("archives/{}/rollback", victim.archive);
        let roll_back = async || Ok(self.post(&path, json!({ "to": rfc3339(*at) })).await.map(|_| true)?);
        self.until("the rollback to the oldest restore point is accepted", roll_back).await?;
        let device = self.connect(victim, json!({ "destination": DESTINATION })).await?;
        let restored = device.read_all().await?;
        compare(&restored, &point.objects).map_err(|difference| format!("after the rollback, the repository {difference}"))?;
        self.revoke(&device).await
    }

    async fn list_of_points(&self, victim: &Victim) -> Attempt<RestorePointList> {
        Ok(serde_json::from_value(self.get(&format!("archives/{}/restore-points", victim.archive)).await?)?)
    }

    async fn listed_points(&self, victim: &Victim) -> Attempt<BTreeMap<Timestamp, RestorePoint>> {
        let mut points = BTreeMap::new();
        for point in self.list_of_points(victim).await?.items {
            points.insert(timestamp("/at", &point.at)?, point);
        }
        Ok(points)
    }

    async fn restore(&self, victim: &Victim, side: Side, at: Timestamp) -> Attempt<Restored> {
        let request = match side {
            Side::Source => json!({ "at": rfc3339(at), "destination": DESTINATION }),
            Side::Mirror => json!({ "at": rfc3339(at), "destination": OFFSITE, "mirror": true }),
        };
        let reader = self.connect(victim, request).await?;
        let objects = reader.read_all().await?;
        self.revoke(&reader).await?;
        Ok(Restored { archive: reader.archive, objects })
    }
}

fn compare(restored: &Objects, expected: &Objects) -> Result<(), String> {
    if let Some(key) = expected.keys().find(|key| restored.get(key) != expected.get(key)) {
        return Err(format!("has lost {key}"));
    }
    match restored.keys().find(|key| !expected.contains_key(key)) {
        Some(key) => Err(format!("has gained {key}")),
        None => Ok(()),
    }
}
