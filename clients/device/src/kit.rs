//! The kit: the files with which a device backs up on a schedule, with restic alone.
//!
//! The scripts are the same for all devices. What users have typed is only in files that the scripts read as text, so no name or
//! path can become code. The units contain a name of letters, digits and hyphens.

use std::{fmt::Write, io, str::FromStr};

use bursar_domain::Hash;
use bursar_wire::repositories::{CredentialAccess, IssuedCredential};

/// The file with the credential in the form that systemd and Docker read.
pub const ENVIRONMENT_FILE: &str = "bursar.env";
/// The default of [`Kit::time_limit_seconds`]. A backup that hangs ends before the next day's begins.
pub const TIME_LIMIT_SECONDS: u32 = 23 * 3_600;
/// How much longer than the time limit systemd lets the script run.
const STOP_SECONDS: u32 = 600;
const NAME_CHARACTERS_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 4_096;

const EXCLUDES: &str = "# Files that the backup leaves out, one pattern on each line, for example *.iso or /home/*/Downloads.\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    Hourly,
    Daily,
    Weekly,
    /// Scripts without a timer, for a restore or another scheduler.
    Manual,
}

impl Schedule {
    pub const ALL: [Self; 4] = [Self::Hourly, Self::Daily, Self::Weekly, Self::Manual];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Hourly => "hourly",
            Self::Daily => "daily",
            Self::Weekly => "weekly",
            Self::Manual => "manual",
        }
    }
}

impl FromStr for Schedule {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|schedule| schedule.as_str().eq_ignore_ascii_case(text.trim()));
        found.ok_or("must be hourly, daily, weekly or manual")
    }
}

/// For how many days, weeks, months and years the device keeps one backup each. With zeros, it keeps all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    daily: u16,
    weekly: u16,
    monthly: u16,
    yearly: u16,
}

impl Retention {
    pub const ALL: Self = Self { daily: 0, weekly: 0, monthly: 0, yearly: 0 };
    pub const DEFAULT: &str = "14d,8w,12m";
}

/// Reads `14d,8w,12m,3y`, any part of it, or `all`.
impl FromStr for Retention {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "must be days, weeks, months or years, such as 14d,8w,12m,3y, or `all`";
        let text = text.trim().to_ascii_lowercase();
        let mut retention = Self::ALL;
        for part in text.split(',').map(str::trim).filter(|_| text != "all") {
            let period = match part.chars().last() {
                Some('d') => &mut retention.daily,
                Some('w') => &mut retention.weekly,
                Some('m') => &mut retention.monthly,
                Some('y') => &mut retention.yearly,
                _ => return Err(EXPECTED),
            };
            let count = part[..part.len() - 1].trim_end().parse().ok().filter(|count| *count > 0 && *period == 0);
            *period = count.ok_or(EXPECTED)?;
        }
        Ok(retention)
    }
}

/// Checks a path on the device, which may run another system than this machine.
pub fn parse_path(text: &str) -> Result<String, &'static str> {
    let has_drive = matches!(text.as_bytes(), [letter, b':', b'\\' | b'/', ..] if letter.is_ascii_alphabetic());
    if !(text.starts_with('/') || text.starts_with(r"\\") || has_drive) {
        return Err(r"must be an absolute path on the device, such as /home or C:\Users");
    }
    if text.contains(char::is_control) || text.len() > PATH_BYTES_MAX {
        return Err("must have at most 4,096 bytes, and no line breaks or other control characters");
    }
    Ok(text.to_owned())
}

/// What the operator has chosen for a device.
#[derive(Clone, Debug)]
pub struct Kit {
    schedule: Schedule,
    paths: Vec<String>,
    retention: Retention,
    time_limit_seconds: u32,
}

/// A file of a device. All are private.
pub struct KitFile {
    pub name: String,
    pub contents: String,
    pub is_executable: bool,
}

impl KitFile {
    fn new(name: impl Into<String>, contents: impl Into<String>) -> Self {
        Self { name: name.into(), contents: contents.into(), is_executable: false }
    }
}

