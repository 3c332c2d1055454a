//! A bounded buffer of log lines.

use std::{
    collections::VecDeque,
    io::{self, Write},
    sync::{Mutex, PoisonError},
};

/// The maximum size of all lines in the buffer. Older ones are dropped.
pub const RECENT_BYTES_MAX: usize = 1 << 20;
/// Longer lines are truncated.
pub const LINE_BYTES_MAX: usize = 4 << 10;

pub(super) struct RecentLines(Mutex<Lines>);

struct Lines {
    lines: VecDeque<String>,
    bytes: usize,
}

impl RecentLines {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Lines { lines: VecDeque::new(), bytes: 0 }))
    }

    /// The lines without their line breaks, oldest first.
    pub(super) fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).lines.iter().cloned().collect()
    }
}

/// Each call writes one line.
impl Write for &RecentLines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = text[..text.floor_char_boundary(LINE_BYTES_MAX)].trim_end().to_owned();
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.bytes += line.len();
        recent.lines.push_back(line);
        while recent.bytes > RECENT_BYTES_MAX
            && let Some(oldest) = recent.lines.pop_front()
        {
            recent.bytes -= oldest.len();
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_truncated_and_old_ones_dropped() {
        let recent = RecentLines::new();
        let log = |line: &str| (&recent).write_all(line.as_bytes()).unwrap();
        log("first\n");
        // The limit is within a character.
        let long = "€".repeat(LINE_BYTES_MAX);
        log(&long);
        assert_eq!(recent.lines(), ["first", &long[..LINE_BYTES_MAX - 1]]);
        for _ in 0..RECENT_BYTES_MAX / LINE_BYTES_MAX {
            log(&long);
        }
        log("last\n");
        let lines = recent.lines();
        assert_eq!((lines.len(), lines.last().unwrap().as_str()), (RECENT_BYTES_MAX / LINE_BYTES_MAX + 1, "last"));
    }
}
