//! Copies of data directories.

use std::ops::ControlFlow;
use std::path::Path;

use bursar_net::Files;
use bursar_storage::engine::{Batch, Direction, Engine, Engines, KeyRange, Profile, Space};

use super::{Disks, stores_in};

const WORKS: &str = "the disks of a new machine work";

impl Disks {
    /// Copies the files and stores of a directory to the same path on a new machine, in one moment, as a clone of a disk does.
    pub fn copy_directory(&self, directory: &Path, target: &Self) {
        let (files, within, engines) = {
            let machine = self.machine();
            let (volume, within) = machine.mounted(directory);
            (machine.volumes[&volume].files(), within, machine.engines.clone())
        };
        let target_files = target.files(1);
        for (path, contents) in files {
            let Ok(name) = path.strip_prefix(within) else { continue };
            let path = directory.join(name);
            target_files.create_directory(path.parent().expect("a file is in a directory")).expect(WORKS);
            target_files.write_atomic(&path, &contents).expect(WORKS);
        }
        for path in stores_in(&engines, directory) {
            let (store, mut batch) = (engines.at(&path).expect("the store was just listed"), Batch::default());
            for space in Space::ALL {
                let scanned = store.scan(space, KeyRange::ALL, Direction::Forward, &mut |key, value| {
                    batch.put(space, key.to_vec(), value.to_vec());
                    Ok(ControlFlow::Continue(()))
                });
                scanned.expect("reading an engine in memory never fails");
            }
            // Engines in memory are the same with every profile.
            let copy = target.engines().create(&path, Profile::Ledger).expect(WORKS);
            copy.write(&batch).and_then(|()| copy.sync()).expect(WORKS);
        }
    }
}
