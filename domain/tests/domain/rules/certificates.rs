//! Reports and renewals of certificates, their alerts, and the rotation of the certificate authority.

use bursar_domain::{
    Actor, AlertId, AuthorityNodeId, Command, Effect, Event, Level, ObjectRef, Rejection, ServerId, Timestamp,
    alert::{Extent, Kind, Raised, Reason, Severity},
    cluster::{
        self,
        certificates::{CA_LIFETIME_MS, Expiring, LIFETIME_MS, Urgency},
    },
    upgrade::Machine,
};

use super::{
    fleet::{FIRST, added, explained, raised, resolved, servers},
    notation::*,
};

const CLUSTER: ObjectRef = ObjectRef::Cluster;
const LEADER: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const NODE: Machine = Machine::AuthorityNode(AuthorityNodeId(1));
const SERVER: Machine = Machine::Server(FIRST);
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
const EXPIRY: Timestamp = START.plus_ms(LIFETIME_MS);
const CA_EXPIRY: Timestamp = START.plus_ms(CA_LIFETIME_MS);

fn a_fleet() -> Given {
    servers(1).at_level(Level::FIFTH)
}

fn report(machine: Machine, ca: u32, expires_at: Timestamp) -> Command {
    cluster::Command::ReportCertificate { machine, ca, expires_at }.into()
}

fn reported(machine: Machine, ca: u32, expires_at: Timestamp) -> Event {
    cluster::Event::CertificateReported { machine, ca, expires_at }.into()
}

fn check() -> Command {
    cluster::Command::CheckCertificates { ca_expires_at: CA_EXPIRY }.into()
}

fn checked_as(machines: Option<Urgency>) -> Event {
    cluster::Event::CertificatesChecked { ca_expires_at: CA_EXPIRY, expiring: Expiring { machines, ..Expiring::default() } }
        .into()
}

fn expiring(kind: Kind, text: &str) -> Event {
    let (alert, severity, text, reason) = (AlertId(1), Severity::Warning, text.to_owned(), Reason::ExpiresSoon);
    raised([Raised { alert, kind, severity, subject: CLUSTER, text, reason, extent: Extent::Whole, inhibited_by: None }])
}

fn rotate(replaces: u32) -> Command {
    let (ca_certificate, cross_certificate) = ("second".into(), "cross".into());
    cluster::Command::RotateCa { replaces, ca_certificate, cross_certificate, sealed_ca_key: vec![3], expires_at: CA_EXPIRY }
        .into()
}

fn rotated() -> Event {
    let (ca_certificate, cross_certificate) = ("second".into(), "cross".into());
    cluster::Event::CaRotated { ca_certificate, cross_certificate, sealed_ca_key: vec![3], expires_at: CA_EXPIRY }.into()
}

fn rotating() -> Given {
    a_fleet().when(ADMINISTRATOR, rotate(1)).with_key("rotate").then([rotated()]).returns(Effect::Changed, CLUSTER)
}

fn retire(leave_behind: &[ServerId]) -> Command {
    cluster::Command::RetireCa { leave_behind: leave_behind.iter().copied().collect() }.into()
}

fn retired(left_behind: &[ServerId]) -> Event {
    cluster::Event::CaRetired { left_behind: left_behind.to_vec() }.into()
}

