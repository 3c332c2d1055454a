//! Specimens of devices and device groups: one value for every variant.

use std::collections::BTreeMap;

use bursar_domain::{
    DeviceGroupId, DeviceId,
    destination::DailyWindow,
    device::{self, App, Device, Step, Upgrade},
    device_group::{self, Change, DeviceGroup, FailureSample, Pause, ReleaseObstacle, Rollout, Settings},
    encoding::{DecodeError, decode, encode},
};

use super::{
    Hash, LATER, NOW, RELEASE, Reading, Rejection, STAMP, Specimen, StoredRequest, name, refusal, refused, text, version,
};

pub(super) const DEVICE: DeviceId = DeviceId(70_000);
pub(super) const DEVICE_GROUP: DeviceGroupId = DeviceGroupId(300);

pub(super) fn rows() -> Vec<Specimen> {
    let groups = family! { "device_group": DeviceGroup => DeviceGroup, |group| group, |group| group;
        "upgrading": DeviceGroup { rollout: Some(_), .. } => upgrading(None),
        "plain": DeviceGroup { .. } => group(),
    };
    let pauses = family! { "device_upgrade_pause": Pause => DeviceGroup, |pause| upgrading(Some(pause)), pause;
        "requested": Pause::Requested => Pause::Requested,
        "failures": Pause::Failures => Pause::Failures,
    };
    fn pause(group: &DeviceGroup) -> &Pause {
        group.rollout.as_ref().and_then(|rollout| rollout.paused.as_ref()).expect("a pause")
    }
    let devices = family! { "device": Device => Device, |device| device, |device| device;
        "revoked": Device { revocation: Some(_), .. } =>
            Device { revocation: Some(bursar_domain::device::Revocation::Final), ..device() },
        "deactivated": Device { deactivated: true, .. } => Device { deactivated: true, ..device() },
        "upgrading": Device { upgrade: Some(_), .. } => at_step(Step::Offered),
        "plain": Device { .. } => device(),
    };
    fn step(device: &Device) -> &Step {
        &device.upgrade.as_ref().expect("an upgrade").step
    }
    let steps = family! { "device_step": Step => Device, at_step, step;
        "offered": Step::Offered => Step::Offered,
        "upgraded": Step::Upgraded => Step::Upgraded,
        "failed": Step::Failed { .. } => Step::Failed { detail: text("no space left on device") },
    };
    fn obstacle(stored: &StoredRequest) -> &ReleaseObstacle {
        let Rejection::ReleaseNotForDevices { obstacle, .. } = refusal(stored) else { panic!("expected an obstacle") };
        obstacle
    }
    let refused_for = |obstacle| refused(Rejection::ReleaseNotForDevices { version: version("4.3.5"), obstacle });
    let obstacles = family! { "release_obstacle": ReleaseObstacle => StoredRequest, refused_for, obstacle;
        "withdrawn": ReleaseObstacle::Withdrawn => ReleaseObstacle::Withdrawn,
        "no_apps": ReleaseObstacle::NoApps => ReleaseObstacle::NoApps,
        "authority_older": ReleaseObstacle::AuthorityOlder(_) => ReleaseObstacle::AuthorityOlder(Some(version("4.2"))),
    };
    [groups, pauses, devices, steps, obstacles].into_iter().flatten().collect()
}

fn group() -> DeviceGroup {
    DeviceGroup {
        id: DEVICE_GROUP,
        name: name("Laptops"),
        enrollment_key: Some(Hash([6; 32])),
        settings: settings(),
        devices: 400,
        rollout: None,
        backups: Default::default(),
        created: STAMP,
        changed: STAMP,
    }
}

fn upgrading(paused: Option<Pause>) -> DeviceGroup {
    let rollout = Rollout {
        release: RELEASE,
        started: STAMP.revision,
        resumed_at: Some(NOW),
        completed_at: Some(LATER),
        last_offer_at: NOW,
        paused,
        wave: 2,
        wave_since: NOW,
        test_device: Some(DEVICE),
        in_progress: BTreeMap::from([(DEVICE, NOW)]),
        upgraded: 300,
        failed: 2,
        sample: FailureSample { results: 200, failures: 1 },
    };
    DeviceGroup { rollout: Some(rollout), ..group() }
}

pub(super) fn settings() -> Settings {
    Settings {
        automatic: true,
        waves: vec![10, 100],
        wave_ms: 3_600_000,
        parallel: 300,
        failure_percent: 5,
        window: DailyWindow { from_minute: 1_320, to_minute: 360 },
    }
}

pub(super) fn change() -> Change {
    Change { waves: Some(vec![20, 100]), parallel: Some(7), ..Change::default() }
}

pub(super) fn apps() -> Vec<App> {
    vec![App { component: name("backup app"), version: version("4.3.5") }]
}

fn device() -> Device {
    Device {
        id: DEVICE,
        guid: name("00ff"),
        name: name("laptop-7"),
        platform: name("x86_64-linux"),
        group: DEVICE_GROUP,
        apps: apps(),
        secret: Hash([8; 32]),
        upgrade: None,
        last_seen: LATER,
        deactivated: false,
        revocation: None,
        created: STAMP,
        changed: STAMP,
    }
}

fn at_step(step: Step) -> Device {
    Device {
        upgrade: Some(Upgrade { release: RELEASE, apps: apps(), step, since: NOW, offered: STAMP.revision, failures: 1 }),
        ..device()
    }
}

pub(super) fn enroll() -> device::Command {
    device::Command::Enroll {
        key: Hash([6; 32]),
        guid: "00ff".into(),
        name: "laptop-7".into(),
        platform: "x86_64-linux".into(),
        apps: apps(),
        secret: Hash([8; 32]),
    }
}

pub(super) fn enrolled() -> device::Event {
    device::Event::Enrolled {
        device: DEVICE,
        guid: name("00ff"),
        name: name("laptop-7"),
        platform: name("x86_64-linux"),
        group: DEVICE_GROUP,
        apps: apps(),
        secret: Hash([8; 32]),
    }
}

pub(super) fn created() -> device_group::Event {
    device_group::Event::Created { group: DEVICE_GROUP, name: name("Laptops"), settings: settings() }
}
