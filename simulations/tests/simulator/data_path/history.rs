//! What happens in a run, and how a failing run is made shorter.

use std::fmt;

use bursar_testing::Dice;

use super::{
    model::{Client, Moment, Object},
    trap::{Effect, Fault},
};

/// No history has a later one.
pub const LAST_MOMENT: Moment = 26;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Home,
    Mirror,
}

impl Side {
    pub const fn other(self) -> Self {
        match self {
            Self::Home => Self::Mirror,
            Self::Mirror => Self::Home,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub enum Harm {
    Remove,
    Truncate,
    FlipContents,
    FlipHeader,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Put(Object, Client),
    PutWithClockAhead(Object),
    Delete(Object, Client),
    /// Reads each object at each moment.
    Restore,

    /// As the first step, it keeps the copies from getting journals until a step needs them.
    BeforeUpgrade,
    Upgrade,
    RollBack {
        to: Moment,
    },
    ExpireTrash {
        until: Moment,
    },
    /// In a history with this step, both copies keep weekly restore points.
    WeekPasses,
    ReplaceCredential,
    RefuseDeletions(bool),
    /// The mirror is offline, except in the steps that need it.
    Sync,
    /// The mirror replaces the home, and gets a new mirror on the third machine.
    Promote,
    MergeFormerHome,
    /// To the third machine.
    Move,
    /// Scrubs and repairs, and accepts the loss of what stays damaged.
    Verify(Side),

    Damage(Side, Object, Harm),
    /// A copy of a file stays in the directory of the home for the time of one scrub.
    StrayFile(Object),
    SaveDisk(Side),
    /// The store point returns in the saved state.
    RevertDisk,
    Kill(Side),
    PowerLoss,
}

impl Step {
    /// The model is exact without a journal only for the other steps.
    pub const fn needs_journal(self) -> bool {
        !matches!(
            self,
            Self::BeforeUpgrade
                | Self::Put(..)
                | Self::Delete(..)
                | Self::Sync
                | Self::Move
                | Self::SaveDisk(_)
                | Self::Kill(_)
                | Self::PowerLoss
        )
    }
}

/// Each history ends with these, so that no damage and no difference in the mirror stays unseen.
const ENDING: [Step; 6] =
    [Step::PowerLoss, Step::Verify(Side::Home), Step::Sync, Step::Verify(Side::Mirror), Step::Promote, Step::Restore];

#[derive(Clone, Copy)]
pub struct Entry {
    /// It stays the same when earlier entries are removed.
    pub moment: Moment,
    pub step: Step,
    pub fault: Option<Fault>,
}

#[derive(Clone)]
pub struct History(pub Vec<Entry>);

impl History {
    pub fn of(steps: impl IntoIterator<Item = Step>) -> Self {
        Self((1..).zip(steps.into_iter().chain(ENDING)).map(|(moment, step)| Entry { moment, step, fault: None }).collect())
    }

    /// Each history leaves out some kinds of steps, so that the others meet more often.
    pub fn random(seed: u64, length: Moment) -> Self {
        let dice = &mut Dice::new(seed);
        let percent = dice.pick(&[30, 60]);
        let mut kinds = Vec::new();
        for kind in KINDS {
            if kind.is_essential || dice.chance(percent) {
                kinds.extend(std::iter::repeat_n(kind.draw, kind.weight));
            }
        }
        let objects = &Object::ALL[dice.within(0..4)..];
        let mut steps = Vec::from_iter(dice.chance(30).then_some(Step::BeforeUpgrade));
        for moment in steps.len() as Moment + 1..=length {
            let draw = dice.pick(&kinds);
            let step = draw(&mut Choices { dice, objects, moment, earlier: &steps });
            steps.push(step);
        }
        Self::of(steps)
    }

    /// Replaces some steps, so that restore points are made, outlast the trash, and end.
    pub fn over_weeks(mut self, seed: u64) -> Self {
        let dice = &mut Dice::new(seed.rotate_left(32));
        let length = self.0.len() - ENDING.len();
        for Entry { moment, step, .. } in &mut self.0[..length] {
            if matches!(step, Step::BeforeUpgrade) || dice.chance(45) {
                *step = dice.pick(&[
                    Step::WeekPasses,
                    Step::Put(Object::Snapshot, Client::Backup),
                    Step::Delete(Object::Snapshot, Client::Backup),
                    Step::ExpireTrash { until: *moment - 1 },
                ]);
            }
        }
        self
    }

    /// The steps at whose beginning a week passes.
    pub fn weeks(&self) -> Vec<Moment> {
        self.0.iter().filter(|entry| matches!(entry.step, Step::WeekPasses)).map(|entry| entry.moment).collect()
    }

    pub fn with_random_faults(mut self, seed: u64) -> Self {
        let dice = &mut Dice::new(!seed);
        let percent = dice.pick(&[0, 10, 40]);
        for entry in &mut self.0 {
            let operations = dice.pick(&[16, 64, 256]);
            entry.fault =
                dice.perhaps(percent, |dice| Fault { operation: dice.below(operations), effect: dice.pick(&Effect::ALL) });
        }
        self
    }

    pub fn with_fault(&self, index: usize, fault: Fault) -> Self {
        let mut history = self.clone();
        history.0[index].fault = Some(fault);
        history
    }

    /// Removes entries and faults for as long as the history fails without them.
    pub fn shrink(mut self, fails: impl Fn(&Self) -> bool) -> Self {
        loop {
            let Some(smaller) = self.smaller().find(&fails) else { return self };
            self = smaller;
        }
    }

    fn smaller(&self) -> impl Iterator<Item = Self> {
        let without_entry = (0..self.0.len()).rev().map(|index| Self([&self.0[..index], &self.0[index + 1..]].concat()));
        let without_fault = (0..self.0.len()).filter(|index| self.0[*index].fault.is_some()).map(|index| {
            let mut history = self.clone();
            history.0[index].fault = None;
            history
        });
        without_entry.chain(without_fault)
    }
}

impl fmt::Display for History {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Entry { moment, step, fault } in &self.0 {
            write!(formatter, "{moment:4}  {step:?}")?;
            if let Some(Fault { operation, effect }) = fault {
                write!(formatter, ", {effect:?} at file operation {operation}")?;
            }
            writeln!(formatter)?;
        }
        Ok(())
    }
}

struct Choices<'c> {
    dice: &'c mut Dice,
    objects: &'c [Object],
    moment: Moment,
    earlier: &'c [Step],
}

impl Choices<'_> {
    /// Saving and reverting take turns.
    fn disk_step(&mut self) -> Step {
        let last = self.earlier.iter().rfind(|step| matches!(step, Step::SaveDisk(_) | Step::RevertDisk));
        if matches!(last, Some(Step::SaveDisk(_))) { Step::RevertDisk } else { Step::SaveDisk(self.side()) }
    }

