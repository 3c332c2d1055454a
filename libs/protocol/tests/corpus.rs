//! Compares the encoding of all messages of storage servers with stored bytes.
//!
//! `corpus/messages.txt` has one line per message: its name and its bytes in hexadecimal. The file is written by hand. New
//! variants add lines; released lines never change.

#![allow(clippy::unwrap_used, reason = "test code")]

use std::{collections::BTreeMap, fmt::Debug};

use bursar_domain::{
    ArchiveGuid, ArchiveId, AuthorityNodeId, ClusterId, Cursor, DestinationId, Epoch, Hash, Level, MoveId, Projection,
    RepositoryName, Revision, ServerGuid, ServerId, StorePointId, Timestamp, UpgradeId, Version,
    archive::{self, CopyId, Damage, Location, Size, Status},
    hash::hex,
    projection::NodeAddresses,
    release::File,
    server::{Addresses, Intent, Ports, ProgramFacts, ProjectionState},
    store_point::{Findings, Found, OfflineReason, Report, WriteObstacle},
    text::{Address as DomainAddress, Name},
    unknown_copy::{Contents, Label, Survey},
    upgrade,
};
use bursar_net::{Address, CertificateRequest, ClusterKey, Fingerprint, frame};
use bursar_protocol::{
    Access, AdmissionRefusal, AdmissionRequest, AdmissionResponse, Admitted, ArchiveFate, ArchiveOperation, ArchivePage,
    ArchiveRefusalCode, ArchiveResponse, AssignedStep, Assignment, AuthorityRequest, AuthorityResponse, ByteRange, Capacity,
    CertificateCheck, CertificateFiles, CertificateResponse, Comparison, CopyOperation, CopyRequest, DeviceRequest, Examined,
    FeedItem, FileRequest, FileResponse, Follow, Heartbeat, InstalledCertificate, Introduced, JoinRequest, JoinResponse,
    Leftover, LeftoverQuery, ListedArchive, Listing, MemberId, Membership, MergeTerms, MirrorOperation, MirrorRequest,
    ObjectInfo, ObjectKey, ObjectKind, ObjectName, PathWarning, PortRole, ProbeOutcome, ProbeReport, Probed, RepositoryOperation,
    RepositoryRequest, RepositorySecret, ServerRequest, ServerResponse, SignedRelease, StatusUpdate, SurveyRecord, Ticket,
    TicketSigner,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_bytes::ByteBuf;

const CORPUS: &str = include_str!("corpus/messages.txt");

/// The encoded message, and the result of decoding and encoding it again.
struct Sample {
    bytes: Vec<u8>,
    again: Vec<u8>,
}

fn sample<T: Serialize + DeserializeOwned + PartialEq + Debug>(message: &T) -> Sample {
    let bytes = frame::encode(message).unwrap().to_vec();
    let read: T = frame::decode(&bytes).unwrap();
    assert_eq!(read, *message);
    Sample { again: frame::encode(&read).unwrap().to_vec(), bytes }
}

/// Samples of all variants of an enum by name. The `match` is exhaustive, so a missing variant does not compile.
macro_rules! every {
    ($samples:ident, $enum:ident: $($name:literal: $pattern:pat => $value:expr,)*) => {
        let _: fn($enum) = |value| match value { $($pattern => {})* };
        $({
            let value: $enum = $value;
            assert!($samples.insert($name, sample(&value)).is_none(), "duplicate name {}", $name);
        })*
    };
}

fn address(text: &str) -> Address {
    text.parse().unwrap()
}

fn cursor(revision: u64) -> Cursor {
    Cursor { epoch: Epoch(1), revision: Revision(revision) }
}

fn program() -> ProgramFacts {
    ProgramFacts { version: "0.1.0".into(), platform: "x86_64-linux".into(), supported: Level(1) }
}

fn probed(outcome: ProbeOutcome) -> Probed {
    Probed { address: address("auth-1.example:4288"), outcome }
}

fn introduced() -> Introduced {
    Introduced {
        guid: ServerGuid([1; 16]),
        program: program(),
        now: Timestamp(1_900_000_000_000),
        certificate_request: CertificateRequest::from_der(vec![0x30, 0x00]).unwrap(),
        probed: vec![probed(ProbeOutcome::Reached { after_us: 350 }), probed(ProbeOutcome::Refused)],
    }
}

fn membership() -> Membership {
    Membership {
        cluster: ClusterId([9; 16]),
        server: ServerId(7),
        ca_certificate: "an authority".into(),
        certificate: "a certificate".into(),
        authority: [(AuthorityNodeId(1), address("auth-1.example:4288"))].into(),
    }
}

fn projection() -> Projection {
    let address = |text| DomainAddress::parse("address", text).unwrap();
    Projection {
        server: ServerId(7),
        name: Name::parse("name", "ark").unwrap(),
        addresses: Addresses {
            primary: address("ark.example:4288"),
            secondary: None,
            ports: Ports { peer: 4283, transfer: 4286 },
        },
        destination: DestinationId(3),
        intent: Intent::Active,
        authority: [(
            AuthorityNodeId(1),
            NodeAddresses { control: address("auth-1.example:4288"), peer: address("auth-1.example:4283") },
        )]
        .into(),
        peers: BTreeMap::new(),
        store_points: BTreeMap::new(),
        tasks: archive::Tasks::default(),
    }
}

fn heartbeat() -> Heartbeat {
    let report = |of, port, outcome| ProbeReport { of, port, probed: probed(outcome), ago_ms: 4_000 };
    Heartbeat {
        version: "0.1.0".into(),
        now: Timestamp(1_900_000_000_000),
        position: Some(cursor(70_000)),
        store_points: [(StorePointId(5), Capacity { total: 1 << 42, free: 1 << 40, used: 1 << 41, device: None })].into(),
        probe_reports: vec![
            report(MemberId::AuthorityNode(AuthorityNodeId(1)), PortRole::Control, ProbeOutcome::Refused),
            report(MemberId::Server(ServerId(8)), PortRole::Peer, ProbeOutcome::TimedOut),
            report(MemberId::Server(ServerId(8)), PortRole::Transfer, ProbeOutcome::Failed { detail: "no route to host".into() }),
        ],
    }
}

fn findings() -> Findings {
    Findings {
        found: Found::Directory,
        canonical_path: "/srv/first".into(),
        writable: true,
        within: None,
        foreign_identity: false,
        free_bytes: 1 << 40,
    }
}

fn version() -> Version {
    "4.3.5".parse().unwrap()
}

fn signed_release() -> SignedRelease {
    let name = |text| Name::parse("name", text).unwrap();
    let file = File {
        component: name("server"),
        platform: name("Linux"),
        name: name("bursar-4.3.5-linux.tar.gz"),
        bytes: 70_000,
        sha256: Hash([8; 32]),
    };
    SignedRelease { manifest: "{}".into(), signature: "a signature".into(), public_key: "a key".into(), file }
}

fn samples() -> BTreeMap<&'static str, Sample> {
    let mut samples = BTreeMap::new();
    let secret = Hash([6; 32]);
    every! { samples, JoinRequest:
        "newcomer_question.introduce": JoinRequest::Introduce { .. } =>
            JoinRequest::Introduce { secret, probe: vec![address("auth-1.example:4288")] },
        "newcomer_question.adopt": JoinRequest::Adopt { .. } =>
            JoinRequest::Adopt { secret, membership: Box::new(membership()) },
    }
    every! { samples, JoinResponse:
        "newcomer_answer.introduced": JoinResponse::Introduced(_) => JoinResponse::Introduced(Box::new(introduced())),
        "newcomer_answer.adopted": JoinResponse::Adopted => JoinResponse::Adopted,
        "newcomer_answer.voided": JoinResponse::Voided => JoinResponse::Voided,
        "newcomer_answer.expired": JoinResponse::Expired => JoinResponse::Expired,
        "newcomer_answer.failed": JoinResponse::Failed { .. } => JoinResponse::Failed { detail: "no space".into() },
    }
    samples.insert("admission", sample(&AdmissionRequest { token: "s3cret".into(), connection_string: "bursar1.a.b".into() }));
    every! { samples, AdmissionResponse:
        "admission.admitted": AdmissionResponse::Admitted(_) =>
            AdmissionResponse::Admitted(Admitted { name: "ark".into(), destination: "Main".into(), warnings: vec!["slow".into()], is_online: false }),
        "admission.refused": AdmissionResponse::Refused(_) => AdmissionResponse::Refused(AdmissionRefusal {
            code: "name_taken".into(),
            reason: "it is taken".into(),
            remedy: "Choose another.".into(),
            retryable: false,
        }),
    }
    samples.insert("follow", sample(&Follow { since: Some(cursor(70_000)), schema: 1 }));
    every! { samples, FeedItem:
        "feed.anew": FeedItem::Anew { .. } => FeedItem::Anew { cursor: cursor(12), projection: Box::new(projection()) },
        "feed.records": FeedItem::Records { .. } =>
            FeedItem::Records { records: vec![ByteBuf::from(b"\x00record\xff".to_vec())], upto: cursor(13) },
        "feed.head": FeedItem::Head { .. } => FeedItem::Head { cursor: cursor(13), digest: Some(Hash([5; 32])) },
        "feed.excluded": FeedItem::Excluded => FeedItem::Excluded,
        "feed.ended": FeedItem::Ended { .. } => FeedItem::Ended { detail: "it lags".into() },
    }
    samples.insert("file_request", sample(&FileRequest { sha256: Hash([8; 32]), offset: 70_000 }));
    every! { samples, FileResponse:
        "file_response.part": FileResponse::Part(_) => FileResponse::Part(ByteBuf::from(b"\x7fELF".to_vec())),
        "file_response.end": FileResponse::End => FileResponse::End,
    }
    every! { samples, ServerRequest:
        "server_question.labels": ServerRequest::Labels { .. } =>
            ServerRequest::Labels { store_point: StorePointId(5), copies: vec![copy()] },
        "server_question.survey_record": ServerRequest::SurveyRecord { .. } =>
            ServerRequest::SurveyRecord { store_point: StorePointId(5), first: Some(copy()) },
        "server_question.survey": ServerRequest::Survey { .. } => ServerRequest::Survey {
            request: "request-1".into(),
            survey: Survey { store_point: StorePointId(5), epoch: Epoch(2), found: vec![], gone: vec![copy()], is_last: true },
        },
        "server_question.heartbeat": ServerRequest::Heartbeat { .. } =>
            ServerRequest::Heartbeat { heartbeat: Box::new(heartbeat()), reported: vec![StatusUpdate::Program(program())] },
        "server_question.notice": ServerRequest::StatusUpdate { .. } =>
            ServerRequest::StatusUpdate { request: "request-1".into(), update: StatusUpdate::Program(program()) },
        "server_question.release": ServerRequest::Release { .. } => ServerRequest::Release { version: version() },
        "server_question.certificate": ServerRequest::Certificate(_) => ServerRequest::Certificate(Box::new(CertificateCheck {
            installed: InstalledCertificate {
                signer: Fingerprint::from([1; 32]),
                trusted: vec![Fingerprint::from([1; 32])],
                valid_from: Timestamp(1_900_000_000_000),
                expires_at: Timestamp(1_960_000_000_000),
                is_new: true,
                hosts: None,
            },
            request: CertificateRequest::from_der(vec![0x30, 0x00]).unwrap(),
        })),
        "server_question.archive_reports": ServerRequest::ArchiveReports { .. } =>
            ServerRequest::ArchiveReports { request: "request-1".into(), reports: vec![archive::Report::Created { copy: copy() }] },
        "server_question.archives": ServerRequest::Archives { .. } =>
            ServerRequest::Archives { store_point: StorePointId(5), after: Some(ArchiveId(9)) },
        "server_question.leftovers": ServerRequest::Leftovers(_) => ServerRequest::Leftovers(LeftoverQuery::OfMove(MoveId(3))),
        "server_question.repository_home": ServerRequest::RepositoryHome(_) => ServerRequest::RepositoryHome(RepositoryName([8; 16])),
    }
    every! { samples, LeftoverQuery:
        "leftover_query.of_move": LeftoverQuery::OfMove(_) => LeftoverQuery::OfMove(MoveId(3)),
        "leftover_query.of_homes": LeftoverQuery::OfHomes(_) => LeftoverQuery::OfHomes(vec![copy()]),
    }
    let location = archive::Location { server: ServerId(2), store_point: StorePointId(5), copy: copy() };
    every! { samples, ArchiveFate:
        "archive_fate.stored": ArchiveFate::Stored { .. } => ArchiveFate::Stored { home: location },
        "archive_fate.unmerged": ArchiveFate::Unmerged { .. } => ArchiveFate::Unmerged { home: location, terms: terms() },
        "archive_fate.lost": ArchiveFate::Lost => ArchiveFate::Lost,
        "archive_fate.deleted": ArchiveFate::Deleted => ArchiveFate::Deleted,
    }
    let capacity = Capacity { total: 1 << 42, free: 1 << 40, used: 1 << 41, device: Some(64_769) };
    samples.insert("capacity.level_2", sample(&capacity));
    every! { samples, StatusUpdate:
        "notice.store_point": StatusUpdate::StorePoint { .. } =>
            StatusUpdate::StorePoint { store_point: StorePointId(5), report: Report::Offline(OfflineReason::ReadOnly) },
        "notice.program": StatusUpdate::Program(_) => StatusUpdate::Program(program()),
        "notice.projection": StatusUpdate::Projection { .. } =>
            StatusUpdate::Projection { state: ProjectionState::Mismatched, at: Revision(13) },
        "notice.installed": StatusUpdate::Installed(_) => StatusUpdate::Installed("4.3.5".parse().unwrap()),
        "notice.upgrade": StatusUpdate::Upgrade { .. } => StatusUpdate::Upgrade {
            upgrade: UpgradeId(2),
            report: upgrade::Report::Failed { failure: upgrade::Failure::Health, detail: "no leader".into() },
        },
    }
    every! { samples, AssignedStep:
        "assigned_step.prepare": AssignedStep::Prepare => AssignedStep::Prepare,
        "assigned_step.switch": AssignedStep::Switch => AssignedStep::Switch,
        "assigned_step.catch_up": AssignedStep::CatchUp => AssignedStep::CatchUp,
        "assigned_step.acknowledge_recall": AssignedStep::AcknowledgeRecall => AssignedStep::AcknowledgeRecall,
    }
    let assignment = Some(Assignment { upgrade: UpgradeId(2), version: version(), step: AssignedStep::Switch });
    let assigned = ServerResponse::HeartbeatReceived { again_ms: 5_000, level: Level(3), ledger_differs: false, assignment };
    samples.insert("server_answer.heard.level_3", sample(&assigned));
    every! { samples, ServerResponse:
        "server_answer.heard": ServerResponse::HeartbeatReceived { .. } =>
            ServerResponse::HeartbeatReceived { again_ms: 5_000, level: Level(1), ledger_differs: true, assignment: None },
        "server_answer.noted": ServerResponse::StatusUpdateRecorded { .. } =>
            ServerResponse::StatusUpdateRecorded { revision: Revision(13) },
        "server_answer.release": ServerResponse::Release(_) => ServerResponse::Release(Box::new(signed_release())),
        "server_answer.refused": ServerResponse::Refused { .. } =>
            ServerResponse::Refused { code: "not_found".into(), detail: "store point 5 does not exist".into() },
        "server_answer.unavailable": ServerResponse::Unavailable { .. } =>
            ServerResponse::Unavailable { detail: "no node led".into() },
        "server_answer.certificate": ServerResponse::Certificate(_) =>
            ServerResponse::Certificate(CertificateResponse::Current { again_ms: 60_000 }),
        "server_answer.archives": ServerResponse::Archives(_) => ServerResponse::Archives(ArchivePage {
            archives: vec![ListedArchive {
                copy: copy(),
                status: Status::Active,
                size: Size { bytes: 3, objects: 1 },
                damage: Some(Damage::Missing),
                terms: None,
                link: None,
            }],
            next: Some(ArchiveId(9)),
        }),
        "server_answer.labels": ServerResponse::Labels(_) => ServerResponse::Labels(vec![(copy(), contents().label)]),
        "server_answer.survey_record": ServerResponse::SurveyRecord(_) => ServerResponse::SurveyRecord(SurveyRecord {
            is_surveyed: true,
            write_obstacle: Some(WriteObstacle::NoSpace),
            unknown: vec![(copy(), contents())],
            next: Some(copy()),
        }),
        "server_answer.leftovers": ServerResponse::Leftovers(_) =>
            ServerResponse::Leftovers(vec![Leftover { id: MoveId(3), location, archive: ArchiveFate::Lost }]),
        "server_answer.repository_home": ServerResponse::RepositoryHome(_) => ServerResponse::RepositoryHome(Some(ServerId(2))),
    }
    every! { samples, CertificateResponse:
        "certificate_response.current": CertificateResponse::Current { .. } => CertificateResponse::Current { again_ms: 60_000 },
        "certificate_response.renewed": CertificateResponse::Renewed(_) => CertificateResponse::Renewed(CertificateFiles {
            certificate: "a certificate".into(),
            ca_certificate: "an authority".into(),
        }),
        "certificate_response.failed": CertificateResponse::Failed { .. } => CertificateResponse::Failed { detail: "no".into() },
    }
    every! { samples, AuthorityRequest:
        "authority_question.examine": AuthorityRequest::Examine { .. } =>
            AuthorityRequest::Examine { path: "/srv/first".into() },
        "authority_question.probe": AuthorityRequest::Probe { .. } =>
            AuthorityRequest::Probe { addresses: vec![address("10.0.0.7:4283")] },
        "authority_question.position": AuthorityRequest::Position => AuthorityRequest::Position,
    }
    every! { samples, AuthorityResponse:
        "authority_answer.found": AuthorityResponse::Found(_) => AuthorityResponse::Found(findings()),
        "authority_answer.examined": AuthorityResponse::Examined(_) => AuthorityResponse::Examined(Examined {
            findings: findings(),
            warnings: vec![
                PathWarning::DataDirectory { data_directory: "/var/lib/bursar".into() },
                PathWarning::InMemory,
                PathWarning::Unmounted { mount_point: "/srv".into() },
                PathWarning::RootFileSystem,
            ],
        }),
        "authority_answer.probed": AuthorityResponse::Probed(_) =>
            AuthorityResponse::Probed(vec![probed(ProbeOutcome::Reached { after_us: 350 })]),
        "authority_answer.position": AuthorityResponse::Position(_) =>
            AuthorityResponse::Position(Some(Cursor { epoch: Epoch(1), revision: Revision(42) })),
        "authority_answer.failed": AuthorityResponse::Failed { .. } => AuthorityResponse::Failed { detail: "no".into() },
    }
    add_data_path(&mut samples);
    add_repositories(&mut samples);
    add_mirrors(&mut samples);
    samples
}

