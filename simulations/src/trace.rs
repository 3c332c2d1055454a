//! The trace of a simulation: a running hash and, on request, text lines.
//!
//! The trace contains everything that could differ between two runs: each network delivery with its bytes, each fault, each
//! blocking job, and each log line of our crates at debug and above. Two runs of a seed are identical if their hashes are.
//!
//! A line has a time, a kind and a message: `20.445000 host a2 authority-2 starts`. These lines are the only input for the
//! coverage ([`crate::checks::coverage`]), the last events of a failed run ([`Trace::recent`]) and the [`timeline`].

pub mod journal_tracer;
pub mod timeline;

use std::collections::VecDeque;
use std::fmt::{self, Write as _};
use std::io::Write;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use blake3::{Hash, Hasher};
use bursar_net::tasks::Group;
use tokio::time::Instant;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;

use crate::checks::coverage::Coverage;

/// How many recent relevant lines a trace keeps.
const RECENT_MAX: usize = 30;

/// The trace of a simulation. Clones refer to the same trace.
#[derive(Clone)]
pub struct Trace {
    started_at: Instant,
    state: Arc<Mutex<TraceState>>,
}

struct TraceState {
    hash: Hasher,
    events: u64,
    lines: Option<Box<dyn Write + Send>>,
    line: String,
    recent: VecDeque<String>,
    process_lines: Vec<String>,
    coverage: Coverage,
}

/// A parsed line of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'l> {
    /// The time since the simulation began.
    pub at: Duration,
    /// The kind: `host`, `fault`, `log`, …
    pub kind: &'l str,
    /// The message.
    pub text: &'l str,
}

/// A summary of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The hash of all events, in order.
    pub hash: Hash,
    /// The number of events.
    pub events: u64,
}

impl Trace {
    /// Begins a trace now. Writes one line for each event to `lines`.
    pub fn begin(lines: Option<Box<dyn Write + Send>>) -> Self {
        let state = TraceState {
            hash: Hasher::new(),
            events: 0,
            lines,
            line: String::new(),
            recent: VecDeque::new(),
            process_lines: Vec::new(),
            coverage: Coverage::default(),
        };
        Self { started_at: Instant::now(), state: Arc::new(Mutex::new(state)) }
    }

    /// Records an event of the given kind. The message must not contain anything that may differ between two runs.
    pub fn record(&self, kind: &str, text: fmt::Arguments<'_>) {
        self.record_with(kind, text, &[]);
    }

    /// Like [`record`](Self::record), for an event with data. The line shows the length of `bytes`.
    pub fn record_with(&self, kind: &str, text: fmt::Arguments<'_>, bytes: &[u8]) {
        let at = self.started_at.elapsed();
        let mut state = self.state();
        let TraceState { hash, events, lines, line, recent, process_lines, coverage } = &mut *state;
        line.clear();
        write!(line, "{}.{:06} {kind} ", at.as_secs(), at.subsec_micros()).expect("writing to a string never fails");
        let text_start = line.len();
        line.write_fmt(text).expect("writing to a string never fails");
        if !bytes.is_empty() {
            write!(line, " ({} bytes)", bytes.len()).expect("writing to a string never fails");
        }
        // Each part is hashed with its length, so that different events never produce the same input.
        for part in [line.as_bytes(), bytes] {
            hash.update(&(part.len() as u64).to_le_bytes());
            hash.update(part);
        }
        *events += 1;
        if let Some(out) = lines {
            // The reader of the lines may be gone. The run continues, because its hash is what counts.
            let _ = writeln!(out, "{}", line.replace('\n', "\\n"));
        }
        let parsed = Line { at, kind, text: &line[text_start..] };
        coverage.count_line(&parsed);
        if parsed.is_relevant() {
            if recent.len() == RECENT_MAX {
                recent.pop_front();
            }
            recent.push_back(line.clone());
        }
        if parsed.is_process_line() {
            process_lines.push(line.clone());
        }
    }

