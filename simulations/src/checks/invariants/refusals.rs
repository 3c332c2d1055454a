//! `refusals-change-nothing`: an invalid request is refused, and leaves no record. Neither does a request that has
//! failed with the statement that it was not carried out.

use std::collections::BTreeSet;

use bursar_domain::{Record, RequestId};

use super::{InvariantViolation, Journals, broken};
use crate::workload::{Claim, OperationOutcome};

const NAME: &str = "refusals-change-nothing";

#[derive(Debug, Default)]
pub struct Refusals {
    /// The number of records checked so far.
    checked_records: usize,
    invalid: BTreeSet<RequestId>,
    not_done: BTreeSet<RequestId>,
}

impl Refusals {
    pub(super) fn check_new(&mut self, journals: &Journals, claims: &[Claim]) -> Result<(), InvariantViolation> {
        for claim in claims {
            match claim {
                Claim::Invalid { request } => {
                    self.invalid.insert(request.clone());
                }
                Claim::MustBeRefused { request, outcome: OperationOutcome::Done } => {
                    return Err(broken(NAME, format!("request {request} must be refused, but succeeded")));
                }
                Claim::NotDone { request } => {
                    self.not_done.insert(request.clone());
                    // The record can be older than the response.
                    let mut own = journals.records().iter().filter(|sealed| sealed.record.request == *request);
                    own.try_for_each(|sealed| self.check(&sealed.record))?;
                }
                _ => {}
            }
        }
        for sealed in &journals.records()[self.checked_records..] {
            self.check(&sealed.record)?;
        }
        self.checked_records = journals.records().len();
        Ok(())
    }

    fn check(&self, record: &Record) -> Result<(), InvariantViolation> {
        let Record { revision, request, event, .. } = record;
        let why = match (self.invalid.contains(request), self.not_done.contains(request)) {
            (true, _) => "has an invalid part",
            (_, true) => "was said not to be carried out",
            _ => return Ok(()),
        };
        Err(broken(NAME, format!("request {request} {why}, but caused revision {revision}: {event}")))
    }
}

#[cfg(test)]
mod tests {
    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    fn request() -> RequestId {
        RequestId::parse("client-1-write-1").unwrap()
    }

    #[test]
    fn request_that_must_be_refused_may_not_succeed() {
        let check_claim = |outcome| {
            Refusals::default().check_new(&Journals::default(), &[Claim::MustBeRefused { request: request(), outcome }])
        };
        assert_eq!(check_claim(OperationOutcome::Refused("request_key_reused".to_owned())), Ok(()));
        assert_eq!(check_claim(OperationOutcome::Unknown(None)), Ok(()));
        let broken = check_claim(OperationOutcome::Done).unwrap_err();
        assert_eq!(broken.detail, "request client-1-write-1 must be refused, but succeeded");
    }

    #[test]
    fn invalid_request_leaves_no_record() {
        let records = some_records();
        let check_claim = |request| Refusals::default().check_new(&journals_of(&records), &[Claim::Invalid { request }]);
        assert_eq!(check_claim(request()), Ok(()));
        let broken = check_claim(records[3].record.request.clone()).unwrap_err();
        assert!(broken.detail.contains(" has an invalid part, but caused revision "), "{broken}");
    }
}
