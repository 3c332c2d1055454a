//! A history of an upgrade with one node and an excluded storage server, in a cluster at the third level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, DestinationId, Duty, Hash, Level, ReleaseId, Revision, ServerGuid, ServerId, UpgradeId,
    authority_node::{self, Facts},
    cluster,
    server::{self, Introduction, Ports},
    upgrade::{self, Check, Machine, Observed, Options, Report},
};
use bursar_testing::{ADMINISTRATOR, Founding, LICENSE_KEY, create_site, first_token, node_facts, server_program};

use crate::{
    BEGINNING,
    free_space::create_destination,
    release_history::{add, trust},
};

const NODE: AuthorityNodeId = AuthorityNodeId(1);
const SERVER: ServerId = ServerId(1);
const UPGRADE: UpgradeId = UpgradeId(1);

/// The commands of the history, with their actors.
pub fn commands() -> Vec<(Actor, Command)> {
    let founding = Founding { level: Some(Level::THIRD), ..Founding::by(facts("0.1.0")) };
    let (node, machine) = (Actor::AuthorityNode(NODE), Machine::AuthorityNode(NODE));
    let duty = Actor::Duty(Duty::Upgrade);
    let announce = authority_node::Command::Announce { node: NODE, facts: facts("0.2.0") };
    let of_upgrade = |actor, command| (actor, Command::Upgrade(command));
    let exclude = upgrade::Command::Exclude { upgrade: UPGRADE, server: SERVER, reason: "new disks".into() };
    let accept = upgrade::Command::Accept { upgrade: UPGRADE, check: Check::NodesRespond, reason: "a test".into() };
    vec![
        (Actor::Founder, founding.command()),
        (Actor::Founder, first_token()),
        (ADMINISTRATOR, Command::Cluster(cluster::Command::SetProvider { provider: "Example Hosting".into() })),
        (ADMINISTRATOR, trust("Publisher", "RWQBAgMEBQYHCEBBQkNERUZHSElKS0xNTk9QUVJTVFVWV1hZWltcXV5f")),
        (ADMINISTRATOR, add("0.2.0")),
        (ADMINISTRATOR, create_site("Dublin")),
        (ADMINISTRATOR, Command::Destination(create_destination())),
        (ADMINISTRATOR, Command::Server(add_server(server_program().supported))),
        (Actor::Duty(Duty::Join), Command::Server(server::Command::JoinSucceeded { server: SERVER })),
        of_upgrade(ADMINISTRATOR, start()),
        of_upgrade(ADMINISTRATOR, upgrade::Command::Pause { upgrade: UPGRADE }),
        of_upgrade(ADMINISTRATOR, exclude),
        of_upgrade(ADMINISTRATOR, accept),
        of_upgrade(ADMINISTRATOR, upgrade::Command::Resume { upgrade: UPGRADE }),
        of_upgrade(node, upgrade::Command::Report { upgrade: UPGRADE, machine, report: Report::Prepared }),
        of_upgrade(duty, upgrade::Command::Order { upgrade: UPGRADE, machine }),
        (node, Command::AuthorityNode(announce)),
        of_upgrade(duty, upgrade::Command::Confirm { upgrade: UPGRADE, machine }),
        of_upgrade(duty, upgrade::Command::Complete { upgrade: UPGRADE }),
        of_upgrade(ADMINISTRATOR, upgrade::Command::Finalize { upgrade: UPGRADE }),
        (ADMINISTRATOR, add("0.3.0")),
        of_upgrade(ADMINISTRATOR, upgrade::Command::RecordRefusal { release: ReleaseId(2) }),
    ]
}

fn facts(version: &str) -> Facts {
    Facts { version: version.into(), supported: Level::THIRD, platform: Some("x86_64-linux".into()), ..node_facts(1) }
}

pub fn add_server(supported: Level) -> server::Command {
    let facts = server::Facts {
        guid: ServerGuid([1; 16]),
        primary_address: "ark.example:4288".into(),
        secondary_address: None,
        ports: Ports { peer: 4283, transfer: 4286 },
        public_key: Hash::of(b"key"),
        tls_fingerprint: Hash::of(b"certificate"),
        program: server::ProgramFacts { supported, ..server_program() },
    };
    let expires_at = BEGINNING.plus_ms(3_600_000);
    let introduction = Introduction { facts, secret: Hash::of(b"string"), expires_at, license_key: LICENSE_KEY.into() };
    server::Command::Add { destination: DestinationId(1), name: "ark".into(), introduction }
}

fn start() -> upgrade::Command {
    upgrade::Command::Start {
        release: ReleaseId(1),
        options: Options::default(),
        accept: [Check::FaultTolerance, Check::SelfManaged].map(|check| (check, "a test".to_owned())).into(),
        exclude: Vec::new(),
        observed: Observed { responding: vec![NODE], ..Observed::default() },
        plan: Revision(1_000),
    }
}