rules! {
    fn certificates_need_the_fifth_level() {
        a_cluster().at_level(Level::FOURTH).when(LEADER, check()).refused("level_required");
    }

    fn only_an_unexpected_certificate_is_recorded() {
        a_fleet().when(LEADER, report(NODE, 1, EXPIRY.plus_ms(MINUTE_MS))).then([]);
        a_fleet().when(LEADER, report(NODE, 1, EXPIRY.plus_ms(DAY_MS))).then([reported(NODE, 1, EXPIRY.plus_ms(DAY_MS))]);
    }

    fn report_ends_the_request_for_a_renewal() {
        let renew = |machine| Command::from(cluster::Command::RenewCertificates { machine });
        let requested = |machine| Event::from(cluster::Event::CertificateRenewalRequested { machine });
        a_fleet().when(ADMINISTRATOR, renew(Some(Machine::Server(ServerId(9))))).refused("not_found");
        let all = || a_fleet().and([requested(None)]);
        all().when(ADMINISTRATOR, renew(Some(SERVER))).then([]);
        let given = all().when(Actor::Server(FIRST), report(SERVER, 1, EXPIRY)).with_key("report").then([reported(SERVER, 1, EXPIRY)]);
        given.returns(Effect::Changed, CLUSTER).when(ADMINISTRATOR, renew(Some(SERVER))).then([requested(Some(SERVER))]);
    }

    fn alert_fires_30_and_7_days_before_the_expiry() {
        a_fleet().later(LIFETIME_MS - 30 * DAY_MS - 1).when(LEADER, check()).then([]);
        let events = [checked_as(Some(Urgency::Soon)), expiring(Kind::CertificateExpiring, "Certificate of a machine is expiring")];
        let given = a_fleet().later(LIFETIME_MS - 30 * DAY_MS).when(LEADER, check()).with_key("30").then(events);
        let given = given.returns(Effect::Changed, CLUSTER).later(23 * DAY_MS).when(LEADER, check()).with_key("7");
        let given = given.then([checked_as(Some(Urgency::Imminent)), explained(1, Reason::ExpiryImminent)]);
        let renewed = [NODE, SERVER].map(|machine| reported(machine, 1, EXPIRY.plus_ms(LIFETIME_MS)));
        given.returns(Effect::Changed, CLUSTER).and(renewed).when(LEADER, check()).then([checked_as(None), resolved([1])]);
    }

    fn expiring_ca_has_its_own_alert() {
        let (ca_expires_at, expiring_ca) = (START.plus_ms(20 * DAY_MS), Expiring { ca: Some(Urgency::Soon), ..Expiring::default() });
        a_fleet().when(LEADER, cluster::Command::CheckCertificates { ca_expires_at }.into()).then([
            cluster::Event::CertificatesChecked { ca_expires_at, expiring: expiring_ca }.into(),
            expiring(Kind::CaExpiring, "Certificate authority is expiring"),
        ]);
    }

    fn former_ca_is_retired_when_no_machine_needs_it() {
        rotating().when(ADMINISTRATOR, rotate(2)).refused("rotation_active");
        let waiting = || rotating().and([reported(NODE, 2, EXPIRY)]);
        waiting().when(LEADER, check()).then([]);
        let given = waiting().and([reported(SERVER, 2, EXPIRY)]).when(LEADER, check()).with_key("check").then([retired(&[])]);
        // Its cross certificate is from the former one.
        given.returns(Effect::Changed, CLUSTER).when(ADMINISTRATOR, rotate(1)).refused("rotation_active");
    }

    fn machine_added_after_a_rotation_has_the_new_ca() {
        let given = servers(1).and([rotated(), reported(NODE, 2, EXPIRY), reported(SERVER, 2, EXPIRY)]);
        given.and(added(2)).and(admitted(2, 3)).at_level(Level::FIFTH).when(LEADER, check()).then([retired(&[])]);
    }

    fn only_named_servers_are_left_behind() {
        let in_use = |machine: Machine| Rejection::CaInUse { by: [ObjectRef::from(machine)].into_iter().collect() };
        let given = rotating().when(ADMINISTRATOR, retire(&[FIRST])).refused("ca_in_use").because(in_use(NODE));
        let given = given.and([reported(NODE, 2, EXPIRY)]).when(ADMINISTRATOR, retire(&[])).refused("ca_in_use");
        given.because(in_use(SERVER)).when(ADMINISTRATOR, retire(&[FIRST])).then([retired(&[FIRST])]);
    }
}
