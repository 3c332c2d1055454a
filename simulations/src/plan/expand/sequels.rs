//! What happens after the recovery. Days pass in each such plan, there is an own certificate in each with TLS, and each other sequel occurs in
//! half of them.

use crate::faults::points::{CREATING_STORE_POINT, Crash};
use crate::plan::{Plan, Sequel};
use crate::runtime::random::{CERTAIN, RandomStream};

/// Backups of devices are then overdue.
const FEW_DAYS: u32 = 4;
/// The last verification of a backup of the authority is then too old.
const MONTH: u32 = 40;
/// The certificate authority then expires soon. Machines with TLS would have to renew their certificates on the way.
const DECADE: u32 = 3_630;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    let (point, crash) = ((*rng.one_of(&CREATING_STORE_POINT)).to_owned(), *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
    let days = if plan.knobs.tls { MONTH } else { *rng.one_of(&[MONTH, DECADE]) };
    let choice = rng.below(1_000);
    let mut sequels = vec![
        Sequel::NewDisk { choice, point, crash },
        Sequel::AbandonedDisk { choice },
        Sequel::PurgedRepository,
        Sequel::StrayServer,
        Sequel::StrayNodes,
        Sequel::NewPackage { choice },
        Sequel::LostBackupDirectory,
        Sequel::NewSetupSecret { choice },
        Sequel::DaysPass { days },
        Sequel::OlderCopies,
        Sequel::LastAdministrator,
        Sequel::SingleSignOn { crash },
        Sequel::SecondFactor,
        Sequel::RetiredDeviceCa,
        Sequel::LostPack { choice },
        Sequel::NewAddress,
        Sequel::Attack { choice },
    ];
    sequels.retain(|_| rng.happens(CERTAIN / 2));
    plan.sequels.extend(sequels);
    if plan.knobs.tls {
        plan.sequels.push(Sequel::OwnCertificate { choice });
    }
    plan.sequels.push(Sequel::DaysPass { days: FEW_DAYS });
    plan.sequels.sort_by_key(Sequel::order);
    if plan.sequels.contains(&Sequel::DaysPass { days: DECADE }) {
        // Servers renew their certificates within four windows.
        plan.knobs.detection_window_ms = 8_000;
    }
}
