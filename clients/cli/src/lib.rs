//! Operators' commands over the HTTP API.
//!
//! A command runs in four steps: resolve the settings (flags, then environment variables, then the context file, then defaults),
//! create a client, send the request, print the response. Data goes to standard output, everything else to standard error. An
//! error ends with the command to try next.

mod advice;
mod commands;
mod complete;
mod conditions;
mod config;
mod console;
mod environment;
mod exit;
mod failure;
mod fields;
mod flags;
mod login;
mod member_urls;
mod new_file;
mod object;
mod options;
mod out_file;
mod output;
mod password;
mod protection;
#[doc(hidden)]
pub mod saved_logins;
mod secret_output;
mod session;
mod settings;
mod status;
mod support_bundle;
mod window;

use std::{path::PathBuf, process::ExitCode};

use bursar_macros::boxed;
use clap::{ArgMatches, FromArgMatches, Subcommand, parser::ValueSource};
use clap_complete::Shell;

use commands::{
    CommandGroup, archives::ArchiveCommand, cluster::ClusterCommand, devices::DeviceCommand, events::EventCommand,
    releases::ReleaseCommand,
};
use config::session_user;
pub use console::{Console, OutputTarget};
pub use environment::CommandEnvironment;
pub use exit::exit_codes_help;
use failure::{Cause, Failure, Invocation, TokenFault};
use login::{ContextCommand, Login, Logout};
pub use options::{Format, LeadingOptions};
use options::{Options, WithOptions};
use protection::ProtectionCommand;
use session::{NeededNodes, Session};
use settings::{Settings, TokenSource};
use status::StatusCommand;
use support_bundle::SupportBundle;

/// Commands that use the HTTP API.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Show cluster status
    Status(StatusCommand),
    /// Check cluster health: exit code 10 if the cluster is unhealthy or an unacknowledged critical alert is firing
    Health(Options),
    /// Show how well mirrors protect the archives, and what devices would lose with a disk, a server or a site
    Protection(ProtectionCommand),
    /// Collect status, settings, logs and recent events of all reachable nodes in an archive for support, without secrets
    SupportBundle(SupportBundle),
    /// Log in and save credentials
    Login(Login),
    /// Log out: end the session of the context, and remove its token
    Logout(Logout),
    /// Manage contexts: saved clusters with their credentials
    Context(WithOptions<ContextCommand>),
    /// Commands for API objects
    #[command(flatten)]
    Group(Box<CommandGroup>),
    /// Print a shell completion script; the script for bash also completes object names
    Completion {
        /// Shell to complete for
        shell: Shell,
    },
    /// Print completion candidates for a command line; used by completion scripts
    #[command(hide = true)]
    Complete {
        /// Command line up to the cursor, without the program name
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
}

impl Command {
    /// Whether the command writes only files for publication. They follow the umask of the user.
    pub fn writes_public_files(&self) -> bool {
        matches!(self, Self::Group(group) if matches!(**group, CommandGroup::Release(_)))
    }
}

/// Runs a command and returns its exit code, see [`exit_codes_help`]. `program` is the definition of the whole command line,
/// needed for completion scripts; `invoked` are the matches of this invocation.
pub async fn run(command: Command, program: clap::Command, invoked: &ArgMatches) -> ExitCode {
    ExitCode::from(run_in(command, program, invoked, &mut CommandEnvironment::real()).await)
}

/// Like [`run`], with the given environment variables and console.
#[boxed(local)]
pub async fn run_in(command: Command, program: clap::Command, matches: &ArgMatches, environment: &mut CommandEnvironment) -> u8 {
    let needed = needed_nodes(matches);
    let invoked = command_path(program.get_name(), matches);
    let is_login = matches!(command, Command::Login(_));
    let executed = execute(command, program, needed, environment).await;
    let mut windows = ["window", "mirror_window"].into_iter().filter_map(|option| given_window(option, matches));
    let executed = executed.and_then(|()| windows.try_for_each(|window| window.warn(&mut environment.console)));
    let Err(failure) = executed else { return 0 };
    // `bursar login` has already added the token source, which is not always part of the settings.
    let is_about_token = failure.token_fault.is_some() && !is_login;
    let failure = if is_about_token { with_token_source(failure, matches, environment) } else { failure };
    let invocation = Invocation {
        command: invoked,
        has_stale: has_flag("stale", matches),
        // Logins and password changes have no dry run.
        is_change: is_login || has_flag("dry_run", matches) || has_flag("present_password_file", matches),
        has_idempotency_key: has_flag("idempotency_key", matches),
        connection: connection_options(matches),
        ca_file: if failure.cause == Cause::UntrustedCertificate { ca_file(matches, environment) } else { None },
    };
    // If standard error is closed, the failure cannot be reported.
    let _ = failure.show(&invocation, &mut environment.console);
    failure.exit as u8
}