fn copy() -> CopyId {
    CopyId { guid: ArchiveGuid([7; 16]), generation: cursor(5) }
}

fn terms() -> MergeTerms {
    MergeTerms { fence: cursor(6), reserve_percent: 5 }
}

fn contents() -> Contents {
    let label = Label { guid: "5f0c".into(), name: "ann".into(), platform: "x86_64-linux".into() };
    Contents {
        size: Size { bytes: 3, objects: 1 },
        is_complete: true,
        seal: Some(cursor(6)),
        label: Some(label),
        is_repository: false,
    }
}

fn add_data_path(samples: &mut BTreeMap<&'static str, Sample>) {
    let name = || ObjectName::parse("a.tar").unwrap();
    let object = || ObjectInfo::of(name(), b"abc");
    let ticket = Ticket {
        archive: ArchiveId(9),
        home: Location { server: ServerId(7), store_point: StorePointId(5), copy: copy() },
        access: Access::Backup,
        fence: cursor(6),
        reserve_percent: 5,
        expires_at: Timestamp(1_900_000_000_000),
    };
    // The signature also shows a change in the derivation of the key.
    let signer = TicketSigner::new(&ClusterKey::from_bytes(&[9; 32]).unwrap());
    samples.insert("ticket.level_6", sample(&signer.sign_for(&ticket, bursar_domain::Actor::Token(bursar_domain::TokenId(3)))));
    let ticket = signer.sign(&ticket);
    samples.insert("device_request", sample(&DeviceRequest { ticket, operation: ArchiveOperation::List }));
    samples.insert("copy_request", sample(&CopyRequest { id: MoveId(3), generation: cursor(6), operation: CopyOperation::Seal }));
    every! { samples, Access:
        "access.backup": Access::Backup => Access::Backup,
        "access.verify": Access::Verify => Access::Verify,
        "access.append": Access::Append => Access::Append,
        "access.restore": Access::Restore => Access::Restore,
    }
    every! { samples, ArchiveOperation:
        "archive_operation.put": ArchiveOperation::Put(_) => ArchiveOperation::Put(object()),
        "archive_operation.get": ArchiveOperation::Get { .. } =>
            ArchiveOperation::Get { name: name(), range: ByteRange { offset: 1, length: Some(2) } },
        "archive_operation.list": ArchiveOperation::List => ArchiveOperation::List,
        "archive_operation.delete": ArchiveOperation::Delete(_) => ArchiveOperation::Delete(name()),
        "archive_operation.verify": ArchiveOperation::Verify(_) => ArchiveOperation::Verify(name()),
    }
    every! { samples, CopyOperation:
        "copy_operation.list": CopyOperation::List => CopyOperation::List,
        "copy_operation.list_damaged": CopyOperation::ListDamaged => CopyOperation::ListDamaged,
        "copy_operation.list_removals": CopyOperation::ListRemovals => CopyOperation::ListRemovals,
        "copy_operation.merge": CopyOperation::Merge(_) => CopyOperation::Merge(terms()),
        "copy_operation.seal": CopyOperation::Seal => CopyOperation::Seal,
        "copy_operation.read": CopyOperation::Read(_) => CopyOperation::Read(vec![(object(), 1)]),
        "copy_operation.verify": CopyOperation::Verify(_) => CopyOperation::Verify(name()),
        "copy_operation.read_back": CopyOperation::ReadBack(_) => CopyOperation::ReadBack(vec![name()]),
        "copy_operation.list_leftover": CopyOperation::ListLeftover => CopyOperation::ListLeftover,
        "copy_operation.read_leftover": CopyOperation::ReadLeftover(_) => CopyOperation::ReadLeftover(object()),
    }
    every! { samples, ArchiveResponse:
        "archive_response.working": ArchiveResponse::Working => ArchiveResponse::Working,
        "archive_response.ready": ArchiveResponse::Ready => ArchiveResponse::Ready,
        "archive_response.object": ArchiveResponse::Object(_) => ArchiveResponse::Object(object()),
        "archive_response.page": ArchiveResponse::Page(_) =>
            ArchiveResponse::Page(Listing { objects: vec![object()], unreadable: vec![name()] }),
        "archive_response.done": ArchiveResponse::Done => ArchiveResponse::Done,
        "archive_response.refused": ArchiveResponse::Refused(_) =>
            ArchiveResponse::Refused(ArchiveRefusalCode::ArchiveMoving.because("sealed")),
        "archive_response.contents": ArchiveResponse::Contents { .. } => ArchiveResponse::Contents { size: 3, length: 2 },
        "archive_response.removals": ArchiveResponse::Removals { .. } => ArchiveResponse::Removals { version: 7, are_recorded: true },
        "archive_response.compared": ArchiveResponse::Compared(_) => ArchiveResponse::Compared(Comparison::Different),
    }
}