    /// The last relevant lines, oldest first, 30 at most.
    pub fn recent(&self) -> Vec<String> {
        self.state().recent.iter().cloned().collect()
    }

    /// All lines that processes have logged, and why they ended, oldest first. Includes the log lines of third-party libraries.
    pub fn process_lines(&self) -> Vec<String> {
        self.state().process_lines.clone()
    }

    pub fn coverage(&self) -> Coverage {
        self.state().coverage.clone()
    }

    pub fn digest(&self) -> Digest {
        let state = self.state();
        Digest { hash: state.hash.finalize(), events: state.events }
    }

    pub fn flush(&self) {
        if let Some(out) = &mut self.state().lines {
            // As in `record_with`: the reader may be gone.
            let _ = out.flush();
        }
    }

    /// Keeps a log line of a third-party library, so that it can be searched for secrets. It is not part of the trace, because
    /// two runs of a seed may differ in it.
    fn keep_log_line(&self, text: String) {
        self.state().process_lines.push(text);
    }

    /// A `tracing` subscriber that records the lines of our own crates at debug and above, and keeps those of other crates at
    /// info and above. Must be installed on the thread of the simulation.
    pub fn subscriber(&self) -> impl Subscriber + Send + Sync + use<> {
        tracing_subscriber::registry().with(TraceLayer(self.clone()).with_filter(tracing_subscriber::filter::filter_fn(
            |metadata| {
                let level = if is_ours(metadata) { LevelFilter::DEBUG } else { LevelFilter::INFO };
                metadata.is_event() && *metadata.level() <= level
            },
        )))
    }

    fn state(&self) -> MutexGuard<'_, TraceState> {
        // A panic while a line was written leaves a line that is valid up to that point.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'l> Line<'l> {
    /// Parses a line. Returns `None` if it is not a line of a trace.
    pub fn parse(line: &'l str) -> Option<Self> {
        let (at, rest) = line.split_once(' ')?;
        let (seconds, micros) = at.split_once('.')?;
        let (kind, text) = rest.split_once(' ')?;
        if micros.len() != 6 {
            return None;
        }
        let at = Duration::from_secs(seconds.parse().ok()?) + Duration::from_micros(micros.parse().ok()?);
        Some(Self { at, kind, text })
    }

    /// Reports whether a line is relevant to a reader. Packets, calls, passed points, faults without effect, the contents of
    /// notifications and debug lines are not, nor is a disk that had no unsynced changes to lose.
    pub fn is_relevant(&self) -> bool {
        match self.kind {
            "net" | "call" | "point" | "missed" | "message" | "problem" => false,
            "disk" => !self.text.ends_with(" kept 0 of 0"),
            "log" => self.logged().is_some_and(|logged| logged.level != "DEBUG"),
            _ => true,
        }
    }

    /// Reports whether a line was logged by a process, or shows why the process ended.
    pub fn is_process_line(&self) -> bool {
        matches!(self.kind, "log" | "host")
    }

    /// Parses the message of a `log` line.
    pub fn logged(&self) -> Option<LoggedLine<'l>> {
        if self.kind != "log" {
            return None;
        }
        let mut parts = self.text.splitn(4, ' ');
        let (process, level, _target) = (parts.next()?, parts.next()?, parts.next()?);
        Some(LoggedLine { process, level, message: parts.next().unwrap_or_default() })
    }
}

/// A line that a process logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoggedLine<'l> {
    pub process: &'l str,
    /// `ERROR`, `WARN`, `INFO` or `DEBUG`.
    pub level: &'l str,
    /// The message and its fields.
    pub message: &'l str,
}

impl fmt::Debug for Trace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.digest().fmt(formatter)
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} over {} events", self.hash.to_hex(), self.events)
    }
}

