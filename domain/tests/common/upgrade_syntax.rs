//! The script syntax for commands on upgrades, and on the provider who manages the environment.

use bursar_domain::{
    AuthorityNodeId, Command, Hash, ReleaseId, Revision, ServerId, Timestamp, UpgradeId, cluster,
    upgrade::{self, Check, Failure, Machine, Observed, Options, Report},
};

use super::{Arguments, number, shifted};

/// Parses a command on upgrades or the provider. `None` if it is about another object type.
///
/// `reason=` applies to all checks in `accept=` and all servers in `exclude=`. Without `responding=`, the first three nodes
/// respond.
pub fn command(verb: &[&str], arguments: &Arguments) -> Option<Command> {
    let upgrade = UpgradeId(arguments.number("upgrade").unwrap_or(1));
    let reason = arguments.get("reason").unwrap_or_default().to_owned();
    let command = match *verb {
        ["set", "provider", provider] => {
            return Some(Command::Cluster(cluster::Command::SetProvider { provider: provider.to_owned() }));
        }
        ["start", "upgrade"] => start(arguments, &reason),
        [verb, "upgrade", upgrade] => {
            let upgrade = UpgradeId(number(upgrade));
            match verb {
                "pause" => upgrade::Command::Pause { upgrade },
                "resume" => upgrade::Command::Resume { upgrade },
                "abort" => upgrade::Command::Abort { upgrade },
                "finalize" => upgrade::Command::Finalize { upgrade },
                "complete" => upgrade::Command::Complete { upgrade },
                _ => return None,
            }
        }
        ["exclude", "server", server] => upgrade::Command::Exclude { upgrade, server: ServerId(number(server)), reason },
        ["accept", "check", name] => upgrade::Command::Accept { upgrade, check: check(name), reason },
        ["report", report, kind, id] => {
            let report = match report {
                "prepared" => Report::Prepared,
                "recalled" => Report::Recalled,
                "failed" => {
                    let detail = arguments.get("detail").unwrap_or_default().to_owned();
                    Report::Failed { failure: failure(arguments.get("failure").expect("failure=<failure>")), detail }
                }
                _ => return None,
            };
            upgrade::Command::Report { upgrade, machine: machine(kind, id)?, report }
        }
        ["order", kind, id] => upgrade::Command::Order { upgrade, machine: machine(kind, id)? },
        ["confirm", kind, id] => upgrade::Command::Confirm { upgrade, machine: machine(kind, id)? },
        ["stop-waiting-for", kind, id] => upgrade::Command::GiveUp { upgrade, machine: machine(kind, id)? },
        _ => return None,
    };
    Some(Command::Upgrade(command))
}

fn start(arguments: &Arguments, reason: &str) -> upgrade::Command {
    let duration_ms = |text: &str| shifted(Timestamp(0), text).0;
    let free_bytes = arguments.list("free").map(|free| {
        let (node, bytes) = free.split_once(':').expect("free space is <node>:<bytes>");
        (AuthorityNodeId(number(node)), number(bytes))
    });
    upgrade::Command::Start {
        release: ReleaseId(arguments.number("release").expect("release=<release>")),
        options: Options {
            parallel: arguments.number("parallel").unwrap_or(1),
            pause_ms: arguments.get("pause").map_or(0, duration_ms),
            finalize_after_ms: arguments.get("finalize-after").map(duration_ms),
        },
        accept: arguments.list("accept").map(|name| (check(name), reason.to_owned())).collect(),
        exclude: arguments.list("exclude").map(|server| (ServerId(number(server)), reason.to_owned())).collect(),
        observed: Observed {
            responding: match arguments.get("responding") {
                Some(_) => arguments.list("responding").map(number).map(AuthorityNodeId).collect(),
                None => (1..=3).map(AuthorityNodeId).collect(),
            },
            free_bytes: free_bytes.collect(),
            missing_files: arguments.list("missing").map(|platform| Hash::of(platform.as_bytes())).collect(),
            incompatible_apps: Vec::new(),
        },
        plan: Revision(arguments.number("plan").unwrap_or(u64::MAX)),
    }
}

fn machine(kind: &str, id: &str) -> Option<Machine> {
    match kind {
        "node" => Some(Machine::AuthorityNode(AuthorityNodeId(number(id)))),
        "server" => Some(Machine::Server(ServerId(number(id)))),
        _ => None,
    }
}

fn check(name: &str) -> Check {
    Check::ALL.iter().copied().find(|check| check.code() == name).unwrap_or_else(|| panic!("no such check: {name}"))
}

fn failure(name: &str) -> Failure {
    match name {
        "disk" => Failure::Disk,
        "start" => Failure::Start,
        _ => panic!("no such failure: {name}"),
    }
}
