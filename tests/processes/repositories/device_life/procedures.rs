//! The procedures of the manual that concern restic devices. Each returns when it has taken effect on the servers.

use std::fs;

use bursar_domain::Timestamp;
use bursar_net::{SystemClock, WallClock};
use bursar_wire::{
    archives::Archive, certificates::Certificates, moves::MoveStage, servers::ServerCondition, store_points::StorePointCondition,
    times::rfc3339,
};
use tokio::net::TcpStream;

use super::fleet::Life;
use crate::support::{
    archives::{list, read},
    disk::delete_directory,
    recovery::take_backup,
    restic::OWN_CERTIFICATE_FOR_LOCALHOST,
    storage::{StorageServer, until_offline, until_store_point},
    until,
};

#[derive(Clone, Copy, Debug)]
pub enum Procedure {
    RotateCa,
    RotateKey,
    ChangeDestinationAddress,
    RetireServer,
    RetireStorePoint,
    Promote,
    LoseServer,
    ReplaceServer,
    MoveServer,
    RetireDeviceCa,
    RollBack,
    ReplaceStorePoint,
    AttachDisk,
    AdoptLeftover,
    MaintainServer,
    ReplaceLicenseKey,
    RecoverAuthority,
    /// It can be done once.
    AddOwnCertificate,
    /// It gives the node another ID and directory, so only [`Self::LoseSite`] can follow.
    RestoreAuthority,
    LoseSite,
}

pub struct Done {
    /// What the dry run has printed.
    pub preview: String,
    pub remedy: Remedy,
}

/// What the alert says to do.
pub enum Remedy {
    None,
    Redirect(String),
    ReplaceCaFile,
    AppendOwnCa,
    /// With the name of the destination.
    NewCredential(&'static str),
    Resume,
    RedirectAndResume(String),
}

/// What a preview says of a device.
pub enum Naming {
    None,
    Certain,
    /// It depends on events that the authority has lost.
    Possible,
}

impl Done {
    pub fn naming_of(&self, device: &str) -> Naming {
        let says = |words| self.preview.lines().any(|line| line.contains(words) && line.contains(device));
        if says("This locks out") {
            Naming::Certain
        } else if says("This may lock out") {
            Naming::Possible
        } else {
            Naming::None
        }
    }
}

impl Remedy {
    pub async fn carry_out(self, life: &mut Life, devices: &[&str]) {
        match self {
            Self::None => assert_eq!(devices, [""; 0], "the procedure must keep all files valid"),
            Self::Redirect(address) => life.redirect(&address).await,
            Self::Resume => drop(life.laptop.vault.run("credential resume --all")),
            Self::RedirectAndResume(address) => {
                life.redirect(&address).await;
                life.bursar("credential resume --all");
            }
            Self::ReplaceCaFile => {
                for device in devices {
                    life.laptop.shell.output_of(&format!("bursar cluster certificates ca >{device}/ca.crt"));
                }
            }
            Self::AppendOwnCa => {
                for device in devices {
                    life.laptop.shell.output_of(&format!("cat own-ca.crt >>{device}/ca.crt"));
                }
            }
            Self::NewCredential(destination) => {
                for device in devices {
                    let add = format!("bursar credential add {device} --destination {destination} --out {device}");
                    life.laptop.shell.output_of(&format!("rm -r {device} && {add}"));
                }
            }
        }
    }
}

impl Procedure {
    /// The repeatable ones that the quick tier goes through.
    pub const MAIN: [Self; 11] = [
        Self::RotateCa,
        Self::RotateKey,
        Self::ChangeDestinationAddress,
        Self::RetireServer,
        Self::RetireStorePoint,
        Self::Promote,
        Self::LoseServer,
        Self::ReplaceServer,
        Self::MoveServer,
        Self::RetireDeviceCa,
        Self::RollBack,
    ];
    /// The others that can be repeated.
    pub const FURTHER: [Self; 6] = [
        Self::ReplaceStorePoint,
        Self::AttachDisk,
        Self::AdoptLeftover,
        Self::MaintainServer,
        Self::ReplaceLicenseKey,
        Self::RecoverAuthority,
    ];

