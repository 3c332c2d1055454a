//! An operation keeps the files on devices valid, or one critical alert lists the devices until they are back.

use bursar_domain::{
    Actor, ArchiveId, AuthorityNodeId, Cursor, Duty, Epoch, Hash, Level, ObjectRef, Revision, ServerId, StorePointId, Timestamp,
    alert::{self, Alert, Kind, Severity},
    archive::{self, DAY_MS, Report},
    cluster::{self, device_ca, own_certificates::OwnCertificate},
    destination, device,
    device_protection::{AddressFaults, Cause, Grade, Grader},
    invariants,
    mirror::{self, Target},
    repository::{
        self, Access, ClientReport, Credential, DestinationSettings, Holder, Presented, Restriction, Terms, Usage, addresses,
        lockout,
    },
    server, store_point,
    text::Address,
};
use bursar_testing::{ADMINISTRATOR, Fleet};

use super::{
    archives::{when, when_reported},
    fleet::MISSING,
    notation::rules,
};

const FIRST: ArchiveId = ArchiveId(1);
const SECOND: ArchiveId = ArchiveId(2);
const ISSUER: Hash = Hash([7; 32]);

/// `laptop-1` names the first server, and `laptop-2` the second.
fn two_laptops() -> Fleet {
    let mut fleet = Fleet::new(2, 1);
    fleet.add_repository(StorePointId(1));
    fleet.add_repository(StorePointId(2));
    fleet
}

fn firing(fleet: &Fleet, kind: Kind, subject: ObjectRef) -> Option<&Alert> {
    assert_eq!(invariants::violations(fleet.state()), []);
    fleet.state().alerts().find(&(kind, subject)).map(|alert| &**alert).filter(|alert| alert.is_firing())
}

/// The names in the alert.
fn locked_out(fleet: &Fleet) -> &str {
    let Some(alert) = firing(fleet, Kind::DevicesLockedOut, ObjectRef::Cluster) else { return "" };
    assert_eq!(alert.severity, Severity::Critical);
    alert.text.strip_prefix("Devices are locked out: ").expect("the text of the catalogue")
}

fn move_server(fleet: &mut Fleet, server: u64, address: &str) {
    let change = server::Change { primary_address: Some(address.into()), ..server::Change::default() };
    fleet.run(ADMINISTRATOR, server::Command::Edit { server: ServerId(server), change });
}

fn set_address(fleet: &mut Fleet, address: &str) {
    let settings = DestinationSettings { address: Address::of_url(address), ..DestinationSettings::default() };
    fleet.run(ADMINISTRATOR, destination::Command::SetResticSettings { destination: Fleet::DESTINATION, settings });
}

fn add_credential(fleet: &mut Fleet, archive: ArchiveId) -> u32 {
    let row = fleet.archive(archive);
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(row.device), row.home.store_point, Access::Backup));
    fleet.repository(archive).last_credential
}

fn report_own_certificate(fleet: &mut Fleet, host: &str, issuer: Hash, days: u64) {
    let certificate = OwnCertificate::new(&[host.into()], issuer, fleet.now.plus_ms(days * DAY_MS));
    fleet.report(ServerId(1), Report::OwnCertificate(Some(certificate)));
    let ca_expires_at = fleet.state().cluster().expect("a cluster").ca_expires_at();
    fleet.run(Fleet::NODE, cluster::Command::CheckCertificates { ca_expires_at });
}

#[test]
fn one_request_under_a_lost_address_brings_all_back() {
    let mut fleet = two_laptops();
    fleet.add_repository(StorePointId(1));
    let former = fleet.repository(FIRST).files[&1].address.clone();
    move_server(&mut fleet, 1, "moved.example:4288");
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-3");
    assert_eq!(addresses::shared(fleet.state(), Fleet::DESTINATION), std::slice::from_ref(&former));

    fleet.use_credential(FIRST, 1, Presented::Unknown);
    assert_eq!(locked_out(&fleet), "");
    assert_eq!(addresses::shared(fleet.state(), Fleet::DESTINATION), [former]);
}

#[test]
fn server_that_gets_its_address_back_ends_the_alert() {
    let mut fleet = two_laptops();
    let former = fleet.state().servers().get(ServerId(1)).expect("a server").facts.addresses.primary.to_string();
    move_server(&mut fleet, 1, "moved.example:4288");
    move_server(&mut fleet, 1, &former);
    assert_eq!(locked_out(&fleet), "");
    assert_eq!(addresses::shared(fleet.state(), Fleet::DESTINATION), []);
}

