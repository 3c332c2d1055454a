//! Applies each step of a history to the fleet and to the model, and compares the two.

mod judge;
mod restore_points;
mod risks;

use std::collections::BTreeMap;

use bursar_domain::archive::{DAY_MS, Damage, Location};
use bursar_protocol::{ArchiveRefusal, ArchiveRefusalCode as Code};
use bursar_simulations::disk::Snapshot;

use super::{
    fleet::{Attempt, Fleet},
    history::{Entry, Harm, History, Side, Step},
    machine::{Machine, write_back},
    model::{Client, Model, Moment, Object, Objects, Rollback},
    trap::Effect,
};
use risks::Risks;

/// A procedure starts again for each damaged object that it finds.
const ATTEMPTS_MAX: usize = 16;
const TWENTY_DAYS_MS: u64 = 20 * DAY_MS;

/// The error says how the fleet differs from the model.
type Verdict<T = ()> = Result<T, String>;

/// Returns the number of file operations of each step.
pub fn run(history: &History) -> Verdict<Vec<u64>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut run = Run::start(history.weeks()).await;
        let mut operations = Vec::new();
        for entry in &history.0 {
            operations.push(run.apply(entry).await.map_err(|finding| format!("step {}: {finding}", entry.moment))?);
        }
        Ok(operations)
    })
}

struct Run {
    fleet: Fleet,
    model: Model,
    mirror: Mirror,
    risks: Risks,
    former_home: Option<FormerHome>,
    saved_disk: Option<SavedDisk>,
    is_before_upgrade: bool,
    /// The objects for which the model does not predict the current step. It takes over what the device sees.
    left_open: Objects,
    /// What each merge can have put into the trash. Its delay starts with the merge, however old its deletion is.
    merged_trash: BTreeMap<Moment, Objects>,
    /// A second result that the current step may have.
    alternative: Option<Model>,
    /// Whether a merge has joined two copies that both had changes.
    has_joined: bool,
}

struct Mirror {
    /// That of the home at the last pass.
    model: Model,
    /// Whether the home has changed since.
    is_behind: bool,
    /// Whether it has had a pass. That gives even an empty home a position, which a new mirror lacks.
    has_followed: bool,
    /// `false` while it has only what it got before the upgrade.
    has_history: bool,
}

impl Mirror {
    fn new(home: &Model, is_behind: bool) -> Self {
        Self { model: Model::empty(home.horizon), is_behind, has_followed: false, has_history: true }
    }
}

struct FormerHome {
    location: Location,
    model: Model,
    harmed: Objects,
    /// The mirror at its promotion.
    successor: Mirror,
    /// What the successor has done since.
    has_changed: bool,
    has_new_objects: bool,
}

struct SavedDisk {
    side: Side,
    snapshot: Snapshot,
    harmed: Objects,
}

impl Run {
    async fn start(weeks: Vec<Moment>) -> Self {
        let model = Model::empty(0);
        Self {
            fleet: Fleet::start(weeks).await,
            mirror: Mirror::new(&model, false),
            model,
            risks: Risks::default(),
            former_home: None,
            saved_disk: None,
            is_before_upgrade: false,
            left_open: Objects::NONE,
            merged_trash: BTreeMap::new(),
            alternative: None,
            has_joined: false,
        }
    }

    async fn apply(&mut self, entry: &Entry) -> Verdict<u64> {
        self.fleet.begin_step(entry.moment).await;
        self.is_before_upgrade |= matches!(entry.step, Step::BeforeUpgrade);
        if !self.is_before_upgrade {
            self.upgrade().await?;
        }
        if matches!(entry.step, Step::RevertDisk) && self.is_before_upgrade {
            // Only a journal can tell that the files of an older disk were deleted.
            self.upgrade().await?;
            self.deliver_terms(Side::Mirror).await?;
        }
        // An inventory leaves some of its records to the writeback, which is over before a disk has been exchanged.
        let has_error = entry.fault.is_some_and(|fault| fault.effect == Effect::Error);
        if matches!(entry.step, Step::RevertDisk) || (has_error && !self.fleet.keeps_journals) {
            self.fleet.machines.iter().for_each(Machine::write_back_duplicates);
        }
        self.fleet.world.trap.set(entry.fault);
        if entry.step.needs_journal() {
            self.upgrade().await?;
        }
        self.carry_out(entry.step, entry.moment).await?;
        let operations = self.fleet.world.trap.clear();
        self.judge(entry).await?;
        Ok(operations)
    }

