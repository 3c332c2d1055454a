//! Scripts written for a released command line keep working.
//!
//! Each line of `cli.txt` is `command | usage | flags`. The test builds a command line for each flag, with values that the
//! release accepted, and parses it.

use bursar::arguments::Arguments;
use clap::{CommandFactory, FromArgMatches};

use super::Release;

/// The flags without a value.
const SWITCHES: &str = "--all --allow-cleartext-token --disable --dry-run --enable --force --help --in-place --json --mirror \
                        --mirrors --new-second-factor --new-setup-secret --no-apps --no-authorization --no-client-secret \
                        --no-mirror --no-schedule --no-server-ca --no-wait --non-voting --off --offline --once \
                        --rehearse-upgrade --remove --reset --sample --service --stale --stop --supervise --unless-selected \
                        --version --wait --watch --wide --without-delay --yes";

/// A line of `cli.txt`.
struct Command<'a> {
    /// The program and its subcommands: `bursar site add`.
    name: &'a str,
    /// The required flags, and the positional arguments.
    usage: &'a str,
    flags: &'a str,
}

pub fn commands_and_flags_still_parse(release: &Release) {
    let interface = release.read("cli.txt");
    let commands: Vec<_> = interface.lines().map(Command::of_line).collect();
    // Building the definition takes much longer than parsing a command line.
    let mut program = Arguments::command();
    let mut parse = |args: Vec<String>| match program.try_get_matches_from_mut(&args) {
        Ok(matches) => Arguments::from_arg_matches(&matches).map(drop).map_err(|error| format!("{}: {error}", args.join(" "))),
        Err(error) if error.use_stderr() => Err(format!("{}: {error}", args.join(" "))),
        // The help or the version.
        Err(_) => Ok(()),
    };
    let (mut refused, mut checked) = (Vec::new(), 0);
    for command in &commands {
        refused.extend(parse(command.line(&commands, None, true)).err());
        for flag in command.flags.split_whitespace() {
            // Some flags replace an optional argument.
            let parsed = parse(command.line(&commands, Some(flag), true));
            refused.extend(parsed.or_else(|_| parse(command.line(&commands, Some(flag), false))).err());
            checked += 1;
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
    assert!(checked > 800, "{checked}");
}

impl<'a> Command<'a> {
    fn of_line(line: &'a str) -> Self {
        let [name, usage, flags] = line.splitn(3, " | ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        Self { name, usage: usage.strip_prefix(name).unwrap_or(usage), flags }
    }

    /// A complete command line with this flag, and with the optional positional arguments if `optional` is set.
    fn line(&self, all: &[Self], flag: Option<&str>, optional: bool) -> Vec<String> {
        let mut args: Vec<_> = self.name.split(' ').map(str::to_owned).collect();
        args.extend(flag.into_iter().flat_map(|flag| self.flag_with_value(flag)));
        args.extend(self.required_args(all, flag, optional));
        args
    }

    /// The arguments that the usage requires besides `flag`.
    fn required_args(&self, all: &[Self], flag: Option<&str>, optional: bool) -> Vec<String> {
        let (mut args, (choices, usage)) = (Vec::new(), split_choice(self.usage));
        if let Some(first) = choices.first().filter(|_| flag.is_none_or(|flag| !choices.contains(&flag))) {
            args.extend(self.flag_with_value(first));
        }
        // The usage omits a required flag if another one can replace it.
        let replaceable = match self.name {
            "bursar cluster edit" => Some("--site"),
            "bursar credential add" | "bursar device add" => Some("--out"),
            "bursar identity-provider map" => Some("--grant"),
            _ => None,
        };
        if let Some(required) = replaceable.filter(|required| Some(*required) != flag && !usage.contains(required)) {
            args.extend(self.flag_with_value(required));
        }
        let mut parts = usage.split_whitespace();
        while let Some(part) = parts.next() {
            match part {
                "<COMMAND>" => {
                    // The flags of the program itself are for commands that use the API.
                    let prefix = if self.name == "bursar" { "bursar status".to_owned() } else { format!("{} ", self.name) };
                    let inner = all.iter().find(|inner| inner.name.starts_with(&prefix)).expect("the command has subcommands");
                    args.extend(inner.name.rsplit(' ').next().map(str::to_owned));
                    args.extend(inner.required_args(all, flag, optional));
                }
                // Subcommands have their own lines.
                "[COMMAND]" => {}
                _ if part.starts_with("--") => {
                    parts.next();
                    if Some(part) != flag {
                        args.extend(self.flag_with_value(part));
                    }
                }
                _ if part.starts_with('[') && !optional => {}
                _ => args.push(positional_value(part).to_owned()),
            }
        }
        args
    }

    /// A flag with its value, after another flag that it requires.
    fn flag_with_value(&self, flag: &str) -> Vec<String> {
        let prerequisite = match (self.name, flag) {
            (_, "--supervise") => Some("--json"),
            (_, "--token-name") => Some("--setup-secret-file=file"),
            (_, "--device-address") => Some("--listen-devices=0.0.0.0:4287"),
            (_, "--device-dir") => Some("--destination=1"),
            ("bursar login", "--password-file" | "--code" | "--new-second-factor") => Some("--user=ann"),
            ("bursar upgrade report", "--force") => Some("--out=file"),
            _ => None,
        };
        prerequisite.into_iter().chain([flag]).chain(self.flag_value(flag)).map(str::to_owned).collect()
    }

    /// A value that the releases accepted for a flag; `None` for a switch.
    fn flag_value(&self, flag: &str) -> Option<&'static str> {
        Some(match flag {
            "--version" if self.name == "bursar release stamp" => "4.3.5",
            _ if SWITCHES.split(' ').any(|switch| switch == flag) => return None,
            "--output" | "--log-format" => "json",
            "--url" | "--device-url" => "https://node-1:4285",
            _ if flag.ends_with("-address") => "node-1:4288",
            _ if flag.starts_with("--listen-") => "0.0.0.0:4288",
            "--balancing" if self.name.starts_with("bursar destination") => "false",
            "--offered" => "true",
            "--accepting-data" | "--accepting-new-archives" | "--automatic" | "--balancing" | "--enabled" => "off",
            "--email" | "--overview" | "--webhook" if self.name == "bursar alert configure" => "off",
            "--for" if self.name == "bursar alert mute" => "5m",
            "--accept" | "--exclude" => "name=reason",
            "--access" => "restore",
            "--allow" | "--deny" => "site.read",
            "--app" => "backup app=4.3.5",
            "--at" | "--confirmation" | "--critical-after" | "--heartbeat" | "--mirror-lag-limit" | "--trash"
            | "--warn-after" => "2h",
            "--to" if self.name == "bursar archive rollback" => "2h",
            "--format" => "slack",
            "--parameter" => "prompt=consent",
            "--require-second-factor" => "on",
            "--head" => "9297680d700a254e3e574e560ed0b2a814c4d251cf61b7028e3ea8b7f484eaf1",
            "--if-match" => "1-42",
            "--max-age" => "90d",
            "--max-size" | "--quota" | "--rate" | "--mirror-rate" => "500GB",
            "--ports" => "auto",
            "--range" => "0-99",
            "--security" => "tls",
            "--severity" => "warning",
            "--sort" => "-name",
            "--window" | "--mirror-window" => "22:00-06:00",
            _ => "5",
        })
    }
}

/// Splits a usage such as `<--for <SPAN>|--until <TIME>> <SERVER>` into the flags of which one is required, and the rest.
fn split_choice(usage: &str) -> (Vec<&str>, &str) {
    if !usage.starts_with("<--") {
        return (Vec::new(), usage);
    }
    let (choice, rest) = usage.split_once(">> ").unwrap_or((usage, ""));
    (choice.split(['<', '>', '|', ' ']).filter(|word| word.starts_with("--")).collect(), rest)
}

/// A value that the releases accepted for a positional argument.
fn positional_value(name: &str) -> &'static str {
    match name.trim_matches(['<', '>', '[', ']', '.']) {
        "KIND" => "server_offline",
        "NODE=ADDRESS" => "2=node-2:4283",
        "SHELL" => "bash",
        "SIZE" => "500GB",
        _ => "5",
    }
}
