//! The `bursar` command.

use std::{process::ExitCode, time::Duration};

use bursar::{
    World,
    advice::Advice,
    arguments::{Arguments, Authority, Command, Run, StorageServer, additions::Invocation, help_for},
    authority::{
        self, CommandError, SetPeersError,
        recovery::{self, RecoveryError},
    },
    demo,
    directory_owner::WrongDirectory,
    doctor,
    joining::{self, JoiningError},
    logging,
    program::{self, Ended, Start},
    readiness,
    setup::{self, SetupError},
    signals::{SignalError, Signals},
    storage_server::{self, StorageServerError},
};
use bursar_domain::text::escape_control_in_lines;
use bursar_storage::engine::RocksEngines;
use clap::{CommandFactory, error::ErrorKind};
use rustix::fs::Mode;

/// Writes make many small allocations: under write load, 23 % of a node's CPU samples were in glibc's allocator. It also
/// replaces `malloc` for RocksDB, whose memtables and cache blocks would fragment glibc's arenas of many threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long the exit waits for the databases to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    let code = run_command();
    // The runtime has dropped all tasks, but the thread that writes the log may still have a job.
    if !RocksEngines::wait_until_closed(CLOSE_TIMEOUT) {
        eprintln!("warning: a database is still open after {} s. Check the disk", CLOSE_TIMEOUT.as_secs());
    }
    code
}

#[tokio::main]
async fn run_command() -> ExitCode {
    // Files must be accessible only by their owner, including those that RocksDB creates.
    let inherited_umask = rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let (invocation, invoked) = match Invocation::parse(std::env::args_os()) {
        Ok(parsed) => parsed,
        Err(error) => return print_parse_error(&error),
    };
    let world = World::real();
    let command = match invocation {
        Invocation::Released(command) => command,
        Invocation::Setup(arguments) => {
            let result = setup::run(&world, &arguments).await;
            return report_result(result, SetupError::exit_code, |error| error.advice(arguments.dir.as_deref()));
        }
        Invocation::JoinServer(join) => {
            let result = joining::join_server(&world, &join).await;
            return report_result(result, JoiningError::exit_code, |error| {
                error.advice(&join.dir, "bursar storage-server join --help")
            });
        }
        Invocation::JoinAndRunNode(join) => {
            let result = joining::join_and_run_node(&world, &join).await;
            return report_result(result, JoiningError::exit_code, |error| {
                error.advice(&join.dir, "bursar authority join --help")
            });
        }
    };
    if let Some((owner, directory)) = command.data_directory()
        && let Err(wrong) = owner.require(&world, directory)
    {
        return report_result(Err(wrong), |_| MISUSED, WrongDirectory::advice);
    }
    match command {
        Command::Authority(Authority::Init(init)) => {
            let directory = init.dir.clone();
            let result = authority::init_command(&world, init);
            report_result(result, CommandError::exit_code, |error| error.advice(&directory, "bursar authority init --help"))
        }
        Command::Authority(Authority::Join(join)) => {
            let directory = join.dir.clone();
            let result = authority::join_command(&world, join).await;
            report_result(result, CommandError::exit_code, |error| error.advice(&directory, "bursar authority join --help"))
        }
        Command::Authority(Authority::SetPeers(arguments)) => {
            program::continue_offline_command(&world, &arguments.dir).await;
            let result = authority::set_peers_command(&world, &arguments);
            report_result(result, SetPeersError::exit_code, |error| error.advice(&arguments.dir))
        }
        Command::Authority(Authority::Restore(restore)) => {
            let result = recovery::restore_command(&world, &restore).await;
            report_result(result, RecoveryError::exit_code, |error| error.advice(&restore.dir, "bursar authority restore --help"))
        }
        Command::Authority(Authority::Recover(recover)) => {
            program::continue_offline_command(&world, &recover.dir).await;
            let result = recovery::recover_command(&world, &recover).await;
            report_result(result, RecoveryError::exit_code, |error| error.advice(&recover.dir, "bursar authority recover --help"))
        }
        Command::Authority(Authority::NewSetupSecret { dir }) => {
            program::continue_offline_command(&world, &dir).await;
            let result = recovery::new_setup_secret_command(&world, &dir);
            report_result(result, RecoveryError::exit_code, |error| {
                error.advice(&dir, "bursar authority new-setup-secret --help")
            })
        }
        Command::Authority(Authority::Run(run)) => match service(&run) {
            Ok(mut signals) => {
                let world = program::with_bind_retries(world, &run.dir);
                if let Start::Elsewhere(code) = program::start(&world, &run, &mut signals).await {
                    return code;
                }
                let is_founding = authority::DataDirectory::is_founding(&world, &run.dir);
                let on_started = |node: &_| readiness::notify_for(node, is_founding);
                let result = authority::run_watched(&world, &run.dir, signals.received(), on_started).await;
                end_service(&world, &run, &mut signals, result, authority::RunError::exit_code, |error| error.advice(&run.dir))
                    .await
            }
            Err(error) => report_result(Err(error), |_| FAILED, |_| Advice::next("bursar authority run --help")),
        },
        Command::StorageServer(StorageServer::Init(init)) => {
            let result = storage_server::init_command(&world, &init);
            report_result(result, StorageServerError::exit_code, |error| error.advice(&init.dir))
        }
        Command::StorageServer(StorageServer::ConnectionString(arguments)) => {
            program::continue_offline_command(&world, &arguments.dir).await;
            let result = storage_server::connection_string_command(&world, &arguments);
            report_result(result, StorageServerError::exit_code, |error| error.advice(&arguments.dir))
        }
        Command::StorageServer(StorageServer::Run(run)) => match service(&run) {
            Ok(mut signals) => {
                let world = program::with_bind_retries(world, &run.dir);
                if let Start::Elsewhere(code) = program::start(&world, &run, &mut signals).await {
                    return code;
                }
                let result = storage_server::run_command(&world, &run.dir, signals.received(), readiness::notify).await;
                let exit_code = storage_server::RunError::exit_code;
                end_service(&world, &run, &mut signals, result, exit_code, |error| error.advice(&run.dir)).await
            }
            Err(error) => report_result(Err(error), |_| FAILED, |_| Advice::next("bursar storage-server run --help")),
        },
        Command::Demo(options) => {
            let folder = options.dir.clone();
            report_result(demo::run(options).await, |_| FAILED, |error| error.advice(&folder))
        }
        Command::Doctor(options) => {
            program::continue_offline_command(&world, &options.dir).await;
            doctor::run(&world, options).await
        }
        Command::SelectVersion(options) => report_result(
            program::select_command(&world, &options).await,
            |_| FAILED,
            |_| Advice::next("bursar select-version --help"),
        ),
        Command::SelfTest(options) => {
            let result = program::self_test_command(&world, &options.dir);
            report_result(result, |_| FAILED, |_| Advice::run_doctor(&options.dir))
        }
        Command::ManPages(pages) => {
            rustix::process::umask(inherited_umask);
            report_result(pages.write(Arguments::command()), |_| FAILED, |_| Advice::next("bursar man-pages --help"))
        }
        Command::Operator(command) => {
            if command.writes_public_files() {
                rustix::process::umask(inherited_umask);
            }
            bursar_cli::run(command, Arguments::command(), &invoked).await
        }
    }
}

