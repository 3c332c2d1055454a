//! `certificates-valid`: after recovery, each machine has a valid certificate from the current certificate authority (CA), and
//! trusts no other CA. The ledger knows these certificates, and the former CA is retired.
//! `former-ca-kept`: it is not retired while any machine has a certificate from it on its disk.

use bursar_domain::cluster::Cluster;
use bursar_domain::cluster::certificates::Certificate;
use bursar_domain::upgrade::Machine;
use bursar_domain::{AuthorityNodeId, State, Timestamp};
use bursar_net::{Credentials, Fingerprint};

use super::{InvariantViolation, broken};
use crate::system::fleet::Fleet;

const NAME: &str = "certificates-valid";

#[derive(Debug, Default)]
pub(super) struct RetiredCas {
    /// The number of the CA that was last found to be the only one.
    checked: u32,
}

impl RetiredCas {
    pub(super) fn check_new(&mut self, state: &State, fleet: &Fleet) -> Result<(), InvariantViolation> {
        let Some(cluster) = state.cluster().filter(|cluster| cluster.certificates.overlap_since.is_none()) else { return Ok(()) };
        let ca = cluster.certificates.ca();
        if std::mem::replace(&mut self.checked, ca) == ca || ca == 1 {
            return Ok(());
        }
        let nodes = fleet.authority_nodes.iter().filter(|node| !node.has_lost_data()).map(|node| AuthorityNodeId(node.id()));
        let nodes = nodes.filter(|id| state.authority_nodes().get(*id).is_some_and(|row| row.intent.is_present()));
        let servers = state.servers().iter().filter(|row| row.is_present()).map(|row| Machine::Server(row.id));
        match nodes.map(Machine::AuthorityNode).chain(servers).find(|machine| has_former_ca(state, fleet, *machine)) {
            Some(machine) => {
                Err(broken("former-ca-kept", format!("only CA {ca} is trusted, but {machine} has a former certificate")))
            }
            None => Ok(()),
        }
    }
}

/// Reports whether the certificate on the disk of a machine is from another CA than the current one, if it can be read just now.
pub(super) fn has_former_ca(state: &State, fleet: &Fleet, machine: Machine) -> bool {
    let current = state.cluster().and_then(|cluster| Fingerprint::from_pem(&cluster.ca_certificate).ok());
    fleet.stored_credentials(machine).is_ok_and(|stored| Some(stored.authority_fingerprint()) != current)
}

/// Checks a fleet without faults. `now` is the correct time.
pub(super) fn check_final(state: &State, fleet: &Fleet, now: Timestamp) -> Result<(), InvariantViolation> {
    let cluster = state.cluster().expect("the cluster is founded first");
    // In two passes, so that the machine that delays a rotation is reported before those that still trust the former CA.
    let mut trusted = Vec::new();
    for (machine, recorded) in Certificate::all(state) {
        let stored = fleet.stored_credentials(machine);
        let stored = stored.map_err(|error| broken(NAME, format!("cannot read the certificate of {machine}: {error}")))?;
        check(cluster, &stored, recorded, now)
            .map_err(|reason| broken(NAME, format!("the certificate of {machine} {reason}")))?;
        trusted.push((machine, stored.trusted().len()));
    }
    if let Some(since) = cluster.certificates.overlap_since {
        return Err(broken(NAME, format!("the former CA is not retired, although the rotation of {since} is complete")));
    }
    if let Some((machine, count)) = trusted.into_iter().find(|(_, count)| *count != 1) {
        return Err(broken(NAME, format!("{machine} trusts {count} CAs, although the former CA is retired")));
    }
    match cluster.certificates.expiring.machines {
        Some(urgency) => Err(broken(NAME, format!("all certificates are current, but the ledger has the expiry {urgency:?}"))),
        None => Ok(()),
    }
}

/// Returns what is wrong with the certificate of a machine.
fn check(cluster: &Cluster, stored: &Credentials, recorded: Certificate, now: Timestamp) -> Result<(), String> {
    let timestamp = |unix_s: i64| Timestamp(u64::try_from(unix_s).unwrap_or_default() * 1_000);
    let (from, until) = (timestamp(stored.facts().not_before_unix_s), timestamp(stored.facts().not_after_unix_s));
    if !(from..until).contains(&now) {
        return Err(format!("is valid from {from} until {until}, but the time is {now}"));
    }
    stored.verify().map_err(|error| format!("is invalid: {error}"))?;
    let current = Fingerprint::from_pem(&cluster.ca_certificate).expect("the ledger has a valid CA certificate");
    let ca = cluster.certificates.ca();
    if stored.authority_fingerprint() != current || !stored.trusted().contains(&current) {
        return Err(format!("is not from the current CA {ca}, or that CA is not trusted"));
    }
    if !recorded.matches(ca, until) {
        return Err(format!("is from CA {ca} and valid until {until}, but the ledger has {recorded:?}"));
    }
    Ok(())
}