#[test]
fn device_is_back_when_it_uses_its_replacement() {
    let mut fleet = two_laptops();
    move_server(&mut fleet, 1, "moved.example:4288");
    let replacement = add_credential(&mut fleet, FIRST);
    assert_eq!(locked_out(&fleet), "laptop-1");
    fleet.use_credential(FIRST, replacement, Presented::Unknown);
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn acknowledgement_does_not_cover_further_devices() {
    let mut fleet = two_laptops();
    move_server(&mut fleet, 1, "one.example:4288");
    let alerts = vec![firing(&fleet, Kind::DevicesLockedOut, ObjectRef::Cluster).expect("the alert").id];
    fleet.run(ADMINISTRATOR, alert::Command::Acknowledge { alerts, note: String::new(), unnoted_only: false });
    move_server(&mut fleet, 2, "two.example:4288");
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-2");
    assert_eq!(firing(&fleet, Kind::DevicesLockedOut, ObjectRef::Cluster).expect("the alert").acknowledgement, None);

    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(FIRST).device });
    assert_eq!(locked_out(&fleet), "laptop-2");
}

#[test]
fn acknowledgement_ends_only_with_a_further_device() {
    let mut fleet = two_laptops();
    let third = fleet.add_repository(StorePointId(1));
    let roll_back = |fleet: &mut Fleet, archive| {
        fleet.run(ADMINISTRATOR, Fleet::on_repository(archive, repository::Command::RollBack { to: fleet.now }));
        fleet.store_terms(archive);
    };
    let alert = |fleet: &Fleet| firing(fleet, Kind::DevicesLockedOut, ObjectRef::Cluster).expect("the alert").clone();
    roll_back(&mut fleet, FIRST);
    roll_back(&mut fleet, SECOND);
    let alerts = vec![alert(&fleet).id];
    fleet.run(ADMINISTRATOR, alert::Command::Acknowledge { alerts, note: String::new(), unnoted_only: false });

    let renewed = add_credential(&mut fleet, FIRST);
    fleet.use_credential(FIRST, renewed, Presented::Unknown);
    assert!(alert(&fleet).acknowledgement.is_some());

    roll_back(&mut fleet, third);
    assert_eq!(alert(&fleet).acknowledgement, None);
}

