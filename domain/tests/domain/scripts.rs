//! Golden tests: scripts with one command per line, followed by its indented result.
//!
//! `SNAPSHOTS=overwrite scripts/test domain scripts::` updates the results. Review the
//! changes before you commit them.
//!
//! ```text
//! # Comments explain the scenario.
//! founder: found store=1
//!   created authority node 1
//!   1 cluster 01010101010101010101010101010101 created
//!   2 authority node 1 created the cluster at n1.example:4283
//! ```
//!
//! A line is `<actor> [key=<key>] [if-match=<cursor>] [planned-on=<revision>|none]: <command>`, or one of
//!
//! - `at +61m`: change the leader's clock, also backwards (`at -5s`);
//! - `fleet servers=2 archives=1`: start with a [`Fleet`] that has a store point on each server, and archives on the first;
//!   `offsite=1` adds a second destination with that many servers;
//! - `lead`: apply the commands that the leader plans for archives and mirrors;
//! - `state`: print the revision and the digest;
//! - `repeat 100 <line>`: repeat a line, with the count in place of each `{n}`.
//!
//! The actor `user 1` is a user with its newest token, or with `token=<id>`. `sign-in 1` is a user who signs in.
//!
//! The audience of an event is printed after it, unless it is for administrators only: `→ server 1`.

#[path = "../common/access_syntax.rs"]
mod access_syntax;
#[path = "../common/archive_syntax.rs"]
mod archive_syntax;
#[path = "../common/device_syntax.rs"]
mod device_syntax;
#[path = "../common/fleet_syntax.rs"]
mod fleet_syntax;
#[path = "../common/mirror_syntax.rs"]
mod mirror_syntax;
#[path = "../common/notification_syntax.rs"]
mod notification_syntax;
#[path = "../common/release_syntax.rs"]
mod release_syntax;
#[path = "../common/upgrade_syntax.rs"]
mod upgrade_syntax;

use std::{collections::BTreeMap, fmt::Write as _, fs, path::Path};

use bursar_domain::{
    Actor, Audience, AuthorityNodeId, ClusterId, Command, Decision, DestinationId, Duty, ExpectedRevision, Hash, JoinTokenId,
    Level, ObjectRef, OperationId, Proposal, RequestId, Revision, Sealed, ServerId, SiteId, State, StoreId, StorePointId,
    Submission, Timestamp, TokenId, UserId,
    authority_node::{self, Facts},
    cluster,
    destination::{self, Balancing, Change, DailyWindow, FreeSpaceThresholds},
    encoding::encode,
    invariants, join_token,
    operation::{self, Step, WaitCode},
    site, token,
};
use bursar_testing::{Fleet, Ledger};
use snapbox::{Assert, Data, assert::DEFAULT_ACTION_ENV};

