//! Output of a secret that is shown only once: to a new file, a pipe or the terminal.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::PathBuf,
};

use bursar_net::shell::quoted_path;
use bursar_wire::Secret;
use serde::Serialize;

use crate::{
    console::OutputTarget,
    failure::Failure,
    options::{Format, SecretOptions},
    output,
    session::Session,
};

/// The output for a secret. It is opened before the secret is created, so that a failure to open it loses no secret.
pub(crate) struct SecretOutput {
    file: Option<NewFile>,
}

struct NewFile {
    path: PathBuf,
    file: File,
    /// Whether the file contains the secret. Otherwise it is removed on drop.
    is_complete: bool,
}

impl SecretOutput {
    /// Creates the output file, if one was given. It must not exist yet.
    pub fn open(options: SecretOptions) -> Result<Self, Failure> {
        let file = match options.out.filter(|path| !crate::out_file::is_standard(path)) {
            None => None,
            Some(path) => match fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path) {
                Ok(file) => Some(NewFile { path, file, is_complete: false }),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    let message = format!("{} already exists and may contain another secret.", path.display());
                    return Err(
                        Failure::usage(message, format!("ls -l {}", quoted_path(&path))).with_hint("Choose another file.")
                    );
                }
                Err(error) => return Err(Failure::file("create", &path, &error)),
            },
        };
        Ok(Self { file })
    }

    /// Writes the secret. `field` is its name in the JSON document, `details` are the other values for the table format. A file
    /// or pipe receives only the secret, so that the output can be used directly.
    pub fn write(
        self,
        session: &mut Session<'_>,
        document: &impl Serialize,
        field: &str,
        secret: &Secret,
        details: Vec<(&'static str, String)>,
    ) -> Result<(), Failure> {
        if let Some(mut file) = self.file {
            file.write_secret(secret)?;
            session.console.eprintln(&format!("secret saved in {}, readable only by its owner", file.path.display()))?;
            let mut shown = serde_json::to_value(document).expect("answers have text keys and finite numbers");
            if let Some(fields) = shown.as_object_mut() {
                fields.remove(field);
            }
            return session.show(&shown, || output::details(details));
        }
        match (session.format, &session.console.output_target) {
            (Format::Json, _) => session.console.secret(&output::json(document)),
            (Format::Table, OutputTarget::Terminal) => {
                session.console.eprintln("the secret is shown only once; save it in a file that only its owner can read")?;
                let name = field.replace('_', " ");
                let shown = details.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
                session.console.line(&output::details(shown.chain([(name, secret.expose().to_owned())])))
            }
            (Format::Table, OutputTarget::File(_) | OutputTarget::Program) => {
                session.console.eprintln(&output::details(details))?;
                session.console.secret(secret.expose())
            }
        }
    }
}

impl NewFile {
    fn write_secret(&mut self, secret: &Secret) -> Result<(), Failure> {
        let written = writeln!(self.file, "{}", secret.expose()).and_then(|()| self.file.sync_all());
        written.map_err(|error| Failure::file("write", &self.path, &error))?;
        self.is_complete = true;
        Ok(())
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.is_complete {
            // The file is empty or contains an incomplete secret. The caller already reports why writing failed.
            let _ = fs::remove_file(&self.path);
        }
    }
}