#[test]
fn former_address_of_a_destination_stays_while_it_is_named() {
    let mut fleet = Fleet::new(2, 1);
    set_address(&mut fleet, "unused.example:4286");
    set_address(&mut fleet, "first.example:4286");
    fleet.add_repository(StorePointId(1));
    set_address(&mut fleet, "second.example:4286");
    move_server(&mut fleet, 1, "moved.example:4288");
    let shared: Vec<_> = addresses::shared(fleet.state(), Fleet::DESTINATION).iter().map(Address::to_string).collect();
    assert_eq!(shared, ["second.example:4286", "first.example:4286"]);
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn request_corrects_the_address_of_a_credential() {
    let mut fleet = two_laptops();
    let edited = Address::of_url("Proxy.Example.").expect("an address");
    fleet.use_credential_at(FIRST, 1, edited, Presented::Unknown);
    assert_eq!(fleet.repository(FIRST).files[&1].address.as_str(), "proxy.example:443");
    move_server(&mut fleet, 1, "moved.example:4288");
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn repeated_use_is_recorded_once_an_hour() {
    let mut fleet = two_laptops();
    fleet.use_credential(FIRST, 1, Presented::Unknown);
    let revision = fleet.state().revision();
    fleet.wait_ms(3_000_000);
    fleet.use_credential(FIRST, 1, Presented::Unknown);
    assert_eq!(fleet.state().revision(), revision);
    fleet.wait_ms(1_000_000);
    fleet.use_credential(FIRST, 1, Presented::Unknown);
    assert_eq!(fleet.state().revision(), revision.next());
}

#[test]
fn devices_keep_their_ca_until_an_operator_retires_it() {
    let mut fleet = two_laptops();
    fleet.rotate_ca();
    fleet.rotate_ca();
    fleet.add_repository(StorePointId(1));
    assert_eq!(fleet.state().cluster().and_then(|it| it.certificates.devices.kept.as_ref()).map(|kept| kept.number), Some(1));
    assert_eq!(locked_out(&fleet), "");

    fleet.retire_device_ca();
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-2");
    fleet.use_credential(FIRST, 1, Presented::Cluster(Fleet::fingerprint(1)));
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-2", "the server has not renewed yet");
    fleet.use_credential(FIRST, 1, Presented::Cluster(Fleet::fingerprint(3)));
    assert_eq!(locked_out(&fleet), "laptop-2");
}

#[test]
fn own_certificate_locks_out_the_earlier_devices_of_its_names() {
    let mut fleet = two_laptops();
    set_address(&mut fleet, "backup.example.com:4286");
    let earlier = fleet.add_repository(StorePointId(1));
    report_own_certificate(&mut fleet, "*.Example.com", ISSUER, 90);
    assert_eq!(locked_out(&fleet), "laptop-3");
    fleet.use_credential(earlier, 1, Presented::Own(ISSUER));
    assert_eq!(locked_out(&fleet), "");

    report_own_certificate(&mut fleet, "backup.example.com", ISSUER, 180);
    assert_eq!(locked_out(&fleet), "", "a renewal");
    report_own_certificate(&mut fleet, "backup.example.com", Hash::of(b"another issuer"), 180);
    assert_eq!(locked_out(&fleet), "laptop-3");
    fleet.use_credential(earlier, 1, Presented::Own(Hash::of(b"another issuer")));
    report_own_certificate(&mut fleet, "backup.example.com", ISSUER, 180);
    assert_eq!(locked_out(&fleet), "", "it has accepted both");
}

/// The credential of `laptop-1` was issued with this address at feature level 6, and has not been used since.
fn with_unknown_files(address: &str) -> Fleet {
    let mut fleet = Fleet::at_level(Level::SIXTH, 2, 1);
    set_address(&mut fleet, address);
    fleet.add_repository(StorePointId(1));
    fleet.wait_ms(1_000);
    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
    fleet
}

#[test]
fn own_certificate_locks_out_unknown_files_of_its_names() {
    let mut fleet = with_unknown_files("first.example.com:4286");
    set_address(&mut fleet, "second.example.com:4286");
    report_own_certificate(&mut fleet, "second.example.com", ISSUER, 90);
    assert_eq!(locked_out(&fleet), "");
    report_own_certificate(&mut fleet, "*.example.com", ISSUER, 90);
    assert_eq!(locked_out(&fleet), "laptop-1");
}

fn recover(fleet: &mut Fleet) {
    let epoch = Epoch(fleet.state().epoch().0 + 1);
    fleet.run(Actor::Founder, cluster::Command::Recover { epoch, survivor: AuthorityNodeId(1), setup_secret: None });
}

#[test]
fn lost_retirement_is_repeated() {
    let mut fleet = two_laptops();
    fleet.rotate_ca();
    recover(&mut fleet);
    let kept = fleet.state().cluster().and_then(|it| it.certificates.devices.kept.clone()).expect("the first CA");
    fleet.report(ServerId(1), Report::Client(ClientReport::DeviceCa(device_ca::fingerprint(&kept.certificate))));
    assert_eq!(locked_out(&fleet), "");
    fleet.report(ServerId(1), Report::Client(ClientReport::DeviceCa(Fleet::fingerprint(2))));
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-2");
}

#[test]
fn lost_ca_locks_devices_out_until_they_connect() {
    let mut fleet = two_laptops();
    recover(&mut fleet);
    let lost = Report::Client(ClientReport::DeviceCa(Fleet::fingerprint(2)));
    fleet.report(ServerId(1), lost.clone());
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-2");
    let present = device_ca::fingerprint(&fleet.state().cluster().expect("a cluster").ca_certificate);
    fleet.use_credential(FIRST, 1, Presented::Cluster(present));
    fleet.report(ServerId(2), lost);
    assert_eq!(locked_out(&fleet), "laptop-2");
}

#[test]
fn home_of_a_lost_history_returns_its_credentials() {
    let mut fleet = two_laptops();
    let known = fleet.repository(FIRST).credentials[0];
    let lost = Credential { id: 2, secret: Hash::of(b"lost"), issued: fleet.state().cursor(), ..known };
    recover(&mut fleet);
    let report = ClientReport::FormerCredentials { guid: fleet.archive(FIRST).guid, credentials: vec![known, lost] };
    fleet.report(ServerId(2), Report::Client(report.clone()));
    let restrictions: Vec<_> = fleet.repository(FIRST).credentials.iter().map(|it| it.restriction).collect();
    assert_eq!(restrictions, [None, Some(Restriction::Unconfirmed)]);

    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::RevokeCredential { credential: 2 }));
    fleet.report(ServerId(2), Report::Client(report.clone()));
    assert_eq!(fleet.repository(FIRST).credentials, [known]);
    assert_eq!(locked_out(&fleet), "laptop-1", "it may have no other files");
    fleet.use_credential(FIRST, 1, Presented::Unknown);
    fleet.report_backup_with(FIRST, Some(1));
    fleet.report(ServerId(2), Report::Client(report));
    assert_eq!(locked_out(&fleet), "");
}

