//! The doctor's report.

use std::path::{Path, PathBuf};

use bursar_domain::text::escape_control_in_lines;
use serde::Serialize;

use crate::World;

/// The findings about a machine. Text output prints each one immediately.
#[derive(Serialize)]
pub struct Report {
    directory: PathBuf,
    healthy: bool,
    findings: Vec<Finding>,
    #[serde(skip)]
    is_text: bool,
    /// The kind of machine, if its process is not running.
    #[serde(skip)]
    stopped: Option<&'static str>,
}

/// The result of one check.
#[derive(Serialize)]
pub struct Finding {
    /// The name of the check. Scripts depend on it, so it must not change: see [`Finding::title`].
    #[serde(rename = "what")]
    check: &'static str,
    #[serde(rename = "sound")]
    passed: bool,
    /// Whether the finding needs attention although the check passed.
    warning: bool,
    detail: String,
}

impl Finding {
    /// The check passed.
    pub fn passed(check: &'static str, detail: impl Into<String>) -> Self {
        Self { check, passed: true, warning: false, detail: detail.into() }
    }

    /// The check passed, but something else does not work; `detail` describes what to check.
    pub fn warning(check: &'static str, detail: impl Into<String>) -> Self {
        Self { check, passed: true, warning: true, detail: detail.into() }
    }

    /// The check failed; `detail` describes what to do.
    pub fn failed(check: &'static str, detail: impl Into<String>) -> Self {
        Self { check, passed: false, warning: false, detail: detail.into() }
    }

    pub const fn has_passed(&self) -> bool {
        self.passed
    }

    #[cfg(test)]
    pub const fn is_warning(&self) -> bool {
        self.warning
    }

    #[cfg(test)]
    pub fn detail(&self) -> &str {
        &self.detail
    }

    /// The name of the check in the text output. It replaces released names that are hard to understand.
    fn title(&self) -> &'static str {
        match self.check {
            "directories made" => "created directories",
            "fleet as it knows it" => "fleet state",
            "founding" => "initialisation",
            "secrets kept here" => "local secrets",
            check => check,
        }
    }

    /// The status at the start of its line.
    const fn label(&self) -> &'static str {
        match self {
            Self { passed: false, .. } => "BAD",
            Self { warning: true, .. } => "WARN",
            Self { .. } => "ok",
        }
    }

    /// Converts the result of a check.
    pub fn from_result<E: std::fmt::Display>(check: &'static str, result: Result<String, E>) -> Self {
        match result {
            Ok(detail) => Self::passed(check, detail),
            Err(error) => Self::failed(check, error.to_string()),
        }
    }
}

impl Report {
    pub fn new(directory: PathBuf, is_text: bool) -> Self {
        Self { directory, healthy: true, findings: Vec::new(), is_text, stopped: None }
    }

    pub fn add(&mut self, finding: Finding) {
        self.healthy &= finding.passed;
        if self.is_text {
            println!("{:4}  {:20} {}", finding.label(), finding.title(), escape_control_in_lines(&finding.detail));
        }
        self.findings.push(finding);
    }

    /// Adds a warning if root owns files in another user's data directory, because a service that runs as that user cannot use
    /// them.
    pub fn add_root_owned(&mut self, world: &World, directory: &Path) {
        if let Some(error) = world.files.find_root_owned(directory) {
            self.add(Finding::warning("owner", error.to_string()));
        }
    }

    /// Records that the process is not running. This is not a failure: some checks need a stopped machine.
    pub fn set_stopped(&mut self, machine: &'static str) {
        self.stopped = Some(machine);
    }

    /// Whether no check failed.
    pub const fn is_healthy(&self) -> bool {
        self.healthy
    }

    /// Prints the summary, or the whole report as one JSON document.
    pub fn print(&self) {
        if self.is_text {
            println!("{}", self.summary());
        } else {
            println!("{}", serde_json::to_string_pretty(self).expect("a report can be written as JSON"));
        }
    }

    fn summary(&self) -> String {
        let directory = self.directory.display();
        let stopped = self.stopped.map_or_else(String::new, |machine| {
            let conjunction = if self.healthy { "but" } else { "and" };
            format!(", {conjunction} the {machine} is not running")
        });
        if !self.healthy {
            format!("{directory} is NOT healthy{stopped}. Lines marked BAD say what to do.")
        } else if self.findings.iter().any(|finding| finding.warning) {
            format!("{directory} has no errors{stopped}. Lines marked WARN need attention, or could not be checked.")
        } else {
            format!("{directory} is healthy{stopped}.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_says_that_a_node_is_not_running() {
        let mut report = Report::new("/srv/node".into(), false);
        assert_eq!(report.summary(), "/srv/node is healthy.");
        report.set_stopped("authority node");
        assert!(report.is_healthy());
        assert_eq!(report.summary(), "/srv/node is healthy, but the authority node is not running.");
        report.add(Finding::warning("addresses", "differ"));
        assert!(report.summary().starts_with("/srv/node has no errors, but the authority node is not running. "));
        report.add(Finding::failed("log", "damaged"));
        assert!(report.summary().starts_with("/srv/node is NOT healthy, and the authority node is not running. "));
    }

    #[test]
    fn json_keeps_the_released_names() {
        let finding = Finding::passed("founding", "not pending");
        assert_eq!(finding.title(), "initialisation");
        let expected = serde_json::json!({ "what": "founding", "sound": true, "warning": false, "detail": "not pending" });
        assert_eq!(serde_json::to_value(&finding).expect("a finding can be written as JSON"), expected);
    }
}
