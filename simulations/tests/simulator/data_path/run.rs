//! Applies each step of a history to the fleet and to the model, and compares the two.

mod judge;
mod risks;

use bursar_domain::archive::{Damage, Location};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use bursar_simulations::disk::Snapshot;

use super::{
    fleet::{Attempt, Fleet},
    history::{Entry, Harm, History, Side, Step},
    known_failures::{KnownFailure, Tolerance},
    machine::{Machine, write_back},
    model::{Client, Model, Moment, Object, Objects},
    trap::Effect,
};
use judge::Leeway;
use risks::Risks;

/// A procedure starts again for each damaged object that it finds.
const ATTEMPTS_MAX: usize = 16;
const TWENTY_DAYS_MS: u64 = 20 * 24 * 60 * 60 * 1_000;

/// The error says how the fleet differs from the model.
type Verdict<T = ()> = Result<T, String>;

/// Returns the number of file operations of each step.
pub fn run(history: &History, tolerance: Tolerance) -> Verdict<Vec<u64>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut run = Run::start(tolerance).await;
        let mut operations = Vec::new();
        for entry in &history.0 {
            operations.push(run.apply(entry).await.map_err(|finding| format!("step {}: {finding}", entry.moment))?);
        }
        Ok(operations)
    })
}

struct Run {
    fleet: Fleet,
    tolerance: Tolerance,
    model: Model,
    mirror: Mirror,
    risks: Risks,
    former_home: Option<FormerHome>,
    saved_disk: Option<SavedDisk>,
    /// How the current step may differ from the model.
    leeway: Leeway,
}

struct Mirror {
    /// That of the home at the last pass.
    model: Model,
    /// Since the last pass.
    changed: Objects,
    revived: Objects,
    /// The known failures that have affected it. They show after a promotion.
    leeway: Leeway,
}

impl Mirror {
    fn new(home: &Model) -> Self {
        Self { model: Model::empty(home.horizon), changed: home.needed(), revived: Objects::NONE, leeway: Leeway::default() }
    }
}

struct FormerHome {
    location: Location,
    model: Model,
    harmed: Objects,
    /// Whether the mirror had all its changes.
    is_ancestor: bool,
}

struct SavedDisk {
    side: Side,
    snapshot: Snapshot,
    harmed: Objects,
    /// Since the snapshot, or since the last pass before it.
    changed: Objects,
}

impl Run {
    async fn start(tolerance: Tolerance) -> Self {
        let model = Model::empty(0);
        Self {
            fleet: Fleet::start().await,
            tolerance,
            mirror: Mirror::new(&model),
            model,
            risks: Risks::default(),
            former_home: None,
            saved_disk: None,
            leeway: Leeway::default(),
        }
    }

    async fn apply(&mut self, entry: &Entry) -> Verdict<u64> {
        self.fleet.begin_step(entry.moment).await;
        let can_lose_records = matches!(entry.step, Step::Damage(_, _, Harm::Remove) | Step::RevertDisk)
            || entry.fault.is_some_and(|fault| fault.effect == Effect::Error);
        if can_lose_records && self.tolerance.accepts(KnownFailure::RecordsWaitForWriteback) {
            self.fleet.machines.iter().for_each(Machine::write_back_duplicates);
        }
        self.fleet.world.trap.set(entry.fault);
        self.carry_out(entry.step).await?;
        let operations = self.fleet.world.trap.clear();
        self.judge(entry).await?;
        Ok(operations)
    }

