//! The record of the version that a machine runs: the file `program.toml` in its data directory.
//!
//! The program that an administrator installed reads this file, and it may be older than the one that wrote it. Fields are
//! therefore only added, and unknown ones are ignored. Each change replaces the whole file, so a crash leaves the state before or
//! after it.

use std::{mem, ops::Not};

use bursar_domain::{Version, upgrade::Failure};
use serde::{Deserialize, Serialize};

/// How often a version on trial is started, if the machine or the supervising process stops before it is confirmed.
const STARTS_MAX: u32 = 3;

/// Which version a machine runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The version that runs. It has proved to work.
    pub selected: Version,
    /// The version that ran before it.
    pub former: Option<Version>,
    /// The version that an administrator had installed at the last switch.
    pub installed: Version,
    /// Whether `selected` runs even if a newer program is installed. Version 0.1.0 did not write it, and ran the newer program
    /// without a record.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub binding: bool,
    /// The switch in progress.
    pub trial: Option<Trial>,
    /// The last switch, if it has failed.
    pub failed: Option<FailedSwitch>,
}

/// A version that must prove that it works.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    pub version: Version,
    /// How often it was started.
    pub starts: u32,
}

/// A switch after which the machine has returned to its former version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSwitch {
    pub version: Version,
    pub failure: Failure,
    /// Includes the last lines that the program wrote to its standard error.
    pub detail: String,
}

impl Selection {
    /// A machine that has never switched.
    pub fn of_installed(installed: Version) -> Self {
        Self { selected: installed.clone(), former: None, installed, binding: true, trial: None, failed: None }
    }

    /// Whether the machine may have run a newer installed program since this record was written. It must not return then.
    pub fn is_superseded_by(&self, installed: &Version) -> bool {
        let has_left =
            self.former.as_ref() == Some(installed) || self.failed.as_ref().is_some_and(|failed| failed.version == *installed);
        !self.binding && !has_left && *installed > self.selected && *installed != self.installed
    }

    pub fn is_on_trial(&self, version: &Version) -> bool {
        self.trial.as_ref().is_some_and(|trial| trial.version == *version)
    }

    /// Records a switch from the running version to another one.
    pub fn switch(&mut self, running: &Version, installed: &Version, version: &Version) {
        if !self.is_on_trial(running) {
            self.selected = running.clone();
        }
        (self.installed, self.binding) = (installed.clone(), true);
        self.failed = None;
        // The rollback from a trial needs no other trial.
        self.trial = (*version != self.selected).then(|| Trial { version: version.clone(), starts: 0 });
    }

    /// Counts a start of the version on trial, and returns the version. `None` if there is none, or if it has just failed because
    /// it was started too often.
    pub fn begin_trial(&mut self) -> Option<Version> {
        let trial = self.trial.as_mut()?;
        if trial.starts < STARTS_MAX {
            trial.starts += 1;
            return Some(trial.version.clone());
        }
        self.fail(Failure::Start, format!("it was started {STARTS_MAX} times, and stopped each time before it was confirmed"));
        None
    }

    /// Makes the running version permanent. Returns whether it was on trial.
    pub fn confirm(&mut self, running: &Version) -> bool {
        let was_on_trial = self.is_on_trial(running);
        if was_on_trial {
            self.former = Some(mem::replace(&mut self.selected, running.clone()));
            (self.trial, self.binding) = (None, true);
        }
        was_on_trial
    }

    /// Selects a version that an administrator has chosen, without a trial. Returns whether that has ended a trial.
    pub fn supersede(&mut self, installed: &Version) -> bool {
        let had_trial = self.trial.is_some();
        if !self.confirm(installed) {
            self.fail(Failure::Start, format!("an administrator has installed version {installed}"));
        }
        if self.selected != *installed {
            self.former = Some(mem::replace(&mut self.selected, installed.clone()));
        }
        self.binding = true;
        had_trial
    }

