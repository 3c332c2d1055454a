//! `if-match-enforced`: a change with `If-Match` is made only if the object still has the given version.

use std::collections::BTreeMap;

use bursar_domain::{ObjectRef, Record, RequestId, Revision};

use super::{InvariantViolation, Journals, broken};
use crate::workload::Claim;

const NAME: &str = "if-match-enforced";

/// The last change of each object, and the versions that requests expect.
#[derive(Debug, Default)]
pub struct Preconditions {
    /// The number of records checked so far.
    checked_records: usize,
    changed: BTreeMap<ObjectRef, Revision>,
    expected: BTreeMap<RequestId, (ObjectRef, Revision)>,
}

impl Preconditions {
    pub(super) fn check_new(&mut self, journals: &Journals, claims: &[Claim]) -> Result<(), InvariantViolation> {
        for claim in claims {
            if let Claim::IfMatch { request, object, version } = claim {
                self.expected.insert(request.clone(), (*object, *version));
            }
        }
        for sealed in &journals.records()[self.checked_records..] {
            self.fold(&sealed.record)?;
        }
        self.checked_records = journals.records().len();
        Ok(())
    }

    fn fold(&mut self, record: &Record) -> Result<(), InvariantViolation> {
        // The first record of a decision stands for the whole decision.
        if let Some((object, version)) = self.expected.remove(&record.request) {
            let changed = self.changed.get(&object).copied().unwrap_or(Revision::ZERO);
            if changed != version {
                let Record { revision, request, .. } = record;
                let detail = format!(
                    "request {request} was applied at revision {revision}: it expected version {version} of {object}, which had \
                     changed at revision {changed}"
                );
                return Err(broken(NAME, detail));
            }
        }
        self.changed.insert(record.event.subject(), record.revision);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    /// Checks a history in which one request expects the given version of the object that it changed.
    fn check_with_version(version: impl FnOnce(Revision) -> Revision) -> Result<(), InvariantViolation> {
        let records = some_records();
        let is_second_change = |index: &usize| {
            let record = &records[*index].record;
            let is_new = records[..*index].iter().all(|earlier| earlier.record.request != record.request);
            is_new && before(&records[..*index], record).is_some()
        };
        let index = (0..records.len()).find(is_second_change).expect("something is changed twice");
        let record = &records[index].record;
        let version = version(before(&records[..index], record).expect("it was changed before"));
        let claim = Claim::IfMatch { request: record.request.clone(), object: record.event.subject(), version };
        Preconditions::default().check_new(&journals_of(&records), &[claim])
    }

    fn before(records: &[bursar_domain::Sealed], record: &Record) -> Option<Revision> {
        let mut earlier = records.iter().rev().map(|sealed| &sealed.record);
        earlier.find(|earlier| earlier.event.subject() == record.event.subject()).map(|earlier| earlier.revision)
    }

    #[test]
    fn change_of_the_expected_version_passes() {
        assert_eq!(check_with_version(|last| last), Ok(()));
    }

    #[test]
    fn change_of_another_version_is_reported() {
        let broken = check_with_version(|last| Revision(last.0 - 1)).unwrap_err();
        assert_eq!(broken.invariant, NAME);
        assert!(broken.detail.contains(" had changed at revision "), "{broken}");
    }
}
