//! Codes and texts of the commands and events of store points.

use std::fmt;

use super::{Command, CreationFailure, Event, Intent, LowSpace, OfflineReason, Quota, Report, Shortage};
use crate::wording;

impl fmt::Display for Intent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Retired => "retired",
        })
    }
}

impl fmt::Display for CreationFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PathMissing => "the path does not exist",
            Self::DirectoryExists => "a file or directory with its name exists",
            Self::NotWritable => "the path is not writable",
            Self::IoFailing => "I/O error",
        })
    }
}

impl OfflineReason {
    pub const fn code(self) -> &'static str {
        match self {
            Self::ReadOnly => "read_only",
            Self::Missing => "missing",
            Self::SymbolicLink => "symbolic_link",
            Self::NotADirectory => "not_a_directory",
            Self::ForeignIdentity => "foreign_identity",
            Self::IoFailing => "io_failing",
        }
    }
}

impl fmt::Display for OfflineReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReadOnly => "it is read-only",
            Self::Missing => "its directory is missing",
            Self::SymbolicLink => "its path is a symbolic link, which is not followed: mount the disk at the path itself",
            Self::NotADirectory => "its path is a file, not a directory",
            Self::ForeignIdentity => "the directory belongs to another store point",
            Self::IoFailing => "I/O error",
        })
    }
}

impl super::WriteObstacle {
    pub const fn code(self) -> &'static str {
        crate::alert::Reason::of_write_obstacle(self).code()
    }
}

impl fmt::Display for super::WriteObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::alert::Reason::of_write_obstacle(*self).fmt(f)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        })
    }
}

impl fmt::Display for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unlimited => f.write_str("unlimited"),
            Self::Bytes(bytes) => wording::bytes(*bytes).fmt(f),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Online => f.write_str("online"),
            Self::Offline(reason) => write!(f, "offline: {reason}"),
            Self::Failed(failure) => write!(f, "failed to create: {failure}"),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { server, name, path, .. } => write!(f, "create store point “{name}” on {server} at {path}"),
            Self::Attach { server, name, directory, .. } => write!(f, "attach {directory} to {server} as store point “{name}”"),
            Self::Edit { store_point, .. } => write!(f, "edit {store_point}"),
            Self::Drain { store_point } => write!(f, "drain {store_point}"),
            Self::Activate { store_point } => write!(f, "activate {store_point}"),
            Self::Remove { store_point } => write!(f, "remove {store_point}"),
            Self::Abandon { store_point } => write!(f, "abandon {store_point}"),
            Self::Sample { store_points } => write!(f, "sample the capacity of store points ({})", store_points.len()),
            Self::Report { store_point, report } => write!(f, "report that {store_point} is {report}"),
            Self::ReportSpace { store_point, free_bytes, total_bytes, .. } => {
                write!(f, "report free space of {store_point}: {free_bytes} of {total_bytes} bytes")
            }
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Created { store_point, server, name, path, directory, .. } => {
                write!(f, "{} created on {server} as {}", wording::named(*store_point, name), path.child(directory))
            }
            Self::Attached { store_point, server, name, path, directory, .. } => {
                write!(f, "{} attached to {server} from {}", wording::named(*store_point, name), path.child(directory))
            }
            Self::Surveyed { store_point } => write!(f, "{store_point:#} surveyed"),
            Self::WriteObstacleChanged { store_point, obstacle: Some(obstacle) } => {
                write!(f, "{store_point:#} refuses backups: {obstacle}")
            }
            Self::WriteObstacleChanged { store_point, obstacle: None } => write!(f, "{store_point:#} takes backups again"),
            Self::LocksKnown { store_point, are_known } => {
                write!(f, "the running backups on {store_point:#} are {}", if *are_known { "known again" } else { "not known" })
            }
            Self::ScrubOverdueChanged { store_point, is_overdue } => {
                write!(f, "scrub of {store_point:#} is {}", if *is_overdue { "overdue" } else { "no longer overdue" })
            }
            Self::Annotated { store_point, .. } => write!(f, "notes of {store_point} changed"),
            Self::Edited { store_point, name, flags, quota, .. } => {
                write!(f, "{store_point:#} edited")?;
                if let Some(name) = name {
                    write!(f, ", name “{name}”")?;
                }
                if let Some(flags) = flags {
                    let on_or_off = |flag| if flag { "on" } else { "off" };
                    write!(f, ", accepting data {}", on_or_off(flags.accepting_data))?;
                    write!(f, ", accepting new archives {}", on_or_off(flags.accepting_new_archives))?;
                    write!(f, ", balancing {}", on_or_off(flags.balancing))?;
                }
                if let Some(quota) = quota {
                    write!(f, ", quota {quota}")?;
                }
                Ok(())
            }
            Self::Intended { store_point, intent, .. } => write!(f, "{store_point:#} is now {intent}"),
            Self::Reported { store_point, report, .. } => write!(f, "{store_point:#} is {report}"),
            Self::SpaceMeasured { store_point, space } => {
                write!(f, "the file system of {store_point} has {} free", wording::bytes_of(space.free_bytes, space.total_bytes))
            }
            Self::Sampled { samples } => write!(f, "capacity of store points sampled ({})", samples.len()),
            Self::SpaceChanged { store_point, others, space } => {
                write!(f, "the file system of {store_point}")?;
                match others.len() {
                    0 => {}
                    1 => f.write_str(" and 1 other")?,
                    more => write!(f, " and {more} others")?,
                }
                match space {
                    None => f.write_str(" has enough free space"),
                    Some(LowSpace { shortage, free_bytes, total_bytes, .. }) => {
                        write!(f, " is low on space ({shortage}): {} free", wording::bytes_of(*free_bytes, *total_bytes))
                    }
                }
            }
        }
    }
}
