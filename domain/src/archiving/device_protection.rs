//! The one answer to whether a device is protected. Lists, summaries, metrics and reports all take it from here.
//!
//! It is derived from the state and the time, and is never stored. Each [`Cause`] is a fact of the ledger that keeps a device from
//! being protected, and belongs to one [`Grade`]. A device has the grade of its worst cause.
//!
//! ```text
//! archives, credentials, store points, mirrors ──> causes ──> the worst one ──> grade, text, remedy
//! ```

mod affected;
mod cause;
mod report;
mod rules;

use std::{collections::BTreeMap, fmt};

use crate::{
    archive::{self, Archive},
    cluster::own_certificates::{self, OwnCertificate},
    device::Device,
    mirror::failback,
    nouns::{DeviceId, ServerId},
    repository::{addresses, lockout},
    server::Condition,
    state::State,
    text::Address,
    time::Timestamp,
};

pub use affected::{DeviceNames, affected_by, affected_scope};
pub use cause::{Cause, Standby};
pub use report::{REPORTED_DAYS, Report, SiteReport, SpaceUse};

/// How well a device is protected, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grade {
    /// Backups are lost, or may not restore.
    Damaged,
    /// Its storage takes no backups now.
    Unreachable,
    /// Its storage works, but refuses this device.
    LockedOut,
    NeverBackedUp,
    Overdue,
    /// It backs up, but one failure can lose its backups.
    SingleCopy,
    Protected,
    /// No backups are expected.
    Deactivated,
}

impl Grade {
    pub const ALL: [Self; 8] = [
        Self::Damaged,
        Self::Unreachable,
        Self::LockedOut,
        Self::NeverBackedUp,
        Self::Overdue,
        Self::SingleCopy,
        Self::Protected,
        Self::Deactivated,
    ];

    /// The codes of [`Self::ALL`].
    pub const CODES: [&'static str; 8] =
        ["damaged", "unreachable", "locked_out", "never_backed_up", "overdue", "single_copy", "protected", "deactivated"];

    pub const fn code(self) -> &'static str {
        Self::CODES[self as usize]
    }
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.code().replace('_', " "))
    }
}

/// The protection of one device.
#[derive(Clone, Copy, Debug)]
pub struct Protection<'s> {
    pub device: &'s Device,
    /// `None` if it is protected or deactivated.
    pub cause: Option<Cause<'s>>,
    /// The archive with the cause, or else the first one.
    pub archive: Option<&'s Archive>,
    /// The newest backup in an archive that is sound. Backups in the format `objects` have no time.
    pub last_backup_at: Option<Timestamp>,
}

impl Protection<'_> {
    pub fn grade(&self) -> Grade {
        match self.cause {
            Some(cause) => cause.grade(),
            None if self.device.deactivated => Grade::Deactivated,
            None => Grade::Protected,
        }
    }

    /// What an operator can do about the cause. Commands are between backticks.
    pub fn remedy(&self) -> Option<String> {
        Some(self.cause?.remedy(self.device.id, self.archive))
    }

    /// The worst grade comes first, and within it the oldest backup.
    fn urgency(&self) -> impl Ord + use<> {
        (self.grade(), self.last_backup_at, self.device.id)
    }
}

/// What keeps a URL from working, wherever its archive is. It is collected once for all devices.
#[derive(Debug, Default)]
pub struct AddressFaults {
    /// The addresses of the servers that are offline.
    offline: BTreeMap<Address, ServerId>,
    /// The operator's own certificates for devices, in the order of their expiry.
    certificates: Vec<(ServerId, OwnCertificate)>,
}

impl AddressFaults {
    pub fn of(state: &State) -> Self {
        let mut offline = BTreeMap::new();
        for server in state.servers().iter().filter(|server| server.condition == Condition::Offline) {
            // An operator can let the address of a lost server lead to another one. A request has then arrived under it.
            let former = addresses::former(state, server.destination);
            let is_redirected = |address: &Address| former.iter().any(|former| former.address == *address && !former.is_lost);
            offline.extend(
                addresses::of_server(server).filter(|address| !is_redirected(address)).map(|address| (address, server.id)),
            );
        }
        if !offline.is_empty() {
            for server in state.servers().iter().filter(|server| server.condition == Condition::Online) {
                for address in addresses::of_server(server) {
                    offline.remove(&address);
                }
            }
        }
        let own = own_certificates::all(state);
        let mut certificates: Vec<_> = own.filter_map(|(machine, it)| Some((machine.server()?, it.clone()))).collect();
        certificates.sort_by_key(|(_, certificate)| certificate.expires_at);
        Self { offline, certificates }
    }
}

