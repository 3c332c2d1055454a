//! The context file: saved clusters and their credentials.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs,
    io::{self, Read, Write},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use bursar_domain::{Hash, hash::hex};
use bursar_net::shell::quoted_path;
use bursar_wire::{
    Credentials, Password, Secret,
    client::{ClientParts, TrustError},
    text::{self, TextError, parse_toml},
};
use serde::{Deserialize, Serialize};

use crate::{
    failure::{Exit, Failure, Next},
    options::Format,
};

/// The context file in TOML format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConfigFile {
    /// The context to use by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// The default output format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<Format>,
    /// The contexts by name.
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// A cluster and its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Context {
    /// The API URLs of its authority nodes.
    pub urls: Vec<String>,
    /// The certificate authority: a copy in the directory beside the context file, or the original file in contexts of the first
    /// release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// Whether the token may be sent to `http` URLs of other machines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_cleartext_token: bool,
}

impl ConfigFile {
    /// Reads the file. A missing file is empty.
    pub fn load(path: &Path) -> Result<Self, Failure> {
        let text = match read_private(path) {
            Ok(text) => text,
            Err(UnreadableFile::Io(error)) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(error.into_failure(path)),
        };
        parse_toml(&text).map_err(|error| {
            let message = format!("Invalid context file: {}, {error}.", path.display());
            Failure::new(Exit::Failed, message, "bursar login --help")
                .with_hint("Fix that line, or move the file away and log in again.")
        })
    }

    /// Writes the file and removes what no context uses any more: copies of certificate authorities, and names of users.
    pub fn save_and_clean_up(&self, path: &Path) -> Result<(), Failure> {
        self.save(path)?;
        let contexts = self.contexts.values();
        let authorities_in_use = contexts.clone().filter_map(|context| Some(context.ca_file.as_ref()?.file_name()?.to_owned()));
        remove_unused(&ca_directory(path), &authorities_in_use.collect::<Vec<_>>());
        let sessions = contexts.filter_map(|context| Some(OsString::from(fingerprint(context.token.as_ref()?))));
        remove_unused(&session_user_directory(path), &sessions.collect::<Vec<_>>());
        Ok(())
    }

    /// Writes the file, readable only by its owner. A temporary file is renamed, so that a crash cannot leave a partial file.
    pub fn save(&self, path: &Path) -> Result<(), Failure> {
        let text = toml::to_string(self).expect("contexts have text keys");
        let write = || -> io::Result<()> {
            if let Some(folder) = path.parent() {
                fs::create_dir_all(folder)?;
            }
            let temporary = path.with_extension("new");
            let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
            // `mode` applies only to new files, and a temporary file may be left from an earlier attempt.
            file.set_permissions(fs::Permissions::from_mode(0o600))?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, path)
        };
        write().map_err(|error| Failure::file("write", path, &error))
    }
}

/// Copies the certificate authority of a cluster beside the context file, so that the context works after the original file is
/// gone. Returns the path of the copy. Equal files share one copy.
pub(crate) fn copy_ca_file(config: &Path, original: &Path) -> Result<PathBuf, Failure> {
    let pem = fs::read(original).map_err(|error| Failure::file("read", original, &error))?;
    ClientParts::real_trusting(&pem).map_err(|error| invalid_ca_file(original, &error))?;
    let folder = ca_directory(config);
    let path = folder.join(format!("{}.crt", &hex::encode(&Hash::of(&pem).0)[..16]));
    let write = || -> io::Result<PathBuf> {
        fs::create_dir_all(&folder)?;
        let temporary = path.with_extension("new");
        fs::write(&temporary, &pem)?;
        fs::rename(&temporary, &path)?;
        fs::canonicalize(&path)
    };
    write().map_err(|error| Failure::file("write", &path, &error))
}

/// The failure for a file that is not a valid certificate authority.
pub(crate) fn invalid_ca_file(path: &Path, error: &TrustError) -> Failure {
    let message = format!("{} is not a valid certificate authority: {error}.", path.display());
    Failure::new(Exit::Failed, message, format!("openssl x509 -noout -subject -in {}", quoted_path(path)))
}

/// Whether a certificate authority file is a copy. Contexts of the first release refer to the original file.
pub(crate) fn is_copy(config: &Path, ca_file: &Path) -> bool {
    fs::canonicalize(ca_directory(config)).is_ok_and(|folder| ca_file.starts_with(folder))
}

/// The directory of the copies: `config.toml.ca` beside `config.toml`.
fn ca_directory(config: &Path) -> PathBuf {
    sibling(config, ".ca")
}

