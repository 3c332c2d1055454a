//! `no-unexpected-exit`: a process ends only if its disk has failed, it has lost its data, or it continues with another
//! version.

use std::collections::BTreeMap;

use super::{FaultContext, InvariantViolation, broken};
use crate::machine::host::Exit;
use crate::system::fleet::Fleet;

/// The number of exits checked so far, by process.
#[derive(Debug, Default)]
pub struct Endings {
    checked: BTreeMap<String, usize>,
}

impl Endings {
    pub(super) fn check_new(&mut self, fleet: &Fleet, fault_context: &dyn FaultContext) -> Result<(), InvariantViolation> {
        for (host, process) in fleet.processes() {
            self.check(process, &host.exits(process), fault_context)?;
        }
        Ok(())
    }

    /// Checks the new exits of a process. `ends` contains all its exits.
    fn check(&mut self, process: &str, ends: &[Exit], fault_context: &dyn FaultContext) -> Result<(), InvariantViolation> {
        let checked = self.checked.entry(process.to_owned()).or_default();
        for end in &ends[*checked..] {
            let is_expected = match end {
                // No process gets a signal to shut down.
                Exit::Done => true,
                Exit::Failed(_) => fault_context.lost_disk_or_data(process),
                Exit::Panicked(_) => false,
            };
            if !is_expected {
                return Err(broken("no-unexpected-exit", format!("{process} ended: {end:?}")));
            }
        }
        *checked = ends.len();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the system disk of the machine of storage-1 fails.
    struct DiskFails(bool);

    impl FaultContext for DiskFails {
        fn may_miss_heartbeats(&self, _process: &str, _within_ms: u64) -> bool {
            true
        }

        fn lost_disk_or_data(&self, process: &str) -> bool {
            self.0 && process == "storage-1"
        }

        fn archive_disk_ever_failed(&self, _process: &str, _path: &str) -> bool {
            true
        }
    }

    fn failed() -> Exit {
        Exit::Failed("its disk is full".into())
    }

    #[test]
    fn process_may_end_only_if_its_own_disk_fails() {
        let check_exit =
            |process, end, fails| Endings::default().check(process, &[end], &DiskFails(fails)).map_err(|broken| broken.detail);
        assert_eq!(check_exit("storage-1", failed(), true), Ok(()));
        assert_eq!(check_exit("storage-1", failed(), false).unwrap_err(), r#"storage-1 ended: Failed("its disk is full")"#);
        assert_eq!(check_exit("storage-2", failed(), true).unwrap_err(), r#"storage-2 ended: Failed("its disk is full")"#);
        assert_eq!(check_exit("storage-1", Exit::Done, false), Ok(()), "it continues with another version");
        assert_eq!(
            check_exit("storage-1", Exit::Panicked("ouch".into()), true).unwrap_err(),
            r#"storage-1 ended: Panicked("ouch")"#
        );
    }

    #[test]
    fn each_exit_is_checked_once() {
        let mut endings = Endings::default();
        assert_eq!(endings.check("storage-1", &[failed()], &DiskFails(true)), Ok(()));
        assert_eq!(endings.check("storage-1", &[failed()], &DiskFails(false)), Ok(()));
        assert!(endings.check("storage-1", &[failed(), failed()], &DiskFails(false)).is_err());
    }
}
