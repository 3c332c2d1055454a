//! `alerts-stay-open`: an alert is in the list of open alerts until it is both resolved and acknowledged, and not after that.
//!
//! The expected list is computed from the journal with independent rules, and compared with the list that clients read over the
//! API.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::{Event, Record, Revision, alert};

use super::{InvariantViolation, Journals, broken};
use crate::workload::overview::{AlertsPage, Overview, PollResult};

const NAME: &str = "alerts-stay-open";

/// The alerts according to the journal, and the pages that are newer than the known journal.
#[derive(Debug, Default)]
pub struct OpenAlerts {
    /// The number of records processed so far.
    checked_records: usize,
    alerts: BTreeMap<u64, Alert>,
    pending: Vec<AlertsPage>,
    /// The newest revision at which a client has read the whole list.
    reached: Revision,
}

/// An alert according to the journal.
#[derive(Debug, Default)]
struct Alert {
    fires: bool,
    is_acknowledged: bool,
    /// A full disk is known again when its server returns: the acknowledgement stays.
    is_about_space: bool,
    /// The revisions from and until which it was open.
    open: Vec<(Revision, Option<Revision>)>,
}

impl OpenAlerts {
    pub(super) fn check_new(&mut self, journals: &Journals, overview: &Overview) -> Result<(), InvariantViolation> {
        for shown in overview.take() {
            match shown {
                PollResult::Alerts(page) => self.pending.push(page),
                PollResult::Failed { problem } => return Err(broken(NAME, format!("cannot list the open alerts: {problem}"))),
            }
        }
        self.check_pending(journals)
    }

    fn check_pending(&mut self, journals: &Journals) -> Result<(), InvariantViolation> {
        for sealed in &journals.records()[self.checked_records..] {
            self.fold(&sealed.record);
        }
        self.checked_records = journals.records().len();
        // Pages from a node with newer records are checked later.
        let head = journals.head();
        let (pages, pending) = std::mem::take(&mut self.pending).into_iter().partition(|page| page.revision <= head);
        self.pending = pending;
        pages.iter().try_for_each(|page| self.check(page))
    }

    pub(super) fn check_final(&self, journals: &Journals) -> Result<(), InvariantViolation> {
        let head = journals.head();
        if self.reached == head {
            return Ok(());
        }
        Err(broken("convergence", format!("the last list of open alerts has revision {} of {head}", self.reached)))
    }

    /// At the end, the journal must contain every revision that clients have read. Otherwise a record was lost.
    pub(super) fn check_unmatched(&self) -> Result<(), InvariantViolation> {
        match self.pending.first() {
            Some(page) => {
                Err(broken(NAME, format!("a client read open alerts at revision {}, which no journal has", page.revision)))
            }
            None => Ok(()),
        }
    }

    fn fold(&mut self, record: &Record) {
        let Event::Alert(event) = &record.event else { return };
        let mut change = |alert: bursar_domain::AlertId, change: &dyn Fn(&mut Alert)| {
            let alert = self.alerts.entry(alert.0).or_default();
            change(alert);
            alert.note(record.revision);
        };
        match event {
            alert::Event::Raised { alerts } => {
                alerts.iter().for_each(|raised| {
                    change(raised.alert, &|alert| {
                        (alert.fires, alert.is_acknowledged) = (true, false);
                        alert.is_about_space = raised.kind == alert::Kind::FreeSpaceLow;
                    });
                });
            }
            alert::Event::Resolved { alerts } => alerts.iter().for_each(|id| change(*id, &|alert| alert.fires = false)),
            // An alert that is no longer covered needs attention again.
            alert::Event::Covered { alerts } => {
                alerts.iter().filter(|covered| covered.by.is_none()).for_each(|covered| {
                    change(covered.alert, &|alert| alert.is_acknowledged &= alert.is_about_space);
                });
            }
            alert::Event::Worsened { alerts } => {
                alerts.iter().for_each(|id| change(*id, &|alert| alert.is_acknowledged = false));
            }
            // A more severe reason needs attention again.
            alert::Event::Explained { alerts } => {
                let worse = alerts.iter().filter(|explained| explained.reason.severity() == Some(alert::Severity::Critical));
                worse.for_each(|explained| change(explained.alert, &|alert| alert.is_acknowledged = false));
            }
            alert::Event::Acknowledged { alerts, .. } => {
                alerts.iter().for_each(|id| change(*id, &|alert| alert.is_acknowledged = true));
            }
            alert::Event::Muted { .. } | alert::Event::Unmuted { .. } | alert::Event::Reworded { .. } => {}
        }
    }

