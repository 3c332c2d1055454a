//! Tracks the generations of checkpoints: the current one, the base at the floor, and former ones that are still in use.

use std::collections::{BTreeMap, btree_map::Entry};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bursar_domain::Revision;

use super::manifest::Manifest;

/// The generations of a ledger. Clones share one table.
#[derive(Debug, Clone)]
pub(super) struct Generations(Arc<Mutex<Table>>);

/// A generation with its manifest.
pub(super) type DescribedGeneration = (u64, Arc<Manifest>);

#[derive(Debug)]
struct Table {
    /// All generations that may have data in the engine, with the number of handles for each.
    handle_counts: BTreeMap<u64, usize>,
    /// The floors at which existing handles were created, with the number of handles for each.
    floor_counts: BTreeMap<Revision, usize>,
    /// The next generation number. Not reused while the process runs.
    next: u64,
    latest: Option<DescribedGeneration>,
    /// The generation at the floor. `None` if the journal starts with its first record.
    base: Option<DescribedGeneration>,
}

/// Keeps a generation, and what a [`JournalGuard`] keeps.
#[derive(Debug)]
pub(super) struct GenerationGuard {
    generation: u64,
    journal_guard: JournalGuard,
}

/// Keeps the base at the time of its creation, and the journal above it.
#[derive(Debug)]
pub(super) struct JournalGuard {
    generations: Generations,
    base: Option<DescribedGeneration>,
}

/// Data that is no longer in use.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnusedData {
    pub(super) generations: Vec<u64>,
    /// The last record that is no longer in use.
    pub(super) records_upto: Revision,
}

impl Generations {
    /// Creates the table for a ledger with a current generation and a base.
    pub(super) fn new(latest: Option<DescribedGeneration>, base: Option<DescribedGeneration>) -> Self {
        let existing = [&latest, &base].into_iter().flatten().map(|(generation, _)| (*generation, 0));
        let handle_counts: BTreeMap<u64, usize> = existing.collect();
        let next = handle_counts.last_key_value().map_or(1, |(generation, _)| generation + 1);
        Self(Arc::new(Mutex::new(Table { handle_counts, floor_counts: BTreeMap::new(), next, latest, base })))
    }

    /// Starts a new generation.
    pub(super) fn begin(&self) -> GenerationGuard {
        let mut table = self.table();
        let generation = table.next;
        table.next += 1;
        self.guard(&mut table, generation)
    }

    /// The current generation with its manifest.
    pub(super) fn latest(&self) -> Option<(GenerationGuard, Arc<Manifest>)> {
        let mut table = self.table();
        let (generation, manifest) = table.latest.clone()?;
        Some((self.guard(&mut table, generation), manifest))
    }

    /// Keeps the current base and the journal above it for a reader.
    pub(super) fn guard_journal(&self) -> JournalGuard {
        let mut table = self.table();
        self.journal_guard(&mut table)
    }

    /// The manifest of the generation at the floor.
    pub(super) fn base_manifest(&self) -> Option<Arc<Manifest>> {
        self.table().base.as_ref().map(|(_, manifest)| Arc::clone(manifest))
    }

    /// The revision after which the journal begins.
    pub(super) fn floor(&self) -> Revision {
        self.table().floor()
    }

    /// Makes this generation the current one.
    pub(super) fn supersede(&self, guard: &GenerationGuard, manifest: Arc<Manifest>) {
        self.table().latest = Some((guard.generation, manifest));
    }

    /// Makes this generation the base at the floor.
    pub(super) fn raise_floor(&self, guard: &GenerationGuard, manifest: Arc<Manifest>) {
        self.table().base = Some((guard.generation, manifest));
    }

    /// Changes the current generation and the base in one step. A handle with only one of them would cover a gap in the journal.
    pub(super) fn restart(&self, latest: DescribedGeneration, base: DescribedGeneration) {
        let mut table = self.table();
        (table.latest, table.base) = (Some(latest), Some(base));
    }

    /// Returns the generations and the records below the floor that are no longer in use, so that the caller can delete them.
    /// No new handles can be created for them.
    pub(super) fn take_unused(&self) -> UnusedData {
        let mut table = self.table();
        let kept = [&table.latest, &table.base].map(|kept| kept.as_ref().map(|(generation, _)| *generation));
        let unused = |generation: &u64, handles: &mut usize| *handles == 0 && !kept.contains(&Some(*generation));
        let generations = table.handle_counts.extract_if(.., unused).map(|(generation, _)| generation).collect();
        let oldest_floor = table.floor_counts.first_key_value().map(|(floor, _)| *floor);
        UnusedData { generations, records_upto: oldest_floor.map_or(table.floor(), |oldest| oldest.min(table.floor())) }
    }

    fn guard(&self, table: &mut Table, generation: u64) -> GenerationGuard {
        *table.handle_counts.entry(generation).or_insert(0) += 1;
        GenerationGuard { generation, journal_guard: self.journal_guard(table) }
    }