/// Below feature level 7, a revocation leaves only a gap in the IDs.
#[test]
fn credential_that_was_revoked_before_the_upgrade_does_not_return() {
    let mut fleet = Fleet::at_level(Level::SIXTH, 2, 1);
    fleet.add_repository(StorePointId(1));
    add_credential(&mut fleet, FIRST);
    let [kept, revoked] = fleet.repository(FIRST).credentials[..] else { panic!("expected two credentials") };
    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::RevokeCredential { credential: revoked.id }));
    fleet.run(ADMINISTRATOR, cluster::Command::RaiseLevel { level: Level::SEVENTH });
    recover(&mut fleet);

    let report = ClientReport::FormerCredentials { guid: fleet.archive(FIRST).guid, credentials: vec![kept, revoked] };
    fleet.report(ServerId(2), Report::Client(report));

    assert_eq!(fleet.repository(FIRST).credentials, [kept]);
}

#[test]
fn own_certificate_has_an_alert_before_it_expires() {
    let mut fleet = two_laptops();
    for (days, severity) in [(29, None), (20, Some(Severity::Warning)), (6, Some(Severity::Critical)), (90, None)] {
        report_own_certificate(&mut fleet, "backup.example.com", ISSUER, days);
        assert_eq!(
            firing(&fleet, Kind::OwnCertificateExpiring, ObjectRef::Cluster).map(|alert| alert.severity),
            severity,
            "{days}"
        );
    }
}

#[test]
fn expired_own_certificate_makes_its_devices_unreachable() {
    let mut fleet = two_laptops();
    let host = fleet.repository(FIRST).files[&1].address.host().to_owned();
    report_own_certificate(&mut fleet, &host, ISSUER, 1);
    let address_faults = AddressFaults::of(fleet.state());
    let expired_after = |milliseconds| -> Vec<bool> {
        let grader = Grader { state: fleet.state(), now: fleet.now.plus_ms(milliseconds), address_faults: &address_faults };
        grader.all().map(|protection| protection.cause == Some(Cause::CertificateExpired(ServerId(1)))).collect()
    };

    assert_eq!(expired_after(DAY_MS / 2), [false, false]);
    assert_eq!(expired_after(DAY_MS), [true, false]);
}

#[test]
fn credential_of_the_last_backup_decides_the_state() {
    let mut fleet = two_laptops();
    set_address(&mut fleet, "backup.example:4286");
    let rotated = add_credential(&mut fleet, FIRST);
    let state_after_backup_with = |fleet: &mut Fleet, credential| {
        fleet.now = fleet.now.plus_ms(1_000);
        let usage = Usage { snapshots: 1, last_snapshot: Some(fleet.now), backup_credential: Some(credential), ..Usage::EMPTY };
        fleet.report(ServerId(1), Report::Usage { copy: fleet.archive(FIRST).home.copy, usage });
        let address_faults = AddressFaults::of(fleet.state());
        let grader = Grader { state: fleet.state(), now: fleet.now, address_faults: &address_faults };
        grader.all().next().expect("a device").grade()
    };
    move_server(&mut fleet, 1, "moved.example:4288");
    assert_eq!(state_after_backup_with(&mut fleet, rotated), Grade::SingleCopy, "the first credential is no longer in use");

    let replacement = add_credential(&mut fleet, FIRST);
    fleet.use_credential(FIRST, replacement, Presented::Unknown);
    assert_eq!(state_after_backup_with(&mut fleet, 1), Grade::LockedOut, "an operator can have read with the replacement");
    assert!(locked_out(&fleet).contains("laptop-1"));

    assert_eq!(state_after_backup_with(&mut fleet, replacement), Grade::SingleCopy);
    assert!(!locked_out(&fleet).contains("laptop-1"));
}

#[test]
fn rollback_revokes_and_waits_for_the_new_credential() {
    let mut fleet = two_laptops();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(SECOND, repository::Command::RollBack { to: Timestamp(1_500) }));
    fleet.store_terms(SECOND);
    assert_eq!(fleet.repository(SECOND).credentials, []);
    let renewed = add_credential(&mut fleet, SECOND);
    assert_eq!(locked_out(&fleet), "laptop-2");
    fleet.use_credential(SECOND, renewed, Presented::Unknown);
    assert_eq!(locked_out(&fleet), "laptop-2", "the installation can have failed after its first request");
    fleet.report_backup_with(SECOND, Some(1));
    assert_eq!(locked_out(&fleet), "laptop-2", "the rollback has brought back a backup of the revoked credential");
    fleet.report_backup_with(SECOND, Some(renewed));
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn backup_ends_a_lockout_although_its_home_has_restarted() {
    let mut fleet = two_laptops();
    fleet.run(ADMINISTRATOR, Fleet::on_repository(SECOND, repository::Command::RollBack { to: Timestamp(1_500) }));
    fleet.store_terms(SECOND);
    let renewed = add_credential(&mut fleet, SECOND);
    fleet.use_credential(SECOND, renewed, Presented::Unknown);
    let rolled_back = Usage { snapshots: 1, last_snapshot: Some(Timestamp(1_400)), ..Usage::EMPTY };
    fleet.report_usage(SECOND, rolled_back);
    assert_eq!(locked_out(&fleet), "laptop-2");

    fleet.report_backup_with(SECOND, None);

    assert_eq!(locked_out(&fleet), "");
}

