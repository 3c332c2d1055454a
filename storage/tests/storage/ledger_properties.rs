//! Property test: the journal, the checkpoint with later records, and the state always agree.

use std::sync::Arc;

use bursar_domain::{Revision, Sealed, State, evolve};
use bursar_storage::engine::MemoryEngine;
use bursar_testing::scaled;
use proptest::prelude::*;

use crate::common::history_builder::{Decided, history};
use crate::common::test_entries::test_entries;
use crate::common::{Replica, journal_of};

/// An event on a node.
#[derive(Clone, Debug)]
enum Step {
    /// Applies the next entries in one batch.
    Commit {
        entries: usize,
    },
    Sync,
    Checkpoint,
    /// A power failure in which the disk has stored this many unsynced batches.
    Crash {
        kept: usize,
    },
    /// Installs a snapshot of a node that is ahead by this many entries.
    Install {
        entries: usize,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (1..6_usize).prop_map(|entries| Step::Commit { entries }),
        1 => Just(Step::Sync),
        2 => Just(Step::Checkpoint),
        2 => (0..6_usize).prop_map(|kept| Step::Crash { kept }),
        1 => (1..9_usize).prop_map(|entries| Step::Install { entries }),
    ];
    prop::collection::vec(step, 1..25)
}

/// A node under test, which has applied a prefix of the history.
struct Node<'h> {
    history: &'h [Decided],
    replica: Replica,
    engine: MemoryEngine,
}

impl Node<'_> {
    fn apply(&mut self, step: &Step) {
        let applied = self.entries();
        match step {
            Step::Commit { entries } => {
                let upto = self.history.len().min(applied + entries);
                self.replica.commit_together(&self.history[applied..upto]);
            }
            Step::Sync => self.replica.ledger.sync().expect("sync"),
            Step::Checkpoint => drop(self.replica.checkpoint()),
            Step::Crash { kept } => {
                self.engine = self.engine.crash_keeping(*kept);
                self.replica = Replica::open(Arc::new(self.engine.clone())).expect("recovery succeeds");
            }
            Step::Install { entries } => {
                let upto = self.history.len().min(applied + entries);
                if upto > applied {
                    self.install(&self.history[..upto]);
                }
            }
        }
    }

    fn install(&mut self, history: &[Decided]) {
        let (mut sender, _) = Replica::in_memory();
        sender.commit(history);
        let checkpoint = sender.checkpoint();
        let mut installer = self.replica.ledger.installer(checkpoint.manifest().clone()).expect("the snapshot is needed");
        let (after, _) = installer.missing_records();
        installer.put_records(&sender.journal_after(after)).expect("valid sender");
        for (number, chunk) in checkpoint.chunks(Revision::ZERO).enumerate() {
            installer.put_chunk(number as u32, chunk.expect("valid sender")).expect("valid sender");
        }
        let (state, applied) = installer.finish().expect("install");
        self.replica.state = state;
        self.replica.applied = applied;
    }

    /// The number of applied entries.
    fn entries(&self) -> usize {
        self.replica.applied.position.map_or(0, |position| position.index as usize)
    }

    fn assert_valid(&self) {
        match self.entries() {
            0 => assert_eq!(self.replica.ledger.head(), Revision::ZERO),
            entries => {
                self.replica.assert_state_at(&self.history[entries - 1]);
                assert_eq!(self.replica.journal_after(Revision::ZERO), journal_of(&self.history[..entries]));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(scaled(20, 100)) })]

    #[test]
    fn journal_checkpoint_and_state_agree(test_entries in test_entries(1..60), steps in steps()) {
        let history = history(&test_entries);
        let (replica, engine) = Replica::in_memory();
        let mut node = Node { history: &history, replica, engine };
        for step in &steps {
            node.apply(step);
            node.assert_valid();
        }
        node.apply(&Step::Commit { entries: history.len() });
        node.apply(&Step::Sync);
        node.apply(&Step::Crash { kept: 0 });
        node.assert_valid();
        let mut folded = State::default();
        for bytes in node.replica.journal_after(Revision::ZERO) {
            evolve(&mut folded, &Sealed::open(bytes.to_vec()).expect("valid record"));
        }
        prop_assert_eq!(folded.digest(), node.replica.state.digest());
    }
}
