//! `retention-respected`: an event is deleted only when it is as old as a policy demands.

use bursar_domain::{Event, Record, cluster};

use super::{InvariantViolation, Journals, broken};

/// The accuracy of a comparison of clocks. The leader may make one between its choice of a floor and the event.
const ACCURACY_MS: u64 = 500;

#[derive(Debug, Default)]
pub(super) struct Retention {
    checked: usize,
    /// The shortest age since the policy was turned on, because the leader may have chosen a floor just before the policy changed.
    age_ms: Option<u64>,
}

impl Retention {
    pub(super) fn check_new(&mut self, journals: &Journals) -> Result<(), InvariantViolation> {
        for Record { revision, time, event, .. } in journals.records()[self.checked..].iter().map(|sealed| &sealed.record) {
            match event {
                Event::Cluster(cluster::Event::RetentionSet { policy }) => {
                    self.age_ms = policy.max_age_seconds.map(|age_s| self.age_ms.unwrap_or(u64::MAX).min(age_s * 1_000));
                }
                Event::Cluster(cluster::Event::FloorRaised { floor }) => {
                    let age_ms = time.since_ms(journals.at(*floor).expect("the floor is below its event").record.time);
                    if self.age_ms.is_none_or(|least_ms| age_ms + ACCURACY_MS < least_ms) {
                        let detail =
                            format!("revision {revision} deletes revision {floor} after {age_ms} ms, not {:?}", self.age_ms);
                        return Err(broken("retention-respected", detail));
                    }
                }
                _ => {}
            }
        }
        self.checked = journals.records().len();
        Ok(())
    }
}
