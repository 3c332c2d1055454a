//! Settings files in TOML, edited by operators.

use std::{error::Error, path::Path};

use serde::{Serialize, de::DeserializeOwned};

use super::{FileError, Files};
use crate::text::{TomlError, parse_toml_without};

/// The settings file in a data directory.
pub const SETTINGS_FILE: &str = "bursar.toml";
const BYTES_MAX: usize = 64 * 1024;

/// Settings stored in [`SETTINGS_FILE`]. Implementations should deny unknown fields.
pub trait CheckedSettings: Serialize + DeserializeOwned {
    /// Why values are invalid or contradictory, with a remedy.
    type Fault: Error + 'static;

    /// Tables of the file that other types describe, see [`read_partial_settings`].
    const OTHER_TABLES: &'static [&'static str] = &[];

    /// Checks for invalid or contradictory values.
    fn check(&self) -> Result<(), Self::Fault>;
}

#[derive(Debug, thiserror::Error)]
pub enum SettingsError<F: Error + 'static> {
    #[error(transparent)]
    File(#[from] FileError),
    /// The file is not valid TOML or has invalid fields.
    #[error("{file}, {source}; correct it or restore the file from a backup")]
    Malformed { file: String, source: TomlError },
    /// Values are invalid or contradictory.
    #[error("{file}: {source}")]
    Unusable { file: String, source: F },
}

/// Reads and checks the settings of a data directory.
pub fn read_settings<S: CheckedSettings>(files: &dyn Files, directory: &Path) -> Result<S, SettingsError<S::Fault>> {
    let settings: S = read(files, directory, S::OTHER_TABLES)?;
    settings.check().map_err(|source| SettingsError::Unusable { file: file_name(directory), source })?;
    Ok(settings)
}

/// Reads a part of the settings of a data directory. `T` must ignore the fields of the other parts.
pub fn read_partial_settings<T, F>(files: &dyn Files, directory: &Path) -> Result<T, SettingsError<F>>
where
    T: DeserializeOwned,
    F: Error + 'static,
{
    read(files, directory, &[])
}

fn read<T, F>(files: &dyn Files, directory: &Path, ignored: &[&str]) -> Result<T, SettingsError<F>>
where
    T: DeserializeOwned,
    F: Error + 'static,
{
    let text = files.read_text(&directory.join(SETTINGS_FILE), BYTES_MAX)?;
    parse_toml_without(&text, ignored).map_err(|source| SettingsError::Malformed { file: file_name(directory), source })
}

/// The path of the settings file, for messages.
fn file_name(directory: &Path) -> String {
    directory.join(SETTINGS_FILE).display().to_string()
}

pub fn write_settings(files: &dyn Files, directory: &Path, settings: &impl CheckedSettings) -> Result<(), FileError> {
    files.write_atomic(&directory.join(SETTINGS_FILE), settings_to_toml(settings).as_bytes())
}

pub fn settings_to_toml(settings: &impl CheckedSettings) -> String {
    toml::to_string_pretty(settings).expect("settings can be written as TOML")
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;
    use crate::DiskFiles;

    #[derive(Debug, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Settings {
        name: String,
    }

    impl CheckedSettings for Settings {
        type Fault = std::fmt::Error;

        const OTHER_TABLES: &'static [&'static str] = &["other"];

        fn check(&self) -> Result<(), Self::Fault> {
            Ok(())
        }
    }

    fn read(contents: &[u8]) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(SETTINGS_FILE), contents).unwrap();
        let read = read_settings::<Settings>(&DiskFiles, folder.path());
        read.map(|settings| settings.name).map_err(|error| error.to_string().replace(&folder.path().display().to_string(), ""))
    }

    #[test]
    fn settings_saved_by_windows_editors_are_read() {
        let text = "# Zürich\r\nname = \"store\"\r\n";
        let utf_16: Vec<u8> = [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for contents in [text.as_bytes(), format!("\u{feff}{text}").as_bytes(), &utf_16] {
            assert_eq!(read(contents).as_deref(), Ok("store"));
        }
    }

    #[test]
    fn parts_of_a_file_are_read_separately() {
        #[derive(Deserialize)]
        struct Part {
            other: std::collections::BTreeMap<String, u32>,
        }

        let text = "name = \"store\"\n[other]\nnumber = 7\n";
        assert_eq!(read(text.as_bytes()).as_deref(), Ok("store"));
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(SETTINGS_FILE), text).unwrap();
        let part: Part = read_partial_settings::<_, std::fmt::Error>(&DiskFiles, folder.path()).unwrap();
        assert_eq!(part.other["number"], 7);
    }

    #[test]
    fn syntax_error_names_file_line_and_column() {
        let refused = read(b"# comment\nname = store\n").unwrap_err();
        assert!(refused.starts_with("/bursar.toml, line 2, column 8: "), "{refused}");
        let refused = read(b"nam = \"store\"\n").unwrap_err();
        assert!(refused.starts_with("/bursar.toml, line 1, column 1: unknown field `nam`"), "{refused}");
        let refused = read(b"[other]\nnumber = 7\n[another]\n").unwrap_err();
        assert!(refused.starts_with("/bursar.toml, line 3, column ") && refused.contains("unknown field `another`"), "{refused}");
        let refused = read(b"name = \"Z\xfcrich\"\n").unwrap_err();
        assert_eq!(refused, "/bursar.toml cannot be read: invalid UTF-8 at line 1, column 10: save it as UTF-8");
    }
}