    fn journal_guard(&self, table: &mut Table) -> JournalGuard {
        let (floor, base) = (table.floor(), table.base.clone());
        *table.floor_counts.entry(floor).or_insert(0) += 1;
        if let Some((generation, _)) = &base {
            *table.handle_counts.entry(*generation).or_insert(0) += 1;
        }
        JournalGuard { generations: self.clone(), base }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        // No code panics between related changes of the table.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table {
    fn floor(&self) -> Revision {
        floor_of(self.base.as_ref())
    }

    fn release(&mut self, generation: u64) {
        if let Some(handles) = self.handle_counts.get_mut(&generation) {
            *handles -= 1;
        }
    }
}

fn floor_of(base: Option<&DescribedGeneration>) -> Revision {
    base.map_or(Revision::ZERO, |(_, manifest)| manifest.applied.revision)
}

impl GenerationGuard {
    pub(super) const fn generation(&self) -> u64 {
        self.generation
    }

    /// The floor at the time of its creation.
    pub(super) fn floor(&self) -> Revision {
        self.journal_guard.floor()
    }

    /// The base at the time of its creation.
    pub(super) const fn base(&self) -> Option<&DescribedGeneration> {
        self.journal_guard.base()
    }
}

impl JournalGuard {
    pub(super) fn floor(&self) -> Revision {
        floor_of(self.base())
    }

    /// `None` if the journal starts with its first record.
    pub(super) const fn base(&self) -> Option<&DescribedGeneration> {
        self.base.as_ref()
    }
}

impl Drop for GenerationGuard {
    fn drop(&mut self) {
        self.journal_guard.generations.table().release(self.generation);
    }
}

impl Drop for JournalGuard {
    fn drop(&mut self) {
        let mut table = self.generations.table();
        if let Some((generation, _)) = &self.base {
            table.release(*generation);
        }
        if let Entry::Occupied(mut handles) = table.floor_counts.entry(self.floor()) {
            *handles.get_mut() -= 1;
            if *handles.get() == 0 {
                handles.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bursar_domain::Digest;

    use super::*;
    use crate::ledger::Applied;

    fn manifest(revision: u64) -> Arc<Manifest> {
        let applied = Applied { revision: Revision(revision), ..Applied::default() };
        Arc::new(Manifest { applied, digest: Digest::EMPTY, chunks: 1, items: 1, floor: Revision::ZERO, base: None })
    }

    #[test]
    fn generations_in_use_are_kept() {
        let generations = Generations::new(Some((7, manifest(3))), None);
        let take = || generations.take_unused().generations;
        let (reader, _) = generations.latest().expect("generation 7 is in use");
        let writer = generations.begin();
        let abandoned = generations.begin();
        assert_eq!([&reader, &writer, &abandoned].map(GenerationGuard::generation), [7, 8, 9]);
        generations.supersede(&writer, manifest(4));
        drop((writer, abandoned));
        assert_eq!(take(), [9]);
        drop(reader);
        assert_eq!(take(), [7]);
        assert_eq!(take(), [0; 0], "generation 8 is in use");
        assert_eq!(generations.begin().generation(), 10);
    }

    #[test]
    fn base_and_records_in_use_are_kept() {
        let generations = Generations::new(Some((7, manifest(3))), None);
        let (before, _) = generations.latest().expect("generation 7 is in use");
        let reader = generations.guard_journal();
        let floor = generations.begin();
        generations.supersede(&floor, manifest(20));
        generations.raise_floor(&floor, manifest(20));
        drop(floor);
        let newer = generations.begin();
        generations.supersede(&newer, manifest(30));
        assert_eq!((before.floor(), newer.floor()), (Revision::ZERO, Revision(20)));
        drop(newer);
        assert_eq!(generations.take_unused(), UnusedData { generations: vec![], records_upto: Revision::ZERO });
        drop(before);
        assert_eq!(
            generations.take_unused(),
            UnusedData { generations: vec![7], records_upto: Revision::ZERO },
            "the records are still in use"
        );
        drop(reader);
        assert_eq!(generations.take_unused(), UnusedData { generations: vec![], records_upto: Revision(20) });

        let reader = generations.guard_journal();
        generations.restart((9, manifest(30)), (9, manifest(30)));
        assert_eq!(generations.take_unused(), UnusedData { generations: vec![], records_upto: Revision(20) });
        drop(reader);
        assert_eq!(generations.take_unused(), UnusedData { generations: vec![8], records_upto: Revision(30) });

        let opened = Generations::new(Some((9, manifest(30))), Some((8, manifest(20))));
        assert_eq!((opened.floor(), opened.begin().generation()), (Revision(20), 10));
        assert_eq!(opened.take_unused(), UnusedData { generations: vec![10], records_upto: Revision(20) });
    }
}
