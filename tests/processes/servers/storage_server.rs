//! Tests of `bursar storage-server init` and `connection-string`, and of the doctor on a storage server.

use std::{
    fs,
    net::TcpListener,
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use bursar_agent::{ConnectionStringRefusal, DataDirectory};
use bursar_domain::Timestamp;
use bursar_net::{DiskFiles, MasterLicenseKey, SystemClock, WallClock};
use bursar_wire::{ConnectionString, ConnectionStringError};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    BURSAR, free_addresses,
    ownership::{SERVICE, give_to_service, not_of_service, snapshot},
    program::{bursar, doctor},
    stderr_of,
};

const LICENSE: &str = "BURSAR-00000-00000-00000";

/// A directory with a master license key and a path for a storage server.
struct Machine {
    folder: TempDir,
}

/// The result of a run of the program.
#[derive(Debug)]
struct CommandOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Machine {
    fn new() -> Self {
        let machine = Self { folder: tempfile::tempdir().expect("a temporary directory") };
        fs::write(machine.license(), LICENSE).expect("the license key");
        fs::set_permissions(machine.license(), fs::Permissions::from_mode(0o600)).expect("the license key");
        machine
    }

    fn dir(&self) -> PathBuf {
        self.folder.path().join("server")
    }

    fn license(&self) -> PathBuf {
        self.folder.path().join("license.key")
    }

    /// Initialises a server with the default arguments, some of them replaced.
    fn init(&self, changed: &[(&str, &str)]) -> CommandOutput {
        let license = self.license().display().to_string();
        let defaults = [
            ("--name", "store-7"),
            ("--primary-address", "store-7.example:4288"),
            ("--secondary-address", "10.0.0.7:4288"),
            ("--license-key-file", license.as_str()),
        ];
        let mut arguments = vec!["storage-server", "init"];
        let is_changed = |flag: &str| changed.iter().any(|(changed, _)| *changed == flag);
        for (flag, value) in defaults.iter().filter(|(flag, _)| !is_changed(flag)).chain(changed) {
            arguments.extend([flag, value]);
        }
        self.run(&arguments)
    }

    fn issue_connection_string(&self) -> CommandOutput {
        self.run(&["storage-server", "connection-string"])
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        let output = bursar(&[arguments, &["--dir"]].concat(), &self.dir());
        let text = |bytes| String::from_utf8(bytes).expect("text");
        CommandOutput { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
    }

    /// Whether the server in the data directory accepts a connection string.
    fn check(&self, string: &ConnectionString) -> Result<(), ConnectionStringRefusal> {
        let directory = DataDirectory::open(Arc::new(DiskFiles), &self.dir()).expect("a storage server");
        directory
            .valid_connection_string()
            .expect("the file reads")
            .expect("there is a valid connection string")
            .check(string.secret.hash(), now())
    }
}

impl CommandOutput {
    /// The printed connection string, which must be the only output.
    fn line(&self) -> &str {
        assert_eq!(self.code, Some(0), "{self:?}");
        let line = self.stdout.strip_suffix('\n').expect("a whole line");
        assert!(!line.contains(char::is_whitespace), "the line has nothing else: {line:?}");
        line
    }

    fn connection_string(&self) -> ConnectionString {
        ConnectionString::decode(self.line()).expect("a connection string")
    }

