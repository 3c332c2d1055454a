//! How well mirrors protect the archives, and what devices would lose with a disk, a server, a destination or a site.

mod cause;
mod exposure;

use std::{cmp::Reverse, collections::BTreeSet, fmt};

use bursar_domain::{
    DestinationId, LedgerTime, ObjectRef, ServerId, SiteId, State, StorePointId,
    archive::{self, Archive, Status},
    excerpt::LISTED_MAX,
    mirror::{self, Phase, Scope},
    store_point,
};
use bursar_wire_macros::omit_none;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    FieldError,
    archives::ArchiveAmount,
    durations,
    objects::NamedObject,
    query::{Consistency, ReadQuery},
};

pub use exposure::{DeviceLoss, Exposure, Loss, LossExtent, LossTotals};

/// Parameters of the protection. At most one of `store_point`, `server`, `destination` and `site` may be given.
#[omit_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ProtectionQuery {
    /// ID of the store point whose loss is assumed.
    pub store_point: Option<u64>,
    /// ID of the storage server whose loss is assumed.
    pub server: Option<u64>,
    /// ID of the destination whose loss is assumed.
    pub destination: Option<u64>,
    /// ID of the site whose loss is assumed.
    pub site: Option<u64>,
    /// Consistency of the read. The default is `linearizable`.
    #[param(inline)]
    pub consistency: Option<Consistency>,
    /// Cursor that the response must include, for example the `X-Bursar-Revision` of a previous response.
    pub min_revision: Option<String>,
    /// Read a past state within the retained history: a revision, or an RFC 3339 time.
    pub as_of: Option<String>,
}

impl ProtectionQuery {
    pub fn read(&self) -> ReadQuery {
        ReadQuery { consistency: self.consistency, min_revision: self.min_revision.clone(), as_of: self.as_of.clone() }
    }

    /// `None` for the whole fleet.
    pub fn scope(&self) -> Result<Option<Scope>, FieldError> {
        let scopes = [
            ("store_point", self.store_point.map(|id| Scope::StorePoint(StorePointId(id)))),
            ("server", self.server.map(|id| Scope::Server(ServerId(id)))),
            ("destination", self.destination.map(|id| Scope::Destination(DestinationId(id)))),
            ("site", self.site.map(|id| Scope::Site(SiteId(id)))),
        ];
        let mut given = scopes.into_iter().filter_map(|(name, scope)| Some((name, scope?)));
        match (given.next(), given.next()) {
            (Some((first, _)), Some((second, _))) => {
                Err(FieldError::new(format!("?{second}"), format!("cannot be combined with {first}")))
            }
            (first, _) => Ok(first.map(|(_, scope)| scope)),
        }
    }
}

/// The object whose loss is assumed.
pub fn object_of(scope: Scope) -> ObjectRef {
    match scope {
        Scope::StorePoint(id) => id.into(),
        Scope::Server(id) => id.into(),
        Scope::Destination(id) => id.into(),
        Scope::Site(id) => id.into(),
    }
}

/// How well mirrors protect the archives that the caller may see, by the last reports of the servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Protection {
    /// The object whose loss is assumed; null for the summary of the fleet.
    pub scope: Option<NamedObject>,
    /// The archives whose home is in the scope, without mirrors.
    pub archives: MirrorCounts,
    /// The mirrors that are stored in the scope.
    pub mirrors: ArchiveAmount,
    /// What the loss of the scope would cost; null without a scope.
    pub exposure: Option<Exposure>,
    /// Without a scope: the sites, and then the destinations, that hold archives or mirrors. Of each kind, the 100 with the
    /// greatest loss.
    pub places: Vec<PlaceAtRisk>,
    /// Number of sites and destinations that are not listed.
    pub unlisted_places: u64,
}

/// The protection, with the mirrors that cannot be reached.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProtectionDetails {
    /// The protection.
    #[serde(flatten)]
    pub protection: Protection,
    /// Of the archives that count as `behind`, those whose mirror cannot be read.
    #[serde(default)]
    pub unreachable_mirrors: u64,
}

/// The archives whose mirror counts as behind because its store point cannot be read.
#[doc(hidden)]
pub fn with_unreachable_mirror(state: &State) -> impl Iterator<Item = &Archive> {
    let unreadable = state.store_points().iter().filter(|row| !store_point::is_readable(state, row.id));
    unreadable.flat_map(|row| archive::on_store_point(state, row.id)).filter_map(|copy| {
        let source = mirror::source_of(state, copy)?;
        let health = mirror::health(state, source)?;
        (health.phase == Phase::Behind && health.mirror?.id == copy.id).then_some(source)
    })
}

/// Number of archives by the state of their mirror.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MirrorCounts {
    /// Archives whose mirror has all objects.
    pub in_sync: u64,
    /// Archives whose first copy has not finished.
    pub copying: u64,
    /// Archives whose mirror lacks recent changes, or cannot be read.
    pub behind: u64,
    /// Archives whose mirror is damaged.
    pub damaged: u64,
    /// Archives that have only one copy.
    pub not_mirrored: u64,
    /// Of all these archives, those whose home cannot be read now.
    pub home_unreadable: u64,
    /// The greatest lag of a mirror.
    pub greatest_lag_seconds: u64,
}

/// What the loss of a site or a destination would cost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlaceAtRisk {
    /// The site or the destination.
    pub place: NamedObject,
    /// What would be lost with it.
    pub totals: LossTotals,
}

