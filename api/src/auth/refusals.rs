//! Records refused requests in the history, for audits.
//!
//! The first refusal of a client in an hour is recorded at once. Further ones are counted, and recorded when the hour ends or the
//! node shuts down, so that a client cannot fill the journal.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use axum::response::Response;
use bursar_domain::{Actor, Hash, Level, Submission, Timestamp, token};
use tokio::time::sleep;
use tracing::warn;

use crate::{api::Service, auth::authentication::Caller, backends::authority::SubmitError};

/// The problem codes of refusals because of a missing permission.
pub(crate) const CODES: [&str; 2] = ["permission_missing", "not_permitted"];

/// Marks a response with one of the [`CODES`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refused;

const HOUR_MS: u64 = 3_600_000;

/// The maximum number of clients that are counted in an hour. Further ones are ignored.
const CLIENTS_MAX: usize = 1_000;

/// The number of attempts to submit a report, and the pause between them.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);

/// The refusals of the current hour.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<Hour>);

#[derive(Default)]
struct Hour {
    start: Timestamp,
    /// The refusals of each client that are not reported yet.
    unreported: BTreeMap<Actor, u32>,
}

/// The refusals of a client in an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Report {
    client: Actor,
    hour: Timestamp,
    count: u32,
}

/// The result of counting a refusal.
#[derive(Debug, PartialEq, Eq)]
struct Counted {
    /// The reports to submit now.
    due: Vec<Report>,
    /// The hour, if this is its first refusal. Its remaining reports must be taken when it ends.
    new_hour: Option<Timestamp>,
}

impl Refusals {
    fn count(&self, client: Actor, now: Timestamp) -> Counted {
        let start = Timestamp(now.0 - now.0 % HOUR_MS);
        let mut hour = self.hour();
        let mut due = if hour.start < start { hour.end(start) } else { Vec::new() };
        let new_hour = hour.unreported.is_empty().then_some(hour.start);
        if let Some(count) = hour.unreported.get_mut(&client) {
            *count = count.saturating_add(1);
        } else if hour.unreported.len() < CLIENTS_MAX {
            hour.unreported.insert(client, 0);
            due.push(Report { client, hour: hour.start, count: 1 });
        }
        Counted { due, new_hour }
    }

    /// Returns the remaining reports of an hour, unless they were returned before.
    fn take(&self, start: Timestamp) -> Vec<Report> {
        let mut hour = self.hour();
        if hour.start == start { hour.end(start) } else { Vec::new() }
    }

    fn hour(&self) -> MutexGuard<'_, Hour> {
        // A panic can only lose a count.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hour {
    /// Returns the remaining reports, and starts to count for the hour from `next`.
    fn end(&mut self, next: Timestamp) -> Vec<Report> {
        let ended = std::mem::replace(self, Self { start: next, unreported: BTreeMap::new() });
        let rest = ended.unreported.into_iter().filter(|(_, count)| *count > 0);
        rest.map(|(client, count)| Report { client, hour: ended.start, count }).collect()
    }
}

impl Service {
    /// Counts the response if it refuses the request because of a missing permission.
    pub(crate) fn count_refusal(&self, caller: Caller, response: &Response) {
        if response.extensions().get::<Refused>().is_some() {
            self.record_refusal(caller.actor());
        }
    }

    /// Counts a refused request of a client.
    pub(crate) fn record_refusal(&self, client: Actor) {
        if self.authority.latest().level() < Level::THIRD {
            return;
        }
        let counted = self.refusals.count(client, self.now());
        if !counted.due.is_empty() {
            bursar_net::tasks::spawn(self.clone().report_refusals(counted));
        }
    }

    /// Submits the reports that are due. For the first refusal of an hour, also submits the remaining ones when the hour ends.
    async fn report_refusals(self, Counted { due, new_hour }: Counted) {
        for report in due {
            self.report_refusal(report).await;
        }
        let Some(hour) = new_hour else { return };
        self.end_of_hour(hour).await;
        for report in self.refusals.take(hour) {
            self.report_refusal(report).await;
        }
    }

    /// Waits until the hour ends by ledger time, or the node shuts down.
    async fn end_of_hour(&self, start: Timestamp) {
        loop {
            let left_ms = start.plus_ms(HOUR_MS).since_ms(self.now());
            if left_ms == 0 {
                return;
            }
            tokio::select! {
                // Ledger time may run slower than the clock.
                () = sleep(Duration::from_millis(left_ms)) => {}
                () = self.shutdown.requested() => return,
            }
        }
    }

    async fn report_refusal(&self, Report { client, hour, count }: Report) {
        let submission = Submission {
            actor: Actor::AuthorityNode(self.authority.status().id),
            request: self.request_ids.next(),
            fingerprint: Hash::ZERO,
            expected: None,
            planned_on: None,
            command: token::Command::ReportRefusals { client, hour, count }.into(),
        };
        for _ in 0..ATTEMPTS {
            // All attempts have the same request id, so the report is recorded once.
            match self.authority.submit(submission.clone(), self.deadline()).await {
                Ok(applied) => {
                    if let Err(rejection) = applied.outcome {
                        warn!(%client, count, %rejection, "report of refused requests rejected");
                    }
                    return;
                }
                Err(error @ SubmitError::Stopped { .. }) => {
                    warn!(%client, count, %error, "refused requests not recorded");
                    return;
                }
                Err(_) => sleep(PAUSE).await,
            }
        }
        warn!(%client, count, "refused requests not recorded: the cluster accepts no changes");
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::TokenId;

    use super::*;

    const START: Timestamp = Timestamp(7 * HOUR_MS);

    fn client(number: u64) -> Actor {
        Actor::Token(TokenId(number))
    }

    #[test]
    fn first_refusal_is_reported_at_once_and_the_rest_later() {
        let refusals = Refusals::default();
        let report = |number, hour, count| Report { client: client(number), hour, count };
        let first = refusals.count(client(1), START.plus_ms(5));
        assert_eq!(first, Counted { due: vec![report(1, START, 1)], new_hour: Some(START) });
        let other = refusals.count(client(2), START.plus_ms(6));
        assert_eq!(other, Counted { due: vec![report(2, START, 1)], new_hour: None });
        for _ in 0..2 {
            assert!(refusals.count(client(1), START.plus_ms(7)).due.is_empty());
        }
        let next = START.plus_ms(HOUR_MS);
        let due = vec![report(1, START, 2), report(1, next, 1)];
        assert_eq!(refusals.count(client(1), next), Counted { due, new_hour: Some(next) });
        assert!(refusals.take(START).is_empty(), "the rest of the ended hour was returned already");
    }

    #[test]
    fn rest_of_an_hour_is_returned_once() {
        let refusals = Refusals::default();
        for _ in 0..3 {
            refusals.count(client(1), START);
        }
        assert_eq!(refusals.take(START), [Report { client: client(1), hour: START, count: 2 }]);
        assert!(refusals.take(START).is_empty());
    }

    #[test]
    fn number_of_clients_is_limited() {
        let refusals = Refusals::default();
        let reported: usize = (0..5_000).map(|number| refusals.count(client(number), START).due.len()).sum();
        assert_eq!(reported, CLIENTS_MAX);
    }
}
