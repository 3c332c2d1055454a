//! The trace file. A write error does not stop the run, because its result is more important, but it is reported at the end.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::CommandError;

#[derive(Debug)]
pub(super) struct TraceFile {
    path: PathBuf,
    first_error: FirstError,
}

/// The first write error.
type FirstError = Arc<Mutex<Option<io::Error>>>;

impl TraceFile {
    /// Creates the file, and the writer for the lines of the trace.
    pub(super) fn create(path: &Path) -> Result<(Self, Box<dyn Write + Send>), CommandError> {
        let file = File::create(path).map_err(CommandError::writing("a trace", path))?;
        let first_error = FirstError::default();
        let lines = BufWriter::new(ErrorRecorder { out: file, first_error: Arc::clone(&first_error) });
        Ok((Self { path: path.to_owned(), first_error }, Box::new(lines)))
    }

    /// Reports whether the whole trace was written. Called after the run.
    pub(super) fn check(self) -> Result<(), CommandError> {
        match lock(&self.first_error).take() {
            Some(source) => Err(CommandError::Trace { path: self.path, source }),
            None => Ok(()),
        }
    }
}

/// A writer that remembers its first error.
struct ErrorRecorder<W> {
    out: W,
    first_error: FirstError,
}

impl<W: Write> ErrorRecorder<W> {
    fn record_error<T>(&self, done: io::Result<T>) -> io::Result<T> {
        done.inspect_err(|error| {
            if error.kind() != io::ErrorKind::Interrupted {
                lock(&self.first_error).get_or_insert_with(|| copy_error(error));
            }
        })
    }
}

impl<W: Write> Write for ErrorRecorder<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes);
        self.record_error(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        let flushed = self.out.flush();
        self.record_error(flushed)
    }
}

/// Clones an I/O error.
fn copy_error(error: &io::Error) -> io::Error {
    error.raw_os_error().map_or_else(|| error.kind().into(), io::Error::from_raw_os_error)
}

fn lock(first_error: &FirstError) -> MutexGuard<'_, Option<io::Error>> {
    first_error.lock().unwrap_or_else(PoisonError::into_inner)
}
