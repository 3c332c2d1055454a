//! Copies the journal of the fleet to the trace, each record as soon as it is known to be committed.

use bursar_domain::{Event, alert};

use crate::checks::invariants::Journals;
use crate::trace::Trace;

/// The number of records copied so far.
#[derive(Debug, Default)]
pub struct JournalTracer {
    traced: usize,
}

impl JournalTracer {
    /// Traces new records with revision, kind and description, and each alert that they raise.
    pub fn trace_new(&mut self, journals: &Journals, trace: &Trace) {
        for record in journals.records().iter().skip(self.traced).map(|sealed| &sealed.record) {
            trace.record("history", format_args!("{} {} {}", record.revision, record.event.kind(), record.event));
            if let Event::Alert(alert::Event::Raised { alerts }) = &record.event {
                for raised in alerts {
                    trace.record("alert", format_args!("{} {raised}", raised.kind.code()));
                }
            }
        }
        self.traced = journals.records().len();
    }
}
