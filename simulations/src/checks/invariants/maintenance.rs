//! `maintenance-ends`: a maintenance does not last longer than requested, whatever the clocks of the authority nodes do. It would
//! hide outages.

use std::collections::BTreeMap;

use bursar_domain::{
    Event, LedgerTime, ServerId, State,
    server::{self, Intent},
};
use tokio::time::Instant;

use super::{InvariantViolation, Journals, broken};

/// The time for a leader to end a maintenance, in milliseconds. The leader may have to be elected first.
const SLACK_MS: u64 = 30_000;

/// The start of each maintenance.
#[derive(Debug, Default)]
pub struct Maintenance {
    checked: usize,
    begun: BTreeMap<ServerId, Begun>,
}

#[derive(Clone, Copy, Debug)]
struct Begun {
    /// In virtual time, which no clock fault affects.
    at: Instant,
    duration_ms: u64,
}

impl Maintenance {
    pub(super) fn check_new(&mut self, journals: &Journals) {
        for record in journals.records()[self.checked..].iter().map(|sealed| &sealed.record) {
            if let Event::Server(server::Event::Intended { server, intent: Intent::Maintenance { until, .. } }) = &record.event {
                self.begun.insert(*server, Begun { at: Instant::now(), duration_ms: until.since_ms(record.time) });
            }
        }
        self.checked = journals.records().len();
    }

    /// Checks a fleet that had a leader for some time.
    pub(super) fn check_final(&self, state: &State) -> Result<(), InvariantViolation> {
        let in_maintenance = state.servers().iter().filter(|server| matches!(server.intent, Intent::Maintenance { .. }));
        for server in in_maintenance {
            let Some(Begun { at, duration_ms }) = self.begun.get(&server.id).copied() else { continue };
            let lasts_ms = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
            if LedgerTime::slowed_ms(lasts_ms.saturating_sub(SLACK_MS)) > duration_ms {
                let detail = format!("the maintenance of {} has lasted {lasts_ms} ms instead of {duration_ms} ms", server.id);
                return Err(broken("maintenance-ends", detail));
            }
        }
        Ok(())
    }
}
