//! `bursar archive get`

use std::{
    io,
    path::{Path, PathBuf},
    pin::Pin,
    task::{Context, Poll},
};

use bursar_archives::{ArchiveClient, ClientError};
use bursar_protocol::{ByteRange, ObjectInfo, ObjectName};
use bursar_wire::sizes;
use clap::Args;
use tokio::{io::AsyncWrite, select};

use super::{
    CommandContext,
    connection::{ArchiveAccess, Connection, refused},
    objects,
};
use crate::{
    Console,
    failure::{Exit, Failure, Next},
    new_file::NewFile,
    session::polling::interrupted,
};

/// `bursar archive get`
#[derive(Args, Clone, Debug)]
pub struct Get {
    #[command(flatten)]
    access: ArchiveAccess,
    /// Name of the object
    object: Option<String>,
    /// New file, readable only by its owner, or - for standard output [default: the name of the object]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    /// Bytes to download, counted from 0: for instance 0-1023, or 1024- for the rest. The hash of a part is not checked
    #[arg(long, value_name = "FIRST-[LAST]", value_parser = parse_range)]
    range: Option<ByteRange>,
}

fn parse_range(text: &str) -> Result<ByteRange, &'static str> {
    let parse = || {
        let (first, last) = text.split_once('-')?;
        let offset: u64 = first.parse().ok()?;
        let length = if last.is_empty() { None } else { Some(last.parse::<u64>().ok()?.checked_sub(offset)?.saturating_add(1)) };
        Some(ByteRange { offset, length })
    };
    parse().ok_or("must be the first and the last byte, as in 0-1023, or only the first, as in 1024-")
}

impl Get {
    pub(super) async fn run(mut self, context: CommandContext<'_>) -> Result<(), Failure> {
        let name = objects::single_name(self.access.operands(self.object))?;
        let range = self.range.unwrap_or(ByteRange::ALL);
        let path = self.out.unwrap_or_else(|| name.as_str().into());
        let mut connection = self.access.open_to_restore(context).await?;
        if path == Path::new("-") {
            return download(&mut connection, &name, range, None).await.map(drop);
        }
        let mut file = NewFile::create(&path, self.force)?;
        let object = select! {
            // The handler must be installed before the first byte is written.
            biased;
            () = interrupted() => return Err(Failure::new(Exit::Interrupted, "The incomplete download was deleted.", Next::Help)),
            object = download(&mut connection, &name, range, Some(&mut file)) => object?,
        };
        file.finish()?;
        let saved = sizes::display(range.length_within(object.size).unwrap_or_default());
        connection.console.eprintln(&format!("saved {saved} in {}", path.display()))?;
        connection.show(&object, || objects::table(std::slice::from_ref(&object), &[]))
    }
}

/// Without a file, it writes to standard output.
async fn download(
    connection: &mut Connection<'_>,
    name: &ObjectName,
    range: ByteRange,
    mut file: Option<&mut NewFile>,
) -> Result<ObjectInfo, Failure> {
    let get = async |client: &mut ArchiveClient, console: &mut Console| {
        let mut output = Output { file: file.as_deref_mut(), console, has_data: false, failure: None };
        let result = client.get(name, range, &mut output).await;
        match (result, output.failure) {
            (_, Some(failure)) => Ok(Err(failure)),
            // A retry would write the same data again.
            (Err(ClientError::Refused(refusal)), None) if output.has_data => {
                Ok(Err(refused(&format!("complete the download of {name}"), &refusal, Next::Help)))
            }
            (Err(error @ ClientError::Connection(_)), None) if output.has_data => {
                Ok(Err(Failure::new(Exit::Failed, format!("Cannot complete the download of {name}: {error}."), Next::Help)))
            }
            (result, None) => result.map(Ok),
        }
    };
    connection.request(&format!("download {name}"), get).await?
}

/// Adapts the blocking outputs of a command for the client. A command has no other work that they could delay.
struct Output<'o> {
    file: Option<&'o mut NewFile>,
    console: &'o mut Console,
    has_data: bool,
    /// Why a write has failed.
    failure: Option<Failure>,
}

impl AsyncWrite for Output<'_> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let output = self.get_mut();
        output.has_data = true;
        let written = match &mut output.file {
            Some(file) => file.write(data),
            None => output.console.write(data),
        };
        output.failure = written.err();
        Poll::Ready(if output.failure.is_none() { Ok(data.len()) } else { Err(io::ErrorKind::Other.into()) })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_includes_its_last_byte() {
        assert_eq!(parse_range("0-0"), Ok(ByteRange { offset: 0, length: Some(1) }));
        assert_eq!(parse_range("5-"), Ok(ByteRange { offset: 5, length: None }));
        assert_eq!(parse_range("0-18446744073709551615"), Ok(ByteRange { offset: 0, length: Some(u64::MAX) }));
        for wrong in ["", "5", "-5", "5-4", "1-2-3", "a-b"] {
            assert!(parse_range(wrong).is_err(), "{wrong}");
        }
    }
}