/// The first repository has so many runs when its disk is lost.
fn lost_home(runs: u8) -> Fleet {
    let locks = (0..runs).map(|run| Hash([run; 32])).collect();
    let mut fleet = two_laptops();
    fleet.add_offsite(1);
    fleet.run(ADMINISTRATOR, Fleet::mirroring(Fleet::DESTINATION, Some(Fleet::OFFSITE)));
    fleet.settle();
    fleet.catch_up(FIRST, None);
    fleet.report(ServerId(1), Report::Client(ClientReport::Locks { copy: fleet.archive(FIRST).home.copy, locks }));
    fleet.set_condition(StorePointId(1), MISSING);
    fleet
}

fn rebuild(fleet: &mut Fleet) -> Option<Restriction> {
    fleet.run(ADMINISTRATOR, Fleet::promotion(FIRST, Target::StorePoint(StorePointId(2))));
    fleet.settle();
    fleet.report_on_mirror(FIRST, mirror::Report::Rebuilt);
    restriction(fleet)
}

fn restriction(fleet: &Fleet) -> Option<Restriction> {
    fleet.repository(FIRST).terms.as_ref().expect("terms").credentials[0].restriction
}

#[test]
fn promotion_only_fences_an_idle_device() {
    let mut fleet = lost_home(0);
    assert_eq!(rebuild(&mut fleet), Some(Restriction::NeedsLock));
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn promotion_suspends_until_the_running_backup_has_ended() {
    let mut fleet = lost_home(1);
    assert_eq!(rebuild(&mut fleet), Some(Restriction::EarlierRuns));
    assert_eq!(locked_out(&fleet), "laptop-1");
    fleet.report(ServerId(2), Report::Client(ClientReport::EarlierRunsEnded { copy: fleet.archive(FIRST).home.copy }));
    assert_eq!(restriction(&fleet), Some(Restriction::NeedsLock));
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn runs_are_unknown_if_their_locks_fill_a_report() {
    assert_eq!(rebuild(&mut lost_home(15)), Some(Restriction::EarlierRuns));
    assert_eq!(rebuild(&mut lost_home(16)), Some(Restriction::UnknownRuns));
}

#[test]
fn late_report_of_the_former_home_ends_the_suspension() {
    let mut fleet = lost_home(2);
    let copy = fleet.archive(FIRST).home.copy;
    let released =
        |runs: u8| Report::Client(ClientReport::LocksReleased { copy, locks: (0..runs).map(|run| Hash([run; 32])).collect() });
    assert_eq!(rebuild(&mut fleet), Some(Restriction::EarlierRuns));

    fleet.report(ServerId(1), released(1));
    assert_eq!(restriction(&fleet), Some(Restriction::EarlierRuns), "the second run may continue");

    fleet.report(ServerId(1), released(2));
    assert_eq!(restriction(&fleet), Some(Restriction::NeedsLock));
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn only_an_operator_resumes_after_an_offline_server() {
    let mut fleet = lost_home(0);
    fleet.run(Actor::Duty(Duty::FailureDetection), server::Command::WentOffline { server: ServerId(1) });
    assert_eq!(rebuild(&mut fleet), Some(Restriction::UnknownRuns));
    fleet.report(ServerId(2), Report::Client(ClientReport::EarlierRunsEnded { copy: fleet.archive(FIRST).home.copy }));
    assert_eq!(locked_out(&fleet), "laptop-1");
    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::ResumeCredentials));
    assert_eq!(restriction(&fleet), Some(Restriction::NeedsLock));
    assert_eq!(locked_out(&fleet), "laptop-1", "its URL names the server");
    fleet.run(Actor::Duty(Duty::FailureDetection), server::Command::CameOnline { server: ServerId(1) });
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn abandoned_disk_locks_out_until_the_device_starts_again() {
    let mut fleet = two_laptops();
    fleet.add_repository(StorePointId(1));
    fleet.set_condition(StorePointId(1), MISSING);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: StorePointId(1) });
    fleet.settle();
    assert_eq!(locked_out(&fleet), "laptop-1, laptop-3");
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(fleet.archive(FIRST).device), StorePointId(2), Access::Backup));
    assert_eq!(locked_out(&fleet), "laptop-3");
    fleet.run(ADMINISTRATOR, device::Command::Deactivate { device: fleet.archive(ArchiveId(3)).device });
    assert_eq!(locked_out(&fleet), "");
}

