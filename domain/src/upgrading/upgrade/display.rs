//! The texts of upgrades.

use std::fmt;

use crate::{nouns::ObjectRef, text::escape_control, wording};

use super::{Accepted, Check, Command, Event, Failure, Finding, Limit, Machine, Pause, Phase, Report, Step};

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        ObjectRef::from(*self).fmt(f)
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Installing => "installing",
            Self::Installed => "installed",
            Self::Finalized => "finalized",
            Self::Reverting => "reverting",
            Self::Reverted => "reverted",
        })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Download => "the download failed",
            Self::Verification => "the file is not that of the release",
            Self::Disk => "the disk is full or failed",
            Self::SelfTest => "the program failed its self-test",
            Self::Start => "the program stopped",
            Self::Health => "the program did not become ready in time",
            Self::TimedOut => "the machine did not report in time",
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prepared => f.write_str("prepared"),
            Self::Ordered => f.write_str("switching"),
            Self::Recalled => f.write_str("recalled"),
            Self::Done => f.write_str("done"),
            Self::Failed { failure, detail } if detail.as_str().is_empty() => write!(f, "failed: {failure}"),
            Self::Failed { failure, detail } => write!(f, "failed: {failure}: {}", escape_control(detail.as_str())),
            Self::Excluded { reason } => write!(f, "excluded: {}", escape_control(reason.as_str())),
        }
    }
}

impl fmt::Display for Accepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "accepted {}: {}", self.check.code(), escape_control(self.reason.as_str()))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { check, object, limit } = self;
        if let Some(object) = object {
            write!(f, "{object}: ")?;
        }
        let failure = match check {
            Check::ReleaseValid => "it must not be installed",
            Check::UpgradeNeeded => "all machines that take part run it already",
            Check::LevelSupported => "it does not support the cluster's feature level",
            Check::SameVersion => "the authority nodes run different versions",
            Check::VersionPath => "its version cannot be upgraded to the release",
            Check::Platform => "the release has no file for its platform",
            Check::FilesPresent => "a file is missing on the authority nodes",
            Check::SelfUpgrade => "its program cannot install releases",
            Check::NodesRespond => "it does not respond",
            Check::FaultTolerance => "with fewer than three authority nodes, writes wait while one restarts",
            Check::WaitingPeriod => "the waiting period after an upgrade lasts",
            Check::NoCriticalAlert => "it is critical and firing",
            Check::DiskSpace => "its disk has too little free space",
            Check::ServerOnline => "it is not online",
            Check::SelfManaged => "a provider manages the environment",
            Check::OkToStop => "its destination would be interrupted while it restarts",
            Check::DeviceCompatible => "an app does not work with the release",
            Check::Backup if object.is_some() => "no backup from after its installation is verified",
            Check::Backup => "the authority has no recent backup",
        };
        match limit {
            None => f.write_str(failure),
            Some(Limit::TooOld { running, minimum }) => write!(f, "it runs {running}; at least {minimum} is required"),
            Some(Limit::TooNew { running, release }) => write!(f, "it runs {running}, which is newer than {release}"),
            Some(Limit::Withdrawn(reason)) => write!(f, "it was withdrawn: {}", escape_control(reason.as_str())),
            Some(Limit::Expired(time)) => write!(f, "it expired at {time}"),
            Some(Limit::Time(time)) => write!(f, "{failure} until {time}"),
            Some(Limit::Bytes(bytes)) => write!(f, "{failure} ({} are required)", wording::bytes(*bytes)),
            Some(Limit::Name(name)) => write!(f, "{failure} ({name})"),
            Some(Limit::App(app)) => write!(f, "{failure} ({} {})", app.component, app.version),
            Some(Limit::Provider(provider)) => write!(f, "{failure} ({})", escape_control(provider.as_str())),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start { release, .. } => write!(f, "start an upgrade to {release}"),
            Self::RecordRefusal { release } => write!(f, "record that an upgrade to {release} was refused"),
            Self::Pause { upgrade } => write!(f, "pause {upgrade}"),
            Self::Resume { upgrade } => write!(f, "resume {upgrade}"),
            Self::Abort { upgrade } => write!(f, "abort {upgrade}"),
            Self::Finalize { upgrade } => write!(f, "finalize {upgrade}"),
            Self::Exclude { upgrade, server, .. } => write!(f, "exclude {server} from {upgrade}"),
            Self::Accept { upgrade, check, .. } => write!(f, "accept that {} fails for {upgrade}", check.code()),
            Self::Order { machine, .. } => write!(f, "order {machine} to switch"),
            Self::Confirm { machine, .. } => write!(f, "confirm that {machine} has switched"),
            Self::GiveUp { machine, .. } => write!(f, "stop waiting for {machine}"),
            Self::Complete { upgrade } => write!(f, "complete {upgrade}"),
            Self::Report { machine, report: Report::Prepared, .. } => write!(f, "report that {machine} is prepared"),
            Self::Report { machine, report: Report::Recalled, .. } => write!(f, "report that {machine} does not switch"),
            Self::Report { machine, report: Report::Failed { failure, .. }, .. } => {
                write!(f, "report about {machine}: {failure}")
            }
            Self::ReportStall { upgrade } => write!(f, "report that {upgrade} makes no progress"),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started { upgrade, from, to, accepted, .. } => {
                write!(f, "{upgrade} started, from version {from} to {to}")?;
                for accepted in accepted {
                    write!(f, ", {accepted}")?;
                }
                Ok(())
            }
            Self::Advanced { upgrade, machine, step } => write!(f, "{upgrade}: {machine} {step}"),
            Self::Paused { upgrade, cause: Pause::Requested } => write!(f, "{upgrade} paused"),
            Self::Paused { upgrade, cause: Pause::Failed(machine) } => write!(f, "{upgrade} paused because of {machine}"),
            Self::Paused { upgrade, cause: Pause::NotFinalized } => write!(f, "{upgrade} paused: it cannot be finalized"),
            Self::Resumed { upgrade } => write!(f, "{upgrade} resumed"),
            Self::Accepted { upgrade, accepted } => write!(f, "{upgrade}: {accepted}"),
            Self::Reached { upgrade, phase } => write!(f, "{upgrade} {phase}"),
            Self::FinalizationRequested { upgrade } => write!(f, "{upgrade} is finalized after a backup"),
            Self::Stalled { upgrade } => write!(f, "{upgrade} makes no progress"),
        }
    }
}
