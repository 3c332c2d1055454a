//! Commands for devices and their groups.

use std::sync::Arc;

use bursar_domain::{
    Actor, AuthorityNodeId, Command, DeviceGroupId, DeviceId, Hash, Name, ReleaseId, State, Version,
    destination::DailyWindow,
    device::{self, App, Device, SEEN_MS},
    device_group::{self, Change, next_releases},
};

use super::History;

impl History {
    /// An actor and its command on devices or their groups. Most devices check in, and some cannot be upgraded.
    pub(super) fn device(&mut self, state: &State, administrator: Actor) -> (Actor, Command) {
        let nodes: Vec<_> = state.authority_nodes().iter().filter(|node| node.intent.is_present()).map(|node| node.id).collect();
        let node = Actor::AuthorityNode(self.known_or_any(&nodes, AuthorityNodeId));
        if state.device_groups().is_empty() || self.dice.chance(35) {
            return (administrator, Command::DeviceGroup(self.device_group(state)));
        }
        let devices: Vec<_> = state.devices().iter().map(|device| device.id).collect();
        let is_upgrading =
            |device: &&Arc<Device>| device.upgrade.as_ref().is_some_and(|upgrade| upgrade.step == device::Step::Offered);
        let upgrading = state.devices().iter().find(is_upgrading).map(|device| device.id);
        // Otherwise upgrades would rarely end.
        let device = match upgrading.filter(|_| self.dice.chance(50)) {
            Some(device) => device,
            None => self.known_or_any(&devices, DeviceId),
        };
        if devices.is_empty() || self.dice.chance(10) {
            return (node, Command::Device(self.enroll(state)));
        }
        match self.dice.below(20) {
            0 => (administrator, device::Command::Remove { device }.into()),
            1 => {
                let groups: Vec<_> = state.device_groups().iter().map(|group| group.id).collect();
                let group = Some(self.known_or_any(&groups, DeviceGroupId));
                (administrator, device::Command::Edit { device, name: self.dice.chance(50).then(|| self.name()), group }.into())
            }
            2 => {
                self.wait_ms(SEEN_MS);
                (node, device::Command::RecordContact { devices: vec![device] }.into())
            }
            3 | 4 => {
                self.wait_ms(device_group::QUIET_MS);
                (node, Command::Device(self.check_in(state, device)))
            }
            _ => (node, Command::Device(self.check_in(state, device))),
        }
    }

    fn device_group(&mut self, state: &State) -> device_group::Command {
        let groups: Vec<_> = state.device_groups().iter().map(|group| group.id).collect();
        let group = self.known_or_any(&groups, DeviceGroupId);
        let mut paused = state.device_groups().iter().filter(|group| group.is_paused() == Some(true));
        if let Some(paused) = paused.next().filter(|_| self.dice.chance(70)) {
            return device_group::Command::Resume { group: paused.id };
        }
        match self.dice.below(20) {
            _ if groups.is_empty() => device_group::Command::Create { name: self.name(), settings: self.settings() },
            0 | 1 => device_group::Command::Create { name: self.name(), settings: self.settings() },
            2 | 3 => {
                let name = self.dice.chance(50).then(|| self.name());
                device_group::Command::Edit { group, name, settings: self.settings() }
            }
            4 => device_group::Command::Remove { group },
            5..=7 => {
                let key = self.dice.perhaps(90, |dice| Hash::of(&dice.below(5).to_le_bytes()));
                device_group::Command::ChangeKey { group, key }
            }
            8..=11 => {
                let releases: Vec<_> = state.releases().iter().map(|release| release.id).collect();
                device_group::Command::Upgrade { group, release: self.known_or_any(&releases, ReleaseId), test_device: None }
            }
            12..=14 => device_group::Command::Pause { group },
            _ => device_group::Command::Resume { group },
        }
    }

    fn settings(&mut self) -> Change {
        Change {
            automatic: self.dice.perhaps(50, |dice| dice.chance(70)),
            waves: self.dice.perhaps(50, |dice| dice.pick(&[vec![100], vec![50, 100], vec![100, 50]])),
            wave_ms: Some(0),
            parallel: self.dice.perhaps(50, |dice| dice.pick(&[1, 2, 0])),
            failure_percent: self.dice.perhaps(50, |dice| dice.pick(&[0, 50, 100])),
            window: self.dice.perhaps(5, |_| DailyWindow { from_minute: 0, to_minute: 720 }),
        }
    }

    fn enroll(&mut self, state: &State) -> device::Command {
        let keys: Vec<_> = state.device_groups().iter().filter_map(|group| group.enrollment_key).collect();
        device::Command::Enroll {
            key: self.known_or_any(&keys, |number| Hash::of(&number.to_le_bytes())),
            guid: self.dice.below(20).to_string(),
            name: self.name(),
            platform: "x86_64-linux".into(),
            apps: vec![app("0.0.1")],
            secret: Hash::of(&self.dice.below(2).to_le_bytes()),
        }
    }

    fn check_in(&mut self, state: &State, id: DeviceId) -> device::Command {
        let device = state.devices().get(id);
        let offered = device.and_then(|device| device.upgrade.as_ref()).filter(|upgrade| upgrade.step == device::Step::Offered);
        let has_failed = offered.is_some() && self.dice.chance(30);
        let apps = match (offered, device) {
            (Some(upgrade), _) if !has_failed && self.dice.chance(70) => upgrade.apps.clone(),
            (_, Some(device)) if self.dice.chance(90) => device.apps.clone(),
            _ => vec![app("0.0.1")],
        };
        let release = device.and_then(|device| next_releases(state, device.group, self.now).next());
        device::Command::CheckIn {
            device: id,
            apps,
            failure: has_failed.then(|| "the disk is full".to_owned()),
            available: release.map(|release| (release.id, vec![App { version: release.version.clone(), ..app("0.0.1") }])),
        }
    }
}

pub(super) fn app(version: &str) -> App {
    let version: Version = version.parse().expect("a version");
    App { component: Name::parse("component", "backup app").expect("a name"), version }
}