impl Protection {
    /// Visits all archives of the scope, or of the fleet.
    pub fn of(state: &State, scope: Option<Scope>, now: LedgerTime, is_visible: impl Fn(&Archive) -> bool) -> Self {
        let Some(scope) = scope else { return Self::summary(state, now, &is_visible) };
        let held = scope.store_points(state).into_iter().flat_map(|id| archive::on_store_point(state, id));
        let held: Vec<_> = held.filter(|row| is_visible(row)).collect();
        Self {
            scope: Some(NamedObject::of(state, object_of(scope))),
            archives: MirrorCounts::of(state, &held, now),
            mirrors: mirrors_among(&held),
            exposure: Some(Exposure::of(state, scope, now, &is_visible)),
            places: Vec::new(),
            unlisted_places: 0,
        }
    }

    fn summary(state: &State, now: LedgerTime, is_visible: &impl Fn(&Archive) -> bool) -> Self {
        let visible: Vec<_> = state.archives().iter().map(|row| &**row).filter(|row| is_visible(row)).collect();
        let destinations: BTreeSet<_> = visible.iter().filter(|row| row.status.is_stored()).map(|row| row.destination).collect();
        let sites: BTreeSet<_> = destinations.iter().filter_map(|id| Some(state.destinations().get(*id)?.site)).collect();
        let kinds: [Vec<_>; 2] =
            [sites.into_iter().map(Scope::Site).collect(), destinations.into_iter().map(Scope::Destination).collect()];
        let (mut places, mut unlisted_places) = (Vec::new(), 0);
        for scopes in kinds {
            let at_risk = |scope| PlaceAtRisk {
                place: NamedObject::of(state, object_of(scope)),
                totals: LossTotals::of(&exposure::visible_losses(state, scope, is_visible)),
            };
            let mut of_kind: Vec<_> = scopes.into_iter().map(at_risk).collect();
            of_kind.sort_by_key(|place| Reverse((place.totals.bytes, place.totals.devices)));
            unlisted_places += of_kind.len().saturating_sub(LISTED_MAX) as u64;
            places.extend(of_kind.into_iter().take(LISTED_MAX));
        }
        let (archives, mirrors) = (MirrorCounts::of(state, &visible, now), mirrors_among(&visible));
        Self { scope: None, archives, mirrors, exposure: None, places, unlisted_places }
    }
}

fn mirrors_among(archives: &[&Archive]) -> ArchiveAmount {
    archives.iter().filter(|row| row.is_mirror()).fold(ArchiveAmount::default(), |sum, row| ArchiveAmount {
        archives: sum.archives + 1,
        bytes: sum.bytes.saturating_add(row.size.bytes),
    })
}

impl MirrorCounts {
    /// Visits all archives of the destination.
    pub fn of_destination(state: &State, id: DestinationId, now: LedgerTime) -> Self {
        let held = Scope::Destination(id).store_points(state).into_iter().flat_map(|id| archive::on_store_point(state, id));
        Self::of(state, &held.collect::<Vec<_>>(), now)
    }

    fn of(state: &State, archives: &[&Archive], now: LedgerTime) -> Self {
        let has_backups = |row: &&Archive| match row.status {
            Status::Deleting => false,
            Status::Lost { .. } => mirror::awaits_promotion(state, row),
            _ => !row.is_mirror() && !row.was_replaced(row.home.copy),
        };
        let mut counts = Self::default();
        for row in archives.iter().copied().filter(has_backups) {
            let health = mirror::health(state, row);
            *match health.map(|health| health.phase) {
                Some(Phase::InSync) => &mut counts.in_sync,
                Some(Phase::Copying) => &mut counts.copying,
                Some(Phase::Behind) => &mut counts.behind,
                Some(Phase::Damaged) => &mut counts.damaged,
                None => &mut counts.not_mirrored,
            } += 1;
            counts.home_unreadable += u64::from(!row.is_home_readable(state) || row.rebuilds_from().is_some());
            let lag_seconds = health.map_or(0, |health| health.lag_ms(now.ledger) / 1_000);
            counts.greatest_lag_seconds = counts.greatest_lag_seconds.max(lag_seconds);
        }
        counts
    }

    /// The number of archives.
    pub const fn total(self) -> u64 {
        self.in_sync + self.copying + self.behind + self.damaged + self.not_mirrored
    }

    /// For instance `7 in sync, 1 behind, 2 not mirrored; greatest lag 5 min`. `unreachable` is a part of `behind`.
    #[doc(hidden)]
    pub fn described(self, unreachable: u64) -> String {
        let counts = [
            (self.in_sync, "in sync"),
            (self.copying, "copying"),
            (self.behind.saturating_sub(unreachable), "behind"),
            (self.behind.min(unreachable), "unreachable"),
            (self.damaged, "damaged"),
            (self.not_mirrored, "not mirrored"),
        ];
        let parts: Vec<_> =
            counts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}")).collect();
        let mut clauses = vec![if parts.is_empty() { "no archives".to_owned() } else { parts.join(", ") }];
        if self.home_unreadable > 0 {
            clauses.push(format!("{} of them without a readable home", self.home_unreadable));
        }
        if self.greatest_lag_seconds > 0 {
            clauses.push(format!("greatest lag {}", durations::estimate(self.greatest_lag_seconds)));
        }
        clauses.join("; ")
    }
}

impl fmt::Display for MirrorCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.described(0))
    }
}
