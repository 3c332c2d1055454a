//! Debian machines with systemd, in containers of systemd-nspawn. Each has a network namespace, and all share a working directory.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use rustix::process::Signal;

use super::{
    installed,
    network::{Network, address},
    program::Background,
    shell::Shell,
    until,
};

pub struct Machine {
    pub name: &'static str,
    root: PathBuf,
    namespace: String,
    /// On the host, in the directory that the machines share.
    shell: Shell,
    container: Option<Background>,
    /// The process ID of its systemd on the host.
    init: String,
}

impl Machine {
    /// Boots a machine for each name. It is known to the others as `NAME.example`. They share `folder/shared`.
    pub async fn boot_all(network: &Network, folder: &Path, names: &[&'static str]) -> Vec<Self> {
        let hosts: String =
            (1..).zip(names).map(|(number, name)| format!("{} {name}.example {name}\n", address(number))).collect();
        let debian = installed("debian-machine");
        let mut machines = Vec::new();
        for (number, name) in (1..).zip(names) {
            let root = folder.join(name);
            let shell = Shell::in_folder(&folder.join("shared"));
            shell.output_of(&format!("cp -a {} {}", debian.display(), root.display()));
            fs::write(root.join("etc/hosts"), format!("127.0.0.1 localhost\n{hosts}")).expect("the file");
            fs::write(root.join("etc/hostname"), name).expect("the file");
            fs::write(root.join("etc/machine-id"), format!("{number:032x}\n")).expect("the file");
            let mut machine =
                Self { name, root, namespace: network.namespace(number), shell, container: None, init: String::new() };
            machine.boot().await;
            machines.push(machine);
        }
        machines
    }

    pub async fn boot(&mut self) {
        let mut command = Command::new("systemd-nspawn");
        command.args(["--boot", "--register=no", "--keep-unit", "--console=pipe", "--resolv-conf=off", "--link-journal=no"]);
        command.arg(format!("--network-namespace-path=/run/netns/{}", self.namespace));
        command.arg(format!("--bind={}:/root/shared", self.root.with_file_name("shared").display()));
        command.arg("--directory").arg(&self.root);
        let mut container = Background::start(&mut command, &self.root.with_extension("log"));
        let children = format!("/proc/{0}/task/{0}/children", container.pid());
        self.init = until("the machine's systemd starts", async || {
            container.expect_running();
            let children = fs::read_to_string(&children).ok()?;
            let is_init = |pid: &&str| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "systemd\n");
            children.split_whitespace().find(is_init).map(str::to_owned)
        })
        .await;
        self.container = Some(container);
        self.until("systemctl is-active multi-user.target").await;
    }

    pub async fn shut_down(&mut self) {
        let mut container = self.container.take().expect("the machine runs");
        container.signal(Signal::TERM);
        container.ended().await;
    }

    /// The output of a command line of root, which must succeed.
    pub fn run(&self, line: &str) -> String {
        println!("{}$ {line}", self.name);
        self.shell.output_of(&self.entered(line))
    }

    /// Waits until a command line succeeds.
    pub async fn until(&self, line: &str) {
        until(&format!("{}: {line}", self.name), async || self.shell.run(&self.entered(line)).status.success().then_some(()))
            .await;
    }

    /// A path of the machine, on the host.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path)
    }

    fn entered(&self, line: &str) -> String {
        let line = bursar_net::shell::quoted(&format!("cd /root/shared && {line}"));
        format!("nsenter --target {} --all env -i HOME=/root PATH=/usr/sbin:/usr/bin sh -c {line}", self.init)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if self.container.is_none() {
            return;
        }
        if std::thread::panicking() {
            let journal = self.shell.run(&self.entered("journalctl -n 25 -u 'bursar*'")).stdout;
            eprintln!("--- journal of {}\n{}", self.name, String::from_utf8_lossy(&journal));
        }
        // The end of its first process ends all others. That of systemd-nspawn would not.
        self.shell.run(&format!("kill -KILL {}", self.init));
    }
}