/// Grades the devices of one version of the state.
#[derive(Clone, Copy)]
pub struct Grader<'s> {
    pub state: &'s State,
    /// The ledger time.
    pub now: Timestamp,
    pub address_faults: &'s AddressFaults,
}

impl<'s> Grader<'s> {
    pub fn grade(self, device: &'s Device) -> Protection<'s> {
        let mut protection = Protection { device, cause: None, archive: None, last_backup_at: None };
        let mut own_copies = 0;
        for archive in archive::of_device(self.state, device.id) {
            protection.last_backup_at = protection.last_backup_at.max(last_backup_at(archive));
            if device.deactivated {
                protection.archive.get_or_insert(archive);
            } else if lockout::is_in_use(archive) {
                own_copies += usize::from(archive.takeover.is_none() && failback::used_instead(self.state, archive).is_none());
                protection.consider(archive, rules::cause_in(self, device, archive));
            }
        }
        if device.deactivated {
            return protection;
        }
        for lost in archive::lost_of_device(self.state, device.id) {
            if let Some(cause) = rules::cause_of_loss(self.state, lost) {
                protection.consider(lost, Some(cause));
            }
        }
        if protection.archive.is_none() {
            protection.cause = Some(Cause::NoArchive);
        }
        // A device that backs up to two destinations needs no mirror.
        if own_copies > 1 && protection.grade() == Grade::SingleCopy {
            protection.cause = None;
        }
        protection
    }

    /// All devices, by ID.
    pub fn all(self) -> impl Iterator<Item = Protection<'s>> {
        self.state.devices().iter().map(move |device| self.grade(device))
    }
}

impl<'s> Protection<'s> {
    /// For a reader who may see only some archives. The grade stays, but a cause in another archive is not told.
    #[must_use]
    pub fn limited_to(self, state: &'s State, is_visible: impl Fn(&Archive) -> bool) -> Self {
        if self.archive.is_none_or(&is_visible) {
            return self;
        }
        let archive = archives_of(state, self.device.id).find(|archive| is_visible(archive));
        Self { archive, cause: self.cause.map(|cause| Cause::NotVisible(cause.grade())), ..self }
    }

    fn consider(&mut self, archive: &'s Archive, cause: Option<Cause<'s>>) {
        // A failback also gives the successor of its archive a second copy.
        let rank =
            |cause: Option<Cause<'_>>| (cause.map_or(Grade::Protected, Cause::grade), cause != Some(Cause::AwaitsFailback));
        if self.archive.is_none() || rank(cause) < rank(self.cause) {
            self.cause = cause;
            self.archive = Some(archive);
        }
    }
}

fn last_backup_at(archive: &Archive) -> Option<Timestamp> {
    archive.repository.as_ref().filter(|_| !archive.is_unsound())?.last_backup_at
}

/// The archives of a device, with the lost ones and without mirrors.
pub fn archives_of(state: &State, device: DeviceId) -> impl Iterator<Item = &Archive> {
    archive::of_device(state, device).chain(archive::lost_of_device(state, device))
}

/// The number of devices with each grade.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally([u64; Grade::ALL.len()]);

impl Tally {
    pub const fn add(&mut self, grade: Grade) {
        self.0[grade as usize] += 1;
    }

    pub const fn of(self, grade: Grade) -> u64 {
        self.0[grade as usize]
    }

    /// The devices that are not deactivated.
    pub fn active(self) -> u64 {
        self.0.iter().sum::<u64>() - self.of(Grade::Deactivated)
    }

    /// The grades that a device has, with their numbers, the worst first.
    pub fn counts(self) -> impl Iterator<Item = (Grade, u64)> {
        Grade::ALL.into_iter().zip(self.0).filter(|(_, devices)| *devices > 0)
    }
}

/// For instance `1 overdue, 7 protected`.
impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self.counts().map(|(grade, devices)| format!("{devices} {grade}")).collect();
        if parts.is_empty() { f.write_str("no devices") } else { f.write_str(&parts.join(", ")) }
    }
}

/// A set of devices in short.
#[derive(Debug)]
pub struct Summary<'s> {
    pub tally: Tally,
    /// The most urgent ones, in that order.
    pub worst: Vec<Protection<'s>>,
}

impl<'s> Summary<'s> {
    pub fn of(devices: impl Iterator<Item = Protection<'s>>, listed_max: usize) -> Self {
        let mut tally = Tally::default();
        let mut worst: Vec<Protection<'s>> = Vec::new();
        for device in devices {
            tally.add(device.grade());
            let urgency = device.urgency();
            let place = worst.partition_point(|listed| listed.urgency() < urgency);
            if place < listed_max {
                worst.insert(place, device);
                worst.truncate(listed_max);
            }
        }
        Self { tally, worst }
    }
}
