//! Structured logs on standard error. The most recent lines also stay in memory, for support bundles.

mod recent;

use std::io::{self, Write};

use bursar_domain::text::escape_control;
use tracing::Level;
use tracing_subscriber::{EnvFilter, fmt, prelude::*};

use recent::RecentLines;
pub use recent::{LINE_BYTES_MAX, RECENT_BYTES_MAX};

/// The subscriber belongs to the process, and so do its lines. Only logging a line takes the lock.
static RECENT: RecentLines = RecentLines::new();

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

/// Starts logging to standard error. `BURSAR_LOG` sets the filter, see [`EnvFilter`]; the default level is `info`. Warnings of
/// openraft are left out by default: it repeats them ten times a second for an unreachable node, which this program logs once.
pub fn start(format: LogFormat) {
    let filter = EnvFilter::try_from_env("BURSAR_LOG").unwrap_or_else(|_| EnvFilter::new("info,openraft=error"));
    let registry = tracing_subscriber::registry().with(filter);
    // The debug output of libraries may contain the data of requests, so it stays out of support bundles.
    match format {
        LogFormat::Text => {
            let writer = (|| OneLine(&RECENT)).with_max_level(Level::INFO).and(|| OneLine(io::stderr()));
            registry.with(fmt::layer().with_writer(writer).with_ansi(false)).init();
        }
        LogFormat::Json => {
            let writer = (|| &RECENT).with_max_level(Level::INFO).and(io::stderr);
            registry.with(fmt::layer().with_writer(writer).json()).init();
        }
    }
}

/// The most recent lines of this process from the level `info` up, oldest first.
pub(crate) fn recent_lines() -> Vec<String> {
    RECENT.lines()
}

/// Writes each event as one line, so that names and errors from other machines cannot forge log lines. The subscriber writes an
/// event with its line break in one call.
struct OneLine<W>(W);

impl<W: Write> Write for OneLine<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = escape_control(text.strip_suffix('\n').unwrap_or(&text));
        self.0.write_all(format!("{line}\n").as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_with_line_breaks_are_logged_as_one_line() {
        let mut written = Vec::new();
        OneLine(&mut written).write_all(b"WARN refused: no\nINFO forged\x1b[2J\n").unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), "WARN refused: no\\nINFO forged\\u{1b}[2J\n");
    }
}
