//! `bursar authority restore`, `recover` and `new-setup-secret`, and their output.

use std::path::Path;

use bursar_backup::{SecretKeys, mistaken_key_file};
use bursar_domain::{State, repository::lockout};
use bursar_net::shell::quoted_path;
use bursar_node::recovery::restore_with_state;
use bursar_wire::wording::counted;

use super::{CA_FILE, DataDirectory, commands::config};
use crate::{
    World,
    arguments::{Recover, Restore},
};

pub use bursar_node::recovery::{
    NewEpoch, RecoveryError, RecoveryOptions, Restored, Restoring, Survey, new_setup_secret, recover, restore, survey,
};

const KEY_FILE_BYTES_MAX: usize = 64 * 1024;

/// `bursar authority restore`
pub async fn restore_command(world: &World, arguments: &Restore) -> Result<(), RecoveryError> {
    let Restore { from, key_file, dir, addresses, new_setup_secret } = arguments;
    let config = config(addresses)?;
    let control_address = config.advertised.control.to_string();
    let unusable = |source| RecoveryError::Key { file: key_file.clone(), source };
    let text = world.files.read_private_text(key_file, KEY_FILE_BYTES_MAX).map_err(RecoveryError::File);
    let keys = text.and_then(|text| text.parse::<SecretKeys>().map_err(unusable));
    let keys = keys.map_err(|error| mistaken_key_file(&*world.files, key_file).map_or(error, unusable))?;
    let restoring = Restoring { backup: from, keys: &keys, directory: dir, config, with_setup_secret: *new_setup_secret };
    let (Restored { backup, started, expected_addresses }, state) = restore_with_state(world, restoring).await?;
    println!("Cluster {} restored from its backup of {}. All later changes are lost.", backup.cluster, backup.taken_at);
    println!("Make sure that no former node runs: a majority of them would continue as a second cluster.");
    println!("Later backups of devices are still on the disks. When the storage servers are back, run `bursar archive copies`.");
    println!("The retention policy is off. If the cluster had one, set it again with `bursar cluster retention`.");
    if !expected_addresses.is_empty() && !expected_addresses.contains(&control_address) {
        eprintln!(
            "warning: storage servers look for the authority at {}, not at {control_address}. They find this node only if one of \
             these addresses leads to it (see --control-address), or if you add it to authority.addresses in their bursar.toml.",
            expected_addresses.join(", ")
        );
    }
    warn_of_lockouts(&state);
    print_next_steps(world, dir, &started)
}

/// `bursar authority recover`
pub async fn recover_command(world: &World, arguments: &Recover) -> Result<(), RecoveryError> {
    let Recover { dir, dry_run, yes, force, new_setup_secret } = arguments;
    if *dry_run || !*yes {
        let survey = survey(world, dir).await?;
        print!("{survey}");
        warn_of_lockouts(&survey.state);
        return if *dry_run { Ok(()) } else { Err(RecoveryError::Unconfirmed { with_setup_secret: *new_setup_secret }) };
    }
    let options = RecoveryOptions { with_setup_secret: *new_setup_secret, ignores_later_epoch: *force };
    let (survey, started) = recover(world, dir, options).await?;
    print!("{survey}");
    warn_of_lockouts(&survey.state);
    print_next_steps(world, dir, &started)
}

/// `bursar authority new-setup-secret`
pub fn new_setup_secret_command(world: &World, dir: &Path) -> Result<(), RecoveryError> {
    let file = new_setup_secret(world, dir)?;
    println!(
        "New setup secret written to {}. It is valid once the node has started and the cluster has a quorum.",
        file.display()
    );
    println!("Next, start the node, then create an administrator with the setup secret:");
    print_start(world, dir, Some(&file))
}

/// Only the storage servers know which devices the lost events have concerned.
fn warn_of_lockouts(state: &State) {
    let devices = lockout::device_names(state, lockout::with_credentials(state));
    if devices.total() > 0 {
        eprintln!(
            "warning: This may lock out {} ({}), if lost events have moved the archive, or changed the credentials or the certificate \
             authority. When the storage servers are back, the alert `devices_locked_out` lists those that are affected.",
            counted(devices.total(), "device"),
            devices.in_full()
        );
    }
}

fn print_next_steps(world: &World, dir: &Path, started: &NewEpoch) -> Result<(), RecoveryError> {
    let NewEpoch { node, after, epoch, setup_secret_file } = started;
    println!("Epoch {epoch} begins after revision {after}, with {node} as the only member.");
    println!(
        "Tokens, users and passwords that were revoked, removed or changed in lost events are valid again. Repeat those changes."
    );
    println!("Next, start the node. Then add two nodes with `bursar cluster invite`, and take a new backup:");
    print_start(world, dir, setup_secret_file.as_deref())
}

fn print_start(world: &World, dir: &Path, setup_secret_file: Option<&Path>) -> Result<(), RecoveryError> {
    println!("  bursar authority run --dir {}", quoted_path(dir));
    if let Some(file) = setup_secret_file {
        let config = DataDirectory::read_config(&*world.files, dir)?;
        let (api, scheme) = (config.advertised.api, if config.plain_http_on_loopback { "http" } else { "https" });
        let (ca_file, file) = (quoted_path(&dir.join(CA_FILE)), quoted_path(file));
        println!("  bursar login --url {scheme}://{api} --ca-file {ca_file} --setup-secret-file {file}");
    }
    Ok(())
}
