//! Carries out the [sequels](Sequel) of a plan. `sequels-hold`: each has the outcome that the manual promises.
//!
//! Unless a sequel [ends them](Sequel::ends_invariants), the other invariants are checked meanwhile, and the fleet must converge
//! after it.

mod attack;
mod certificates;
mod credentials;
mod disks;
mod losses;
mod machines;
mod mirrors;
mod sign_in;
mod time;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bursar_domain::{Level, ServerId, State};
use bursar_wire::Secret;
use bursar_wire::alerts::{Alert, AlertCondition};
use bursar_wire::client::{Answer, Change, Client, ClientError};
use bursar_wire::query::ReadQuery;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::attempts::{Attempt, list};
use super::{CONVERGENCE, POLL_INTERVAL, Production};
use crate::checks::invariants::InvariantViolation;
use crate::plan::{Sequel, Side};
use crate::simulation::Simulation;
use crate::system::fleet::{ClientFactory, Fleet};

const NAME: &str = "sequels-hold";
const NO_TARGET: &str = "its target is gone";

impl Production {
    pub(super) async fn carry_out_all_sequels(&self, simulation: &Arc<Simulation>) -> Result<(), InvariantViolation> {
        let all: BTreeSet<&str> = self.fleet().processes().map(|(_, process)| process).collect();
        let clients = self.fleet().client_factory("sequels", self.credentials(), 0);
        for sequel in &simulation.plan.sequels {
            let operator =
                Operator { system: self, simulation, fleet: self.fleet(), clients: &clients, client: clients.client() };
            let has_target = operator.has_target(sequel);
            simulation.trace.record(if has_target { "sequel" } else { "missed" }, format_args!("{sequel:?}"));
            let carried_out = async { if has_target { operator.carry_out(sequel).await } else { Ok(()) } };
            let failed = |error| InvariantViolation::new(NAME, format_args!("{sequel:?}: {error}"));
            if sequel.ends_invariants() {
                carried_out.await.map_err(failed)?;
                continue;
            }
            self.checking(simulation, carried_out).await?.map_err(failed)?;
            self.wait_for_moves(simulation).await?;
            self.check_repositories(simulation).await?;
            self.wait_for_notifications(simulation).await?;
            self.wait_for_convergence(simulation, &all).await?;
            self.end_exemptions_for_damage(simulation);
            self.try_revoked(simulation).await?;
        }
        Ok(())
    }
}

/// The operator of a working fleet, whose requests must succeed at once.
struct Operator<'o> {
    system: &'o Production,
    simulation: &'o Simulation,
    fleet: &'o Fleet,
    clients: &'o ClientFactory,
    client: Client,
}