/// The directory with the names of users whose sessions are saved: `config.toml.users` beside `config.toml`. They are not part of
/// the context file, because older releases reject unknown fields.
fn session_user_directory(config: &Path) -> PathBuf {
    sibling(config, ".users")
}

/// The directory with the credential of each running import: `config.toml.imports` beside `config.toml`.
pub(crate) fn import_directory(config: &Path) -> PathBuf {
    sibling(config, ".imports")
}

fn sibling(config: &Path, suffix: &str) -> PathBuf {
    let mut folder = config.as_os_str().to_owned();
    folder.push(suffix);
    folder.into()
}

/// Removes all files of a directory except these.
fn remove_unused(folder: &Path, used: &[OsString]) {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    for file in files.filter(|file| !used.contains(&file.file_name())) {
        // Failing to remove an unused file is harmless.
        let _ = fs::remove_file(file.path());
    }
}

/// Identifies a token without revealing it.
fn fingerprint(token: &Secret) -> String {
    hex::encode(&token.hash().0)[..16].to_owned()
}

/// Saves the name of the user that a session belongs to. After the end of the session, it is stored only in this file.
pub(crate) fn save_session_user(config: &Path, session: &Secret, user: &str) -> io::Result<()> {
    let folder = session_user_directory(config);
    fs::create_dir_all(&folder)?;
    fs::write(folder.join(fingerprint(session)), user)
}

/// The name of the user that a saved session belongs to.
pub(crate) fn session_user(config: &Path, session: &Secret) -> Option<String> {
    fs::read_to_string(session_user_directory(config).join(fingerprint(session))).ok()
}

/// Reads a token or another secret from a file. White space is ignored.
pub(crate) fn read_secret(path: &Path) -> Result<Secret, Failure> {
    let text = read_private(path).map_err(|error| error.into_failure(path))?;
    if serde_json::from_str::<Credentials>(&text).is_ok() {
        let message = format!("{} is a credentials file, which contains URLs and a token, not only a secret.", path.display());
        return Err(Failure::usage(message, format!("bursar login --credentials-file {}", quoted_path(path))));
    }
    let secret = Secret::pasted(&text);
    if secret.expose().is_empty() {
        return Err(Failure::usage(format!("{} is empty; it must contain a secret.", path.display()), Next::Help));
    }
    if !secret.expose().bytes().all(|byte| byte.is_ascii_graphic()) {
        let message =
            format!("{} does not contain a secret: only letters, digits and ASCII punctuation are valid.", path.display());
        return Err(Failure::usage(message, Next::Help));
    }
    Ok(secret)
}

/// Reads a password from a file. Line breaks at the end are ignored.
pub(crate) fn read_password(path: &Path) -> Result<Password, Failure> {
    let text = read_private(path).map_err(|error| error.into_failure(path))?;
    let password = Password::new(&text);
    if password.expose().is_empty() {
        return Err(Failure::usage(format!("{} is empty; it must contain a password.", path.display()), Next::Help));
    }
    if !password.is_single_line() {
        let message = format!("{} has more than one line; it must contain only a password.", path.display());
        return Err(Failure::usage(message, Next::Help));
    }
    Ok(password)
}

/// Reads a file that contains a secret among other text.
pub(crate) fn read_private_text(path: &Path) -> Result<String, Failure> {
    read_private(path).map_err(|error| error.into_failure(path))
}

/// Reads a credentials file as written by `bursar demo`.
pub(crate) fn read_credentials(path: &Path) -> Result<Credentials, Failure> {
    let text = read_private(path).map_err(|error| error.into_failure(path))?;
    // The error of the parser is not shown, because it may contain a secret.
    serde_json::from_str(&text).map_err(|error| {
        let (path, line, column) = (path.display(), error.line(), error.column());
        let message = format!("{path} is not a valid credentials file: see line {line}, column {column}.");
        Failure::usage(message, "bursar login --help").with_hint("If the file contains only a token, use --token-file.")
    })
}

enum UnreadableFile {
    Io(io::Error),
    Text(TextError),
    /// The file is accessible to other users. Contains its mode.
    Exposed(u32),
}

fn read_private(path: &Path) -> Result<String, UnreadableFile> {
    let mut file = fs::File::open(path).map_err(UnreadableFile::Io)?;
    let mode = file.metadata().map_err(UnreadableFile::Io)?.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(UnreadableFile::Exposed(mode));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).map_err(UnreadableFile::Io)?;
    Ok(text::decode(&bytes).map_err(UnreadableFile::Text)?.into_owned())
}