/// The first laptop loses its disk and gets a new archive. That is not stored yet when the disk returns, so the lost archive takes
/// its place. Returns the ID that the lost archive has then.
fn lose_and_return_disk(fleet: &mut Fleet) -> ArchiveId {
    let lost = fleet.archive(FIRST).clone();
    fleet.set_condition(StorePointId(1), MISSING);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: StorePointId(1) });
    fleet.settle();
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(lost.device), StorePointId(2), Access::Backup));
    assert_eq!(locked_out(fleet), "");
    fleet.survey(StorePointId(2), [(lost.home.copy, Fleet::contents("1"))]);
    let returned = fleet.state().archives().find(&(lost.device, lost.destination)).expect("the archive");
    assert_eq!(returned.guid, lost.guid);
    returned.id
}

#[test]
fn returning_disk_locks_out_the_files_of_a_new_archive() {
    let mut fleet = two_laptops();

    let returned = lose_and_return_disk(&mut fleet);

    assert_eq!(locked_out(&fleet), "laptop-1");

    // Neither the backup on that disk nor a read shows that the device can back up.
    fleet.report_usage(returned, Usage { snapshots: 1, last_snapshot: Some(fleet.now), ..fleet.repository(returned).usage });
    fleet.use_credential(returned, 1, Presented::Unknown);
    assert_eq!(locked_out(&fleet), "laptop-1");
}

#[test]
fn backup_ends_a_lockout_without_a_report_of_its_use() {
    let mut fleet = two_laptops();
    let returned = lose_and_return_disk(&mut fleet);

    // The first backup is the one on that disk.
    for (snapshots, expected) in [(1, "laptop-1"), (2, "")] {
        fleet.wait_ms(1_000);
        let former = fleet.repository(returned).usage;
        fleet.report_usage(returned, Usage { snapshots, last_snapshot: Some(fleet.now), backup_credential: Some(1), ..former });
        assert_eq!(locked_out(&fleet), expected);
    }
}

#[test]
fn device_needs_its_lost_archive_again_after_a_purge() {
    let mut fleet = two_laptops();
    let device = fleet.archive(FIRST).device;
    fleet.set_condition(StorePointId(1), MISSING);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: StorePointId(1) });
    fleet.settle();
    fleet.run(ADMINISTRATOR, fleet.issuance(Holder::Device(device), StorePointId(2), Access::Backup));
    fleet.settle();
    fleet.set_damage(ArchiveId(3), Some(archive::Damage::Missing));
    assert_eq!(locked_out(&fleet), "");

    fleet.run(ADMINISTRATOR, Fleet::on_repository(ArchiveId(3), repository::Command::PurgeWithoutDelay));

    assert_eq!(locked_out(&fleet), "laptop-1");
}

#[test]
fn restart_with_a_dead_disk_leaves_the_runs_unknown() {
    let mut fleet = lost_home(1);
    fleet.report(ServerId(1), Report::Client(ClientReport::LocksKnown { store_point: StorePointId(1), are_known: false }));
    assert_eq!(rebuild(&mut fleet), Some(Restriction::UnknownRuns));
    assert_eq!(fleet.repository(FIRST).earlier_locks.len(), 1);
}

#[test]
fn secret_is_revoked_in_a_lost_archive_too() {
    let mut fleet = lost_home(0);
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: StorePointId(1) });
    fleet.settle();
    assert!(matches!(fleet.archive(FIRST).status, archive::Status::Lost { .. }));
    fleet.run(
        ADMINISTRATOR,
        device::Command::RevokeSecret { device: fleet.archive(FIRST).device, revocation: device::Revocation::Final },
    );
    assert_eq!(fleet.repository(FIRST).credentials, []);
}

#[test]
fn client_without_locks_is_resumed_without_a_fence() {
    let mut fleet = lost_home(0);
    rebuild(&mut fleet);
    let copy = fleet.archive(FIRST).home.copy;
    fleet.report(ServerId(2), Report::Client(ClientReport::RunWithoutLock { copy, credential: 1 }));
    assert_eq!(locked_out(&fleet), "laptop-1");
    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::ResumeCredentials));
    assert_eq!(restriction(&fleet), None);
}