impl Operator<'_> {
    fn has_target(&self, sequel: &Sequel) -> bool {
        match sequel {
            Sequel::OlderDisk { .. } | Sequel::LostMirror { .. } | Sequel::LostHome { .. } | Sequel::LostSite => {
                self.disk_with(Side::Source, 0).is_some() && self.state().archives().iter().all(|row| row.damage.is_none())
            }
            Sequel::NewDisk { .. } | Sequel::NewPackage { .. } | Sequel::OlderCopies => self.server(0).is_some(),
            Sequel::AbandonedDisk { .. } => self.state().store_points().iter().any(|row| row.is_present()),
            Sequel::PurgedRepository => !self.system.workload().backups().repositories.is_empty(),
            Sequel::RetiredDeviceCa | Sequel::NewAddress => {
                let backups = self.system.workload().backups();
                backups.keeps_device_files && !backups.repositories.is_empty()
            }
            Sequel::OwnCertificate { .. } => {
                self.simulation.plan.knobs.tls && self.server(0).is_some() && self.state().level() >= Level::SEVENTH
            }
            Sequel::LostPack { .. } => self.with_single_copy().is_some(),
            Sequel::LostBackupDirectory => self.simulation.plan.has_backups(),
            Sequel::Attack { .. } => {
                let has_repositories = !self.system.workload().backups().repositories.is_empty();
                has_repositories && !self.simulation.plan.knobs.tls && self.state().level() >= Level::SEVENTH
            }
            _ => true,
        }
    }

    async fn carry_out(&self, sequel: &Sequel) -> Attempt {
        match sequel {
            Sequel::OlderDisk { side, choice, with_inventories } => self.roll_disk_back(*side, *choice, *with_inventories).await,
            Sequel::LostMirror { choice } => self.lose_mirrors(*choice).await,
            Sequel::LostHome { choice, returns } => self.lose_homes(*choice, *returns).await,
            Sequel::LostSite => self.lose_site().await,
            Sequel::NewDisk { choice, point, crash } => self.add_disk_with_crash(*choice, point, *crash).await,
            Sequel::AbandonedDisk { choice } => self.abandon_disk(*choice).await,
            Sequel::PurgedRepository => self.purge_repository().await,
            Sequel::RetiredDeviceCa => self.retire_device_ca().await,
            Sequel::OwnCertificate { choice } => self.renew_own_certificate(*choice).await,
            Sequel::LostPack { choice } => self.lose_pack(*choice).await,
            Sequel::NewAddress => self.change_address().await,
            Sequel::StrayServer => self.add_stray_server().await,
            Sequel::StrayNodes => self.join_stray_nodes().await,
            Sequel::NewPackage { choice } => self.install_package(*choice).await,
            Sequel::LostBackupDirectory => self.lose_backup_directory().await,
            Sequel::NewSetupSecret { choice } => self.use_new_setup_secret(*choice).await,
            Sequel::SingleSignOn { crash } => self.sign_in_through_provider(*crash).await,
            Sequel::SecondFactor => self.require_second_factor().await,
            Sequel::DaysPass { days } => self.let_days_pass(*days).await,
            Sequel::Attack { choice } => self.withstand_attack(*choice).await,
            Sequel::OlderCopies => self.start_from_older_copies().await,
            Sequel::LastAdministrator => self.remove_last_administrator().await,
        }
    }

    /// The state after the journal that the invariants have read.
    fn state(&self) -> State {
        self.system.invariants().journals.state().clone()
    }

    /// One of the storage servers that were not removed.
    fn server(&self, choice: u64) -> Option<ServerId> {
        let state = self.state();
        one_of(self.fleet.planned_servers(&state).filter(|row| row.is_present()).map(|row| row.id).collect(), choice)
    }

    async fn get(&self, path: &str) -> Attempt<Value> {
        Ok(self.client.get(path, &ReadQuery::default()).await?.json()?)
    }

    async fn post(&self, path: &str, body: Value) -> Result<Answer, ClientError> {
        self.client.post(path, &body, Change::default()).await
    }

    async fn act(&self, path: &str) -> Result<Answer, ClientError> {
        self.client.act(path, Change::default()).await
    }

    /// A client with a new secret, which must not leak from now on.
    fn client_with(&self, secret: Secret) -> Client {
        self.fleet.secrets.text("a token of a sequel", secret.expose(), &[]);
        self.clients.client_with(Some(secret))
    }

    /// Checks that a request was refused with one of the codes.
    fn refused(&self, response: Result<Answer, ClientError>, codes: &[&str]) -> Attempt {
        match response {
            Ok(_) => self.refused_with(None, codes),
            Err(ClientError::Problem { problem, .. }) => {
                self.fleet.secrets.check_for_leaks("an error", problem.to_string().as_bytes());
                self.refused_with(Some(&problem.code), codes)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn refused_with(&self, code: Option<&str>, expected: &[&str]) -> Attempt {
        match code {
            Some(code) if expected.contains(&code) => self.simulation.trace.record("problem", format_args!("{code}")),
            Some(code) => {
                return Err(format!("a request was refused with {code}, but must be with {}", expected.join(" or ")).into());
            }
            None => return Err(format!("a request succeeded, but must be refused with {}", expected.join(" or ")).into()),
        }
        Ok(())
    }

    /// Waits until `holds` returns true.
    async fn until(&self, what: &str, holds: impl AsyncFn() -> Attempt<bool>) -> Attempt {
        self.until_within(CONVERGENCE, what, holds).await
    }

    async fn until_within(&self, limit: Duration, what: &str, holds: impl AsyncFn() -> Attempt<bool>) -> Attempt {
        self.until_some_within(limit, what, async || Ok(holds().await?.then_some(()))).await
    }

    /// Waits until `find` returns a value.
    async fn until_some<T>(&self, what: &str, find: impl AsyncFn() -> Attempt<Option<T>>) -> Attempt<T> {
        self.until_some_within(CONVERGENCE, what, find).await
    }

    async fn until_some_within<T>(&self, limit: Duration, what: &str, find: impl AsyncFn() -> Attempt<Option<T>>) -> Attempt<T> {
        let deadline = Instant::now() + limit;
        loop {
            let cause = match find().await {
                Ok(Some(found)) => return Ok(found),
                Ok(None) => String::new(),
                Err(error) => format!(": {error}"),
            };
            if Instant::now() >= deadline {
                return Err(format!("timed out after {} s waiting until {what}{cause}", limit.as_secs()).into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a field of an object has a value. `pointer` is a JSON pointer.
    async fn until_field(&self, path: &str, pointer: &str, value: &str) -> Attempt {
        let has_value = async || Ok(self.get(path).await?.pointer(pointer).is_some_and(|found| found == value));
        self.until(&format!("{pointer} of {path} is {value}"), has_value).await
    }

    async fn is_firing(&self, kind: &str) -> Attempt<bool> {
        let alerts: Vec<Alert> = list(&self.client, "alerts", Some(&format!("kind={kind}"))).await?;
        Ok(alerts.iter().any(|alert| !matches!(alert.condition, AlertCondition::Resolved { .. })))
    }

    async fn until_alert(&self, kind: &str) -> Attempt {
        self.until(&format!("the alert {kind} fires"), async || self.is_firing(kind).await).await?;
        // The journal is not traced after the invariants have ended.
        self.simulation.trace.record("alert", format_args!("{kind} fires"));
        Ok(())
    }
}

/// The ID of the object in a response.
fn id_in(answer: Answer) -> Attempt<u64> {
    Ok(answer.json::<Value>()?["id"].as_u64().ok_or("the response has no ID")?)
}

fn one_of<T>(items: Vec<T>, choice: u64) -> Option<T> {
    let index = usize::try_from(choice).ok()?.checked_rem(items.len())?;
    items.into_iter().nth(index)
}