    pub async fn carry_out(self, life: &mut Life) -> Done {
        match self {
            Self::RotateCa => life.change_certificates("cluster certificates rotate-ca", Remedy::None).await,
            Self::RotateKey => life.change_certificates("cluster certificates rotate-key", Remedy::None).await,
            Self::RetireDeviceCa => {
                life.change_certificates("cluster certificates retire-device-ca", Remedy::ReplaceCaFile).await
            }
            Self::ChangeDestinationAddress => life.change_destination_address().await,
            Self::RetireServer => life.retire_server().await,
            Self::RetireStorePoint => life.retire_store_point().await,
            Self::Promote => life.promote().await,
            Self::LoseServer => life.lose_server().await,
            Self::ReplaceServer => life.replace_server().await,
            Self::MoveServer => life.move_server().await,
            Self::RollBack => {
                let to = rfc3339(Timestamp(SystemClock.now_unix_ms()));
                Done {
                    preview: life.confirm(&format!("archive rollback laptop --to {to}"), "--yes --wait"),
                    remedy: Remedy::NewCredential("vault"),
                }
            }
            Self::ReplaceStorePoint => life.replace_store_point().await,
            Self::AttachDisk => life.attach_disk().await,
            Self::AdoptLeftover => life.adopt_leftover().await,
            Self::MaintainServer => life.maintain_server().await,
            Self::ReplaceLicenseKey => life.replace_license_key(),
            Self::RecoverAuthority => life.recover_authority().await,
            Self::AddOwnCertificate => life.add_own_certificate().await,
            Self::RestoreAuthority => life.restore_authority().await,
            Self::LoseSite => life.lose_site().await,
        }
    }
}

impl Life {
    /// Returns the preview of the command.
    fn confirm(&self, command: &str, options: &str) -> String {
        let preview = self.bursar(&format!("{command} --dry-run"));
        self.bursar(&format!("{command} {options}"));
        preview
    }

    async fn change_certificates(&self, command: &str, remedy: Remedy) -> Done {
        let preview = self.confirm(command, "--yes");
        self.until_renewed().await;
        Done { preview, remedy }
    }

    async fn until_renewed(&self) {
        until("all machines have new certificates", async || {
            let certificates: Certificates = read(&self.laptop.vault.client, "cluster/certificates").await;
            let has_key = certificates.cluster_key.is_some_and(|key| key.rotating_since.is_none());
            let is_renewed = certificates.machines.iter().all(|machine| !machine.renewal_requested);
            (has_key && is_renewed && certificates.status.rotating_since.is_none()).then_some(())
        })
        .await;
    }

    async fn change_destination_address(&mut self) -> Done {
        let address = self.new_name().await;
        let preview = self.confirm(&format!("destination restic vault --address {address}"), "");
        self.bursar("cluster certificates renew --all");
        self.until_renewed().await;
        Done { preview, remedy: Remedy::None }
    }

    async fn home_of_laptop(&self) -> (Archive, usize) {
        self.home_of_laptop_after(|_| true).await
    }

    /// Waits for a home on such a store point. An attached disk gives the archive another ID.
    async fn home_of_laptop_after(&self, is_awaited: impl Fn(u64) -> bool) -> (Archive, usize) {
        let vault = &self.laptop.vault;
        let archive = until("the home has the credentials", async || {
            let archive = list::<Archive>(&vault.client, "archives", Some("device_name=laptop")).await.pop()?;
            (is_awaited(archive.home.store_point) && !archive.repository.as_ref()?.pending).then_some(archive)
        })
        .await;
        let index = vault.servers.iter().position(|server| server.id == archive.home.server);
        (archive, index.expect("the server of the home"))
    }

    fn new_machine(&mut self) -> StorageServer {
        let host = self.new_host();
        let mut server = StorageServer::on_host(&self.laptop.vault.fleet, &format!("store-{host}"), &host);
        server.start();
        server
    }

    async fn retire_server(&mut self) -> Done {
        let (_, index) = self.home_of_laptop().await;
        self.add_server().await;
        let servers = &self.laptop.vault.servers;
        let command = format!("server retire {} --successor {}", servers[index].id, servers.last().expect("the new server").id);
        let preview = self.confirm(&command, "--yes");
        let mut retired = self.laptop.vault.servers.remove(index);
        retired.kill();
        Done { preview, remedy: Remedy::Redirect(retired.transfer_address()) }
    }

    /// A new server keeps the destination at two store points.
    async fn retire_store_point(&mut self) -> Done {
        let (archive, _) = self.home_of_laptop().await;
        self.add_server().await;
        Done {
            preview: self.confirm(&format!("store-point retire id:{}", archive.home.store_point), "--yes"),
            remedy: Remedy::None,
        }
    }

    /// The server never returns, and neither do its disks.
    async fn lose_server(&mut self) -> Done {
        let (archive, index) = self.home_of_laptop().await;
        self.add_server().await;
        self.until_all_are_mirrored().await;
        let mut lost = self.laptop.vault.servers.remove(index);
        lost.kill();
        lost.wait_for_condition(&self.laptop.vault.fleet, ServerCondition::Offline).await;
        let mut preview = self.confirm(&format!("server promote {}", lost.id), "--yes --wait");
        self.bursar(&format!("store-point abandon id:{} --yes", archive.home.store_point));
        preview += &self.confirm(&format!("server remove {}", lost.id), "--yes");
        Done { preview, remedy: Remedy::RedirectAndResume(lost.transfer_address()) }
    }