#[test]
fn scripts_match_their_results() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let entries = fs::read_dir(&folder).expect("the scripts").map(|entry| entry.expect("directory entry").path());
    let mut paths: Vec<_> = entries.filter(|path| path.extension().is_some_and(|extension| extension == "script")).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {}", folder.display());
    let golden = Assert::new().action_env(DEFAULT_ACTION_ENV);
    let mut differences = String::new();
    for path in paths {
        // `raw` compares the exact text: snapbox neither expands wildcards such as `[..]` nor replaces backslashes.
        let script = Data::read_from(&path, None).raw();
        if let Err(difference) = golden.try_eq(None, ScriptRunner::run(&script.to_string()).into(), script) {
            differences += &difference.to_string();
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

/// The state of a running script.
#[derive(Default)]
struct ScriptRunner {
    ledger: Ledger,
    now: Timestamp,
    requests: u64,
}

/// A replacement for the hash of a request body. As in requests, an unset optional field does not change it.
fn fingerprint(command: &Command) -> Hash {
    let request = RequestId::parse("any").expect("visible ASCII");
    let (actor, command) = (Actor::Founder, command.clone());
    let bare = Submission { actor, request, fingerprint: Hash::ZERO, expected: None, planned_on: None, command };
    Hash::of(&encode(&bare))
}

impl ScriptRunner {
    /// Runs a script and returns it with the actual results.
    fn run(script: &str) -> String {
        let mut runner = Self::default();
        let mut output = String::new();
        for line in script.lines().filter(|line| !line.starts_with(' ')) {
            writeln!(output, "{line}").expect("memory");
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            for result in runner.line(line) {
                writeln!(output, "  {result}").expect("memory");
            }
            let violations = invariants::violations(&runner.ledger.state);
            assert_eq!(violations, [], "after {line}");
        }
        output
    }

    fn line(&mut self, line: &str) -> Vec<String> {
        if let Some(shift) = line.strip_prefix("at ") {
            self.now = shifted(self.now, shift);
            return vec![format!("the clock says {}", self.now)];
        }
        if let Some(arguments) = line.strip_prefix("fleet ") {
            return self.start_with_fleet(&Arguments::read(arguments));
        }
        if line == "lead" {
            return self.lead();
        }
        if line == "state" {
            let state = &self.ledger.state;
            return vec![format!("revision {}, sound, digest {}", state.revision(), state.digest())];
        }
        if let Some(rest) = line.strip_prefix("repeat ") {
            let (times, line) = rest.split_once(' ').expect("repeat <times> <line>");
            return self.repeat(times.parse().expect("a number of times"), line);
        }
        let submission = self.submission(line);
        let decision = self.put(submission);
        self.describe(&decision)
    }

    fn start_with_fleet(&mut self, arguments: &Arguments) -> Vec<String> {
        let mut fleet = Fleet::new(arguments.number("servers").expect("servers=<number>"), 1);
        if let Some(servers) = arguments.number("offsite") {
            fleet.add_offsite(servers);
        }
        for _ in 0..arguments.number("archives").unwrap_or(0_u64) {
            fleet.add_archive(StorePointId(1), 100);
        }
        *self = Self { requests: fleet.proposals.len() as u64, ledger: fleet.ledger, now: fleet.now };
        vec![format!("the clock says {}", self.now)]
    }

    fn lead(&mut self) -> Vec<String> {
        let plan = Fleet { ledger: self.ledger.clone(), proposals: Vec::new(), now: self.now }.archive_plan();
        let mut lines = Vec::new();
        for command in plan {
            self.requests += 1;
            lines.push(format!("{command}:"));
            let request = RequestId::minted(&format!("request-{}", self.requests)).expect("a request id");
            let (fingerprint, planned_on) = (fingerprint(&command), Some(self.ledger.state.revision()));
            let decision =
                self.put(Submission { actor: Fleet::LEADER, request, fingerprint, expected: None, planned_on, command });
            lines.extend(self.describe(&decision));
        }
        lines
    }

    fn repeat(&mut self, times: u64, line: &str) -> Vec<String> {
        let mut counts = BTreeMap::new();
        for iteration in 1..=times {
            let submission = self.submission(&line.replace("{n}", &iteration.to_string()));
            let decision = self.put(submission);
            *counts.entry(result(&decision)).or_insert(0_u64) += 1;
        }
        counts.into_iter().map(|(result, count)| format!("{count} times {result}")).collect()
    }

    fn put(&mut self, submission: Submission) -> Decision {
        let before = (self.ledger.state.digest(), self.ledger.state.cursor());
        let decision = self.ledger.put(&Proposal { time: self.now, submission });
        if decision.events.is_empty() {
            assert_eq!(
                (self.ledger.state.digest(), self.ledger.state.cursor()),
                before,
                "the state must not change without events"
            );
        }
        decision
    }

    fn describe(&self, decision: &Decision) -> Vec<String> {
        let mut lines = vec![result(decision)];
        if let Err(rejection) = &decision.outcome {
            lines.push(format!("remedy: {}", rejection.remedy()));
        }
        let records = &self.ledger.journal[self.ledger.journal.len() - decision.events.len()..];
        lines.extend(records.iter().map(|Sealed { record, .. }| match record.audience {
            Audience::Administrators => format!("{} {}", record.revision, record.event),
            audience => format!("{} {} → {audience}", record.revision, record.event),
        }));
        lines
    }

    fn submission(&mut self, line: &str) -> Submission {
        self.requests += 1;
        let (head, command) = line.split_once(": ").unwrap_or_else(|| panic!("expected <actor>: <command>: {line}"));
        let head = Arguments::read(head);
        let actor = head.actor(&self.ledger.state);
        let command = self.command(actor, &Arguments::read(command));
        let object = command.subject();
        let planned_on = match head.get("planned-on") {
            None => matches!(actor, Actor::Duty(_)).then(|| self.ledger.state.revision()),
            Some("none") => None,
            Some(revision) => Some(Revision(revision.parse().expect("a revision"))),
        };
        Submission {
            actor,
            request: match head.get("key") {
                Some(key) => RequestId::parse(key),
                None => RequestId::minted(&format!("request-{}", self.requests)),
            }
            .expect("a request id"),
            fingerprint: fingerprint(&command),
            expected: head.get("if-match").map(|cursor| ExpectedRevision {
                object: object.expect("if-match needs an existing object"),
                at: cursor.parse().expect("a cursor"),
            }),
            planned_on,
            command,
        }
    }

    fn command(&self, actor: Actor, arguments: &Arguments) -> Command {
        let verb: Vec<_> = arguments.positional.iter().map(String::as_str).collect();
        match verb[..] {
            ["found"] => Command::Cluster(cluster::Command::Found {
                cluster: ClusterId([1; 16]),
                license_key: vec![1; 32],
                ca_certificate: arguments.get("certificate").unwrap_or("certificate").to_owned(),
                sealed_ca_key: vec![2; 48],
                setup_secret: Hash::of(b"setup"),
                level: arguments.get("level").map(|level| Level(number(level))),
                node: arguments.facts(),
            }),
            ["raise", "level", level] => Command::Cluster(cluster::Command::RaiseLevel { level: Level(number(level)) }),
            ["issue", "token", name] => Command::Token(token::Command::Issue {
                name: name.to_owned(),
                secret: arguments.secret("secret"),
                expires_at: arguments.get("expires").map(|shift| shifted(self.now, shift)),
                setup_secret: arguments.get("setup").map(|secret| Hash::of(secret.as_bytes())),
                service: arguments.get("service") == Some("yes"),
                grants: access_syntax::grants(arguments),
            }),
            ["revoke", "token", token] => Command::Token(token::Command::Revoke { token: TokenId(number(token)) }),
            ["invite"] => Command::JoinToken(join_token::Command::Issue {
                secret: arguments.secret("secret"),
                expires_at: shifted(self.now, arguments.get("expires").unwrap_or("+1h")),
            }),
            ["withdraw", token] => Command::JoinToken(join_token::Command::Revoke { token: JoinTokenId(number(token)) }),
            ["create", "site", name] => Command::Site(site::Command::Create {
                name: name.to_owned(),
                expected_latency_ms: arguments.number("latency").unwrap_or(5),
            }),
            ["edit", "site", site] => Command::Site(site::Command::Edit {
                site: SiteId(number(site)),
                name: arguments.get("name").map(str::to_owned),
                expected_latency_ms: arguments.number("latency"),
            }),
            ["remove", "site", site] => Command::Site(site::Command::Remove { site: SiteId(number(site)) }),
            ["create", "destination", name] => Command::Destination(destination::Command::Create {
                name: name.to_owned(),
                description: arguments.get("description").unwrap_or_default().to_owned(),
                site: arguments.number("site").map(SiteId),
                offered: arguments.get("offered") != Some("no"),
                balancing: arguments.balancing().unwrap_or_default(),
                free_space: arguments.free_space().unwrap_or_default(),
            }),
            ["edit", "destination", destination] => Command::Destination(destination::Command::Edit {
                destination: DestinationId(number(destination)),
                change: Change {
                    name: arguments.get("name").map(str::to_owned),
                    description: arguments.get("description").map(str::to_owned),
                    site: arguments.number("site").map(SiteId),
                    offered: arguments.get("offered").map(|offered| offered != "no"),
                    balancing: arguments.balancing(),
                    free_space: arguments.free_space(),
                },
            }),
            ["remove", "destination", destination] => {
                Command::Destination(destination::Command::Remove { destination: DestinationId(number(destination)) })
            }
            ["admit"] => {
                let facts = arguments.facts();
                // The key is derived from the store unless one is given.
                let public_key = arguments.get("key").map_or_else(|| Hash::of(&facts.store.0), |key| Hash::of(key.as_bytes()));
                Command::AuthorityNode(authority_node::Command::Admit { secret: arguments.secret("secret"), public_key, facts })
            }
            ["announce", node] => Command::AuthorityNode(authority_node::Command::Announce {
                node: AuthorityNodeId(number(node)),
                facts: arguments.facts(),
            }),
            ["place", "node", node] => Command::AuthorityNode(authority_node::Command::Edit {
                node: AuthorityNodeId(number(node)),
                site: arguments.number("site").map(SiteId),
            }),
            ["remove", "node", node] => {
                Command::AuthorityNode(authority_node::Command::Remove { node: AuthorityNodeId(number(node)) })
            }
            ["settle", "node", node] => {
                Command::AuthorityNode(authority_node::Command::Settle { node: AuthorityNodeId(number(node)) })
            }
            ["report", "operation", operation] => Command::Operation(operation::Command::Report {
                operation: OperationId(number(operation)),
                step: arguments.get("step").map(step),
                waiting_on: arguments.get("waits").map(wait).into_iter().collect(),
            }),
            ["cancel", "operation", operation] => {
                Command::Operation(operation::Command::Cancel { operation: OperationId(number(operation)) })
            }
            _ => fleet_syntax::command(&verb, arguments, self.now)
                .or_else(|| access_syntax::command(&verb, arguments))
                .or_else(|| release_syntax::command(&verb, arguments, self.now))
                .or_else(|| upgrade_syntax::command(&verb, arguments))
                .or_else(|| device_syntax::command(&verb, arguments))
                .or_else(|| notification_syntax::command(&verb, arguments))
                .or_else(|| mirror_syntax::command(&verb, arguments, actor, &self.ledger.state, self.now))
                .or_else(|| archive_syntax::command(&verb, arguments, actor, &self.ledger.state))
                .unwrap_or_else(|| panic!("no such command: {}", verb.join(" "))),
        }
    }
}

/// Formats the outcome in one line.
fn result(decision: &Decision) -> String {
    match &decision.outcome {
        Ok(reply) if decision.repeated => format!("{reply} at revision {}, from an earlier request", decision.revision),
        Ok(reply) => reply.to_string(),
        Err(rejection) => format!("rejected {}: {rejection}", rejection.code()),
    }
}

/// The arguments of a line: positional ones in order, and `key=value` pairs.
struct Arguments {
    positional: Vec<String>,
    named: BTreeMap<String, String>,
}

impl Arguments {
    /// Arguments are separated by spaces. A quoted argument can contain spaces and the escapes `\n`, `\t`, `\"` and `\u{7}`, and
    /// `"x"*128` repeats a text 128 times.
    fn read(line: &str) -> Self {
        let mut arguments = Self { positional: Vec::new(), named: BTreeMap::new() };
        let mut rest = line.trim_start();
        while !rest.is_empty() {
            let bare = rest.find([' ', '"', '=']).unwrap_or(rest.len());
            let key = rest[bare..].starts_with('=').then(|| &rest[..bare]);
            let value = key.map_or(rest, |_| &rest[bare + 1..]);
            let (text, remaining) = match value.strip_prefix('"') {
                Some(quoted) => unquoted(quoted),
                None => {
                    let (text, remaining) = value.split_at(value.find(' ').unwrap_or(value.len()));
                    (text.to_owned(), remaining)
                }
            };
            match key {
                Some(key) => drop(arguments.named.insert(key.to_owned(), text)),
                None => arguments.positional.push(text),
            }
            rest = remaining.trim_start();
        }
        arguments
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.named.get(key).map(String::as_str)
    }

    fn number<N: TryFrom<u64>>(&self, key: &str) -> Option<N> {
        self.get(key).map(number)
    }

    /// The items of a list that is separated by commas. Empty if it is missing.
    fn list(&self, key: &str) -> impl Iterator<Item = &str> {
        self.get(key).into_iter().flat_map(|items| items.split(',')).filter(|item| !item.is_empty())
    }

    fn secret(&self, key: &str) -> Hash {
        Hash::of(self.get(key).unwrap_or_else(|| panic!("{key}= is missing")).as_bytes())
    }

    fn actor(&self, state: &State) -> Actor {
        let arguments: Vec<_> = self.positional.iter().map(String::as_str).collect();
        match arguments[..] {
            ["founder"] => Actor::Founder,
            ["joiner"] => Actor::Joiner,
            ["membership", "duty"] => Actor::Duty(Duty::Membership),
            ["join", "duty"] => Actor::Duty(Duty::Join),
            ["detection", "duty"] => Actor::Duty(Duty::FailureDetection),
            ["upgrade", "duty"] => Actor::Duty(Duty::Upgrade),
            ["notification", "duty"] => Actor::Duty(Duty::Notification),
            ["archives", "duty"] => Actor::Duty(Duty::Archives),
            ["server", server] => Actor::Server(ServerId(number(server))),
            ["token", token] => Actor::Token(TokenId(number(token))),
            ["sign-in", user] => Actor::SignIn(UserId(number(user))),
            ["user", user] => {
                let user = UserId(number(user));
                let newest = || state.tokens().iter().rev().find(|token| token.user == Some(user)).map(|token| token.id);
                let token = self.number("token").map(TokenId).or_else(newest);
                Actor::User { user, token: token.unwrap_or(TokenId(0)) }
            }
            ["node", node] => Actor::AuthorityNode(AuthorityNodeId(number(node))),
            _ => panic!("unknown actor: {}", arguments.join(" ")),
        }
    }

    fn facts(&self) -> Facts {
        let store: u8 = self.number("store").expect("store=<number>");
        Facts {
            store: StoreId([store; 16]),
            peer_address: self.get("address").map_or_else(|| format!("n{store}.example:4283"), str::to_owned),
            api_address: format!("n{store}.example:4285"),
            control_address: format!("n{store}.example:4288"),
            version: self.get("version").unwrap_or("0.1.0").to_owned(),
            supported: Level(self.number("supports").unwrap_or(1)),
            platform: self.get("platform").map(str::to_owned),
        }
    }

    fn balancing(&self) -> Option<Balancing> {
        let keys = ["balancing", "variance", "window", "rate", "concurrency"];
        keys.iter().any(|key| self.get(key).is_some()).then(|| {
            let defaults = Balancing::default();
            Balancing {
                enabled: self.get("balancing") != Some("off"),
                allowed_variance_percent: self.number("variance").unwrap_or(defaults.allowed_variance_percent),
                window: self.get("window").map(|window| {
                    let (from, to) = window.split_once('-').expect("a window is <from>-<to>");
                    DailyWindow { from_minute: number(from), to_minute: number(to) }
                }),
                rate_bytes_per_second: self.number("rate"),
                concurrency: self.number("concurrency").unwrap_or(defaults.concurrency),
            }
        })
    }

    fn free_space(&self) -> Option<FreeSpaceThresholds> {
        let (warning, critical) = self.get("free-space")?.split_once('/').expect("thresholds are <warning>/<critical>");
        Some(FreeSpaceThresholds { warning_percent: number(warning), critical_percent: number(critical) })
    }
}

/// Parses a quoted text up to the closing quote, with its repetition, and returns the rest.
fn unquoted(quoted: &str) -> (String, &str) {
    let mut text = String::new();
    let mut characters = quoted.chars();
    loop {
        match characters.next().expect("a closing quote") {
            '"' => break,
            '\\' => text.push(match characters.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                Some('"') => '"',
                Some('u') => {
                    let (digits, remaining) = characters.as_str().split_once('}').expect("a closing brace");
                    characters = remaining.chars();
                    let code = u32::from_str_radix(digits.trim_start_matches('{'), 16).expect("hexadecimal digits");
                    char::from_u32(code).expect("a character")
                }
                other => panic!("no such escape: {other:?}"),
            }),
            character => text.push(character),
        }
    }
    match characters.as_str().strip_prefix('*') {
        None => (text, characters.as_str()),
        Some(rest) => {
            let (times, remaining) = rest.split_at(rest.find(' ').unwrap_or(rest.len()));
            (text.repeat(number(times)), remaining)
        }
    }
}

fn number<N: TryFrom<u64>>(text: &str) -> N {
    let number: u64 = text.parse().unwrap_or_else(|_| panic!("{text} is not a number"));
    N::try_from(number).unwrap_or_else(|_| panic!("{text} is too large"))
}

fn shifted(from: Timestamp, shift: &str) -> Timestamp {
    let (back, amount) = shift.strip_prefix('-').map_or((false, shift.trim_start_matches('+')), |amount| (true, amount));
    let digits = amount.find(|character: char| !character.is_ascii_digit()).expect("a unit: ms, s, m or h");
    let unit = match &amount[digits..] {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        unit => panic!("no such unit: {unit}"),
    };
    let milliseconds = number::<u64>(&amount[..digits]) * unit;
    Timestamp(if back { from.0.saturating_sub(milliseconds) } else { from.0 + milliseconds })
}

fn step(name: &str) -> Step {
    match name {
        "contacted" => Step::Contacted,
        "certified" => Step::Certified,
        "learning" => Step::Learning,
        "caught-up" => Step::CaughtUp,
        _ => panic!("no such step: {name}"),
    }
}

/// Parses a wait such as `node_unreachable:2`: the code, and the id of the node or server.
fn wait(text: &str) -> (WaitCode, ObjectRef) {
    let (code, object) = text.split_once(':').expect("a wait is <code>:<node or server>");
    let codes = [WaitCode::NodeUnreachable, WaitCode::NodeCatchingUp, WaitCode::MembershipChange, WaitCode::ServerUnreachable];
    let code = codes.into_iter().find(|known| known.code() == code).unwrap_or_else(|| panic!("no such code: {code}"));
    let object = match code {
        WaitCode::ServerUnreachable => ServerId(number(object)).into(),
        _ => AuthorityNodeId(number(object)).into(),
    };
    (code, object)
}