    /// The error message of a command that must fail with this exit code.
    fn refusal(&self, code: i32) -> &str {
        assert_eq!(self.code, Some(code), "{self:?}");
        assert_eq!(self.stdout, "", "a failed command prints no data");
        &self.stderr
    }
}

fn now() -> Timestamp {
    Timestamp(SystemClock.now_unix_ms())
}

fn license_key(text: &str) -> Vec<u8> {
    MasterLicenseKey::parse(text).expect("a license key").public_key()
}

#[test]
fn init_prints_a_valid_connection_string() {
    let machine = Machine::new();
    let made = machine.init(&[]);
    println!("{made:?}");
    let string = made.connection_string();
    assert_eq!(string.name, "store-7");
    assert_eq!(string.primary_address.to_string(), "store-7.example:4288");
    assert_eq!(string.secondary_address.as_ref().map(ToString::to_string).as_deref(), Some("10.0.0.7:4288"));
    assert_eq!((string.peer_port, string.transfer_port), (4283, 4286));
    assert_eq!(string.version, env!("CARGO_PKG_VERSION"));
    assert_eq!(string.expires_at.since_ms(string.issued_at), 24 * 3_600 * 1_000);
    assert_eq!(string.check(now(), &license_key(LICENSE)), Ok(()));
    assert_eq!(string.check(now(), &license_key("BURSAR-00000-00000-00001")), Err(ConnectionStringError::ForeignLicense));
    assert!(matches!(string.check(string.expires_at, &license_key(LICENSE)), Err(ConnectionStringError::Expired { .. })));
    assert_eq!(machine.check(&string), Ok(()));
    assert!(made.stderr.contains(&string.expires_at.to_string()), "the message shows the expiry: {}", made.stderr);
    assert!(!made.stderr.contains(made.line()), "the connection string is printed only to standard output");
}

#[test]
fn json_output_has_the_connection_string() {
    let machine = Machine::new();
    let init = || machine.init(&[("--output", "json")]);
    let again = || machine.run(&["storage-server", "connection-string", "-o", "json"]);
    for command in [&init as &dyn Fn() -> CommandOutput, &again] {
        let answer = command();
        let document: Value = serde_json::from_str(&answer.stdout).unwrap_or_else(|error| panic!("{error}: {answer:?}"));
        let string = ConnectionString::decode(document["connection_string"].as_str().expect("a text")).expect("it decodes");
        assert_eq!(document["guid"], string.guid.to_string());
        assert_eq!(document["expires_at"], string.expires_at.to_string());
        assert_eq!(document["directory"], machine.dir().display().to_string());
        assert_eq!(machine.check(&string), Ok(()));
    }
}

#[test]
fn data_directory_is_private_and_has_no_plain_secrets() {
    let machine = Machine::new();
    let string = machine.init(&[]).connection_string();
    machine.issue_connection_string().connection_string();
    let mode = |path: &Path| fs::metadata(path).expect("a file").permissions().mode() & 0o7777;
    assert_eq!(mode(&machine.dir()), 0o700);
    let mut names = Vec::new();
    for entry in fs::read_dir(machine.dir()).expect("a directory") {
        let path = entry.expect("an entry").path();
        assert_eq!(mode(&path), 0o600, "{}", path.display());
        let contents = fs::read_to_string(&path).expect("a text");
        assert!(!contents.contains(LICENSE), "{} holds the license key", path.display());
        assert!(!contents.contains(string.secret.expose()), "{} holds the one-time secret", path.display());
        names.push(path.file_name().expect("a name").to_string_lossy().into_owned());
    }
    names.sort();
    let expected =
        ["bursar.toml", "connection-string.lock", "connection-string.toml", "identity.toml", "lock", "node.crt", "node.key"];
    assert_eq!(names, expected);
}

#[test]
fn second_connection_string_invalidates_the_first() {
    let machine = Machine::new();
    let first = machine.init(&[]).connection_string();
    let again = machine.issue_connection_string();
    let second = again.connection_string();
    assert!(again.stderr.contains("are invalid now"), "{}", again.stderr);
    assert_eq!((second.guid, &second.public_key, second.certificate), (first.guid, &first.public_key, first.certificate));
    assert_eq!(machine.check(&first), Err(ConnectionStringRefusal::Voided));
    assert_eq!(machine.check(&second), Ok(()));
}

#[test]
fn directory_in_use_is_refused() {
    let machine = Machine::new();
    fs::create_dir(machine.dir()).expect("a directory");
    fs::set_permissions(machine.dir(), fs::Permissions::from_mode(0o700)).expect("a directory");
    fs::write(machine.dir().join("notes.txt"), "mine").expect("a file");
    let occupied = machine.init(&[]);
    let messages = occupied.refusal(1);
    assert!(messages.contains("notes.txt") && messages.contains("choose an empty directory"), "{messages}");
    assert!(messages.ends_with("next: bursar storage-server init --help\n"), "{messages}");
    assert_eq!(fs::read_dir(machine.dir()).expect("a directory").count(), 1, "a refused command writes nothing");
    fs::remove_file(machine.dir().join("notes.txt")).expect("a file");

    let first = machine.init(&[]).connection_string();
    let again = machine.init(&[]);
    let messages = again.refusal(1);
    assert!(messages.contains("already has a server") && messages.contains("storage-server connection-string"), "{messages}");
    assert_eq!(machine.check(&first), Ok(()), "the existing server is unchanged");
}

#[test]
fn commands_without_a_storage_server_suggest_init() {
    let machine = Machine::new();
    let nothing = machine.issue_connection_string();
    let messages = nothing.refusal(1);
    assert!(messages.contains("bursar storage-server init"), "{messages}");
    let uninitialised = machine.run(&["storage-server", "run"]);
    assert!(uninitialised.refusal(1).ends_with("next: bursar storage-server init --help\n"), "{uninitialised:?}");
}

#[test]
fn directory_of_another_role_is_refused_with_its_role() {
    let authority = ["authority", "init", "--peer-address", "127.0.0.1:4283", "--api-address", "127.0.0.1:4285"];
    let assert_wrong_role = |machine: &Machine, arguments: &[&str], actual: &str, role: &str| {
        let answer = machine.run(arguments);
        let (messages, dir) = (answer.refusal(2), machine.dir().display().to_string());
        assert!(
            messages.starts_with(&format!("error: {dir} is the data directory of {actual}, but this command is for ")),
            "{messages}"
        );
        assert!(messages.ends_with(&format!("\nnext: bursar {role} run --dir {dir}\n")), "{messages}");
    };
    let node = Machine::new();
    assert_eq!(node.run(&authority).code, Some(0));
    for arguments in [["storage-server", "run"], ["storage-server", "connection-string"]] {
        assert_wrong_role(&node, &arguments, "an authority node", "authority");
    }
    let server = Machine::new();
    server.init(&[]).line();
    let before = fs::read_dir(server.dir()).expect("a directory").count();
    for arguments in [&["authority", "run"][..], &authority] {
        assert_wrong_role(&server, arguments, "a storage server", "storage-server");
    }
    assert_eq!(fs::read_dir(server.dir()).expect("a directory").count(), before, "a refused command writes nothing");
}

#[test]
fn usage_errors_name_the_command_to_try_next() {
    let machine = Machine::new();
    let uninitialised = machine.run(&["authority", "run"]);
    assert!(uninitialised.refusal(1).ends_with("next: bursar authority init --help\n"), "{uninitialised:?}");
    let unnamed = machine.run(&["storage-server", "init", "--name", "store-7"]);
    assert!(unnamed.refusal(2).ends_with("\nnext: bursar storage-server init --help\n"), "{unnamed:?}");
    let no_demo = machine.run(&["demo", "--stop"]);
    assert!(no_demo.refusal(1).ends_with(" demo --help\n"), "{no_demo:?}");
}

#[test]
fn license_key_must_exist_and_be_private_and_valid() {
    let machine = Machine::new();
    let without = machine.run(&["storage-server", "init", "--name", "store-7", "--primary-address", "10.0.0.7:4288"]);
    assert!(without.refusal(2).contains("--license-key-file"), "{without:?}");
    let refused = |code| {
        let answer = machine.init(&[]);
        assert!(answer.refusal(code).contains(&machine.license().display().to_string()), "{answer:?}");
        assert!(!machine.dir().exists(), "a refused command creates no directory");
        answer.stderr
    };
    fs::set_permissions(machine.license(), fs::Permissions::from_mode(0o644)).expect("the license key");
    assert!(refused(1).contains("chmod 600"));
    fs::set_permissions(machine.license(), fs::Permissions::from_mode(0o600)).expect("the license key");
    fs::write(machine.license(), "too short").expect("the license key");
    assert!(refused(2).contains("16 to 256 visible characters"));
    fs::remove_file(machine.license()).expect("the license key");
    let absent = refused(1);
    assert!(absent.contains("does not exist"), "{absent}");
    let advice = absent.split_once("\nhint: ").expect("a hint").1;
    assert!(advice.starts_with("The key is license.key in the data directory of the authority node"), "{absent}");
    assert!(advice.ends_with("\nnext: bursar storage-server init --help\n"), "{absent}");
}

#[test]
fn invalid_addresses_and_names_are_refused() {
    let machine = Machine::new();
    for (changed, messages) in [
        (("--primary-address", "store-7.example"), "the port is missing"),
        (("--primary-address", "a b:4288"), "letters, digits, dots"),
        (("--primary-address", "https://store-7.example:4288/"), "without https:// or a path: use store-7.example:4288"),
        (("--secondary-address", "::1:4288"), "brackets"),
        (("--primary-address", "0.0.0.0:4288"), "invalid advertised address"),
        (("--secondary-address", "[::]:4288"), "invalid advertised address"),
        (("--primary-address", "store-7.example:0"), "port 0"),
        (("--secondary-address", "store-7.example:4288"), "primary and the secondary"),
        (("--primary-address", "store-7.example:4283"), "same port"),
        (("--listen-transfer", "127.0.0.1:4288"), "same port"),
        (("--name", ""), "1 to 128 characters"),
        (("--name", " store-7"), "1 to 128 characters"),
    ] {
        let answer = machine.init(&[changed]);
        let refused = answer.refusal(2);
        assert!(refused.contains(messages), "{changed:?}: {refused}");
        assert!(!machine.dir().exists(), "{changed:?}: a refused command creates no directory");
    }
}

#[test]
fn doctor_examines_a_server_that_has_not_joined() {
    let machine = Machine::new();
    let addresses = free_addresses(machine.folder.path());
    let [peer, transfer, control] = &addresses;
    let listen = [("--listen-peer", &**peer), ("--listen-transfer", transfer), ("--listen-control", control)];
    machine.init(&listen).line();
    let examined = doctor(&machine.dir());
    assert!(examined.healthy, "{:?}", examined.problems());
    for (what, expected) in [
        ("data directory", "no server is running"),
        ("identity", "license proof match"),
        ("membership", "not a member of a cluster yet, according to its local files"),
        ("connection string", "valid until"),
        ("fleet as it knows it", "none yet; the server fetches it from the authority"),
        ("directories made", "none yet"),
        ("control port", &format!("{control} is free")),
    ] {
        assert!(examined.of(what).detail.contains(expected), "{what}: {examined:?}");
    }
    let taken = TcpListener::bind(peer).expect("the port is free");
    let problem = |what: &str| {
        let examined = doctor(&machine.dir());
        let problems: Vec<_> = examined.problems().iter().map(|finding| finding.what.clone()).collect();
        assert_eq!(problems, [what], "{examined:?}");
        examined.of(what).detail.clone()
    };
    assert!(problem("peer port").contains("in use by another program"));
    drop(taken);
    fs::set_permissions(machine.dir(), fs::Permissions::from_mode(0o755)).expect("the data directory");
    assert!(problem("data directory").contains("chmod 700"));
    fs::set_permissions(machine.dir(), fs::Permissions::from_mode(0o700)).expect("the data directory");
    fs::write(machine.dir().join("made.toml"), "store = 1").expect("a file");
    fs::set_permissions(machine.dir().join("made.toml"), fs::Permissions::from_mode(0o600)).expect("the file");
    assert!(problem("directories made").contains("made.toml"));
    fs::remove_file(machine.dir().join("made.toml")).expect("the file");
    fs::remove_file(machine.dir().join("identity.toml")).expect("the identity");
    assert!(problem("identity").contains("identity.toml is missing"));
}

#[test]
fn doctor_changes_no_file_of_a_server() {
    let machine = Machine::new();
    machine.init(&[]).line();
    for file in ["none", "lock"] {
        // The lock may be missing, for example after a restore from a backup.
        let _ = fs::remove_file(machine.dir().join(file));
        let before = snapshot(&machine.dir());
        doctor(&machine.dir());
        assert!(snapshot(&machine.dir()) == before, "without {file}");
    }
}

#[test]
fn commands_run_by_root_keep_the_owner_of_the_directory() {
    let machine = Machine::new();
    fs::create_dir(machine.dir()).expect("a directory");
    fs::set_permissions(machine.dir(), fs::Permissions::from_mode(0o700)).expect("the directory");
    if !give_to_service(machine.folder.path()) {
        return;
    }
    machine.init(&[("--license-key-file", &machine.license().display().to_string())]).line();
    machine.issue_connection_string().line();
    assert_eq!(not_of_service(&machine.dir()), Vec::<PathBuf>::new());

    // Earlier releases left the lock owned by root.
    let lock = machine.dir().join("connection-string.lock");
    fs::remove_file(&lock).expect("the lock");
    fs::write(&lock, "").expect("the lock");
    fs::set_permissions(&lock, fs::Permissions::from_mode(0o600)).expect("the lock");
    let warned = doctor(&machine.dir());
    let (lock, dir) = (lock.display(), machine.dir().display().to_string());
    assert!(warned.of("owner").detail.starts_with(&format!("{lock} is owned by root")), "{warned:?}");
    let program = machine.folder.path().join("bursar");
    fs::copy(BURSAR, &program).expect("a copy that the service may run");
    let mut command = Command::new(program);
    command.args(["storage-server", "connection-string", "--dir", &dir]).uid(SERVICE).gid(SERVICE);
    let messages = stderr_of(&command.output().expect("the program starts"));
    let expected = format!(
        "cannot open {lock}: {lock} is owned by root, and this process runs as {SERVICE}: \
         run `chown -R {SERVICE}:{SERVICE} {dir}` as root"
    );
    assert!(messages.contains(&expected), "{messages}");
}

#[test]
fn listen_address_matches_the_address_family() {
    for (address, listens) in
        [("[::1]:4288", "[::]:4288"), ("store-7.example:4288", "[::]:4288"), ("10.0.0.8:4288", "0.0.0.0:4288")]
    {
        let machine = Machine::new();
        machine.init(&[("--primary-address", address), ("--secondary-address", "10.0.0.7:4288")]).line();
        let settings = fs::read_to_string(machine.dir().join("bursar.toml")).expect("the settings");
        assert!(settings.contains(&format!("control = \"{listens}\"")), "{address}: {settings}");
    }
}

#[test]
fn doctor_names_the_missing_files_for_a_wrong_path() {
    let machine = Machine::new();
    let nowhere = machine.run(&["doctor"]);
    assert!(nowhere.refusal(2).contains("does not exist"), "{nowhere:?}");
    fs::create_dir(machine.dir()).expect("a directory");
    let nothing = machine.run(&["doctor"]);
    let messages = nothing.refusal(2);
    for file in ["identity.toml", "cluster.key", "membership.toml", "made.toml"] {
        assert!(messages.contains(file) && !messages.contains("init"), "{messages}");
    }
}
