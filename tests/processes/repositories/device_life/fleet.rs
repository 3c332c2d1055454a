//! A mirrored destination whose servers have different hosts, its devices, and the rule that judges them.

use std::sync::{Arc, Mutex};

use bursar_wire::{
    device_protection::{DeviceDetails, ProtectionState},
    query::ListQuery,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use super::{Procedure, procedures::Naming};
use crate::support::{
    BURSAR, Fleet,
    archives::Vault,
    free_addresses,
    restic::{Laptop, restic},
    stderr_of,
    storage::{StorageServer, alerts, detection_window_ms},
    until,
};

/// The URL of the first names a server, and that of the second the destination, as `localhost`.
pub const DEVICES: [&str; 2] = ["laptop", "desktop"];

pub struct Life {
    pub laptop: Laptop,
    /// Counts the hosts and the backups.
    counter: u32,
    /// The server to which all names lead that no machine has, as in the DNS.
    target: Arc<Mutex<String>>,
    forwarders: JoinSet<()>,
}

impl Life {
    pub async fn begin() -> Self {
        Self::begin_in(Vault::new(Fleet::single_node_with_window(detection_window_ms()).await, 0, 0).await).await
    }

    /// The destination must have the name `vault`, and no servers.
    pub async fn begin_in(mut vault: Vault) -> Self {
        for number in [2, 3] {
            let mut server = StorageServer::on_host(&vault.fleet, &format!("store-{number}"), &format!("127.0.0.{number}"));
            server.start();
            server.join_fleet(&vault.fleet).await;
            vault.add_server(server, 1).await;
        }
        vault.start_offsite(1).await;
        vault.mirror("");
        let target = Arc::new(Mutex::new(vault.servers[0].transfer_address()));
        let mut life = Self { laptop: Laptop::in_vault(vault).await, counter: 3, target, forwarders: JoinSet::new() };
        let [address, ..] = free_addresses(life.laptop.vault.fleet.folder());
        life.redirect(&address).await;
        life.bursar(&format!("destination restic vault --address {}", address.replace("127.0.0.1", "localhost")));
        life.bursar("device add desktop --destination vault --out desktop");
        for device in DEVICES {
            until("the repository is created", async || {
                life.laptop.shell.run(&restic(device, "init")).status.success().then_some(())
            })
            .await;
            life.assert_works(device);
        }
        life
    }

    /// For the machines that start from now on, after an upgrade.
    pub fn use_the_new_program(&mut self) {
        let fleet = &mut self.laptop.vault.fleet;
        for id in fleet.ids() {
            fleet.node_mut(id).program = BURSAR.into();
        }
    }

    /// Both outputs of a command, which must succeed.
    pub fn bursar(&self, command: &str) -> String {
        let output = self.laptop.shell.run(&format!("bursar {command} >&2"));
        assert!(output.status.success(), "{command}: {}", stderr_of(&output));
        stderr_of(&output)
    }

    pub fn new_host(&mut self) -> String {
        self.counter += 1;
        format!("127.0.0.{}", self.counter)
    }

    /// An address that leads to a server of the destination.
    pub async fn new_name(&mut self) -> String {
        let [address, ..] = free_addresses(self.laptop.vault.fleet.folder());
        let address = address.replace("127.0.0.1", &self.new_host());
        self.redirect(&address).await;
        address
    }

    pub async fn redirect(&mut self, address: &str) {
        let listener = until("the address is free", async || TcpListener::bind(address).await.ok()).await;
        let target = Arc::clone(&self.target);
        self.forwarders.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let target = target.lock().expect("no panic").clone();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await });
            }
        });
    }

    pub fn lead_names_to(&self, server: &StorageServer) {
        *self.target.lock().expect("no panic") = server.transfer_address();
    }

    pub async fn go_through(&mut self, procedure: Procedure) {
        println!("{procedure:?}");
        let done = procedure.carry_out(self).await;
        let mut locked_out = Vec::new();
        for device in DEVICES {
            match done.naming_of(device) {
                Naming::None => {}
                Naming::Certain => {
                    until(&format!("the alert lists {device}"), async || self.is_listed(device).await.then_some(())).await;
                    assert!(self.back_up(device).is_err(), "{device} was named without a cause: {}", done.preview);
                    locked_out.push(device);
                }
                Naming::Possible => {
                    let outcome = async || {
                        if self.is_listed(device).await { Some(true) } else { self.back_up(device).ok().map(|()| false) }
                    };
                    if until(&format!("{device} works, or the alert lists it"), outcome).await {
                        locked_out.push(device);
                    }
                }
            }
        }
        for device in &locked_out {
            let state = self.state_of(device).await;
            assert!(state <= ProtectionState::LockedOut, "{device} cannot back up, but is shown as {state}");
        }
        std::thread::scope(|scope| {
            for device in DEVICES.into_iter().filter(|device| !locked_out.contains(device)) {
                let shell = &self.laptop.shell;
                scope.spawn(move || shell.output_of(&backup_and_restore(device, 50)));
            }
        });
        done.remedy.carry_out(self, &locked_out).await;
        for device in locked_out {
            until(&format!("{device} is back"), async || self.back_up(device).ok()).await;
        }
        until("no device is locked out", async || self.alert().await.is_empty().then_some(())).await;
        for device in DEVICES {
            let works = async || (self.state_of(device).await >= ProtectionState::SingleCopy).then_some(());
            until(&format!("{device}, which backs up, is shown so"), works).await;
        }
    }

    async fn state_of(&self, device: &str) -> ProtectionState {
        let query = ListQuery { filter: Some(format!("name={device}")), ..ListQuery::default() };
        let read = async || {
            let page = self.laptop.vault.fleet.client().page::<DeviceDetails>("devices", &query).await.ok()?;
            Some(page.items.first()?.protection.as_ref()?.state)
        };
        until("the state of the device is read", read).await
    }

    pub(super) async fn is_listed(&self, device: &str) -> bool {
        self.alert().await.contains(device)
    }

    /// The text of the critical alert about locked-out devices; empty if it does not fire.
    async fn alert(&self) -> String {
        let all = alerts(&self.laptop.vault.fleet, Some("kind=devices_locked_out")).await;
        let alerts = all.iter().map(|alert| serde_json::to_value(alert).expect("JSON"));
        let firing = alerts.filter(|alert| alert["condition"]["state"] == "firing" && alert["severity"] == "critical");
        firing.map(|alert| alert["text"].to_string()).collect()
    }

    fn assert_works(&self, device: &str) {
        self.laptop.shell.output_of(&backup_and_restore(device, 50));
    }

    /// restic 0.18 would repeat a failed connection for minutes.
    fn back_up(&self, device: &str) -> Result<(), String> {
        let output = self.laptop.shell.run(&backup_and_restore(device, 8));
        if output.status.success() { Ok(()) } else { Err(stderr_of(&output)) }
    }
}

fn backup_and_restore(device: &str, timeout_s: u32) -> String {
    let backup = restic(device, &format!("backup --stdin <{device}.data"));
    let restore = restic(device, "dump latest stdin");
    format!(
        "head -c 9999 /dev/urandom >{device}.data && timeout {timeout_s} {backup} && timeout {timeout_s} {restore} | cmp - {device}.data"
    )
}