fn add_repositories(samples: &mut BTreeMap<&'static str, Sample>) {
    let (repository, signer) = (RepositoryName([8; 16]), TicketSigner::new(&ClusterKey::from_bytes(&[9; 32]).unwrap()));
    let secret = RepositorySecret::issue(&signer, repository, DestinationId(3), [7; 32]);
    samples
        .insert("repository_request", sample(&RepositoryRequest { repository, secret, operation: RepositoryOperation::Check }));
    samples.insert("object_kinds", sample(&ObjectKind::ALL));
    let key = ObjectKey { kind: ObjectKind::Data, id: Hash([6; 32]) };
    every! { samples, RepositoryOperation:
        "repository_operation.check": RepositoryOperation::Check => RepositoryOperation::Check,
        "repository_operation.stat": RepositoryOperation::Stat(_) => RepositoryOperation::Stat(key),
        "repository_operation.list": RepositoryOperation::List(_) => RepositoryOperation::List(ObjectKind::Locks),
        "repository_operation.get": RepositoryOperation::Get { .. } => RepositoryOperation::Get { key, range: ByteRange::ALL },
        "repository_operation.put": RepositoryOperation::Put { .. } => RepositoryOperation::Put { key, size: Some(3) },
        "repository_operation.delete": RepositoryOperation::Delete(_) => RepositoryOperation::Delete(key),
    }
}

