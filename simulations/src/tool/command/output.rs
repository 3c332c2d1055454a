//! Output to the terminal. The reader may close the pipe early, as `head` does. That is not an error if the command had no more
//! to print; otherwise the command ends without a message.

use std::fmt;
use std::io::{self, ErrorKind, Write};

use super::CommandError;

/// Writes to the standard output.
///
/// # Errors
/// If the reader closed the pipe, or the write failed.
pub(super) fn print(text: fmt::Arguments<'_>) -> Result<(), CommandError> {
    write_to(&mut io::stdout().lock(), text)
}

/// Writes to the standard error, and ignores failures.
pub(super) fn warn(text: fmt::Arguments<'_>) {
    let _ = io::stderr().lock().write_fmt(text);
}

/// Ignores a closed pipe after the last output of a command.
pub(super) fn ignore_closed_output(printed: Result<(), CommandError>) -> Result<(), CommandError> {
    match printed {
        Err(CommandError::OutputClosed) => Ok(()),
        printed => printed,
    }
}

fn write_to(out: &mut impl Write, text: fmt::Arguments<'_>) -> Result<(), CommandError> {
    out.write_fmt(text).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        ErrorKind::BrokenPipe => CommandError::OutputClosed,
        _ => CommandError::Output(error),
    })
}

/// Describes an I/O error without its number.
pub(super) fn reason(error: &io::Error) -> String {
    let text = match error.kind() {
        ErrorKind::NotFound => "no such file or directory",
        ErrorKind::IsADirectory => "is a directory",
        ErrorKind::NotADirectory | ErrorKind::AlreadyExists => "not a directory",
        ErrorKind::PermissionDenied => "permission denied",
        ErrorKind::StorageFull => "no space left",
        ErrorKind::ReadOnlyFilesystem => "read-only file system",
        ErrorKind::InvalidData => "not valid UTF-8",
        _ => return error.to_string(),
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fails(ErrorKind);

    impl Write for Fails {
        fn write(&mut self, _bytes: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn closed_pipe_is_ignored_and_a_full_disk_is_an_error() {
        let gone = write_to(&mut Fails(ErrorKind::BrokenPipe), format_args!("a line\n"));
        assert!(matches!(gone, Err(CommandError::OutputClosed)));
        assert!(ignore_closed_output(gone).is_ok());
        let full = write_to(&mut Fails(ErrorKind::StorageFull), format_args!("a line\n"));
        assert!(matches!(ignore_closed_output(full), Err(CommandError::Output(_))));
    }
}
