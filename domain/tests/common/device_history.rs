//! A history of devices and the upgrade of their group, in a cluster at the fourth level.

use bursar_domain::{
    Actor, AuthorityNodeId, Command, DeviceGroupId, DeviceId, Hash, Level, Name, ReleaseId, Version,
    authority_node::Facts,
    device::{self, App},
    device_group::{self, Change},
    release,
};
use bursar_testing::{ADMINISTRATOR, Founding, first_token, node_facts};

use crate::release_history::{add, trust};

const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const GROUP: DeviceGroupId = DeviceGroupId(1);
const RELEASE: ReleaseId = ReleaseId(1);

/// The commands of the history, with their actors. An hour passes between them, so that a contact is due.
pub fn commands() -> Vec<(Actor, Command)> {
    let facts = Facts { supported: Level::FOURTH, version: "0.2.0".into(), ..node_facts(1) };
    let founding = Founding { level: Some(Level::FOURTH), ..Founding::by(facts) };
    let of_group = |command: device_group::Command| (ADMINISTRATOR, Command::from(command));
    let of_device = |command: device::Command| (NODE, Command::from(command));
    let settings = Change { waves: Some(vec![100]), wave_ms: Some(0), ..Change::default() };
    let renamed = Some("Notebooks".to_owned());
    let mut commands = vec![
        (Actor::Founder, founding.command()),
        (Actor::Founder, first_token()),
        (ADMINISTRATOR, trust("Publisher", "RWQBAgMEBQYHCEBBQkNERUZHSElKS0xNTk9QUVJTVFVWV1hZWltcXV5f")),
        (ADMINISTRATOR, add_app()),
        of_group(device_group::Command::Create { name: "Laptops".into(), settings }),
        of_group(device_group::Command::Create { name: "Unused".into(), settings: Change::default() }),
        of_group(device_group::Command::Remove { group: DeviceGroupId(2) }),
        of_group(device_group::Command::Edit { group: GROUP, name: renamed, settings: Change::default() }),
        of_group(device_group::Command::ChangeKey { group: GROUP, key: Some(Hash::of(b"key")) }),
        of_device(enroll("ann")),
        of_device(enroll("bob")),
        of_device(enroll("cat")),
        of_group(device_group::Command::Upgrade { group: GROUP, release: RELEASE, test_device: Some(DeviceId(1)) }),
        of_device(check_in(1, "0.1.0", None)),
        of_device(check_in(1, "0.2.0", None)),
        of_device(check_in(2, "0.1.0", None)),
        of_device(check_in(2, "0.1.0", Some("the disk is full"))),
        of_group(device_group::Command::Pause { group: GROUP }),
        of_group(device_group::Command::Resume { group: GROUP }),
        (ADMINISTRATOR, device::Command::Edit { device: DeviceId(2), name: Some("bert".into()), group: None }.into()),
        of_device(device::Command::RecordContact { devices: vec![DeviceId(3)] }),
        (ADMINISTRATOR, device::Command::Remove { device: DeviceId(3) }.into()),
    ];
    // A day without offers completes the upgrade.
    commands.extend(vec![of_device(check_in(1, "0.2.0", None)); 24]);
    commands
}

fn add_app() -> Command {
    let mut command = add("0.2.0");
    if let Command::Release(release::Command::Add { terms, .. }) = &mut command {
        terms.files[0].component = apps("0.2.0").remove(0).component;
    }
    command
}

fn enroll(name: &str) -> device::Command {
    device::Command::Enroll {
        key: Hash::of(b"key"),
        guid: format!("guid of {name}"),
        name: name.into(),
        platform: "x86_64-linux".into(),
        apps: apps("0.1.0"),
        secret: Hash::of(name.as_bytes()),
    }
}

fn check_in(device: u64, version: &str, failure: Option<&str>) -> device::Command {
    let available = (version != "0.2.0").then(|| (RELEASE, apps("0.2.0")));
    device::Command::CheckIn { device: DeviceId(device), apps: apps(version), failure: failure.map(str::to_owned), available }
}

fn apps(version: &str) -> Vec<App> {
    let version: Version = version.parse().expect("a version");
    vec![App { component: Name::parse("component", "backup app").expect("a name"), version }]
}
