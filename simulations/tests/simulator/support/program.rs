//! Runs `bursar-simulate`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use bursar_simulations::plan::Plan;

/// A seed with one authority node, which restarts, and three storage servers.
pub const SMALL_SEED: &str = "31";

/// The output of a command.
pub struct CommandOutput {
    pub succeeded: bool,
    pub code: Option<i32>,
    pub out: String,
    pub error: String,
}

impl CommandOutput {
    #[track_caller]
    pub fn has(&self, pattern: &str) -> &Self {
        assert!(self.out.contains(pattern) || self.error.contains(pattern), "{pattern:?} is not in:\n{}{}", self.out, self.error);
        self
    }
}

pub fn command() -> Command {
    Command::new(env!("CARGO_BIN_EXE_bursar-simulate"))
}

pub fn simulate(arguments: &[&str]) -> CommandOutput {
    let output = command().args(arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let (succeeded, code) = (output.status.success(), output.status.code());
    CommandOutput { succeeded, code, out: text(output.stdout), error: text(output.stderr) }
}

/// Replays a plan, and returns the output and the file with the trace. The plan and the trace stay for inspection, so each test
/// needs its own `name`.
pub fn replay(name: &str, plan: &Plan) -> (CommandOutput, PathBuf) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR"));
    fs::create_dir_all(directory).unwrap();
    let [plan_file, trace_file] = ["json", "txt"].map(|extension| directory.join(format!("{name}.{extension}")));
    fs::write(&plan_file, plan.to_json()).unwrap();
    (simulate(&["replay", text(&plan_file), "--trace", text(&trace_file)]), trace_file)
}

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