impl Kit {
    /// `paths` come from [`parse_path`]. Without `retention`, the default applies if the credential can delete.
    ///
    /// # Errors
    /// A sentence, if the choices contradict each other.
    pub fn new(
        schedule: Schedule,
        paths: Vec<String>,
        retention: Option<Retention>,
        time_limit_seconds: u32,
        access: CredentialAccess,
    ) -> Result<Self, &'static str> {
        if schedule != Schedule::Manual && access == CredentialAccess::Restore {
            return Err("A credential that only restores cannot back up. Choose the schedule `manual`.");
        }
        if schedule != Schedule::Manual && paths.is_empty() {
            return Err("A schedule needs at least one path to back up.");
        }
        let retention = match retention {
            Some(retention) if retention != Retention::ALL && access != CredentialAccess::Backup => {
                return Err("Only a credential with the access `backup` can remove old backups.");
            }
            Some(retention) => retention,
            None if access == CredentialAccess::Backup => Retention::DEFAULT.parse().expect("the default is valid"),
            None => Retention::ALL,
        };
        Ok(Self { schedule, paths, retention, time_limit_seconds })
    }

    /// The commands that the operator runs on the device. `directory` is a word for the shell.
    pub fn commands(&self, directory: &str) -> Vec<String> {
        let is_for_windows = self.paths.first().is_some_and(|path| !path.starts_with('/'));
        let script = match is_for_windows {
            true => format!(r"powershell -ExecutionPolicy Bypass -File {directory}\backup.ps1"),
            false => format!("sh {directory}/backup.sh"),
        };
        match self.schedule {
            Schedule::Manual if self.paths.is_empty() => {
                vec![format!("{script} snapshots"), format!("{script} restore DIRECTORY")]
            }
            Schedule::Manual => vec![format!("{script} init"), script],
            _ if is_for_windows => vec![format!("{script} install")],
            _ => vec![format!("sudo {script} install")],
        }
    }

    /// What the operator must know besides the commands.
    pub fn note(&self) -> Option<&'static str> {
        (self.schedule == Schedule::Weekly).then_some(
            "By default, a backup is overdue after 3 days. Allow more for this device's group, with `bursar device-group backup-policy \
             GROUP --warn-after 8d --critical-after 15d`.",
        )
    }

    /// The files beside those of [`credential_files`].
    pub fn files(&self, issued: &IssuedCredential) -> Vec<KitFile> {
        let name = name_of(issued);
        let mut files = vec![
            KitFile { is_executable: true, ..KitFile::new("backup.sh", include_str!("kit/backup.sh")) },
            KitFile::new("backup.ps1", include_str!("kit/backup.ps1")),
            KitFile::new("settings.txt", self.settings(&name)),
            KitFile::new("paths.txt", self.paths.iter().flat_map(|path| [path, "\n"]).collect::<String>()),
            KitFile::new("excludes.txt", EXCLUDES),
        ];
        if self.schedule != Schedule::Manual {
            files.extend(self.units(&name));
        }
        files
    }

    /// All files of the device as a tar archive with one directory, which has the name that [`name_of`] returns.
    pub fn archive(&self, issued: &IssuedCredential, modified_seconds: u64) -> Vec<u8> {
        let write = || -> io::Result<Vec<u8>> {
            let mut archive = tar::Builder::new(Vec::new());
            for file in credential_files(issued).into_iter().chain(self.files(issued)) {
                let mut header = tar::Header::new_ustar();
                header.set_size(file.contents.len() as u64);
                header.set_mode(if file.is_executable { 0o700 } else { 0o600 });
                header.set_uid(0);
                header.set_gid(0);
                header.set_mtime(modified_seconds);
                archive.append_data(&mut header, format!("{}/{}", name_of(issued), file.name), file.contents.as_bytes())?;
            }
            archive.into_inner()
        };
        write().expect("the names are short, and memory has no errors")
    }

    fn settings(&self, name: &str) -> String {
        let Retention { daily, weekly, monthly, yearly } = self.retention;
        format!(
            "# Read by backup.sh and backup.ps1.\n\
             name = {name}\n\
             schedule = {}\n\
             time-limit-seconds = {}\n\
             # Keeps one backup for each day, week, month and year, up to these counts, and all of the last two days. Four zeros keep all.\n\
             keep-daily = {daily}\nkeep-weekly = {weekly}\nkeep-monthly = {monthly}\nkeep-yearly = {yearly}\n",
            self.schedule.as_str(),
            self.time_limit_seconds
        )
    }

    fn units(&self, name: &str) -> [KitFile; 3] {
        // launchd has no random delay, so the name selects the minute.
        let minute = Hash::of(name.as_bytes()).0[0] % 60;
        let calendar: &[(&str, u8)] = match self.schedule {
            Schedule::Hourly | Schedule::Manual => &[("Minute", minute)],
            Schedule::Daily => &[("Hour", 0), ("Minute", minute)],
            Schedule::Weekly => &[("Weekday", 1), ("Hour", 0), ("Minute", minute)],
        };
        let mut entries = String::new();
        for (key, value) in calendar {
            write!(entries, "<key>{key}</key><integer>{value}</integer>").expect("a string has no errors");
        }
        let fill = |extension: &str, template: &str| {
            let contents = template
                .replace("@NAME@", name)
                .replace("@SCHEDULE@", self.schedule.as_str())
                .replace("@DELAY@", if self.schedule == Schedule::Hourly { "10min" } else { "1h" })
                .replace("@TIMEOUT@", &self.time_limit_seconds.saturating_add(STOP_SECONDS).to_string())
                .replace("@CALENDAR@", &entries);
            KitFile::new(format!("bursar-backup-{name}.{extension}"), contents)
        };
        [
            fill("service", include_str!("kit/backup.service")),
            fill("timer", include_str!("kit/backup.timer")),
            fill("plist", include_str!("kit/backup.plist")),
        ]
    }
}

