//! `bursar release create`

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use bursar_releases::Manifest;
use clap::Args;

use super::{
    files::{check_directory, invalid, read_text, write},
    programs,
};
use crate::{
    Console,
    failure::{Failure, Next},
    new_file::check_free,
    options::Format,
    out_file, output,
};

/// `bursar release create`
#[derive(Args, Clone, Debug)]
pub struct Create {
    /// Template: a manifest whose files may lack size and hashes
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Directory of the files [default: the directory of the template]
    #[arg(long, value_name = "DIRECTORY")]
    files: Option<PathBuf>,
    /// Text file with the release notes [default: the notes in the template]
    #[arg(long, value_name = "FILE")]
    notes_file: Option<PathBuf>,
    /// File for the manifest; - for standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
}

impl Create {
    pub(super) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        // Measuring the files can take minutes.
        check_free(&self.out, self.force || out_file::is_standard(&self.out))?;
        if let Some(folder) = &self.files {
            check_directory(folder, Next::Help)?;
        }
        let template = read_text(&self.from)?;
        let mut manifest = Manifest::parse_template(template.as_bytes()).map_err(|error| invalid(&self.from, &error))?;
        manifest.check_effective().map_err(|error| invalid(&self.from, &error))?;
        if let Some(path) = &self.notes_file {
            manifest.notes = read_text(path)?.replace("\r\n", "\n");
        }
        let folder = self.files.as_deref().or_else(|| self.from.parent()).unwrap_or_else(|| Path::new(""));
        for file in &mut manifest.files {
            let path = folder.join(&file.name);
            let measured = File::open(&path).and_then(|content| file.measure(content));
            measured.map_err(|error| Failure::file("read", &path, &error))?;
        }
        for warning in manifest.files.iter().filter_map(|file| programs::warning(&manifest.version, file, folder)) {
            console.eprintln(&warning)?;
        }
        let json = manifest.to_json().map_err(|error| invalid(&self.from, &error))?;
        if out_file::is_standard(&self.out) {
            return console.write(json.as_bytes());
        }
        write(&self.out, &json, self.force)?;
        let (out, count) = (self.out.display(), manifest.files.len());
        console.eprintln(&format!("manifest of release {} saved in {out}, number of files: {count}", manifest.version))?;
        match format {
            Format::Json => console.line(&output::json(&manifest)),
            Format::Table => Ok(()),
        }
    }
}
