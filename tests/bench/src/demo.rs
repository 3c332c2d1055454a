//! The processes that `bursar demo` starts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::{
    processes::{Server, log_tail},
    system::until_ok,
};

/// The output of `bursar demo --json`.
#[derive(Deserialize)]
pub struct Demo {
    pub token: String,
    pub processes: Vec<DemoProcess>,
}

/// A process of the demo.
#[derive(Clone, Deserialize)]
pub struct DemoProcess {
    pub role: String,
    pub id: u64,
    pub pid: u32,
    /// `host:port` of the transfer port of a storage server.
    pub transfer: Option<String>,
    pub log: PathBuf,
    dir: PathBuf,
    api: Option<String>,
}

impl Demo {
    /// Runs `bursar demo --json` to its end, with all files below `directory`. The processes keep running.
    pub async fn start(program: &Path, directory: &Path, storage_servers: usize) -> Result<Self> {
        const TIMEOUT: Duration = Duration::from_secs(120);
        let output = directory.join("demo-output");
        let mut command = Command::new(program);
        command.arg("demo").arg("--dir").arg(directory.join("demo")).args(["--json", "--ports", "auto"]);
        command.arg("--storage-servers").arg(storage_servers.to_string());
        let mut process = Server::spawn(&mut command, &output)?;
        until_ok("the demo is ready", TIMEOUT, async || {
            // A failed demo is returned as a success here, because retries would not change it.
            match process.succeeded() {
                Ok(false) => Err(anyhow::anyhow!("the demo is still starting")),
                ended => Ok(ended),
            }
        })
        .await
        .flatten()
        .with_context(|| format!("`{} demo` did not start: {}", program.display(), log_tail(&output)))?;

        let text = fs::read_to_string(&output).with_context(|| format!("cannot read {}", output.display()))?;
        let line =
            text.lines().find(|line| line.starts_with('{')).with_context(|| format!("the demo printed no JSON: {text}"))?;
        serde_json::from_str(line).context("cannot parse the demo's JSON")
    }
}

impl DemoProcess {
    /// `host:port` of the API of an authority node.
    pub fn api_address(&self) -> Result<&str> {
        let url = self.api.as_deref().with_context(|| format!("{} {} has no API", self.role, self.id))?;
        let address = url.strip_prefix("http://").with_context(|| format!("{url} is not plain HTTP"))?;
        Ok(address.trim_end_matches('/'))
    }

    /// Starts the process again with its data, after it was killed.
    pub fn restart(&self, program: &Path) -> Result<Server> {
        Server::spawn(Command::new(program).args([&self.role, "run", "--dir"]).arg(&self.dir), &self.log)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn demo_output_is_parsed() {
        let line = r#"{"url":"http://127.0.0.1:1","token":"t","processes":[
            {"role":"authority","id":1,"pid":42,"dir":"/d/1","api":"http://127.0.0.1:1","peer":"127.0.0.1:2","log":"/d/1/log"},
            {"role":"storage-server","id":1,"pid":43,"dir":"/d/2","transfer":"127.0.0.1:3","log":"/d/2/log"}]}"#;
        let Demo { mut processes, .. } = serde_json::from_str(line).unwrap();
        assert_eq!(processes[0].api_address().unwrap(), "127.0.0.1:1");
        assert_eq!(processes[1].transfer.as_deref(), Some("127.0.0.1:3"));
        processes[0].api = Some("https://127.0.0.1:1".into());
        assert!(processes.iter().all(|process| process.api_address().is_err()));
    }
}
