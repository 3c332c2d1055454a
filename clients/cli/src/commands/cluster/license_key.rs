//! `bursar cluster replace-license-key`

use std::{
    io::Read,
    path::{Path, PathBuf},
};

use bursar_net::{MasterLicenseKey, SystemEntropy, shell::quoted_path};
use bursar_wire::{Client, client::Change, license::LicenseKey, text};
use clap::Args;

use crate::{
    Console,
    config::read_private_text,
    failure::{Failure, Next},
    new_file::NewFile,
    options::ConfirmedOptions,
    out_file::{self, OutFile},
    session::{Confirmation, Session},
};

const COMMAND: &str = "bursar cluster replace-license-key";
const INPUT_BYTES_MAX: u64 = 16 * 1024;

/// `bursar cluster replace-license-key`
#[derive(Args, Clone, Debug)]
pub struct ReplaceLicenseKey {
    /// File with the new key, readable only by its owner [default: read from standard input]
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    license_key_file: Option<PathBuf>,
    /// New file for a generated key, readable only by its owner; - for standard output
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    options: ConfirmedOptions,
}

impl ReplaceLicenseKey {
    pub(super) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        let Self { license_key_file, out, options } = self;
        let (key, command) = match (&out, license_key_file.filter(|file| file != Path::new("-"))) {
            (Some(out), _) => (generate(out)?, format!("{COMMAND} --out {}", quoted_path(out))),
            (None, Some(file)) => {
                let key = parse(&read_private_text(&file)?, &file.display().to_string())?;
                (key, format!("{COMMAND} --license-key-file {}", quoted_path(&file)))
            }
            (None, None) => (parse(&read_input(session.console)?, "The input")?, COMMAND.to_owned()),
        };
        let request = LicenseKey::of(&key);
        let warning = "storage servers that are initialised, but not added yet, must be initialised again".to_owned();
        let question = Confirmation::new("Replace the master license key", command).with_warning(Some(warning));
        let file = out.as_deref().filter(|_| !options.dry_run());
        let file = file.map(|out| OutFile::open(out, session.console, |path| NewFile::create(path, false))).transpose()?;
        let file = std::sync::Mutex::new(file);
        let replace = async |client: &Client, change: Change| {
            // The key is on disk before the cluster depends on it.
            let file = file.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take_if(|_| !change.dry_run);
            if let Some(file) = file {
                save(&key, file)?;
            }
            Ok(client.put("cluster/license-key", &request, change).await?)
        };
        let answer = session.confirmed(question, &options, replace).await?;
        if options.dry_run() {
            return session.show_dry_run(&answer);
        }
        if let Some(out) = &out {
            session.console.eprintln(&format!("new key saved in {}: keep a copy in a safe place", out_file::shown(out)))?;
        }
        session.show(&request, || "new storage servers now need the new master license key".to_owned())
    }
}

fn generate(out: &Path) -> Result<MasterLicenseKey, Failure> {
    if !out_file::is_standard(out) && out.symlink_metadata().is_ok() {
        let next = format!("{COMMAND} --license-key-file {}", quoted_path(out));
        return Err(Failure::usage(format!("{} already exists.", out.display()), next)
            .with_hint("Choose another file, or use the key in this one."));
    }
    Ok(MasterLicenseKey::generate(&SystemEntropy::new()))
}

fn save(key: &MasterLicenseKey, mut file: OutFile) -> Result<(), Failure> {
    file.write(format!("{}\n", key.as_str()).as_bytes())?;
    file.finish()
}

fn parse(text: &str, source: &str) -> Result<MasterLicenseKey, Failure> {
    let invalid = |why: &str| Failure::usage(format!("{source} is not a valid key: {why}."), Next::Help);
    let key = MasterLicenseKey::parse(text).map_err(|error| invalid(&error.to_string()))?;
    key.likely_mistake().map_or(Ok(key), |why| Err(invalid(why)))
}

/// Reads all of standard input, or on a terminal the lines up to an empty one: a pasted key may be wrapped.
fn read_input(console: &mut Console) -> Result<String, Failure> {
    if !console.interactive {
        let mut bytes = Vec::new();
        Read::take(&mut console.input, INPUT_BYTES_MAX).read_to_end(&mut bytes).map_err(Failure::input)?;
        let undecodable = |error| Failure::usage(format!("Standard input cannot be read: {error}."), Next::Help);
        return Ok(text::decode(&bytes).map_err(undecodable)?.into_owned());
    }
    console.eprintln("paste the new master license key, which is not shown (end with an empty line):")?;
    let mut pasted = String::new();
    loop {
        match console.password_line()?.expose().trim() {
            "" => return Ok(pasted),
            line => pasted.push_str(line),
        }
    }
}