    fn check(&mut self, page: &AlertsPage) -> Result<(), InvariantViolation> {
        let is_on_page = |id: u64| id > page.after && page.upto.is_none_or(|upto| id <= upto);
        let due = self.alerts.iter().filter(|(id, alert)| is_on_page(**id) && alert.was_open_at(page.revision));
        let due: BTreeSet<u64> = due.map(|(id, _)| *id).collect();
        if let Some(missing) = due.difference(&page.alerts).next() {
            return Err(broken(NAME, format!("alert {missing} was open at revision {}, but is not in the list", page.revision)));
        }
        if let Some(former) = page.alerts.difference(&due).next() {
            return Err(broken(NAME, format!("alert {former} was not open at revision {}, but is in the list", page.revision)));
        }
        if page.upto.is_none() {
            self.reached = self.reached.max(page.revision);
        }
        Ok(())
    }
}

impl Alert {
    /// Records whether the alert is open from `revision` on.
    fn note(&mut self, revision: Revision) {
        let is_open = self.fires || !self.is_acknowledged;
        match self.open.last_mut() {
            Some((_, until @ None)) if !is_open => *until = Some(revision),
            Some((_, None)) => {}
            _ if is_open => self.open.push((revision, None)),
            _ => {}
        }
    }

    fn was_open_at(&self, revision: Revision) -> bool {
        self.open.iter().any(|(from, until)| *from <= revision && until.is_none_or(|until| revision < until))
    }
}

#[cfg(test)]
mod tests {
    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    /// An alert that fires at revision 3, is resolved at 5, acknowledged at 7, and fires again at 9.
    fn one_alert() -> OpenAlerts {
        let mut alert = Alert::default();
        for (revision, fires, is_acknowledged) in [(3, true, false), (5, false, false), (7, false, true), (9, true, false)] {
            (alert.fires, alert.is_acknowledged) = (fires, is_acknowledged);
            alert.note(Revision(revision));
        }
        OpenAlerts { alerts: [(1, alert)].into(), ..OpenAlerts::default() }
    }

    fn page(revision: u64, alerts: &[u64]) -> AlertsPage {
        AlertsPage { revision: Revision(revision), after: 0, upto: None, alerts: alerts.iter().copied().collect() }
    }

    #[test]
    fn alert_is_open_until_resolved_and_acknowledged() {
        for (revision, shown) in [(2, &[][..]), (3, &[1]), (6, &[1]), (7, &[]), (8, &[]), (9, &[1])] {
            assert_eq!(one_alert().check(&page(revision, shown)), Ok(()), "{revision}");
        }
    }

    #[test]
    fn missing_and_surplus_alerts_are_reported() {
        let detail = |revision, shown: &[u64]| one_alert().check(&page(revision, shown)).unwrap_err().detail;
        assert_eq!(detail(6, &[]), "alert 1 was open at revision 6, but is not in the list");
        assert_eq!(detail(8, &[1]), "alert 1 was not open at revision 8, but is in the list");
        assert_eq!(detail(9, &[1, 2]), "alert 2 was not open at revision 9, but is in the list");
    }

    #[test]
    fn page_is_compared_with_its_part_of_the_list() {
        let part = |after, upto, shown: &[u64]| AlertsPage { after, upto, ..page(6, shown) };
        let mut alerts = one_alert();
        assert_eq!(alerts.check(&part(1, None, &[])), Ok(()));
        assert_eq!(alerts.reached, Revision(6));
        let mut alerts = one_alert();
        assert_eq!(alerts.check(&part(0, Some(1), &[1])), Ok(()));
        assert_eq!(alerts.reached, Revision::ZERO, "another page follows");
        assert!(alerts.check(&part(0, Some(1), &[])).is_err());
    }

    #[test]
    fn page_newer_than_the_journal_is_checked_later() {
        let records = some_records();
        let (last, before) = records.split_last().unwrap();
        let head = last.record.revision.0;
        let mut alerts = OpenAlerts { pending: vec![page(head, &[u64::MAX])], ..OpenAlerts::default() };
        assert_eq!(alerts.check_pending(&journals_of(before)), Ok(()));
        let left = format!("a client read open alerts at revision {head}, which no journal has");
        assert_eq!(alerts.check_unmatched().unwrap_err().detail, left);
        assert_eq!(alerts.check_pending(&journals_of(&records)).unwrap_err().invariant, NAME);
        assert_eq!(alerts.check_unmatched(), Ok(()));
    }
}
