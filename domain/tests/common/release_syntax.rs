//! The script syntax for commands on releases and their keys.

use bursar_domain::{
    Command, Hash, Level, Name, ReleaseId, ReleaseKeyId, Timestamp, Version,
    release::{self, File, Terms},
    release_key,
};

use super::{Arguments, number, shifted};

/// Parses a command on releases or release keys. `None` if it is about another object type.
pub fn command(verb: &[&str], arguments: &Arguments, now: Timestamp) -> Option<Command> {
    let command = match *verb {
        ["trust", "release-key", name] => Command::ReleaseKey(release_key::Command::Add {
            name: name.to_owned(),
            public_key: arguments.get("public-key").expect("public-key=<key>").to_owned(),
        }),
        ["remove", "release-key", key] => {
            Command::ReleaseKey(release_key::Command::Remove { release_key: ReleaseKeyId(number(key)) })
        }
        ["add", "release", version] => Command::Release(release::Command::Add {
            version: parsed(version),
            manifest: format!("{{\"version\":\"{version}\"}}\n"),
            signature: "untrusted comment: signature\n".into(),
            key: ReleaseKeyId(arguments.number("key").unwrap_or(1)),
            terms: Terms {
                minimum_version: parsed(arguments.get("minimum").unwrap_or("0.1.0")),
                level: arguments.number("level").map_or(Level::THIRD, Level),
                waiting_ms: 86_400_000,
                expires_at: arguments.get("expires").map(|shift| shifted(now, shift)),
                migrations: arguments.list("migrations").map(name).collect(),
                files: arguments.list("files").map(|platform| file(version, platform)).chain(apps(version, arguments)).collect(),
            },
        }),
        ["withdraw", "release", release] => Command::Release(release::Command::Withdraw {
            release: ReleaseId(number(release)),
            reason: arguments.get("reason").unwrap_or_default().to_owned(),
        }),
        _ => return None,
    };
    Some(command)
}

fn parsed(version: &str) -> Version {
    version.parse().expect("numbers separated by dots")
}

fn name(text: &str) -> Name {
    Name::parse("name", text).expect("valid name")
}

fn apps(version: &str, arguments: &Arguments) -> Vec<File> {
    arguments.list("apps").map(|platform| File { component: name("backup app"), ..file(version, platform) }).collect()
}

/// The file that installs the server on a platform. Its hash is that of the platform's name.
fn file(version: &str, platform: &str) -> File {
    File {
        component: name("server"),
        platform: name(platform),
        name: name(&format!("bursar-{version}-{platform}")),
        bytes: 41_000_000,
        sha256: Hash::of(platform.as_bytes()),
    }
}