/// The files of a credential that contain no path: `ca.crt` and [`ENVIRONMENT_FILE`].
pub fn credential_files(issued: &IssuedCredential) -> [KitFile; 2] {
    let environment = format!(
        "# For EnvironmentFile= of systemd and --env-file of Docker. Keep it secret. restic also needs --cacert with ca.crt.\n\
         RESTIC_REPOSITORY={}\n",
        issued.repository_url.expose()
    );
    [KitFile::new("ca.crt", &issued.ca_certificates), KitFile::new(ENVIRONMENT_FILE, environment)]
}

/// The name of the installation on the device. A later credential of the same archive replaces it, and keeps its password.
pub fn name_of(issued: &IssuedCredential) -> String {
    let device = issued.archive.device_name.as_deref().unwrap_or_default().to_ascii_lowercase();
    let words: Vec<_> =
        device.split(|character: char| !character.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let words: String = words.join("-").chars().take(NAME_CHARACTERS_MAX).collect();
    let archive: String = issued.archive.guid.chars().filter(char::is_ascii_hexdigit).take(8).collect();
    format!("{}-{archive}", if words.is_empty() { "device" } else { words.trim_end_matches('-') })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_is_read_as_people_type_it() {
        assert_eq!(" 3Y, 7 d\r\n".parse(), Ok(Retention { daily: 7, weekly: 0, monthly: 0, yearly: 3 }));
        assert_eq!("All".parse(), Ok(Retention::ALL));
        for wrong in ["", "7", "0d", "7d,7d", "7h", "7d,", "-1d", "7ä", "all,7d"] {
            assert!(wrong.parse::<Retention>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn path_must_be_absolute_and_on_one_line() {
        for path in ["/", "/home/it's $(here)", r"C:\Users", "d:/data", r"\\server\share"] {
            assert_eq!(parse_path(path).as_deref(), Ok(path));
        }
        for wrong in ["", "home", "~/Documents", "C:", "/home\n/etc"] {
            assert!(parse_path(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn credential_must_allow_what_the_kit_does() {
        let kit = |schedule, retention: Option<&str>, access| {
            let retention = retention.map(|text| text.parse().expect("a retention"));
            Kit::new(schedule, vec!["/home".into()], retention, TIME_LIMIT_SECONDS, access).map(|kit| kit.retention)
        };
        assert_eq!(kit(Schedule::Daily, None, CredentialAccess::Append), Ok(Retention::ALL));
        assert_eq!(kit(Schedule::Daily, None, CredentialAccess::Backup).map(|retention| retention.daily), Ok(14));
        assert!(kit(Schedule::Daily, Some("7d"), CredentialAccess::Append).is_err());
        assert!(kit(Schedule::Daily, None, CredentialAccess::Restore).is_err());
        assert!(kit(Schedule::Manual, None, CredentialAccess::Restore).is_ok());
    }
}