    /// The names lead to it from now on.
    async fn add_server(&mut self) {
        let mut server = self.new_machine();
        server.join_fleet(&self.laptop.vault.fleet).await;
        self.lead_names_to(&server);
        self.laptop.vault.add_server(server, 1).await;
    }

    async fn until_all_are_mirrored(&self) {
        let vault = &self.laptop.vault;
        for archive in list::<Archive>(&vault.client, "archives", Some("format=restic")).await {
            vault.until_mirrored(archive.id).await;
        }
    }

    async fn replace_server(&mut self) -> Done {
        let (archive, index) = self.home_of_laptop().await;
        let mut failed = self.laptop.vault.servers.remove(index);
        failed.kill();
        failed.wait_for_condition(&self.laptop.vault.fleet, ServerCondition::Offline).await;
        let mut machine = self.new_machine();
        machine.wait_until_joinable().await;
        fs::write(self.laptop.path("machine.string"), &machine.string).expect("the connection string");
        let preview = self.confirm(&format!("server replace {} --file machine.string", failed.id), "--yes --wait");
        machine.id = failed.id;
        self.lead_names_to(&machine);
        self.laptop.vault.servers.push(machine);
        until_store_point(&self.laptop.vault.fleet, archive.home.store_point, &StorePointCondition::Online).await;
        Done { preview, remedy: Remedy::Redirect(failed.transfer_address()) }
    }

    async fn move_server(&mut self) -> Done {
        let (_, index) = self.home_of_laptop().await;
        let host = self.new_host();
        let server = &mut self.laptop.vault.servers[index];
        let former = server.transfer_address();
        let (former_host, _) = former.split_once(':').expect("a port");
        server.restart_with_settings(|settings| settings.replace(&format!("\"{former_host}:"), &format!("\"{host}:")));
        let settings: toml::Table =
            fs::read_to_string(server.dir.join("bursar.toml")).expect("the settings").parse().expect("TOML");
        let command = format!(
            "server edit {} --primary-address {}",
            server.id,
            settings["listen"]["control"].as_str().expect("an address")
        );
        self.lead_names_to(&self.laptop.vault.servers[index]);
        let preview = self.confirm(&command, "");
        self.bursar("cluster certificates renew --all");
        self.until_renewed().await;
        Done { preview, remedy: Remedy::Redirect(former) }
    }

    /// No backup is running. The disk returns afterwards, so that the destination keeps two store points.
    async fn promote(&mut self) -> Done {
        let (archive, _) = self.home_of_laptop().await;
        self.until_all_are_mirrored().await;
        let vault = &self.laptop.vault;
        let lost = archive.home.store_point;
        fs::rename(&vault.directories[&lost], self.laptop.path("unmounted")).expect("the disk is gone");
        until_offline(&vault.fleet, lost, "missing").await;
        let preview = self.confirm(&format!("store-point promote id:{lost}"), "--yes --wait");
        fs::rename(self.laptop.path("unmounted"), &vault.directories[&lost]).expect("the disk returns");
        until("the former home is merged", async || (!vault.directory_of(&archive).exists()).then_some(())).await;
        Done { preview, remedy: Remedy::None }
    }

    /// The archive of the laptop has moved since the backup, so its former home cannot know which credentials were revoked.
    async fn restore_authority(&mut self) -> Done {
        let (archive, index) = self.home_of_laptop().await;
        self.add_server().await;
        take_backup(&self.laptop.shell);
        self.move_to_the_newest_server(&archive).await;
        let vault = &mut self.laptop.vault;
        vault.servers.last_mut().expect("the new home").kill();
        let preview = vault.restore_authority().await;
        vault.servers.pop();
        self.lead_names_to(&self.laptop.vault.servers[index]);
        Done { preview, remedy: Remedy::Resume }
    }

    async fn replace_store_point(&mut self) -> Done {
        let (archive, _) = self.home_of_laptop().await;
        self.add_server().await;
        let (successor, _) = self.laptop.vault.directories.last_key_value().expect("the new store point");
        let command = format!("store-point replace id:{} --with id:{successor}", archive.home.store_point);
        Done { preview: self.confirm(&command, "--yes"), remedy: Remedy::None }
    }

    /// The disk was given up, and returns.
    async fn attach_disk(&mut self) -> Done {
        let (archive, index) = self.home_of_laptop().await;
        let lost = archive.home.store_point;
        let directory = self.laptop.vault.directories[&lost].clone();
        fs::rename(&directory, self.laptop.path("unmounted")).expect("the disk is gone");
        until_offline(&self.laptop.vault.fleet, lost, "missing").await;
        self.abandon(lost).await;
        fs::rename(self.laptop.path("unmounted"), &directory).expect("the disk returns");
        let server = self.laptop.vault.servers[index].id;
        let preview = self
            .confirm(&format!("store-point attach after-{lost} --server id:{server} --directory {}", directory.display()), "");
        let (attached, _) = self.home_of_laptop_after(|home| home != lost).await;
        self.laptop.vault.directories.insert(attached.home.store_point, directory);
        Done { preview, remedy: Remedy::None }
    }

