//! Commands for releases and the keys that sign them.

use bursar_domain::{
    Command, Hash, Level, Name, ReleaseId, ReleaseKeyId, State, Version, cluster,
    release::{self, File, Terms},
    release_key,
};

use super::{History, MINUTE_MS};
use crate::dice::Dice;

impl History {
    /// A command on releases, their keys or the provider, or the start of an upgrade. Without a key, there can be no release.
    pub(super) fn release(&mut self, state: &State) -> Command {
        if let Some(start) = self.start_upgrade(state) {
            return start;
        }
        if self.dice.chance(2) {
            let provider = self.dice.pick(&["Example Hosting", ""]).to_owned();
            return Command::Cluster(cluster::Command::SetProvider { provider });
        }
        if state.release_keys().is_empty() || self.dice.chance(25) {
            return Command::ReleaseKey(self.release_key(state));
        }
        if self.dice.chance(70) {
            return Command::Release(self.add_release(state));
        }
        let offered: Vec<_> = state.releases().iter().filter(|release| release.is_offered()).map(|release| release.id).collect();
        let reason = self.dice.pick(&["it loses data", "it loses data", ""]).to_owned();
        Command::Release(release::Command::Withdraw { release: self.known_or_any(&offered, ReleaseId), reason })
    }

    fn release_key(&mut self, state: &State) -> release_key::Command {
        let known: Vec<_> = state.release_keys().iter().map(|key| key.id).collect();
        if !known.is_empty() && self.dice.chance(50) {
            return release_key::Command::Remove { release_key: self.known_or_any(&known, ReleaseKeyId) };
        }
        // Sometimes a key is added again, or is truncated.
        let public_key = match (state.release_keys().first(), self.dice.below(20)) {
            (Some(known), 0) => known.public_key.clone(),
            (_, 1) => "RWQ".to_owned(),
            _ => format!("RW{:054}", self.dice.number()),
        };
        release_key::Command::Add { name: self.name(), public_key }
    }

    fn add_release(&mut self, state: &State) -> release::Command {
        let keys: Vec<_> = state.release_keys().iter().map(|key| key.id).collect();
        // Devices can be upgraded only to a version that all authority nodes run.
        let installed = state.authority_nodes().iter().filter_map(|node| Version::of_program(node.version.as_str())).min();
        let version = installed.filter(|_| self.dice.chance(25)).unwrap_or_else(|| version(&mut self.dice));
        release::Command::Add {
            manifest: format!("{{\"version\":\"{version}\"}}"),
            signature: "a signature".into(),
            key: self.known_or_any(&keys, ReleaseKeyId),
            terms: self.terms(),
            version,
        }
    }

    fn terms(&mut self) -> Terms {
        let name = |text: &str| Name::parse("name", text).expect("valid name");
        let file = |platform: &str| File {
            component: name("server"),
            platform: name(platform),
            name: name("server.tar.gz"),
            bytes: 41_000_000,
            sha256: Hash::of(platform.as_bytes()),
        };
        let app = self.dice.chance(80).then(|| File { component: name("backup app"), ..file("Mac") });
        let now = self.now;
        let oldest = "0.1".parse().expect("valid version");
        Terms {
            // Most machines can be upgraded.
            minimum_version: version(&mut self.dice).min(oldest),
            // Few fleets support the highest level, which the finalization needs.
            level: self.dice.pick(&[Level::SUPPORTED, Level::THIRD]),
            waiting_ms: self.dice.below(48) * 60 * MINUTE_MS,
            // Some releases have expired already.
            expires_at: self.dice.perhaps(50, |dice| now.plus_ms(dice.below(3) * 60 * MINUTE_MS)),
            migrations: self.dice.perhaps(30, |_| name("archive index")).into_iter().collect(),
            files: ["Linux", "Windows"].into_iter().take(self.dice.within(0..3)).map(file).chain(app).collect(),
        }
    }
}

/// A version that is sometimes older than the authority's. Some versions are equal in another spelling.
fn version(dice: &mut Dice) -> Version {
    let (minor, patch) = (dice.below(4), dice.below(4));
    let text = if patch == 0 && dice.chance(50) { format!("0.{minor}") } else { format!("0.{minor}.{patch}") };
    text.parse().expect("numbers separated by dots")
}