#[test]
fn run_without_a_lock_suspends_only_its_own_fenced_credential() {
    let mut fleet = lost_home(0);
    let second = add_credential(&mut fleet, FIRST);
    rebuild(&mut fleet);
    let unfenced = add_credential(&mut fleet, FIRST);
    let copy = fleet.archive(FIRST).home.copy;

    for credential in [second, unfenced] {
        fleet.report(ServerId(2), Report::Client(ClientReport::RunWithoutLock { copy, credential }));
    }

    let restrictions = Vec::from_iter(fleet.repository(FIRST).credentials.iter().map(|it| it.restriction));
    assert_eq!(restrictions, [Some(Restriction::NeedsLock), Some(Restriction::ClientWithoutLocks), None]);
}

#[test]
fn rebuilt_home_takes_over_a_pending_rollback() {
    let mut fleet = lost_home(0);
    let to = fleet.now;
    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::RollBack { to }));
    fleet.run(ADMINISTRATOR, Fleet::promotion(FIRST, Target::StorePoint(StorePointId(2))));

    assert_eq!(fleet.repository(FIRST).rollback.map(|rollback| rollback.to), Some(to));
}

#[test]
fn server_is_named_only_by_the_devices_with_its_address() {
    let fleet = two_laptops();
    let naming = addresses::naming_server(fleet.state(), fleet.state().servers().get(ServerId(2)).expect("a server"));
    assert_eq!(Vec::from_iter(naming.iter().map(|archive| archive.id)), [SECOND]);
}

#[test]
fn credential_for_a_mirror_needs_a_mirror() {
    let fleet = two_laptops();
    when(&fleet, ADMINISTRATOR, fleet.issuance(Holder::Mirror(FIRST), StorePointId(1), Access::Restore)).refused("not_found");
}

#[test]
fn promotion_in_place_keeps_the_credential_of_the_mirror() {
    let mut fleet = lost_home(0);
    let mirror = fleet.mirror_of(FIRST);
    let former_name = fleet.repository(mirror).name;
    let mut command = fleet.issuance(Holder::Mirror(mirror), fleet.archive(mirror).home.store_point, Access::Restore);
    if let archive::Command::IssueCredential(issuance) = &mut command {
        issuance.destination = Fleet::OFFSITE;
    }
    fleet.run(ADMINISTRATOR, command);
    fleet.run(ADMINISTRATOR, Fleet::promotion(FIRST, Target::InPlace));
    assert_eq!(fleet.repository(mirror).credentials.len(), 1);
    assert_eq!(archive::with_repository_name(fleet.state(), former_name).map(|row| row.id).collect::<Vec<_>>(), [mirror]);
    let causes: Vec<_> = lockout::all(fleet.state()).map(|it| (it.archive.id, it.cause)).collect();
    assert_eq!(causes, [(mirror, lockout::Cause::NeedsCredential)]);
}

#[test]
fn superseded_home_needs_no_credential_when_its_disk_returns() {
    let mut fleet = lost_home(0);
    let copy = fleet.archive(FIRST).home.copy;
    fleet.run(ADMINISTRATOR, Fleet::promotion(FIRST, Target::InPlace));
    fleet.run(ADMINISTRATOR, store_point::Command::Abandon { store_point: StorePointId(1) });
    fleet.settle();
    fleet.survey(StorePointId(2), [(copy, Fleet::contents("1"))]);
    let returned = archive::with_guid(fleet.state(), copy.guid).expect("the archive");
    assert_eq!(returned.home.store_point, StorePointId(2));
    assert_eq!(lockout::of_archive(fleet.state(), returned).len(), 0);
}

#[test]
fn home_keeps_a_suspension_until_it_is_resumed() {
    let fleet = two_laptops();
    let issued = fleet.repository(FIRST).terms.clone().expect("terms");
    let at = |revision| Cursor { epoch: Epoch(2), revision: Revision(revision) };
    let terms = |position, restriction, resumed| Terms {
        issued: at(position),
        credentials: vec![Credential { restriction, resumed, ..issued.credentials[0] }],
        ..issued.clone()
    };
    let stored = terms(100, Some(Restriction::Unconfirmed), None);
    assert_eq!(terms(102, None, None).after(&stored).credentials[0].restriction, Some(Restriction::Unconfirmed));
    assert_eq!(terms(102, None, Some(at(99))).after(&stored).credentials[0].restriction, Some(Restriction::Unconfirmed));
    assert_eq!(terms(102, None, Some(at(101))).after(&stored).credentials[0].restriction, None);
}

