//! Runs production programs in the environment of a simulated process.

use std::sync::Arc;

use bursar_host::World;
use bursar_net::{HashCost, TlsTransport, Transport, WallClock};

use super::ProcessLocation;
use super::programs::RunningProgram;
use crate::machine::host::{ProcessEnvironment, Program};
use crate::machine::plaintext::Plaintext;
use crate::system::receivers::Receivers;

/// Wraps the main function of a production program.
pub(super) fn program<F>(location: &ProcessLocation, tls: bool, run: impl Fn(World) -> F + Send + Sync + 'static) -> Program
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let (programs, receivers) = (location.programs.clone(), location.receivers.clone());
    Arc::new(move |environment: ProcessEnvironment| {
        let program = programs.start(&environment.files, &environment.volumes);
        let running = run(world_of(environment, &program, &receivers, tls));
        Box::pin(program.supervise(running))
    })
}

pub(super) fn transport(tls: bool, clock: Arc<dyn WallClock>) -> Arc<dyn Transport> {
    if tls { Arc::new(TlsTransport::new(clock)) } else { Arc::new(Plaintext) }
}

/// Converts the environment of a simulated process to that of the production code.
fn world_of(environment: ProcessEnvironment, program: &RunningProgram, receivers: &Receivers, tls: bool) -> World {
    let ProcessEnvironment { network, clock, entropy, blocking, detached, files, volumes, engines } = environment;
    let transport = transport(tls, Arc::clone(&clock));
    let password_cost = HashCost::LOWEST;
    World {
        program: program.facts(),
        installer: Arc::new(program.clone()),
        clock,
        entropy,
        network,
        transport,
        sender: Arc::new(receivers.clone()),
        blocking,
        files,
        engines,
        volumes,
        detached,
        password_cost,
    }
}