fn add_mirrors(samples: &mut BTreeMap<&'static str, Sample>) {
    let to = CopyId { guid: ArchiveGuid([8; 16]), generation: cursor(6) };
    samples.insert("mirror_request", sample(&MirrorRequest { from: copy(), to, operation: MirrorOperation::Pull }));
    let size = Size { bytes: 3, objects: 1 };
    let linked = ListedArchive { copy: copy(), status: Status::Active, size, damage: None, terms: None, link: Some(cursor(6)) };
    samples.insert("listed_archive.linked", sample(&linked));
    every! { samples, MirrorOperation:
        "mirror_operation.list": MirrorOperation::List => MirrorOperation::List,
        "mirror_operation.read": MirrorOperation::Read(_) => MirrorOperation::Read(vec![(2, 1)]),
        "mirror_operation.verify": MirrorOperation::Verify(_) => MirrorOperation::Verify(ObjectName::parse("a.tar").unwrap()),
        "mirror_operation.compare": MirrorOperation::Compare(_) => MirrorOperation::Compare(Hash([6; 32])),
        "mirror_operation.pull": MirrorOperation::Pull => MirrorOperation::Pull,
        "mirror_operation.announce": MirrorOperation::Announce => MirrorOperation::Announce,
    }
    every! { samples, Comparison:
        "comparison.equal": Comparison::Equal { .. } => Comparison::Equal { removals_until: Some(7) },
        "comparison.different": Comparison::Different => Comparison::Different,
        "comparison.deletions_deferred": Comparison::DeletionsDeferred => Comparison::DeletionsDeferred,
        "comparison.source_lacks_objects": Comparison::SourceLacksObjects => Comparison::SourceLacksObjects,
    }
}

#[test]
fn messages_match_the_stored_bytes() {
    let written: BTreeMap<&str, &str> = CORPUS.lines().filter_map(|line| line.split_once(' ')).collect();
    let samples = samples();
    let lines: Vec<String> = samples.iter().map(|(name, sample)| format!("{name} {}", hex::encode(&sample.bytes))).collect();
    assert!(written.keys().eq(samples.keys()), "names differ; current messages:\n{}", lines.join("\n"));
    for (name, Sample { bytes, again }) in samples {
        assert_eq!(hex::encode(&bytes), written[name], "the encoding of {name} has changed");
        assert_eq!(again, bytes, "{name} does not round-trip");
    }
}