    async fn carry_out(&mut self, step: Step) -> Verdict {
        match step {
            Step::Put(object, client) => self.put(object, client).await,
            Step::PutWithClockAhead(object) => self.put_with_clock_ahead(object).await,
            Step::Delete(object, client) => self.delete(object, client).await,
            Step::Restore => Ok(()),
            Step::RollBack { to } => self.roll_back(to).await,
            Step::ExpireTrash { until } => self.expire_trash(until).await,
            Step::ReplaceCredential => {
                self.fleet.replace_credential();
                self.deliver_terms(Side::Home).await
            }
            Step::RefuseDeletions(is_on) => {
                self.model.refuses_deletions = is_on;
                self.fleet.refuses_deletions = is_on;
                self.deliver_terms(Side::Home).await
            }
            Step::Sync => self.sync().await,
            Step::Promote => self.promote().await,
            Step::MergeFormerHome => self.merge_former_home().await,
            Step::Move => self.move_home().await,
            Step::Verify(Side::Home) => self.verify_home().await,
            Step::Verify(Side::Mirror) => self.verify_mirror().await,
            Step::Damage(side, object, harm) => {
                self.damage(side, object, harm);
                Ok(())
            }
            Step::StrayFile(object) => self.stray_file(object).await,
            Step::SaveDisk(side) => {
                if self.tolerance.accepts(KnownFailure::RecordsWaitForWriteback) {
                    write_back(&*self.fleet.machine(side).folder(self.fleet.copy(side)));
                }
                let snapshot = self.fleet.machine(side).save_store_point();
                let changed = if side == Side::Mirror { self.mirror.changed } else { Objects::NONE };
                self.saved_disk = Some(SavedDisk { side, snapshot, harmed: self.risks.harmed(side), changed });
                Ok(())
            }
            Step::RevertDisk => self.revert_disk().await,
            Step::Kill(side) => {
                self.fleet.machine(side).process.files.kill();
                self.restart().await
            }
            Step::PowerLoss => {
                self.fleet.machines.iter().for_each(|machine| machine.process.files.cut_power());
                self.restart().await
            }
        }
    }

    async fn recover(&mut self) {
        for machine in &mut self.fleet.machines {
            machine.recover().await;
        }
    }

    /// The start itself can meet the fault of the step.
    async fn restart(&mut self) -> Verdict {
        self.recover().await;
        self.repeat(Fleet::open_copies).await
    }

    /// Repeats a procedure as a device or an agent does. It may fail only because of a fault or of damage.
    async fn repeat<T>(&mut self, procedure: impl AsyncFn(&Fleet) -> Attempt<T>) -> Verdict<T> {
        let trap = self.fleet.world.trap.clone();
        let mut last_error = String::new();
        for _ in 0..ATTEMPTS_MAX {
            let result = tokio::select! {
                biased;
                () = trap.crashed() => Err("crashed".into()),
                result = procedure(&self.fleet) => result,
            };
            let effect = trap.take_sprung();
            if effect.is_some() {
                self.recover().await;
                self.fleet.open_copies().await.map_err(|error| error.to_string())?;
                self.clear_false_damage().await?;
            }
            match result {
                Ok(value) if effect.is_none_or(|effect| effect == Effect::Error) => return Ok(value),
                Err(error) if effect.is_none() && !self.risks.has_damage() => return Err(error.to_string()),
                Err(error) => last_error = error.to_string(),
                Ok(_) => {}
            }
        }
        Err(format!("still fails after {ATTEMPTS_MAX} attempts: {last_error}"))
    }