fn given_window<'m>(option: &str, matches: &'m ArgMatches) -> Option<&'m window::TypedWindow> {
    matches.subcommand().map_or_else(|| matches.try_get_one(option).ok().flatten(), |(_, inner)| given_window(option, inner))
}

/// The given options that select the cluster, as text for another command.
fn connection_options(mut matches: &ArgMatches) -> String {
    while let Some((_, subcommand)) = matches.subcommand() {
        matches = subcommand;
    }
    let text = |id: &str| matches.try_get_one::<String>(id).ok().flatten().cloned();
    let path = |id: &str| matches.try_get_one::<PathBuf>(id).ok().flatten().cloned();
    let urls = matches.try_get_many::<String>("urls").ok().flatten();
    let urls = urls.map_or_else(Vec::new, |urls| urls.cloned().collect());
    let (context, token_file, ca_file) = (text("context"), path("token_file"), path("ca_file"));
    Options { context, urls, token_file, ca_file, ..Options::default() }.connection()
}

/// Adds the source of the token to an authentication failure.
fn with_token_source(failure: Failure, matches: &ArgMatches, environment: &CommandEnvironment) -> Failure {
    let settings = given_options(matches).and_then(|options| Settings::resolve(&options, environment).ok());
    match settings {
        Some(Settings { token: None, context: Some(context), .. }) if failure.token_fault == Some(TokenFault::Invalid) => {
            let next = login::user_login("NAME", Some(&context));
            Failure { cause: format!("Context “{context}” has no token.").into(), next: next.into(), ..failure }
                .with_hint("Log in, or set --token-file.")
        }
        Some(settings) => {
            let failure = with_user_to_log_in(failure, &settings, environment);
            TokenSource::report(settings.token_source.as_ref(), failure)
        }
        None => failure,
    }
}

/// Names the user to log in as again, if the refused token was a session.
fn with_user_to_log_in(failure: Failure, settings: &Settings, environment: &CommandEnvironment) -> Failure {
    let refused = settings.token.as_ref().filter(|_| failure.token_fault == Some(TokenFault::Invalid));
    let user = refused.zip(environment.config_path()).and_then(|(token, path)| session_user(&path, token));
    match user {
        Some(user) => Failure { next: login::user_login(&user, settings.context.as_deref()).into(), ..failure }
            .with_hint("The session has ended. Log in again."),
        None => failure,
    }
}

/// The certificate authority file that the command has used.
fn ca_file(matches: &ArgMatches, environment: &CommandEnvironment) -> Option<PathBuf> {
    let options = given_options(matches)?;
    // The context of `bursar login` may not exist yet.
    let without_context = Options { context: None, ..options.clone() };
    Settings::resolve(&options, environment).or_else(|_| Settings::resolve(&without_context, environment)).ok()?.ca_file
}

/// The connection and output options of the command.
fn given_options(mut matches: &ArgMatches) -> Option<Options> {
    while let Some((_, subcommand)) = matches.subcommand() {
        matches = subcommand;
    }
    Options::from_arg_matches(matches).ok()
}

/// The command path, for instance `bursar site add`.
fn command_path(program: &str, mut matches: &ArgMatches) -> String {
    let mut words = vec![program];
    while let Some((word, subcommand)) = matches.subcommand() {
        words.push(word);
        matches = subcommand;
    }
    words.join(" ")
}

