//! `no-secret-leak`: secrets occur only in the files that may contain them: not in log lines, in other files or stores on any
//! disk, or in API responses, except those that issue a secret.

use std::path::Path;

use super::{InvariantViolation, broken};
use crate::checks::secrets::{Found, Secrets};
use crate::machine::disk::Disks;

const NAME: &str = "no-secret-leak";

/// Checks the API responses so far.
pub(super) fn check_new(secrets: &Secrets) -> Result<(), InvariantViolation> {
    secrets.first_response_leak().map_or(Ok(()), |leak| Err(broken(NAME, leak)))
}

/// Searches all log lines and all disks.
pub(super) fn check_final<'d>(
    secrets: &Secrets,
    log_lines: &[String],
    machines: impl Iterator<Item = (&'d str, &'d Disks)>,
) -> Result<(), InvariantViolation> {
    for line in log_lines {
        if let Some(leak) = secrets.leak_in(line.as_bytes()) {
            return Err(broken(NAME, format!("a log line contains {leak}: {line}")));
        }
    }
    let (mut allowed, mut leaked, mut missing) = (0, Vec::new(), Vec::new());
    for (machine, disks) in machines {
        disks.visit(&mut |path: &Path, contents: &[u8]| {
            for found in secrets.found_at(path, contents) {
                match found {
                    Found::Allowed => allowed += 1,
                    Found::Leaked(secret) => leaked.push(format!("{machine} stores {secret} in {}", path.display())),
                }
            }
            if let Some(secret) = secrets.missing_at(path, contents) {
                missing.push(format!(
                    "cannot find {secret} on {machine} in {}, where it is expected: the search does not work",
                    path.display()
                ));
            }
        });
    }
    // If expected secrets are not found, the search would not find leaks either.
    match leaked.first().or(missing.first()) {
        Some(leak) => Err(broken(NAME, leak)),
        None if allowed == 0 => Err(broken(NAME, "no secret was found, not even in its own file: the search does not work")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use bursar_net::Files;
    use bursar_storage::engine::{Batch, Engines, Profile, Space};

    use super::*;
    use crate::runtime::random::RandomStreams;
    use crate::trace::Trace;

    const TOKEN: &str = "bursar_Zm9vYmFyYmF6cXV4Zm9vYmFyYmF6cXV4";

    /// The disks of a machine that stores the token.
    fn disks() -> Disks {
        let disks = Disks::new("a1", 1 << 20, RandomStreams::of_seed(7).stream("disk"), Trace::begin(None), || {});
        disks.files(1).create_directory(Path::new("/var")).unwrap();
        disks.files(1).write_atomic(Path::new("/var/token"), TOKEN.as_bytes()).unwrap();
        disks
    }

    fn secrets() -> Secrets {
        let secrets = Secrets::default();
        secrets.text("the token", TOKEN, &["/var/token".into()]);
        secrets
    }

    fn detail(secrets: &Secrets, log_lines: &[String], disks: &Disks) -> Option<String> {
        check_final(secrets, log_lines, [("a1", disks)].into_iter()).err().map(|broken| broken.detail)
    }

    #[test]
    fn leaks_in_logs_and_files_are_found() {
        let (secrets, disks) = (secrets(), disks());
        assert_eq!(detail(&secrets, &["log a1 ready".into()], &disks), None);

        let line = format!("log a1 the token is {TOKEN}");
        let leak = detail(&secrets, &[line], &disks).unwrap();
        assert!(leak.starts_with("a log line contains the token: log a1"), "{leak}");

        disks.files(1).write_atomic(Path::new("/var/copy"), format!("token = {TOKEN:?}").as_bytes()).unwrap();
        assert_eq!(detail(&secrets, &[], &disks).as_deref(), Some("a1 stores the token in /var/copy"));
    }

    #[test]
    fn leaks_in_stores_and_on_mounted_disks_are_found() {
        let (secrets, disks) = (secrets(), disks());
        let engine = disks.engines().create(Path::new("/ledger"), Profile::Ledger).unwrap();
        let mut batch = Batch::default();
        batch.put(Space::Journal, vec![1], TOKEN.as_bytes());
        engine.write(&batch).unwrap();
        assert_eq!(detail(&secrets, &[], &disks).as_deref(), Some("a1 stores the token in /ledger/journal"));
        disks.erase_stores(Path::new("/ledger"));
        assert_eq!(detail(&secrets, &[], &disks), None);

        disks.mount(Path::new("/srv/disk"), 1 << 20);
        disks.files(1).write_atomic(Path::new("/srv/disk/archive"), TOKEN.as_bytes()).unwrap();
        assert_eq!(detail(&secrets, &[], &disks).as_deref(), Some("a1 stores the token in /srv/disk/archive"));
    }

    #[test]
    fn search_fails_if_expected_secrets_are_not_found() {
        let (secrets, disks) = (secrets(), disks());
        disks.files(1).remove(Path::new("/var/token")).unwrap();
        let leak = detail(&secrets, &[], &disks).unwrap();
        assert!(leak.starts_with("no secret was found"), "{leak}");

        disks.files(1).write_atomic(Path::new("/var/token"), b"another one").unwrap();
        let leak = detail(&secrets, &[], &disks).unwrap();
        assert!(leak.starts_with("cannot find the token on a1 in /var/token"), "{leak}");
    }

    #[test]
    fn leak_in_the_key_of_a_store_is_found() {
        let (secrets, disks) = (secrets(), disks());
        let engine = disks.engines().create(Path::new("/ledger"), Profile::Ledger).unwrap();
        let mut batch = Batch::default();
        batch.put(Space::Journal, TOKEN.as_bytes().to_vec(), "value");
        engine.write(&batch).unwrap();
        assert_eq!(detail(&secrets, &[], &disks).as_deref(), Some("a1 stores the token in /ledger/journal"));
    }

    #[test]
    fn leak_in_a_response_is_reported() {
        let secrets = secrets();
        assert_eq!(check_new(&secrets), Ok(()));
        secrets.check_for_leaks("a list", TOKEN.as_bytes());
        assert_eq!(check_new(&secrets).unwrap_err().detail, "a list shows the token");
    }
}
