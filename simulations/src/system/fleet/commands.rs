//! Commands that operators run on a machine, beside its service.

use std::future::pending;
use std::time::Duration;

use bursar_host::World;
use bursar_net::tasks;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::environment::program;
use super::servers::STOP_DELAY;
use super::{Fleet, ProcessLocation};
use crate::machine::host::Host;
use crate::simulation::Simulation;

/// The duration of a power loss that interrupts a command.
const OUTAGE: Duration = Duration::from_millis(500);

impl Fleet {
    /// Runs a command on the machine of a stopped process, and runs it again after each interruption.
    ///
    /// The futures of commands need not be `Send`, so the caller's task runs them. A process on the machine provides their
    /// environment, and its end interrupts them.
    pub(super) async fn run_command<T>(
        &self,
        simulation: &Simulation,
        location: &ProcessLocation,
        name: &str,
        power_loss_at_sync: Option<u64>,
        command: impl AsyncFn(&World) -> Result<T, String>,
    ) -> Result<T, String> {
        let (host, name) = (&location.host, unique_name(simulation, name));
        let (sender, mut starts) = mpsc::unbounded_channel();
        let provider = program(location, self.shared.tls, move |world| {
            let (alive, ended) = oneshot::channel::<()>();
            // The receiver exists until the process is disabled.
            let _ = sender.send((world, ended));
            async move {
                let _alive = alive;
                pending::<Result<(), String>>().await
            }
        });
        host.install(&name, None, provider);
        if let Some(nth) = power_loss_at_sync {
            lose_power_at_sync(host, nth);
        }
        host.start(&name);
        loop {
            let (world, ended) = starts.recv().await.expect("the machine keeps the program");
            let result = tokio::select! {
                biased;
                _ = ended => None,
                result = command(&world) => Some(result),
            };
            // The errors after a power loss are not those of the command.
            if let Some(result) = result.filter(|_| host.is_running(&name)) {
                host.disable(&name);
                sleep(STOP_DELAY).await;
                return result;
            }
            simulation.trace.record("check", format_args!("{name} was interrupted"));
        }
    }
}

pub(super) fn unique_name(simulation: &Simulation, prefix: &str) -> String {
    format!("{prefix}-{}", simulation.started_at.elapsed().as_millis())
}

fn lose_power_at_sync(host: &Host, nth: u64) {
    let (host, power_loss) = (host.clone(), host.disks().power_off_at_sync(nth));
    tasks::spawn(async move {
        if power_loss.await.is_ok() {
            sleep(OUTAGE).await;
            host.power_on();
        }
    });
}
