//! `bursar release sign`

use std::path::PathBuf;

use bursar_releases::{Manifest, PublicKey, SignError, needs_password, sign};
use clap::Args;

use super::files::{invalid, read, read_text, signature_path, write};
use crate::{
    Console,
    config::read_private_text,
    failure::{Failure, Next},
    options::Format,
    output, password,
};

/// `bursar release sign`
#[derive(Args, Clone, Debug)]
pub struct Sign {
    /// Manifest to sign
    manifest: PathBuf,
    /// Secret key file, as created by `minisign -G`, readable only by its owner
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// File with the password of the key; - for standard input [default: prompt]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl Sign {
    pub(super) fn run(&self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let json = read(&self.manifest)?;
        // Report an invalid manifest before asking for the password.
        Manifest::parse(&json)
            .and_then(|manifest| manifest.check_effective())
            .map_err(|error| invalid(&self.manifest, &error))?;
        if read_text(&self.key).is_ok_and(|text| PublicKey::parse(&text).is_ok()) {
            let message = format!("{} is a public key, but only the secret key can sign.", self.key.display());
            return Err(Failure::usage(message, Next::Help));
        }
        let key = read_private_text(&self.key)?;
        let refused = |error: SignError| {
            Failure::usage(format!("Cannot sign with the key in {}: {error}.", self.key.display()), Next::Help)
        };
        let password = if needs_password(&key).map_err(refused)? {
            let password = password::of_key(self.password_file.as_deref(), console)?;
            console.eprintln("deriving the key from its password, which takes several seconds")?;
            Some(password.expose().to_owned())
        } else {
            None
        };
        let name = self.manifest.file_name().unwrap_or_default().to_string_lossy();
        let is_guessed = self.password_file.is_none() && !console.interactive;
        let signature = sign(&json, &name, &key, password).map_err(|error| match error {
            SignError::WrongPassword if is_guessed => Failure::usage("A password is required: set --password-file.", Next::Help),
            error => refused(error),
        })?;
        let path = signature_path(&self.manifest);
        write(&path, &signature.text, true)?;
        let path = path.display().to_string();
        match format {
            Format::Json => {
                let shown = serde_json::json!({ "signature_file": path, "public_key": signature.public_key });
                console.line(&output::json(&shown))
            }
            Format::Table => console.text(&output::details([("signature", path), ("public key", signature.public_key)])),
        }
    }
}