    fn object(&mut self) -> Object {
        self.dice.pick(self.objects)
    }

    /// Often the last one that was put, because the deletion of an absent object does nothing.
    fn object_to_delete(&mut self) -> Object {
        match self.earlier.iter().rfind(|step| matches!(step, Step::Put(..))) {
            Some(Step::Put(object, _)) if self.dice.chance(50) => *object,
            _ => self.object(),
        }
    }

    fn client(&mut self) -> Client {
        if self.dice.chance(85) { Client::Backup } else { self.dice.pick(&[Client::Append, Client::Restore, Client::Revoked]) }
    }

    fn side(&mut self) -> Side {
        self.dice.pick(&[Side::Home, Side::Mirror])
    }

    fn harm(&mut self) -> Harm {
        self.dice.pick(&[Harm::Remove, Harm::Truncate, Harm::FlipContents, Harm::FlipHeader])
    }

    /// Often the moment before the last deletion, as an operator would choose it.
    fn rollback_target(&mut self) -> Moment {
        match self.earlier.iter().rposition(|step| matches!(step, Step::Delete(..))) {
            Some(steps_before) if self.dice.chance(50) => steps_before as Moment,
            _ => self.earlier_moment(),
        }
    }

    fn earlier_moment(&mut self) -> Moment {
        let steps = self.dice.pick(&[3, self.moment]).min(self.moment);
        self.moment - 1 - self.dice.below(steps.into()) as Moment
    }
}

struct Kind {
    weight: usize,
    is_essential: bool,
    draw: fn(&mut Choices<'_>) -> Step,
}

const fn essential(weight: usize, draw: fn(&mut Choices<'_>) -> Step) -> Kind {
    Kind { weight, is_essential: true, draw }
}

const fn optional(weight: usize, draw: fn(&mut Choices<'_>) -> Step) -> Kind {
    Kind { weight, is_essential: false, draw }
}

const KINDS: [Kind; 18] = [
    essential(10, |choose| Step::Put(choose.object(), choose.client())),
    essential(7, |choose| Step::Delete(choose.object_to_delete(), choose.client())),
    essential(4, |_| Step::Sync),
    optional(1, |choose| Step::PutWithClockAhead(choose.object())),
    optional(1, |_| Step::Restore),
    optional(6, |choose| Step::RollBack { to: choose.rollback_target() }),
    optional(3, |choose| Step::ExpireTrash { until: choose.earlier_moment() }),
    optional(1, |_| Step::ReplaceCredential),
    optional(1, |choose| Step::RefuseDeletions(choose.dice.chance(40))),
    optional(2, |_| Step::Promote),
    optional(2, |_| Step::MergeFormerHome),
    optional(2, |_| Step::Move),
    optional(2, |choose| Step::Verify(choose.side())),
    optional(4, |choose| Step::Damage(choose.side(), choose.object(), choose.harm())),
    optional(1, |choose| Step::StrayFile(choose.object())),
    optional(6, |choose| choose.disk_step()),
    optional(2, |choose| Step::Kill(choose.side())),
    optional(2, |_| Step::PowerLoss),
];