/// Whether the command has this flag. clap lists a flag among the matches even if it was not given.
fn has_flag(flag: &str, matches: &ArgMatches) -> bool {
    match matches.subcommand() {
        Some((_, subcommand)) => has_flag(flag, subcommand),
        None => matches.ids().any(|id| id == flag),
    }
}

/// Which nodes the command needs.
fn needed_nodes(mut matches: &ArgMatches) -> NeededNodes {
    let mut words = Vec::new();
    while let Some((word, subcommand)) = matches.subcommand() {
        words.push(word);
        matches = subcommand;
    }
    let is_given = |flag: &str| {
        matches.try_contains_id(flag).is_ok_and(|contains| contains)
            && matches.value_source(flag) == Some(ValueSource::CommandLine)
    };
    if is_given("stale") || is_given("as_of") {
        NeededNodes::One
    } else if words == ["event", "watch"] || (words == ["event", "list"] && is_given("since")) {
        NeededNodes::Any
    } else {
        NeededNodes::Quorum
    }
}

/// The output format of a command that does not read the context file.
fn offline_format(options: &Options, environment: &CommandEnvironment) -> Format {
    let is_json = environment.variable("BURSAR_OUTPUT") == Some("json");
    options.output.unwrap_or(if is_json { Format::Json } else { Format::Table })
}

async fn execute(
    command: Command,
    mut program: clap::Command,
    needed: NeededNodes,
    environment: &mut CommandEnvironment,
) -> Result<(), Failure> {
    match command {
        Command::Status(StatusCommand { options, watch: None }) => {
            status::status(&mut Session::open(&options, environment)?).await
        }
        Command::Status(StatusCommand { options, watch: Some(interval) }) => {
            status::watch(&mut Session::open(&options, environment)?, interval).await
        }
        Command::Health(options) => status::health(&mut Session::open(&options, environment)?).await,
        Command::Protection(command) => command.run(&mut Session::open_for(needed, &command.options, environment).await?).await,
        Command::SupportBundle(bundle) => bundle.run(environment).await,
        Command::Login(login) => login::login(login, environment).await,
        Command::Logout(logout) => login::logout(logout, environment).await,
        Command::Context(WithOptions { options, command }) => login::contexts(&options, command, environment),
        Command::Group(group) => match *group {
            // These need neither a connection nor a valid context.
            CommandGroup::Event(WithOptions { options, command: EventCommand::Verify(verify) }) => {
                verify.run(offline_format(&options, environment), &mut environment.console)
            }
            CommandGroup::Release(WithOptions { options, command: ReleaseCommand::Manifest(command) }) => {
                command.run(offline_format(&options, environment), &mut environment.console)
            }
            CommandGroup::Release(WithOptions { options, command: ReleaseCommand::Show(show) }) if show.is_file() => {
                show.show_file(offline_format(&options, environment), &mut environment.console)
            }
            CommandGroup::Device(WithOptions { options, command: DeviceCommand::Local(command) }) => {
                command.run(offline_format(&options, environment), &mut environment.console).await
            }
            CommandGroup::Cluster(WithOptions { options, command: ClusterCommand::Backup(backup) }) => {
                backup.run(&options, needed, environment).await
            }
            CommandGroup::Archive(WithOptions { options, command: ArchiveCommand::Object(command) }) => {
                command.run(&options, needed, environment).await
            }
            CommandGroup::Archive(WithOptions { options, command: ArchiveCommand::Export(export) }) => {
                export.run(offline_format(&options, environment), &mut environment.console)
            }
            CommandGroup::Archive(WithOptions { options, command: ArchiveCommand::Import(import) }) => {
                let config = environment.config_path();
                import.run(&mut Session::open_for(needed, &options, environment).await?, config.as_deref()).await
            }
            group => group.run(needed, environment).await,
        },
        Command::Completion { shell } => {
            let mut script = Vec::new();
            let name = program.get_name().to_owned();
            clap_complete::generate(shell, &mut program, name, &mut script);
            if shell == Shell::Bash {
                script.extend_from_slice(complete::BASH_OBJECT_COMPLETION.as_bytes());
            }
            environment.console.write(&script)
        }
        Command::Complete { words } => {
            complete::complete(&words, program, environment).await;
            Ok(())
        }
    }
}