    /// Ends the trial. The selected version continues.
    pub fn fail(&mut self, failure: Failure, detail: String) {
        if let Some(Trial { version, .. }) = self.trial.take() {
            self.failed = Some(FailedSwitch { version, failure, detail });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bursar_net::{from_versioned_toml, to_versioned_toml};

    use super::*;

    fn version(text: &str) -> Version {
        text.parse().unwrap()
    }

    /// A machine with the installed version 0.1.0 that was ordered to switch to 0.2.0.
    fn switching() -> Selection {
        let installed = version("0.1.0");
        let mut selection = Selection::of_installed(installed.clone());
        selection.switch(&installed, &installed, &version("0.2.0"));
        selection
    }

    #[test]
    fn confirmed_version_is_selected() {
        let mut selection = switching();
        assert_eq!((selection.begin_trial(), selection.selected.clone()), (Some(version("0.2.0")), version("0.1.0")));
        assert!(!selection.confirm(&version("0.1.0")), "only the version on trial can be confirmed");
        assert!(selection.confirm(&version("0.2.0")) && !selection.confirm(&version("0.2.0")));
        assert_eq!((selection.selected, selection.former, selection.trial), (version("0.2.0"), Some(version("0.1.0")), None));
    }

    #[test]
    fn failed_version_is_not_tried_again() {
        let mut selection = switching();
        selection.begin_trial();
        selection.fail(Failure::Health, "no leader".into());
        assert_eq!((selection.begin_trial(), &selection.selected), (None, &version("0.1.0")));
        let failed = FailedSwitch { version: version("0.2.0"), failure: Failure::Health, detail: "no leader".into() };
        assert_eq!(selection.failed, Some(failed));
    }

    #[test]
    fn interrupted_trial_is_resumed_a_few_times() {
        let mut selection = switching();
        for _ in 0..STARTS_MAX {
            assert_eq!(selection.begin_trial(), Some(version("0.2.0")));
        }
        assert_eq!((selection.begin_trial(), selection.trial), (None, None));
        assert_eq!(selection.failed.map(|failed| failed.failure), Some(Failure::Start));
    }

    #[test]
    fn version_on_trial_returns_without_another_trial() {
        let mut selection = switching();
        selection.begin_trial();
        selection.switch(&version("0.2.0"), &version("0.1.0"), &version("0.1.0"));
        assert_eq!((selection.selected, selection.trial), (version("0.1.0"), None));
    }

    #[test]
    fn installed_program_does_not_replace_the_selected_one() {
        let mut selection = switching();
        selection.begin_trial();
        selection.confirm(&version("0.2.0"));
        assert!(!selection.is_superseded_by(&version("0.3.0")));

        selection.switch(&version("0.2.0"), &version("0.1.0"), &version("0.2.5"));
        assert!(selection.supersede(&version("0.3.1")) && selection.failed.is_some(), "the trial has ended");
        assert_eq!((selection.selected, selection.former), (version("0.3.1"), Some(version("0.2.0"))));
    }

    #[test]
    fn record_of_the_first_version_yields_to_a_newer_program() {
        let mut selection = Selection { binding: false, ..Selection::of_installed(version("0.1.0")) };
        assert!(selection.is_superseded_by(&version("0.2.0")));
        selection.former = Some(version("0.2.0"));
        assert!(!selection.is_superseded_by(&version("0.2.0")), "its upgrade was aborted");
    }

    #[test]
    fn file_format_is_stable_and_can_be_extended() {
        let mut selection = switching();
        selection.failed =
            Some(FailedSwitch { version: version("0.1.9"), failure: Failure::SelfTest, detail: "no space".into() });
        let file = "format = 1\nselected = \"0.1.0\"\ninstalled = \"0.1.0\"\nbinding = true\n\n[trial]\nversion = \"0.2.0\"\nstarts = 0\n\n\
                    [failed]\nversion = \"0.1.9\"\nfailure = \"self_test\"\ndetail = \"no space\"\n";
        assert_eq!(to_versioned_toml(&selection), file);
        let extended = file.replace("[trial]\n", "[trial]\nnew_field = 7\n").replace("selected", "new_field = 7\nselected");
        assert_eq!(from_versioned_toml::<Selection>(Path::new("program.toml"), extended.as_bytes(), "").unwrap(), selection);
    }
}