    /// The laptop's home is on that store point.
    async fn abandon(&self, store_point: u64) {
        let done =
            Done { preview: self.confirm(&format!("store-point abandon id:{store_point}"), "--yes"), remedy: Remedy::None };
        assert!(matches!(done.naming_of("laptop"), Naming::Certain) && self.is_listed("laptop").await, "{}", done.preview);
    }

    /// The new home of a move is lost, and the copy that the move has left behind replaces it.
    async fn adopt_leftover(&mut self) -> Done {
        let (archive, _) = self.home_of_laptop().await;
        self.add_server().await;
        let target = self.move_to_the_newest_server(&archive).await;
        let vault = &self.laptop.vault;
        delete_directory(&vault.directories[&target]);
        until_offline(&vault.fleet, target, "missing").await;
        self.abandon(target).await;
        let preview = self.confirm(&format!("archive adopt {}", archive.home.directory), "");
        self.laptop.vault.set_policy(365, 900).await;
        self.home_of_laptop_after(|home| home != target).await;
        Done { preview, remedy: Remedy::Resume }
    }

    /// Returns the new store point. The former copy stays.
    async fn move_to_the_newest_server(&self, archive: &Archive) -> u64 {
        let vault = &self.laptop.vault;
        let (&target, _) = vault.directories.last_key_value().expect("the new store point");
        vault.run("destination archive-policy vault --cleanup-delay 1h");
        vault.until_stage(vault.start_move(archive.id, target).await, MoveStage::Switched).await;
        target
    }

    async fn maintain_server(&mut self) -> Done {
        let (_, index) = self.home_of_laptop().await;
        let id = self.laptop.vault.servers[index].id;
        let mut preview = self.confirm(&format!("server maintenance id:{id} --for 1h"), "");
        self.laptop.vault.servers[index].restart_with_settings(|settings| settings);
        preview += &self.confirm(&format!("server activate id:{id}"), "");
        self.until_all_serve().await;
        Done { preview, remedy: Remedy::None }
    }

    /// New servers read the key from the directory of the first node.
    fn replace_license_key(&self) -> Done {
        let preview = self.bursar("cluster replace-license-key --out new-license.key --yes");
        fs::rename(self.laptop.path("new-license.key"), self.laptop.vault.fleet.node(1).dir.join("license.key"))
            .expect("the key");
        Done { preview, remedy: Remedy::None }
    }

    async fn recover_authority(&mut self) -> Done {
        let fleet = &mut self.laptop.vault.fleet;
        fleet.kill_all();
        for lost in fleet.others(1) {
            fleet.remove_node(lost);
        }
        let command = format!("authority recover --dir {}", fleet.node(1).dir.display());
        let preview = self.confirm(&command, "--yes --force");
        self.laptop.vault.fleet.restart(1);
        self.laptop.vault.fleet.wait_until_ready(1).await;
        self.home_of_laptop().await;
        Done { preview, remedy: Remedy::None }
    }

    /// For the name that the desktop uses, against the advice of the manual.
    async fn add_own_certificate(&mut self) -> Done {
        self.laptop.shell.output_of(OWN_CERTIFICATE_FOR_LOCALHOST);
        let preview = self.confirm("destination restic vault --address localhost:443 --device-ca-file own-ca.crt", "");
        let table = self.laptop.own_certificate_table();
        for server in &mut self.laptop.vault.servers {
            server.restart_with_settings(|settings| settings + &table);
        }
        self.until_all_serve().await;
        self.change_destination_address().await;
        Done { preview, remedy: Remedy::AppendOwnCa }
    }

    async fn lose_site(&mut self) -> Done {
        self.until_all_are_mirrored().await;
        let vault = &mut self.laptop.vault;
        for server in vault.servers.iter_mut().filter(|server| !server.name.starts_with("offsite")) {
            server.kill();
            server.wait_for_condition(&vault.fleet, ServerCondition::Offline).await;
        }
        Done {
            preview: self.confirm("destination promote vault --in-place", "--yes --wait"),
            remedy: Remedy::NewCredential("offsite"),
        }
    }

    /// restic 0.14 gives up if its first request finds no server.
    async fn until_all_serve(&self) {
        for server in &self.laptop.vault.servers {
            until("the server listens", async || TcpStream::connect(server.transfer_address()).await.ok()).await;
        }
    }
}
