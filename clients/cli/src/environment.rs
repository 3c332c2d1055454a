//! The environment variables and the console of a command.

use std::{collections::BTreeMap, path::PathBuf};

use rustix::termios::tcgetwinsize;

use crate::{Console, console::OutputTarget};

/// The width of a terminal that does not report it.
const COLUMNS: usize = 80;

/// The environment variables and the console of a command.
pub struct CommandEnvironment {
    /// Environment variables.
    pub variables: BTreeMap<String, String>,
    /// Standard input, output and error.
    pub console: Console,
}

impl CommandEnvironment {
    /// The environment of this process, without variables that are not valid Unicode.
    pub fn real() -> Self {
        let variables = std::env::vars_os();
        let texts = variables.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let variables: BTreeMap<_, _> = texts.collect();
        let no_color = variables.get("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self { variables, console: Console::real(no_color) }
    }

    /// The value of a variable. An empty variable counts as unset.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The maximum width of a line: `COLUMNS`, else the width of the terminal. Without a terminal there is no limit.
    pub(crate) fn width(&self) -> Option<usize> {
        let set = self.variable("COLUMNS").and_then(|columns| columns.parse().ok()).filter(|columns| *columns > 0);
        let terminal = || match self.console.output_target {
            OutputTarget::Terminal => {
                let columns = tcgetwinsize(std::io::stdout()).ok().map(|size| usize::from(size.ws_col));
                Some(columns.filter(|columns| *columns > 0).unwrap_or(COLUMNS))
            }
            OutputTarget::File(_) | OutputTarget::Program => None,
        };
        set.or_else(terminal)
    }

    /// The height of the terminal that standard output goes to: `LINES`, else the height that the terminal reports.
    pub(crate) fn height(&self) -> Option<usize> {
        if !matches!(self.console.output_target, OutputTarget::Terminal) {
            return None;
        }
        let set = self.variable("LINES").and_then(|lines| lines.parse::<usize>().ok()).filter(|lines| *lines > 0);
        let reported = || tcgetwinsize(std::io::stdout()).ok().map(|size| usize::from(size.ws_row));
        set.or_else(reported).filter(|lines| *lines > 0)
    }

    /// The path of the context file: `BURSAR_CONFIG`, else `$XDG_CONFIG_HOME/bursar/config.toml`, else
    /// `~/.config/bursar/config.toml`.
    pub(crate) fn config_path(&self) -> Option<PathBuf> {
        if let Some(path) = self.variable("BURSAR_CONFIG") {
            return Some(path.into());
        }
        let folder = match self.variable("XDG_CONFIG_HOME") {
            Some(folder) => PathBuf::from(folder),
            None => PathBuf::from(self.variable("HOME")?).join(".config"),
        };
        Some(folder.join("bursar").join("config.toml"))
    }
}