/// The home reports a credential of a lost history, which has the ID of one in the ledger.
fn report_lost_credential(fleet: &mut Fleet, issued: Cursor) {
    add_credential(fleet, FIRST);
    let terms = fleet.repository(FIRST).terms.clone().expect("terms");
    let receipt = repository::Receipt {
        copy: terms.home.copy,
        issued: terms.issued,
        credentials: terms.credentials.iter().map(|credential| credential.id).collect(),
        trash_horizon: terms.trash_horizon,
        restore_points: Default::default(),
        last_deletion: terms.last_deletion,
        restrictions: Vec::new(),
        loss: None,
        lost: vec![Credential { secret: Hash::of(b"lost"), issued, ..terms.credentials[0] }],
    };
    fleet.report(ServerId(1), Report::TermsStored(receipt));
}

#[test]
fn lost_credential_returns_suspended_unless_a_revocation_followed() {
    let mut fleet = two_laptops();
    let issued = fleet.state().cursor();
    report_lost_credential(&mut fleet, issued);
    let recovered = fleet.repository(FIRST).credentials[2];
    assert_eq!((recovered.id, recovered.restriction), (3, Some(Restriction::Unconfirmed)));
    assert_eq!(locked_out(&fleet), "laptop-1");

    fleet.run(ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::RevokeCredential { credential: 3 }));
    report_lost_credential(&mut fleet, issued);
    assert_eq!(locked_out(&fleet), "");
}

#[test]
fn alert_about_space_names_the_growth_and_the_trash() {
    let mut fleet = two_laptops();
    let neighbour = fleet.add_repository(StorePointId(1));
    fleet.set_size(neighbour, 1 << 20);
    let obstacle = Some(store_point::WriteObstacle::NoSpace);
    fleet.report(ServerId(1), Report::WriteObstacle { store_point: StorePointId(1), obstacle });
    fleet.set_size(FIRST, 3 << 30);
    fleet.report_usage(neighbour, repository::Usage { trash_bytes: 2 << 20, ..repository::Usage::EMPTY });
    let text = &firing(&fleet, Kind::StorePointUnwritable, StorePointId(1).into()).expect("the alert").text;
    assert!(text.ends_with("(grown most: laptop-1 by 3 GiB, laptop-3 by 1 MiB; trash: 2 MiB)"), "{text}");
}

rules! {
    fn changed_address_is_remembered() {
        let mut fleet = two_laptops();
        move_server(&mut fleet, 1, "one.example:4288");
        let change = server::Change { primary_address: Some("two.example:4288".into()), ..server::Change::default() };
        when(&fleet, ADMINISTRATOR, server::Command::Edit { server: ServerId(2), change })
            .then_kinds(&["server.edited", "destination.former_addresses_set"]);
    }

    fn rotation_keeps_the_ca_until_it_is_retired() {
        let mut fleet = two_laptops();
        let retirement = cluster::Command::RetireDeviceCa;
        when(&fleet, ADMINISTRATOR, retirement.clone()).then([]);
        when(&fleet, ADMINISTRATOR, fleet.ca_rotation()).then_kinds(&["cluster.device_ca_kept", "cluster.ca_rotated"]);
        fleet.rotate_ca();
        when(&fleet, ADMINISTRATOR, retirement).then_kinds(&["cluster.device_ca_retired", "cluster.certificate_renewal_requested"]);
    }

    fn reports_of_servers_are_recorded() {
        let fleet = two_laptops();
        let certificate = OwnCertificate::new(&["backup.example.com".into()], ISSUER, fleet.now.plus_ms(90 * DAY_MS));
        let locks = ClientReport::Locks { copy: fleet.archive(FIRST).home.copy, locks: vec![Hash::ZERO] };
        let unknown = ClientReport::LocksKnown { store_point: StorePointId(1), are_known: false };
        when_reported(&fleet, ServerId(1), [Report::OwnCertificate(Some(certificate)), Report::Client(locks), Report::Client(unknown)])
            .then_kinds(&["cluster.own_certificate_reported", "archive.locks_reported", "store_point.locks_known"]);
    }

    fn only_suspended_credentials_are_resumed() {
        let mut fleet = lost_home(1);
        rebuild(&mut fleet);
        when(&fleet, ADMINISTRATOR, Fleet::on_repository(SECOND, repository::Command::ResumeCredentials)).then([]);
        when(&fleet, ADMINISTRATOR, Fleet::on_repository(FIRST, repository::Command::ResumeCredentials))
            .then_kinds(&["archive.credentials_resumed", "archive.terms_issued"]);
    }
}
