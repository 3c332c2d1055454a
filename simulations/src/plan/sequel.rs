//! Sequels: what happens to a fleet after it has recovered from the faults of its plan.

use serde::{Deserialize, Serialize};

use super::Side;
use crate::faults::points::Crash;

/// A situation whose outcome can be judged only in a working fleet, or that no request in progress would survive. It meets the state
/// that the faults have left. Sequels happen in the order of this list unless they say otherwise; a `choice`
/// selects a machine or a disk, and wraps around.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Sequel {
    /// A disk with sources or with mirrors returns in an older state. Its server may lose its own inventories of them, too.
    OlderDisk { side: Side, choice: u64, with_inventories: bool },
    /// A disk with mirrors is destroyed, and replaced.
    LostMirror { choice: u64 },
    /// A disk with mirrored archives vanishes, and operators have them rebuilt. It returns afterwards, or is abandoned before.
    LostHome { choice: u64, returns: bool },
    /// All servers with mirrored archives lose power. Operators promote the mirrors in place, and then the servers return.
    LostSite,
    /// A storage server gets another disk, and crashes at a code point while it creates the store point.
    NewDisk { choice: u64, point: String, crash: Crash },
    /// A disk vanishes, and operators abandon its store point. Then it returns, and they attach it.
    AbandonedDisk { choice: u64 },
    /// Operators try to empty the trash of a repository under the lock. Then they deactivate its device, and purge it.
    PurgedRepository,
    /// A new storage server is added with wrong and outdated connection strings, and never joins. Others use join tokens.
    StrayServer,
    /// New authority nodes use revoked and used join tokens. One is admitted, but never starts.
    StrayNodes,
    /// A package manager installs a newer version on a storage server.
    NewPackage { choice: u64 },
    /// The directory for scheduled backups is missing for a while.
    LostBackupDirectory,
    /// Operators get a new setup secret from an authority node, and a token with it.
    NewSetupSecret { choice: u64 },
    /// A person signs in through an identity provider and leaves a group, while the provider fails and the leader crashes.
    SingleSignOn { crash: Crash },
    /// Operators require a second factor, and a user sends each code to several nodes at once.
    SecondFactor,
    /// The wall clocks of all machines and clients advance.
    DaysPass { days: u32 },
    /// All authority nodes start from older copies of their data directories. The invariants end before this.
    OlderCopies,
    /// Operators revoke their token, and try to remove the last administrator. The invariants end before this.
    LastAdministrator,
    /// Operators rotate the certificate authority, and retire the former one for devices. It follows `PurgedRepository`.
    RetiredDeviceCa,
    /// A storage server gets an own certificate that expires soon, and then its renewal. It needs TLS, and follows
    /// `RetiredDeviceCa`.
    OwnCertificate { choice: u64 },
    /// A repository without a mirror loses a pack. Operators accept the loss, and the device heals it. It follows `OwnCertificate`.
    LostPack { choice: u64 },
    /// A destination gets an address for devices, and then another one. It follows `PurgedRepository`.
    NewAddress,
    /// A hijacked device and a hijacked administrator try to destroy restore points under the lock, while clocks are wrong. Months
    /// pass, so it needs a fleet without TLS. It follows `DaysPass`, and the invariants end before it.
    Attack { choice: u64 },
}

impl Sequel {
    /// Sequels happen in this order. New variants go to the end of the enum, because released programs depend on its numbering.
    pub(crate) fn order(&self) -> impl Ord + use<> {
        let phase = match self {
            Self::RetiredDeviceCa | Self::OwnCertificate { .. } | Self::LostPack { .. } => 1,
            Self::NewAddress => 0,
            _ if *self <= Self::PurgedRepository => 0,
            Self::OlderCopies | Self::LastAdministrator => 3,
            _ => 2,
        };
        (phase, self.clone())
    }

    /// Reports whether the history or the credentials that the invariants rely on are gone afterwards.
    pub const fn ends_invariants(&self) -> bool {
        matches!(self, Self::Attack { .. } | Self::OlderCopies | Self::LastAdministrator)
    }
}
