//! The text of `bursar --help`: all commands by task, on one screen.

/// The option that lists the commands with their descriptions, the options and the exit codes.
pub(super) const HELP_ALL: &str = "--help-all";

pub(super) const TEMPLATE: &str = "\
{about}

{usage-heading} {usage}

Start here
  bursar demo --sample    Try a complete fleet on this machine
  bursar setup            Make this machine a working fleet
  bursar device add       Back up a device
  bursar status           See which devices are protected

Commands
  Back up    device, credential, archive, device-group
  Watch      status, health, alert, report, protection, event, operation
  Notify     channel, notification
  Storage    site, destination, server, store-point, move, drain
  Machines   setup, demo, authority, storage-server, cluster, fleet
  Upgrade    upgrade, release, release-key, select-version
  Access     login, logout, context, user, role, token, identity-provider
  Tools      doctor, support-bundle, completion

`bursar COMMAND --help` describes a command. `bursar --help-all` lists all of
them with the common options and the exit codes.";

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::arguments::Arguments;

    #[test]
    fn overview_has_every_command_and_fits_one_screen() {
        let mut program = Arguments::command().help_template(TEMPLATE);
        let help = program.render_long_help().to_string();
        assert!(help.lines().count() <= 24 && help.lines().all(|line| line.len() <= 80), "{help}");
        let (_, commands) = help.split_once("\nCommands\n").unwrap();
        let listed: Vec<_> = commands.split([' ', ',', '\n']).collect();
        for command in program.get_subcommands().filter(|command| !command.is_hide_set()) {
            assert!(listed.contains(&command.get_name()), "{} is missing", command.get_name());
        }
    }
}
