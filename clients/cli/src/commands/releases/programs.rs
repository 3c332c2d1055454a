//! Examines the files that the machines of a fleet install by themselves.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use bursar_releases::{MarkError, ReleaseFile, Version, program_version};

/// The component that authority nodes and storage servers run.
const SERVER: &str = "server";
/// The first bytes of a program for Linux.
const ELF: &[u8] = b"\x7fELF";
/// The first bytes of other executable files: scripts, and programs for Windows and macOS.
const OTHER_EXECUTABLES: [&[u8]; 4] = [b"#!", b"MZ", b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe"];

/// A warning if machines will not install this file of a release with this version. `folder` contains the file.
pub(super) fn warning(version: &Version, file: &ReleaseFile, folder: &Path) -> Option<String> {
    if file.component != SERVER || file.name.ends_with(".tar.gz") {
        return None;
    }
    // The file was read before, so an error is unlikely, and a warning is not worth a failure.
    let fault = fault(version, &folder.join(&file.name)).ok().flatten()?;
    Some(format!("warning: {} {fault}; machines will not install it as version {version}", file.name))
}

fn fault(version: &Version, path: &Path) -> io::Result<Option<String>> {
    let mut start = Vec::new();
    File::open(path)?.take(4).read_to_end(&mut start)?;
    if !start.starts_with(ELF) {
        let is_executable = OTHER_EXECUTABLES.iter().any(|known| start.starts_with(known));
        return Ok((!is_executable).then(|| "is neither an executable nor a .tar.gz archive".to_owned()));
    }
    match program_version(File::open(path)?) {
        Ok(stated) if stated == *version => Ok(None),
        Ok(stated) => Ok(Some(format!("states version {stated}"))),
        Err(MarkError::Io(error)) => Err(error),
        Err(error) => Ok(Some(error.to_string())),
    }
}
