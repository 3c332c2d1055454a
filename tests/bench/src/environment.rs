//! The machine on which the benchmark runs.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use time::{OffsetDateTime, macros::format_description};

use crate::markdown::milliseconds;

/// The machine and the date of a run.
pub struct Environment {
    date: String,
    processors: usize,
    processor_model: String,
    kernel: String,
    file_system: String,
    load_average: String,
    sync: SyncTimes,
    command_line: String,
}

/// The latency of the disk for the minimum that all systems do before they acknowledge a write: write a page and sync it.
struct SyncTimes {
    p50: Duration,
    p99: Duration,
}

impl Environment {
    /// Collects data about the machine; all systems will store their data below `data`. Refuses a file system in memory, which
    /// has nothing to sync.
    pub fn collect(data: &Path) -> Result<Self> {
        let date = OffsetDateTime::now_utc().format(format_description!("[year]-[month]-[day]")).context("no date")?;
        let cpu_info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = cpu_info.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split_once(": "));
        let file_system = output(Command::new("stat").args(["-f", "-c", "%T"]).arg(data))?;
        ensure!(file_system != "tmpfs", "{} is in memory. Set --data to a directory on a disk", data.display());
        let load_average = fs::read_to_string("/proc/loadavg").context("cannot read the load")?;
        Ok(Self {
            date,
            processors: std::thread::available_parallelism().context("cannot count the processors")?.get(),
            processor_model: model.map_or("unknown", |(_, name)| name).to_owned(),
            kernel: fs::read_to_string("/proc/sys/kernel/osrelease").context("cannot read the kernel's version")?.trim().into(),
            file_system,
            load_average: load_average.split(' ').next().unwrap_or_default().to_owned(),
            sync: SyncTimes::measure(data)?,
            command_line: without_directories(std::env::args()),
        })
    }

    /// A paragraph about the run. `versions` names the systems.
    pub fn to_markdown(&self, versions: &str) -> String {
        let Self { date, processors, processor_model, kernel, file_system, load_average, sync, command_line } = self;
        format!(
            "Measured on {date}: {versions}; {processors} processors ({processor_model}), Linux {kernel}, {file_system}. \
             A 4 KiB write and fdatasync took {} ms (p50), {} ms (p99); the load average before the run was {load_average}.\n\n\
             ```text\n{command_line}\n```\n",
            milliseconds(sync.p50),
            milliseconds(sync.p99),
        )
    }
}

impl SyncTimes {
    fn measure(directory: &Path) -> Result<Self> {
        const TIMES: usize = 300;
        let mut file = tempfile::tempfile_in(directory).context("cannot write to the data directory")?;
        let mut times = Vec::with_capacity(TIMES);
        for _ in 0..TIMES {
            let began = Instant::now();
            write_page(&mut file).context("cannot write to the data directory")?;
            times.push(began.elapsed());
        }
        times.sort_unstable();
        Ok(Self { p50: times[TIMES / 2], p99: times[TIMES * 99 / 100] })
    }
}

/// A command line with absolute paths reduced to file names, because the directories differ between machines.
fn without_directories(arguments: impl Iterator<Item = String>) -> String {
    let name = |argument: String| {
        let path = Path::new(&argument);
        match path.file_name() {
            Some(name) if path.is_absolute() => name.to_string_lossy().into_owned(),
            _ => argument,
        }
    };
    arguments.map(name).collect::<Vec<_>>().join(" ")
}

fn write_page(file: &mut File) -> std::io::Result<()> {
    file.write_all(&[7; 4096])?;
    file.sync_data()
}

/// The first line of a program's output.
pub fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().to_owned();
    let output = command.output().with_context(|| format!("cannot run {}", program.display()))?;
    ensure!(output.status.success(), "{} failed: {}", program.display(), String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).lines().next().unwrap_or_default().trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_is_shown_without_directories() {
        let arguments =
            ["/home/me/bursar-bench", "--etcd", "/usr/bin/etcd", "--write", "docs/benchmarks.md", "--clients", "1,16"];
        let shown = without_directories(arguments.map(String::from).into_iter());
        assert_eq!(shown, "bursar-bench --etcd etcd --write docs/benchmarks.md --clients 1,16");
    }
}
