//! `bursar device enroll` and `bursar device run`

use std::{
    env::consts::{ARCH, OS},
    path::PathBuf,
    sync::Arc,
};

use bursar_device::{DeviceClient, DeviceError, Enrollment, Installer, NewDevice, Outcome, enroll, is_refused};
use bursar_domain::Version;
use bursar_net::{DiskFiles, SystemEntropy};
use bursar_wire::{ClientError, devices::App, durations};
use clap::Args;
use tokio::time::sleep;

use crate::{
    Console,
    failure::{Cause, Exit, Failure, Next},
    options::Format,
    output,
};

/// `bursar device enroll`
#[derive(Args, Clone, Debug)]
pub struct Enroll {
    /// Enrollment file of the device group, from `bursar device-group enrollment`
    enrollment: PathBuf,
    /// Directory for the identity of the device; created if it does not exist
    #[arg(long, value_name = "DIRECTORY")]
    dir: PathBuf,
    /// Name of a new device [default: the host name]
    #[arg(long)]
    name: Option<String>,
    /// Platform, as releases name it [default: that of this machine]
    #[arg(long)]
    platform: Option<String>,
    /// Installed app with its version, for instance "backup app=4.3.5"; repeatable
    #[arg(long = "app", value_name = "APP=VERSION", value_parser = parse_app)]
    apps: Vec<App>,
    /// Enroll a device that only backs up, and is never upgraded
    #[arg(long, conflicts_with = "apps")]
    no_apps: bool,
}

fn parse_app(text: &str) -> Result<App, String> {
    let (component, version) = text.rsplit_once('=').ok_or("must be an app and its version, such as \"backup app=4.3.5\"")?;
    let version: Version = version.trim().parse().map_err(|error| format!("{error}"))?;
    Ok(App { component: component.trim().to_owned(), version: version.to_string() })
}

impl Enroll {
    pub(super) async fn run(self, format: Format, console: &mut Console) -> Result<(), Failure> {
        let enrollment = Enrollment::read(&DiskFiles, &self.enrollment);
        let enrollment =
            enrollment.map_err(|error| Failure::usage(error.to_string(), "bursar device-group enrollment --help"))?;
        let host_name = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        let name = self.name.unwrap_or_else(host_name);
        let platform = self.platform.unwrap_or_else(|| format!("{ARCH}-{OS}"));
        let apps = Some(self.apps).filter(|apps| self.no_apps || !apps.is_empty());
        let device = NewDevice { enrollment, name, platform, apps };
        let enrolled = enroll(&self.dir, Arc::new(DiskFiles), Arc::new(SystemEntropy::new()), device).await.map_err(explain)?;
        match format {
            Format::Json => console.line(&output::json(&enrolled)),
            Format::Table => console.text(&output::details([
                ("device", enrolled.id.to_string()),
                ("name", enrolled.name),
                ("group", enrolled.group_name),
            ])),
        }
    }
}

/// `bursar device run`
#[derive(Args, Clone, Debug)]
pub struct Run {
    /// Directory of the enrolled device
    #[arg(long, value_name = "DIRECTORY")]
    dir: PathBuf,
    /// Check in once instead of regularly
    #[arg(long)]
    once: bool,
    /// Program that installs a downloaded file, with its arguments; the path of the file is added. BURSAR_COMPONENT and
    /// BURSAR_VERSION name the app
    #[arg(required = true, trailing_var_arg = true, value_name = "INSTALLER")]
    installer: Vec<String>,
}

impl Run {
    pub(super) async fn run(self, console: &mut Console) -> Result<(), Failure> {
        let mut words = self.installer.into_iter();
        let program = words.next().unwrap_or_default().into();
        let installer = Installer { program, arguments: words.collect() };
        // Otherwise the mistake would show only in an upgrade, and pause it for the whole group.
        if !installer.exists() {
            return Err(Failure::usage(format!("The installer {} was not found.", installer.program.display()), Next::Help));
        }
        if installer.arguments.iter().any(|argument| argument == "--once") {
            console.eprintln("warning: --once is passed to the installer; options of bursar must come before it")?;
        }
        let mut client = DeviceClient::open(&self.dir, Arc::new(DiskFiles), Arc::new(SystemEntropy::new())).map_err(explain)?;
        loop {
            let (outcome, delay) = client.check_in(&installer).await.map_err(explain)?;
            if self.once {
                return report_once(outcome.map_err(|error| explain(error.into()))?, console);
            }
            let next = format!("next check-in in {}", durations::estimate(delay.as_secs()));
            match outcome {
                Ok(outcome) => console.text(&format!("{}; {next}", described(&outcome)))?,
                Err(error) => console.eprintln(&format!("cannot check in: {error}; {next}"))?,
            }
            sleep(delay).await;
        }
    }
}

fn report_once(outcome: Outcome, console: &mut Console) -> Result<(), Failure> {
    let hint = match outcome {
        Outcome::NoOffer { .. } | Outcome::Upgraded { .. } => return console.text(&described(&outcome)),
        Outcome::Failed { .. } => "Remove the cause. The release is offered again later, or when the group's upgrade is resumed.",
        Outcome::Interrupted { .. } => "Run the command again to continue the download.",
    };
    Err(Failure::new(Exit::Failed, described(&outcome), "bursar device run --help").with_hint(hint))
}

fn described(outcome: &Outcome) -> String {
    match outcome {
        Outcome::NoOffer { notice: None } => "nothing to install".to_owned(),
        Outcome::NoOffer { notice: Some(notice) } => format!("nothing to install: {notice}"),
        Outcome::Upgraded { version } => format!("upgraded to version {version}"),
        Outcome::Failed { version, reason } => format!("version {version} was not installed: {reason}"),
        Outcome::Interrupted { version, reason } => format!("the download of version {version} was interrupted: {reason}"),
    }
}

pub(crate) fn explain(error: DeviceError) -> Failure {
    match error {
        DeviceError::Client(error) if is_refused(&error) => {
            let failure = Failure::from(error).with_hint("Enroll the device with the current enrollment file of its group.");
            Failure { next: "bursar device enroll --help".into(), token_fault: None, ..failure }
        }
        DeviceError::Client(error @ ClientError::Unreachable { .. }) => {
            let failure = Failure { next: Next::Help, ..Failure::from(error) };
            if failure.cause != Cause::UntrustedCertificate {
                return failure.with_hint("Check that the device can reach the URLs in its enrollment file.");
            }
            let cause =
                "The certificate of the authority node is not signed by the certificate authority in the enrollment file.";
            Failure { cause: cause.into(), ..failure }
                .with_hint("Enroll the device with a current enrollment file of this cluster.")
        }
        DeviceError::Client(error) => error.into(),
        error => Failure::usage(error.to_string(), "bursar device enroll --help"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn app_is_given_with_its_version() {
        let app = parse_app("backup app = 4.3.5").unwrap();
        assert_eq!((app.component.as_str(), app.version.as_str()), ("backup app", "4.3.5"));
        assert!(parse_app("backup app").is_err() && parse_app("backup app=new").is_err());
    }
}
