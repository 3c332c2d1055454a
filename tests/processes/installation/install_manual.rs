//! Runs the commands of the manual page about installing. The package of the program under test is installed into a temporary
//! root directory, and the test starts the services in place of systemd.

use std::{
    fs,
    os::unix::{
        fs::{MetadataExt, PermissionsExt},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::Command,
};

use rustix::process::{Signal, geteuid};
use tempfile::TempDir;

use crate::support::{
    BURSAR, free_addresses,
    notify::NotifySocket,
    ownership::snapshot,
    pages::{commands, fences},
    program::Background,
    shell::Shell,
    skip, stderr_of, until,
};

const PAGE: &str = include_str!("../../../docs/start/install.md");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/package");
const DISK: &str = "mnt/disk-1";
const DATA_DIRECTORIES: [(&str, &str); 2] = [("bursar", "var/lib/bursar"), ("bursar-storage", "var/lib/bursar-storage")];
const ENABLED_UNITS: &str = "etc/systemd/system/multi-user.target.wants";

/// A machine without Rust, on which both roles run.
struct Machine {
    /// Declared first, so that the processes end before their files are deleted.
    services: Vec<Background>,
    shell: Shell,
    manager: NotifySocket,
    /// What the page says, and what is used instead.
    replacements: Vec<(&'static str, String)>,
    root: PathBuf,
    folder: TempDir,
}

#[tokio::test]
async fn install_page_works_as_written() {
    if !geteuid().is_root() {
        return skip("only root may install a package, and start processes of other users");
    }
    let mut machine = Machine::new();
    for (info, block) in fences(PAGE) {
        match info.as_str() {
            "sh" => {
                for line in commands(&block) {
                    machine.run(line).await;
                }
            }
            // The first kind changes this machine, and builds the program that is under test. `readme.rs` runs the second.
            "sh installs" | "sh foreground" => {}
            _ => panic!("only commands are supported:\n```{info}\n{block}"),
        }
    }
    assert!(machine.root.join("var/lib/bursar/bursar.toml").exists(), "the page initialises a node");
    assert!(!machine.root.join("usr/bin/bursar").exists(), "the page removes the package");
}

#[test]
fn script_refuses_what_is_not_the_program() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    for (program, remedy) in [("/no/such/program", "make build"), ("/bin/true", "Pass a bursar program")] {
        let refused = Command::new(SCRIPT).arg(program).arg(folder.path()).output().expect("the script starts");
        let errors = stderr_of(&refused);
        assert!(refused.status.code() == Some(1) && errors.contains(program) && errors.contains(remedy), "{errors}");
    }
    assert_eq!(fs::read_dir(folder.path()).expect("a directory").count(), 0);
}

impl Machine {
    fn new() -> Self {
        let folder = tempfile::tempdir().expect("a temporary directory");
        // The users of the services must reach the root directory.
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).expect("the directory");
        let root = folder.path().join("root");
        let mut shell = Shell::in_folder(folder.path());
        shell.export(&format!("export PATH={}/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin", root.display()));
        shell.output_of(&format!("umask 022; mkdir root; cd root; mkdir -p var/lib/dpkg {ENABLED_UNITS} {DISK}"));
        shell.output_of("touch root/etc/passwd root/etc/group");
        let replacements = replacements(folder.path(), &root);
        Self { services: Vec::new(), shell, manager: NotifySocket::in_folder(folder.path()), replacements, root, folder }
    }

    async fn run(&mut self, line: &str) {
        println!("$ {line}");
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["make", "package"] => {
                // Unlike the machine of the page, the one that builds the package has cargo.
                let mut script = Command::new(SCRIPT);
                script.arg(BURSAR).arg(self.folder.path()).env("DPKG_DEB_COMPRESSOR_TYPE", "none");
                let built = script.output().expect("the script starts");
                assert!(built.status.success(), "{}", stderr_of(&built));
            }
            ["apt-get", "install", "-y", package] => {
                self.dpkg(&format!("--install {package}"));
                self.assert_installed();
            }
            ["apt-get", "purge", "-y", package] => self.purge(package).await,
            ["systemctl", "enable", "--now", service] => self.enable_and_start(service).await,
            ["chown", user, path] => {
                let (user, group) = self.ids_of(user.trim_end_matches(':'));
                self.shell.output_of(&format!("chown {user}:{group} root{path}"));
            }
            ["bursar", ..] | ["(umask", "077;", "bursar", ..] => println!("{}", self.shell.output_of(&self.adapt(line))),
            _ => panic!("the command may change this machine: {line}"),
        }
    }

    fn adapt(&self, line: &str) -> String {
        let line = self.replacements.iter().fold(line.to_owned(), |line, (written, used)| line.replace(written, used));
        assert!(!line.contains(".example"), "the command names an unknown machine: {line}");
        line
    }

    fn dpkg(&self, action: &str) {
        // The libraries are those of this machine, whose settings for dpkg may exclude documentation.
        let options = "--force-script-chrootless --force-depends --path-include='*' --log=/dev/null";
        self.shell.output_of(&format!("dpkg --root={} {options} {action}", self.root.display()));
    }

    /// The ids of a user and of its group.
    fn ids_of(&self, user: &str) -> (u32, u32) {
        let account = self.shell.output_of(&format!("grep '^{user}:' root/etc/passwd"));
        let id = |field| account.split(':').nth(field).and_then(|id| id.parse().ok()).expect("an id");
        (id(2), id(3))
    }

    fn assert_installed(&self) {
        let field = |name| self.shell.output_of(&format!("dpkg-deb --field bursar_*.deb {name}"));
        assert_eq!(field("Version").trim(), env!("CARGO_PKG_VERSION").replace('-', "~"));
        assert!(field("Depends").contains("libc6 (>= "), "{}", field("Depends"));
        for (user, directory) in DATA_DIRECTORIES {
            let found = fs::metadata(self.root.join(directory)).expect("a data directory");
            assert_eq!(((found.uid(), found.gid()), found.mode() & 0o777), (self.ids_of(user), 0o700), "{directory}");
        }
        assert_eq!(self.shell.output_of("find root/usr root/etc/default ! -perm -o=r -o -perm /go=w"), "");
        for (file, text) in [
            ("etc/default/bursar", "BURSAR_LOG_FORMAT"),
            ("usr/share/bash-completion/completions/bursar", "complete -F _bursar_objects"),
            ("usr/share/fish/vendor_completions.d/bursar.fish", "complete -c bursar"),
            ("usr/share/zsh/vendor-completions/_bursar", "#compdef bursar"),
            ("usr/share/man/man1/bursar.1.gz", "Exit codes"),
            ("usr/share/man/man1/bursar-authority-init.1.gz", r"\-\-peer\-address"),
            ("usr/share/man/man1/bursar-store-point-add.1.gz", r"\-\-url"),
            ("usr/share/doc/bursar/docs/start/install.md", "# Install"),
            ("usr/share/doc/bursar/third-party-licenses.txt", "The LevelDB Authors"),
        ] {
            assert!(self.shell.output_of(&format!("zcat --force root/{file}")).contains(text), "{file} must contain {text}");
        }
        assert!(!self.root.join("usr/share/man/man1/bursar-self-test.1.gz").exists(), "hidden commands have no page");
    }

    /// Runs the command of a unit as its user, and waits until it is ready.
    async fn enable_and_start(&mut self, service: &str) {
        let file = format!("/usr/lib/systemd/system/{service}.service");
        self.shell.output_of(&format!("ln -s {file} root/{ENABLED_UNITS}"));
        let unit = self.shell.output_of(&format!("cat root{file}"));
        let setting = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).expect("a setting");
        assert_eq!(["Type", "NotifyAccess", "Restart"].map(setting), ["notify", "all", "on-failure"]);
        let (user, group) = self.ids_of(setting("User"));
        let [mut before, mut command] = ["ExecStartPre", "ExecStart"].map(|name| {
            let line = self.adapt(setting(name).trim_start_matches('-'));
            let (program, arguments) = line.split_once(' ').expect("a command with arguments");
            let mut command = Command::new(format!("{}{program}", self.root.display()));
            command.args(arguments.split(' ')).uid(user).gid(group).current_dir("/").env_clear().envs([self.manager.variable()]);
            command
        });
        let selected = stderr_of(&before.output().expect("the program starts"));
        assert!(selected.contains("whichever program is installed"), "{selected}");
        self.services.push(Background::start(&mut command, &self.folder.path().join(format!("{service}.log"))));
        self.manager.wait_for_ready().await;
    }

    /// Stops the working services, and asserts that neither an update nor a purge changes their data.
    async fn purge(&mut self, package: &str) {
        until("the store point is online", async || {
            let shown = self.shell.output_of("bursar store-point show 'Disk 1'");
            shown.lines().any(|line| line.split_whitespace().take(2).eq(["condition", "online"])).then_some(())
        })
        .await;
        for mut service in self.services.drain(..) {
            service.signal(Signal::TERM);
            assert!(service.ended().await.success(), "{}", service.messages());
        }
        let data = || {
            let directories = DATA_DIRECTORIES.iter().map(|(_, directory)| *directory).chain([DISK]);
            let files: Vec<_> = directories.map(|directory| snapshot(&self.root.join(directory))).collect();
            (files, DATA_DIRECTORIES.map(|(user, _)| self.ids_of(user)))
        };
        let before = data();
        self.dpkg("--install bursar_*.deb");
        self.dpkg(&format!("--purge {package}"));
        assert!(data() == before, "the data or its users have changed");
        assert_eq!(self.shell.output_of("find root/etc -name 'bursar*'"), "");
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.services.iter().for_each(|service| eprintln!("--- log of a service\n{}", service.messages()));
        }
    }
}

/// Paths below the root directory, and free ports instead of host names and default ports.
fn replacements(folder: &Path, root: &Path) -> Vec<(&'static str, String)> {
    let [peer, api, control] = free_addresses(folder);
    let node = format!("{peer} --listen-peer {peer} --listen-api {api} --control-address {control} --listen-control {control}");
    let [peer, transfer, control] = free_addresses(folder);
    let server = format!("{control} --listen-control {control} --listen-peer {peer} --listen-transfer {transfer}");
    vec![
        ("auth-1.example:4283", node),
        ("auth-1.example:4285", api),
        ("store-1.example:4288", server),
        (" license.key", " /var/lib/bursar/license.key".to_owned()),
        (" /var/", format!(" {}/var/", root.display())),
        (" /mnt/", format!(" {}/mnt/", root.display())),
    ]
}