impl UnreadableFile {
    fn into_failure(self, path: &Path) -> Failure {
        match self {
            Self::Io(error) => Failure::file("read", path, &error),
            Self::Text(error) => Failure::usage(format!("{} cannot be read: {error}.", path.display()), Next::Help),
            Self::Exposed(mode) => {
                let message =
                    format!("{} contains secrets and is accessible to other users: its mode is {mode:04o}.", path.display());
                Failure::new(Exit::Failed, message, format!("chmod 600 {}", quoted_path(path)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn some() -> ConfigFile {
        let context = Context {
            urls: vec!["https://a:4285".into()],
            ca_file: Some("/etc/bursar/ca.crt".into()),
            token: Some(Secret::new("bearer")),
            allow_cleartext_token: true,
        };
        ConfigFile { current: Some("demo".into()), output: None, contexts: [("demo".into(), context)].into() }
    }

    #[test]
    fn context_file_is_readable_only_by_its_owner() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep").join("config.toml");
        some().save(&path).unwrap();
        assert_eq!(ConfigFile::load(&path).unwrap(), some());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn user_of_a_session_is_forgotten_with_its_context() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        let mut file = some();
        let session = Secret::new("bearer");
        save_session_user(&path, &session, "ada").unwrap();
        file.save_and_clean_up(&path).unwrap();
        assert_eq!(session_user(&path, &session).as_deref(), Some("ada"));
        assert_eq!(session_user(&path, &Secret::new("another")), None);
        file.contexts.clear();
        file.save_and_clean_up(&path).unwrap();
        assert_eq!(session_user(&path, &session), None);
    }

    #[test]
    fn file_accessible_to_other_users_is_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        some().save(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let failure = ConfigFile::load(&path).unwrap_err();
        assert!(failure.to_string().ends_with("accessible to other users: its mode is 0640."), "{failure}");
        assert_eq!(failure.next, format!("chmod 600 {}", path.display()).into());
        assert!(read_secret(&path).is_err());
    }

    #[test]
    fn missing_file_is_empty_and_unknown_fields_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        assert_eq!(ConfigFile::load(&path).unwrap(), ConfigFile::default());
        let mut file = fs::OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&path).unwrap();
        file.write_all(b"current = 'a'\n  colour = 'red'").unwrap();
        let message = ConfigFile::load(&path).unwrap_err().to_string();
        assert!(message.contains("config.toml, line 2, column 3") && message.contains("unknown field"), "{message}");
        fs::write(&path, "current = 'a'\noutput = 'json\n").unwrap();
        let message = ConfigFile::load(&path).unwrap_err().to_string();
        assert!(message.contains("config.toml, line 2, column "), "{message}");
    }

    fn private_file(contents: &[u8]) -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        fs::write(&path, contents).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        (folder, path)
    }

    fn utf_16(text: &str) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn files_saved_by_windows_editors_are_read() {
        for contents in [b"\xef\xbb\xbfbur\r\nsar_x\r\n".to_vec(), utf_16("bursar_x\r\n"), b" bursar _x".to_vec()] {
            assert_eq!(read_secret(&private_file(&contents).1).unwrap().expose(), "bursar_x");
        }
        let credentials = r#"{"url": "http://a:1", "urls": ["http://a:1"], "token": "bursar_x"}"#;
        let config = toml::to_string(&some()).unwrap();
        let encodings: [fn(&str) -> Vec<u8>; 2] = [|text| format!("\u{feff}{text}").into_bytes(), utf_16];
        for encode in encodings {
            assert_eq!(read_credentials(&private_file(&encode(credentials)).1).unwrap().token.expose(), "bursar_x");
            assert_eq!(ConfigFile::load(&private_file(&encode(&config)).1).unwrap(), some());
        }
    }

    #[test]
    fn failures_do_not_reveal_secrets() {
        let refused = |failure: Failure| {
            let next = format!("{:?}", failure.next);
            let message = failure.to_string();
            assert!(!message.contains("hunter2") && !next.contains("cat "), "{message} {next}");
            message
        };
        let (_folder, path) = private_file(b"[contexts.a]\nurls = []\ntoken = \"hunter2\n");
        let message = refused(ConfigFile::load(&path).unwrap_err());
        assert!(message.contains(&format!("{}, line 3, column ", path.display())), "{message}");
        refused(read_secret(&private_file("hunter2\u{e4}".as_bytes()).1).unwrap_err());
        refused(read_secret(&private_file(b"hunter2\xe4").1).unwrap_err());
        refused(read_secret(&private_file(b"\n").1).unwrap_err());
        refused(read_credentials(&private_file(b"{\"token\": hunter2}").1).unwrap_err());
    }
}
