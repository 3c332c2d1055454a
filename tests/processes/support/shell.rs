//! Commands in a shell, as an operator enters them, with the program in `PATH`.

use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
};

use super::{BURSAR, program::Background, stderr_of};

/// A shell whose working directory and home are the same directory.
pub struct Shell {
    folder: PathBuf,
    /// The `export` lines so far, which apply to all later commands.
    exports: String,
}

impl Shell {
    pub fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), exports: String::new() }
    }

    /// Adds a line that begins with `export`. It applies to all later commands.
    pub fn export(&mut self, line: &str) {
        assert!(line.starts_with("export "), "{line}");
        self.exports += &format!("{line}\n");
    }

    /// Runs a command line until it ends.
    pub fn run(&self, line: &str) -> Output {
        self.command(line).output().expect("a shell starts")
    }

    /// The output of a command line, which must succeed.
    pub fn output_of(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "`{line}` ended with {}: {}", output.status, stderr_of(&output));
        String::from_utf8(output.stdout).expect("the program prints text")
    }

    /// The standard error of a command line, which must end with this exit code.
    pub fn errors_of(&self, code: i32, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.status.code(), Some(code), "`{line}`: {}", stderr_of(&output));
        stderr_of(&output)
    }

    /// Asserts that a command line ends with this exit code, and that its standard error has these texts.
    pub fn assert_fails(&self, code: i32, line: &str, texts: &[&str]) {
        let errors = self.errors_of(code, line);
        assert!(texts.iter().all(|text| errors.contains(text)), "`{line}` must say {texts:?}: {errors}");
    }

    /// Starts a command line in the background. Its output goes to the file `name`.
    pub fn start(&self, line: &str, name: &str) -> Background {
        Background::start_with_empty_log(&mut self.command(&format!("exec {line}")), &self.folder.join(name))
    }

    fn command(&self, line: &str) -> Command {
        let programs = Path::new(BURSAR).parent().expect("a program is in a directory").to_owned();
        let path = env::var_os("PATH").unwrap_or_default();
        let path = env::join_paths([programs].into_iter().chain(env::split_paths(&path))).expect("a path for programs");
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{}{line}", self.exports)]).current_dir(&self.folder);
        command.env_clear().env("PATH", path).env("HOME", &self.folder).stdin(Stdio::null());
        command
    }
}