    /// The mirror gets its journal with the next pass.
    async fn upgrade(&mut self) -> Verdict {
        if std::mem::replace(&mut self.fleet.keeps_journals, true) {
            return Ok(());
        }
        self.deliver_terms(Side::Home).await
    }

    async fn carry_out(&mut self, step: Step, moment: Moment) -> Verdict {
        match step {
            Step::Put(object, client) => self.put(moment, object, client).await,
            Step::PutWithClockAhead(object) => self.put_with_clock_ahead(moment, object).await,
            Step::Delete(object, client) => self.delete(object, client).await,
            Step::Restore | Step::BeforeUpgrade | Step::Upgrade | Step::WeekPasses => Ok(()),
            Step::RollBack { to } => self.roll_back(moment, to).await,
            Step::ExpireTrash { until } => {
                self.end_due_points(moment);
                self.expire_trash(until).await
            }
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
            Step::MergeFormerHome => self.merge_former_home(moment).await,
            Step::Move => self.move_home().await,
            Step::Verify(Side::Home) => self.verify_home().await,
            Step::Verify(Side::Mirror) => self.verify_mirror().await,
            Step::Damage(side, object, harm) => {
                self.damage(side, object, harm);
                Ok(())
            }
            Step::StrayFile(object) => self.stray_file(object).await,
            Step::SaveDisk(side) => {
                if !self.fleet.keeps_journals {
                    write_back(&*self.fleet.machine(side).folder(self.fleet.copy(side)));
                }
                let snapshot = self.fleet.machine(side).save_store_point();
                self.saved_disk = Some(SavedDisk { side, snapshot, harmed: self.risks.harmed(side) });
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

    fn note_change(&mut self) {
        self.model.has_unmarked_snapshot = false;
        self.mirror.is_behind = true;
        self.former_home.iter_mut().for_each(|former| former.has_changed = true);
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

    async fn put(&mut self, moment: Moment, object: Object, client: Client) -> Verdict {
        let before = self.model.visible;
        let expected = self.model.put(object, client);
        if self.model.visible != before {
            self.note_change();
            self.former_home.iter_mut().for_each(|former| former.has_new_objects = true);
            if object == Object::Snapshot {
                let is_clock_ahead = self.fleet.machine(Side::Home).clock.now() > self.fleet.start_of(moment).plus_ms(DAY_MS);
                self.note_snapshot(moment, is_clock_ahead);
                self.model.has_unmarked_snapshot = !self.fleet.keeps_journals;
            }
        } else if object == Object::Snapshot && expected.is_ok() && self.model.has_unmarked_snapshot && self.fleet.keeps_journals
        {
            self.note_change();
        }
        self.request(expected, async |fleet| fleet.device(Side::Home, client).put(object).await).await
    }

    async fn put_with_clock_ahead(&mut self, moment: Moment, object: Object) -> Verdict {
        let clock = self.fleet.machine(Side::Home).clock.clone();
        clock.set_ahead_ms(TWENTY_DAYS_MS);
        let reported = clock.now();
        self.put(moment, object, Client::Backup).await?;
        clock.set_ahead_ms(0);
        self.fleet.order_correction(reported);
        self.deliver_terms(Side::Home).await
    }

    async fn delete(&mut self, object: Object, client: Client) -> Verdict {
        let before = self.model.visible;
        let expected = self.model.delete(object, client);
        if self.model.visible != before {
            self.note_change();
        }
        self.request(expected, async |fleet| fleet.device(Side::Home, client).delete(object).await).await
    }

    async fn roll_back(&mut self, at: Moment, to: Moment) -> Verdict {
        let Some(to) = self.model.reachable(to) else { return Ok(()) };
        self.model.visible = self.model.past.at(to);
        self.model.rollbacks.insert(Rollback { at, to });
        self.note_change();
        self.fleet.order_rollback(to);
        self.deliver_terms(Side::Home).await
    }

    async fn expire_trash(&mut self, until: Moment) -> Verdict {
        let until = self.model.reachable(until).unwrap_or(self.model.horizon);
        self.merged_trash.retain(|merged, _| *merged >= until);
        self.model.horizon = until;
        self.fleet.home.horizon = until;
        let before = self.fleet.intact_objects(Side::Home);
        self.deliver_terms(Side::Home).await?;
        let destroyed = (before & self.model.needed()) - self.fleet.intact_objects(Side::Home);
        if destroyed.is_empty() { Ok(()) } else { Err(format!("the home's last intact file of {destroyed:?} has expired")) }
    }

    async fn sync(&mut self) -> Verdict {
        self.risks.harm(Side::Mirror, self.risks.endangered, Objects::NONE);
        if !self.repeat(Fleet::sync).await? {
            // The deletions wait for an operator, because both copies lack an object.
            self.verify_home().await?;
            if !self.repeat(Fleet::sync).await? {
                return Err("the mirror defers deletions without a reason".into());
            }
        }
        self.fleet.mirror.horizon = self.model.horizon;
        self.deliver_terms(Side::Mirror).await
    }

    async fn promote(&mut self) -> Verdict {
        let location = self.fleet.promote();
        let promoted = self.mirror.model.clone().replacing(&self.model);
        let new_mirror = Mirror::new(&promoted, self.mirror.has_followed);
        let successor = std::mem::replace(&mut self.mirror, new_mirror);
        let model = std::mem::replace(&mut self.model, promoted);
        // The mirror can have repaired an object from a later upload, before it learned that the home has given it up.
        self.left_open = self.model.given_up;
        let harmed = self.risks.promote();
        self.former_home = Some(FormerHome { location, model, harmed, successor, has_changed: false, has_new_objects: false });
        self.saved_disk = None;
        self.repeat(Fleet::pair).await
    }

    async fn merge_former_home(&mut self, moment: Moment) -> Verdict {
        let Some(former) = self.former_home.take() else { return Ok(()) };
        if !former.successor.has_history {
            self.left_open = Objects::ALL;
        }
        if former.successor.is_behind || !former.successor.has_history {
            let affected = (self.model.visible | former.model.needed()) & self.model.differences(&former.model);
            self.merged_trash.insert(moment, affected | self.left_open);
            self.take_from(&former);
        }
        self.deliver_terms(Side::Home).await?;
        self.repeat(async |fleet| fleet.merge(former.location).await).await?;
        self.repeat(async |fleet| fleet.clean_up(former.location).await).await
    }

    fn take_from(&mut self, former: &FormerHome) {
        // The model knows keys, not uploads. So it cannot tell whether the one that was given up is the one that the other copy has.
        self.left_open |= self.model.given_up | former.model.given_up;
        self.risks.harm(Side::Home, former.harmed, Objects::NONE);
        self.note_change();
        if !former.has_changed {
            // If both copies turn out to lack an object, the deleted ones may have its data, and must stay visible.
            if !(former.harmed & (former.model.visible | self.model.visible)).is_empty() {
                self.alternative.insert(self.model.clone()).join_with_rollbacks(&former.model);
            }
            return self.model.catch_up_with(&former.model);
        }
        self.has_joined = true;
        let mut other = former.model.clone();
        other.repeat_rollbacks_of(&self.model);
        if !former.has_new_objects {
            let mut missed = former.model.rollbacks.difference(&self.model.rollbacks);
            if missed.any(|rollback| rollback.to < self.model.earliest()) {
                // It depends on whether anything has expired yet.
                self.left_open = Objects::ALL;
            }
            self.model.repeat_rollbacks_of(&former.model);
        }
        self.model.join(&other);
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
        let lost_trash = self.lost_merged_trash();
        let damaged = self.scrub_and_repair(Side::Home).await?;
        let is_true = if damaged == 0 { lost.is_empty() } else { !(lost | lost_trash).is_empty() };
        if !is_true {
            return Err(format!("the home reports {damaged} damaged objects, but no disk has {lost:?}"));
        }
        if damaged > 0 {
            self.accept_loss(Side::Home, damaged).await?;
            self.model.lose(lost | lost_trash);
        }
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
            self.risks.harm(side, object.into(), self.protected_by(side.other()));
        }
    }

    /// An older disk can bring back a file that has expired. The mirror removes it again, unless it knows of a later upload.
    fn protected_by(&self, side: Side) -> Objects {
        match side {
            Side::Home => self.fleet.intact_objects(side),
            Side::Mirror => self.fleet.intact_objects(side) & self.mirror.model.needed(),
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
        let Some(SavedDisk { side, snapshot, harmed }) = self.saved_disk.take() else { return Ok(()) };
        let before = self.fleet.intact_objects(side);
        self.fleet.machine(side).revert_store_point(snapshot);
        self.restart().await?;
        self.risks.has_older_disk = true;
        self.risks.harm(side, harmed | (before - self.fleet.intact_objects(side)), self.protected_by(side.other()));
        Ok(())
    }
}
