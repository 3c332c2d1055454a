//! Checks when the certificate of a machine and its certificate authority expire.

use std::path::Path;

use bursar_domain::{Timestamp, cluster::certificates::Urgency};
use bursar_net::{AuthorityFacts, CertificateFacts, CertificatePaths, HostCertificate, Member, Role, text::decode_lossy};

use super::report::{Finding, Report};
use crate::{World, authority::CA_FILE};

const FILE_BYTES_MAX: usize = 64 * 1024;

/// Reads the files without a lock: they are replaced atomically. Other checks report those that are missing or damaged.
pub fn examine(world: &World, directory: &Path, certificate_file: &str, report: &mut Report) {
    let now = Timestamp(world.clock.now_unix_ms());
    let read = |file: &str| {
        let bytes = world.files.read(&directory.join(file), FILE_BYTES_MAX).unwrap_or_default();
        decode_lossy(&bytes).into_owned()
    };
    let Ok(facts) = CertificateFacts::from_pem(&read(certificate_file)) else { return };
    let expires_at = Timestamp(u64::try_from(facts.not_after_unix_s).unwrap_or_default() * 1_000);
    report.add(machine(facts.identity.member, expires_at, now));
    if let Ok(facts) = AuthorityFacts::from_pem(&read(CA_FILE)) {
        let remedy = "Replace it with `bursar cluster certificates rotate-ca`";
        report.add(finding("CA expiry", Timestamp(facts.not_after_unix_s * 1_000), now, remedy));
    }
}

/// Checks the operator's own certificate, which is named in a table of the settings.
pub fn examine_own(world: &World, check: &'static str, table: &str, paths: &CertificatePaths, report: &mut Report) {
    let (path, now) = (&paths.certificate_file, Timestamp(world.clock.now_unix_ms()));
    let chain = world.files.read_text(path, FILE_BYTES_MAX).ok();
    report.add(match chain.and_then(|chain| HostCertificate::not_after_unix_s(&chain)) {
        Some(end) => {
            finding(check, Timestamp(u64::try_from(end).unwrap_or_default() * 1_000), now, &format!("Renew {}", path.display()))
        }
        None => Finding::failed(check, format!("cannot read a certificate in {}. Check [{table}]", path.display())),
    });
}

fn machine(member: Member, expires_at: Timestamp, now: Timestamp) -> Finding {
    let remedy = match member.role {
        Role::Authority => "Start the node: it renews its certificate by itself. If it is running, read its log".to_owned(),
        Role::Server => format!("Run `bursar cluster certificates renew --server {}`, and start the server", member.id),
    };
    finding("certificate expiry", expires_at, now, &remedy)
}

fn finding(check: &'static str, expires_at: Timestamp, now: Timestamp, remedy: &str) -> Finding {
    if expires_at <= now {
        Finding::failed(check, format!("expired at {expires_at}. {remedy}"))
    } else if Urgency::of(expires_at, now).is_some() {
        Finding::warning(check, format!("expires at {expires_at}. {remedy}"))
    } else {
        Finding::passed(check, format!("valid until {expires_at}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_is_a_warning_for_its_last_30_days() {
        let day = |number: u64| Timestamp(number * 24 * 3_600_000);
        let on = |today| machine(Member::server(7), day(100), day(today));
        assert!(on(69).has_passed() && !on(69).is_warning());
        assert!(on(70).has_passed() && on(70).is_warning());
        assert!(!on(100).has_passed() && on(100).detail().contains("renew --server 7`"));
    }
}