/// Forwards `tracing` events to the trace.
struct TraceLayer(Trace);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for TraceLayer {
    fn on_event(&self, event: &Event<'_>, _context: Context<'_, S>) {
        let mut fields = Fields(String::new());
        event.record(&mut fields);
        let metadata = event.metadata();
        let group = Group::current();
        let process = group.as_ref().map_or("world", Group::name);
        let (level, target) = (metadata.level(), metadata.target());
        if is_ours(metadata) {
            self.0.record("log", format_args!("{process} {level} {target}{}", fields.0));
        } else {
            self.0.keep_log_line(format!("log {process} {level} {target}{}", fields.0));
        }
    }
}

fn is_ours(metadata: &Metadata<'_>) -> bool {
    metadata.target().starts_with("bursar")
}

struct Fields(String);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let result = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
        result.expect("writing to a string never fails");
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    /// A writer whose clones share one buffer.
    #[derive(Clone, Default)]
    struct Shared(Arc<Mutex<Vec<u8>>>);

    impl Write for Shared {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn hash_depends_on_kind_message_bytes_and_time() {
        let trace_of = async |kind: &str, text: u32, bytes: &[u8], late: u64| {
            let trace = Trace::begin(None);
            sleep(Duration::from_millis(late)).await;
            trace.record_with(kind, format_args!("{text}"), bytes);
            trace.digest()
        };
        let usual = trace_of("net", 7, b"abc", 5).await;
        assert_eq!(trace_of("net", 7, b"abc", 5).await, usual);
        assert_ne!(trace_of("disk", 7, b"abc", 5).await, usual);
        assert_ne!(trace_of("net", 8, b"abc", 5).await, usual);
        assert_ne!(trace_of("net", 7, b"abd", 5).await, usual);
        assert_ne!(trace_of("net", 7, b"abc", 6).await, usual);
    }

    #[tokio::test(start_paused = true)]
    async fn written_lines_can_be_parsed() {
        let lines = Shared::default();
        let trace = Trace::begin(Some(Box::new(lines.clone())));
        sleep(Duration::from_millis(20_445)).await;
        trace.record("host", format_args!("a2 authority-2 starts"));
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        let at = Duration::from_millis(20_445);
        assert_eq!(Line::parse(text.trim_end()), Some(Line { at, kind: "host", text: "a2 authority-2 starts" }));
        for wrong in ["", "host a2 starts", "20.5 host a2 starts", "20.445000 host"] {
            assert_eq!(Line::parse(wrong), None, "{wrong}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn recent_relevant_lines_are_kept() {
        let trace = Trace::begin(None);
        for number in 0..40 {
            trace.record("host", format_args!("a1 {number}"));
            trace.record("net", format_args!("a packet"));
            trace.record("disk", format_args!("a1 store /log kept 0 of 0"));
            trace.record("log", format_args!("a1 DEBUG bursar_raft::peers details"));
        }
        trace.record("log", format_args!("a1 INFO bursar_raft::duty this node leads"));
        let recent = trace.recent();
        assert_eq!(recent.len(), RECENT_MAX);
        assert_eq!(recent[0], "0.000000 host a1 11");
        assert_eq!(recent[RECENT_MAX - 1], "0.000000 log a1 INFO bursar_raft::duty this node leads");
        // All log lines are kept, so that they can be searched.
        let process_lines = trace.process_lines();
        assert_eq!((process_lines.len(), process_lines[1].as_str()), (81, "0.000000 log a1 DEBUG bursar_raft::peers details"));
    }

    #[tokio::test(start_paused = true)]
    async fn own_logs_are_traced_and_library_logs_are_only_kept() {
        let lines = Shared::default();
        let trace = Trace::begin(Some(Box::new(lines.clone())));
        tracing::subscriber::with_default(trace.subscriber(), || {
            tracing::debug!(number = 7, "ours");
            tracing::trace!("too fine");
            tracing::info!(target: "hyper", number = 8, "not ours");
            tracing::debug!(target: "hyper", "too fine");
        });
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        assert_eq!(text, "0.000000 log world DEBUG bursar_simulations::trace::tests ours number=7\n");
        assert_eq!(trace.digest().events, 1);
        assert_eq!(trace.process_lines(), [text.trim_end(), "log world INFO hyper not ours number=8"]);
    }
}