    /// An object counts as damaged after a failed read, until the next scrub.
    async fn clear_false_damage(&self) -> Verdict {
        for machine in &self.fleet.machines {
            for copy in machine.process.store.known_damage().into_keys() {
                machine.process.store.scrub(copy, None).await.map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    async fn deliver_terms(&mut self, side: Side) -> Verdict {
        self.fleet.next_cursor();
        self.repeat(async |fleet| fleet.deliver_terms(side).await).await?;
        self.fleet.end_orders();
        Ok(())
    }

    fn note_change(&mut self, changed: Objects) {
        self.mirror.changed |= changed;
        self.mirror.leeway.widen_past(self.tolerance.of(KnownFailure::MirrorKeepsFirstDeletion, changed & self.mirror.revived));
        if let Some(saved) = &mut self.saved_disk {
            saved.changed |= changed;
        }
    }

    async fn request(
        &mut self,
        expected: Result<(), Code>,
        request: impl AsyncFn(&Fleet) -> Result<(), ArchiveRefusal>,
    ) -> Verdict {
        let answer = async |fleet: &Fleet| match request(fleet).await {
            Err(refusal) if !matches!(refusal.code, Code::AccessDenied | Code::TicketInvalid) => Err(refusal.into()),
            answer => Ok(answer.map_err(|refusal| refusal.code)),
        };
        let answer = self.repeat(answer).await?;
        if answer == expected { Ok(()) } else { Err(format!("the answer is {answer:?}, not {expected:?}")) }
    }

    async fn put(&mut self, object: Object, client: Client) -> Verdict {
        let before = self.model.visible;
        let expected = self.model.put(object, client);
        self.note_change(self.model.visible - before);
        self.request(expected, async |fleet| fleet.device(Side::Home, client).put(object).await).await
    }

    async fn put_with_clock_ahead(&mut self, object: Object) -> Verdict {
        // It spoils all that follows, so accepting it means leaving it out.
        let ahead_ms = if self.tolerance.accepts(KnownFailure::WrongClockSpoilsTimes) { 0 } else { TWENTY_DAYS_MS };
        self.fleet.machine(Side::Home).clock.set_ahead_ms(ahead_ms);
        self.put(object, Client::Backup).await?;
        self.fleet.machine(Side::Home).clock.set_ahead_ms(0);
        Ok(())
    }

    async fn delete(&mut self, object: Object, client: Client) -> Verdict {
        let before = self.model.visible;
        let expected = self.model.delete(object, client);
        self.note_change(before - self.model.visible);
        self.request(expected, async |fleet| fleet.device(Side::Home, client).delete(object).await).await
    }

    async fn roll_back(&mut self, to: Moment) -> Verdict {
        let Some(to) = self.model.reachable(to) else { return Ok(()) };
        let changed = self.model.ever_visible(to) - self.model.always_visible(to);
        self.model.visible = self.model.past[&to];
        let revived = changed & self.model.visible;
        self.note_change(changed);
        self.mirror.revived |= revived;
        self.leeway.past_extra |= self.tolerance.of(KnownFailure::RollbackErasesDeletion, revived);
        self.mirror.leeway.past_extra |= self.tolerance.of(KnownFailure::RollbackErasesDeletion, revived);
        self.fleet.order_rollback(to);
        self.deliver_terms(Side::Home).await
    }

    async fn expire_trash(&mut self, until: Moment) -> Verdict {
        let Some(until) = self.model.reachable(until) else { return Ok(()) };
        self.model.horizon = until;
        self.mirror.leeway.past_extra |= self.tolerance.of(KnownFailure::MirrorMissesTrash, self.mirror.changed);
        self.fleet.home.horizon = until;
        let before = self.fleet.intact_objects(Side::Home);
        self.deliver_terms(Side::Home).await?;
        let destroyed = (before & self.model.needed()) - self.fleet.intact_objects(Side::Home);
        if destroyed.is_empty() { Ok(()) } else { Err(format!("the home's last intact file of {destroyed:?} has expired")) }
    }

    async fn sync(&mut self) -> Verdict {
        self.risks.harm(Side::Mirror, self.risks.endangered, Objects::NONE);
        self.mirror.leeway.widen_past(self.tolerance.of(KnownFailure::MirrorMissesTrash, self.risks.endangered));
        if !self.repeat(Fleet::sync).await? {
            // The deletions wait for an operator, because both copies lack an object.
            self.verify_home().await?;
            if !self.repeat(Fleet::sync).await? {
                return Err("the mirror defers deletions without a reason".into());
            }
        }
        // The home takes back what an older disk of the mirror has.
        let returned = std::mem::take(&mut self.mirror.leeway.extra);
        if !returned.is_empty() {
            self.leeway.allow_extra(returned | self.mirror.model.visible);
        }
        self.mirror.changed = Objects::NONE;
        self.mirror.revived = Objects::NONE;
        self.fleet.mirror.horizon = self.model.horizon;
        self.deliver_terms(Side::Mirror).await
    }

    async fn promote(&mut self) -> Verdict {
        let location = self.fleet.promote();
        let promoted = self.mirror.model.clone().replacing(&self.model);
        let mirror = std::mem::replace(&mut self.mirror, Mirror::new(&promoted));
        let model = std::mem::replace(&mut self.model, promoted);
        let harmed = self.risks.promote();
        self.former_home = Some(FormerHome { location, model, harmed, is_ancestor: mirror.changed.is_empty() });
        self.saved_disk = None;
        self.leeway = mirror.leeway;
        self.repeat(Fleet::pair).await
    }

    async fn merge_former_home(&mut self) -> Verdict {
        let Some(former) = self.former_home.take() else { return Ok(()) };
        if !former.is_ancestor {
            self.model.visible |= former.model.visible;
        }
        let known = |objects| self.tolerance.of(KnownFailure::FormerHomeUndoesDeletions, objects);
        self.leeway.extra |= known(former.model.visible);
        self.leeway.past_extra |= known(former.model.needed());
        self.mirror.leeway.widen_past(known(former.model.needed()));
        self.note_change(former.model.needed());
        self.risks.harm(Side::Home, former.harmed, Objects::NONE);
        self.deliver_terms(Side::Home).await?;
        self.repeat(async |fleet| fleet.merge(former.location).await).await?;
        self.repeat(async |fleet| fleet.clean_up(former.location).await).await
    }

    async fn move_home(&mut self) -> Verdict {
        self.saved_disk = None;
        let route = self.fleet.plan_move();
        self.repeat(async |fleet| fleet.transfer(route).await).await?;
        self.fleet.switch_home(route);
        self.repeat(Fleet::pair).await?;
        self.repeat(async |fleet| fleet.clean_up(route.from).await).await
    }

    /// Returns the number of objects that stay damaged.
    async fn scrub_and_repair(&mut self, side: Side) -> Verdict<u64> {
        let procedure = async |fleet: &Fleet| {
            fleet.scrub(side).await?;
            fleet.repair().await
        };
        self.repeat(procedure).await?;
        // An error can have ended a repair without a trace.
        self.repeat(procedure).await?;
        let damage = self.repeat(async |fleet| fleet.scrub(side).await).await?;
        match damage {
            None => Ok(0),
            Some(_) if !self.fleet.machine(side).process.store.has_damage(self.fleet.copy(side)) => Ok(0),
            Some(Damage::Objects { count, .. }) => Ok(count),
            Some(damage) => Err(format!("the {side:?} has the damage {damage:?}")),
        }
    }

    async fn accept_loss(&mut self, side: Side, objects: u64) -> Verdict {
        self.fleet.accept_loss(side, objects);
        self.deliver_terms(side).await?;
        match self.scrub_and_repair(side).await? {
            0 => Ok(()),
            objects => Err(format!("the {side:?} has {objects} damaged objects after the acceptance of their loss")),
        }
    }

    async fn verify_home(&mut self) -> Verdict {
        self.deliver_terms(Side::Home).await?;
        let lost = self.lost_objects()?;
        let damaged = self.scrub_and_repair(Side::Home).await?;
        if (damaged == 0) != lost.is_empty() {
            return Err(format!("the home reports {damaged} damaged objects, but no disk has {lost:?}"));
        }
        if damaged > 0 {
            self.accept_loss(Side::Home, damaged).await?;
        }
        self.model.lose(lost);
        self.note_change(lost);
        self.mirror.leeway.widen_past(self.tolerance.of(KnownFailure::MirrorMissesTrash, lost));
        self.risks.heal(Side::Home);
        Ok(())
    }

    async fn verify_mirror(&mut self) -> Verdict {
        self.verify_home().await?;
        self.sync().await?;
        let damaged = self.scrub_and_repair(Side::Mirror).await?;
        let unrepairable = self.risks.harmed(Side::Mirror) - self.fleet.intact_objects(Side::Home);
        if damaged > 0 && unrepairable.is_empty() {
            return Err(format!("the mirror has {damaged} damaged objects that the home could repair"));
        }
        if damaged > 0 {
            self.accept_loss(Side::Mirror, damaged).await?;
        }
        self.risks.heal(Side::Mirror);
        Ok(())
    }

    fn damage(&mut self, side: Side, object: Object, harm: Harm) {
        if self.fleet.machine(side).damage(self.fleet.copy(side), object, harm) {
            self.risks.harm(side, object.into(), self.fleet.intact_objects(side.other()));
        }
    }

    async fn stray_file(&mut self, object: Object) -> Verdict {
        let copy = self.fleet.copy(Side::Home);
        let Some(stray) = self.fleet.machine(Side::Home).add_stray_file(copy, object) else { return Ok(()) };
        self.repeat(async |fleet| fleet.scrub(Side::Home).await).await?;
        let _lost_with_the_power = self.fleet.machine(Side::Home).folder(copy).remove(&stray);
        Ok(())
    }

    async fn revert_disk(&mut self) -> Verdict {
        let Some(SavedDisk { side, snapshot, harmed, changed }) = self.saved_disk.take() else { return Ok(()) };
        let before = self.fleet.intact_objects(side);
        self.fleet.machine(side).revert_store_point(snapshot);
        self.restart().await?;
        self.risks.has_older_disk = true;
        self.risks.returned |= self.tolerance.of(KnownFailure::OlderDiskUndoesDeletions, self.fleet.intact_objects(side));
        self.risks.harm(side, harmed | (before - self.fleet.intact_objects(side)), self.fleet.intact_objects(side.other()));
        let returned = self.tolerance.of(KnownFailure::OlderDiskUndoesDeletions, changed);
        self.mirror.leeway.widen_past(returned);
        match side {
            Side::Home => self.leeway.allow_extra(returned),
            Side::Mirror => self.mirror.leeway.allow_extra(returned),
        }
        Ok(())
    }
}