/// Exit code of a failed command.
const FAILED: u8 = 1;
/// Exit code of an invalid command line.
const MISUSED: u8 = 2;

/// Prints a command-line error, or the help or version that was requested.
fn print_parse_error(error: &clap::Error) -> ExitCode {
    // An error here cannot be reported anywhere.
    let _ = error.print();
    let shows_help = error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
    if error.use_stderr() && !shows_help {
        eprintln!("next: {}", help_for(std::env::args_os().skip(1)));
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(MISUSED))
}

/// Prepares this process to run as a service: logging, the limit of open files, and signals.
fn service(run: &Run) -> Result<Signals, SignalError> {
    logging::start(run.log_format);
    bursar_net::raise_open_files_limit();
    // Another version that has started this process also has started the session.
    Signals::of_service(run.own_session && !program::was_started_by_another())
}

/// Continues with another version if the machine has switched to one. Otherwise, reports the result like [`report_result`].
async fn end_service<E: std::error::Error>(
    world: &World,
    run: &Run,
    signals: &mut Signals,
    result: Result<Ended, E>,
    exit_code: impl FnOnce(&E) -> u8,
    advice: impl FnOnce(&E) -> Advice,
) -> ExitCode {
    match result {
        Ok(Ended::Switch) => program::continue_with_selected(world, &run.dir, signals).await,
        result => report_result(result.map(drop), exit_code, advice),
    }
}

/// Prints the error with its causes and the advice, and returns the exit code.
fn report_result<E: std::error::Error>(
    result: Result<(), E>,
    exit_code: impl FnOnce(&E) -> u8,
    advice: impl FnOnce(&E) -> Advice,
) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };
    let mut message = error.to_string();
    // Errors of parsers may end with a line break.
    eprintln!("error: {}", escape_control_in_lines(message.trim_end()));
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_message = cause.to_string();
        // Skips a cause that the previous message contains already.
        if !message.contains(&cause_message) {
            eprintln!("  because: {}", escape_control_in_lines(&cause_message));
        }
        (message, source) = (cause_message, cause.source());
    }
    eprintln!("{}", advice(&error));
    ExitCode::from(exit_code(&error))
}
